#!/usr/bin/env python3
"""Leases from outside: grants, keys that end with their lease, keepalives on a stream, restarts, storms, bad input, and the
two routes of the peer port. Runs against real etcd too (ETCD_SERVER)."""

import time
import unittest

import harness
from harness.lease_client import KeepAlive, number
from harness.raw_grpc import DATA, Connection, field, frame, grpc
from harness.watch_client import fields

GRANT, REVOKE = "/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.Lease/LeaseRevoke"
TTL, LIST = "/etcdserverpb.Lease/LeaseTimeToLive", "/etcdserverpb.Lease/LeaseLeases"
PUT, RANGE = "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range"
LEAST = 1  # seconds: one and a half election timeouts, rounded up
SHORT_TTL = 5 * harness.PATIENCE  # long enough for a busy machine to use or renew the lease
ELECTION = ["--heartbeat-interval=20", "--election-timeout=200"]
AT_A_TIME = 4  # the tests mostly wait


class Leases(unittest.TestCase):
    def setUp(self):
        self.member = harness.Member(*self.flags()).start()
        self.addCleanup(self.member.remove)
        self.connect()

    def flags(self):
        return ELECTION

    def connect(self):
        self.connection = Connection(self.member.client_url, window=1 << 28)
        self.addCleanup(self.connection.close)

    def call(self, path, message):
        data = self.connection.call(path, message)
        return fields(data[5:]) if data else None  # None: an error, in the trailers

    def grant(self, ttl, lease=0):
        return self.call(GRANT, field(1, number(ttl)) + field(2, number(lease)))

    def put(self, key, lease=0):
        return self.call(PUT, field(1, key) + field(2, b"v") + field(3, lease))

    def exists(self, key):
        return 2 in self.call(RANGE, field(1, key))

    def ttl(self, lease, keys=False):
        return self.call(TTL, field(1, number(lease)) + (field(2, 1) if keys else b""))

    def wait_gone(self, key):
        harness.wait_until("the key has expired", lambda: not self.exists(key))

    def test_grant_revoke_list(self):
        first = self.grant(100)
        lease = first[2][0]
        self.assertGreater(lease, 0)
        self.assertEqual(first[3], [100])
        self.assertEqual(self.grant(-7, 5)[3], [LEAST])
        self.assertEqual(self.grant(0, -9)[2], [-9])
        self.assertIsNone(self.grant(10, lease), "the id is in use")
        self.assertIsNone(self.grant(9_000_000_001))
        self.assertEqual(self.grant(9_000_000_000, 6)[3], [9_000_000_000])
        for key in (b"b", b"a", b"c"):
            self.put(key, lease)
        self.put(b"c")  # leaves the lease
        answer = self.ttl(lease, keys=True)
        self.assertEqual((answer[4], sorted(answer[5])), ([100], [b"a", b"b"]))
        self.assertIn(answer[3][0], range(80, 100))
        self.assertNotIn(5, self.ttl(lease))
        listed = [fields(one).get(1, [0])[0] for one in self.call(LIST, b"")[2]]
        self.assertEqual(listed[-2:], [lease, 6], "in the order of their ends")
        if harness.differs("The metric of open read transactions"):
            self.assertTrue(b"\netcd_mvcc_db_open_read_transactions 1\n" in self.member.get("/metrics")[2], "none left open")
        before = fields(self.put(b"d")[1][0])[3][0]
        after = fields(self.call(REVOKE, field(1, lease))[1][0])[3][0]
        self.assertEqual(after, before + 1, "one revision for all its keys")
        self.assertFalse(self.exists(b"a") or self.exists(b"b"))
        self.assertTrue(self.exists(b"c"))
        self.assertIsNone(self.call(REVOKE, field(1, lease)))
        gone = self.ttl(lease, keys=True)
        self.assertEqual((gone[2], gone[3], gone.get(4)), ([lease], [-1], None))
        self.assertIsNone(self.put(b"x", 12345), "a lease nobody granted")

    def test_a_list_is_in_the_order_of_ends(self):
        for i in range(20):
            self.grant(1000 + i * 7 % 20 * 100, 1 + i)
        listed = [fields(one)[1][0] for one in self.call(LIST, b"")[2]]
        self.assertEqual(listed, sorted(range(1, 21), key=lambda lease: (lease - 1) * 7 % 20))

    def test_keys_end_with_their_lease_never_early(self):
        begin = time.monotonic()
        self.put(b"k", self.grant(SHORT_TTL)[2][0])
        self.assertTrue(self.exists(b"k"))
        self.wait_gone(b"k")
        self.assertGreaterEqual(time.monotonic() - begin, SHORT_TTL)
        status, _, page = self.member.get("/metrics")
        self.assertEqual(status, 200)
        self.assertIn(b"\netcd_debugging_server_lease_expired_total 1\n", page)

    def test_keepalive_stream(self):
        seconds = SHORT_TTL
        lease = self.grant(seconds, 77)[2][0]
        self.put(b"k", lease)
        stream = KeepAlive(self.member.client_url)
        self.addCleanup(stream.close)
        begin = time.monotonic()
        while time.monotonic() < begin + seconds + 0.5:
            stream.send(lease)
            self.assertEqual(stream.read()[:2], (77, seconds))
            self.member.log.wait_for("no such line", LEAST / 4)
        self.assertTrue(self.exists(b"k"), "renewed beyond its time")
        stream.send(lease, 404, lease, -1, 0)  # in one frame: each is answered, in order
        self.assertEqual([stream.read()[:2] for _ in range(5)], [(77, seconds), (404, 0), (77, seconds), (-1, 0), (0, 0)])
        self.wait_gone(b"k")
        stream.send(lease, end=True)
        self.assertEqual(stream.read()[:2], (77, 0))
        self.assertIsNone(stream.read(), "half-closed: the stream ends")

    def test_restart_gives_the_whole_time_again(self):
        lease = self.grant(SHORT_TTL)[2][0]
        self.put(b"k", lease)
        self.assertEqual(self.grant(200, 9)[3], [200])
        self.member.log.wait_for("no such line", 1)
        begin = time.monotonic()
        self.member.restart()
        self.connect()
        answer = self.ttl(lease, keys=True)
        self.assertEqual((answer[4], answer[5]), ([SHORT_TTL], [b"k"]))
        left = self.ttl(9)[3][0]  # its whole TTL and an election timeout, counted from the restart
        self.assertIn(left, range(199 - int(time.monotonic() - begin), 201))
        self.wait_gone(b"k")
        self.assertGreaterEqual(time.monotonic() - begin, SHORT_TTL)

    def test_storm_of_ends_and_of_keepalives(self):
        count = 3000
        streams = [self.connection.start(GRANT, field(1, SHORT_TTL) + field(2, 1000 + i)) for i in range(count)]
        self.connection.finish(streams[-1])
        # Real etcd may answer the last grant first.
        harness.wait_until("all are granted", lambda: len(self.call(LIST, b"")[2]) == count)
        stream = KeepAlive(self.member.client_url)
        self.addCleanup(stream.close)
        for start in range(0, count, 500):
            stream.send(*range(1000 + start, 1500 + start))
        self.assertEqual([stream.read()[:2] for _ in range(count)], [(1000 + i, SHORT_TTL) for i in range(count)])
        harness.wait_until("all have expired", lambda: self.put(b"meanwhile") and 2 not in self.call(LIST, b""))

    def test_bad_input(self):
        for path in (GRANT, REVOKE, TTL, LIST):
            self.assertEqual(self.connection.call(path, b"\x08"), b"")
        stream = KeepAlive(self.member.client_url)
        self.addCleanup(stream.close)
        stream.connection.send(frame(DATA, 0, 1, grpc(b"\x08")))
        self.assertIsNone(stream.read())
        lease = self.grant(50)[2][0]
        self.assertEqual(self.ttl(lease)[4], [50])

    def test_peer_port(self):
        lease = self.grant(60)[2][0]
        self.put(b"k", lease)

        def post(path, body, method="POST"):
            status, headers, answer = harness.http_request(self.member.peer_url, path, method, body)
            return status, headers["Content-Type"], answer

        status, kind, answer = post("/leases", field(1, lease))
        self.assertEqual((status, kind, fields(answer)), (200, "application/protobuf", {2: [lease], 3: [60]}))
        status, kind, answer = post("/leases/internal", field(1, field(1, lease) + field(2, 1)))
        told = fields(fields(answer)[1][0])
        self.assertEqual((status, told[1], told[2], told[4], told[5]), (200, [b""], [lease], [60], [b"k"]))
        self.assertIn(told[3][0], range(40, 60))
        text = "text/plain; charset=utf-8"
        self.assertEqual(post("/leases", field(1, 4)), (404, text, b"lease not found\n"))
        self.assertEqual(post("/leases/internal", field(1, field(1, 4))), (404, text, b"lease not found\n"))
        self.assertEqual(post("/leases", b"\x08"), (400, text, b"error unmarshalling request\n"))
        self.assertEqual(post("/leases", b"\0" * 65537), (413, text, b"request body too large\n"))
        self.assertEqual(post("/leases/internal", b"", "GET"), (405, text, b"Method Not Allowed\n"))


class Gates(unittest.TestCase):
    """Every gate of leases the other way round: nothing a client sees changes."""

    setUp, connect, call, grant = Leases.setUp, Leases.connect, Leases.call, Leases.grant
    put, exists, ttl, wait_gone = Leases.put, Leases.exists, Leases.ttl, Leases.wait_gone
    test_grant_revoke_list, test_keepalive_stream = Leases.test_grant_revoke_list, Leases.test_keepalive_stream

    def flags(self):
        gates = "LeaseCheckpoint=true,LeaseCheckpointPersist=true,FastLeaseKeepAlive=false,PriorityRequest=true"
        return [f"--feature-gates={gates}", *ELECTION]


if __name__ == "__main__":
    harness.main(AT_A_TIME)
