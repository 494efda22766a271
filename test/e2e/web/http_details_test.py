#!/usr/bin/env python3
"""Details of Go etcd's HTTP that browsers and hand-written clients meet: CORS, letter case, and how connections end."""

import contextlib
import functools
import json
import socket
import tempfile
import unittest

import harness
from harness.certificates import Authority
from harness.raw_grpc import ACK, GOAWAY, PING, Connection, field, frame
from harness.tls_client import LOCAL
from harness.websocket import WebSocket

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
FOREIGN = {"Origin": "http://example.com"}
RANGE = '{"key":"YQ=="}'


class Clear(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = cls.enterClassContext(harness.Member())

    def connect(self):
        return socket.create_connection(self.member.client_url.split("//")[1].split(":"), harness.COMMAND_SECONDS_MAX)

    def test_any_method_reaches_the_route(self):
        status, _, body = self.member.get("/v3/kv/range", "post", RANGE)
        self.assertEqual((status, json.loads(body)["code"]), (501, 12))
        self.assertEqual(self.member.get("/version", "get")[0], 405)

    def test_an_unknown_transfer_coding_is_not_implemented(self):
        status, _, body = self.member.get("/v3/kv/range", "POST", RANGE,
                                          {"Transfer-Encoding": "identity", "Content-Length": str(len(RANGE))})
        self.assertEqual((status, body), (501, b"Unsupported transfer encoding"))

    def test_a_bad_escape_ends_the_connection(self):
        status, headers, _ = self.member.get("/health%zz")
        self.assertEqual((status, headers.get("Connection")), (400, "close"))

    def test_a_refused_upgrade_leaves_the_connection_open(self):
        with contextlib.closing(harness.http_connection(self.member.client_url, harness.COMMAND_SECONDS_MAX)) as connection:
            connection.request("GET", "/v3/watch",
                               headers={"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "8"})
            refusal = connection.getresponse()
            self.assertEqual((refusal.status, refusal.will_close, refusal.read()), (400, False, b"Bad Request\n"))
            connection.request("GET", "/version")
            self.assertEqual(connection.getresponse().status, 200)

    def test_a_websocket_stream_ends_without_a_close_frame(self):
        with WebSocket(self.connect(), "/v3/nothing") as client:
            self.assertEqual(client.json()["code"], 5)
            self.assertRaisesRegex(AssertionError, "closed", client.receive)
        with WebSocket(self.connect(), "/v3/lease/keepalive") as client:
            client.send('{"ID":7}')
            self.assertEqual(client.json()["result"]["ID"], "7")
            client.send("x")
            self.assertRaisesRegex(AssertionError, "closed", client.receive)


class Tls(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        authority = Authority(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        pair = authority.sign("server", "", LOCAL)
        cls.trust = staticmethod(functools.partial(harness.Credentials, authority.file, pair))
        cls.member = cls.enterClassContext(
            harness.Member(f"--cert-file={pair[0]}", f"--key-file={pair[1]}", credentials=cls.trust()))

    def connect(self):
        context = self.trust().context
        context.set_alpn_protocols(["h2"])
        return Connection(self.member.client_url, wrap=functools.partial(context.wrap_socket, server_hostname="localhost"))

    def test_the_gateway_relays_cors_headers(self):
        _, headers, _ = self.member.get("/v3/kv/range", "POST", RANGE)
        self.assertEqual(headers.get("Grpc-Metadata-Access-Control-Allow-Origin"), "*")

    def test_a_gateway_error_has_no_trailer(self):
        status, headers, _ = self.member.get("/v3/kv/range", "POST", "{}", {"TE": "trailers"})
        self.assertEqual((status, headers.get("Transfer-Encoding"), headers.get("Trailer")), (400, "chunked", None))

    def test_frequent_pings_do_not_end_the_connection(self):
        with self.connect() as connection:
            for _ in range(10):
                connection.send(frame(PING, 0, 0, bytes(8)))
                while (got := connection.read_frame()[:2]) != (PING, ACK):
                    self.assertNotEqual(got[0], GOAWAY)
            self.assertTrue(connection.call("/etcdserverpb.KV/Range", field(1, b"a")))


class V2(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = cls.enterClassContext(harness.Member("--enable-v2", "--cors=*", program=harness.server_with_v2()))

    def test_pages_of_all_origins_may_use_it(self):
        for method, expected in (("OPTIONS", 200), ("PUT", 201), ("GET", 200)):
            status, headers, _ = self.member.get("/v2/keys/shared", method, headers=FOREIGN)
            self.assertEqual((status, headers.get("Access-Control-Allow-Origin")), (expected, "*"))

    @harness.only_ours("Removed features")
    def test_other_origins_get_no_discovery_token(self):
        with harness.Member("--enable-v2") as member:
            self.assertEqual(member.get("/new", headers=FOREIGN)[0], 403)

    def test_media_types_in_capitals(self):
        _, _, body = self.member.get("/v2/keys/capitals", "PUT", "value=v",
                                     {"Content-Type": "Application/X-WWW-Form-Urlencoded; charset=UTF-8"})
        self.assertEqual(json.loads(body)["node"]["value"], "v")
        status, _, body = self.member.get("/v2/members/1", "PUT", '{"peerURLs":["http://127.0.0.1:1"]}',
                                          {"Content-Type": "Application/JSON; charset=UTF-8"})
        self.assertEqual((status, body), (404, b'{"message":"No such member: 1"}'))

    def test_only_successes_have_raft_headers(self):
        self.assertIn("X-Raft-Index", self.member.get("/v2/keys/")[1])
        self.assertNotIn("X-Raft-Index", self.member.get("/v2/keys/none")[1])

    def test_a_deletion_always_returns_its_nodes(self):
        self.member.get("/v2/keys/deleted", "PUT", "value=v", FORM)
        _, _, body = self.member.get("/v2/keys/deleted?noValueOnSuccess=true", "DELETE")
        self.assertEqual(json.loads(body)["prevNode"]["value"], "v")


if __name__ == "__main__":
    harness.main()
