#!/usr/bin/env python3
"""A cluster of real 3.7 members, led by one of ours, downgrades to 3.6 and upgrades again; an invalid downgrade gets etcd's
error text. Needs real etcd 3.7 (etcd) and 3.6 (etcd-last-release) in ETCD_REFERENCE."""

import json
import os
import unittest
from pathlib import Path

import harness
from harness import wait_until

REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference"))


def versions(cluster):
    """The cluster version that each member reports."""
    return {json.loads(member.get("/version")[2])["etcdcluster"] for member in cluster.alive()}


class DowngradeTest(unittest.TestCase):
    def downgrade(self, member, *arguments, code=0):
        done = member.ctl("downgrade", *arguments, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout if code == 0 else done.stderr

    def replace_program(self, cluster, member, program):
        """The same member on the same data, run by another version."""
        member.stop()
        member.program = str(program)
        member.start()
        cluster.put("alive", member.name)

    def test_downgrade_and_upgrade(self):
        real, older = REFERENCE / "etcd", REFERENCE / "etcd-last-release"
        with harness.Cluster(programs=[None, real, real]) as cluster:
            ours, *others = cluster.members
            wait_until("a common version", lambda: versions(cluster) == {"3.7.0"})
            wait_until("ours leads", lambda: cluster.ctl("move-leader", cluster.id_of(ours), check=False).returncode == 0
                       or cluster.leader() is ours)
            for member in (ours, others[0]):
                self.assertIn("invalid downgrade target version", self.downgrade(member, "validate", "3.5", code=1))
                self.assertIn("wrong downgrade target version format", self.downgrade(member, "enable", "3.x", code=1))
                self.assertEqual(self.downgrade(member, "validate", "3.6"), "Downgrade validate success, cluster version 3.7\n")
            self.assertIn("no inflight downgrade job", self.downgrade(ours, "cancel", code=1))
            self.downgrade(ours, "enable", "3.6.0")
            self.assertIn("cluster has a downgrade job in progress", self.downgrade(others[0], "enable", "3.6", code=1))
            wait_until("the version is lowered", lambda: versions(cluster) == {"3.6.0"})
            for member in others:
                wait_until("its storage is ready", lambda m=member: m.log.wait_for("The server is ready to downgrade", 1))
                self.replace_program(cluster, member, older)
            # Our member also downgrades on the unchanged directory, and upgrades again.
            for program in (older, harness.SERVER):
                self.replace_program(cluster, ours, program)
                cluster.wait_for_equal_hashes()
            # Our member is at 3.7 again, so the downgrade job ends only when it is cancelled.
            self.assertEqual(self.downgrade(ours, "cancel"), "Downgrade cancel success, cluster version 3.6\n")
            for member in others:
                self.replace_program(cluster, member, real)
            wait_until("the version is raised", lambda: versions(cluster) == {"3.7.0"})
            cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main()
