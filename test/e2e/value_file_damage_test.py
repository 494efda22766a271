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


class DeadRecords(unittest.TestCase):
    def corrupt_a_dead_record(self, member, garbage_bytes):
        member.ctl("put", "garbage", stdin="x" * garbage_bytes)
        member.ctl("put", "garbage", "short")
        member.ctl("put", "kept", stdin="k" * VALUE_BYTES)
        member.ctl("compaction", member.status()["header"]["revision"], "--physical")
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
            member.ctl("compaction", member.status()["header"]["revision"], "--physical")
            harness.wait_until("the file is collected", lambda: not path.exists() or not member.runs())
            member.restart()
            self.assertEqual(member.ctl("get", "kept", "--print-value-only").stdout, "k" * VALUE_BYTES + "\n")
            member.stop()
            code, text = check(member)
            self.assertEqual(code, 0, text)


if __name__ == "__main__":
    harness.main()
