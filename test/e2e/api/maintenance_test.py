#!/usr/bin/env python3
"""Snapshot, defragmentation, hashes, health and alarms of one member, called by hand over gRPC: what the wire carries."""

import hashlib
import json
import unittest

import harness
from harness import raw_grpc
from harness.maintenance_client import MAINTENANCE, messages

HEALTH = "/grpc.health.v1.Health/"
PAGE_BYTES = 4096
CHUNK_BYTES = 32 * 1024


class Maintenance(unittest.TestCase):
    flags = ()

    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member(*cls.flags).start()
        cls.addClassCleanup(cls.member.remove)

    def call(self, path, message=b""):
        """The fields of the one answer."""
        with raw_grpc.Connection(self.member.client_url, window=1 << 30) as connection:
            (answer,) = messages(connection.call(path, message))
            return dict(raw_grpc.fields(answer))

    def status(self):
        return json.loads(self.member.ctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]

    def snapshot(self):
        """(chunks, digest): the chunks are (remaining, blob, version)."""
        with raw_grpc.Connection(self.member.client_url, window=1 << 30) as connection:
            parts = [dict(raw_grpc.fields(part)) for part in messages(connection.call(MAINTENANCE + "Snapshot", b""))]
        chunks = [(part.get(2, 0), part.get(3, b""), part[4].decode()) for part in parts]
        return chunks[:-1], chunks[-1]

    def put_many(self, prefix, count, size):
        with raw_grpc.Connection(self.member.client_url, window=1 << 20) as connection:
            for i in range(count):
                message = raw_grpc.field(1, f"{prefix}{i:06}".encode()) + raw_grpc.field(2, b"v" * size)
                connection.call("/etcdserverpb.KV/Put", message)


class Snapshots(Maintenance):
    def test_chunks_count_down_and_end_with_the_digest(self):
        self.put_many("chunks/", 100, 3000)
        chunks, digest = self.snapshot()
        database = b"".join(blob for _, blob, _ in chunks)
        self.assertEqual(len(database) % PAGE_BYTES, 0)
        left = len(database)
        for remaining, blob, version in chunks:
            self.assertLessEqual(len(blob), CHUNK_BYTES)
            left -= len(blob)
            self.assertEqual(remaining, left)
            self.assertEqual(version, "3.7.0")
        self.assertEqual(left, 0)
        self.assertEqual(digest, (0, hashlib.sha256(database).digest(), "3.7.0"))
        self.assertIn(b"chunks/000099", database)

    @harness.only_ours("Store")
    def test_two_snapshots_of_the_same_state_are_the_same(self):
        self.put_many("same/", 10, 10)
        self.assertEqual(self.snapshot(), self.snapshot())

    def test_a_client_that_goes_away_in_the_middle_harms_nobody(self):
        self.put_many("away/", 200, 10_000)
        for _ in range(20):  # more than may run at once: each must have ended with its client
            with raw_grpc.Connection(self.member.client_url, window=1000) as connection:
                connection.start(MAINTENANCE + "Snapshot", b"")
                while connection.read_frame()[0] != raw_grpc.DATA:
                    pass
        self.member.ctl("put", "away", "still here")
        chunks, _ = self.snapshot()
        self.assertGreater(len(chunks), 50)

    def test_more_snapshots_than_run_at_once_are_all_served(self):
        self.put_many("bound/", 200, 10_000)
        with raw_grpc.Connection(self.member.client_url, window=1 << 30, seconds=120) as connection:
            received = {connection.start(MAINTENANCE + "Snapshot", b""): 0 for _ in range(12)}
            ended = 0
            while ended < len(received):
                kind, flags, stream, payload = connection.read_frame()
                if kind == raw_grpc.DATA:
                    received[stream] += len(payload)
                ended += kind == raw_grpc.HEADERS and bool(flags & raw_grpc.END_STREAM)
        self.assertGreater(min(received.values()), 200 * 10_000)


