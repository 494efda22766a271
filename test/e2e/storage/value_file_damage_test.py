#!/usr/bin/env python3
"""Damage to a dead record of a value file is reported by `etcdutl check` and does not stop the member."""

import subprocess
import unittest

import harness

VALUES = 8
VALUE_BYTES = 1_000_000  # enough garbage in total for an idle member to collect the file
HEADER_BYTES = 16


def check(member):
    done = subprocess.run([harness.BIN / "etcdutl", "check", member.data_dir], capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def compact_once_written(member, value_bytes):
    """A value that is compacted before the store's next commit never reaches a file."""
    harness.wait_until("the values are in the file", lambda: value_bytes <= sum(
        path.stat().st_size for path in (member.data_dir / "member/store").glob("*.values")))
    member.ctl("compaction", member.status()["header"]["revision"], "--physical")


class DeadRecords(unittest.TestCase):
    def corrupt_a_dead_record(self, member, garbage_bytes):
        member.ctl("put", "garbage", stdin="x" * garbage_bytes)
        member.ctl("put", "garbage", "short")
        member.ctl("put", "kept", stdin="k" * VALUE_BYTES)
        compact_once_written(member, garbage_bytes + VALUE_BYTES)
        member.stop()
        (path,) = (member.data_dir / "member/store").glob("*.values")
        data = bytearray(path.read_bytes())
        data[HEADER_BYTES // 2] ^= 1
        path.write_bytes(data)
        code, text = check(member)
        self.assertEqual(code, 1, text)
        self.assertIn(f"damaged record in {path} at offset 0", text)
        return path

    def test_an_offline_defragmentation_removes_the_damage_from_a_mostly_live_file(self):
        with harness.Member() as member:
            self.corrupt_a_dead_record(member, 2000)
            subprocess.run([harness.BIN / "etcdutl", "defrag", "--data-dir", member.data_dir], capture_output=True, check=True)
            code, text = check(member)
            self.assertEqual(code, 0, text)
            member.start()
            self.assertEqual(member.ctl("get", "kept", "--print-value-only").stdout, "k" * VALUE_BYTES + "\n")

    def test_a_corrupt_header_is_reported_and_collected(self):
        with harness.Member() as member:
            path = self.corrupt_a_dead_record(member, VALUE_BYTES)
            member.start()
            for _ in range(VALUES):
                member.ctl("put", "garbage", stdin="x" * VALUE_BYTES)
            compact_once_written(member, (2 + VALUES) * VALUE_BYTES)
            harness.wait_until("the file is collected", lambda: not path.exists() or not member.runs())
            member.restart()
            self.assertEqual(member.ctl("get", "kept", "--print-value-only").stdout, "k" * VALUE_BYTES + "\n")
            member.stop()
            code, text = check(member)
            self.assertEqual(code, 0, text)


if __name__ == "__main__":
    harness.main(only_ours="Store")
