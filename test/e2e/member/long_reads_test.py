#!/usr/bin/env python3
"""Long reads wait for slots per client, and those inside a write transaction do not hold up later writes.

A client that opens no flow-control window keeps its slots, and gives one up only after a second in which it is wanted."""

import base64
import json
import os
import re
import signal
import struct
import tempfile
import unittest

import harness
from harness.lagging_member import BULK_BYTES, FLAGS, Writer, left_behind
from harness.raw_grpc import HEADERS, RST_STREAM, WINDOW_UPDATE, Connection, field, fields, frame

RANGE, STREAM, PUT, TXN, DELETE, COMPACT = (
    f"/etcdserverpb.KV/{name}" for name in ("Range", "RangeStream", "Put", "Txn", "DeleteRange", "Compact"))
KEYS = 10_100  # a sorted response with more than 10,000 pairs needs a slot
CLIENT_SORTED_RESPONSES_MAX, READS_MAX = 4, 4096
FLOW_DEFERRED_MAX = 32
RUNNING_WRITES, QUEUED_WRITES = (f'etcd_server_request_queue_{name}{{lane="write"}}' for name in ("running", "length"))
BY_VERSION, BY_MOD, BY_VALUE = 1, 3, 4
NO_ORDER, ASCEND, DESCEND = 0, 1, 2  # without an order the target ascends, and a limit applies before the sort
CANCEL = 8
WINDOW = 1 << 30
ALL = field(1, b"k") + field(2, b"l")
SERIALIZABLE = field(7, 1)


def sorted_by(target, limit=0, order=DESCEND):
    return ALL + field(3, limit) + field(5, order) + field(6, target)


def values(message, number):
    return [value for found, value in fields(message) if found == number]


def pairs(range_response):
    """(key, value) of each pair."""
    return [(pair[1], pair.get(5, b"")) for pair in map(dict, map(fields, values(range_response, 2)))]


def put(key, value):
    return field(2, field(1, key) + field(2, value))


def txn(*operations):
    return b"".join(field(2, operation) for operation in operations)


def range_responses(txn_response):
    return [found for operation in values(txn_response, 3) for found in values(operation, 1)]


def open_window(connection, stream, with_connection=True):
    numbers = (0, stream) if with_connection else (stream,)
    connection.send(*(frame(WINDOW_UPDATE, 0, number, struct.pack(">I", WINDOW)) for number in numbers))


def cancel(connection, streams):
    connection.send(*(frame(RST_STREAM, 0, stream, struct.pack(">I", CANCEL)) for stream in streams))


def wait_for_headers(connection):
    while connection.read_frame()[0] != HEADERS:
        pass


