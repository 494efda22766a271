#!/usr/bin/env python3
"""The memory budget holds for every call that can return much, through every front end, while the clients do not read.

Each row opens readers that would hold several budgets if their responses were built in advance, and compares the growth of the
member's anonymous memory with the budget and with the metrics. Then the last of the readers goes on and must get everything."""

import collections
import contextlib
import http.client
import json
import os
import random
import re
import socket
import struct
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import harness
from harness.certificates import Authority
from harness.raw_grpc import (DATA, END_HEADERS, END_STREAM, HEADERS, INITIAL_WINDOW_SIZE, RST_STREAM, SETTINGS, Connection,
                              call_at_once, call_headers, field, frame, grpc, http_headers)
from harness.stalled_clients import MB, anonymous_bytes, metric, open_window, put_values, text, wait_for_headers
from harness.tls_client import LOCAL, context_for
from harness.watch_client import DELETE, PUT, TXN, Watch, create, put_op, txn_of

BUDGET = 64 * MB
UNREPORTED_MAX = 40 * MB  # calls, connections, the store's caches, and what the allocator keeps
VALUES = 4  # of 1 MB
READERS = 12 if harness.SANITIZED else 48  # A sanitizer build copies slowly, and its growth is not measured.
KV, LEASE, ELECTION = "/etcdserverpb.KV/", "/etcdserverpb.Lease/", "/v3electionpb.Election/"
WATCH, SNAPSHOT = "/etcdserverpb.Watch/Watch", "/etcdserverpb.Maintenance/Snapshot"
REFUSED_STREAM = struct.pack(">I", 7)  # which clients report as Unavailable
WATCHERS = "etcd_debugging_mvcc_watcher_total"
OPEN_READS = "etcd_mvcc_db_open_read_transactions"
RESPONSES = 'etcd_server_memory_budget_used_bytes{kind="responses"}'
RUNNING_GETS = 'etcd_server_request_queue_running{lane="get"}'
ALL, ONE = field(1, b"k") + field(2, b"l"), field(1, b"k00003")
ALL_JSON = {"key": text(b"k"), "range_end": text(b"l")}


def reported_bytes(member):
    page = member.get("/metrics")[2].decode()
    return sum(map(float, re.findall(r"^etcd_server_memory_budget_used_bytes\S+ (\S+)$", page, re.M)))


class Readers:
    def read_until(self, last):
        """What the last reader receives once it reads, up to the bytes `last` or the end of its response."""
        received = bytearray()
        for piece in self.pieces():
            received += piece
            if last in received[-len(last) - len(piece):]:
                break
        return received

    def close(self):
        for connection in self.connections:
            connection.close()


class Http2Readers(Readers):
    """Streams that have received the beginning of their responses, or all of a short first message, and read no further."""

    def __init__(self, url, headers, body, connections=READERS, streams=2, ends=True, wrap=None):
        self.connections = [Connection(url, window=1000, seconds=300, wrap=wrap) for _ in range(connections)]
        self.streams, flags = range(1, 2 * streams, 2), END_STREAM if ends else 0
        for connection in self.connections:
            open_window(connection, 0)
            connection.send(*(frame(HEADERS, END_HEADERS, stream, headers) + frame(DATA, flags, stream, body)
                              for stream in self.streams))

    def wait_until_begun(self):
        for connection in self.connections[:-1]:
            wait_for_headers(connection, len(self.streams))

    def pieces(self, wanted=1):
        connection = self.connections[-1]
        open_window(connection, wanted)
        while True:
            kind, flags, stream, payload = connection.read_frame()
            if (kind, stream) == (DATA, wanted):
                yield payload
            if stream == wanted and kind in (DATA, HEADERS) and flags & END_STREAM:
                return


def grpc_readers(url, path, request, metadata=(), **options):
    return Http2Readers(url, call_headers(path, metadata), grpc(request), **options)


