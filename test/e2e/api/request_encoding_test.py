#!/usr/bin/env python3
"""A member logs each request in the encoding that etcd would log, however the client encoded it."""

import json
import unittest

import harness
from harness.raw_grpc import field
from harness.request_encodings import KV, LEASE, logged_requests, padded, send_all

PUT, DELETE_RANGE, TXN, COMPACTION, LEASE_GRANT, LEASE_REVOKE, ALARM = range(4, 11)
EMPTY_END, ONE_KEY = field(1, b"a") + field(2, b""), field(1, b"a")


def nested(operation, levels):
    for _ in range(levels):
        operation = field(4, field(2, operation))
    return field(2, operation)


class Encodings(unittest.TestCase):
    def test_grpc_requests(self):
        unknown = field(50, b"later")
        rows = [
            (KV + "Put", unknown + field(2, b"v") + field(1, b"x") + field(3, 0) + field(1, b"a"),
             PUT, ONE_KEY + field(2, b"v") + unknown),
            (KV + "Put", padded(0x0A, 10) + padded(1, 10) + b"b" + b"\x20" + padded(5, 4), PUT, field(1, b"b") + field(4, 1)),
            (KV + "Put", field(2, b"v" * 5000) + field(1, b"b"), PUT, field(1, b"b") + field(2, b"v" * 5000)),
            (KV + "DeleteRange", EMPTY_END, DELETE_RANGE, ONE_KEY),
            (KV + "Txn", nested(field(3, EMPTY_END), 60), TXN, nested(field(3, ONE_KEY), 60)),
            (KV + "Txn", field(1, field(4, 0) + field(64, b"c") + field(3, b"a") + field(1, 0)) + nested(field(3, ONE_KEY), 0),
             TXN, field(1, field(3, b"a") + field(64, b"c") + field(4, 0)) + nested(field(3, ONE_KEY), 0)),
            (KV + "Compact", field(2, 0) + field(1, 2), COMPACTION, field(1, 2)),
            (LEASE + "LeaseGrant", b"\x78" + padded(1, 3) + field(2, 9) + field(1, 60),
             LEASE_GRANT, field(1, 60) + field(2, 9) + b"\x78" + padded(1, 3)),
            (LEASE + "LeaseRevoke", field(1, 8) + field(1, 9), LEASE_REVOKE, field(1, 9)),
            ("/etcdserverpb.Maintenance/Alarm", field(1, 0) + field(3, 1), ALARM, field(3, 1)),
        ]
        # A network thread encodes small requests, and the core loop the others.
        for threads in (0, 1):
            with self.subTest(threads=threads), harness.Member(environment={"ETCD_NET_THREADS": str(threads)}) as member:
                send_all(member, [row[:2] for row in rows])
                self.assertEqual(logged_requests(member), [row[2:] for row in rows])
                self.assertEqual(member.ctl("get", "", "--prefix", "--keys-only").stdout.split(), ["b"])

    def test_json_requests(self):
        with harness.Member() as member:
            delete = {"range_end": "", "prev_kv": False, "key": "YQ=="}
            self.assertEqual(member.get("/v3/kv/deleterange", "POST", json.dumps(delete))[0], 200)
            txn = {"success": [{"request_delete_range": delete}]}
            self.assertEqual(member.get("/v3/kv/txn", "POST", json.dumps(txn))[0], 200)
            self.assertEqual(logged_requests(member), [(DELETE_RANGE, ONE_KEY), (TXN, nested(field(3, ONE_KEY), 0))])

    def test_hashkv_of_a_negative_revision_is_the_hash_of_no_rows(self):
        with harness.Member() as member:
            of_no_rows = member.hash()[0]
            member.ctl("put", "a", "1")
            self.assertEqual(member.hash(-5), (of_no_rows, "-5"))


if __name__ == "__main__":
    harness.main()
