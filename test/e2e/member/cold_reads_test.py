#!/usr/bin/env python3
"""Reads that wait for the disk return the right data, and delay neither other requests nor the store's commits."""

import base64
import json
import signal
import tempfile
import unittest
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import harness
from harness import Cluster, Member, faulty_disk, wait_until
from harness.raw_grpc import Connection, field
from harness.store_damage import contents, metric, put, saved_snapshot_index, text
from harness.watch_client import Watch, create, fields, one, pair_of

COLD_READS = "etcd_debugging_mvcc_cold_reads_total"
COMMITS = "etcd_disk_backend_commit_duration_seconds_count"
ELECTION = b"key"  # Its leader is the first of the keys.
KEYS = [b"key/%02d" % i for i in range(40)]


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


def stream(member, key, range_end):
    """The values of a RangeStream."""
    with Connection(member.client_url, window=1 << 24) as connection:
        data = connection.call("/etcdserverpb.KV/RangeStream", field(1, key) + field(2, range_end))
    found = []
    while data:
        end = 5 + int.from_bytes(data[1:5], "big")
        found += [pair_of(pair)[1] for pair in fields(one(fields(data[5:end]), 1, b"")).get(2, ())]
        data = data[end:]
    return found


def first_observed(member, name):
    request = json.dumps({"name": text(name)}).encode()
    with urllib.request.urlopen(f"{member.client_url}/v3/election/observe", request, timeout=30) as response:
        return json.loads(response.readline())["result"]


def revision_of(member):
    return int(call(member, "kv/range", key=text(b"none"))["header"]["revision"])


def events_of(watch, count):
    events = []
    while len(events) < count:
        response = watch.next(30)
        if response is None or response.canceled:
            raise AssertionError(f"the watch has ended: {response}")
        events += response.events
    return events


def has_value(key):
    return [{"key": text(key), "target": "VALUE", "value": text(value_of(key))}]


class ColdMemberCase(unittest.TestCase):
    def setUp(self):
        self.disk = faulty_disk.FaultyDisk(self.enterContext(tempfile.TemporaryDirectory()))
        self.disk.set_reads(faulty_disk.CACHED)
        self.clients = self.enterContext(ThreadPoolExecutor(20))

    def make_cold(self, member):
        """Makes it the member under test, with values that are only in its files."""
        self.member = member
        self.addCleanup(self.disk.set_reads, faulty_disk.CACHED)
        for key in KEYS:
            self.assertTrue(put(member, key, value_of(key)))
        member.stop()
        member.environment = self.disk.environment
        member.start()

    def start_blocked(self, request, *arguments, **options):
        before = metric(self.member, COLD_READS)
        answer = self.clients.submit(request, self.member, *arguments, **options)
        wait_until("a read from the disk", lambda: metric(self.member, COLD_READS) > before)
        return answer

    def start_blocked_hash(self):
        """Either it waits for the disk, or the hash does with which a member checks its store after a start."""
        started = b'grpc_server_started_total{grpc_method="HashKV"'
        answer = self.clients.submit(call, self.member, "maintenance/hashkv")
        wait_until("the hash", lambda: any(line.startswith(started) and not line.endswith(b" 0")
                                           for line in self.member.get("/metrics")[2].splitlines()))
        return answer