class Defragmentation(Maintenance):
    def test_gives_back_what_a_compaction_erased(self):
        self.put_many("old/", 4000, 900)  # longer values give their space back by themselves
        self.put_many("old/", 4000, 10)
        revision = self.status()["header"]["revision"]
        self.member.ctl("compaction", "--physical", str(revision))
        self.assertIn("etcd_debugging_mvcc_db_compaction_keys_total 4000\n", self.member.get("/metrics")[2].decode())
        before = self.status()
        hash_before = self.call(MAINTENANCE + "HashKV")
        self.assertEqual(self.call(MAINTENANCE + "Defragment"), {})
        after = self.status()
        self.assertLess(after["dbSize"], before["dbSize"] / 2)
        self.assertEqual(self.call(MAINTENANCE + "Defragment"), {})  # There is nothing to gain.
        before, after = after, self.status()
        self.assertAlmostEqual(after["dbSize"], before["dbSize"], delta=4096)  # The manifest records the rewrite.
        self.assertLessEqual(after["dbSizeInUse"], after["dbSize"])
        self.assertEqual(self.call(MAINTENANCE + "HashKV"), hash_before)
        harness.wait_until("the last log line", lambda: self.member.log.text().count('"finished defragment"') >= 2)
        lines = [line["msg"] for line in self.member.log_objects()]
        wanted = ["starting defragment", "defragmenting", "finished defragmenting directory", "finished defragment"]
        self.assertEqual([line for line in lines if "defragment" in line], 2 * wanted)
        page = self.member.get("/metrics")[2].decode()
        self.assertIn("etcd_disk_backend_defrag_duration_seconds_count 2\n", page)
        self.assertIn("etcd_disk_defrag_inflight 0\n", page)
        self.assertIn(f"etcd_mvcc_db_total_size_in_bytes {after['dbSize']}\n", page)
        self.member.restart()
        self.assertEqual(self.call(MAINTENANCE + "HashKV")[2], hash_before[2])


class SlowCompaction(Maintenance):
    flags = ("--compaction-batch-limit=10", "--compaction-sleep-interval=200ms")

    def test_a_repeated_physical_compaction_waits_for_the_first(self):
        for _ in range(20):
            self.put_many("key", 10, 1)
        revision = self.member.status()["header"]["revision"]
        self.member.ctl("compaction", revision)
        repeated = self.member.ctl("compaction", revision, "--physical", "--command-timeout=60s", check=False)
        self.assertIn("required revision has been compacted", repeated.stderr)
        self.assertIn(b"\netcd_debugging_mvcc_db_compaction_keys_total 190\n", self.member.get("/metrics")[2])
        again = self.member.ctl("compaction", "2", "--physical", "--command-timeout=60s", check=False)
        self.assertIn("required revision has been compacted", again.stderr)


class Hashes(Maintenance):
    @harness.only_ours("HashKV of the current revision")
    def test_the_hash_of_the_present_after_a_compaction_at_0(self):
        with harness.Member() as member:
            member.ctl("put", "k", "1")
            member.ctl("compaction", "--physical", "0")
            before = member.hash()
            member.ctl("put", "k", "2")
            self.assertEqual((before[1], member.hash()[1]), ("2", "3"))
            self.assertNotEqual(member.hash()[0], before[0])

    def test_the_hash_covers_the_keys_and_stays_when_nothing_changes(self):
        first = self.call(MAINTENANCE + "Hash")
        self.assertEqual(self.call(MAINTENANCE + "Hash")[2], first[2])
        self.member.ctl("put", "hashed", "1")
        second = self.call(MAINTENANCE + "Hash")
        self.assertNotEqual(second[2], first[2])
        self.assertEqual(dict(raw_grpc.fields(second[1]))[3], dict(raw_grpc.fields(first[1]))[3] + 1)

    def test_every_alarm_is_told(self):
        member = self.status()["header"]["member_id"]
        for action in (1, 2):  # raised, taken away
            for alarm in (1, 2):
                request = raw_grpc.field(1, action) + raw_grpc.field(2, member) + raw_grpc.field(3, alarm)
                self.call(MAINTENANCE + "Alarm", request)
            errors = self.status().get("errors", [])  # Go's protobuf library doubles spaces at random.
            told = [f"memberID:{member} alarm:{name}" for name in ("NOSPACE", "CORRUPT")] if action == 1 else []
            self.assertEqual(sorted((" ".join(error.split()) for error in errors), reverse=True), told)

    def test_the_leader_keeps_what_it_has(self):
        me = self.status()["leader"]
        self.assertEqual(self.call(MAINTENANCE + "MoveLeader", raw_grpc.field(1, me)), {})
        done = self.member.ctl("move-leader", "1234", check=False)
        self.assertNotEqual(done.returncode, 0)


