#!/usr/bin/env python3
"""Requests that read or change very many keys: other requests are served meanwhile, and their reads are consistent."""

import threading
import time
import unittest

import harness
from harness.raw_grpc import DATA, END_STREAM, Connection, field, fields

RANGE, PUT, TXN, DELETE = (f"/etcdserverpb.KV/{name}" for name in ("Range", "Put", "Txn", "DeleteRange"))
KEYS = 100_000
KEY_END = "-" * 60  # long enough that a delete of all keys spills to disk before it completes
PUTS_OF_A_TXN = 100
BY_VERSION, DESCEND = 1, 2
SERIALIZABLE = field(7, 1)  # other requests wait for committed entries


def message(answer):
    """The fields of the one gRPC message."""
    return dict(fields(answer[5:]))


def all_keys(*more):
    return b"".join((field(1, b"k"), field(2, b"l"), *more))


class Reader(threading.Thread):
    """Polls a key; records the time of each response and the values seen."""

    def __init__(self, url, request):
        super().__init__(daemon=True)
        self.url, self.request = url, request
        self.answers, self.counts = [], set()
        self.stopping = False

    def run(self):
        while not self.stopping:
            with Connection(self.url) as connection:  # The connection's window is never replenished.
                for _ in range(500):
                    answer = message(connection.call(RANGE, self.request))
                    self.answers.append(time.monotonic())
                    self.counts.add(answer.get(4, 0))
                    if self.stopping:
                        return

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping = True
        self.join()


class LongRequests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member(f"--max-txn-ops={PUTS_OF_A_TXN}").start()
        cls.addClassCleanup(cls.member.remove)
        cls.fill()

    @classmethod
    def fill(cls):
        with Connection(cls.member.client_url, window=1 << 30) as connection:
            for start in range(0, KEYS, PUTS_OF_A_TXN):
                puts = (field(1, f"k{i:07}{KEY_END}".encode()) + field(2, b"v") for i in range(start, start + PUTS_OF_A_TXN))
                connection.call(TXN, b"".join(field(2, field(2, put)) for put in puts))

    def served_during(self, path, request, *read_options):
        """The response, and a reader that ran throughout."""
        with Connection(self.member.client_url, window=1 << 30) as connection, \
                Reader(self.member.client_url, b"".join((field(1, f"k{0:07}{KEY_END}".encode()), *read_options))) as reader:
            harness.wait_until("the reader has started", lambda: reader.answers)
            begin = time.monotonic()
            answer = message(connection.call(path, request))
            end = time.monotonic()
            # The first of these may answer a read that was served before the end.
            harness.wait_until("two more reads are answered", lambda: sum(at > end for at in reader.answers) >= 2)
        times = [begin, *(at for at in reader.answers if begin < at < end), end]
        longest = max(later - earlier for earlier, later in zip(times, times[1:]))
        print(f"{path}: {1000 * (end - begin):.0f} ms, {len(times) - 2} reads meanwhile, longest gap {1000 * longest:.0f} ms")
        if harness.differs("Long reads and writes"):
            self.assertGreater(len(times), 12, "other requests were not served meanwhile")
        return answer, reader

    def test_a_transaction_that_sorts_everything_again_and_again(self):
        sort = all_keys(field(3, 1), field(5, DESCEND), field(6, BY_VERSION))
        answer, _ = self.served_during(TXN, b"".join(field(2, field(1, sort)) for _ in range(10)))
        self.assertEqual(answer[2], 1)

    def test_a_long_response_is_sent_in_large_frames(self):
        with Connection(self.member.client_url, window=1 << 30) as connection:
            stream, sizes, ends = connection.start(RANGE, all_keys(field(3, 2500))), [], False
            while not ends:
                kind, flags, number, payload = connection.read_frame()
                ends = number == stream and flags & END_STREAM
                if kind == DATA:
                    sizes.append(len(payload))
        self.assertGreater(sum(sizes), 200_000)
        self.assertLess(len([size for size in sizes if size < 5000]), 8, sizes)

    def test_nested_transactions_with_more_operations_than_the_limit(self):
        sort = all_keys(field(3, 1), field(5, DESCEND), field(6, BY_VERSION))
        one_key = field(2, field(1, field(1, b"k")))
        nested = field(2, field(4, field(2, field(1, sort)) + one_key * (PUTS_OF_A_TXN // 2)))
        answer, _ = self.served_during(TXN, nested * 10)
        self.assertEqual(answer[2], 1)

    def test_a_deletion_of_everything(self):
        answer, reader = self.served_during(DELETE, all_keys(), SERIALIZABLE)
        self.assertEqual(answer[2], KEYS)
        self.assertEqual(reader.counts, {0, 1})
        self.fill()

    def test_a_member_that_is_killed_amid_a_deletion(self):
        revision = int(self.member.status()["header"]["revision"])
        with Connection(self.member.client_url) as connection:
            connection.start(DELETE, all_keys())
            self.member.status()
            self.member.restart()
        with Connection(self.member.client_url) as connection:
            answer = message(connection.call(RANGE, all_keys(field(9, 1))))
        now = int(self.member.status()["header"]["revision"])
        self.assertIn((answer.get(4, 0), now), {(KEYS, revision), (0, revision + 1)})
        if now > revision:
            self.fill()


if __name__ == "__main__":
    harness.main()
