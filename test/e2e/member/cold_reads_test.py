#!/usr/bin/env python3
"""Reads that wait for the disk return the right data, and delay neither other requests nor the store's commits."""

import base64
import json
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

import harness
from harness import Member, faulty_disk, wait_until
from harness.store_damage import metric, put, text
from harness.watch_client import Watch, create

COLD_READS = "etcd_debugging_mvcc_cold_reads_total"
COMMITS = "etcd_disk_backend_commit_duration_seconds_count"
KEYS = [b"key%02d" % i for i in range(40)]


def value_of(key):
    return key * 2000


def call(member, method, **request):
    status, _, body = member.get(f"/v3/{method}", "POST", json.dumps(request))
    if status != 200:
        raise AssertionError(body)
    return json.loads(body)


def values(pairs):
    return [base64.b64decode(pair["value"]) for pair in pairs]


def get(member, key, **options):
    return values(call(member, "kv/range", key=text(key), **options)["kvs"])


def has_value(key):
    return [{"key": text(key), "target": "VALUE", "value": text(value_of(key))}]


@unittest.skipUnless(harness.is_ours(), "Go etcd maps its database")
class ColdReads(unittest.TestCase):
    def setUp(self):
        """A member whose values are only in its files."""
        self.disk = faulty_disk.FaultyDisk(self.enterContext(tempfile.TemporaryDirectory()))
        self.disk.set_reads(faulty_disk.CACHED)
        self.clients = self.enterContext(ThreadPoolExecutor(20))
        self.member = self.enterContext(Member(environment=self.disk.environment))
        self.addCleanup(self.disk.set_reads, faulty_disk.CACHED)
        for key in KEYS:
            self.assertTrue(put(self.member, key, value_of(key)))
        self.member.stop()
        self.member.start()

    def start_blocked(self, request, *arguments, **options):
        before = metric(self.member, COLD_READS)
        answer = self.clients.submit(request, self.member, *arguments, **options)
        wait_until("a read from the disk", lambda: metric(self.member, COLD_READS) > before)
        return answer

    def test_cached_values_are_read_inline(self):
        self.assertEqual(get(self.member, KEYS[0]), [value_of(KEYS[0])])  # may open a table
        before = metric(self.member, COLD_READS)
        for key in KEYS:
            self.assertEqual(get(self.member, key), [value_of(key)])
        self.assertEqual(metric(self.member, COLD_READS), before)

    def test_blocked_reads_hold_up_neither_puts_nor_commits(self):
        member = self.member
        with Watch(member.client_url, create(KEYS[4], prev=True)) as watch:
            self.assertTrue(watch.next().created)
            self.disk.set_reads(faulty_disk.BLOCKED)
            hashed = self.clients.submit(call, member, "maintenance/hashkv")
            got = self.start_blocked(get, KEYS[0])
            compared = self.start_blocked(call, "kv/txn", compare=has_value(KEYS[1]))
            replaced = self.start_blocked(call, "kv/put", key=text(KEYS[2]), value=text(b"new"), prev_kv=True)
            deleted = self.start_blocked(call, "kv/deleterange", key=text(KEYS[3]), prev_kv=True)
            listed = self.start_blocked(get, KEYS[10], range_end=text(b"z"))
            self.assertTrue(put(member, KEYS[4], b"new"))
            for key in (KEYS[0], KEYS[20]):
                commits = metric(member, COMMITS)
                self.assertTrue(put(member, key, b"new"))
                self.assertEqual(get(member, key), [b"new"])
                wait_until("a commit", lambda: metric(member, COMMITS) > commits)
            self.assertFalse(any(answer.done() for answer in (hashed, got, compared, replaced, deleted, listed)))

            self.disk.set_reads(faulty_disk.CACHED)
            self.assertIn(value_of(KEYS[4]), watch.next().events[0][2])
        self.assertIn("hash", hashed.result())
        self.assertEqual(got.result(), [value_of(KEYS[0])])
        self.assertTrue(compared.result()["succeeded"])
        self.assertEqual(values([replaced.result()["prev_kv"]]), [value_of(KEYS[2])])
        self.assertEqual(values(deleted.result()["prev_kvs"]), [value_of(KEYS[3])])
        self.assertEqual(listed.result(), [value_of(key) for key in KEYS[10:]])

    def test_reads_are_served_while_an_entry_waits_for_the_disk(self):
        self.assertTrue(put(self.member, b"flag", b"before"))
        self.disk.set_reads(faulty_disk.BLOCKED)
        write = [{"request_put": {"key": text(b"flag"), "value": text(b"after")}}]
        written = self.start_blocked(call, "kv/txn", compare=has_value(KEYS[0]), success=write)
        self.assertEqual(get(self.member, b"flag", serializable=True), [b"before"])
        self.disk.set_reads(faulty_disk.CACHED)
        self.assertTrue(written.result()["succeeded"])
        self.assertEqual(get(self.member, b"flag"), [b"after"])

    def check_slow_reads_use_the_pool(self, mode):
        self.disk.set_reads(mode)
        for key in KEYS:
            self.assertEqual(get(self.member, key), [value_of(key)])
        self.assertGreater(metric(self.member, COLD_READS), len(KEYS) / 2)

    def test_a_file_system_without_nowait(self):
        self.check_slow_reads_use_the_pool(faulty_disk.SLOW_UNSUPPORTED)

    def test_a_file_system_that_always_refuses_nowait(self):
        self.check_slow_reads_use_the_pool(faulty_disk.SLOW_ALWAYS_REFUSED)


if __name__ == "__main__":
    harness.main()
