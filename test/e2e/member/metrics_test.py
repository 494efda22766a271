#!/usr/bin/env python3
"""Metrics follow what happens in a cluster. interop_moving_metrics.py compares all families with Go etcd's."""

import json
import unittest

import harness
from harness import wait_until
from harness.metrics_scenario import FLAGS, join_by_snapshot, moved, series_of

SNAP_FILE = {"etcd_debugging_snap_save_total_duration_seconds", "etcd_debugging_snap_save_marshalling_duration_seconds",
             "etcd_snap_fsync_duration_seconds"}
RECEIVED_DATABASE = {"etcd_snap_db_save_total_duration_seconds", "etcd_snap_db_fsync_duration_seconds"}
PROMOTIONS = {"etcd_server_learner_promote_successes", "etcd_server_learner_promote_failures"}


class Metrics(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(harness.Cluster(*FLAGS, size=1))
        self.leader, self.joined = self.cluster.members[0], join_by_snapshot(self.cluster)

    def test_snapshots_and_promotions_are_counted(self):
        self.assertEqual((SNAP_FILE | PROMOTIONS) - moved(self.leader), set())
        self.assertIn("etcd_disk_backend_snapshot_duration_seconds", moved(self.leader))
        self.assertEqual((SNAP_FILE | RECEIVED_DATABASE) - moved(self.joined), set())

    @harness.only_ours("Metrics of a removed member")
    def test_a_removed_member_leaves_no_series(self):
        joined_id = self.cluster.id_of(self.joined)
        for action in ("ACTIVATE", "DEACTIVATE"):
            alarm = {"action": action, "alarm": "NOSPACE", "memberID": str(int(joined_id, 16))}
            self.assertEqual(self.leader.get("/v3/maintenance/alarm", "POST", json.dumps(alarm))[0], 200)
        self.assertGreater(len(series_of(self.leader, joined_id)), 20)
        self.cluster.take_out(self.joined)
        wait_until("no series of the removed member", lambda: not series_of(self.leader, joined_id))


if __name__ == "__main__":
    harness.main(at_a_time=2)