class LongReads(unittest.TestCase):
    def start(self, *flags):
        self.member = harness.Member(*flags).start()
        self.addCleanup(self.member.remove)
        self.client = self.connect(WINDOW)
        for start in range(0, KEYS, 100):
            self.call(TXN, txn(*(put(b"k%05d" % i, b"%0120d" % (i * 7919 % KEYS)) for i in range(start, start + 100))))

    def connect(self, window):
        connection = Connection(self.member.client_url, window=window, seconds=120)
        self.addCleanup(connection.close)
        return connection

    def call(self, path, request):
        answer = self.client.call(path, request)
        self.assertTrue(answer, f"{path} failed")
        return answer[5:]

    def metric(self, name):
        return int(re.search(rf"^{re.escape(name)} (\d+)", self.member.get("/metrics")[2].decode(), re.M)[1])

    def long_reads(self):
        return self.metric("etcd_mvcc_db_open_read_transactions") - 1

    def hold_sorted_slots(self):
        """A connection whose next large sort has to wait, and the streams that cause this."""
        connection = self.connect(0)
        streams = [connection.start(RANGE, sorted_by(BY_MOD)) for _ in range(CLIENT_SORTED_RESPONSES_MAX)]
        for _ in streams:
            wait_for_headers(connection)
        return connection, streams

    def test_a_range_in_a_write_transaction_is_read_later_at_its_own_revision(self):
        self.start()
        before = pairs(self.call(RANGE, sorted_by(BY_VALUE)))
        slow, blockers = self.hold_sorted_slots()
        stream = slow.start(TXN, txn(put(b"ka", b"2"), field(1, sorted_by(BY_VALUE)), put(b"kb", b"3"),
                                     field(1, sorted_by(BY_VALUE, 1))))
        harness.wait_until("the transaction is applied", lambda: pairs(self.call(RANGE, field(1, b"kb"))))
        self.assertEqual(pairs(self.call(RANGE, sorted_by(BY_VALUE)))[:2], [(b"kb", b"3"), (b"ka", b"2")])
        self.call(DELETE, ALL)
        revision = dict(fields(values(self.call(PUT, field(1, b"x")), 1)[0]))[3]
        self.call(COMPACT, field(1, revision) + field(2, 1))
        cancel(slow, blockers)
        open_window(slow, stream)
        first, second = range_responses(slow.finish(stream)[5:])
        self.assertEqual(pairs(first), [(b"ka", b"2"), *before])
        self.assertEqual(pairs(second), [(b"kb", b"3")])
        harness.wait_until("all slots are free", lambda: self.long_reads() == 0)

    @harness.only_ours("Long reads and writes")
    def test_writes_whose_responses_wait_hold_up_only_their_own_flow(self):
        self.start()
        slow, blockers = self.hold_sorted_slots()
        count = 10 * FLOW_DEFERRED_MAX
        streams = [slow.start(TXN, txn(put(b"w", b""), field(1, sorted_by(BY_MOD)))) for _ in range(count)]
        harness.wait_until("the transactions are applied or wait", lambda: self.long_reads() >= FLOW_DEFERRED_MAX
                           and self.metric(RUNNING_WRITES) == 0)
        last = slow.start(PUT, field(1, b"last"))
        harness.wait_until("the next write of this flow waits", lambda: self.metric(QUEUED_WRITES) > 0)
        self.call(PUT, field(1, b"other"))
        self.assertFalse(pairs(self.call(RANGE, field(1, b"last"))))
        cancel(slow, streams + blockers)
        open_window(slow, last)
        self.assertTrue(slow.finish(last))

    @harness.only_ours("Long reads and writes")
    def test_stalled_sorted_responses_give_way_and_are_sorted_again(self):
        self.start()
        expected = pairs(self.call(RANGE, sorted_by(BY_MOD)))
        slow, blockers = self.hold_sorted_slots()
        for stream in (slow.start(RANGE, sorted_by(BY_MOD)), *blockers):
            open_window(slow, stream, with_connection=stream > blockers[-1])
            self.assertEqual(pairs(slow.finish(stream)[5:]), expected)
            if stream > blockers[-1]:
                self.call(DELETE, ALL)
                self.call(COMPACT, field(1, int(self.member.status()["header"]["revision"])) + field(2, 1))

    @harness.only_ours("Long reads and writes")
    def test_the_response_to_a_write_is_completed_after_a_snapshot_has_replaced_the_store(self):
        # While a follower is paused, a stall of the other one must not cost the leader its quorum.
        with harness.Cluster(*FLAGS, "--election-timeout=10000") as cluster:
            writer, lagging = Writer(cluster.leader()), cluster.followers()[0]
            for key in (b"k1", b"k2", b"k3"):
                writer.put(key, b"v" * (1 << 20))
            with Connection(lagging.client_url, window=0, seconds=120) as slow:
                stream = slow.start(DELETE, ALL + field(3, 1))
                wait_for_headers(slow)
                self.assertIs(left_behind(cluster, writer, BULK_BYTES, writer.bulk), lagging)
                self.assertTrue(lagging.log.wait_for("applied snapshot", 60), lagging.log.text())
                open_window(slow, stream)
                self.assertEqual([len(dict(fields(pair))[5]) for pair in values(slow.finish(stream)[5:], 3)], [1 << 20] * 3)
            cluster.wait_for_equal_hashes()

    def test_a_limit_gives_the_start_of_the_complete_order_in_every_method(self):
        self.start()
        for target, order in ((BY_VERSION, NO_ORDER), (BY_MOD, DESCEND), (BY_VALUE, ASCEND)):
            with self.subTest(target=target):
                expected, request = pairs(self.call(RANGE, sorted_by(target, 0, order)))[:3], sorted_by(target, 3, order)
                self.assertEqual(pairs(self.call(RANGE, request)), expected)
                if order == NO_ORDER:  # RangeStream refuses the others
                    self.assertEqual(pairs(values(self.call(STREAM, request), 1)[0]), expected)
                for writes in ((), (put(b"x", b""),)):
                    self.assertEqual(pairs(range_responses(self.call(TXN, txn(*writes, field(1, request))))[0]), expected)

    @harness.only_ours("Long reads and writes")
    def test_more_stalled_reads_than_slots_block_no_other(self):
        self.start()
        slow = self.connect(0)
        request = ALL + field(3, 600) + SERIALIZABLE
        streams = [slow.start(RANGE, request) for _ in range(READS_MAX + 10)]
        harness.wait_until("the reads have begun", lambda: self.long_reads() == len(streams), 120)
        self.assertEqual(len(pairs(self.call(RANGE, request))), 600)
        cancel(slow, streams[:-1])
        open_window(slow, streams[-1])
        self.assertEqual(len(pairs(slow.finish(streams[-1])[5:])), 600)

    @harness.only_ours("Long reads and writes")
    def test_a_member_stops_while_reads_wait(self):
        self.start()
        slow, blockers = self.hold_sorted_slots()
        for path, request in ((RANGE, sorted_by(BY_MOD)), (STREAM, sorted_by(BY_MOD, 0, NO_ORDER)),
                              (TXN, txn(put(b"x", b""), field(1, sorted_by(BY_MOD))))):
            slow.start(path, request)
        harness.wait_until("the reads are waiting", lambda: self.long_reads() >= len(blockers) + 3)
        self.member.process.send_signal(signal.SIGTERM)
        slow.close()
        self.assertEqual(self.member.wait(), -signal.SIGTERM, self.member.log.text()[-3000:])

    def test_the_gateway_and_the_audit_log_get_a_deferred_response(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        log = os.path.join(directory.name, "audit.log")
        everything = {"key": base64.b64encode(b"k").decode(), "range_end": base64.b64encode(b"l").decode(), "prev_kv": True}
        for flags in ((), (f"--audit-log-outputs={log}", "--audit-log-methods=DeleteRange")):
            self.start(*flags)
            code, _, body = self.member.get("/v3/kv/deleterange", "POST", json.dumps(everything))
            self.assertEqual((code, len(json.loads(body)["prev_kvs"])), (200, KEYS))

        def logged():
            with open(log, encoding="utf-8") as lines:
                return f'"deleted":{KEYS}' in lines.read()
        harness.wait_until("the audit log names the deletion", logged)


if __name__ == "__main__":
    harness.main()
