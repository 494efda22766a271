#!/usr/bin/env python3
"""A follower takes entries more slowly than the leader sends them."""

import unittest
from pathlib import Path

import harness

SOCKETS = Path("/proc/net/tcp")


def queued_bytes(port: int) -> int:
    """The longest send queue among the connections that were accepted on `port`."""
    rows = [line.split() for line in SOCKETS.read_text().splitlines()[1:]]
    return max((int(row[4].split(":")[0], 16) for row in rows if row[1].endswith(f":{port:04X}")), default=0)


class SlowLink(unittest.TestCase):
    @harness.only_ours("A slow link between members")
    @unittest.skipUnless(SOCKETS.exists(), "the kernel does not list its sockets")
    def test_the_backlog_does_not_wait_in_the_kernel(self) -> None:
        """A write behind megabytes in the kernel would time out although the link moves. The stream would be cut, and the
        copies that are sent next would fill the link for ever."""
        with harness.Cluster(harness.STEADY_5S) as cluster:
            leader, slow = cluster.leader(), cluster.followers()[0]
            slow.pause()
            for _ in range(5):
                leader.ctl("put", "large", "--command-timeout=60s", stdin="x" * 1_400_000)
            port = int(leader.peer_url.rsplit(":", 1)[1])
            harness.wait_until("short send queues", lambda: queued_bytes(port) < 1 << 20, 10)
            slow.resume()
            cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main()
