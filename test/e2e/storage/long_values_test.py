#!/usr/bin/env python3
"""Large values: compaction frees disk space, a kill loses nothing, and a corrupted value is reported and never served."""

import subprocess
import unittest

import harness
from harness.store_damage import NO_EXPORT, damage_value, drop_from_page_cache, wait_until_idle

KEYS, VALUE_BYTES, PUTS = 40, 100_000, 800
IN_USE_BYTES = KEYS * VALUE_BYTES


class LongValues(unittest.TestCase):
    def setUp(self):
        self.member = harness.Member()
        self.addCleanup(self.member.remove)
        self.member.start()

    def put_many(self):
        command = [harness.BIN / "benchmark", f"--endpoints={self.member.client_url}", "--clients=8", "put",
                   "--sequential-keys", f"--total={PUTS}", f"--key-space-size={KEYS}", f"--val-size={VALUE_BYTES}"]
        subprocess.run([str(word) for word in command], check=True, capture_output=True)

    def utl(self, *arguments):
        command = [str(harness.BIN / "etcdutl"), *map(str, arguments)]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def test_space_is_reclaimed_and_a_kill_loses_nothing(self):
        self.put_many()
        status = self.member.status()
        self.assertGreater(int(status["dbSize"]), PUTS * VALUE_BYTES)
        self.member.ctl("compact", status["header"]["revision"], "--physical", "--command-timeout=60s")
        harness.wait_until("the space is reclaimed", lambda: int(self.member.status()["dbSize"]) < 2 * IN_USE_BYTES)
        before = self.member.hash()
        self.member.restart()
        self.assertEqual(self.member.hash(), before)
        self.member.stop()
        self.assertEqual(self.utl("check", self.member.data_dir).returncode, 0)

    def check_a_corrupt_value_is_never_served(self, is_cached):
        value = "v" * VALUE_BYTES
        self.member.ctl("put", "key", stdin=value)
        self.assertTrue(self.member.ctl("get", "key").stdout == f"key\n{value}\n")
        self.member.flags.append(NO_EXPORT)  # That file would restore the value.
        self.member.stop()  # A new value is also in a cache.
        wait_until_idle(self.member.start())  # It reads all values half a second after its start.
        path = damage_value(self.member, value.encode())
        if not is_cached:
            drop_from_page_cache(path)
        for command in (["get", "key"], ["put", "key", "--ignore-value"]):
            done = self.member.ctl(*command, check=False)
            self.assertEqual((done.returncode != 0, len(done.stdout)), (True, 0), "it must fail and return nothing")
            self.assertIn(f"damaged value in {path} at offset ", done.stderr)
        self.member.ctl("put", "key", "new")
        self.assertEqual(self.member.ctl("get", "key").stdout, "key\nnew\n")

    def test_a_corrupt_value_is_never_served(self):
        self.check_a_corrupt_value_is_never_served(is_cached=True)

    def test_a_corrupt_value_outside_the_page_cache_is_never_served(self):
        self.check_a_corrupt_value_is_never_served(is_cached=False)

    def test_a_corrupt_value_is_reported_without_a_read(self):
        self.put_many()
        self.member.stop()
        store = self.member.data_dir / "member/store"
        newest = max(store.glob("*.values"))
        with open(newest, "r+b") as file:
            file.seek(-VALUE_BYTES // 2, 2)  # in the last value, which is live
            file.write(b"altered")
        done = self.utl("check", self.member.data_dir)
        self.assertEqual(done.returncode, 1)
        self.assertIn(f"damaged value in {newest} at offset ", done.stdout)
        self.assertTrue(self.member.start().log.wait_for(f"damaged value in {newest} at offset ", 60))
        self.member.ctl("put", "other", "value")


if __name__ == "__main__":
    harness.main()
