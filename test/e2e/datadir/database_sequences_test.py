#!/usr/bin/env python3
"""member/snap/db through all short sequences of runs, copies and damage. interop_takeover.py runs longer ones with Go etcd, and
from earlier releases.

A start must serve exactly what was acknowledged in the history of the log in place, or refuse and change nothing."""

import contextlib
import itertools
import json
import os
import random
import shutil
import subprocess
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.database_file import wait_for_bytes
from harness.etcdutl import UTL, utl
from harness.lineages import restore, wipe
from harness.small_disk import small_disk
from harness.store_damage import (DAMAGES, contents, copy_over, put, store_of, text, truncate, unseal, wait_for_line,
                                  wait_until_idle, wait_until_repaired)

KEEP, OFF = "--db-file-interval=1h", "--db-file-interval=0"
QUICK = ["--heartbeat-interval=10", "--election-timeout=50"]
RUNS = ["stop without the file", "kill without the file", "stop", "kill"]
FILE_STEPS = ["damage the file", "alter the file", "foreign file"]
GO_STEPS = ["Go has other results", "Go runs beside a damaged table", "Go runs between two migrations"]
STEPS = RUNS + FILE_STEPS + GO_STEPS + ["copy in", "archive", "put back", "put back the log", "damage the store", "restore"]
VALUE = b"acknowledged value"
# Incompressible, and enough for several blocks of a table.
OLD_DATA = {b"old": b"of Go"} | {b"old-%d" % number: random.Random(number).randbytes(500) for number in range(30)}
LEASE, RENAMED_LEASE = 0x4142434445464748, 0x4142434445464749


def database_of(member):
    return member.data_dir / "member/snap/db"


def post(member, path, **request):
    """Whether it was acknowledged."""
    return member.get(path, "POST", json.dumps(request))[0] == 200


def rename_lease(database):
    """Go etcd then applies a put with the lease differently from our store, as some of its releases do with other entries."""
    def as_varint(number):
        return bytes(number >> shift & 0x7f | 0x80 * (shift < 56) for shift in range(0, 63, 7))
    rows = database.read_bytes().replace(LEASE.to_bytes(8, "big"), RENAMED_LEASE.to_bytes(8, "big"))
    database.write_bytes(rows.replace(as_varint(LEASE), as_varint(RENAMED_LEASE)))
    unseal(database)


def replace_log_and_snap(member, source, names=("wal", "snap")):
    for name in names:
        shutil.rmtree(member.data_dir / "member" / name)
        copy_over(source / name, member.data_dir / "member" / name)


def data_files(member):
    """The start of each file that holds data. Only the reserved space of the log is left out that way."""
    files = {}
    for path in member.data_dir.glob("member/*/*"):
        if path.name not in ("LOCK", "DIVERGED", ".touch"):
            with open(path, "rb") as file:
                # The upgrade from release 8 renames that file, also before a refusal.
                files[str(path).replace("db.outdated", "db.set-aside-1")] = file.read(1 << 20)
    return files