@harness.only_ours("Store")
class ColdReads(ColdMemberCase):
    def setUp(self):
        super().setUp()
        self.make_cold(self.enterContext(Member()))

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

    def test_a_compaction_does_not_cancel_a_watch_that_waits_for_a_previous_value(self):
        member = self.member
        with Watch(member.client_url, create(KEYS[0], prev=True)) as first, \
                Watch(member.client_url, create(KEYS[1], prev=True)) as second:
            self.assertTrue(first.next().created and second.next().created)
            self.disk.set_reads(faulty_disk.BLOCKED)
            for key in (KEYS[0], KEYS[1], KEYS[0], KEYS[1], b"other"):
                self.assertTrue(put(member, key, b"new"))
            call(member, "kv/compaction", revision=revision_of(member))
            self.disk.set_reads(faulty_disk.CACHED)
            for watch, key in ((first, KEYS[0]), (second, KEYS[1])):
                self.assertEqual([prev and prev[1] for _, _, prev in events_of(watch, 2)], [value_of(key), b"new"])
        self.assertTrue(member.log.wait_for("finished scheduled compaction", 20))

    def test_a_client_that_does_not_read_does_not_hold_a_compaction_back(self):
        member = self.member
        with Watch(member.client_url, create(b"k", b"l", prev=True), window=1 << 16) as watch:
            self.assertTrue(watch.next().created)
            self.disk.set_reads(faulty_disk.BLOCKED)
            for key in KEYS[:12]:
                self.assertTrue(put(member, key, b"n" * 300_000))
            self.disk.set_reads(faulty_disk.CACHED)
            call(member, "kv/compaction", revision=revision_of(member))
            self.assertTrue(member.log.wait_for("finished scheduled compaction", 20))
        self.assertEqual(get(member, KEYS[0]), [b"n" * 300_000])

    def test_a_blocked_hash_does_not_hold_up_a_compaction(self):
        member = self.member
        self.disk.set_reads(faulty_disk.BLOCKED)
        hashed = self.start_blocked_hash()
        for value in (b"1", b"2"):
            self.assertTrue(put(member, b"other", value))
        call(member, "kv/compaction", revision=revision_of(member), physical=True)
        self.assertFalse(hashed.done())
        self.disk.set_reads(faulty_disk.CACHED)
        self.assertIn("hash", hashed.result())
        self.assertEqual(contents(member), {b"other": b"2"} | {key: value_of(key) for key in KEYS})

    def test_an_election_waits_for_its_value_alone(self):
        member = self.member
        self.disk.set_reads(faulty_disk.BLOCKED)
        asked = self.start_blocked(call, "election/leader", name=text(ELECTION))
        observed = self.start_blocked(first_observed, ELECTION)
        self.assertTrue(put(member, b"other", b"new"))
        self.assertFalse(asked.done() or observed.done())
        self.disk.set_reads(faulty_disk.CACHED)
        self.assertEqual(values([asked.result()["kv"], observed.result()["kv"]]), [value_of(KEYS[0])] * 2)

    def test_a_long_revision_waits_for_its_previous_values_alone(self):
        member = self.member
        large = {b"large%d" % i: b"%d" % i * 900_000 for i in range(10)}  # too many bytes for a single chunk
        for key, value in large.items():
            self.assertTrue(put(member, key, value))
        member.stop()
        member.start()
        with Watch(member.client_url, create(b"large", b"largf", prev=True)) as watch:
            self.assertTrue(watch.next().created)
            self.disk.set_reads(faulty_disk.BLOCKED)
            call(member, "kv/deleterange", key=text(b"large"), range_end=text(b"largf"))
            wait_until("the events are measured", lambda: metric(member, "etcd_debugging_mvcc_events_total") == len(large))
            self.assertTrue(put(member, b"other", b"new"))
            call(member, "kv/compaction", revision=revision_of(member), physical=True)
            self.disk.set_reads(faulty_disk.CACHED)
            self.assertTrue({prev[0]: prev[1] for _, _, prev in events_of(watch, len(large))} == large)

    def test_reads_are_served_while_an_entry_waits_for_the_disk(self):
        self.assertTrue(put(self.member, b"flag", b"before"))
        self.disk.set_reads(faulty_disk.BLOCKED)
        write = [{"request_put": {"key": text(b"flag"), "value": text(b"after")}}]
        written = self.start_blocked(call, "kv/txn", compare=has_value(KEYS[0]), success=write)
        self.assertEqual(get(self.member, b"flag", serializable=True), [b"before"])
        self.disk.set_reads(faulty_disk.CACHED)
        self.assertTrue(written.result()["succeeded"])
        self.assertEqual(get(self.member, b"flag"), [b"after"])

    def test_a_blocked_range_stream_keeps_its_revision(self):
        self.disk.set_reads(faulty_disk.BLOCKED)
        streamed = self.start_blocked(stream, KEYS[0], b"z")
        for key in (KEYS[0], KEYS[-1]):
            self.assertTrue(put(self.member, key, b"new"))
        self.assertFalse(streamed.done())
        self.disk.set_reads(faulty_disk.CACHED)
        self.assertEqual(streamed.result(), [value_of(key) for key in KEYS])

    def test_a_stop_waits_for_reads_that_end_soon(self):
        member = self.member
        self.disk.set_reads(faulty_disk.BLOCKED)
        self.start_blocked(get, KEYS[0])
        self.start_blocked(stream, KEYS[10], b"z")
        self.start_blocked(call, "kv/txn", compare=has_value(KEYS[1]))
        self.start_blocked(call, "kv/put", key=text(KEYS[2]), value=text(b"new"), prev_kv=True)
        write = [{"request_put": {"key": text(KEYS[3]), "value": text(b"new")}}]
        self.start_blocked(call, "kv/txn", compare=has_value(KEYS[3]), success=write)
        member.process.send_signal(signal.SIGTERM)
        self.assertTrue(member.log.wait_for("received signal", 10))
        self.disk.set_reads(faulty_disk.CACHED)
        self.assertIn(member.wait(), (0, -signal.SIGTERM))
        member.start()
        self.assertEqual(contents(member), {key: b"new" if key in KEYS[2:4] else value_of(key) for key in KEYS})

    def test_a_stop_ends_although_reads_stay_blocked(self):
        member = self.member
        self.disk.set_reads(faulty_disk.BLOCKED)
        self.start_blocked_hash()
        self.start_blocked(get, KEYS[0])
        self.assertTrue(put(member, KEYS[1], b"new"))
        member.process.send_signal(signal.SIGTERM)
        self.assertEqual(member.process.wait(40), -signal.SIGTERM)
        self.assertTrue(member.log.wait_for("a thread is blocked on the disk", 10))
        self.assertNotIn("timed out waiting for the final store commit", member.log.text())
        self.disk.set_reads(faulty_disk.CACHED)
        member.start()
        self.assertEqual(contents(member), {key: b"new" if key == KEYS[1] else value_of(key) for key in KEYS})

    def check_slow_reads_use_the_pool(self, mode):
        self.disk.set_reads(mode)
        for key in KEYS:
            self.assertEqual(get(self.member, key), [value_of(key)])
        self.assertGreater(metric(self.member, COLD_READS), len(KEYS) / 2)

    def test_a_file_system_without_nowait(self):
        self.check_slow_reads_use_the_pool(faulty_disk.SLOW_UNSUPPORTED)

    def test_a_file_system_that_always_refuses_nowait(self):
        self.check_slow_reads_use_the_pool(faulty_disk.SLOW_ALWAYS_REFUSED)


