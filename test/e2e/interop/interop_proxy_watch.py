#!/usr/bin/env python3
"""Our grpc-proxy in front of Go etcd, which ends a watch response after 1,000 revisions but gives it the current revision."""

import os
import unittest
from pathlib import Path

import harness
from harness.grpc_proxy import Proxy
from harness.raw_grpc import Connection
from harness.watch_client import PUT, Watch, create, put_op

GO_ETCD = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin")) / "etcd"


class ProxyBeforeGoEtcd(unittest.TestCase):
    def test_a_response_that_was_cut_has_the_revision_of_its_last_event(self):
        with harness.Member("--unsafe-no-fsync", program=GO_ETCD) as member, Proxy(member) as proxy:
            with Connection(member.client_url, window=2 ** 30) as connection:
                for _ in range(1005):
                    connection.call(PUT, put_op(b"k"))
            with Watch(proxy.url, create(b"k", revision=1)) as watch:
                self.assertTrue(watch.next().created)
                responses = [watch.next(), watch.next()]
            self.assertEqual([(len(one.events), one.revision) for one in responses], [(1000, 1001), (5, 1006)])


if __name__ == "__main__":
    harness.main()
