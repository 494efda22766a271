#!/usr/bin/env python3
"""The automatic export at member/snap/db: when it is written, what it repairs, and when it must not be believed."""

import os
import random
import shutil
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.database_file import database_of, wait_for_bytes
from harness.etcdutl import utl
from harness.lineages import restore
from harness.small_disk import small_disk
from harness.store_damage import (DAMAGES, contents, copy_over, damage_value, doctor, next_start,
                                  put, rot_database, segment_of, store_of, unseal, wait_for_line, wait_until_repaired)

# Incompressible, and enough for several blocks of a table.
OLD_DATA = {b"old-%d" % number: random.Random(number).randbytes(500) for number in range(30)}


def used_bytes(segment):
    with open(segment, "rb") as file:
        return len(file.read(1 << 22).rstrip(b"\0"))


class Export(unittest.TestCase):
    def test_it_repairs_the_store_of_the_only_member_after_a_stop(self):
        with Member("--snapshot-count=2") as member:
            data = {b"key-%d" % number: b"value" for number in range(9)}
            for key, value in data.items():
                self.assertTrue(put(member, key, value))
            member.stop()
            DAMAGES["short manifest"](member)
            self.assertIn("rebuilds the store from member/snap/db", utl("check", member.data_dir).stdout)
            member.flags.append("--self-repair=false")
            self.assertEqual(member.launch().wait(), 1)
            member.flags.pop()
            wait_until_repaired(member.launch())
            self.assertEqual(contents(member), data)

    def test_it_repairs_a_table_that_the_start_needs(self):
        with Member() as member:
            for key, value in OLD_DATA.items():
                self.assertTrue(put(member, key, value))
            member.ctl("defrag")
            member.stop()
            for table in store_of(member).glob("*.ldb"):
                table.write_bytes(table.read_bytes().replace(OLD_DATA[b"old-9"][200:220], bytes(20)))
            wait_until_repaired(member.launch())
            self.assertEqual(contents(member), OLD_DATA)

    def test_it_repairs_a_value(self):
        with Member() as member:
            data = {b"key-%d" % number: random.Random(number).randbytes(3000) for number in range(10)}
            for key, value in (data | OLD_DATA).items():
                self.assertTrue(put(member, key, value))
            member.stop()
            damage_value(member, data[b"key-5"])
            rot_database(member, data[b"key-1"])  # Another of its rows does not matter.
            self.assertIn("nothing is lost", next_start(member))
            member.start()
            wait_until("all values", lambda: contents(member) == data | OLD_DATA)

    def test_all_members_are_repaired_from_theirs_at_once(self):
        with Cluster() as cluster:
            cluster.put("key", "value")
            cluster.wait_for_equal_hashes()
            for member in cluster.members:
                member.stop()
                DAMAGES["short manifest"](member)
            cluster.start()
            for member in cluster.members:
                self.assertEqual(contents(member), {b"key": b"value"})
            cluster.wait_for_equal_hashes()

    def test_a_damaged_one_stops_nothing(self):
        with Member() as member:
            self.assertTrue(put(member, b"key", b"value"))
            member.kill()
            database_of(member).write_bytes(bytes(8192))
            self.assertEqual(contents(member.start()), {b"key": b"value"})
            self.assertEqual(utl("snapshot", "status", database_of(member)).returncode, 0)

    def test_a_rotted_one_is_replaced_before_the_member_is_ready(self):
        with Member() as member:
            self.assertTrue(put(member, b"key", b"a secret value"))
            for number in range(20):  # so that a new file takes a while
                self.assertTrue(put(member, b"%d" % number, os.urandom(1_000_000)))
            member.stop()
            rot_database(member, b"a secret value")
            member.start()
            self.assertEqual(utl("snapshot", "status", shutil.copy(database_of(member), member.root)).returncode, 0)
            self.assertEqual(list(database_of(member).parent.glob("db.*")), [])

    def test_it_gives_way_before_the_alarm(self):
        member = Member()
        self.addCleanup(member.remove)
        member.flags.append(f"--wal-dir={member.root / 'wal'}")
        small_disk(self, member.data_dir, "200m")
        member.start()
        for number in range(20):
            self.assertTrue(put(member, b"%d" % number, os.urandom(1_000_000)))
        wait_until("all values in the file", lambda: database_of(member).stat().st_blocks * 512 > 20_000_000)
        (member.data_dir / "filler").write_bytes(bytes(shutil.disk_usage(member.data_dir).free - 30_000_000))
        wait_until("the file to go", lambda: not database_of(member).exists())
        for number in range(8):
            self.assertTrue(put(member, b"later-%d" % number, os.urandom(1_000_000)))
        self.assertEqual(member.ctl("alarm", "list").stdout, "")
        self.assertIn("member/snap/db is missing", doctor(member)["backup_failing", member.name]["what"])
        self.assertFalse(database_of(member.restart()).exists())
        (member.data_dir / "filler").unlink()
        wait_until("the file to come back", database_of(member).exists)
        self.assertIn(b"later-7", database_of(member).read_bytes())

    def test_it_gives_way_to_a_start_on_a_full_disk(self):
        member = Member()
        self.addCleanup(member.remove)
        small_disk(self, member.data_dir, "400m")
        member.start()
        for number in range(50):
            self.assertTrue(put(member, b"%d" % number, os.urandom(1_000_000)))
        member.stop()
        self.assertGreater(database_of(member).stat().st_size, 50_000_000)
        (member.data_dir / "filler").write_bytes(bytes(shutil.disk_usage(member.data_dir).free))
        self.assertEqual(len(member.start().ctl("get", "", "--prefix", "--keys-only").stdout.split()), 50)
        self.assertFalse(database_of(member).exists())

    def test_a_restored_member_keeps_the_one_that_the_restore_wrote(self):
        with Member() as member:
            self.assertTrue(put(member, b"key", b"restored"))
            member.ctl("snapshot", "save", str(member.root / "saved.db"))
            member.stop()
            shutil.rmtree(member.data_dir)
            restore(member, member.root / "saved.db")
            with open(database_of(member), "rb") as written:
                self.assertTrue(put(member.start(), b"key", b"written later"))
                member.stop()
                self.assertIn(b"written later", written.read())

    def test_a_restored_member_that_starts_late_writes_what_it_has_missed(self):
        with Cluster() as cluster:
            *early, late = cluster.members
            self.assertTrue(put(late, b"key", b"restored"))
            late.ctl("snapshot", "save", str(late.root / "saved.db"))
            for member in cluster.members:
                member.kill()
                shutil.rmtree(member.data_dir)
                restore(member, late.root / "saved.db", cluster.members)
            early[0].launch()
            self.assertTrue(put(early[1].start(), b"key", b"missed value"))
            late.start()
            wait_for_bytes(late, b"missed value")

    def test_a_new_member_has_one_before_it_has_a_quorum(self):
        with Cluster(size=2) as cluster:
            for member in cluster.members:
                member.kill()
                shutil.rmtree(member.data_dir)
            member = cluster.members[0].launch()
            wait_until("the file", database_of(member).exists)
            cluster.members[1].start()
            wait_for_line(member, harness.READY)


