#!/usr/bin/env python3
"""What each kind of client sees of its open watch when authentication, passwords or permissions change."""

import itertools
import json
import socket
import unittest
from urllib.parse import urlsplit

import harness
from harness import watch_client
from harness.auth_client import User, enable, text
from harness.background_ctl import Running
from harness.grpc_proxy import Proxy
from harness.websocket import WebSocket

CLOSE_FRAME = 8


# Each of these watches the key "k". It yields the messages as text, and returns when the stream ends.

def grpc_messages(url, token):
    with watch_client.Watch(url, watch_client.create(b"k"), extra=[(b"token", token.encode())]) as watch:
        while response := watch.next():
            yield repr(response)
        assert watch.trailers is not None, "the stream is silent but open"


def http_messages(url, *request):
    connection = harness.http_connection(url, 20, None)
    try:
        connection.request(*request)
        yield from map(bytes.decode, connection.getresponse())
    finally:
        connection.close()


def websocket_messages(url, token, request):
    connection = socket.create_connection(("127.0.0.1", urlsplit(url).port), 20)
    with WebSocket(connection, "/v3/watch", [f"Sec-WebSocket-Protocol: Bearer, {token}"]) as stream:
        stream.send(request)
        while (stream.data or connection.recv(1, socket.MSG_PEEK)) and (frame := stream.receive())[0] != CLOSE_FRAME:
            yield frame[1].decode()


def has_value(message, value):
    return value in message or text(value) in message


class SimpleTokens(unittest.TestCase):
    def token_flags(self):
        return []

    def setUp(self):
        self.member = harness.Member("--bcrypt-cost=4")
        self.addCleanup(self.member.remove)
        self.member.flags += self.token_flags()
        self.root = enable(self.member.start())
        self.root.call("auth/role/add", name="reader")
        self.root.grant("reader", "READ", "k")
        self.root.add_user("ann", "reader")
        self.root.put("k", "initial")
        self.ann = User(self.member, "ann", "ann")
        self.proxy = self.enterContext(Proxy(self.member))

    def open_streams(self):
        """Clients that neither log in again nor resume."""
        url, token, request = self.member.client_url, self.ann.token, json.dumps({"create_request": {"key": text("k")}})
        streams = {"gRPC": grpc_messages(url, token), "proxy": grpc_messages(self.proxy.url, token),
                   "gateway": http_messages(url, "POST", "/v3/watch", request, self.ann.headers()),
                   "REST": http_messages(url, "GET", "/kv/k?watch", None, {"Authorization": f"Bearer {token}"}),
                   "WebSocket": websocket_messages(url, token, request)}
        for stream in streams.values():
            self.addCleanup(stream.close)
            next(stream)
        return streams

    def start_commands(self):
        commands = [self.enterContext(Running(target, "--user=ann:ann", "watch", "k", "--rev=1"))
                    for target in (self.member, self.proxy)]
        for command in commands:
            command.expect("initial")
        return commands

    def check_delivery(self, value, streams, commands):
        self.root.put("k", value)
        for kind, stream in streams.items():
            self.assertTrue(any(has_value(message, value) for message in stream), kind)
        for command in commands:
            command.expect(value)

    def check_end(self, streams, commands):
        self.root.put("k", "secret")
        for kind, stream in streams.items():
            self.assertFalse(has_value("".join(stream), "secret"), kind)
        for command in commands:
            command.expect("watch is canceled by the server")
            self.assertNotIn("secret", command.output.text())

    def test_repeated_provisioning_keeps_watches_and_a_new_password_ends_them(self):
        clients = self.open_streams(), self.start_commands()
        for value in ("first", "second"):
            self.root.call("auth/enable")
            self.root.call("auth/user/changepw", name="ann", password="ann")
            self.check_delivery(value, *clients)
        self.assertIsNotNone(self.ann.refusal("kv/range", key=text("k")), "the token is revoked, as in Go etcd")
        self.root.call("auth/disable")
        User(self.member).call("auth/enable")
        self.root.log_in()
        self.check_delivery("third", *clients)
        self.root.call("auth/user/changepw", name="ann", password="new")
        self.check_end(*clients)

    def test_a_client_with_a_password_resumes_when_authentication_is_turned_on(self):
        self.root.call("auth/disable")
        commands = self.start_commands()
        anonymous = self.enterContext(Running(self.member, "watch", "k", "--rev=1"))
        anonymous.expect("initial")
        User(self.member).call("auth/enable")
        self.root.log_in()
        self.check_delivery("later", {}, commands)
        self.check_end({}, [anonymous])

    def test_a_revocation_ends_only_the_watches_that_it_affects(self):
        self.root.grant("reader", "READ", "other")
        clients = self.open_streams(), self.start_commands()
        requests, login = (watch_client.create(b"k"), watch_client.create(b"other")), [(b"token", self.ann.token.encode())]
        pairs = [self.enterContext(watch_client.Watch(url, *requests, extra=login))
                 for url in (self.member.client_url, self.proxy.url)]
        for pair in pairs:
            self.assertTrue(pair.next().created and pair.next().created)
        self.root.revoke("reader", "k")
        self.check_end(*clients)
        for pair in pairs:
            self.assertIn("permission denied", pair.next().reason)
        self.root.put("other")
        for pair in pairs:
            self.assertEqual(len(pair.next().events), 1)

    def test_a_revocation_finds_its_watch_among_the_others_of_a_stream(self):
        ranges = [(b"a", b""), (b"a\0", b"c"), (b"c", b""), (b"c\0", b"\0")]
        self.root.revoke("reader", "k")
        for order in itertools.permutations(ranges, 3):
            for key, end in ranges:
                self.root.grant("reader", "READ", key.decode(), end.decode())
            requests = [watch_client.create(key, end) for key, end in order]
            with watch_client.Watch(self.member.client_url, *requests, extra=[(b"token", self.ann.token.encode())]) as watch:
                ids = [watch.next().id for _ in order]
                self.root.revoke("reader", *(bound.decode() for bound in order[1]))
                cancelled = watch.next()
                self.assertEqual(cancelled.id, ids[1], order)
                self.assertIn("permission denied", cancelled.reason)


class Jwt(SimpleTokens):
    def token_flags(self):
        key = self.member.root / "jwt.key"
        key.write_text("k" * 32)
        return [f"--auth-token=jwt,sign-method=HS256,priv-key={key},ttl=10m"]


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Open watches")