class Http1Readers(Readers):
    """Connections whose kernel buffers are small, so that their responses stay in the member."""

    def __init__(self, url, request, connections=READERS, wrap=None):
        host, port = url.split("//")[1].split(":")
        self.connections = []
        for _ in range(connections):
            one = socket.socket()
            one.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 << 10)
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)
            one.settimeout(300)
            one.connect((host, int(port)))
            self.connections.append(wrap(one) if wrap else one)
            self.connections[-1].sendall(request)

    def wait_until_begun(self, marker=b"HTTP/1.1", size=4000):
        def has_begun(one):
            received = one.recv(8192, socket.MSG_PEEK)
            return marker in received and len(received) >= size

        for one in self.connections:
            harness.wait_until("the response has begun", lambda: has_begun(one), 300)

    def pieces(self):
        with http.client.HTTPResponse(self.connections[-1]) as response:
            response.begin()
            while piece := response.read1(MB):
                yield piece


class WebSocketReaders(Http1Readers):
    def pieces(self):
        with self.connections[-1].makefile("rb") as stream:
            stream.readline()
            http.client.parse_headers(stream)
            while True:
                yield read_websocket_message(stream)


def http_request(method, path, document=None, headers=""):
    body = json.dumps(document).encode() if document else b""
    return f"{method} {path} HTTP/1.1\r\nHost: [::1]\r\n{headers}Content-Length: {len(body)}\r\n\r\n".encode() + body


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


# `parts`: what the response must contain, in this order. `route` and `document`: the same call at the gateway.
Call = collections.namedtuple("Call", "name parts method request route document", defaults=(None, None))


def in_json(part):
    return text(part).encode()


