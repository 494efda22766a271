#!/usr/bin/env python3
"""--initial-cluster-state auto in a cluster with members of real etcd. ETCD_REFERENCE is the folder of its programs."""

import os
import shutil
import unittest
from pathlib import Path

import harness
from harness import Cluster, wait_until

GO = Path(os.environ["ETCD_REFERENCE"]) / "etcd"
SECONDS_MAX = 90


class WithGoMembers(unittest.TestCase):
    def test_lost_member_is_replaced_under_a_go_leader(self):
        with Cluster(programs=[GO, None, None]) as cluster:
            go, helper, lost = cluster.members
            cluster.put("key", "value")
            old_id = cluster.id_of(lost)
            for member in (helper, lost):
                member.stop()
                member.flags.append("--initial-cluster-state=auto")
                member.start()
            cluster.leader().ctl("move-leader", cluster.id_of(go))
            lost.kill()
            shutil.rmtree(lost.data_dir)
            self.assertTrue(lost.launch().log.wait_for("promoted this member to a voter", SECONDS_MAX), lost.log.text())
            wait_until("a voter", lambda: not cluster.listed()["m2"].get("isLearner"))
            self.assertNotEqual(cluster.id_of(lost), old_id)
            cluster.wait_for_equal_hashes()

    def test_go_members_send_a_snapshot_to_a_member_that_has_moved(self):
        with Cluster("--snapshot-count=2", "--snapshot-catchup-entries=1", programs=[GO, GO, None]) as cluster:
            member = cluster.members[-1]
            member.stop()
            for _ in range(10):
                cluster.put("key", "value")
            harness.cases_of("lifecycle/waits_test.py").move(cluster, member)
            self.assertIn('"applied snapshot"', member.log.text())
            cluster.wait_for_equal_hashes()

    def test_go_members_alone_need_member_add(self):
        with Cluster(programs=[GO]) as cluster:
            cluster.put("key", "value")
            member = cluster.add(learner=True)
            member.flags.append("--initial-cluster-state=auto")
            self.assertTrue(member.launch().log.wait_for("promoted this member to a voter", SECONDS_MAX), member.log.text())
            cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main(at_a_time=2)
