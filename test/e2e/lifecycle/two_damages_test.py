#!/usr/bin/env python3
"""With two damages at once, a member has all its data or refuses. A repair of one must not hide the other."""

import json
import os
import unittest

import harness
from harness import Cluster, wait_until
from harness.etcdutl import utl
from harness.store_damage import (
    BLOCK,
    SMALL_LOG,
    contents,
    damage_value,
    fill,
    flip_bit,
    next_start,
    overwrite,
    put,
    repairs_of,
    segment_of,
    stop,
    store_of,
    text,
    wal_of,
    zero_block,
)

KEYS = 100
FEW_COMMITS = "--backend-batch-interval=10m"


def value_of(number):
    return b"<value %d>" % number + b"." * 200


def newest(member, pattern):
    return max(store_of(member).glob(pattern))


def zero_end_of_log(member):
    """From inside one of the last puts on, which is what a torn write leaves."""
    with open(segment_of(member), "r+b") as file:
        written = file.read(1 << 20).rstrip(b"\0")
        start = written.index(b"." * 8, written.index(value_of(KEYS - 20)))
        while start % 512 != 0 or written[start - 1:start + 1] != b"..":
            start += 1
        file.seek(start)
        file.write(bytes(len(written) - start))


def flip_in(member, needle, behind=0):
    path = newest(member, "*.recent")
    flip_bit(path, path.read_bytes().rindex(needle) + behind)


def zero_block_of_last_write(member):
    path = newest(member, "*.recent")
    zero_block(path, path.stat().st_size - 5000)


STORE_DAMAGES = {
    "an early write": lambda member: flip_bit(newest(member, "*.recent"), 20),
    "the last write": lambda member: flip_in(member, value_of(KEYS - 1)),
    "the name of the last index": lambda member: flip_in(member, b"consistent_index"),
    "the last index": lambda member: flip_in(member, b"consistent_index", len(b"consistent_index") + 2),
    "a block of the last write": zero_block_of_last_write,
    "the manifest": lambda member: flip_bit(newest(member, "MANIFEST-*"), 10),
    "the end of the manifest": lambda member: flip_bit(newest(member, "MANIFEST-*"), -2),
    "no CURRENT": lambda member: (store_of(member) / "CURRENT").unlink(),
}


class ShortLog(unittest.TestCase):
    def stopped(self, *flags, size=1, keeps_export=False):
        self.cluster = self.enterContext(Cluster(*flags, size=size))
        member = self.cluster.members[0]
        wait_until("a put", lambda: put(member, b"first", b"write"))
        self.member_id = member.status()["header"]["member_id"]
        stop(member)
        member.flags += [FEW_COMMITS, f"--backend-batch-limit={KEYS * 2 // 3}"]
        member.start()
        self.data = {b"first": b"write", **{b"key%d" % number: value_of(number) for number in range(KEYS)}}
        for key, value in self.data.items():
            wait_until("a put", lambda: put(member, key, value))
        member.stop() if keeps_export else stop(member)
        return member

    def check_refuses(self, member):
        files = {path: path.read_bytes() for path in store_of(member).glob("*.recent")}
        self.assertRegex(next_start(member), "exits: .*acknowledged writes are lost")
        member.launch()
        self.assertIsNone(member.log.wait_for(harness.READY, harness.START_SECONDS_MAX))
        self.assertEqual(member.wait(), 1)
        self.assertIn("acknowledged writes are lost", member.log.lines[-1])
        self.assertTrue(files == {path: path.read_bytes() for path in store_of(member).glob("*.recent")})

    def test_a_damaged_store_still_shows_it(self):
        for name, damage in STORE_DAMAGES.items():
            with self.subTest(name):
                member = self.stopped()
                zero_end_of_log(member)
                damage(member)
                self.check_refuses(member)
                salvaged = utl("salvage", "--data-dir", member.data_dir, member.root / "saved.db", "-w", "json")
                if salvaged.returncode == 0:
                    self.assertEqual(json.loads(salvaged.stdout)["keys"], len(self.data))

    def test_the_export_makes_up_for_it_if_the_store_has_lost_its_end_too(self):
        for damage in (zero_block, os.truncate):
            with self.subTest(damage.__name__):
                member = self.stopped(keeps_export=True)
                zero_end_of_log(member)
                path = newest(member, "*.recent")
                for offset in reversed(range(BLOCK, path.stat().st_size, BLOCK)):
                    damage(path, offset)
                self.assertEqual(contents(member.start()), self.data)

    def test_the_same_damage_beside_a_whole_log_loses_nothing(self):
        for name in list(STORE_DAMAGES)[:5]:
            with self.subTest(name):
                member = self.stopped()
                STORE_DAMAGES[name](member)
                self.assertEqual(contents(member.start()), self.data)

    def test_a_repair_of_the_log_does_not_hide_it(self):
        member = self.stopped()
        zero_end_of_log(member)
        overwrite(wal_of(member), b"first", "*.wal")
        STORE_DAMAGES["the last write"](member)
        self.assertEqual(member.launch().wait(), 1)
        self.assertIn("acknowledged writes are lost", member.log.text())

    def test_a_member_with_peers_does_not_keep_its_vote(self):
        member = self.stopped("--initial-cluster-state=auto", size=3)
        zero_end_of_log(member)
        STORE_DAMAGES["the manifest"](member)
        member.launch()
        self.assertEqual(wait_until("all data", lambda: contents(member), 60), self.data)
        self.assertNotEqual(member.status()["header"]["member_id"], self.member_id)

    def test_a_value_in_an_unfinished_write_is_no_evidence(self):
        member = self.stopped()
        forged = b"\1\x11jconsistent_index\x08" + (1 << 40).to_bytes(8, "big") + b"end"
        self.assertTrue(put(member.start(), b"forged", forged))
        stop(member)
        path = newest(member, "*.recent")
        path.write_bytes(path.read_bytes().partition(forged)[0] + forged)
        self.assertEqual(contents(member.start()), {**self.data, b"forged": forged})


