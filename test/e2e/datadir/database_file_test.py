#!/usr/bin/env python3
"""member/snap/db follows the store. test/sim/seeded/database_file_test.cc checks its age, in virtual time."""

import os
import shutil
import subprocess
import unittest

import harness
from harness import Cluster, Member, lagging_member, wait_until
from harness.database_file import Churn, copy_of, database_of, restored_contents, wait_for_bytes
from harness.etcdutl import utl
from harness.large_store import fill
from harness.lineages import restore
from harness.raw_grpc import Connection
from harness.small_disk import small_disk
from harness.store_damage import (contents, damage_value, doctor, put, rot_database, store_of, unseal, wait_for_line,
                                  wait_until_idle)


def write(member, count):
    data = {b"key-%d" % number: b"value-%d" % number for number in range(count)}
    for key, value in data.items():
        assert put(member, key, value)
    return data


def open_files(member):
    """The exit code does not count, because a descriptor may be closed during the listing."""
    listing = subprocess.run(["ls", "-l", f"/proc/{member.process.pid}/fd"], capture_output=True, text=True).stdout
    assert str(member.data_dir) in listing, listing
    return listing


class Copies(unittest.TestCase):
    def test_a_copy_of_a_running_member_has_its_writes(self):
        with Member() as member:
            data = write(member, 50)
            wait_until("a complete copy", lambda: restored_contents(copy_of(member)) == data)

    def test_so_has_that_of_a_survivor_without_a_quorum(self):
        with Cluster() as cluster:
            survivor, *others = cluster.members
            data = write(survivor, 20)
            for other in others:
                other.kill()
            wait_until("a complete copy", lambda: restored_contents(copy_of(survivor)) == data)

    def test_copies_under_load_are_whole(self):
        with Member() as member, Churn(member) as churn:
            copy, last = member.root / "db", 0
            for script in ('cp db "$1"', 'tar cf - db | tar xf - -C "$1"', 'cat db > "$1/db"') * 2:
                churn.advance(60)
                copy.unlink(missing_ok=True)
                subprocess.run(["sh", "-c", script, "sh", member.root], cwd=database_of(member).parent, check=True)
                earlier, last = last, churn.last_step_of(restored_contents(copy))
                self.assertGreaterEqual(last, earlier)
            self.assertGreater(last, 0)

    def test_a_restore_can_read_the_file_of_a_running_member(self):
        with Member() as member, Churn(member) as churn:
            churn.advance(100)
            self.assertGreater(churn.last_step_of(restored_contents(database_of(member))), 0)


class Continuing(unittest.TestCase):
    def test_a_restart_a_migration_and_a_takeover_keep_the_file(self):
        with Member() as member, open(database_of(member), "rb") as file:
            data = write(member, 5)
            member.restart().stop()
            self.assertEqual(utl("migrate", "--data-dir", member.data_dir, "--target-version=3.7").returncode, 0)
            shutil.rmtree(store_of(member))
            unseal(database_of(member))
            self.assertTrue(put(member.start(), b"later", b"write"))
            member.stop()
            self.assertTrue(os.path.samestat(os.fstat(file.fileno()), database_of(member).stat()))
            self.assertEqual(restored_contents(copy_of(member)), data | {b"later": b"write"})

    def test_a_received_snapshot_becomes_the_file(self):
        with Cluster(*lagging_member.FLAGS) as cluster:
            writer = lagging_member.Writer(cluster.leader())
            behind = lagging_member.left_behind(cluster, writer, lagging_member.BULK_BYTES, writer.bulk)
            wait_for_line(behind, "applied snapshot")
            self.assertTrue(put(behind, b"later", b"after the snapshot"))
            expected = contents(behind)
            behind.stop()
            self.assertNotIn("cannot continue the database file", behind.log.text())
            self.assertTrue(restored_contents(copy_of(behind)) == expected)

    def test_all_members_rewrite_their_files_at_once(self):
        with Cluster() as cluster:
            leader = cluster.leader()
            for number in range(8):
                self.assertTrue(put(leader, b"key", b"compacted-%d" % number * 50_000))
            self.assertTrue(put(leader, b"key", b"live value"))
            for member in cluster.members:
                wait_for_bytes(member, b"live value")
                self.assertIn(b"compacted-0", database_of(member).read_bytes())
            leader.ctl("compact", leader.status()["header"]["revision"])
            for member in cluster.members:
                wait_until("a new file", lambda: b"compacted" not in database_of(member).read_bytes())
                self.assertEqual(restored_contents(copy_of(member)), {b"key": b"live value"})
                wait_until("the old file is closed", lambda: f"{database_of(member)} (deleted)" not in open_files(member))

    def test_a_little_garbage_rewrites_nothing(self):
        with Member() as member, open(database_of(member), "rb") as file:
            write(member, 20)
            write(member, 2)
            member.ctl("compact", "--physical", member.status()["header"]["revision"])
            self.assertTrue(put(member, b"key", b"after the compaction"))
            member.stop()
            self.assertIn(b"after the compaction", file.read())


