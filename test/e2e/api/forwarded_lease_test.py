#!/usr/bin/env python3
"""Keep-alives that a distant follower forwards to the leader, and keep-alives that wait in the sockets of a frozen member."""

import contextlib
import time
import unittest

import harness
from harness.auth_client import User, text
from harness.lease_client import KeepAlive
from harness.zones import ZoneCluster

ROUND_TRIP_MS = 20
LEASES = range(1, 10)


def renewals_in(requests):
    """The ids, all below 128, of the forwarded renewals among the bytes that the relay has seen."""
    return {data[-1] for data in requests if data[-2:-1] == b"\x08" and (len(data) == 2 or b"POST /leases " in data)}


class ForwardedLeases(unittest.TestCase):
    def start(self):
        """Returns a cluster with LEASES, and a follower."""
        cluster = self.enterContext(ZoneCluster(ROUND_TRIP_MS, harness.STEADY_5S, "--bcrypt-cost=4"))
        follower = cluster.followers()[0]
        for lease in LEASES:
            User(follower).call("lease/grant", ID=lease, TTL=100 + lease)
        return cluster, follower

    def open_stream(self, member, metadata=()):
        return self.enterContext(contextlib.closing(KeepAlive(member.client_url, metadata)))

    @harness.only_ours("Renewals of one keep-alive stream")
    def test_the_renewals_of_a_stream_are_concurrent_and_answered_in_order(self):
        cluster, follower = self.start()
        stream, seen = self.open_stream(follower), []
        # No renewal reaches the leader until all are in flight. The follower then retries them.
        cluster.relay.on_request_bytes = lambda data: seen.append(data) or not renewals_in([data])
        stream.send(404, *LEASES, end=True)
        harness.wait_until("all renewals are forwarded", lambda: renewals_in(seen) >= set(LEASES))
        cluster.relay.on_request_bytes = lambda data: True
        self.assertEqual([stream.read()[:2] for _ in range(10)], [(404, 0)] + [(lease, 100 + lease) for lease in LEASES])
        self.assertIsNone(stream.read())

    def test_renewals_reuse_their_connection(self):
        cluster, follower = self.start()
        stream, before = self.open_stream(follower), cluster.relay.accepted
        for _ in range(50):
            stream.send(1)
            self.assertEqual(stream.read()[:2], (1, 101))
        self.assertLess(cluster.relay.accepted - before, 25)  # The members' own requests may open a few.

    def test_a_refused_renewal_ends_the_stream_after_the_earlier_responses(self):
        _, follower = self.start()
        root = User(follower)
        root.call("auth/role/add", name="writer")
        root.grant("writer", "WRITE", "a", "b")
        root.add_user("root", "root")
        root.add_user("ann", "writer")
        root.call("kv/put", key=text("a"), lease=1)
        root.call("kv/put", key=text("secret"), lease=3)
        root.call("auth/enable")
        stream = self.open_stream(follower, [(b"token", User(follower, "ann", "ann").token.encode())])
        stream.send(1, 2, 3, 4)
        self.assertEqual([stream.read()[:2] for _ in range(2)], [(1, 101), (2, 102)])
        self.assertIsNone(stream.read())

    @harness.only_ours("The leader is frozen")
    def test_a_frozen_member_serves_the_keep_alives_that_waited(self):
        member = self.enterContext(harness.Member())
        stream = self.open_stream(member)
        User(member).call("lease/grant", ID=1, TTL=3)
        member.pause()
        stream.send(1)
        time.sleep(3.5)
        member.resume()
        self.assertEqual(stream.read()[:2], (1, 3))


if __name__ == "__main__":
    harness.main(at_a_time=3)
