#!/usr/bin/env python3
"""A bad block costs nothing if the member has another copy: its store for its log, its database file for its store."""

import json
import shutil
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, faulty_disk, wait_until
from harness.etcdutl import utl
from harness.store_damage import (
    DAMAGES,
    REPAIRED,
    SMALL_LOG,
    contents,
    damage_value,
    doctor,
    drop_from_log,
    fill,
    next_start,
    overwrite,
    put,
    repairs_of,
    rot_database,
    segment_of,
    set_aside,
    stop,
    store_of,
    wait_for_line,
    wait_until_idle,
    wait_until_repaired,
    wal_of,
    zero_block,
)

LOG_REPAIRED = '"repaired the log"'


class OneMember(unittest.TestCase):
    def start(self, *flags):
        self.cluster = self.enterContext(Cluster(*flags, size=1))
        (self.member,) = self.cluster.members
        self.data = fill(self.cluster)
        return self.member

    def check_goes_on(self):
        """With all data, also after a kill, and with files that are sound."""
        self.assertEqual(wait_until("all data", lambda: contents(self.member)), self.data)
        self.assertTrue(put(self.member, b"later", b"write"))
        self.member.kill()
        self.assertEqual(contents(self.member.start()), {**self.data, b"later": b"write"})
        self.member.stop()
        checked = utl("check", self.member.data_dir, "--wal-dir", wal_of(self.member))
        self.assertEqual(checked.returncode, 0, checked.stdout)

    def check_refuses(self):
        before = segment_of(self.member).read_bytes()
        self.assertEqual(self.member.launch().wait(), 1)
        self.assertTrue(segment_of(self.member).read_bytes() == before)
        self.assertFalse((self.member.data_dir / "member/repairs.json").exists())

    def test_damage_that_the_store_has_passed(self):
        member = self.start()
        stop(member)
        damaged = overwrite(wal_of(member), self.data[b"key5"], "*.wal")
        before = damaged.read_bytes()
        self.assertIn("repairs the log", next_start(member))
        member.start()
        self.assertIn(damaged.name, json.loads(wait_for_line(member, LOG_REPAIRED))["cause"])
        self.assertTrue((wal_of(member) / "damaged.set-aside-1" / damaged.name).read_bytes() == before)
        self.assertEqual(repairs_of(member), ["its own store"])
        self.assertIn(("repaired", member.name), doctor(member))
        self.assertNotIn("ignored file", member.log.text())
        self.check_goes_on()

    def test_a_store_that_lags_and_a_separate_wal_dir(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory())) / "wal"
        member = self.start(f"--wal-dir={folder}", *SMALL_LOG)
        wait_until_idle(member)
        self.data[b"only in the log"] = b"value"
        self.assertTrue(put(member, b"only in the log", b"value"))
        member.kill()
        segment = segment_of(member)
        zero_block(segment, segment.read_bytes().index(self.data[b"key15"]))
        member.start()
        self.check_goes_on()

    def test_the_head_of_the_only_segment(self):
        for flags in ((), ("--initial-cluster-state=auto",)):
            with self.subTest(flags=flags):
                member = self.start(*flags)
                header = member.status()["header"]
                stop(member)
                zero_block(segment_of(member), 0)
                now = member.start().status()["header"]
                self.assertEqual((now["cluster_id"], now["member_id"]), (header["cluster_id"], header["member_id"]))
                self.check_goes_on()

    def test_damage_that_the_store_has_not_passed(self):
        member = self.start()
        stop(member)
        older = member.root / "older"
        shutil.copytree(store_of(member), older)
        member.start()
        for key in (b"first", b"second"):
            self.assertTrue(put(member, key, key * 10))
        stop(member)
        shutil.rmtree(store_of(member))
        older.rename(store_of(member))
        overwrite(wal_of(member), b"first" * 10, "*.wal")
        self.assertIn("may be lost", next_start(member))
        self.check_refuses()
        self.assertRegex(member.log.text(), "add it again.*etcdutl salvage.*from a backup")

    def test_damage_in_both_files(self):
        member = self.start()
        stop(member)
        overwrite(wal_of(member), self.data[b"key5"], "*.wal")
        damage_value(member, self.data[b"key10"])
        self.check_refuses()

    def test_nothing_is_repaired_without_self_repair(self):
        for folder, pattern in ((wal_of, "*.wal"), (store_of, "*.recent")):
            with self.subTest(pattern=pattern):
                member = self.start("--self-repair=false")
                stop(member)
                member.start()
                self.assertTrue(put(member, b"key", b"a recent write"))
                wait_until_idle(member)
                self.assertTrue(put(member, b"key", b"another"))
                stop(member)
                overwrite(folder(member), b"a recent write", pattern)
                self.check_refuses()

    def test_a_running_member_replaces_its_log(self):
        member = self.start("--scrub-interval=1s", *SMALL_LOG)
        overwrite(wal_of(member), self.data[b"key5"], "*.wal")
        wait_for_line(member, LOG_REPAIRED)
        self.assertNotIn(("damaged", member.name), doctor(member))
        seen = len(member.log.lines)
        self.assertFalse(json.loads(wait_for_line(member, "finished a scrub", seen))["found-damage"])
        self.assertEqual(repairs_of(member), ["its own store"])
        self.check_goes_on()

    def test_the_log_rebuilds_recent_writes_although_it_is_not_whole(self):
        member = self.start(*SMALL_LOG)
        drop_from_log(member, self.data[b"key20"])
        for number in range(40):
            self.data[b"recent%d" % number] = b"[recent %d]" % number
            self.assertTrue(put(member, b"recent%d" % number, b"[recent %d]" % number))
            if number == 20:
                wait_until_idle(member)
        stop(member)
        overwrite(store_of(member), b"[recent 3]", "*.recent")
        self.assertIn("from its own log", next_start(member))
        member.start()
        self.assertEqual((repairs_of(member), set_aside(member)), (["its own log"], []))
        self.check_goes_on()

    def test_the_log_rebuilds_recent_writes_beside_a_damaged_export(self):
        member = self.start()
        wait_until_idle(member)
        self.data[b"last"] = b"write"
        self.assertTrue(put(member, b"last", b"write"))
        member.stop()
        overwrite(store_of(member), self.data[b"key11"], "*.recent")
        rot_database(member, self.data[b"key11"])
        member.start()
        self.check_goes_on()

    def test_the_database_file_restores_long_values_without_a_restart(self):
        member = self.start()
        member.stop()
        member.start()
        wait_until_idle(member)
        path = damage_value(member, self.data[b"key15"])
        zero_block(path, path.read_bytes().index(self.data[b"key20"]))
        self.assertEqual(wait_until("all data", lambda: contents(member)), self.data)
        self.assertEqual(json.loads(wait_for_line(member, REPAIRED))["source"], "member/snap/db")
        self.assertNotIn("restarting for a repair", member.log.text())
        wait_until("the end of the finding", lambda: ("damaged", member.name) not in doctor(member))
        self.check_goes_on()

    def test_the_database_file_and_the_log_replace_the_store_after_a_kill(self):
        for kind in ("no CURRENT", "short manifest", "no value files"):
            with self.subTest(kind):
                member = self.start(*SMALL_LOG)
                member.stop()
                member.flags += ["--backend-batch-interval=10m", "--snapshot-count=10000"]  # A snapshot would commit too.
                member.start()
                self.data[b"only in the log"] = b"value"
                self.assertTrue(put(member, b"only in the log", b"value"))
                member.kill()
                self.assertNotIn(b"only in the log", (member.data_dir / "member/snap/db").read_bytes())
                DAMAGES[kind](member)
                self.assertIn("from member/snap/db and the log", next_start(member))
                member.start()
                self.assertEqual((repairs_of(member), set_aside(member)), (["member/snap/db"], ["store.set-aside-1"]))
                self.check_goes_on()

    def test_a_database_file_from_before_the_first_commit(self):
        member = self.start("--backend-batch-interval=10m")
        member.kill()
        DAMAGES["short manifest"](member)
        member.start()
        self.assertEqual(repairs_of(member), ["member/snap/db"])
        self.check_goes_on()

    def test_a_value_that_the_database_file_has_not_got_yet(self):
        member = self.start(*SMALL_LOG)
        member.stop()
        database = member.data_dir / "member/snap/db"
        earlier = shutil.copy(database, member.root)
        member.start()
        for number in range(25):  # The log takes snapshots after the earlier file.
            self.data[b"new%d" % number] = b"[%d]" % number * 1000
            self.assertTrue(put(member, b"new%d" % number, self.data[b"new%d" % number]))
        member.stop()
        shutil.copy(earlier, database)
        damage_value(member, self.data[b"new5"])
        self.assertEqual(wait_until_repaired(member.launch())["source"], "member/snap/db")
        self.check_goes_on()

    def test_a_full_disk_is_named_as_the_reason(self):
        member = self.start()
        member.stop()
        DAMAGES["short manifest"](member)
        disk = faulty_disk.FaultyDisk(member.root)
        member.environment = disk.environment
        disk.set_full(True)
        self.assertEqual(member.launch().wait(), 1)
        self.assertRegex(member.log.lines[-1], "no space left on device.*free space")
        disk.set_full(False)
        member.start()
        self.check_goes_on()

    def test_a_running_member_closes_for_its_database_file(self):
        member = self.start("--scrub-interval=1s")
        member.stop()
        member.start()
        for path in store_of(member).glob("*.values"):
            path.unlink()
        self.assertEqual(wait_until_repaired(member)["source"], "member/snap/db")
        self.check_goes_on()

    def test_the_scrub_replaces_a_damaged_database_file(self):
        member = self.start("--scrub-interval=1s")
        member.stop()
        member.start()
        rot_database(member, self.data[b"key5"])
        wait_for_line(member, "replacing the damaged database file")
        copy = member.root / "copy"
        wait_until("a sound file",
                   lambda: utl("snapshot", "status", shutil.copy(member.data_dir / "member/snap/db", copy)).returncode == 0)
        wait_until("its record", (member.data_dir / "member/repairs.json").exists)
        self.assertEqual(repairs_of(member)[0], "its own store")
        self.check_goes_on()

    def test_a_lost_store_is_not_rebuilt_even_from_a_whole_log(self):
        member = self.start()
        stop(member)
        (store_of(member) / "CURRENT").unlink()
        self.assertIn("needs another member", next_start(member))
        self.check_refuses()
        self.assertIn("etcdutl salvage", member.log.text())
        self.assertEqual(set_aside(member), [])

    def test_a_read_error_that_passes_costs_no_log(self):
        member = self.start("--scrub-interval=1s")
        disk = faulty_disk.FaultyDisk(member.root)
        stop(member)
        member.environment = disk.environment
        for sign in ("cannot read a file", '"found-damage":true'):  # at a start, and while it runs
            disk.set_control(faulty_disk.BROKEN, faulty_disk.LOG_READS_FAIL)
            wait_for_line(member if member.runs() else member.launch(), sign)
            disk.set_control(faulty_disk.BROKEN, 0)
            wait_for_line(member, '"found-damage":false', len(member.log.lines))
        self.assertNotIn(LOG_REPAIRED, member.log.text())
        self.assertNotIn(("damaged", member.name), doctor(member))
        self.check_goes_on()

    def test_a_running_member_that_cannot_create_files_keeps_its_log(self):
        member = self.start("--scrub-interval=1s")
        (wal_of(member) / "damaged").touch()  # Root may write everywhere, so this stands for a folder without permission.
        overwrite(wal_of(member), self.data[b"key5"], "*.wal")
        wait_until("the finding", lambda: ("damaged", member.name) in doctor(member))
        (wal_of(member) / "damaged").unlink()
        wait_for_line(member, LOG_REPAIRED)
        self.check_goes_on()


