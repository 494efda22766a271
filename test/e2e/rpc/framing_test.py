#!/usr/bin/env python3
"""Hand-written clients parse each DATA frame, WebSocket frame or HTTP chunk alone, because Go etcd's framing lets them."""

import base64
import functools
import http.client
import json
import socket
import struct
import tempfile
import unittest

import harness
from harness.auth_client import User, text
from harness.certificates import Authority
from harness.raw_grpc import DATA, END_HEADERS, END_STREAM, HEADERS, Connection, call_at_once, call_headers, field, frame, grpc
from harness.tls_client import LOCAL, TlsMember, context_for
from harness.watch_client import PUT, WATCH, Response, create, put_op
from harness.websocket import WebSocket

RANGE, KEEP_ALIVE = "/etcdserverpb.KV/Range", "/etcdserverpb.Lease/LeaseKeepAlive"
WEBSOCKET_TEXT, WEBSOCKET_PING, WEBSOCKET_PONG = 1, 9, 10


def frames_of_stream(connection):
    """(kind, flags, payload) of the HEADERS and DATA frames of stream 1."""
    while True:
        kind, flags, stream, payload = connection.read_frame()
        if stream == 1 and kind in (HEADERS, DATA):
            yield kind, flags, payload


class Framing(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member().start()
        cls.addClassCleanup(cls.member.remove)
        cls.user = User(cls.member)

    def connect(self):
        return socket.create_connection(("127.0.0.1", int(self.member.client_url.rsplit(":", 1)[1])), timeout=30)

    def open_stream(self, path, *messages):
        """Yields the messages of the response, and checks that each DATA frame is exactly one."""
        connection = self.enterContext(Connection(self.member.client_url, window=1 << 30))
        connection.send(frame(HEADERS, END_HEADERS, 1, call_headers(path)), frame(DATA, 0, 1, b"".join(map(grpc, messages))))
        for kind, _, payload in frames_of_stream(connection):
            if kind == DATA:
                self.assertEqual(len(payload), 5 + struct.unpack(">I", payload[1:5])[0])
                yield payload[5:]

    def test_each_data_frame_of_a_watch_is_one_response(self):
        responses = map(Response, self.open_stream(WATCH, *[create(b"w/", b"w0")] * 4))
        self.assertTrue(all(next(responses).created for _ in range(4)))
        self.assertEqual(len(call_at_once(self.member, PUT, [put_op(b"w/%d" % i) for i in range(100)])), 100)
        events = 0
        while events < 400:
            events += len(next(responses).events)

    def test_each_data_frame_of_a_keep_alive_stream_is_one_response(self):
        self.user.call("lease/grant", TTL=600, ID=7)
        responses = self.open_stream(KEEP_ALIVE, *[field(1, 7)] * 20)
        self.assertTrue(all(next(responses).endswith(field(2, 7) + field(3, 600)) for _ in range(20)))

    def test_a_range_that_fits_a_data_frame_is_sent_in_one(self):
        call_at_once(self.member, PUT, [put_op(b"r/%03d" % i) for i in range(500)])
        with Connection(self.member.client_url) as connection:
            by_value = field(5, 1) + field(6, 4)
            connection.start(RANGE, field(1, b"r/") + field(2, b"r0") + by_value)
            payload = next(payload for kind, _, payload in frames_of_stream(connection) if kind == DATA)
        self.assertEqual(payload.count(b"r/"), 500)

    def test_a_long_event_is_one_websocket_frame_that_no_pong_interrupts(self):
        with WebSocket(self.connect(), "/v3/watch") as client:
            client.send(json.dumps({"create_request": {"key": text("long"), "prev_kv": True}}))
            self.assertTrue(client.json()["result"]["created"])
            for value in ("a" * 140_000, "b" * 1_400_000, "c" * 1_400_000):
                self.user.call("kv/put", key=text("long"), value=text(value))
                client.send("ping", opcode=WEBSOCKET_PING)
                frames = dict([client.receive(), client.receive()])
                self.assertEqual(frames[WEBSOCKET_PONG], b"ping")
                (event,) = json.loads(frames[WEBSOCKET_TEXT])["result"]["events"]
                self.assertTrue(event["kv"]["value"] == text(value))

    def first_chunk(self, path, request):
        """Or the whole body, if its length is announced."""
        body = json.dumps(request)
        with self.connect() as connection, connection.makefile("rb") as stream:
            connection.sendall(f"POST /v3/{path} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            stream.readline()
            length = http.client.parse_headers(stream)["Content-Length"]
            return json.loads(stream.read(int(length) if length else int(stream.readline(), 16)))

    def test_a_long_response_of_the_gateway_is_one_chunk(self):
        values = [letter * 600_000 for letter in "bca"]
        for number, value in enumerate(values):
            self.user.call("kv/put", key=text(f"c/{number}"), value=text(value))

        def check(response, expected):
            self.assertTrue([base64.b64decode(pair["value"]).decode() for pair in response["kvs"]] == expected)

        everything = {"key": text("c/"), "range_end": text("c0")}
        by_value = {**everything, "sort_target": "VALUE", "sort_order": "ASCEND"}
        check(self.first_chunk("kv/range", everything), values)
        check(self.first_chunk("kv/range", by_value), sorted(values))
        reads = [{"request_range": everything}, {"request_range": by_value}]
        first, second = self.first_chunk("kv/txn", {"success": reads})["responses"]
        check(first["response_range"], values)
        check(second["response_range"], sorted(values))
        deleted = self.first_chunk("kv/deleterange", {**everything, "prev_kv": True})
        check({"kvs": deleted["prev_kvs"]}, values)

    def test_an_error_is_trailers_only_except_over_tls(self):
        def ends_with_first_block(member, wrap=None):
            with Connection(member.client_url, wrap=wrap) as connection:
                connection.start(RANGE, b"")
                return bool(next(frames_of_stream(connection))[1] & END_STREAM)

        self.assertTrue(ends_with_first_block(self.member))
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        certificate, key = authority.sign("server", "server", LOCAL)
        context = context_for(authority)
        context.set_alpn_protocols(["h2"])
        with TlsMember(f"--cert-file={certificate}", f"--key-file={key}") as member:
            secure = functools.partial(context.wrap_socket, server_hostname="localhost")
            self.assertFalse(ends_with_first_block(member, secure))


if __name__ == "__main__":
    harness.main()
