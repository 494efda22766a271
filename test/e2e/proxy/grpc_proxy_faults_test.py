#!/usr/bin/env python3
"""etcd grpc-proxy when its connection to the member ends or is delayed."""

import unittest

import harness
from harness.faulty_relay import FaultyRelay
from harness.grpc_proxy import Proxy
from harness.raw_grpc import Connection, call_at_once, field
from harness.watch_client import PUT, put_op

RANGE = "/etcdserverpb.KV/Range"


class Connections(unittest.TestCase):
    def test_a_load_balancer_that_limits_the_requests_of_a_connection(self):
        with harness.Member() as member, FaultyRelay(member, requests_max=20) as relay, Proxy(relay) as proxy:
            self.assertEqual(len(call_at_once(proxy, RANGE, [field(1, b"k")] * 300)), 300)

    def test_a_call_waits_for_the_member_unless_its_client_has_gone(self):
        with harness.Member() as member, Proxy(member) as proxy, Connection(proxy.url, seconds=60) as patient:
            member.kill()
            harness.wait_until("the proxy notices", lambda: proxy.get("/health")[0] == 503)
            with Connection(proxy.url) as impatient:
                impatient.start(PUT, put_op(b"abandoned"))
                proxy.get("/version")  # The proxy has one thread, so it has begun the put.
            stream = patient.start(PUT, put_op(b"awaited"), [(b"grpc-timeout", b"60S")])
            proxy.get("/version")
            member.start()
            self.assertTrue(patient.finish(stream))
            self.assertEqual(member.ctl("get", "a", "--prefix", "--keys-only").stdout.split(), ["awaited"])

    def test_a_read_is_repeated_when_its_connection_breaks(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay) as proxy:
            member.ctl("put", "interrupted", "value")
            relay.delay_request(b"interrupted")
            with Connection(proxy.url) as connection:
                self.assertIn(b"value", connection.call(RANGE, field(1, b"interrupted")))


if __name__ == "__main__":
    harness.main(at_a_time=3)
