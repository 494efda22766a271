#!/usr/bin/env python3
"""The JSON gateway's headers: those of a request that change its result, and those that come with a response."""

import json
import socket
import tempfile
import unittest

import harness
from harness.auth_client import enable
from harness.certificates import Authority
from harness.tls_client import LOCAL
from harness.websocket import WebSocket

RANGE = '{"key":"YQ=="}'
WATCH = '{"create_request":{"key":"YQ=="}}'
ANONYMOUS, INVALID = "etcdserver: user name is empty", "etcdserver: invalid auth token"


class Requests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = cls.enterClassContext(harness.Member("--bcrypt-cost=4"))
        cls.token = enable(cls.member).token

    def socket(self, headers, path="/v3/watch"):
        connection = socket.create_connection(self.member.client_url.split("//")[1].split(":"), harness.COMMAND_SECONDS_MAX)
        return WebSocket(connection, path, headers)

    def test_where_a_request_carries_its_token(self):
        token = self.token
        for headers, error in (({"Authorization": token}, None),
                               ({"Grpc-Metadata-Token": token}, None),
                               ({"grpc-metadata-AUTHORIZATION": token}, None),
                               ({"Authorization": "wrong", "Grpc-Metadata-Token": token}, None),
                               ({"Authorization": token, "Grpc-Metadata-Token": "wrong"}, INVALID),
                               ({"Authorization": token, "Grpc-Metadata-Token": "caf\xe9"}, None),
                               ({"Authorization": ""}, INVALID),
                               ({"Token": token}, ANONYMOUS),
                               ({"Cookie": f"token={token}"}, ANONYMOUS)):
            with self.subTest(headers):
                self.assertEqual(json.loads(self.member.get("/v3/kv/range", "POST", RANGE, headers)[2]).get("message"), error)

    def test_a_refused_token_is_named_in_the_challenge(self):
        status, headers, _ = self.member.get("/v3/kv/range", "POST", RANGE, {"Authorization": "wrong"})
        self.assertEqual((status, headers["Www-Authenticate"]), (401, INVALID))

    def test_where_a_web_socket_carries_its_token(self):
        token, protocol = self.token, "Sec-WebSocket-Protocol: "
        for headers, error in (([f"{protocol}Bearer, {token}"], ""),
                               ([f"{protocol}Bearer,{token}"], ""),
                               ([f"Cookie: theme=dark; token={token}; token=wrong"], ""),
                               ([f"Cookie: token={token}", f"{protocol}Bearer, wrong"], ""),
                               (["Cookie: token=wrong", f"{protocol}Bearer, {token}"], INVALID),
                               ([f"Cookie: my_token={token}; tokens={token}"], ANONYMOUS),
                               ([f"{protocol}chat"], INVALID),
                               ([f"Authorization: {token}"], ANONYMOUS),
                               ([f"Grpc-Metadata-Token: {token}"], ANONYMOUS)):
            with self.subTest(headers), self.socket(headers) as client:
                client.send(WATCH)
                self.assertEqual(client.json()["result"].get("cancel_reason", "").split("desc = ")[-1], error)

    def test_a_web_socket_ignores_the_query_and_the_headers_of_a_call(self):
        with self.socket(["Grpc-Timeout: soon", "Grpc-Metadata-Id-Bin: *"], f"/v3/watch?token={self.token}") as client:
            client.send(WATCH)
            self.assertIn(ANONYMOUS, client.json()["result"]["cancel_reason"])

    def test_only_the_bearer_subprotocol_is_confirmed(self):
        for offer, confirmed in (("Bearer, x", [b"Bearer"]), ("bearer, x", []), ("chat", [])):
            with self.subTest(offer), self.socket([f"Sec-WebSocket-Protocol: {offer}"]) as client:
                fields = [line.split(b": ") for line in client.head.split(b"\r\n")[1:]]
                self.assertEqual([value for name, value in fields if name.lower() == b"sec-websocket-protocol"], confirmed)

    def test_the_api_version_of_the_client_is_counted(self):
        self.member.get("/v3/kv/range", "POST", RANGE, {"Grpc-Metadata-Client-Api-Version": "9.8"})
        self.assertIn(b'etcd_server_client_requests_total{client_api_version="9.8",type="unary"} 1\n',
                      self.member.get("/metrics")[2])


class Responses(unittest.TestCase):
    CONTENT_TYPE = [("grpc-metadata-content-type", "application/grpc")]
    TRAILERS = [("grpc-metadata-trailer", name) for name in ("Grpc-Message", "Grpc-Status", "Grpc-Status-Details-Bin")]
    REQUESTS = {"success": ("kv/range", RANGE), "handler's error": ("kv/range", "{}"), "gateway's error": ("kv/range", "x"),
                "stream": ("lease/keepalive", '{"ID":7}'), "empty stream": ("lease/keepalive", "")}

    def grpc_headers(self, member, kind, headers=None):
        path, body = self.REQUESTS[kind]
        connection = harness.http_connection(member.client_url, harness.COMMAND_SECONDS_MAX, member.credentials)
        self.addCleanup(connection.close)
        connection.request("POST", "/v3/" + path, body, headers or {})
        fields = [(name.lower(), value) for name, value in connection.getresponse().getheaders()]
        return sorted(field for field in fields if field[0].startswith(("grpc-", "trailer")))

    def tls_member(self, *flags):
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        pair = authority.sign("server", "", LOCAL)
        return harness.Member(f"--cert-file={pair[0]}", f"--key-file={pair[1]}", *flags,
                              credentials=harness.Credentials(authority.file, pair))

    def test_in_clear_text_only_a_result_has_metadata(self):
        with harness.Member() as member:
            for kind in self.REQUESTS:
                with self.subTest(kind):
                    self.assertEqual(self.grpc_headers(member, kind), self.CONTENT_TYPE * (kind in ("success", "stream")))
            self.assertEqual(self.grpc_headers(member, "gateway's error", {"TE": "trailers"}), [])
            self.assertEqual(self.grpc_headers(member, "handler's error", {"TE": "gzip, Trailers"}),
                             [("trailer", "Grpc-Trailer-Content-Type")])

    def test_over_tls_every_answer_of_a_handler_has_metadata(self):
        with self.tls_member("--cors=http://app.example:80") as member:
            for kind in self.REQUESTS:
                with self.subTest(kind):
                    self.assertEqual(self.grpc_headers(member, kind, {"Origin": "http://app.example:80"}),
                                     [] if kind == "gateway's error" else self.CONTENT_TYPE + self.TRAILERS)


if __name__ == "__main__":
    harness.main()
