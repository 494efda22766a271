#!/usr/bin/env python3
"""Go etcd and its tools on our member/snap/db: on copies that were taken under load, and on the directory after a kill."""

import os
import subprocess
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, wait_until
from harness.database_file import Churn, copy_of, restored_contents
from harness.store_damage import contents

REAL = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin"))
HOLD = "--hold-cluster-version"
SMALL_LOG = "--snapshot-count=10"


def has_version(member):
    return b"not_decided" not in member.get("/version")[2]


def switch(member, program):
    """Kills the member, and starts another program on its directory."""
    member.kill()
    member.program = program
    member.flags = [flag for flag in member.flags if flag != HOLD] + ([HOLD] if program == harness.SERVER else [])
    return member.start()


class GoOnOurFile(unittest.TestCase):
    def test_copies_under_load_are_restored(self):
        with Member() as member, Churn(member) as churn:
            for _ in range(3):
                churn.advance(100)
                copy = copy_of(member)
                subprocess.run([REAL / "etcdutl", "snapshot", "status", copy], check=True, capture_output=True)
                last = churn.last_step_of(restored_contents(copy, REAL / "etcd", REAL / "etcdutl"))
            self.assertGreater(last, 0)

    def check_single_member(self, go):
        with Member(SMALL_LOG, program=go) as member:
            wait_until("a cluster version", lambda: has_version(member))
            last = 0
            for program in (harness.SERVER, go) * 2:
                with Churn(member, after=last) as churn:
                    churn.advance(90)
                    # Go etcd is stopped cleanly, so that only our kills are on trial.
                    member.kill() if program == go else member.stop()
                last = churn.last_step_of(contents(switch(member, program)))
                self.assertGreaterEqual(last, churn.acknowledged)

    def test_go_starts_after_a_kill_of_a_single_member(self):
        self.check_single_member(REAL / "etcd")

    def test_so_does_3_5_while_its_version_is_held(self):
        self.check_single_member(REAL / "etcd-3.5.37")

    def check_cluster(self, go):
        with Cluster(SMALL_LOG, programs=[go] * 3) as cluster:
            wait_until("a cluster version", lambda: all(map(has_version, cluster.members)))
            for member in cluster.members:
                member.stop()
                switch(member, harness.SERVER)
            with Churn(cluster.members[0]) as churn:
                churn.advance(200)
                for member in cluster.members:
                    member.kill()
            for member in cluster.members:
                member.program = go
                member.flags.remove(HOLD)
            cluster.start()
            for member in cluster.members:
                keys = wait_until("its keys", lambda: contents(member))
                self.assertGreaterEqual(churn.last_step_of(keys), churn.acknowledged)
            cluster.wait_for_equal_hashes()

    def test_go_starts_after_a_kill_of_a_cluster(self):
        self.check_cluster(REAL / "etcd")

    def test_so_does_a_cluster_of_3_5(self):
        self.check_cluster(REAL / "etcd-3.5.37")


if __name__ == "__main__":
    harness.main(at_a_time=2)
