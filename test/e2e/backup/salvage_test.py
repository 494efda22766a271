#!/usr/bin/env python3
"""A damaged member with no peers and no backup: etcdutl salvage saves the readable keys and lists the lost ones, and a member
restored from the result has exactly those keys."""

import base64
import json
import os
import random
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness.etcdutl import utl

LONG = 3000  # bytes: such values go to the value log


def value_of(key, number):
    return f"{key} has {number} " + "x" * (LONG if key.startswith("long") else 20)


def file_stats(folder):
    """Size and modification time of every file."""
    return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in Path(folder).rglob("*")}


def copy(folder, to):
    subprocess.run(["cp", "-a", "--sparse=always", folder, to], check=True)


def b64(text):
    return base64.b64encode(text.encode()).decode()


def put(member, key, number):
    code, _, answer = member.get("/v3/kv/put", "POST", json.dumps({"key": b64(key), "value": b64(value_of(key, number))}))
    assert code == 200, answer


def pairs_of(member):
    answer = json.loads(member.ctl("get", "", "--from-key", "-w", "json").stdout)
    return {base64.b64decode(pair["key"]).decode(): base64.b64decode(pair["value"]).decode() for pair in answer.get("kvs", [])}


class Salvage(unittest.TestCase):
    """The member was restored once, so its log lacks some of its data, and then killed, so its store lags its log."""

    @classmethod
    def setUpClass(cls):
        cls.root = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        with harness.Member() as first:
            for i in range(600):
                put(first, f"short/{i % 400:03}", i)
            for i in range(60):
                put(first, f"long/{i % 40:02}", i)
            first.ctl("snapshot", "save", str(cls.root / "saved.db"))
        cls.member = harness.Member(data_dir=cls.root / "data")
        assert utl("snapshot", "restore", cls.root / "saved.db", "--data-dir", cls.member.data_dir).returncode == 0
        cls.member.start()
        put(cls.member, "long/in the log", 1)
        cls.member.stop()
        cls.member.start()
        cls.revision = int(cls.member.status()["header"]["revision"]) + 1
        put(cls.member, "short/last", 1)
        cls.pairs = pairs_of(cls.member)
        cls.member.stop(signal.SIGKILL)

    @classmethod
    def tearDownClass(cls):
        cls.member.remove()
        shutil.rmtree(cls.root, ignore_errors=True)

    def setUp(self):
        self.dir = Path(tempfile.mkdtemp(prefix="salvage-", dir=self.root))
        self.data = self.dir / "data"
        copy(self.member.data_dir, self.data)

    def find(self, pattern, text):
        """(file, offset) of a text."""
        for path in sorted(self.data.glob(pattern)):
            if (at := path.read_bytes().find(text.encode())) >= 0:
                return path, at
        raise AssertionError(f"no {pattern} has {text!r}")

    def flip(self, pattern, text, count=1):
        path, at = self.find(pattern, text)
        with open(path, "r+b") as file:
            file.seek(at)
            original = file.read(count)
            file.seek(at)
            file.write(bytes(byte ^ 0x10 for byte in original))
        return path, at

    def salvage(self, *flags, code):
        """(its output, the keys of a member restored from the result)"""
        before = file_stats(self.data)
        done = utl("salvage", "--data-dir", "data", "out.db", "-w", "json", *flags, cwd=self.dir)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertEqual(file_stats(self.data), before)
        self.assertEqual(sorted(os.listdir(self.dir)), ["data", "out.db"])
        report = json.loads(done.stdout)
        self.assertEqual(utl("snapshot", "restore", "out.db", "--data-dir", "restored", cwd=self.dir).returncode, 0)
        with harness.Member(data_dir=self.dir / "restored") as restored:
            pairs = pairs_of(restored)
            revision = int(restored.status()["header"]["revision"])
        self.assertEqual((report["keys"], report["revision"]), (len(pairs), revision))
        (self.dir / "out.db").unlink()
        shutil.rmtree(self.dir / "restored")
        return report, pairs

    def lost(self, report):
        return {base64.b64decode(key["key"]).decode(): key for key in report["lostKeys"]}

    def test_an_intact_member_loses_nothing(self):
        report, pairs = self.salvage(code=0)
        self.assertEqual(pairs, self.pairs)
        self.assertEqual(report["revision"], self.revision)

    def test_a_damaged_value_is_named_and_left_out(self):
        path, at = self.flip("member/store/*.values", "long/07 has 47")
        self.flip("member/store/*.values", "long/in the log has 1")  # the log has it, too
        report, pairs = self.salvage(code=2)
        self.assertEqual(pairs, {key: value for key, value in self.pairs.items() if key != "long/07"})
        lost = self.lost(report)
        self.assertEqual(list(lost), ["long/07"])
        self.assertEqual(lost["long/07"]["file"], f"data/{path.relative_to(self.data)}")
        self.assertLess(at - lost["long/07"]["offset"], 20)
        self.assertEqual(report["otherLosses"], [])
        pairs = self.salvage("--keep-older", code=2)[1]
        self.assertEqual(pairs, {**self.pairs, "long/07": value_of("long/07", 7)})

    def test_a_missing_value_file_loses_only_its_keys(self):
        for path in self.data.glob("member/store/*.values"):
            path.unlink()
        shutil.rmtree(self.data / "member/wal")
        report, pairs = self.salvage(code=2)
        long = {key for key in self.pairs if key.startswith("long/")} - {"long/in the log"}
        self.assertLessEqual(long, set(self.lost(report)))
        unseen = {key for key in self.pairs if key not in pairs} - set(self.lost(report))
        self.assertLessEqual(unseen, {"long/in the log", "short/last"})  # of the last writes
        self.assertEqual(pairs, {key: self.pairs[key] for key in pairs})
        self.assertIn("Raft log cannot be read", report["otherLosses"][0])

    def test_a_damaged_table_never_shows_older_values(self):
        self.flip("member/store/*.ldb", "short/100 has 500")  # one byte is repaired
        self.assertEqual(self.salvage(code=0)[1], self.pairs)
        path, _ = self.flip("member/store/*.ldb", "short/120 has 520", count=17)
        report, pairs = self.salvage(code=2)
        self.assertEqual(pairs, {key: self.pairs[key] for key in pairs})
        self.assertGreater(len(pairs), 50)
        self.assertNotIn("short/120", pairs)
        self.assertTrue(any(path.name in loss for loss in report["otherLosses"]), report["otherLosses"])
        os.truncate(path, path.stat().st_size * 2 // 3)
        pairs = self.salvage(code=2)[1]
        self.assertEqual(pairs, {key: self.pairs[key] for key in pairs})

    def test_the_row_that_raised_the_revision_is_no_lost_key(self):
        shutil.rmtree(self.data)
        utl("snapshot", "restore", self.root / "saved.db", "--data-dir", self.data, "--bump-revision=1000", "--mark-compacted")
        with harness.Member(data_dir=self.data) as restored:
            for i in range(200):
                put(restored, f"later/{i:03}", i)
            pairs = pairs_of(restored)
            restored.stop()
        self.assertEqual(utl("defrag", "--data-dir", self.data).returncode, 0)
        for text in ("later/150 has 150", "later/000 has 0"):  # after that row, then beside it
            self.flip("member/store/*.ldb", text, count=15)
            report, found = self.salvage(code=2)
            self.assertLessEqual(set(self.lost(report)), set(pairs))
            self.assertEqual(found, {key: pairs[key] for key in found})

    def test_a_log_with_its_first_entry_has_everything(self):
        with harness.Member() as young:
            for i in range(200):
                put(young, f"short/{i % 150}", i)
            put(young, "long", 1)
            young.ctl("compaction", "50")
            put(young, "short/last", 1)
            pairs = pairs_of(young)
            young.stop(random.choice((signal.SIGTERM, signal.SIGKILL)))
            shutil.rmtree(self.data)
            copy(young.data_dir, self.data)
        self.assertEqual(utl("defrag", "--data-dir", self.data).returncode, 0)
        for path in [*self.data.glob("member/store/*.ldb"), *self.data.glob("member/store/*.values")]:
            path.unlink()
        self.assertEqual(self.salvage(code=0)[1], pairs)
        self.flip("member/wal/*.wal", pairs.pop("short/last"), count=10)
        report, found = self.salvage(code=2)
        self.assertEqual(found, pairs)
        self.assertIn("end of the Raft log is damaged", report["otherLosses"][0])

    def test_a_log_that_ends_before_the_store_is_not_taken_as_complete(self):
        with harness.Member() as young:
            for i in range(200):
                put(young, f"short/{i}", i)
            pairs = pairs_of(young)
            young.stop()
            copy(young.data_dir / "member/wal", self.dir / "wal")
            young.start()
            put(young, "short/last", 1)
            young.stop()
            shutil.rmtree(self.data)
            copy(young.data_dir, self.data)
        self.assertEqual(utl("defrag", "--data-dir", self.data).returncode, 0)
        self.flip("member/store/*.ldb", "short/last has 1", count=10)
        shutil.rmtree(self.data / "member/wal")
        (self.dir / "wal").rename(self.data / "member/wal")
        report, found = self.salvage(code=2)
        self.assertEqual(found, pairs)
        self.assertIn("the Raft log ends before the store", report["otherLosses"][0])

    def test_what_is_refused(self):
        def refused(*arguments, text, code=1):
            done = utl("salvage", *arguments, cwd=self.dir)
            self.assertEqual(done.returncode, code, done.stdout + done.stderr)
            self.assertIn(text, done.stderr)
        refused("--data-dir", "data", text="exactly one argument", code=128)
        refused("--data-dir", "data", "data/out.db", text="inside of the data directory")
        refused("--data-dir", "nothing", "out.db", text="no such file")
        refused("--data-dir", "data", "nowhere/out.db", text="no such file")
        with harness.Member() as running:
            refused("--data-dir", running.data_dir, "out.db", "--timeout", "10ms", text="timeout")
        self.assertEqual(os.listdir(self.dir), ["data"])


if __name__ == "__main__":
    harness.main(only_ours="Additional commands")