class ThreeMembers(unittest.TestCase):
    def test_all_logs_are_damaged_and_one_member_lags(self):
        for flags in ((), ("--initial-cluster-state=auto",)):
            with self.subTest(flags=flags), Cluster(*flags) as cluster:
                data = fill(cluster)
                ids = [member.status()["header"]["member_id"] for member in cluster.members]
                stop(cluster.members[2])
                for number in range(3):
                    data[b"missed%d" % number] = b"<missed %d>" % number
                    wait_until("a put", lambda: put(cluster.members[0], b"missed%d" % number, b"<missed %d>" % number))
                for member, key in zip(cluster.members, (b"missed1", b"missed1", b"key5"), strict=True):
                    if member.runs():
                        stop(member)
                    overwrite(wal_of(member), data[key], "*.wal")
                cluster.start()
                for member in cluster.members:
                    self.assertEqual(wait_until("all data", lambda member=member: contents(member)), data)
                    self.assertEqual(repairs_of(member), ["its own store"])
                self.assertEqual([member.status()["header"]["member_id"] for member in cluster.members], ids)
                cluster.wait_for_equal_hashes()

    def test_a_read_error_that_passes_during_the_repair_of_a_log_costs_no_id(self):
        for flags in ((), ("--initial-cluster-state=auto",)):
            with self.subTest(flags=flags), Cluster(*flags) as cluster:
                data = fill(cluster)
                member = cluster.followers()[0]
                member_id = member.status()["header"]["member_id"]
                member.stop()
                overwrite(wal_of(member), data[b"key5"], "*.wal")
                disk = faulty_disk.FaultyDisk(member.root)
                member.environment = disk.environment
                disk.set_control(faulty_disk.BROKEN, faulty_disk.VALUE_READS_FAIL)  # Only the repair needs the values.
                self.assertIn(".values", wait_for_line(member.launch(), "cannot read a file"))
                disk.set_control(faulty_disk.BROKEN, 0)
                self.assertEqual(wait_until("all data", lambda member=member: contents(member)), data)
                self.assertEqual(member.status()["header"]["member_id"], member_id)
                self.assertEqual((repairs_of(member), set_aside(member)), (["its own store"], []))


class Backup(unittest.TestCase):
    def test_it_restores_every_revision_after_a_repair(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.url = f"file://{folder}/backup"
        with Member(f"--backup-url={self.url}") as member:
            for number in range(2, 12):
                self.assertTrue(put(member, b"key", b"<value %d>" % number))
                if number == 2:
                    wait_until("a backup", lambda: self.restores(member, 2))
                if number == 8:
                    drop_from_log(member, b"<value 3>")
            for revision in range(2, 12):
                wait_until("the revision", lambda revision=revision: self.restores(member, revision))

    def restores(self, member, revision):
        return member.ctl("restore", f"--from={self.url}", f"--revision={revision}", "--prefix", "key", "--dry-run",
                          check=False).returncode == 0


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="A damaged or diverged store")