class Story:
    """A member that starts from Go's directory, and what it has to serve. Each run writes one key."""

    def __init__(self, test, member, original, foreign=None):
        self.test, self.member, self.original, self.foreign = test, member, original, foreign
        self.archive, self.later_data, self.runs, self.has_record = None, None, 0, False
        shutil.rmtree(member.data_dir, ignore_errors=True)
        self.take("copy in")

    def take(self, step, program=None):
        member, database = self.member, database_of(self.member)
        if step == "copy in":
            copy_over(self.original, member.data_dir)
            self.data, self.has_whole_file, self.is_store_sound = dict(OLD_DATA), True, False
        elif step == "restore":
            replace_log_and_snap(member, member.root / "restored/member")
            self.data, self.has_whole_file, self.is_store_sound = dict(OLD_DATA), True, False
        elif step in GO_STEPS and self.has_whole_file:
            self.run_go(step)
        elif step == "archive":
            shutil.rmtree(member.root / "archive", ignore_errors=True)
            copy_over(member.data_dir / "member", member.root / "archive")
            self.archive = dict(self.data), self.has_whole_file
        elif step.startswith("put back") and self.archive:
            replace_log_and_snap(member, member.root / "archive", ["wal"] if "log" in step else ["wal", "snap"])
            # The only voter goes on from a database file that is ahead of its log.
            self.later_data = self.data if "log" in step else None
            self.data, self.has_whole_file = dict(self.archive[0]), self.archive[1] and "log" not in step
            self.is_store_sound = False
        elif step in FILE_STEPS:
            if step == "foreign file":
                shutil.copy(self.foreign, database)
            elif database.exists():
                truncate(database) if step == "damage the file" else self.test.alter_file(database)
            self.has_whole_file = False
            self.is_store_sound &= self.has_record or step == "damage the file"
        elif step == "damage the store":
            DAMAGES["short manifest"](member)
            self.is_store_sound = False
        elif step in RUNS:
            member.program = program or harness.SERVER
            self.run(keeps_file="without" not in step, is_killed="kill" in step)

    def run_go(self, step):
        test, member, database = self.test, self.member, database_of(self.member)
        member.flags = list(QUICK)
        if "migrations" in step:
            test.tool(member, "migrate", "--target-version=3.7")
        if "other results" in step:
            rename_lease(database)
        self.runs += 1
        key = b"written-%d" % self.runs
        with test.running_as_go(member):
            if "other results" in step:
                test.assertFalse(post(member, "/v3/kv/put", key=text(b"refused"), value=text(VALUE), lease=LEASE))
            lease = RENAMED_LEASE if "other results" in step else 0
            test.assertTrue(post(member, "/v3/kv/put", key=text(key), value=text(VALUE), lease=lease))
        self.data[key], self.is_store_sound = VALUE, False
        if "table" in step:
            for table in store_of(member).glob("*.ldb"):
                table.write_bytes(table.read_bytes().replace(OLD_DATA[b"old-9"][200:220], bytes(20)))
        if "migrations" in step:
            test.tool(member, "migrate", "--target-version=3.7")
        test.assertIn(key, database.read_bytes())

    def run(self, keeps_file, is_killed):
        test, member = self.test, self.member
        # Earlier releases keep the file only with the flag.
        member.flags = QUICK + ([KEEP] * (member.program != harness.SERVER) if keeps_file else [OFF])
        before = data_files(member)
        if not member.launch().log.wait_for(harness.READY, harness.START_SECONDS_MAX):
            test.assertFalse(self.is_store_sound or self.has_whole_file, member.log.text())
            test.assertEqual(member.wait(), 1)
            test.assertTrue(data_files(member) == before, member.log.text())
            return
        if contents(member) == self.later_data:
            self.data = self.later_data
        self.later_data = None
        test.assertEqual(contents(member), self.data)
        if self.is_store_sound and member.program == harness.SERVER:
            test.assertNotIn("taking over", member.log.text())
        if keeps_file:
            test.assertEqual(utl("snapshot", "status", shutil.copy(database_of(member), member.root)).returncode, 0)
        else:
            test.assertFalse(database_of(member).exists())
        self.runs += 1
        key = b"written-%d" % self.runs
        test.assertTrue(put(member, key, VALUE))
        self.data[key] = VALUE
        member.kill() if is_killed else member.stop()
        self.is_store_sound = True
        self.has_record = not is_killed and member.program == harness.SERVER  # It comes with the first commit.
        self.has_whole_file = not is_killed and (keeps_file or database_of(member).exists())
        if self.has_whole_file:
            test.assertIn(key, database_of(member).read_bytes())


