#!/usr/bin/env python3
"""The tests of member_operations_test.py with Go members, and --leader-priority beside them."""

import os
import unittest
from pathlib import Path

import harness
from harness import Cluster, wait_until

GO = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference")) / "etcd"
Operations = harness.cases_of("member/member_operations_test.py").Operations


class OnlyGo(Operations):
    programs = [GO] * 3


class Mixed(Operations):
    programs = [None, GO, GO]


class Priority(unittest.TestCase):
    def test_a_go_leader_is_asked_for_the_leadership(self):
        cluster = Cluster(programs=[None, GO, GO])
        ours, go, _ = cluster.members
        ours.flags.append("--leader-priority=2")
        with cluster:
            wait_until("ours leads", lambda: cluster.leader() is ours)
            ours.ctl("move-leader", cluster.id_of(go))
            wait_until("ours leads again", lambda: cluster.leader() is ours)

    def test_priority_0_hands_over_to_a_go_member(self):
        cluster = Cluster(programs=[None, GO, GO])
        ours = cluster.members[0]
        ours.flags.append("--leader-priority=0")
        with cluster:
            leader = wait_until("a Go member leads", lambda: (found := cluster.leader()) is not ours and found)
            seen = len(ours.log.lines)
            leader.ctl("move-leader", cluster.id_of(ours), check=False)  # It may miss the short leadership.
            self.assertTrue(ours.log.wait_for("to a member with a higher priority", harness.COMMAND_SECONDS_MAX, seen))
            wait_until("a Go member leads again", lambda: cluster.leader() is not ours)


if __name__ == "__main__":
    harness.main(at_a_time=2)
