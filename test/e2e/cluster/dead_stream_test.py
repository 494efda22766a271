#!/usr/bin/env python3
"""A stream between members whose bytes are not acknowledged is given up, and the messages take another way."""

import unittest

import harness
from harness.firewall import Firewall
from harness.health_reports import hex_id

FIREWALL = Firewall.create()
LOST = "lost TCP streaming connection with remote peer"


@harness.only_ours("A half-broken member")
class DeadStream(unittest.TestCase):
    @unittest.skipIf(FIREWALL is None, "needs root, nft and a network namespace")
    def test_a_follower_whose_peer_port_is_blocked_serves_again(self):
        for scheme, flags in (("http", []), ("https", ["--peer-auto-tls"])):
            with self.subTest(scheme), harness.Cluster(*flags, peer_scheme=scheme) as cluster:
                cluster.wait_for_streams()
                follower = cluster.followers()[0]
                FIREWALL.block_port(follower)
                harness.wait_until("the end of its streams", lambda member=follower: any(
                    LOST in line and "stream-writer-type" in line for line in member.log.text().splitlines()))
                cluster.put("key", scheme, at=follower)
                cluster.wait_for_equal_hashes()

    @unittest.skipIf(FIREWALL is None, "needs root, nft and a network namespace")
    def test_a_leader_to_which_no_renewal_can_be_forwarded_hands_over(self):
        with harness.Cluster(harness.STEADY_3S) as cluster:
            cluster.wait_for_streams()
            leader, (blocked, other) = cluster.leader(), cluster.followers()
            lease = leader.ctl("lease", "grant", "600").stdout.split()[1]
            number, term = hex_id(blocked), int(leader.status()["raftTerm"])
            FIREWALL.block_port(blocked)
            harness.wait_until("the end of the streams that it writes", lambda: sum(
                LOST in line and "stream-writer-type" in line for line in blocked.log.text().splitlines()) >= 4)
            harness.wait_until("the transfer", lambda: cluster.ctl("move-leader", number, check=False).returncode == 0)
            self.assertTrue(blocked.log.wait_for("a voter cannot connect to this member", 60))
            for member in (leader, blocked, other):
                self.assertIn("TTL(600)", member.ctl("lease", "keep-alive", "--once", "--command-timeout=30s", lease).stdout)
            self.assertGreaterEqual(int(other.status()["raftTerm"]), term + 2)

    def test_a_follower_that_has_stopped_reading_catches_up_afterwards(self):
        with harness.Cluster(harness.STEADY_3S, "--raft-write-timeout=1h", "--raft-read-timeout=1h") as cluster:
            cluster.wait_for_streams()
            leader, paused = cluster.leader(), cluster.followers()[0]
            paused.pause()
            start = len(leader.log.lines)
            for _ in range(5):
                leader.ctl("put", "large", "--command-timeout=60s", stdin="x" * 1_400_000)
            self.assertTrue(leader.log.wait_for(LOST, 60, start))
            paused.resume()
            cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main(at_a_time=2)