class Sequences(unittest.TestCase):
    first_program = None

    def sequences(self):
        first_steps = [step for step in STEPS if "archive" not in step and "put back" not in step]
        return [*itertools.product(RUNS[2:], first_steps), (RUNS[0], "damage the store", RUNS[1], "copy in"),
                *(("stop", "archive", "stop", step) for step in ("put back", "put back the log")),
                *(("stop", step, "damage the store") for step in FILE_STEPS[1:]), ("kill", "restore"),
                ("stop", "Go has other results", "Go runs between two migrations"),
                *(("stop", "Go has other results", step) for step in FILE_STEPS)]

    def alter_file(self, database):
        database.write_bytes(database.read_bytes().replace(b"of Go", b"of ??"))

    def tool(self, member, *words):
        wal_dir = [flag for flag in member.flags if flag.startswith("--wal-dir")]
        done = utl(*words, "--data-dir", member.data_dir, *wal_dir)
        self.assertEqual(done.returncode, 0, done.stderr)

    def stop_as_go(self, member):
        member.stop()
        self.tool(member, "migrate", "--target-version=3.7")
        shutil.rmtree(store_of(member))
        database_of(member).with_name(".touch").unlink()
        unseal(database_of(member))

    @contextlib.contextmanager
    def running_as_go(self, member):
        """Continues the database and the log, and leaves the store as it is."""
        unused = store_of(member).rename(member.root / "unused") if store_of(member).exists() else None
        member.program = self.first_program or harness.SERVER
        try:
            yield member.start()
            self.stop_as_go(member)
        finally:
            member.program = harness.SERVER
            if unused:
                shutil.rmtree(store_of(member), ignore_errors=True)
                unused.rename(store_of(member))

    def write_old_data(self, member):
        puts = [{"requestPut": {"key": text(key), "value": text(value)}} for key, value in OLD_DATA.items()]
        wait_until("a transaction", lambda: post(member, "/v3/kv/txn", success=puts))

    def make_original(self, member):
        """Also leaves the directory `restored`, with the same data."""
        self.write_old_data(member)
        self.assertTrue(post(member, "/v3/lease/grant", ID=LEASE, TTL=100000))
        member.ctl("snapshot", "save", member.root / "original.db")
        original = self.take_directory(member)
        restore(member, member.root / "original.db")
        member.data_dir.rename(member.root / "restored")
        return original

    def take_directory(self, member, name="original"):
        self.stop_as_go(member)
        member.program = harness.SERVER
        return member.data_dir.rename(member.root / name)

    def make_foreign(self, member, writes):
        """The directory of another cluster that had the same flags, and so has the same ids."""
        member.program = self.first_program or harness.SERVER
        member.start()
        for number in range(writes):
            self.assertTrue(put(member, b"foreign-%d" % number, b"value"))
        return self.take_directory(member, "foreign")

    def test_the_member_serves_the_right_data_or_refuses_damage(self):
        with Member(program=self.first_program) as member:
            original = self.make_original(member)
            foreign = self.make_foreign(member, 2) / "member/snap/db"
            for steps in self.sequences():
                with self.subTest(steps):
                    member.kill()
                    story = Story(self, member, original, foreign)
                    for step in (*steps, "kill"):
                        story.take(step)

    def test_a_member_is_copied_over_the_directory_of_another_cluster_with_the_same_flags(self):
        with Member() as member:
            data = {b"own-%d" % number: b"value" for number in range(30)}
            for key, value in data.items():
                self.assertTrue(put(member, key, value))
            member.stop()
            database_of(member).unlink(missing_ok=True)
            own = member.data_dir.rename(member.root / "own")
            self.make_foreign(member, 10).rename(member.data_dir)
            copy_over(own, member.data_dir)
            self.tool(member, "snapshot", "save", member.root / "saved.db")
            self.assertNotIn(b"foreign", (member.root / "saved.db").read_bytes())
            self.assertEqual(contents(member.start()), data)
            self.assertIn(b"foreign", database_of(member).with_name("db.set-aside-1").read_bytes())

    def test_an_archive_of_the_log_and_the_snap_directory_is_served(self):
        with Member("--hold-cluster-version") as member:
            self.assertTrue(put(member, b"archived", b"value"))
            member.stop()
            copy_over(member.data_dir / "member", member.root / "archive")
            self.assertTrue(put(member.start(), b"later", b"value"))
            member.ctl("defrag")  # commits the store
            member.kill()
            for name in "wal", "snap":
                copy_over(member.root / "archive" / name, member.data_dir / "member" / name)
            self.assertEqual(contents(member.start()), {b"archived": b"value"})
            self.assertTrue((member.data_dir / "member/store.displaced.set-aside-1/CURRENT").exists())

    def test_the_tools_and_a_start_use_the_database_that_go_etcd_has_continued(self):
        member = Member()
        member.flags.append(f"--wal-dir={member.root / 'wal'}")
        with member:
            self.assertTrue(put(member, b"first", b"value"))
            member.stop()
            self.tool(member, "migrate", "--target-version=3.7")
            with self.running_as_go(member):
                self.assertTrue(put(member, b"second", b"value"))
            self.tool(member, "snapshot", "save", "--without-log", member.root / "saved.db")
            self.assertIn(b"second", (member.root / "saved.db").read_bytes())
            rewritten = database_of(member).stat().st_ino
            self.tool(member, "defrag")
            self.assertNotEqual(database_of(member).stat().st_ino, rewritten)
            self.assertEqual(contents(member.start()), {b"first": b"value", b"second": b"value"})
            self.assertTrue((member.data_dir / "member/store.displaced.set-aside-1/CURRENT").exists())

    def alter_results_of_go(self, member):
        self.assertTrue(put(member, b"first", b"value"))
        member.stop()
        with self.running_as_go(member):
            self.assertTrue(put(member, b"second", b"of Go"))
        self.alter_file(database_of(member))

    def test_a_database_that_has_changed_since_go_etcd_continued_it_is_refused(self):
        with Member() as member:
            self.alter_results_of_go(member)
            self.assertEqual(member.launch().wait(), 1)
            self.assertIn("put its database back", member.log.text())
            for command in ["check"], ["migrate", "--target-version=3.7", "--data-dir"]:
                done = utl(*command, member.data_dir)
                self.assertEqual((done.returncode, "put its database back" in done.stdout + done.stderr), (1, True))
            database_of(member).rename(member.root / "moved")
            self.assertEqual(contents(member.start()), {b"first": b"value", b"second": b"of Go"})

    def test_a_peer_replaces_such_a_database(self):
        with Cluster() as cluster:
            member = cluster.followers()[0]
            self.alter_results_of_go(member)
            wait_until_repaired(member.launch())
            self.assertEqual(contents(member), {b"first": b"value", b"second": b"of Go"})
            self.assertIn(b"of ??", database_of(member).with_name("db.set-aside-1").read_bytes())

    def test_a_restore_replaces_the_log_and_the_snap_directory_of_members_that_never_had_a_quorum(self):
        with Cluster() as cluster:
            self.write_old_data(cluster.members[0])
            snapshot = cluster.members[0].root / "saved.db"
            cluster.members[0].ctl("snapshot", "save", snapshot)
            wipe(*cluster.members)
            program = self.first_program.with_name("etcdutl") if self.first_program else UTL
            for member in cluster.members:
                restore(member, snapshot, cluster.members, program)
                restored = member.data_dir.rename(member.root / "restored")
                wait_for_line(member.launch(), "is starting a new election")
                member.stop()
                replace_log_and_snap(member, restored / "member")
            cluster.start()
            for member in cluster.members:
                self.assertEqual(contents(member), OLD_DATA)

    def test_a_second_restore_replaces_one_that_never_had_a_quorum(self):
        with Cluster(size=2) as cluster:
            member = cluster.members[0]
            self.write_old_data(member)

            def state():
                is_compacted = member.ctl("get", "key", "--rev=1", check=False).returncode != 0
                return contents(member), member.ctl("user", "list").stdout, is_compacted

            saved = []
            for change in ("get", "key"), ("user", "add", "name:password"), ("compact", "2"), ("put", "key", "value"):
                member.ctl(*change)
                saved.append((member.root / f"{change[0]}.db", state()))
                member.ctl("snapshot", "save", saved[-1][0])
            for (first, _), (second, expected) in itertools.pairwise(saved):
                wipe(*cluster.members)
                for one in cluster.members:
                    restore(one, second, cluster.members)
                    restored = one.data_dir.rename(one.root / f"restored {second.name}")
                    restore(one, first, cluster.members)
                    wait_for_line(one.launch(), "is starting a new election")
                    one.stop()
                    replace_log_and_snap(one, restored / "member")
                cluster.start()
                self.assertEqual(state(), expected)

    def test_the_directory_is_copied_in_again_after_the_store_has_moved_on(self):
        with Member(program=self.first_program) as member:
            story = Story(self, member, self.make_original(member))
            member.flags = [KEEP]  # With the default election timeout, the first copy has no new entry.
            self.assertTrue(put(member.start(), b"new", b"value"))
            member.ctl("defrag")  # commits the store
            member.kill()
            story.take("copy in")
            story.take("kill")

    def test_the_directories_are_copied_in_again_after_runs_without_a_quorum(self):
        with Cluster(programs=[self.first_program] * 2) as cluster:
            cluster.put("old", "of Go")
            stories = [Story(self, member, self.take_directory(member)) for member in cluster.members]
            for member in cluster.members:
                wait_for_line(member.launch(), "starting etcd server")
                member.stop()
                self.assertTrue(database_of(member).exists())
            cluster.start()
            cluster.put("new", "value")
            cluster.ctl("defrag")  # commits the stores
            for story in stories:
                story.member.kill()
                story.take("copy in")
            cluster.start()
            for member in cluster.members:
                self.assertEqual(contents(member), {b"old": b"of Go"})

    def fork_history(self, member, original):
        """Leaves a store with a discarded key under the files of a Go etcd that wrote another key up to the same entry."""
        def position():
            status = member.status()
            return int(status["raftTerm"]), int(status["raftIndex"])
        copy_over(original, member.data_dir)
        member.start()
        for _ in range(5):
            self.assertTrue(put(member, b"discarded", b"value"))
        end = position()
        member.stop()
        discarded = member.data_dir.rename(member.root / "discarded")
        copy_over(original, member.data_dir)
        member.program = self.first_program or harness.SERVER
        member.start()
        while position() < end:
            self.assertTrue(put(member, b"acknowledged", b"value"))
        self.assertEqual(position(), end)
        self.take_directory(member, "later")
        discarded.rename(member.data_dir)
        copy_over(member.root / "later", member.data_dir)

    def test_go_etcd_has_written_other_entries_after_a_copy_was_put_back(self):
        for log, is_behind, migrates in itertools.product(("member/wal", "log"), (False, True), (False, True)):
            member = Member(program=self.first_program)
            member.flags.append(f"--wal-dir={member.data_dir / log}")
            with self.subTest(log, is_behind=is_behind, migrates=migrates), member:
                original = self.make_original(member)
                self.fork_history(member, original)
                if is_behind:  # as if Go etcd was killed before it committed
                    shutil.copy(original / "member/snap/db", database_of(member))
                saved = member.root / "saved.db"
                self.tool(member, "snapshot", "save", saved)
                if migrates:
                    self.tool(member, "migrate", "--target-version=3.7")
                self.assertEqual(contents(member.start()), OLD_DATA | {b"acknowledged": b"value"})
                self.assertEqual([key in saved.read_bytes() for key in (b"acknowledged", b"discarded")], [True, False])
                self.assertTrue((member.data_dir / "member/store.displaced.set-aside-1/CURRENT").exists())

    def test_tools_ignore_the_database_of_another_cluster_as_a_start_does(self):
        with Member(program=self.first_program) as other, Member() as member:
            foreign = self.make_original(other)
            self.assertTrue(put(member, b"own", b"value"))
            member.stop()
            database_of(member).write_bytes((foreign / "member/snap/db").read_bytes())
            self.tool(member, "migrate", "--target-version=3.7")
            shutil.rmtree(store_of(member))
            self.assertEqual(contents(member.start()), {b"own": b"value"})

    def test_the_database_from_migrate_is_not_imported_over_its_store(self):
        with Member() as member:
            self.assertTrue(put(member, b"key", b"value"))
            member.stop()
            self.tool(member, "migrate", "--target-version=3.7")
            self.assertEqual(contents(member.start()), {b"key": b"value"})
            self.assertNotIn("taking over", member.log.text())


