#!/usr/bin/env python3
"""Damage outside the checksummed rows of the store: the saved index, .snap files, deleted files, and rows that are logically
wrong. Each is found, and is repaired or reported."""

import json
import shutil
import subprocess
import unittest

import harness
from harness import STEADY_5S, Cluster, Member, wait_until
from harness.saved_index import KEYS, count, flip_a_byte, index_files, put, transact
from harness.store_damage import (
    NO_EXPORT,
    SMALL_LOG,
    contents,
    damage_value,
    doctor,
    fill,
    metric,
    stop,
    store_of,
    wait_for_line,
    wait_until_idle,
    wait_until_repaired,
)

REBUILT = '"rebuilt the index"'
FREQUENT_SCRUB = "--scrub-interval=300ms"
LARGE_TXNS = "--max-txn-ops=1000"


def fill_for_an_index(member):
    for first in range(0, KEYS, 500):
        transact(member, [put(f"k{i:05}") for i in range(first, first + 500)])


def alter(member, key, flag):
    assert index_files(member), "without a saved index, the start would read the row"
    subprocess.run([harness.PROGRAMS / "alter_store_client", store_of(member), key, flag], check=True, capture_output=True)


def repairs(member):
    return metric(member, "etcd_server_repairs_total")


def wait_for_full_pass(member):
    """Returns whether it found damage. The first pass to finish may have begun earlier."""
    start = len(member.log.lines)
    for _ in range(2):
        line = wait_for_line(member, "finished a scrub", start)
        start = member.log.lines.index(line, start) + 1
    return json.loads(line)["found-damage"]


