#!/usr/bin/env python3
"""Blocks that are free, but not available to everybody, on real file systems. Skipped unless root may mount loop devices."""

import os
import shutil
import unittest

import harness
from harness.small_disk import loop_disk

NOBODY = 65534
HALF_RESERVED = ("mkfs.ext4", "-q", "-m", "50")


def take_space(member, leave_bytes):
    with open(member.data_dir / "filler", "wb") as filler:
        os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(member.data_dir).free - leave_bytes)


class Reserve(unittest.TestCase):
    def member_on(self, make, size):
        member = harness.Member()
        self.addCleanup(member.remove)
        loop_disk(self, member.data_dir, size, make)
        self.addCleanup(lambda: member.runs() and member.kill())
        return member

    def check_fills_up(self, member):
        """Returns the number of megabytes that it has accepted."""
        for count in range(400):
            done = member.ctl("put", f"key{count}", "--command-timeout=30s", stdin=os.urandom(500_000).hex(), check=False)
            if done.returncode != 0:
                break
        self.assertIn("database space exceeded", done.stderr, member.log.text()[-1000:])
        self.assertEqual(member.ctl("del", "key0").stdout, "1\n")
        self.assertEqual(len(member.restart().ctl("get", "key", "--prefix", "--keys-only").stdout.split()), count - 1)
        return count

    def test_root_on_btrfs(self):
        member = self.member_on(("mkfs.btrfs", "-q"), 10 << 30)  # Large enough for big metadata chunks, but never written.
        take_space(member, leave_bytes=150 << 20)  # The next segment fits only if the recent writes are not counted.
        self.assertGreater(self.check_fills_up(member.start()), 10)

    def test_the_root_of_a_user_namespace_on_ext4(self):
        member = self.member_on(HALF_RESERVED, 400 << 20)
        rootless = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "unshare", "--map-root-user"]
        if os.system(" ".join([*rootless, member.program, "--version", ">/dev/null 2>&1"])) != 0:
            self.skipTest("an ordinary user cannot run the program in a user namespace")
        for folder in (member.root, member.data_dir):
            os.chown(folder, NOBODY, NOBODY)
        command = member.command()
        member.command = lambda: rootless + command
        self.assertGreater(self.check_fills_up(member.start()), 10)

    def test_the_root_of_the_host_uses_its_reserve(self):
        member = self.member_on(HALF_RESERVED, 400 << 20)
        take_space(member, leave_bytes=0)
        self.assertGreater(self.check_fills_up(member.start()), 10)


if __name__ == "__main__":
    harness.main(only_ours="A nearly full disk")