class Faults(unittest.TestCase):
    def test_rows_that_the_store_compresses_are_no_garbage(self):
        with Member() as member:
            fill(member, 8000, 500)
            member.ctl("defrag")
            with open(database_of(member), "rb") as file:
                self.assertTrue(put(member, b"key", b"a later value"))
                wait_for_bytes(member, b"a later value")
                member.stop()
                self.assertTrue(os.path.samestat(os.fstat(file.fileno()), database_of(member).stat()))

    def leave_only_sound_value_in_old_file(self, member):
        """Stops the member, and returns its data."""
        value = os.urandom(3000)
        self.assertTrue(put(member, b"key", value))
        member.ctl("snapshot", "save", member.root / "saved.db")
        data = contents(member) | {b"key": value}
        member.stop()
        shutil.rmtree(member.data_dir)
        restore(member, member.root / "saved.db")  # The log lacks the value.
        old = copy_of(member)
        data |= write(member.start(), 3)
        member.ctl("compact", "--physical", member.status()["header"]["revision"])
        member.stop()
        shutil.copy(old, database_of(member))
        damage_value(member, value)
        return data

    def test_an_old_file_stays_until_it_has_repaired_the_store(self):
        with Member() as member:
            data = self.leave_only_sound_value_in_old_file(member)
            member.start()
            wait_until("the value", lambda: contents(member) == data)
            wait_for_bytes(member, b"value-2")

    def test_it_also_stays_if_no_new_file_fits(self):
        member = Member()
        self.addCleanup(member.remove)
        small_disk(self, member.root / "disk", "300m")
        member.data_dir = member.root / "disk/data"
        fill(member.start(), 10, 1_000_000)
        data = self.leave_only_sound_value_in_old_file(member)
        filler = member.root / "disk/filler"
        filler.write_bytes(bytes(shutil.disk_usage(member.data_dir).free - 20_000_000))
        member.start()
        self.assertTrue(database_of(member).exists())
        filler.unlink()
        wait_until("the value", lambda: contents(member) == data)
        wait_for_bytes(member, b"value-2")

    def test_migrate_replaces_a_file_that_has_rotted(self):
        with Member() as member:
            fill(member, 8000, 500)
            self.assertTrue(put(member, b"key", b"the last value"))
            member.stop()
            rot_database(member, b"the last value")
            self.assertEqual(utl("migrate", "--data-dir", member.data_dir, "--target-version=3.7").returncode, 0)
            self.assertEqual(utl("snapshot", "status", database_of(member)).returncode, 0)

    def test_a_file_that_a_tool_has_written_to_does_not_stay_old(self):
        with Member() as member:
            write(member, 3)
            wait_until_idle(member)
            unseal(database_of(member))
            self.assertTrue(put(member, b"key", b"a later value"))
            member.stop()
            self.assertTrue(not database_of(member).exists() or b"a later value" in database_of(member).read_bytes())


class Stop(unittest.TestCase):
    def test_it_ends_a_defragmentation(self):
        with Member() as member:
            fill(member, 8000, 500)
            with Connection(member.client_url) as reader:  # It keeps the defragmentation waiting.
                reader.start("/etcdserverpb.Maintenance/Snapshot", b"")
                wait_for_line(member, "sending database snapshot")
                with subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", "defrag"], stderr=subprocess.PIPE,
                                      text=True) as defrag:
                    wait_for_line(member, '"defragmenting"')
                    member.process.terminate()
                    self.assertNotIn("a long read", defrag.stderr.read())
                    self.assertEqual(defrag.wait(), 1)


class Room(unittest.TestCase):
    def test_with_an_interval_the_file_stays_and_the_alarm_is_raised(self):
        member = Member("--db-file-interval=1m")
        self.addCleanup(member.remove)
        member.flags.append(f"--wal-dir={member.root / 'wal'}")
        small_disk(self, member.data_dir, "64m")
        member.start()
        count = next(number for number in range(64) if not put(member, b"key-%d" % number, os.urandom(1_000_000)))
        self.assertIn("NOSPACE", member.ctl("alarm", "list").stdout)
        self.assertNotIn(("backup_failing", member.name), doctor(member))
        member.stop()
        self.assertEqual(len(restored_contents(copy_of(member))), count)

    def test_with_an_interval_a_damaged_file_stays_until_a_new_one_fits(self):
        member = Member("--db-file-interval=1m")
        self.addCleanup(member.remove)
        member.flags.append(f"--wal-dir={member.root / 'wal'}")
        small_disk(self, member.data_dir, "100m")
        self.assertTrue(put(member.start(), b"key", b"a value that rots"))
        fill(member, 10, 1_000_000)
        member.stop()
        rot_database(member, b"a value that rots")
        filler = member.data_dir / "filler"
        filler.write_bytes(bytes(shutil.disk_usage(member.data_dir).free - 11_000_000))
        self.assertIn(("backup_failing", member.name), doctor(member.start()))
        self.assertTrue(database_of(member).exists())
        filler.unlink()
        wait_until("a sound file", lambda: utl("snapshot", "status", database_of(member)).returncode == 0)

    def test_with_an_interval_the_file_is_rewritten_while_there_is_room_for_that(self):
        member = Member("--db-file-interval=1m")
        self.addCleanup(member.remove)
        member.flags.append(f"--wal-dir={member.root / 'wal'}")
        small_disk(self, member.data_dir, "200m")
        member.start()
        for number in range(40):
            self.assertTrue(put(member, b"key-%d" % number, os.urandom(1_000_000)))
        wait_until_idle(member)
        first = self.enterContext(open(database_of(member), "rb"))
        for number in range(30):  # less than half of the file becomes garbage
            self.assertTrue(put(member, b"key-%d" % number, os.urandom(1_000_000)))
            member.ctl("compact", "--physical", member.status()["header"]["revision"])
            if os.fstat(first.fileno()).st_nlink == 0:
                break
        wait_until("a new file", lambda: os.fstat(first.fileno()).st_nlink == 0)
        self.assertEqual(member.ctl("alarm", "list").stdout, "")


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="A copy at member/snap/db")
