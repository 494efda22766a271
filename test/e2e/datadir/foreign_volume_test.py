#!/usr/bin/env python3
"""A start on files that root owns names the user, the owner and a remedy that works."""

import os
import re
import shutil
import subprocess
import unittest

import harness
from harness import Member
from harness.etcdutl import utl

USER = 65532
LOADER_FAILED = 127


def as_user(user, *command):
    # setpriv can still reach a program in a directory that is closed to the user.
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", *command]


class UsersMember(Member):
    """Runs as root until `user` is set."""
    user = 0

    def command(self):
        return as_user(self.user, *super().command())


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class RootsFiles(unittest.TestCase):
    def setUp(self):
        if subprocess.run(as_user(USER, harness.SERVER, "--version"), capture_output=True).returncode == LOADER_FAILED:
            self.skipTest("other users cannot read the program's libraries, as in a conda environment below /root")
        self.member = UsersMember()
        self.addCleanup(self.member.remove)
        self.member.root.chmod(0o755)
        self.data = self.member.data_dir

    def error(self):
        self.member.user = USER
        self.assertEqual(self.member.launch().wait(), 1)
        return self.member.log_objects()[-1]["error"]

    def check_remedy(self, obstacle):
        error = self.error()
        self.assertRegex(error, f"permission denied; etcd runs as user {USER}.*, but {obstacle} belongs to root: .*--user 0")
        subprocess.run(re.search("`(.*)`", error)[1], shell=True, check=True)
        self.member.start().ctl("put", "key", "value")
        self.member.stop()

    def test_a_new_volume(self):
        self.data.mkdir()
        self.check_remedy(self.data)

    def test_a_link_to_a_volume_with_a_blank_in_its_name(self):
        volume = self.member.root / "my volume"
        volume.mkdir()
        self.data.symlink_to(volume)
        self.check_remedy(self.data)

    def test_a_new_volume_with_auto(self):
        self.member.flags.append("--initial-cluster-state=auto")
        self.test_a_new_volume()

    def test_a_directory_that_cannot_be_created(self):
        self.check_remedy(self.member.root)
        self.assertEqual(self.member.root.stat().st_uid, 0)

    def test_a_wal_volume(self):
        wal = self.member.root / "wal"
        (wal / "lost+found").mkdir(parents=True)
        (self.data / "lost+found").mkdir(parents=True)
        os.chown(self.data, USER, USER)
        self.member.flags.append(f"--wal-dir={wal}")
        self.check_remedy(wal)

    def test_each_part_of_a_member(self):
        self.member.start().ctl("put", "key", "value")
        self.member.restart().stop()
        self.check_remedy(self.data)
        for pattern in "member", "member/wal", "member/wal/*.wal", "member/store", "member/store/MANIFEST-*":
            with self.subTest(pattern):
                (path,) = self.data.glob(pattern)
                os.chown(path, 0, 0)
                self.check_remedy(path)
        wal = self.data / "member/wal"
        moved = wal.rename(self.member.root / "elsewhere")
        wal.symlink_to(moved)
        os.chown(moved, 0, 0)
        self.check_remedy(wal)

    def test_the_database_of_go_etcd(self):
        self.member.start().stop()
        self.assertEqual(utl("migrate", "--data-dir", self.data, "--target-version", "3.7").returncode, 0)
        shutil.rmtree(self.data / "member/store")
        subprocess.run(["chown", "-R", str(USER), self.data], check=True)
        os.chown(self.data / "member/snap/db", 0, 0)
        self.check_remedy(self.data / "member/snap/db")

    def test_another_failure_gets_no_advice(self):
        self.member.flags.append(f"--listen-metrics-urls={self.member.client_url}")
        self.assertRegex(self.error(), "address already in use$")


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="A start on another user's files")
