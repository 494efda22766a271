#!/usr/bin/env python3
"""Directories of one member that Go's programs have made. interop_go_directories.py records them, and compares many more with
Go etcd itself."""

import hashlib
import json
import subprocess
import unittest
from pathlib import Path

import harness
from harness.etcdutl import utl
from harness.store_damage import contents, put

ARCHIVE = Path(__file__).with_name("go_directories.tar.xz")
DIGEST_BYTES = 32
FORCE = "--force-new-cluster"
# The fields of that file's Case.
DIRECTORIES = {
    "restored": ("3.5", "writes", "restore", "3.4", "same", (), ""),
    "restored-elsewhere": ("3.7", "writes", "restore", "3.4", "moved", (), ""),
    "served-by-3.4": ("3.5", "writes", "restore", "3.5", "token", ("3.4",), "writes"),
    "served-by-3.5": ("3.5", "writes", "restore", "3.4", "token", ("3.5",), "writes"),
    "served-by-3.6": ("3.5", "writes", "restore", "3.4", "token", ("3.5", "3.6"), "snapshot"),
    "backup": ("3.5", "writes", "backup", "3.5", "", (), ""),
    "backup-with-snapshot": ("3.5", "snapshot", "backup", "3.5", "", (), ""),
    "backup-of-3.4": ("3.4", "writes", "backup", "3.4", "", (), ""),
}


def digests(folder):
    return {path: hashlib.sha1(path.read_bytes()).digest() for path in folder.rglob("*") if path.is_file()}


class GoDirectories(unittest.TestCase):
    def unpack(self, name, *inputs):
        member = harness.Member(name="m0")
        self.addCleanup(member.remove)
        subprocess.run(["tar", "--no-same-owner", "-xf", ARCHIVE, "-C", member.root, name, *inputs], check=True)
        member.data_dir = member.root / name
        return member

    def assert_serves_alone(self, member, *flags):
        """Also after a kill, and without `flags`. Returns its id."""
        for number, member.flags in enumerate([list(flags), []]):
            member.start()
            self.assertIn(b"before/last", contents(member))
            self.assertTrue(put(member, b"ours%d" % number, b"value"))
            self.assertIn(b"ours0", contents(member))
            listed = json.loads(member.ctl("member", "list", "-w", "json").stdout)
            self.assertEqual([each["ID"] for each in listed["members"]], [listed["header"]["member_id"]])
            member.kill()
        return f"{listed['header']['member_id']:x}"

    def assert_refused(self, member, remedy):
        before = digests(member.data_dir)
        self.assertEqual(member.launch().wait(), 1)
        self.assertIn(remedy, member.log.text())
        self.assertEqual(digests(member.data_dir), before)

    def test_a_restore_that_keeps_the_old_term_and_members(self):
        for name, flags in [("restored", ()), ("restored", ("--initial-cluster-state=auto",)), ("restored-elsewhere", ()),
                            ("restored-elsewhere", (FORCE,)), ("served-by-3.4", ())]:
            with self.subTest(name, flags=flags):
                member = self.unpack(name)
                self.assertRegex(utl("check", member.data_dir).stdout, r"next start: it tries to import .*\nok\n")
                self.assert_serves_alone(member, *flags)

    def test_members_of_the_old_cluster_do_not_vote_and_the_rehearsal_agrees(self):
        for name, release in [("served-by-3.5", "3.5.16"), ("served-by-3.6", "3.6.18")]:
            with self.subTest(name):
                snapshots = [f"{name}-first.db", f"{name}-later.db"]
                member = self.unpack(name, *snapshots)
                done = utl("rehearse", *snapshots, name, "-w", "json", f"--release={release}", "--", "etcd", "--name=m0",
                           cwd=member.root)
                self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
                self.assertEqual(json.loads(done.stdout)["voters"], [self.assert_serves_alone(member)])

    def test_without_the_snap_file_the_first_entries_name_the_voters(self):
        snapshots = ["served-by-3.5-first.db", "served-by-3.5-later.db"]
        member = self.unpack("served-by-3.5", *snapshots)
        (file,) = member.data_dir.glob("member/snap/*.snap")
        file.unlink()
        done = utl("rehearse", *snapshots, member.data_dir, "--release=3.5.16", "--", "etcd", "--name=m0", cwd=member.root)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        self.assertIn(f"copy member/snap/{file.name}", done.stdout)
        self.assert_serves_alone(member)

    def test_a_fresh_restore_without_its_snap_file_is_refused(self):
        member = self.unpack("restored-elsewhere")
        (file,) = member.data_dir.glob("member/snap/*.snap")
        file.unlink()
        self.assert_refused(member, file.name)

    def test_the_rehearsal_reports_what_the_start_refuses(self):
        snapshots = ["served-by-3.6-first.db", "served-by-3.6-later.db"]
        member = self.unpack("served-by-3.6", *snapshots)
        damaged = (member.root / snapshots[1]).read_bytes()[:-DIGEST_BYTES].replace(b'"voters":[', b'"voters":{')
        for path in (member.root / snapshots[1], member.data_dir / "member/snap/db"):
            path.write_bytes(damaged)
        done = utl("rehearse", *snapshots, member.data_dir, "--release=3.6.18", "--", "etcd", "--name=m0", cwd=member.root)
        self.assertEqual(done.returncode, 2, done.stdout + done.stderr)
        self.assertRegex(done.stdout, "would not run: it exits: .*m0.etcd/member/snap/db.*confState is damaged")
        self.assert_refused(member, "confState is damaged")

    def test_a_backup_starts_only_by_force(self):
        for name in ("backup", "backup-with-snapshot", "backup-of-3.4"):
            with self.subTest(name):
                member = self.unpack(name)
                for member.flags in ([], ["--initial-cluster-state=auto"]):
                    self.assert_refused(member, FORCE)
                self.assert_serves_alone(member, FORCE)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Additional commands")
