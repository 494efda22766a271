#!/usr/bin/env python3
"""Nested transactions that Go etcd accepts: many operations, and a put and a delete of one key. The expected responses and
hashes are those of Go etcd; `make interop` runs this file against it."""

import base64
import json
import unittest

import harness
from harness.grpc_proxy import Proxy
from harness.raw_grpc import Connection
from harness.watch_client import TXN, Watch, create, nested_txn_of, txn_of

PUT_THEN_DELETE = nested_txn_of(txn_of([(b"a", b"new")]), txn_of([(b"b", b"new")]), txn_of(deletes=[(b"a", b"c")]))
EVENTS = [("PUT", b"a", b"old"), ("PUT", b"b", None), ("DELETE", b"a", b"old"), ("DELETE", b"b", None)]


def events_of(response):
    """(type, key, previous value) of each event."""
    return [(kind, pair[0], prev and prev[1]) for kind, pair, prev in response.events]


def run(url, transaction):
    with Connection(url) as connection:
        return connection.call(TXN, transaction)


class WithMember(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(harness.Member())

    def check_put_then_delete(self, url):
        harness.ctl("put", "a", "old", endpoint=url)
        with Watch(url, create(b"a", b"c", prev=True)) as live:
            start = live.next().revision + 1
            self.assertTrue(run(url, PUT_THEN_DELETE), "the transaction was refused")
            self.assertEqual(events_of(live.next()), EVENTS)
        with Watch(url, create(b"a", b"c", start, prev=True)) as later:
            self.assertTrue(later.next().created)
            self.assertEqual(events_of(later.next()), EVENTS)
        self.assertEqual(harness.ctl("get", "a", "c", endpoint=url).stdout, "")


class NestedTransactions(WithMember):
    def test_put_then_delete_with_compaction_and_restart(self):
        self.check_put_then_delete(self.member.client_url)
        self.member.ctl("put", "a", "again")
        hashes = [self.member.hash(3)[0], self.member.hash()[0]]
        self.member.ctl("compact", "--physical", "3")
        for _ in range(2):
            with Watch(self.member.client_url, create(b"a", b"c", 3, prev=True)) as watch:
                self.assertTrue(watch.next().created)
                self.assertEqual(events_of(watch.next()), [("DELETE", b"a", None), ("DELETE", b"b", None), ("PUT", b"a", None)])
            hashes.append(self.member.hash()[0])
            self.member.restart()
        self.member.ctl("compact", "--physical", "4")
        hashes.append(self.member.hash()[0])
        self.assertEqual(hashes, [2204653931, 3073962963, 2252823242, 2252823242, 2252823242])

    def test_each_nested_transaction_gets_the_rest_of_the_limit(self):
        def status(count, puts):
            def put(name):
                return {"request_put": {"key": base64.b64encode(name.encode()).decode()}}
            nested = [{"request_txn": {"success": [put(f"{i}/{k}") for k in range(puts)]}} for i in range(count)]
            return self.member.get("/v3/kv/txn", "POST", json.dumps({"success": nested}))[0]
        self.assertEqual([status(127, 1), status(128, 1), status(64, 64), status(64, 65)], [200, 400, 200, 400])


class ThroughProxy(WithMember):
    def test_put_then_delete_through_the_proxy(self):
        for flags in ((), ("--namespace=space/",), ("--experimental-leasing-prefix=leasing/",)):
            with self.subTest(flags), Proxy(self.member, *flags) as proxy:
                self.check_put_then_delete(proxy.url)


if __name__ == "__main__":
    harness.main()