class WithSavedIndex(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.original = Member(LARGE_TXNS)
        cls.addClassCleanup(cls.original.remove)
        fill_for_an_index(cls.original.start())
        stop(cls.original)

    def copy(self, *flags):
        member = Member(*flags)
        self.addCleanup(member.remove)
        shutil.copytree(self.original.data_dir, member.data_dir)
        return member

    def test_the_scrub_replaces_a_damaged_and_a_deleted_index(self):
        member = self.copy(FREQUENT_SCRUB).start()
        for done, damage in enumerate((flip_a_byte, lambda path: path.unlink()), 1):
            (path,) = index_files(member)
            start = len(member.log.lines)
            damage(path)
            self.assertIn(path.name, wait_for_line(member, REBUILT, start))
            wait_until("the removal of the old file", lambda: not path.exists())
            wait_until("a pass without damage", lambda: not wait_for_full_pass(member))
            self.assertEqual(repairs(member), done)
            self.assertIn(path.name, doctor(member)["repaired", member.name]["what"])
        member.stop()
        member.start()
        self.assertIn("read the index of keys", member.log.text())
        self.assertEqual((count(member), repairs(member)), (KEYS, 2))

    def test_an_index_that_a_start_rebuilds_counts_as_a_repair(self):
        member = self.copy()
        (path,) = index_files(member)
        flip_a_byte(path)
        member.start()
        self.assertIn(path.name, wait_for_line(member, REBUILT))
        self.assertEqual((count(member), repairs(member)), (KEYS, 1))
        self.assertIn(("repaired", member.name), doctor(member))

    def test_a_lone_member_with_a_wrong_row_fails_only_the_requests_that_need_it(self):
        for flag, command, stdin in (("--erase", ["get", "k00005"], ""),
                                     ("--garble", ["txn"], 'value("k00005") = "x"\n\n\n\n'),
                                     ("--garble", ["txn"], 'value("k00005") = "x"\n\n\nput a b\n\n'),
                                     ("--garble", ["put", "k00005", "--ignore-value"], "")):
            member = self.copy("--self-repair=false")
            alter(member, "k00005", flag)
            done = member.start().ctl(*command, stdin=stdin, check=False)
            self.assertEqual((done.returncode != 0, done.stdout), (True, ""))
            self.assertRegex(done.stderr, "cannot read key .*k00005.*missing or malformed")
            self.assertIn("etcdutl salvage", doctor(member)["damaged", member.name]["advice"])
            self.assertEqual(member.ctl("get", "k00006").stdout, "k00006\nv\n")

    def test_the_scrub_finds_a_malformed_row(self):
        member = self.copy(FREQUENT_SCRUB)
        alter(member, "k00005", "--garble")
        self.assertIn("is malformed", wait_for_line(member.launch(), "the store is damaged"))
        # Its database file was written from that store, and would bring the row back.
        self.assertTrue(wait_for_full_pass(member))
        self.assertNotIn("restarting for a repair", member.log.text())


class Others(unittest.TestCase):
    def test_a_wrong_row_in_a_cluster_is_repaired(self):
        with Cluster(LARGE_TXNS, STEADY_5S) as cluster:
            member, other = cluster.followers()
            fill_for_an_index(other)
            cluster.wait_for_equal_hashes()
            stop(member)
            alter(member, "k00005", "--erase")
            other.ctl("put", "k00005", "--ignore-value")
            member.launch()
            wait_until_repaired(member)
            self.assertEqual(wait_until("a read", lambda: member.ctl("get", "k00005", check=False).stdout), "k00005\nv\n")
            cluster.wait_for_equal_hashes()

    def test_a_member_that_cannot_repair_its_store_reports_it_and_serves_the_rest(self):
        for size, flags in ((1, [NO_EXPORT]), (3, ["--self-repair=false"])):
            with self.subTest(size), Cluster(FREQUENT_SCRUB, *flags, size=size) as cluster:
                data = fill(cluster)
                member = cluster.members[0]
                wait_until_idle(member)
                damage_value(member, data[b"key5"])
                wait_until("the finding", lambda: ("damaged", member.name) in doctor(member))
                cluster.put("later", "v", at=member)
                for key, value in (("key10", data[b"key10"].decode()), ("later", "v")):
                    self.assertEqual(member.ctl("get", key, "--print-value-only").stdout, value + "\n")

    def test_damaged_and_deleted_snap_files_are_replaced(self):
        with Member(FREQUENT_SCRUB) as member:
            snap = member.data_dir / "member" / "snap"
            newest = snap / "0000000000000001-0000000000000001.snap"
            damages = (lambda path: path.write_bytes(b"not a snapshot"), flip_a_byte,
                       lambda path: snap.rename(member.root / "lost"))
            for done, damage in enumerate(damages, 1):
                damage(newest)
                wait_until("the repair", lambda: repairs(member) == done)
                member.ctl("put", "key", str(done))
                newest = max(wait_until("a new file", lambda: [path for path in snap.glob("*.snap") if path > newest]))
                wait_until("a pass without damage", lambda: not wait_for_full_pass(member))
            self.assertEqual(repairs(member), 3)
            member.restart()
            self.assertEqual(contents(member), {b"key": b"3"})

    def test_a_start_needs_no_snap_file_and_no_history(self):
        with Cluster(*SMALL_LOG) as cluster:
            data = fill(cluster)
            member = cluster.followers()[0]
            folder = member.data_dir / "member"
            wait_until("a snapshot", lambda: list(folder.glob("snap/*.snap")))
            for is_store_lost in (False, True):
                stop(member)
                for path in [*folder.glob("snap/*.snap"), folder / "repairs.json"]:
                    path.write_bytes(b"\xff" * 100)
                if is_store_lost:
                    shutil.rmtree(store_of(member))
                member.start()
                self.assertEqual(wait_until("a read", lambda: contents(member)), data)

    def test_a_replaced_log_segment_is_reported(self):
        with Member(FREQUENT_SCRUB, "--self-repair=false") as member:
            (segment,) = (member.data_dir / "member" / "wal").glob("*.wal")
            self.assertFalse(wait_for_full_pass(member))
            with open(segment, "rb") as file:
                (member.root / "older").write_bytes(file.read(1 << 20))
            (member.root / "older").rename(segment)
            member.ctl("put", "key", "value")
            self.assertIn("the end of the log", wait_for_line(member, "the log is damaged"))
            self.assertIn(("damaged", member.name), doctor(member))


if __name__ == "__main__":
    harness.main(only_ours="A damaged or diverged store")
