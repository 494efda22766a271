#!/usr/bin/env python3
"""The memory budget harms no ordinary client: requests are delayed and not refused, slow clients delay no others, and a current
watcher gets its events. The tests check outcomes and the order of events, never times."""

import contextlib
import gzip
import json
import random
import re
import struct
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

import harness
from harness.raw_grpc import (DATA, END_HEADERS, END_STREAM, HEADERS, RST_STREAM, Connection, call_at_once, call_headers, field,
                              fields, frame, grpc, http_headers)
from harness.stalled_clients import MB, metric, open_window, text
from harness.uploader import Post, Uploader, complete_together
from harness.watch_client import COMPACT, DELETE, PUT, WATCH, Watch, create, put_op

BUDGET = 64 * MB
REQUESTS = 'etcd_server_memory_budget_used_bytes{kind="requests"}'
USED = r'^etcd_server_memory_budget_used_bytes{kind="(\w+)"} (\S+)$'
OVERDRAFT_MAX = 8 * MB
REFUSALS = "etcd_server_memory_budget_refused_total"
WATCHERS = "etcd_debugging_mvcc_watcher_total"
GRPC_MESSAGE_BYTES_MAX = 4 * MB  # what a client accepts by default


def put_body(size, key=b"k"):
    return grpc(put_op(key, b"v" * size))


class BudgetCase(unittest.TestCase):
    NET_THREADS = 0

    def start(self, budget=BUDGET):
        flags = f"--memory-budget-bytes={budget}", f"--net-threads={self.NET_THREADS}", "--election-timeout=10000"
        self.member = self.enterContext(harness.Member(*flags if harness.differs("Overload") else ()))
        self.url = self.member.client_url
        self.client = self.connect()

    def connect(self):
        return self.enterContext(Uploader(self.url))

    def put(self, key, value):
        """Returns the revision."""
        stream = self.client.begin(call_headers(PUT), grpc(put_op(key, value)))
        self.assertEqual(self.client.complete(), 0)
        return dict(fields(dict(fields(self.client.responses[stream][5:]))[1]))[3]

    def compact(self, revision, physical=False):
        self.client.begin(call_headers(COMPACT), grpc(field(1, revision) + field(2, int(physical))))
        self.assertEqual(self.client.complete(), 0)


