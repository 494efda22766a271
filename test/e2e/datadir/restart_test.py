#!/usr/bin/env python3
"""A member loads its saved index at the next start instead of all rows, however it stopped; without one it has the same
data."""

import re
import subprocess
import unittest

import harness

KEYS = 12_000
ROWS = 70_000  # enough for the index to be saved while the member runs


class Restart(unittest.TestCase):
    def setUp(self):
        self.member = harness.Member()
        self.addCleanup(self.member.remove)
        self.member.start()

    def fill(self, rows):
        command = [harness.BIN / "benchmark", f"--endpoints={self.member.client_url}", "--clients=500", "put",
                   "--sequential-keys", f"--total={rows}", f"--key-space-size={KEYS}"]
        subprocess.run([str(word) for word in command], check=True, capture_output=True)
        self.lease = re.search(r"lease (\w+) granted", self.member.ctl("lease", "grant", "1000").stdout)[1]
        self.member.ctl("put", "leased", "1", f"--lease={self.lease}")
        self.member.ctl("put", "gone", "1")
        self.member.ctl("del", "gone")

    def files(self):
        return sorted((self.member.data_dir / "member").glob("index-*"))

    def state(self):
        counted = self.member.ctl("get", "", "--from-key", "--count-only", "-w", "fields").stdout
        return (self.member.hash(), re.search(r'"Count" : (\d+)', counted)[1],
                re.search(r"attached.*", self.member.ctl("lease", "timetolive", "--keys", self.lease).stdout)[0])

    def test_after_a_kill(self):
        self.fill(ROWS)
        harness.wait_until("an index", self.files)
        # The compaction is ordered after the index write, and returns once that is on disk.
        self.member.ctl("compaction", "2", "--physical", f"--command-timeout={harness.COMMAND_SECONDS_MAX}s")
        before = self.state()
        self.member.restart()
        self.assertEqual(self.state(), before)
        self.assertIn("read the index of keys", self.member.log.text())

    def test_after_a_stop_and_with_a_damaged_index(self):
        self.fill(2 * KEYS)
        before = self.state()
        self.member.stop()
        self.assertEqual(len(self.files()), 1)
        self.member.start()
        self.assertEqual(self.state(), before)
        self.assertIn("read the index of keys", self.member.log.text())
        self.member.stop()
        index = self.files()[0]
        data = bytearray(index.read_bytes())
        data[len(data) // 2] ^= 1
        index.write_bytes(data)
        self.member.start()
        self.assertIn("cannot use the index", self.member.log.text())
        self.assertEqual(self.state(), before)


if __name__ == "__main__":
    harness.main()