class LongValues(unittest.TestCase):
    """A single member. stop() takes its database file away."""

    def setUp(self):
        cluster = self.enterContext(Cluster(*SMALL_LOG, size=1))
        (self.member,) = cluster.members
        self.data = fill(cluster)
        self.member.stop()
        self.member.start()

    def check_has_all(self):
        self.assertEqual(wait_until("all data", lambda: contents(self.member)), self.data)
        self.member.stop()
        checked = utl("check", self.member.data_dir)
        self.assertEqual(checked.returncode, 0, checked.stdout)

    def zero_last_values(self):
        path = newest(self.member, "*.values")
        zero_block(path, path.read_bytes().index(self.data[b"key20"]) - 30)

    def test_a_bad_block_at_the_end_of_a_value_file(self):
        self.member.stop()
        self.zero_last_values()
        self.assertIn("from member/snap/db", next_start(self.member))
        self.member.start()
        self.check_has_all()

    def test_the_same_without_the_file_costs_only_those_values(self):
        stop(self.member)
        self.zero_last_values()
        self.assertNotIn("another member", next_start(self.member))
        self.member.start()
        self.assertEqual(self.member.ctl("get", "key0", "--print-value-only").stdout, self.data[b"key0"].decode() + "\n")
        self.assertIn("cannot read key", self.member.ctl("get", "key20", "--command-timeout=1s", check=False).stderr)

    def test_the_oldest_value_is_like_any_other(self):
        stop(self.member)
        damage_value(self.member, self.data[b"key0"])
        self.member.start()
        self.assertEqual(self.member.ctl("get", "key5", "--print-value-only").stdout, self.data[b"key5"].decode() + "\n")

    def test_a_value_and_a_recent_write(self):
        for number in range(30):
            self.data[b"recent%d" % number] = b"[recent %d]" % number
            self.assertTrue(put(self.member, b"recent%d" % number, b"[recent %d]" % number))
        self.member.stop()
        flip_bit(newest(self.member, "*.recent"), 20)
        self.zero_last_values()
        self.member.start()
        self.assertEqual(repairs_of(self.member), ["member/snap/db"])
        self.check_has_all()

    def test_a_kill_just_after_a_compare_of_a_damaged_value(self):
        self.member.stop()
        self.member.flags.append(FEW_COMMITS)
        self.member.start()
        request = {"compare": [{"key": text(b"key20"), "target": "VALUE", "value": text(self.data[b"key20"])}],
                   "success": [{"request_put": {"key": text(b"compared"), "value": text(b"equal")}}]}
        self.assertTrue(json.loads(self.member.get("/v3/kv/txn", "POST", json.dumps(request))[2])["succeeded"])
        self.data[b"compared"] = b"equal"
        self.member.kill()
        damage_value(self.member, self.data[b"key20"])
        self.assertIn("from member/snap/db", next_start(self.member))
        self.member.start()
        self.check_has_all()


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="A damaged or diverged store")
