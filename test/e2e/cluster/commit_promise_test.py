#!/usr/bin/env python3
"""A distant follower acknowledges a write before the other members have applied it. Their answers include it all the same.

The requests go through the JSON gateway, because starting etcdctl could take longer than the other members lag."""

import base64
import json
import unittest

import harness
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
        harness.wait_until("a promise", lambda: self.put("early") > int(self.leader.status()["header"]["revision"]), 60)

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


if __name__ == "__main__":
    harness.main()