@harness.only_ours("Unread long responses")
class BudgetCase(unittest.TestCase):
    login = None  # HTTP headers

    def start(self, *flags, values=VALUES):
        self.member = self.enterContext(harness.Member(f"--memory-budget-bytes={BUDGET}", *flags))
        self.url = self.member.client_url
        self.values = put_values(self.member, b"k", values, MB)
        self.processes = [self.member.process]

    def start_proxy(self, *flags):
        address = f"127.0.0.1:{harness.free_port()}"
        proxy = subprocess.Popen([harness.SERVER, "grpc-proxy", "start", f"--endpoints={self.url}", f"--listen-addr={address}",
                                  f"--data-dir={self.member.root / 'proxy'}", *flags],
                                 stderr=subprocess.DEVNULL, env=harness.clean_environment())
        self.addCleanup(proxy.wait)
        self.addCleanup(proxy.kill)
        harness.wait_until("the proxy serves", lambda: harness.ctl("get", "x", endpoint=address, check=False).returncode == 0)
        self.processes.append(proxy)
        return f"http://{address}"

    def post(self, route, document):
        self.assertEqual(self.member.get(route, "POST", json.dumps(document), self.login)[0], 200)

    @contextlib.contextmanager
    def bounded(self, name, reported_max=BUDGET // 2, proxy_max=BUDGET):
        """Yields a function to call while readers are stalled."""
        before = list(map(anonymous_bytes, self.processes))

        def check():
            # This also takes some turns of the member's loop, in which the stalled responses get as far as they can.
            self.post("/v3/kv/range", dict(ALL_JSON, limit=2, keys_only=True))
            growth, *proxies = (anonymous_bytes(process) - was for process, was in zip(self.processes, before))
            reported, of_proxy = reported_bytes(self.member), max(proxies, default=0)
            print(f"{name}: grew by {growth // MB} MB, reported {reported / MB:.1f} MB; proxy {of_proxy // MB} MB", flush=True)
            self.assertLess(reported, reported_max)
            if not harness.SANITIZED:
                self.assertLess(growth, reported + UNREPORTED_MAX)
                self.assertLess(of_proxy, proxy_max)
            return reported

        with self.subTest(name):
            yield check
            harness.wait_until("the memory is returned", lambda: reported_bytes(self.member) < MB, 120)


class MemoryBudget(BudgetCase):
    def check_row(self, name, parts, open_readers):
        with self.bounded(name) as check, contextlib.closing(open_readers()) as readers:
            readers.wait_until_begun()
            check()
            received, at = readers.read_until(parts[-1]), 0
            for part in parts:
                at = received.find(part, at)
                self.assertGreaterEqual(at, 0, part[:40])

    def check_calls(self, calls, proxy):
        url = self.url
        for call in calls:
            options = {"ends": call.method != WATCH}
            self.check_row(f"gRPC {call.name}", call.parts, lambda: grpc_readers(url, call.method, call.request, **options))
            if not call.method.endswith(("RangeStream", "Browse/List")):
                self.check_row(
                    f"proxy {call.name}", call.parts, lambda: grpc_readers(proxy, call.method, call.request, **options))
            if call.route:
                parts, route = list(map(in_json, call.parts)), "/v3/" + call.route
                self.check_row(
                    f"gateway {call.name}", parts, lambda: Http1Readers(url, http_request("POST", route, call.document)))
                self.check_row(
                    f"WebSocket {call.name}", parts, lambda: WebSocketReaders(url, websocket_request(route, call.document)))

    def check_pages(self, rows):
        for name, parts, path in rows:
            self.check_row(name, parts, lambda: Http1Readers(self.url, http_request("GET", path)))

    def test_responses_from_the_store(self):
        self.start("--net-threads=2", f"--audit-log-outputs={os.devnull}")
        url, proxy, values, one = self.url, self.start_proxy(), self.values, self.values[3:]
        read_in_txn, write_in_txn = field(2, field(1, ALL)), field(2, field(2, field(1, b"w")))
        self.check_calls((
            Call("range", values, KV + "Range", ALL, "kv/range", ALL_JSON),
            Call("serializable range", values, KV + "Range", ALL + field(7, 1)),
            Call("sorted range", values[::-1], KV + "Range", ALL + field(5, 2) + field(6, 3)),
            Call("RangeStream", values, KV + "RangeStream", ALL),
            Call("get in a txn", one, KV + "Txn", field(2, field(1, ONE))),
            Call("range in a txn", values, KV + "Txn", read_in_txn, "kv/txn", {"success": [{"request_range": ALL_JSON}]}),
            Call("get in a write", one, KV + "Txn", write_in_txn + field(2, field(1, ONE))),
            Call("range in a write", values, KV + "Txn", write_in_txn + read_in_txn),
            Call("watch from the past", values, WATCH, field(1, ALL + field(3, 1))),
        ), proxy)
        self.check_row("gRPC get", one, lambda: grpc_readers(url, KV + "Range", ONE, connections=2, streams=750))
        self.check_row("proxy get", one, lambda: grpc_readers(proxy, KV + "Range", ONE, connections=2, streams=200))
        namespace = self.start_proxy("--namespace=k")
        self.check_row("proxy get in a namespace", one, lambda: grpc_readers(namespace, KV + "Range", field(1, b"00003")))
        self.check_row("gateway get over HTTP/2", [in_json(values[3])], lambda: Http2Readers(
            url, http_headers(b"POST", "/v3/kv/range"), json.dumps({"key": text(b"k00003")}).encode()))
        self.check_pages((("REST get", one, "/kv/k00003"), ("REST list", values, "/kv/k?prefix"),
                          ("REST watch", values, "/kv/k?prefix&watch&rev=1")))

    def test_responses_that_are_built_whole(self):
        self.start("--enable-v2", values=1)
        proxy, value = self.start_proxy(), self.values
        keys = [b"l/%04d" % i + b"x" * 9996 for i in range(100)]
        self.post("/v3/lease/grant", {"ID": 7, "TTL": 1000})
        self.post("/v3/kv/txn", {"success": [{"request_put": {"key": text(key), "lease": 7}} for key in keys]})
        self.post("/v3/kv/put", {"key": text(b"e/1"), "value": text(value[0])})
        leases = range(1 << 60, (1 << 60) + 2500)
        call_at_once(
            self.member, LEASE + "LeaseGrant", [field(1, 1000 * (i + 2)) + field(2, one) for i, one in enumerate(leases)])
        form = {"Content-Type": "application/x-www-form-urlencoded"}
        self.assertEqual(self.member.get("/v2/keys/d/big", "PUT", b"value=" + value[0], form)[0], 201)
        election = field(1, b"e"), {"name": text(b"e")}
        self.check_calls((
            Call("keys of a lease", keys, LEASE + "LeaseTimeToLive", field(1, 7) + field(2, 1), "lease/timetolive",
                 {"ID": 7, "keys": True}),
            Call("leases", [field(1, one) for one in leases], LEASE + "LeaseLeases", b""),
            Call("leader", value, ELECTION + "Leader", election[0], "election/leader", election[1]),
            Call("observe", value, ELECTION + "Observe", election[0], "election/observe", election[1]),
            Call("listing", keys[:6], "/browsepb.Browse/List", field(1, b"l/"), "browse/list", {"prefix": text(b"l/")}),
        ), proxy)
        self.check_pages((("REST folder", keys[:6], "/kv/l/"), ("v2 get", value, "/v2/keys/d/big"),
                          ("v2 directory", value, "/v2/keys/d"), ("v2 wait", value, "/v2/keys/d/big?wait=true&waitIndex=1")))

    def test_messages_count_on_their_way_to_a_network_thread(self):
        self.start("--net-threads=2", values=1)
        self.post("/v3/kv/put", {"key": text(b"e/1"), "value": text(self.values[0])})
        self.check_row("observers that start in one turn", self.values, lambda: grpc_readers(
            self.url, ELECTION + "Observe", field(1, b"e"), connections=2, streams=100))

    def test_rest_values_of_one_connection_wait_until_it_reads(self):
        self.start(values=24)
        with self.bounded("REST gets over HTTP/2", BUDGET // 4) as check, contextlib.closing(
                Http2Readers(self.url, b"", b"", connections=1, streams=0)) as readers:
            readers.connections[0].send(
                *(frame(HEADERS, END_HEADERS | END_STREAM, 2 * i + 1, http_headers(b"GET", f"/kv/k{i:05}"))
                  for i in range(24)))
            wait_for_headers(readers.connections[0], 4)
            check()
            self.assertGreater(metric(self.member, OPEN_READS), 10)
            for i in range(24):
                open_window(readers.connections[0], 2 * i + 1)
            ended = 0
            while ended < 24:
                kind, flags, _, _ = readers.connections[0].read_frame()
                ended += kind == DATA and flags & END_STREAM

    def test_only_a_read_may_be_repeated_when_the_proxy_loses_its_member_in_mid_response(self):
        self.start(values=2)
        with Connection(self.start_proxy(), window=1000) as client:
            read, write = client.start(KV + "Range", ALL), client.start(KV + "Put", field(1, b"k00001") + field(4, 1))
            begun, ends = set(), {}
            while len(begun) < 2:
                kind, _, stream, _ = client.read_frame()
                begun |= {stream} if kind == DATA else set()
            self.member.process.kill()
            for stream in 0, read, write:
                open_window(client, stream)
            while len(ends) < 2:
                kind, flags, stream, payload = client.read_frame()
                if kind == RST_STREAM or kind == HEADERS and flags & END_STREAM:
                    ends[stream] = payload if kind == RST_STREAM else "trailers"
        self.assertEqual(ends, {read: REFUSED_STREAM, write: "trailers"})

    def test_chunks_behind_a_lowered_window_do_not_hold_up_other_streams(self):
        self.start()
        with Connection(self.url, window=65535) as client:
            client.send(frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, 8 * MB)))
            for _ in range(8):
                client.start(KV + "Range", ALL)
            harness.wait_until("chunks wait for the connection's window", lambda: metric(self.member, RESPONSES) >= MB // 2)
            client.send(frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, 0)))
            last = client.start(KV + "Range", ALL)
            for stream in 0, last:
                open_window(client, stream)
            self.assertTrue(self.values[-1] in client.finish(last))
            open_window(client, 1)
            self.assertTrue(self.values[-1] in client.finish(1))

    def test_events_that_watchers_share_are_reported_once(self):
        self.start(values=0)
        with self.bounded("shared events", 4 * MB) as check, contextlib.closing(
                grpc_readers(self.url, WATCH, field(1, ALL), connections=2, streams=6, ends=False)) as readers:
            readers.wait_until_begun()
            harness.wait_until("all watch", lambda: metric(self.member, WATCHERS) == 12)
            put_values(self.member, b"k", 1, MB)
            self.assertGreaterEqual(check(), MB)

    def test_websocket_messages_that_stall_are_counted(self):
        self.start(values=0)
        handshake = websocket_request("/v3/watch", {})[:-8]
        with self.bounded("WebSocket uploads", BUDGET) as check, contextlib.closing(
                Http1Readers(self.url, handshake, 20)) as senders:
            for one in senders.connections:
                one.sendall(b"\x81\xff" + struct.pack(">QI", 2 * MB, 0) + b" " * MB)
            harness.wait_until("they are counted", lambda: reported_bytes(self.member) >= 20 * MB)
            check()

    def test_a_large_revision_reaches_stalled_watchers_of_every_front_end(self):
        self.start(values=12)
        request = {"create_request": dict(ALL_JSON, prev_kv=True)}
        with self.bounded("watches", reported_max=BUDGET) as check, contextlib.ExitStack() as stack:
            by_grpc, by_gateway, by_websocket, by_rest = (stack.enter_context(contextlib.closing(readers)) for readers in (
                grpc_readers(self.url, WATCH, field(1, ALL + field(6, 1)), connections=8, ends=False),
                Http1Readers(self.url, http_request("POST", "/v3/watch", request), 10),
                Http1Readers(self.url, websocket_request("/v3/watch", request), 10),
                Http1Readers(self.url, http_request("GET", "/kv/k?prefix&watch"), 2)))
            harness.wait_until("all watch", lambda: metric(self.member, WATCHERS) == 38)
            self.member.ctl("del", "k", "--prefix")
            for readers in by_gateway, by_websocket:
                readers.wait_until_begun(b'"prev_kv"')
            check()
            self.assertTrue(self.values[-1] in by_grpc.read_until(self.values[-1]))
            by_rest.wait_until_begun(b"k00011", size=0)

            chunks, frames = (stack.enter_context(one.connections[0].makefile("rb")) for one in (by_gateway, by_websocket))
            for stream in chunks, frames:
                stream.readline()
                http.client.parse_headers(stream)
            for _ in "created", "events":  # Clients rely on one document per HTTP chunk.
                documents = chunks.read(int(chunks.readline(), 16) + 2), read_websocket_message(frames)
            for document in documents:
                previous = [event["prev_kv"]["value"] for event in json.loads(document)["result"]["events"]]
                self.assertTrue(previous == list(map(text, self.values)))

    def test_a_long_revision_is_whole_while_other_watchers_fill_the_queues(self):
        self.start(values=0)
        client = self.enterContext(Connection(self.url, window=1 << 30))
        pairs = [(b"k%06d" % i, b"v" * (20 + i // 100 % 7)) for i in range(12_000)]
        for i in range(0, len(pairs), 100):
            client.call(TXN, txn_of(puts=pairs[i:i + 100]))
        for _ in range(24):
            self.assertTrue(self.enterContext(Watch(self.url, create(b"big"), window=65535)).next().created)
        for _ in range(80):
            client.call(PUT, put_op(b"big", b"x" * 15_000))
        with Watch(self.url, create(b"k", b"l", prev=True)) as watch:
            self.assertTrue(watch.next().created)
            client.call(DELETE, ALL)
            self.assertTrue([previous[:2] for _, _, previous in watch.next(60).events] == pairs)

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
        self.start(values=0)
        with Connection(self.member.client_url, window=1 << 30, seconds=120) as client:
            for start in range(0, 10_000, 100):
                puts = (field(2, field(2, field(1, b"k%060d" % i))) for i in range(start, start + 100))
                self.assertTrue(client.call(KV + "Txn", b"".join(puts)))
        url = self.member.client_url
        with self.bounded("lists") as check, contextlib.closing(
                grpc_readers(url, KV + "Range", ALL, connections=8, streams=32)) as readers:
            readers.wait_until_begun()
            harness.wait_until("all read", lambda: metric(self.member, OPEN_READS) == 257)
            self.member.ctl("del", "k", "--prefix")
            self.member.ctl("compact", self.member.status()["header"]["revision"], "--physical", "--command-timeout=60s")
            check()
            self.assertTrue(b"k%060d" % 9999 in readers.read_until(b"k%060d" % 9999))


class DifferentResponses(BudgetCase):
    """Each stalled reader asks for another 1.4 MB that can only be built whole. One more reader then must get its own."""

    COUNT, V2_DEPTH = 72, 60
    wrap, metadata, headers = None, (), ""

    def fill(self):
        generator = random.Random(1)
        self.texts = [generator.randbytes(700_000).hex().encode() for _ in range(self.COUNT)]
        for i, value in enumerate(self.texts):
            self.assertLess(self.member.get(f"/kv/e{i}/1", "PUT", value)[0], 300)

    def fill_leases(self):
        for i, key in enumerate(self.texts):
            self.post("/v3/lease/grant", {"ID": i + 1, "TTL": 1000})
            self.post("/v3/kv/put", {"key": text(b"z" + key), "lease": i + 1})

    def fill_v2(self):
        form = {"Content-Type": "application/x-www-form-urlencoded"}
        self.assertEqual(self.member.get("/v2/keys" + "/d" * self.V2_DEPTH, "PUT", b"value=" + self.texts[0], form)[0], 201)

    def by_grpc(self, url, path, request):
        return grpc_readers(url, path, request, self.metadata, connections=1, streams=1, ends=path != WATCH, wrap=self.wrap)

    def by_http(self, method, path, document=None):
        return Http1Readers(self.url, http_request(method, path, document, self.headers), 1, self.wrap)

    def rows(self):
        url = self.url
        return {
            "watch": lambda i: self.by_grpc(url, WATCH, field(1, field(1, b"e%d/1" % i) + field(3, 1))),
            "REST get": lambda i: self.by_http("GET", f"/kv/e{i}/1"),
            "keys of a lease": lambda i: self.by_grpc(url, LEASE + "LeaseTimeToLive", field(1, i + 1) + field(2, 1)),
            "gateway keys of a lease": lambda i: self.by_http("POST", "/v3/lease/timetolive", {"ID": i + 1, "keys": True}),
            "gateway watch": lambda i: self.by_http(
                "POST", "/v3/watch", {"create_request": {"key": text(b"e%d/1" % i), "start_revision": 1}}),
            "observe": lambda i: self.by_grpc(url, ELECTION + "Observe", field(1, b"e%d" % i)),
            "REST list": lambda i: self.by_http("GET", f"/kv/e{i}/?prefix"),
            "REST watch": lambda i: self.by_http("GET", f"/kv/e{i}/1?watch&rev=1"),
        }

    def check_rows(self, rows, sample):
        for name in harness.sized(sample, rows):
            with self.bounded(f"different: {name}", BUDGET + 4 * MB) as check, contextlib.ExitStack() as stack:
                for i in range(1, self.COUNT):
                    stack.enter_context(contextlib.closing(rows[name](i)))
                if not name.startswith("proxy"):
                    harness.wait_until("memory is short", lambda: reported_bytes(self.member) >= BUDGET // 2, 120)
                check()
                self.post("/v3/lease/timetolive", {"ID": 1})
                expected = self.texts[0]
                if name.startswith("gateway"):
                    expected = in_json(b"z" + expected if "lease" in name else expected)
                self.assertTrue(expected in stack.enter_context(contextlib.closing(rows[name](0))).read_until(expected))
                check()

    def test_one_member(self):
        self.start("--enable-v2", values=0)
        self.fill()
        self.fill_leases()
        self.fill_v2()
        self.check_rows(self.rows() | {
            # The v2 store is small. Each directory has the same value, but at another offset, so that no block is shared.
            "v2 get": lambda i: self.by_http("GET", "/v2/keys" + "/d" * (i % self.V2_DEPTH + 1) + "?recursive=true"),
        }, sample=("keys of a lease", "v2 get", "observe", "REST watch"))

    def test_a_proxy_with_a_namespace(self):
        self.start(values=0)
        self.fill()
        proxy = self.start_proxy("--namespace=e")
        rows = {"proxy get in a namespace": lambda i: self.by_grpc(proxy, KV + "Range", field(1, b"%d/1" % i))}
        self.check_rows(rows, sample=rows)

    def test_reads_that_a_proxy_repeats_do_not_wait_for_room_twice(self):
        cluster = self.enterContext(harness.Cluster("--election-timeout=10000", size=2))
        self.member, leader = cluster.followers()[0], cluster.leader()
        self.url, self.processes = self.member.client_url, []
        self.fill()
        proxy = self.start_proxy("--namespace=e")
        readers = [self.enterContext(contextlib.closing(self.by_grpc(proxy, KV + "Range", field(1, b"%d/1" % i))))
                   for i in range(self.COUNT)]
        time.sleep(2)
        # After 5 s, the proxy gives the room of the stalled responses to reads that it repeats. None ends without the leader.
        leader.pause()
        time.sleep(6)
        leader.resume()
        for reader in readers:
            reader.connections[0].socket.settimeout(60)
            wait_for_headers(reader.connections[0], 1)

    def test_a_follower_with_tls_and_authentication(self):
        authority = Authority(Path(self.enterContext(tempfile.TemporaryDirectory())))
        pair = authority.sign("server", names=LOCAL)
        cluster = self.enterContext(harness.Cluster(
            f"--memory-budget-bytes={BUDGET}", f"--cert-file={pair[0]}", f"--key-file={pair[1]}", "--bcrypt-cost=4",
            "--election-timeout=10000", "--net-threads=2", size=2, credentials=harness.Credentials(authority.file, pair)))
        self.member = cluster.followers()[0]
        self.url, self.processes = self.member.client_url, [self.member.process]
        self.fill()
        if harness.sized(False, True):  # Only rows outside of the sample need them.
            self.fill_leases()
        for command in "user add root:secret", "user grant-role root root", "auth enable":
            self.member.ctl(*command.split())
        token = json.loads(self.member.get("/v3/auth/authenticate", "POST", '{"name":"root","password":"secret"}')[2])["token"]
        self.login, self.metadata = {"Authorization": token}, [(b"token", token.encode())]
        self.headers = f"Authorization: {token}\r\n"
        context = context_for(authority)
        context.set_alpn_protocols(["h2", "http/1.1"])
        self.wrap = lambda plain: context.wrap_socket(plain, server_hostname="localhost")
        self.check_rows(self.rows(), sample=("watch", "REST get"))

        # While the leader is paused, one batch of reads after the other starts. All are then answered at once.
        with self.bounded("gets that wait for the leader") as check:
            leader = next(member for member in cluster.members if member is not self.member)
            leader.pause()
            with contextlib.closing(grpc_readers(self.url, KV + "Range", field(1, b"e0/1"), self.metadata, connections=1,
                                                 streams=1500, wrap=self.wrap)) as readers:
                try:
                    harness.wait_until("all have started", lambda: metric(self.member, RUNNING_GETS) == 1500)
                finally:
                    leader.resume()
                self.assertTrue(self.texts[0] in readers.read_until(self.texts[0]))
                check()


@harness.only_ours("Uncommitted entries and queues")
class StalledSnapshots(unittest.TestCase):
    """The downloads stall while the other tests run, because they are aborted only after 30 s."""

    member = growth = reported = None

    def test_they_are_counted_and_make_room_for_another(self):
        saved = self.member.root / "saved.db"
        self.member.ctl("snapshot", "save", saved, "--command-timeout=120s")
        self.assertGreater(saved.stat().st_size, VALUES * MB)
        self.assertGreater(self.reported, self.growth - 16 * MB if not harness.SANITIZED else 8 * MB)
        self.assertIn("aborted a database snapshot because the client stopped reading", self.member.log.text())


def setUpModule():
    if not harness.differs("Uncommitted entries and queues"):
        return
    member = StalledSnapshots.member = unittest.enterModuleContext(harness.Member())
    put_values(member, b"k", VALUES, MB)
    before = anonymous_bytes(member.process)
    readers = unittest.enterModuleContext(contextlib.closing(
        grpc_readers(member.client_url, SNAPSHOT, b"", connections=8, streams=1)))
    for connection in readers.connections:
        wait_for_headers(connection)
    StalledSnapshots.growth, StalledSnapshots.reported = anonymous_bytes(member.process) - before, reported_bytes(member)
    print(
        f"snapshots: grew by {StalledSnapshots.growth // MB} MB, reported {StalledSnapshots.reported / MB:.1f} MB", flush=True)


if __name__ == "__main__":
    harness.main()