@harness.only_ours("Store")
class ColdFollower(ColdMemberCase):
    def test_a_snapshot_is_installed_during_blocked_reads(self):
        cluster = self.enterContext(Cluster("--snapshot-count=5", "--snapshot-catchup-entries=1"))
        self.make_cold(cluster.followers()[0])
        follower = self.member
        self.disk.set_reads(faulty_disk.BLOCKED)
        hashed = self.start_blocked_hash()
        got = self.start_blocked(get, KEYS[0])
        listed = self.start_blocked(get, KEYS[10], range_end=text(b"l"))
        compared = self.start_blocked(call, "kv/txn", compare=has_value(KEYS[1]))
        replaced = self.start_blocked(call, "kv/put", key=text(KEYS[2]), value=text(b"new"), prev_kv=True)

        follower.pause()
        others = [member for member in cluster.members if member is not follower]
        self.restart(cluster, others)  # Nothing more is sent ahead to the follower.
        for key in KEYS[:12]:
            wait_until("a put", lambda: put(others[0], key, b"newer"))
        last = int(others[0].status()["raftIndex"])
        wait_until("recent snapshots", lambda: all(saved_snapshot_index(member) >= last - 6 for member in others))
        self.restart(cluster, others)  # Each now has only the entries after its snapshot.
        follower.resume()
        self.assertTrue(follower.log.wait_for("receiving database snapshot", 20), follower.log.text())
        self.assertTrue(follower.log.wait_for("applying snapshot", 20))
        self.disk.set_reads(faulty_disk.CACHED)  # The installation reads the old values too.
        self.assertTrue(follower.log.wait_for("applied snapshot", 20))

        self.assertEqual(got.result(), [value_of(KEYS[0])])
        self.assertEqual(listed.result(), [value_of(key) for key in KEYS[10:]])
        if hashed.exception() is not None:
            self.assertIn("leader changed", str(hashed.exception()))
        # A read that is still on a fiber when the store is replaced fails.
        if compared.exception() is None:
            self.assertTrue(compared.result()["succeeded"])
        if replaced.exception() is None:
            self.assertEqual(values([replaced.result()["prev_kv"]]), [value_of(KEYS[2])])
        for answer in (compared, replaced):
            if answer.exception() is not None:
                self.assertIn("the read was aborted", str(answer.exception()))
        cluster.wait_for_equal_hashes()
        self.assertEqual(contents(follower), {key: b"newer" if key in KEYS[:12] else value_of(key) for key in KEYS})

    def restart(self, cluster, members):
        for member in members:
            member.kill()
        cluster.start()


if __name__ == "__main__":
    harness.main()
