#!/usr/bin/env python3
"""Requests in random encodings, beside real etcd: the same log entries, and equal data in a mixed cluster."""

import os
import random
import unittest
from pathlib import Path

import harness
from harness.raw_grpc import field
from harness.request_encodings import KV, logged_requests, random_request, send_all

REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin"))


def requests(seed):
    rng = random.Random(seed)
    return [random_request(rng) for _ in range(300)]


class Encodings(unittest.TestCase):
    def test_we_log_the_bytes_that_etcd_logs(self):
        sent = requests(1) + [(KV + "Put", field(1, 5) + field(1, b"mistyped"))]
        with harness.Member() as ours, harness.Member(program=REFERENCE / "etcd") as real:
            for member in (ours, real):
                send_all(member, sent)
            self.assertEqual(len(logged_requests(real)), len(sent))
            self.assertEqual(logged_requests(ours), logged_requests(real))

    def test_members_of_3_6_17_apply_what_we_apply(self):
        with harness.Cluster(programs=[None, REFERENCE / "etcd-3.6.17", REFERENCE / "etcd"]) as cluster:
            send_all(cluster.members[0], requests(2) + [(KV + "Put", field(1, 5) + field(1, b"mistyped"))])
            cluster.wait_for_equal_hashes()
            self.assertEqual(len(cluster.alive()), 3)
            self.assertNotIn("errors", cluster.members[0].status())

    def test_we_apply_unknown_fields_that_only_go_can_skip(self):
        unknown = b"\x7a" + b"\x80" * 7 + b"\0" + b"\x7b" * 400 + b"\x7c" * 400
        with harness.Cluster(programs=[REFERENCE / "etcd", REFERENCE / "etcd", None]) as cluster:
            real = cluster.members[0]
            cluster.ctl("move-leader", cluster.id_of(real))
            send_all(real, [("/etcdserverpb.Lease/LeaseGrant", field(1, 600) + field(2, 7) + unknown),
                            (KV + "Put", field(1, b"k") + field(3, 7) + unknown)])
            self.assertEqual(cluster.wait_for_equal_hashes()[1], "2")
            self.assertEqual(len(cluster.alive()), 3)


if __name__ == "__main__":
    harness.main()