class Repair(unittest.TestCase):
    def test_the_copy_of_a_replaced_store_does_not_come_back(self):
        with Cluster(KEEP) as cluster:
            cluster.put("key", "right")
            cluster.wait_for_equal_hashes()
            member = cluster.followers()[0]
            member.stop()
            altered = database_of(member).read_bytes().replace(b"right", b"wrong")
            database_of(member).write_bytes(altered)
            (store_of(member) / "DIVERGED").write_text("data diverged from the majority at log index 9")
            wait_until_repaired(member.launch())
            self.assertEqual(contents(member), {b"key": b"right"})
            self.assertTrue(database_of(member).with_name("db.set-aside-1").read_bytes() == altered)
            member.stop()
            shutil.rmtree(store_of(member))
            self.assertEqual(contents(member.start()), {b"key": b"right"})


class ReadOnlyVolume(unittest.TestCase):
    def test_the_tools_that_only_read_work_there(self):
        member = Member(KEEP)
        self.addCleanup(member.remove)
        small_disk(self, member.data_dir, "300m")
        self.assertTrue(put(member.start(), b"key", b"last write"))
        member.kill()
        for has_database in True, False:
            if not has_database:
                subprocess.run(["mount", "-o", "remount,rw", member.data_dir], check=True)
                database_of(member).unlink()
            subprocess.run(["mount", "-o", "remount,ro", member.data_dir], check=True)
            checked = utl("check", member.data_dir)
            self.assertEqual(checked.returncode, 0, checked.stdout + checked.stderr)
            for command in ["salvage"], ["snapshot", "save"]:
                saved = member.root / f"{command[0]}-{has_database}.db"
                done = utl(*command, saved, "--data-dir", member.data_dir)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertIn(b"last write", saved.read_bytes())
                self.assertNotIn(b"lastRequest", saved.read_bytes())


