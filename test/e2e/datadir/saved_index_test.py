#!/usr/bin/env python3
"""Deleted keys stay deleted, whatever happens to the saved index, and `etcdutl check` reports a damaged index."""

import shutil
import subprocess
import unittest

import harness
from harness.saved_index import KEYS, count, encoded, flip_a_byte, index_files, put, transact


def delete(key, end):
    return {"request_delete_range": {"key": encoded(key), "range_end": encoded(end)}}


def check(member):
    done = subprocess.run([harness.BIN / "etcdutl", "check", member.data_dir], capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


class SavedIndex(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        """A stopped member with three index files. A compaction has erased the tombstones that the newer two hold."""
        cls.original = member = harness.Member("--max-txn-ops=1000")
        cls.addClassCleanup(member.remove)
        member.start()
        for first in range(0, KEYS, 500):
            transact(member, [put(f"k{i:05}") for i in range(first, first + 500)])
        transact(member, [put("zz")])
        member.stop()
        member.start()
        for first in (0, 100):
            transact(member, [delete(f"k{first:05}", f"k{first + 100:05}")])
            transact(member, [put("zz"), delete("z", "\0")])
            member.ctl("compaction", str(transact(member, [put("last")])), "--physical")
        cls.hash = member.hash()
        member.stop()

    def copy(self):
        member = harness.Member()
        self.addCleanup(member.remove)
        shutil.copytree(self.original.data_dir, member.data_dir)
        self.assertEqual(len(index_files(member)), 3)
        return member

    def assert_keys_stay_deleted(self, member):
        member.start()
        self.assertEqual(count(member), KEYS - 200 + 1)
        self.assertEqual(member.ctl("get", "k00000", "k00200").stdout, "")
        self.assertEqual(member.hash(), self.hash)
        member.stop()
        code, text = check(member)
        self.assertEqual(code, 0, text)
        self.assertIn("equal to the rows", text)

    def test_a_put_and_delete_of_one_key_in_a_transaction_leaves_a_usable_index(self):
        member = self.copy()
        self.assert_keys_stay_deleted(member)
        self.assertIn("read the index of keys", member.log.text())
        self.assertNotIn("cannot use the index", member.log.text())

    def test_a_damaged_file_costs_only_a_scan(self):
        for name, position, damage in (("newest missing", -1, lambda path: path.unlink()),
                                       ("newest truncated", -1, lambda path: path.write_bytes(path.read_bytes()[:-1])),
                                       ("newest flipped", -1, flip_a_byte),
                                       ("middle missing", 1, lambda path: path.unlink()),
                                       ("oldest flipped", 0, flip_a_byte)):
            with self.subTest(name):
                member = self.copy()
                path = index_files(member)[position]
                damage(path)
                code, text = check(member)
                self.assert_keys_stay_deleted(member)
                self.assertNotEqual(code, 0, text)
                self.assertIn(str(path), text)


if __name__ == "__main__":
    harness.main(only_ours="Store")
