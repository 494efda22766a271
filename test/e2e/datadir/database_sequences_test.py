#!/usr/bin/env python3
"""member/snap/db through all short sequences of runs, copies and damage. interop_takeover.py runs longer ones with Go etcd."""

import itertools
import os
import shutil
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.etcdutl import utl
from harness.small_disk import small_disk
from harness.store_damage import DAMAGES, contents, copy_over, put, store_of, truncate, wait_for_line

KEEP = "--db-file-interval=1h"
QUICK = ["--heartbeat-interval=10", "--election-timeout=50"]
RUNS = ["stop", "kill", "stop with the flag", "kill with the flag"]
STEPS = RUNS + ["copy in", "damage the file", "damage the store"]


def database_of(member):
    return member.data_dir / "member/snap/db"


class Story:
    """A member that starts from Go's directory, and what it has to serve. Each run writes one key."""

    def __init__(self, test, member, original):
        self.test, self.member, self.original = test, member, original
        self.is_store_sound = False
        shutil.rmtree(member.data_dir, ignore_errors=True)
        self.take("copy in")

    def take(self, step):
        if step == "copy in":
            copy_over(self.original, self.member.data_dir)
            self.data, self.has_go_file, self.is_store_sound = {b"old": b"of Go"}, True, False
        elif step == "damage the file":
            if database_of(self.member).exists():
                truncate(database_of(self.member))
            self.has_go_file = False
        elif step == "damage the store":
            DAMAGES["short manifest"](self.member)
            self.is_store_sound = False
        else:
            self.run(keeps_file="flag" in step, is_killed="kill" in step)

    def run(self, keeps_file, is_killed):
        test, member = self.test, self.member
        member.flags = QUICK + [KEEP] * keeps_file
        if not member.launch().log.wait_for(harness.READY, harness.START_SECONDS_MAX):
            test.assertFalse(self.is_store_sound or self.has_go_file, member.log.text())
            test.assertEqual(member.wait(), 1)
            return
        test.assertEqual(contents(member), self.data)
        self.has_go_file, self.is_store_sound = False, True
        if keeps_file:
            test.assertEqual(utl("snapshot", "status", shutil.copy(database_of(member), member.root)).returncode, 0)
        else:
            test.assertFalse(database_of(member).exists())
        key = b"written-%d" % len(self.data)
        test.assertTrue(put(member, key, b"value"))
        self.data[key] = b"value"
        member.kill() if is_killed else member.stop()
        if not is_killed and (keeps_file or database_of(member).exists()):
            test.assertIn(key, database_of(member).read_bytes())


class Sequences(unittest.TestCase):
    first_program = None

    def sequences(self):
        return [*itertools.product(RUNS[2:], STEPS), ("stop", "damage the store", "kill", "copy in")]

    def tool(self, member, *words):
        wal_dir = [flag for flag in member.flags if flag.startswith("--wal-dir")]
        done = utl(*words, "--data-dir", member.data_dir, *wal_dir)
        self.assertEqual(done.returncode, 0, done.stderr)

    def stop_as_go(self, member):
        member.stop()
        self.tool(member, "migrate", "--target-version=3.7")
        shutil.rmtree(store_of(member))
        (member.data_dir / "member/DB-COPY").unlink(missing_ok=True)

    def make_original(self, member):
        self.assertTrue(put(member, b"old", b"of Go"))
        return self.take_directory(member)

    def take_directory(self, member, name="original"):
        self.stop_as_go(member)
        member.program = harness.SERVER
        return member.data_dir.rename(member.root / name)

    def test_the_member_serves_the_right_data_or_refuses_damage(self):
        with Member(program=self.first_program) as member:
            original = self.make_original(member)
            for steps in self.sequences():
                with self.subTest(steps):
                    member.kill()
                    story = Story(self, member, original)
                    for step in (*steps, "kill with the flag"):
                        story.take(step)

    def test_the_directory_is_copied_in_again_after_the_store_has_moved_on(self):
        with Member(program=self.first_program) as member:
            story = Story(self, member, self.make_original(member))
            member.flags = [KEEP]  # With the default election timeout, the first copy has no new entry.
            self.assertTrue(put(member.start(), b"new", b"value"))
            member.ctl("defrag")  # commits the store
            member.kill()
            story.take("copy in")
            story.take("kill with the flag")

    def test_the_directories_are_copied_in_again_after_runs_without_a_quorum(self):
        with Cluster(programs=[self.first_program] * 2) as cluster:
            cluster.put("old", "of Go")
            stories = [Story(self, member, self.take_directory(member)) for member in cluster.members]
            for member in cluster.members:
                wait_for_line(member.launch(), "renamed the database of Go etcd")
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
                self.assertEqual(contents(member.start()), {b"old": b"of Go", b"acknowledged": b"value"})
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


class Presence(unittest.TestCase):
    def test_a_disk_without_room_for_a_copy_keeps_the_last_one(self):
        member = Member(KEEP)
        self.addCleanup(member.remove)
        member.flags.append(f"--wal-dir={member.root / 'wal'}")
        small_disk(self, member.data_dir, "120m")
        for value, end in (b"first", member.stop), (b"second", member.kill), (b"third", member.kill):
            wait_for_line(member.start(), "too little disk space")
            self.assertTrue(put(member, b"key", value))
            member.ctl("defrag")  # commits the store
            end()
            self.assertIn(b"first", database_of(member).read_bytes())

    def test_a_member_that_joins_or_returns_writes_it_once_it_has_caught_up(self):
        with Cluster(KEEP, size=1) as cluster:
            joiner = cluster.add(learner=True)
            for _ in range(2):
                value = os.urandom(8).hex()
                cluster.put("key", value, at=cluster.members[0])
                joiner.start()
                wait_until("the value in the file", lambda: value.encode() in database_of(joiner).read_bytes())
                joiner.kill()


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="A copy at member/snap/db")