@harness.only_ours("Overload")
class Requests(BudgetCase):
    @contextlib.contextmanager
    def bounded(self, connections):
        """Checks the formula in src/member/limits.md, without its terms for calls, and that nothing was refused."""
        requests, totals, done = [0], [0], threading.Event()

        def sample():
            while not done.wait(0.1):
                used = dict(re.findall(USED, self.member.get("/metrics")[2].decode(), re.M))
                requests.append(float(used["requests"]))
                totals.append(sum(map(float, used.values())))

        with ThreadPoolExecutor(1) as pool:
            sampler = pool.submit(sample)
            try:
                yield
            finally:
                done.set()
            sampler.result()
        extra = connections * 64 * 1024 + max(self.NET_THREADS, 1) * OVERDRAFT_MAX
        self.assertLess(max(requests), BUDGET // 2 + extra)
        self.assertLess(max(totals), BUDGET + extra)
        self.assertEqual(metric(self.member, REFUSALS), 0)

    def check_burst(self, connections, calls, headers, body):
        clients = [self.connect() for _ in range(connections)]
        for client in clients * calls:
            client.begin(headers, body)
        before = self.put(b"k", b"")
        with self.bounded(connections):
            complete_together(clients)
        self.assertEqual(sum(client.failures() for client in clients), 0)
        self.assertEqual(self.put(b"k", b""), before + connections * calls + 1)

    def test_a_burst_of_many_clients_is_delayed_and_not_refused(self):
        self.start()
        self.check_burst(200, 5, call_headers(PUT), put_body(100_000))

    def test_a_burst_is_served_within_the_budget_while_stalled_watchers_hold_their_part(self):
        self.start()
        generator = random.Random(1)
        for key in (b"w%d" % i for i in range(50)):
            self.assertTrue(self.enterContext(Watch(self.url, create(key), window=65535)).next(60).created)
            self.put(key, generator.randbytes(MB))
        self.check_burst(100, 5, call_headers(PUT), put_body(100_000))

    def test_compressed_requests_wait_before_they_are_inflated(self):
        self.start()
        packed = gzip.compress(put_op(b"k", b"v" * MB))
        headers = call_headers(PUT, [(b"grpc-encoding", b"gzip")])
        self.check_burst(2, 40, headers, b"\1" + struct.pack(">I", len(packed)) + packed)

    def test_a_burst_at_the_gateway_is_delayed_and_not_refused(self):
        self.start()
        body = json.dumps({"key": text(b"k"), "value": text(b"v" * 500_000)}).encode()
        self.check_burst(2, 35, http_headers(b"POST", "/v3/kv/put"), body)
        posts = [self.enterContext(contextlib.closing(Post(self.url, "/v3/kv/put", body))) for _ in range(70)]
        with self.bounded(len(posts)):
            complete_together(posts)
        self.assertEqual({post.response.split()[1] for post in posts}, {b"200"})

    def test_slow_uploads_take_no_memory_that_they_have_only_announced(self):
        self.start()
        for _ in range(8):
            slow = self.connect()
            slow.begin(call_headers(PUT), put_body(1_400_000)[:50_000], ends=False)
            slow.send_all()
        stream = self.client.begin(call_headers(PUT), put_body(100_000))
        self.client.send_allowed()
        for _ in range(2):  # An acknowledgement overtakes the other frames of its turn.
            self.client.ping()
        self.assertGreater(self.client.windows[stream], 16_000)
        self.assertEqual(self.client.complete(), 0)

    def test_uploads_that_have_stalled_are_closed_for_those_that_wait(self):
        self.start()
        for _ in range(30):
            stalled = self.connect()
            stalled.begin(call_headers(PUT), put_body(1_400_000)[:-1], ends=False)
            with contextlib.suppress(ConnectionError):
                stalled.send_all()
            self.put(b"small", b"v" * 10_000)
            if metric(self.member, REFUSALS) > 0:
                break
        harness.wait_until("a connection is closed", lambda: metric(self.member, REFUSALS) > 0)
        self.assertGreater(metric(self.member, REQUESTS), BUDGET // 4)
        self.client.begin(call_headers(PUT), put_body(1_400_000))
        complete_together([self.client])
        self.assertEqual(self.client.failures(), 0)

    def test_windows_are_wide_again_after_a_burst(self):
        self.start()
        wide = self.client.first_window
        for calls in 20, 60:
            for _ in range(calls):
                self.client.begin(call_headers(PUT), put_body(700_000))
            self.assertEqual(self.client.complete(), 0)
            harness.wait_until("the windows are wide", lambda: self.put(b"k", b"") and self.client.first_window == wide)


class RequestsWithNetThreads(Requests):
    NET_THREADS = 2


class Watches(BudgetCase):
    def watch(self, *requests, **options):
        watch = self.enterContext(Watch(self.url, *requests, **options))
        for _ in requests:
            self.assertTrue(watch.next(60).created)
        return watch

    def read_events(self, watch, count):
        """The revisions of the next `count` events."""
        revisions = []
        while len(revisions) < count:
            response = watch.next(60)
            self.assertFalse(response.canceled, f"after {len(revisions)} events")
            self.assertLess(response.bytes, GRPC_MESSAGE_BYTES_MAX)
            revisions += [pair[3] for _, pair, _ in response.events]
        return revisions

    @harness.only_ours("Unread long responses")
    def test_a_slow_client_with_many_streams_delays_no_other_watcher(self):
        self.start()
        streams, generator = range(1, 140, 2), random.Random(1)
        slow = self.enterContext(Connection(self.url, window=65535, seconds=120))
        for stream in streams:
            slow.send(frame(HEADERS, END_HEADERS, stream, call_headers(WATCH)),
                      frame(DATA, 0, stream, grpc(create(b"s%d" % stream))))
        harness.wait_until("all watch", lambda: metric(self.member, WATCHERS) == len(streams))
        other = self.watch(create(b"other"))
        has_events, received = threading.Event(), dict.fromkeys(streams, 0)

        def read_data():
            while (got := slow.read_frame())[0] != DATA:
                self.assertFalse(got[0] == RST_STREAM or got[0] == HEADERS and got[1] & END_STREAM, "a stream was aborted")
            received[got[2]] += len(got[3])

        def read_slowly():
            """Returns whether the other watcher had its events before this client had read one value."""
            for stream in streams:
                open_window(slow, stream)
            for _ in range(MB // 1024):
                if has_events.wait(0.5):
                    return True
                open_window(slow, 0, 1024)
                read_data()
            return False

        with ThreadPoolExecutor(1) as pool:
            reader = pool.submit(read_slowly)
            try:
                for stream in streams:
                    self.put(b"s%d" % stream, generator.randbytes(MB))
                for size in MB, 10, MB, MB, 10:
                    revision = self.put(b"other", generator.randbytes(size))
                    self.assertEqual(self.read_events(other, 1), [revision])
            finally:
                has_events.set()
            self.assertTrue(reader.result())
        open_window(slow, 0)
        while min(received.values()) < MB:
            read_data()

    def test_a_compaction_does_not_cancel_the_watches_of_a_busy_stream(self):
        self.start()
        watch = self.watch(*[create(b"k")] * 50, window=65535)
        revisions = [self.put(b"k", b"v" * 20_000) for _ in range(4)]
        self.compact(revisions[-1])
        for stream in 0, watch.stream:
            open_window(watch.connection, stream)
        self.assertEqual(sorted(self.read_events(watch, 200)), sorted(revisions * 50))

    def check_pause(self, budget, count, physical, is_current=True):
        self.start(budget)
        watch = self.watch(create(b"k"), window=65535) if is_current else None
        revisions = [self.put(b"k", b"v" * 100_000) for _ in range(count)]
        if not is_current:
            watch = self.watch(create(b"k", revision=revisions[0]), window=65535)
        self.compact(revisions[-1], physical)
        for stream in 0, watch.stream:
            open_window(watch.connection, stream)
        self.assertEqual(self.read_events(watch, count), revisions)

    def test_a_watcher_may_pause_during_a_compaction(self):
        self.check_pause(1024 * MB, 100, physical=True)

    @harness.only_ours("Watch catch-up")
    def test_a_watcher_from_the_past_may_pause_during_a_compaction(self):
        self.check_pause(BUDGET, 50, physical=True, is_current=False)

    @harness.only_ours("Watch catch-up")
    def test_maintenance_goes_on_without_a_watcher_whose_events_do_not_fit_into_memory(self):
        self.start(16 * MB)
        watch, generator = self.watch(create(b"k", prev=True), window=65535), random.Random(1)
        revisions = [self.put(b"k", generator.randbytes(100_000)) for _ in range(100)]
        self.compact(revisions[-2])
        self.member.ctl("defrag", "--command-timeout=20s")
        self.assertLess(int(self.member.status()["dbSize"]), 5 * MB)
        self.member.ctl("compaction", "--physical", str(revisions[-1]), "--command-timeout=20s")
        for stream in 0, watch.stream:
            open_window(watch.connection, stream)
        received = []
        while not (response := watch.next(60)).canceled:
            received += [(prev and prev[3], pair[3]) for _, pair, prev in response.events]
        self.assertEqual(response.compact_revision, revisions[-1])
        self.assertEqual(received, list(zip([None, *revisions], revisions, strict=False))[:max(len(received), 1)])

    @harness.only_ours("Watch catch-up")
    def test_revisions_are_not_joined_into_a_response_that_a_client_refuses(self):
        self.start(1024 * MB)
        keys = [b"k%02d" % i for i in range(40)]
        first = [self.put(key, b"v" * 500_000) for key in keys][-1] + 1
        current = self.watch(create(b"k", b"l", prev=True))
        self.assertEqual(len(call_at_once(self.member, DELETE, [field(1, key) for key in keys])), len(keys))
        for watch in current, self.watch(create(b"k", b"l", revision=first, prev=True)):
            self.assertEqual(self.read_events(watch, len(keys)), list(range(first, first + len(keys))))


if __name__ == "__main__":
    harness.main()
