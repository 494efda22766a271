#!/usr/bin/env python3
"""One scenario on a cluster of ours and on one of Go etcd: each family of metrics that moves there moves here.
interop_metrics.py compares the exact values of a single member."""

import re
import unittest

import harness
from harness import twins, wait_until
from harness.metrics_scenario import FLAGS, join_by_snapshot, moved
from harness.watch_client import Watch, create

DISCONNECTED = "etcd_network_disconnected_peers_total"
FAILED_PROPOSALS = "etcd_server_proposals_failed_total"  # with a quorum, only if a request meets a change of leader
WITHOUT_QUORUM = "the second member without a quorum"
# Families that may move in Go etcd alone: pattern -> why.
EXCUSED = {
    r"go_.*|process_.*": "figures of the runtime and the process",
    r"etcd_server_(slow_apply|slow_read_indexes|heartbeat_send_failures|read_indexes_failed)_total": "the machine was busy",
    r"etcd_server_proposals_pending|etcd_debugging_mvcc_(pending_events|slow_watcher)_total": "what was queued at that moment",
    r"etcd_debugging_store_(reads|writes)_total": "Go etcd copies its members into a v2 store for each snapshot",
    DISCONNECTED: "Go etcd may lose a connection while a member joins",
}


def use_the_cluster(cluster, follower):
    """Every service, through a follower. Auth comes first, because enabling it cancels our open watches."""
    for command in ("user add root:root", "user grant-role root root", "auth enable", "--user=root:root auth disable"):
        follower.ctl(*command.split())
    watch = Watch(follower.client_url, create(b"watched"))
    watch.next()
    lease = follower.ctl("lease", "grant", "100").stdout.split()[1]
    follower.ctl("put", "watched", "1", f"--lease={lease}")
    watch.next()
    follower.ctl("lease", "keep-alive", "--once", lease)
    follower.ctl("lease", "revoke", lease)
    follower.ctl("lease", "grant", "1")
    follower.ctl("get", "key", "--prefix")
    follower.ctl("del", "key1")
    follower.ctl("txn", stdin='value("key") = "1"\n\nput key 2\n\n\n')
    follower.ctl("compaction", "--physical", "150")
    for command in ("endpoint hashkv", "defrag", f"snapshot save {follower.root / 'saved.db'}"):
        follower.ctl(*command.split())
    for page in ("/health", "/livez", "/readyz"):
        follower.get(page)
    follower.get("/v3/maintenance/hash", "POST", "{}")
    wait_until("the short lease expires", lambda: "found 0 leases" in follower.ctl("lease", "list").stdout)
    cluster.leader().ctl("move-leader", cluster.id_of(follower))
    return watch


def lose_the_quorum(survivor, other):
    other.kill()
    survivor.ctl("--command-timeout=1s", "put", "key", "3", check=False)
    wait_until("no leader", lambda: survivor.status().get("leader", "0") == "0")
    survivor.ctl("--command-timeout=1s", "get", "key", check=False)
    survivor.get("/health")


def families_that_move(program):
    with harness.Cluster(*FLAGS, programs=[program]) as cluster:
        first, second = cluster.members[0], join_by_snapshot(cluster)
        watch = use_the_cluster(cluster, second)
        wait_until("a probe", lambda: "etcd_network_peer_round_trip_time_seconds" in moved(first) & moved(second))
        found = {"the first member": moved(first), "the second member": moved(second)}
        watch.close()
        lose_the_quorum(second, first)
        return found | {WITHOUT_QUORUM: moved(second)}


class MovingMetrics(unittest.TestCase):
    def test_what_moves_in_go_etcd_moves_here(self):
        ours, theirs = families_that_move(harness.SERVER), families_that_move(twins.REFERENCE / "etcd")
        self.assertIn(DISCONNECTED, ours[WITHOUT_QUORUM])
        for who, families in theirs.items():
            with self.subTest(who):
                self.assertGreater(len(families), 60)
                expected = families if who == WITHOUT_QUORUM else families - {FAILED_PROPOSALS}
                still = [name for name in expected - ours[who] if not any(re.fullmatch(one, name) for one in EXCUSED)]
                self.assertEqual(sorted(still), [])


if __name__ == "__main__":
    harness.main()
