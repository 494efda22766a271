#!/usr/bin/env python3
"""A disk that stalls during a sync: reads are still served, on a single member and on each member of a cluster."""

import select
import tempfile
import unittest

import harness
from harness.faulty_disk import FaultyDisk
from harness.raw_grpc import END_STREAM, Connection, field

RANGE, PUT = "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put"
READS = 50


def put(value):
    return field(1, b"key") + field(2, value)


def is_answered(connection, stream):
    while select.select([connection.socket], [], [], 0)[0]:
        _, flags, number, _ = connection.read_frame()
        if number == stream and flags & END_STREAM:
            return True
    return False


class StalledDisk(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="etcd-e2e-")
        self.addCleanup(folder.cleanup)
        self.disk = FaultyDisk(folder.name)

    def check(self, members):
        writer, *readers = [Connection(member.client_url) for member in [members[0], *members]]
        writer.call(PUT, put(b"before"))
        for reader in readers:
            self.assertIn(b"before", reader.call(RANGE, field(1, b"key")))
        self.disk.stall()
        try:
            stream = writer.start(PUT, put(b"after"))
            for reader in readers * READS:
                self.assertIn(b"before", reader.call(RANGE, field(1, b"key")))
            self.assertFalse(is_answered(writer, stream))
        finally:
            self.disk.slow_down()
        writer.finish(stream)
        for reader in readers:
            self.assertIn(b"after", reader.call(RANGE, field(1, b"key")))

    def test_alone(self):
        with harness.Member(environment=self.disk.environment) as member:
            self.check([member])

    def test_at_each_member_of_a_cluster(self):
        cluster = harness.Cluster("--election-timeout=10000")
        for member in cluster.members:
            member.environment = self.disk.environment
        with cluster:
            self.check(cluster.members)


if __name__ == "__main__":
    harness.main()
