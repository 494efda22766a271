#!/usr/bin/env python3
"""The memory budget holds for every call that can return much, through every front end, while the clients do not read.

Each row opens readers that would hold several budgets if their responses were built in advance, and compares the growth of the
member's anonymous memory with the budget and with the metrics. Then one of the readers goes on and must get everything."""

import contextlib
import http.client
import json
import os
import re
import socket
import subprocess
import unittest

import harness
from harness.raw_grpc import DATA, END_HEADERS, END_STREAM, HEADERS, Connection, call_headers, field, frame, grpc, http_headers
from harness.stalled_clients import MB, metric, open_window, put_values, text, wait_for_headers

BUDGET = 64 * MB
UNREPORTED_MAX = 40 * MB  # calls, connections, the store's caches, and what the allocator keeps
VALUES = 12  # of 1 MB
KV = "/etcdserverpb.KV/"
OPEN_READS = "etcd_mvcc_db_open_read_transactions"
ALL, ONE = field(1, b"k") + field(2, b"l"), field(1, b"k00003")
ALL_JSON = {"key": text(b"k"), "range_end": text(b"l")}


def anonymous_bytes(process):
    with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
        return 1024 * int(re.search(r"RssAnon:\s+(\d+)", status.read())[1])


def reported_bytes(member):
    page = member.get("/metrics")[2].decode()
    return sum(map(float, re.findall(r"^etcd_server_memory_budget_used_bytes\S+ (\S+)$", page, re.M)))


class Http2Readers:
    """Streams that have received the beginning of their responses, or all of a short first message, and read no further."""

    def __init__(self, url, headers, body, connections=8, streams=32, ends=True):
        self.connections = [Connection(url, window=1000, seconds=300) for _ in range(connections)]
        self.streams, flags = range(1, 2 * streams, 2), END_STREAM if ends else 0
        for connection in self.connections:
            open_window(connection, 0)
            connection.send(*(frame(HEADERS, END_HEADERS, stream, headers) + frame(DATA, flags, stream, body)
                              for stream in self.streams))

    def wait_until_begun(self):
        for connection in self.connections[1:]:
            wait_for_headers(connection, len(self.streams))

    def read_one(self, size):
        """How much one stream receives once it reads, up to `size`."""
        connection, received = self.connections[0], 0
        open_window(connection, 1)
        while received < size:
            kind, flags, stream, payload = connection.read_frame()
            received += len(payload) if (kind, stream) == (DATA, 1) else 0
            if stream == 1 and kind in (DATA, HEADERS) and flags & END_STREAM:
                break
        return received

    def close(self):
        for connection in self.connections:
            connection.close()


def grpc_readers(url, path, request, **options):
    return Http2Readers(url, call_headers(path), grpc(request), **options)


class Http1Readers:
    """Connections whose kernel buffers are small, so that their responses stay in the member."""

    def __init__(self, url, request, connections=16):
        host, port = url.split("//")[1].split(":")
        self.sockets = [socket.socket() for _ in range(connections)]
        for one in self.sockets:
            one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
            one.settimeout(300)
            one.connect((host, int(port)))
            one.sendall(request)

    def wait_until_begun(self, marker=b"HTTP/1.1"):
        for one in self.sockets:
            harness.wait_until("the response has begun", lambda: marker in one.recv(8192, socket.MSG_PEEK), 300)

    def read_one(self, size):
        received = 0
        while received < size and (piece := self.sockets[0].recv(1 << 20)):
            received += len(piece)
        return received

    def close(self):
        for one in self.sockets:
            one.close()


def http_request(method, path, document=None):
    body = json.dumps(document).encode() if document else b""
    return f"{method} {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


def websocket_request(path, document):
    body = json.dumps(document).encode()
    assert len(body) < 126
    return (f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
            f"Sec-WebSocket-Key: {text(b'k' * 16)}\r\n\r\n").encode() + bytes([0x81, 0x80 | len(body), 0, 0, 0, 0]) + body


def read_websocket_message(stream):
    message, first = b"", 0
    while not first & 0x80:
        first, size = stream.read(2)
        if size >= 126:
            size = int.from_bytes(stream.read(2 if size == 126 else 8), "big")
        message += stream.read(size)
    return message


