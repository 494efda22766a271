#!/usr/bin/env python3
"""Prefix quotas in a cluster with Go members: they carry the definitions, lead, send snapshots, and do not diverge."""

import os
import unittest
from pathlib import Path

import harness
from harness import Cluster
from harness.auth_client import User
from harness.prefix_quotas import exceeded, quotas, refusal

GO_ETCD = str(Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference")) / "etcd")


class WithGoMembers(unittest.TestCase):
    def test_go_members_carry_quotas_without_enforcing_them(self):
        with Cluster("--snapshot-count=10", "--snapshot-catchup-entries=2", programs=[None, GO_ETCD, GO_ETCD]) as cluster:
            ours, go, _ = cluster.members
            self.assertIn("does not support quotas", go.ctl("quota", "list", check=False).stderr)
            for keys in range(5, 10):
                cluster.ctl("quota", "set", "a/", f"--keys={keys}")
            ours.ctl("quota", "set", "a/", "--keys=1")
            User(ours).put("a/1")
            self.assertIn(exceeded("a/"), refusal(ours, "a/2"))
            User(go).put("a/2")
            self.assertEqual(quotas(ours)["a/"]["used_keys"], 2)
            cluster.wait_for_equal_hashes()

            ours.stop()
            for i in range(250):
                cluster.put(f"a/more{i}", "v", at=go)
            ours.start()
            self.assertTrue(ours.log.wait_for("applying snapshot", harness.START_SECONDS_MAX))
            quota = quotas(ours)["a/"]
            self.assertEqual((quota["keys"], quota["used_keys"]), (1, 252))
            self.assertIn(exceeded("a/"), refusal(ours, "a/3"))
            cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main()
