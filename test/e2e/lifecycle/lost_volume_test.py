#!/usr/bin/env python3
"""A member whose log has a volume of its own loses one of its two volumes."""

import shutil
import time
import unittest

import harness
from harness import Cluster, faulty_disk, wait_until
from harness.store_damage import (
    SMALL_LOG,
    contents,
    fill,
    repairs_of,
    stop,
    store_of,
    wait_for_line,
    wait_until_repaired,
    wal_of,
)

AUTO = "--initial-cluster-state=auto"
FETCHES = "fetching a snapshot for the repair"


class LostVolume(unittest.TestCase):
    def stopped_member(self, *flags):
        self.cluster = Cluster(*flags)
        for member in self.cluster.members:
            member.flags = [*member.flags, f"--wal-dir={member.root / 'wal'}"]
        self.enterContext(self.cluster)
        self.data = fill(self.cluster)
        member = self.cluster.followers()[0]
        self.member_id = member.status()["header"]["member_id"]
        if SMALL_LOG[0] in flags:  # A log that begins at its first entry needs no store.
            wait_for_line(member, "saved snapshot to disk")
        member.stop()
        return member

    def check_has_all(self, member):
        self.assertEqual(wait_until("all data", lambda: contents(member), 60), self.data)
        self.cluster.wait_for_equal_hashes()

    def test_with_only_its_log_it_keeps_its_id(self):
        for flags, keeps_mount_point in (((), False), ((), True), ((AUTO,), False), ((AUTO,), True)):
            with self.subTest(flags=flags, keeps_mount_point=keeps_mount_point):
                member = self.stopped_member(*SMALL_LOG, *flags)
                shutil.rmtree(member.data_dir / "member" if keeps_mount_point else member.data_dir)
                wait_until_repaired(member.launch())
                self.check_has_all(member)
                self.assertEqual(member.status()["header"]["member_id"], self.member_id)
                self.assertEqual(len(repairs_of(member)), 1)
                self.assertEqual((member.data_dir / "member").stat().st_mode & 0o777, 0o700)
                self.assertEqual(contents(member.restart()), self.data)

    def test_without_its_log_it_joins_under_a_new_id(self):
        member = self.stopped_member(AUTO)
        shutil.rmtree(wal_of(member))
        self.check_has_all(member.launch())
        self.assertNotEqual(member.status()["header"]["member_id"], self.member_id)

    def test_a_disk_that_refuses_the_snapshot_gets_few(self):
        member = self.stopped_member(*SMALL_LOG)
        stop(member)
        shutil.rmtree(store_of(member))
        disk = faulty_disk.FaultyDisk(member.data_dir)
        member.environment = disk.environment
        disk.set_control(faulty_disk.FULL, 1)
        began = time.monotonic()
        wait_for_line(member.launch(), "the fault is in this member's own disk")
        wait_until("four fetches", lambda: member.log.text().count(FETCHES) >= 4)
        fetches = member.log.text().count(FETCHES)
        self.assertLessEqual(fetches, 2 + time.monotonic() - began)
        disk.set_control(faulty_disk.FULL, 0)
        self.check_has_all(member)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="A damaged or diverged store")
