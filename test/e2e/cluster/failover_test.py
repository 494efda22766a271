#!/usr/bin/env python3
"""Followers drop a dead leader long before Go etcd's do. No client may see that as an error."""

import concurrent.futures
import json
import unittest

import harness
from harness import Cluster
from harness.auth_client import text
from harness.watch_client import Watch, create

HAS_LEADER = {"Grpc-Metadata-hasleader": "true"}
NO_LEADER = "etcdserver: no leader"


def read_with_leader(member):
    code, _, body = member.get("/v3/kv/range", "POST", json.dumps({"key": text("k"), "serializable": True}), HAS_LEADER)
    return "" if code == 200 else json.loads(body)["message"]


def watch_with_leader(member):
    with Watch(member.client_url, create(b"k"), extra=[(b"hasleader", b"true")]) as watch:
        return watch.next(30) is not None


class Failover(unittest.TestCase):
    def test_calls_that_require_a_leader_wait_out_the_election(self):
        with Cluster(harness.STEADY_5S) as cluster, concurrent.futures.ThreadPoolExecutor(3) as pool:
            leader, (asked, other) = cluster.leader(), cluster.followers()
            other.pause()  # The election lasts until it votes.
            leader.kill()
            if harness.differs("The leader's process exits"):
                self.assertTrue(asked.log.wait_for("the leader's process has exited", 20))
            read, watch = pool.submit(read_with_leader, asked), pool.submit(watch_with_leader, asked)
            health = pool.submit(asked.get, "/health")
            self.assertNotIn("errors", asked.status())
            concurrent.futures.wait([read, watch, health], timeout=0.3)  # A refusal would come at once.
            other.resume()
            self.assertEqual(read.result(), "")
            self.assertTrue(watch.result())
            self.assertNotIn(b"NO LEADER", health.result()[2])

    def test_they_are_refused_when_no_leader_is_elected(self):
        with Cluster("--election-timeout=500", "--heartbeat-interval=50", size=2) as cluster:
            leader, follower = cluster.leader(), cluster.followers()[0]
            with Watch(follower.client_url, create(b"k"), extra=[(b"hasleader", b"true")]) as watch:
                self.assertTrue(watch.next().created)
                leader.kill()
                harness.wait_until("a refusal", lambda: read_with_leader(follower) == NO_LEADER)
                self.assertFalse(watch_with_leader(follower))
                self.assertEqual(follower.status()["errors"], [NO_LEADER])
                self.assertIn(b"RAFT NO LEADER", follower.get("/health")[2])
                self.assertIsNotNone(watch.end(30))


if __name__ == "__main__":
    harness.main(at_a_time=2)
