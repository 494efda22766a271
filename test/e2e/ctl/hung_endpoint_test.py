#!/usr/bin/env python3
"""Lease renewals of etcdctl and grpc-proxy when one of two endpoints accepts them and never answers."""

import contextlib
import types
import unittest

import harness
from harness.background_ctl import BackgroundCtl
from harness.faulty_relay import Direction, FaultyRelay
from harness.grpc_proxy import Proxy
from harness.raw_grpc import field


@harness.only_ours("Lease renewals of etcdctl")
class HungEndpoint(unittest.TestCase):
    def setUp(self):
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        member = self.stack.enter_context(harness.Member())
        self.lease = member.ctl("lease", "grant", "600").stdout.split()[1]
        self.relays = [self.stack.enter_context(FaultyRelay(member)) for _ in range(2)]
        self.both = types.SimpleNamespace(client_url=",".join(relay.client_url for relay in self.relays))
        self.hung = []
        for relay in self.relays:
            relay.on_request_data = self.hang_the_first_to_get_a_renewal

    def hang_the_first_to_get_a_renewal(self, link, stream, payload):
        if field(1, int(self.lease, 16)) not in payload:
            return
        self.hung.append(link.relay)
        if link.relay is self.hung[0]:
            link.delayed[stream] = Direction(lambda data: None)

    def assert_renewed_through(self, target):
        keeper = BackgroundCtl(target, "--dial-timeout=60s", "lease", "keep-alive", self.lease)
        self.stack.callback(keeper.stop)
        keeper.line("keepalived")
        self.assertEqual(set(self.hung), set(self.relays))

    def test_etcdctl_renews_at_the_other(self):
        self.assert_renewed_through(self.both)

    def test_the_proxy_renews_at_the_other(self):
        # The first response of a connection fills its HPACK table, so it must not be dropped.
        answered = set()
        for relay in self.relays:
            relay.on_response_end = lambda link, stream: answered.add(link.relay)
        proxy = self.stack.enter_context(Proxy(self.both))
        harness.wait_until("both endpoints have answered a probe", lambda: len(answered) == 2)
        self.assert_renewed_through(proxy)


if __name__ == "__main__":
    harness.main(at_a_time=2)
