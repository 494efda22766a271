#!/usr/bin/env python3
"""A client that stops reading gets its whole response later, and delays no other request, not even on its own connection.
Only a compaction ends the response of one that has stalled."""

import contextlib
import json
import unittest

import harness
from harness.disk_figures import store_bytes
from harness.raw_grpc import DATA, END_STREAM, RST_STREAM, Connection, field, fields
from harness.stalled_clients import MB, anonymous_bytes, grpc_messages, metric, open_window, put_values, text, wait_for_headers

RANGE, STREAM, PUT, TXN, DELETE, COMPACT = (
    f"/etcdserverpb.KV/{name}" for name in ("Range", "RangeStream", "Put", "Txn", "DeleteRange", "Compact"))
ALL = field(1, b"k") + field(2, b"l")
RESPONSE_BYTES = 'etcd_server_memory_budget_used_bytes{kind="responses"}'
WINDOW = 1 << 30


def repeated(message, number):
    return [value for found, value in fields(message) if found == number]


def values_of(response, number=2):
    return [dict(fields(pair))[5] for pair in repeated(response, number)]


class SlowReaders(unittest.TestCase):
    NET_THREADS = 0

    def setUp(self):
        flags = [f"--net-threads={self.NET_THREADS}", f"--memory-budget-bytes={64 * MB}"]
        self.member = self.enterContext(harness.Member(*flags if harness.differs("Unread long responses") else []))
        self.client = self.connect(WINDOW)

    def connect(self, window):
        return self.enterContext(Connection(self.member.client_url, window=window, seconds=120))

    def compact(self):
        header = repeated(self.client.call(PUT, field(1, b"x"))[5:], 1)[0]
        self.assertTrue(self.client.call(COMPACT, field(1, dict(fields(header))[3]) + field(2, 1)))

    def test_unread_range_streams_delay_no_other_call_of_their_connection(self):
        values = put_values(self.member, b"k", 12, 100_000)
        merger = self.connect(1000)
        open_window(merger, 0)
        streams = [merger.start(STREAM, ALL) for _ in range(40)]
        received = dict.fromkeys(streams, b"")
        while any(len(data) < 1000 for data in received.values()):
            kind, _, stream, payload = merger.read_frame()
            if kind == DATA:
                received[stream] += payload
        plain = merger.start(RANGE, ALL)
        open_window(merger, plain)
        self.assertEqual(values_of(merger.finish(plain)[5:]), values)
        open_window(merger, streams[-1])
        chunks = grpc_messages(received[streams[-1]] + merger.finish(streams[-1]))
        self.assertEqual([value for chunk in chunks for value in values_of(repeated(chunk, 1)[0])], values)

    def test_a_paused_client_gets_the_pairs_that_it_deleted(self):
        values = put_values(self.member, b"k", 4, MB)
        paused = self.connect(0)
        stream = paused.start(DELETE, ALL + field(3, 1))
        open_window(paused, 0)
        open_window(paused, stream, 100_000)
        begun = b""
        while len(begun) < 100_000:
            kind, _, _, payload = paused.read_frame()
            begun += payload if kind == DATA else b""
        if harness.differs("Unread long responses"):
            harness.wait_until("the response holds no memory", lambda: metric(self.member, RESPONSE_BYTES) == 0)
        self.compact()
        open_window(paused, stream)
        self.assertEqual(values_of((begun + paused.finish(stream))[5:], 3), values)

    def test_responses_are_the_same_when_their_connection_has_no_room(self):
        values = put_values(self.member, b"k", 3, MB)
        full = self.connect(0)
        for _ in range(4):
            full.start(RANGE, field(1, b"k00000"))
            wait_for_headers(full)
        replace = field(1, b"k00001") + field(2, b"new") + field(4, 1)
        calls = ((RANGE, field(1, b"k00000"), values_of, values[0]),
                 (PUT, replace, values_of, values[1]),
                 (TXN, field(2, field(2, field(1, b"w"))) + field(2, field(1, field(1, b"k00002"))),
                  lambda response: values_of(repeated(repeated(response, 3)[1], 1)[0]), values[2]))
        streams = []
        for path, request, _, _ in calls:
            streams.append(full.start(path, request))
            wait_for_headers(full)
        self.client.call(DELETE, ALL)
        self.compact()
        open_window(full, 0)
        for stream, (path, _, extract, expected) in zip(streams, calls):
            open_window(full, stream)
            self.assertTrue(extract(full.finish(stream)[5:]) == [expected], path)


class SlowReadersWithNetThreads(SlowReaders):
    NET_THREADS = 2


@harness.only_ours("Unread long responses")
class SilentClients(unittest.TestCase):
    def test_stalled_reads_of_a_compacted_revision_end_and_free_its_files(self):
        member = self.enterContext(harness.Member())
        put_values(member, b"k", 8, MB)
        member.ctl("defrag", "--command-timeout=60s")
        full_bytes = store_bytes(member)
        calls = (RANGE, ALL), (STREAM, ALL), (TXN, field(2, field(1, ALL))), (DELETE, ALL + field(3, 1))
        clients = [self.enterContext(Connection(member.client_url)) for _ in calls]
        for client, call in zip(clients, calls):
            client.start(*call)
            wait_for_headers(client)
        member.ctl("put", "x", "")
        member.ctl("compaction", "--physical", "--command-timeout=60s", member.status()["header"]["revision"])
        harness.wait_until("the reads end", lambda: member.log.text().count("ended a stalled read") == len(calls), 60)
        member.ctl("defrag", "--command-timeout=60s")
        harness.wait_until("the files are gone", lambda: store_bytes(member) < full_bytes / 2)
        for client, (path, _) in zip(clients, calls):
            for stream in 0, 1:
                open_window(client, stream)
            while (got := client.read_frame())[0] != RST_STREAM and not (got[2] == 1 and got[1] & END_STREAM):
                pass
            self.assertEqual(got[0] == RST_STREAM, path in (RANGE, TXN), "only a unary read may be repeated")

    @unittest.skipIf(harness.SANITIZED, "the sanitizers keep freed memory")
    def test_idle_connections_keep_neither_their_request_nor_their_response(self):
        member = self.enterContext(harness.Member(f"--memory-limit-bytes={128 * MB}"))
        put_values(member, b"k", 1, 60_000)
        request, count = json.dumps({"key": text(b"k00000")}).ljust(60_000), 200

        def add_connections():
            for _ in range(count):
                connection = self.enterContext(contextlib.closing(harness.http_connection(member.client_url, 60)))
                connection.request("POST", "/v3/kv/range", request)
                self.assertGreater(len(connection.getresponse().read()), 60_000)
            return anonymous_bytes(member.process)
        before = add_connections()
        self.assertLess((add_connections() - before) / count, 30_000)


if __name__ == "__main__":
    harness.main()