@unittest.skipUnless(harness.is_ours(), "etcd has no memory budget")
class MemoryBudget(unittest.TestCase):
    def start(self, *flags):
        self.member = self.enterContext(harness.Member(f"--memory-budget-bytes={BUDGET}", *flags))
        self.url = self.member.client_url
        self.values = put_values(self.member, b"k", VALUES, MB)

    def start_proxy(self):
        address = f"127.0.0.1:{harness.free_port()}"
        proxy = subprocess.Popen([harness.SERVER, "grpc-proxy", "start", f"--endpoints={self.url}", f"--listen-addr={address}",
                                  f"--data-dir={self.member.root / 'proxy'}"],
                                 stderr=subprocess.DEVNULL, env=harness.clean_environment())
        self.addCleanup(proxy.wait)
        self.addCleanup(proxy.kill)
        harness.wait_until("the proxy serves", lambda: harness.ctl("get", "x", endpoint=address, check=False).returncode == 0)
        return f"http://{address}"

    @contextlib.contextmanager
    def bounded(self, name):
        """Yields a function to call while readers are stalled."""
        before = anonymous_bytes(self.member.process)

        def check():
            # This also takes some turns of the member's loop, in which the stalled responses get as far as they can.
            self.assertEqual(self.member.get("/v3/kv/range", "POST", json.dumps(dict(ALL_JSON, limit=2)))[0], 200)
            growth, reported = anonymous_bytes(self.member.process) - before, reported_bytes(self.member)
            print(f"{name}: grew by {growth // MB} MB, reported {reported / MB:.1f} MB", flush=True)
            if not harness.SANITIZED:
                self.assertLess(growth, 2 * BUDGET)
            if not harness.SANITIZED and name != "gRPC snapshot":  # Downloads are limited by their number, and not counted.
                self.assertLess(growth, reported + UNREPORTED_MAX)

        with self.subTest(name):
            yield check
            harness.wait_until("the memory is returned", lambda: reported_bytes(self.member) < MB, 120)

    def check_rows(self, rows):
        for name, size, open_readers in rows:
            with self.bounded(name) as check, contextlib.closing(open_readers()) as readers:
                readers.wait_until_begun()
                check()
                self.assertGreaterEqual(readers.read_one(size), size)

    def test_reads(self):
        self.start("--net-threads=2", "--enable-v2", f"--audit-log-outputs={os.devnull}")
        url, proxy, everything = self.url, self.start_proxy(), VALUES * MB
        form = {"Content-Type": "application/x-www-form-urlencoded"}
        self.assertEqual(self.member.get("/v2/keys/big", "PUT", "value=" + "v" * MB, form)[0], 201)
        read_in_txn, write_in_txn = field(2, field(1, ALL)), field(2, field(2, field(1, b"w")))
        txn_json = {"success": [{"request_range": ALL_JSON}]}
        self.check_rows((
            ("gRPC get", MB, lambda: grpc_readers(url, KV + "Range", ONE, connections=2, streams=750)),
            ("gRPC range", everything, lambda: grpc_readers(url, KV + "Range", ALL)),
            ("gRPC sorted range", everything, lambda: grpc_readers(url, KV + "Range", ALL + field(5, 2) + field(6, 3))),
            ("gRPC RangeStream", everything, lambda: grpc_readers(url, KV + "RangeStream", ALL)),
            ("gRPC get in a txn", MB, lambda: grpc_readers(url, KV + "Txn", field(2, field(1, ONE)))),
            ("gRPC range in a txn", everything, lambda: grpc_readers(url, KV + "Txn", read_in_txn)),
            ("gRPC get in a write", MB, lambda: grpc_readers(url, KV + "Txn", write_in_txn + field(2, field(1, ONE)))),
            ("gRPC range in a write", everything, lambda: grpc_readers(url, KV + "Txn", write_in_txn + read_in_txn)),
            ("gRPC snapshot", everything,
             lambda: grpc_readers(url, "/etcdserverpb.Maintenance/Snapshot", b"", connections=2, streams=4)),
            ("gateway get over HTTP/2", MB, lambda: Http2Readers(url, http_headers(b"POST", "/v3/kv/range"),
                                                                 json.dumps({"key": text(b"k00003")}).encode())),
            ("gateway range", everything, lambda: Http1Readers(url, http_request("POST", "/v3/kv/range", ALL_JSON))),
            ("gateway txn", everything, lambda: Http1Readers(url, http_request("POST", "/v3/kv/txn", txn_json))),
            ("WebSocket range", everything, lambda: Http1Readers(url, websocket_request("/v3/kv/range", ALL_JSON))),
            ("REST list", everything, lambda: Http1Readers(url, http_request("GET", "/kv/k?prefix"))),
            ("REST get", MB, lambda: Http1Readers(url, http_request("GET", "/kv/k00003"))),
            ("v2 get", MB, lambda: Http1Readers(url, http_request("GET", "/v2/keys/big"))),
            ("proxy range", everything, lambda: grpc_readers(proxy, KV + "Range", ALL, connections=2, streams=3)),
        ))

    def test_rest_values_of_one_connection_wait_until_it_reads(self):
        self.start()
        count = 300
        with self.bounded("REST gets over HTTP/2") as check, contextlib.closing(
                Http2Readers(self.url, http_headers(b"GET", "/kv/k00003"), b"", connections=1, streams=count)) as readers:
            harness.wait_until("the others wait", lambda: metric(self.member, OPEN_READS) > count - 20)
            check()
            self.assertEqual(readers.read_one(MB), MB)

    def test_a_large_revision_reaches_stalled_watchers_of_every_front_end(self):
        self.start()
        create = {"create_request": dict(ALL_JSON, prev_kv=True)}
        with self.bounded("watches") as check, contextlib.ExitStack() as stack:
            by_grpc, by_gateway, by_websocket, by_rest = (stack.enter_context(contextlib.closing(readers)) for readers in (
                grpc_readers(self.url, "/etcdserverpb.Watch/Watch", field(1, ALL + field(6, 1)), streams=2, ends=False),
                Http1Readers(self.url, http_request("POST", "/v3/watch", create), 10),
                Http1Readers(self.url, websocket_request("/v3/watch", create), 10),
                Http1Readers(self.url, http_request("GET", "/kv/k?prefix&watch"), 2)))
            harness.wait_until("all watch", lambda: metric(self.member, "etcd_debugging_mvcc_watcher_total") == 38)
            self.member.ctl("del", "k", "--prefix")
            for readers in by_gateway, by_websocket:
                readers.wait_until_begun(b'"prev_kv"')
            check()
            self.assertGreaterEqual(by_grpc.read_one(VALUES * MB), VALUES * MB)
            by_rest.wait_until_begun(b"k%05d" % (VALUES - 1))

            chunks, frames = (stack.enter_context(one.sockets[0].makefile("rb")) for one in (by_gateway, by_websocket))
            for stream in chunks, frames:
                stream.readline()
                http.client.parse_headers(stream)
            for _ in "created", "events":  # Clients rely on one document per HTTP chunk.
                documents = chunks.read(int(chunks.readline(), 16) + 2), read_websocket_message(frames)
            for document in documents:
                previous = [event["prev_kv"]["value"] for event in json.loads(document)["result"]["events"]]
                self.assertTrue(previous == list(map(text, self.values)))

    def test_a_long_response_of_rest_events_has_one_id_per_revision(self):
        self.member = self.enterContext(harness.Member())
        puts = [{"request_put": {"key": text(b"k%d" % i), "value": text(b"%d" % i * 100_000)}} for i in range(5)]
        self.assertEqual(self.member.get("/v3/kv/txn", "POST", json.dumps({"success": puts}))[0], 200)
        with contextlib.closing(harness.http_connection(self.member.client_url, 120)) as connection:
            connection.request("GET", "/kv/k?prefix&watch&rev=1")
            response, lines = connection.getresponse(), []
            while sum(line.startswith(b"data:") for line in lines) < 5:
                lines.append(response.readline())
        self.assertEqual([line[:3] for line in lines if line[:3] in (b"id:", b"dat")], [b"dat"] * 4 + [b"id:", b"dat"])
        self.assertEqual([json.loads(line[5:])["value"] for line in lines if line.startswith(b"data:")],
                         [str(i) * 100_000 for i in range(5)])

    def test_stalled_lists_share_what_a_compaction_removes(self):
        self.member = self.enterContext(harness.Member(f"--memory-budget-bytes={BUDGET}"))
        with Connection(self.member.client_url, window=1 << 30, seconds=120) as client:
            for start in range(0, 10_000, 100):
                puts = (field(2, field(2, field(1, b"k%060d" % i))) for i in range(start, start + 100))
                self.assertTrue(client.call(KV + "Txn", b"".join(puts)))
        url = self.member.client_url
        with self.bounded("lists") as check, contextlib.closing(grpc_readers(url, KV + "Range", ALL)) as readers:
            readers.wait_until_begun()
            harness.wait_until("all read", lambda: metric(self.member, OPEN_READS) == 257)
            self.member.ctl("del", "k", "--prefix")
            self.member.ctl("compact", self.member.status()["header"]["revision"], "--physical", "--command-timeout=60s")
            check()
            self.assertGreaterEqual(readers.read_one(690_000), 690_000)


if __name__ == "__main__":
    harness.main()
