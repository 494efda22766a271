#!/usr/bin/env python3
"""/v2/keys in a cluster with Go members, which do not support it: they are unaffected and lose no v2 key. Needs real etcd 3.7
(etcd) and 3.6 (etcd-last-release) in ETCD_REFERENCE."""

import json
import os
import unittest
from pathlib import Path

import harness
from harness import wait_until

REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference"))
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


class MixedCluster(unittest.TestCase):
    def test_keys_of_version_2(self):
        older, real = REFERENCE / "etcd-last-release", REFERENCE / "etcd"
        cluster = harness.Cluster("--snapshot-count=10", "--snapshot-catchup-entries=5", programs=[None, None, older, real])
        first, second, _, third = cluster.members
        first.flags.append("--enable-v2")
        second.flags.append("--enable-v2")
        with cluster:
            def value(member, key):
                code, _, body = member.get(f"/v2/keys/{key}")
                return json.loads(body)["node"]["value"] if code == 200 else None

            for i in range(5):
                self.assertIn(first.get(f"/v2/keys/k{i}", "PUT", f"value={i}", FORM)[0], (200, 201))
            wait_until("the other of ours has them", lambda: value(second, "k4") == "4")
            cluster.wait_for_equal_hashes()
            # All Go members keep running, also when they replay it at startup.
            for member in cluster.members[2:]:
                member.restart()
            cluster.wait_for_equal_hashes()
            # A Go leader sends a snapshot to one of our members that was down for a long time.
            second.stop()
            wait_until("Go's leads", lambda: cluster.leader() is third
                       or cluster.ctl("move-leader", cluster.id_of(third), check=False).returncode < 0)
            for i in range(40):
                cluster.put("later", str(i))
            second.start()
            wait_until("it has caught up", lambda: second.ctl("get", "later", "--print-value-only").stdout == "39\n")
            self.assertTrue(second.log.wait_for("applied snapshot", 5), second.log.text())
            self.assertEqual(value(second, "k3"), "3")
            cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main()
