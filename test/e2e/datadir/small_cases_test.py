#!/usr/bin/env python3
"""Replays seeded cases of test/unit/recovery/small_world.h with real processes: after each start, the members that the model
names serve, and no others. With etcd's own flags this is a twin test. SEED and CASES choose another sample."""

import os
import shutil
import subprocess
import unittest

import harness
from harness import Cluster, wait_until
from harness.lineages import restore, wait_for_one_lineage
from harness.store_damage import damage_end_of_log

CASES = int(os.environ.get("CASES", "3"))
HAS_LINEAGES = harness.differs("Members with the same IDs")
SETTLED = ("waiting to start", "starting etcd server")


def copy(source, target):
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


def is_modelled(kinds, mode):
    """The model has no Raft log, and so does not know which member stops at a conflict of committed entries."""
    if mode == "auto":
        return kinds.count("stale") < 2
    # A wiped or cloned voter breaks Raft's assumptions, and Go etcd mixes histories that have the same IDs.
    histories = {kind if "restore" in kind else "first" for kind in kinds if kind != "damaged"}
    return (kinds.count("stale") < 2 and not {"cloned", "staging", "empty"} & set(kinds) and
            (len(histories) == 1 or (HAS_LINEAGES and not {"older_restore", "newer_restore"} <= histories)))


def serves(member):
    return member.runs() and harness.READY in member.log.text() and (member.status() or {}).get("leader", "0") != "0"


class SmallCases(unittest.TestCase):
    def make_volumes(self, cluster):
        first = cluster.members[0]
        for volume, snapshot in (("stale", "older_restore"), ("current", "newer_restore")):
            cluster.start()
            cluster.put("key", volume)
            cluster.wait_for_equal_hashes()
            if HAS_LINEAGES:
                wait_for_one_lineage(cluster.members)
            first.ctl("snapshot", "save", str(first.root / snapshot))
            for member in [*cluster.followers(), cluster.leader()]:
                member.kill()
                copy(member.data_dir, member.root / volume)
        for member in cluster.members:
            member.flags.append("--force-new-cluster")
            cluster.put("key", member.name, at=member.start())
            member.flags.pop()
            member.stop()
            copy(member.data_dir, member.root / "forced")

    def install(self, cluster, index, kind, mode):
        member, neighbour = cluster.members[index], cluster.members[(index + 1) % 3]
        shutil.rmtree(member.data_dir, ignore_errors=True)
        initial = f"{member.name}={member.peer_url}" if kind == "staging" else cluster.initial()
        member.flags[0] = f"--initial-cluster={initial}"
        if "restore" in kind:
            restore(member, cluster.members[0].root / kind, None if mode == "auto" else cluster.members)
        elif kind != "empty":
            owner = neighbour if kind in ("cloned", "staging") else member
            copy(owner.root / (kind if kind in ("stale", "forced") else "current"), member.data_dir)
        if kind == "no_lineage":
            (member.data_dir / "member/LINEAGE").unlink(missing_ok=True)
        if kind == "damaged":
            damage_end_of_log(member)

    def replay(self, mode, *flags):
        lines = subprocess.run([harness.PROGRAMS / "small_cases_client", mode, os.environ.get("SEED", "1"), str(20 * CASES)],
                               capture_output=True, text=True, check=True).stdout.splitlines()
        cases = [line.split() for line in lines if is_modelled(line.split()[:3], mode)][:CASES]
        self.assertEqual(len(cases), CASES)
        with Cluster(*flags) as cluster:
            self.make_volumes(cluster)
            for case in cases:
                for member in cluster.alive():
                    member.kill()
                for index, kind in enumerate(case[:3]):
                    self.install(cluster, index, kind, mode)
                with self.subTest(" ".join(case)):
                    for started, expected in (step.split(":") for step in case[3:]):
                        self.check_start(cluster, cluster.members[int(started)], expected)

    def check_start(self, cluster, member, expected):
        member.launch()
        wait_until("a decision", lambda: not member.runs() or any(text in member.log.text() for text in SETTLED))
        wait_until(f"[{expected}] serve after the start of {member.name}",
                   lambda: "".join(str(i) for i, other in enumerate(cluster.members) if serves(other)) == expected, 60)
        if expected:  # as in the model
            wait_until("a write", lambda: any(
                cluster.members[int(i)].ctl("put", "key", member.name, check=False).returncode == 0 for i in expected))

    @harness.only_ours("Automatic start")
    def test_auto(self):
        self.replay("auto", "--initial-cluster-state=auto", "--max-learners=2")

    def test_plain_flags(self):
        self.replay("plain")


if __name__ == "__main__":
    harness.main(at_a_time=2)
