#!/usr/bin/env python3
"""A distant follower acknowledges a write before the other members have applied it. Their answers include it all the same.

The requests go through the JSON gateway, because starting etcdctl could take longer than the other members lag."""

import base64
import json
import re
import unittest

import harness
from harness.raw_grpc import DATA, END_HEADERS, END_STREAM, HEADERS, Connection, call_headers, field, frame, grpc
from harness.watch_client import PROGRESS, Watch, cancel, create
from harness.zones import ZoneCluster

ROUND_TRIP_MS = 200


def call(member: harness.Member, path: str, **request: object) -> dict:
    status, _, body = member.get("/v3/" + path, "POST", json.dumps(request))
    if status != 200:
        raise AssertionError(f"{path} at {member.name}: {status} {body!r}")
    return json.loads(body)


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def snapshot_of(member: harness.Member) -> bytes:
    lines = member.get("/v3/maintenance/snapshot", "POST", "{}")[2].splitlines()
    return b"".join(base64.b64decode(json.loads(line)["result"].get("blob", "")) for line in lines)


@harness.only_ours("A put, delete, transaction or lease grant at a follower")
class CommitPromise(unittest.TestCase):
    programs = None

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(ZoneCluster(ROUND_TRIP_MS, harness.STEADY_5S, programs=cls.programs))
        cls.leader, cls.writer, cls.other = cls.choose_roles()

    @classmethod
    def choose_roles(cls) -> list[harness.Member]:
        return [cls.cluster.leader(), *cls.cluster.followers()]

    def put(self, value: str) -> int:
        return int(call(self.writer, "kv/put", key=encoded("key"), value=encoded(value))["header"]["revision"])

    def test_the_follower_answers_before_the_leader_has_applied(self) -> None:
        def leaders_revision() -> float:
            return float(re.findall(rb"\netcd_debugging_mvcc_current_revision (\S+)", self.leader.get("/metrics")[2])[0])

        harness.wait_until("a promise", lambda: self.put("early") > leaders_revision(), 60)

    def test_the_leaders_own_state_has_the_write(self) -> None:
        get = {"key": encoded("key"), "serializable": True}
        for path, request in ("maintenance/status", {}), ("maintenance/hashkv", {}), ("kv/range", get):
            with self.subTest(path):
                self.assertEqual(self.put(path), int(call(self.leader, path, **request)["header"]["revision"]))

    def test_the_leader_streams_a_serializable_range_of_the_revision(self) -> None:
        with Connection(self.leader.client_url) as connection:
            request = field(1, b"key") + field(4, self.put("streamed")) + field(7, 1)
            connection.send(frame(HEADERS, END_HEADERS, 1, call_headers("/etcdserverpb.KV/RangeStream")),
                            frame(DATA, END_STREAM, 1, grpc(request)))
            received = b""
            while (got := connection.read_frame())[0] != HEADERS or not got[1] & END_STREAM:
                received += got[3]
            self.assertIn(b"streamed", received)

    def test_the_leaders_progress_has_the_write(self) -> None:
        with Watch(self.leader.client_url, create(b"unwritten")) as watch:
            self.assertTrue(watch.next().created)
            revision = self.put("progress")
            watch.send(PROGRESS)
            self.assertEqual(watch.next().revision, revision)

    def test_watches_from_now_begin_between_the_write_and_the_next(self) -> None:
        with Watch(self.leader.client_url) as watch:
            before = self.put("before")
            watch.send_many([create(b"key", watch_id=9), cancel(9), *[create(b"key")] * 5])
            after = self.put("after")
            responses = [watch.next() for _ in range(12)]
        self.assertEqual([(one.id, one.created, one.revision) for one in responses[:7]],
                         [(9, True, before), (9, False, before), *[(number, True, before) for number in range(5)]])
        self.assertEqual([pair[3] for one in responses[7:] for _, pair, _ in one.events], [after] * 5)

    def test_the_other_follower_is_no_round_trip_behind(self) -> None:
        def begins_after_the_write() -> bool:
            revision = self.put("watched")
            with Watch(self.other.client_url, create(b"key")) as watch:
                return watch.next().revision == revision

        # The two followers race, as in Go etcd.
        self.assertTrue(any(begins_after_the_write() for _ in range(10)))

    def test_a_read_has_the_write(self) -> None:
        for member in self.leader, self.other:
            revision = self.put("read")
            self.assertEqual(int(call(member, "kv/range", key=encoded("key"))["kvs"][0]["mod_revision"]), revision)

    def test_the_leader_serves_a_serializable_read_of_the_revision(self) -> None:
        for path in "kv/range", "kv/txn":
            with self.subTest(path):
                get = {"key": encoded("key"), "revision": self.put(path), "serializable": True}
                answer = call(self.leader, path, **(get if path == "kv/range" else {"success": [{"request_range": get}]}))
                self.assertIn(encoded(path), str(answer))

    def test_a_new_lease_is_known(self) -> None:
        for member in self.leader, self.other:
            lease = call(self.writer, "lease/grant", TTL=600)["ID"]
            self.assertEqual(call(member, "lease/keepalive", ID=lease)["result"].get("TTL"), "600")
        lease = call(self.writer, "lease/grant", TTL=600)["ID"]
        self.assertIn({"ID": lease}, call(self.leader, "lease/leases")["leases"])

    def test_the_leaders_snapshot_has_the_write(self) -> None:
        self.put("saved at the leader")
        self.assertTrue(b"saved at the leader" in snapshot_of(self.leader))

    def test_the_other_followers_snapshot_has_the_write(self) -> None:
        self.put("saved at a follower")
        self.assertTrue(b"saved at a follower" in snapshot_of(self.other))

    def test_the_leader_hashes_the_revision_of_the_write(self) -> None:
        revision = self.put("hashed")
        self.assertEqual(int(call(self.leader, "maintenance/hashkv", revision=revision)["hash_revision"]), revision)


@harness.only_ours("A put, delete, transaction or lease grant at a follower")
class Audit(unittest.TestCase):
    def test_watches_that_wait_together_are_logged_with_their_own_keys(self) -> None:
        flags = "--audit-log-outputs=stderr", "--audit-log-methods=Watch/Watch"
        with ZoneCluster(ROUND_TRIP_MS, *flags, size=2) as cluster:
            leader, keys = cluster.leader(), ["first-watched", "second-watched"]
            call(cluster.followers()[0], "kv/put", key=encoded("key"))
            with Watch(leader.client_url, *[create(key.encode()) for key in keys]):
                self.assertTrue(leader.log.wait_for(keys[-1], 20))
            self.assertEqual(re.findall(r"\w+-watched", leader.log.text()), keys)


if __name__ == "__main__":
    harness.main()
