#!/usr/bin/env python3
"""Counterparts of etcd's acceptance tests that edit a stopped member's database: the same damage to our store must have the
same outcome. test/README.md lists all of them."""

import shutil
import unittest

import harness
from harness.etcdutl import utl


class EditedStore(unittest.TestCase):
    def start_with_stale_copy(self, member, part, writes, *flags, logged=None):
        """Combines an old copy of `part` with the rest after some more writes, and after the line `logged` if one is given;
        starts the member and returns its log output."""
        member.ctl("put", "key", "before")
        member.stop()
        old = member.root / "old"
        shutil.copytree(member.data_dir / "member" / part, old)
        member.start()
        for i in range(writes):
            member.ctl("put", "key", str(i))
        if logged:
            self.assertTrue(member.log.wait_for(logged, harness.COMMAND_SECONDS_MAX), member.log.text())
        member.stop()
        shutil.rmtree(member.data_dir / "member" / part)
        old.rename(member.data_dir / "member" / part)
        member.flags.extend(flags)
        member.launch()
        self.assertEqual(member.wait(), 1, member.log.text())
        return member.log.text()

    def test_force_new_cluster_refuses_a_store_ahead_of_the_log(self):
        with harness.Member() as member:
            log = self.start_with_stale_copy(member, "wal", 5, "--force-new-cluster", "--self-repair=false")
            self.assertIn("adjusted commit index is ahead of the last WAL entry", log)

    def test_a_store_from_before_the_snapshot_of_the_log(self):
        with harness.Member("--snapshot-count=10", "--snapshot-catchup-entries=5", "--db-file-interval=0") as member:
            log = self.start_with_stale_copy(member, "store", 40, "--self-repair=false", logged="saved snapshot to disk")
            self.assertIn("before the snapshot of the log at", log)
            member.flags.remove("--self-repair=false")
            self.assertEqual(member.start().ctl("get", "key").stdout, "key\n39\n")

    def test_the_export_replaces_such_a_store(self):
        with harness.Member("--snapshot-count=2") as member:
            store = member.data_dir / "member/store"
            member.stop()
            shutil.copytree(store, member.root / "old")
            member.start()
            for i in range(5):
                member.ctl("put", "key", str(i))
            member.stop()
            shutil.rmtree(store)
            (member.root / "old").rename(store)
            self.assertEqual(member.start().ctl("get", "key").stdout, "key\n4\n")

    def test_a_forced_cluster_has_one_member_in_its_files(self):
        with harness.Cluster() as cluster:
            leader = cluster.leader()
            for member in cluster.members:
                member.kill()
            leader.flags.append("--force-new-cluster")
            leader.start()
            leader.stop()
            saved = leader.root / "saved.db"
            done = utl("snapshot", "save", saved, "--data-dir", leader.data_dir)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual(len(utl("bbolt", "keys", saved, "members").stdout.split()), 1)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Store")