class Presence(unittest.TestCase):
    def test_a_disk_without_room_for_a_second_file_keeps_the_first_current(self):
        member = Member(KEEP)
        self.addCleanup(member.remove)
        member.flags.append(f"--wal-dir={member.root / 'wal'}")
        small_disk(self, member.data_dir, "120m")
        member.start()
        for number in range(22):
            self.assertTrue(put(member, b"%d" % number, os.urandom(1_000_000)))
        wait_until_idle(member)
        (member.data_dir / "filler").write_bytes(bytes(shutil.disk_usage(member.data_dir).free - 40_000_000))
        self.assertIn("needs the disk space", member.ctl("defrag", check=False).stderr)
        self.assertTrue(put(member, b"key", b"a later value"))
        # Not wait_for_bytes(): this file must never be absent.
        wait_until("the value in the file", lambda: b"a later value" in database_of(member).read_bytes())

    def test_a_member_that_joins_or_returns_writes_it_once_it_has_caught_up(self):
        with Cluster(KEEP, size=1) as cluster:
            joiner = cluster.add(learner=True)
            for _ in range(2):
                value = os.urandom(8).hex()
                cluster.put("key", value, at=cluster.members[0])
                joiner.start()
                wait_for_bytes(joiner, value.encode())
                joiner.kill()


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="A copy at member/snap/db")
