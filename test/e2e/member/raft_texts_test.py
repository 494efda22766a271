#!/usr/bin/env python3
"""The Raft log lines that operators search for, and `raft.status` of /debug/vars."""

import json
import shutil
import tempfile
import unittest

import harness
from harness import Cluster, wait_until


def raft_status(member):
    return json.loads(member.get("/debug/vars")[2])["raft.status"]


class RaftTexts(unittest.TestCase):
    def test_an_election_and_a_lost_quorum_are_logged(self):
        with Cluster(size=2) as cluster:
            leader = cluster.leader()
            name = raft_status(leader)["id"]
            next(member for member in cluster.members if member is not leader).kill()
            for text in ("switched to configuration voters=(", "is starting a new election at term", "became follower at term",
                         "became pre-candidate at term", "became candidate at term", "became leader at term",
                         f"elected leader {name} at term", "stepped down to follower since quorum is not active",
                         f"lost leader {name} at term"):
                self.assertTrue(leader.log.wait_for(f"{name} {text}", 60), text)

    def test_a_member_that_lost_acknowledged_entries_stops(self):
        # Only the leader that got the acknowledgements notices, so it must outlast a busy machine.
        with Cluster("--election-timeout=10000") as cluster, tempfile.TemporaryDirectory() as scratch:
            leader, follower = cluster.leader(), cluster.followers()[0]
            name = raft_status(follower)["id"]
            follower.stop()
            shutil.copytree(follower.data_dir, f"{scratch}/old")
            follower.start()
            cluster.put("key", "value", at=leader)
            commit = raft_status(leader)["commit"]
            wait_until("the follower has the put", lambda: raft_status(leader)["progress"][name]["match"] >= commit)
            follower.stop()
            wait_until("the leader has noticed", lambda: raft_status(leader)["progress"][name]["state"] == "StateProbe")
            shutil.rmtree(follower.data_dir)
            shutil.copytree(f"{scratch}/old", follower.data_dir)
            follower.launch()
            self.assertNotEqual(follower.wait(), 0)
            self.assertRegex(follower.log.text(), r"tocommit\(\d+\) is out of range \[lastIndex\(\d+\)\]")


if __name__ == "__main__":
    harness.main()
