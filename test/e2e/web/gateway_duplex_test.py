#!/usr/bin/env python3
"""Streams of the JSON gateway whose request stays open: each document is answered as it arrives, over HTTP/1.1 and HTTP/2."""

import base64
import http.client
import json
import socket
import ssl
import tempfile
import unittest

import harness
from harness import certificates, raw_grpc
from harness.raw_grpc import DATA, END_STREAM, frame
from harness.uploader import Uploader

WAIT_SECONDS = 15 * harness.PATIENCE
REFUSALS = "\netcd_server_memory_budget_refused_total"
KEEP_ALIVE, WATCH = "/v3/lease/keepalive", "/v3/watch"


def b64(text):
    return base64.b64encode(text.encode()).decode()


class Http1Stream:
    """One chunked POST."""

    def __init__(self, member, path, headers):
        self.connection = harness.http_connection(member.client_url, WAIT_SECONDS, member.credentials)
        self.connection.putrequest("POST", path)
        for name, value in {"Transfer-Encoding": "chunked", **headers}.items():
            self.connection.putheader(name, value)
        self.connection.endheaders()
        self.socket, self.response = self.connection.sock, None

    def send(self, data):
        self.socket.sendall(b"%x\r\n%s\r\n" % (len(data), data))

    def end(self):
        self.send(b"")

    def line(self):
        self.response = self.response or self.connection.getresponse()
        return self.response.readline()

    def close(self):
        self.connection.close()


class Http2Stream:
    """One POST that obeys the stream's flow control."""

    def __init__(self, member, path, headers):
        def wrap(plain):
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            context.set_alpn_protocols(["h2"])
            return context.wrap_socket(plain)
        self.connection = Uploader(member.client_url, WAIT_SECONDS, wrap if member.credentials else None)
        extra = [(name.lower().encode(), value.encode()) for name, value in headers.items()]
        self.stream = self.connection.begin(raw_grpc.http_headers(b"POST", path, extra), b"", ends=False)

    def is_open(self):
        return self.stream in self.connection.open_streams

    def send(self, data):
        if self.is_open():
            self.connection.unsent[self.stream] = memoryview(data)
            self.connection.send_all()

    def end(self):
        self.connection.send(frame(DATA, END_STREAM, self.stream))

    def line(self):
        received = self.connection.responses
        while b"\n" not in received[self.stream] and self.is_open():
            self.connection.receive()
        line, _, received[self.stream] = received[self.stream].partition(b"\n")
        return line

    def close(self):
        self.connection.close()


class Streams:
    """The tests for each kind of member."""
    member, headers = None, {}

    def post(self, path, body):
        code, _, answer = self.member.get(path, "POST", json.dumps(body), self.headers)
        self.assertEqual(code, 200, answer)
        return json.loads(answer)

    def streams(self, path):
        for kind in (Http1Stream, Http2Stream):
            stream = kind(self.member, path, self.headers)
            self.addCleanup(stream.close)
            yield stream

    def ask(self, stream, document):
        stream.send(json.dumps(document).encode())
        return json.loads(stream.line())["result"]

    def grant(self):
        return self.post("/v3/lease/grant", {"TTL": 600})["ID"]

    def test_each_keep_alive_is_answered_while_the_request_is_open(self):
        for path in (KEEP_ALIVE, "/v3beta/lease/keepalive?x=1"):
            for stream in self.streams(path):
                for lease in (self.grant(), self.grant()):
                    self.assertEqual(self.ask(stream, {"ID": lease})["ID"], lease)
                stream.send(b'\n{"ID":')
                stream.send(lease.encode() + b"}")
                self.assertEqual(json.loads(stream.line())["result"]["TTL"], "600")
                stream.end()
                self.assertEqual(stream.line(), b"")

    def test_watches_are_created_and_cancelled_on_one_request(self):
        for stream in self.streams(WATCH):
            for number, key in enumerate("ab", 1):
                self.assertTrue(self.ask(stream, {"create_request": {"key": b64(key), "watch_id": number}})["created"])
            self.assertTrue(self.ask(stream, {"cancel_request": {"watch_id": 1}})["canceled"])
            stream.send(b"not JSON")  # It ends the requests, but not the watch.
            for key in "ab":
                self.post("/v3/kv/put", {"key": b64(key)})
            self.assertEqual(json.loads(stream.line())["result"]["events"][0]["kv"]["key"], b64("b"))

    def test_a_response_stream_starts_with_the_first_document(self):
        self.post("/v3/election/campaign", {"name": b64("vote"), "lease": self.grant(), "value": b64("me")})
        for stream in self.streams("/v3/election/observe"):
            self.assertEqual(self.ask(stream, {"name": b64("vote")})["kv"]["value"], b64("me"))
        for stream in self.streams("/v3/maintenance/snapshot"):
            self.assertIn("blob", self.ask(stream, {}))

    def test_a_timeout_ends_a_watch(self):
        self.headers = {**self.headers, "Grpc-Timeout": "300m"}
        for stream in self.streams(WATCH):
            stream.send(json.dumps({"create_request": {"key": b64("idle")}}).encode())
            while "error" not in (answer := json.loads(stream.line())):
                pass
            self.assertEqual(answer["error"]["message"], "context deadline exceeded")

    def test_a_malformed_timeout_is_refused(self):
        self.headers = {**self.headers, "Grpc-Timeout": "soon"}
        for stream in self.streams(WATCH):
            self.assertIn(b"invalid grpc-timeout: soon", stream.line())

    def test_a_request_may_be_longer_than_the_limit_for_a_body(self):
        lease = self.grant()
        for stream in self.streams(KEEP_ALIVE):
            for _ in range(12):
                stream.send(b" " * 200000)
                self.assertEqual(self.ask(stream, {"ID": lease})["ID"], lease)

    def test_a_document_over_the_limit_is_refused(self):
        for stream in self.streams(WATCH):
            stream.send(b'{"create_request":{"key":"' + b"A" * 2200000)
            self.assertIn("the JSON document is larger than", json.loads(stream.line())["error"]["message"])