class GrpcHealth(Maintenance):
    flags = ("--feature-gates=StopGRPCServiceOnDefrag=true",)

    def test_check_and_list(self):
        self.assertEqual(self.call(HEALTH + "Check"), {1: 1})
        self.assertEqual(self.call(HEALTH + "List"), {1: raw_grpc.field(1, b"") + raw_grpc.field(2, b"\x08\x01")})

    def test_watch_tells_of_a_defragmentation(self):
        with raw_grpc.Connection(self.member.client_url, window=1 << 20) as connection:
            stream = connection.start(HEALTH + "Watch", b"")
            self.assertEqual(self.next_message(connection, stream), b"\x08\x01")
            self.call(MAINTENANCE + "Defragment")
            self.assertEqual(self.next_message(connection, stream), b"\x08\x02")
            self.assertEqual(self.next_message(connection, stream), b"\x08\x01")

    def test_watch_of_an_unknown_service(self):
        with raw_grpc.Connection(self.member.client_url, window=1 << 20) as connection:
            stream = connection.start(HEALTH + "Watch", raw_grpc.field(1, b"nobody"))
            self.assertEqual(self.next_message(connection, stream), b"\x08\x03")

    def next_message(self, connection, stream):
        while True:
            kind, _, number, payload = connection.read_frame()
            if kind == raw_grpc.DATA and number == stream:
                (message,) = messages(payload)
                return message


class Quota(Maintenance):
    flags = ("--quota-backend-bytes=400000",)

    @harness.only_ours("NOSPACE alarm")
    def test_no_space_is_an_alarm_until_a_compaction_has_made_some(self):
        for _ in range(100):
            done = self.member.ctl("put", "big", "v" * 20_000, check=False)
            if done.returncode != 0:
                break
        self.assertIn("mvcc: database space exceeded", done.stderr)
        self.assertEqual(self.status()["dbSizeQuota"], 400000)
        self.assertIn("alarm:NOSPACE", self.status()["errors"][0])
        self.assertIn("etcd_server_quota_backend_bytes 400000", self.member.get("/metrics")[2].decode())
        self.member.ctl("del", "big")
        self.assertIn("space exceeded", self.member.ctl("put", "big", "v", check=False).stderr)
        revision = self.status()["header"]["revision"]
        self.member.ctl("compaction", str(revision))
        harness.wait_until("the alarm has ended", lambda: not self.status().get("errors"))
        self.member.ctl("put", "big", "v")
        self.assertEqual(self.status().get("errors", []), [])

    @harness.only_ours("NOSPACE alarm")
    def test_no_space_ends_with_a_larger_quota(self):
        with harness.Member("--quota-backend-bytes=100000") as member:
            refused = (member.ctl("put", "big", "v" * 20_000, check=False).returncode != 0 for _ in range(100))
            self.assertTrue(any(refused), "the quota holds nobody up")
            member.stop()
            member.flags = ["--quota-backend-bytes=10000000"]
            member.start()
            harness.wait_until("there is space", lambda: member.ctl("put", "big", "v", check=False).returncode == 0)


class SmallQuota(Maintenance):
    flags = ("--quota-backend-bytes=53248",)

    def test_the_first_put_fits(self):
        self.member.ctl("put", "first", "v" * 64)
        self.assertEqual(self.status().get("errors", []), [])


if __name__ == "__main__":
    harness.main()