class FalseEvidence(unittest.TestCase):
    def assert_refuses(self, member):
        self.assertEqual(member.launch().wait(), 1, member.log.text())
        self.assertEqual(utl("check", member.data_dir).returncode, 1)

    def export_and_write_on(self, member):
        """Returns where the log ended when the export was written."""
        self.assertTrue(put(member, b"exported", b"value"))
        member.stop()
        end = used_bytes(segment_of(member))
        self.assertTrue(put(member.start(), b"later", b"acknowledged"))
        kept = shutil.copy2(database_of(member), member.root)
        member.ctl("defrag")  # commits the store
        member.kill()
        shutil.copy2(kept, database_of(member))
        return (end + 7) // 8 * 8

    def test_a_log_that_has_lost_all_entries_after_the_export_is_refused(self):
        with Member() as member:
            end = self.export_and_write_on(member)
            size = segment_of(member).stat().st_size
            os.truncate(segment_of(member), end)
            os.truncate(segment_of(member), size)
            self.assert_refuses(member)

    def test_a_shortened_log_is_refused_without_a_store_too(self):
        with Member() as member:
            os.truncate(segment_of(member), self.export_and_write_on(member) + 20)
            shutil.rmtree(store_of(member))
            database_of(member).with_name(".touch").unlink()
            self.assert_refuses(member)

    def test_no_program_takes_data_from_an_export_that_has_rotted(self):
        with Member("--snapshot-count=1") as member:
            for key in b"first", b"second", b"third":
                self.assertTrue(put(member, key, b"the value of " + key))
            member.stop()
            rot_database(member, b"the value of first")
            restore = "restore", "--skip-hash-check", "--data-dir", member.root / "restored"
            for command in ("status",), restore:
                done = utl("snapshot", *command, database_of(member))
                self.assertEqual((done.returncode, "does not match its checksum" in done.stderr), (1, True), done.stderr)
            shutil.rmtree(store_of(member))
            self.assert_refuses(member)

    def test_a_database_of_go_etcd_that_differs_only_near_its_end_is_kept(self):
        with Member() as member:
            for number in range(8):
                self.assertTrue(put(member, b"shared-%d" % number, os.urandom(1_000_000)))
            member.stop()
            copy_over(member.data_dir, member.root / "shared")
            self.assertTrue(put(member.start(), b"key", b"the only copy"))
            member.stop()
            other = database_of(member).rename(member.root / "other.db")
            unseal(other)
            shutil.rmtree(member.data_dir)
            (member.root / "shared").rename(member.data_dir)
            member.start()
            for _ in range(5):
                self.assertTrue(put(member, b"key", b"another history"))
            member.stop()
            other.rename(database_of(member))
            self.assertEqual(contents(member.start())[b"key"], b"another history")
            self.assertIn(b"the only copy", database_of(member).with_name("db.set-aside-1").read_bytes())


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="A copy at member/snap/db")