SMALL_REQUESTS = "--max-request-bytes=4096"  # a body may then have 2,113,536 bytes


class Plain(Streams, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = cls.enterClassContext(harness.Member(SMALL_REQUESTS))

    def connect(self):
        host, port = self.member.client_url[7:].split(":")
        return self.enterContext(socket.create_connection((host, int(port)), WAIT_SECONDS))

    def test_a_connection_is_reused_after_a_response_that_came_before_the_body(self):
        connection = self.connect()
        for _ in range(2):
            connection.sendall(b"POST /v3/watch HTTP/1.1\r\nHost: x\r\nGrpc-Timeout: x\r\nContent-Length: 2\r\n\r\n")
            response = http.client.HTTPResponse(connection)
            response.begin()
            self.assertIn(b"invalid grpc-timeout", response.read())
            connection.sendall(b"{}")

    def test_a_malformed_chunk_is_refused(self):
        connection = self.connect()
        connection.sendall(b"POST /v3/watch HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n")
        self.assertTrue(connection.recv(4096).startswith(b"HTTP/1.1 400"))

    def test_the_watches_of_a_client_that_left_end(self):
        def watchers():
            return [line for line in self.member.get("/metrics")[2].decode().splitlines()
                    if line.startswith("etcd_debugging_mvcc_watcher_total")][0].split()[1]
        for stream in self.streams(WATCH):
            self.ask(stream, {"create_request": {"key": b64("left")}})
            self.assertNotEqual(watchers(), "0")
            stream.close()
            harness.wait_until("no watcher", lambda: watchers() == "0")


class WithTlsAuthAndThreads(Streams, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        authority = certificates.Authority(cls.enterClassContext(tempfile.TemporaryDirectory()))
        pair = authority.sign("server", "server", "IP:127.0.0.1")
        flags = [f"--cert-file={pair[0]}", f"--key-file={pair[1]}", "--bcrypt-cost=4", SMALL_REQUESTS]
        cls.member = cls.enterClassContext(harness.Member(*flags, *["--net-threads=2"] * harness.differs("Network threads"),
                                                          credentials=harness.Credentials(authority.file, pair)))
        for command in ("user add root:secret", "role add root", "user grant-role root root", "auth enable"):
            cls.member.ctl(*command.split())
        login = cls.member.get("/v3/auth/authenticate", "POST", json.dumps({"name": "root", "password": "secret"}))
        cls.headers = {"Authorization": json.loads(login[2])["token"]}

    def test_a_token_may_be_sent_as_metadata(self):
        self.headers = {"Grpc-Metadata-Token": self.headers["Authorization"]}
        for stream in self.streams(WATCH):
            self.assertNotIn("cancel_reason", self.ask(stream, {"create_request": {"key": b64("a")}}))

    def test_a_watch_without_a_token_is_refused(self):
        self.headers = {}
        for stream in self.streams(WATCH):
            self.assertIn("user name is empty", self.ask(stream, {"create_request": {"key": b64("a")}})["cancel_reason"])


class Resources(unittest.TestCase):
    def test_a_client_that_reads_only_after_sending_everything_is_served(self):
        with harness.Member() as member:
            stream = Http1Stream(member, WATCH, {})
            self.addCleanup(stream.close)
            for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
                stream.socket.setsockopt(socket.SOL_SOCKET, option, 65536)
            for _ in range(8):
                member.ctl("put", "large", stdin="v" * 1000000)
            stream.send(json.dumps({"create_request": {"key": b64("large"), "start_revision": 1}}).encode())
            harness.wait_until("events that wait", lambda: len(stream.socket.recv(65536, socket.MSG_PEEK)) > 10000)
            stream.send(b" " * 7000000 + json.dumps({"create_request": {"key": b64("k"), "watch_id": 7}}).encode())
            stream.end()
            while json.loads(stream.line())["result"].get("watch_id") != "7":
                pass

    def test_unfinished_documents_count_against_the_memory_budget(self):
        for kind in (Http1Stream, Http2Stream):
            with harness.Member("--memory-budget-bytes=67108864") as member:
                # Five of them can fit into the 32 MiB for requests, and each network thread lets one more go on.
                for _ in range(6 + max(int(harness.net_threads()), 2)):
                    stream = kind(member, WATCH, {})
                    self.addCleanup(stream.close)
                    try:
                        stream.send(b'{"create_request":{"key":"' + b"A" * 6000000)
                    except ConnectionError:
                        pass  # refused
                harness.wait_until("a refusal", lambda: REFUSALS + " 0" not in member.get("/metrics")[2].decode())
                self.assertIn(REFUSALS, member.get("/metrics")[2].decode())

    def test_a_member_stops_while_requests_are_open(self):
        with harness.Member() as member:
            for kind in (Http1Stream, Http2Stream):
                stream = kind(member, WATCH, {})
                self.addCleanup(stream.close)
                stream.send(json.dumps({"create_request": {"key": b64("k")}}).encode())
                self.assertIn(b"created", stream.line())
            member.stop()
            self.assertIn("closed etcd server", member.log.text())


if __name__ == "__main__":
    harness.main(only_ours="Requests of a gateway stream")
