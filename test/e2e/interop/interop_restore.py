#!/usr/bin/env python3
"""Go etcd is started wherever a restore was interrupted. ETCD_REFERENCE is the folder of its programs."""

import os
import unittest
from pathlib import Path

import harness
from harness import wait_until
from harness.lineages import restore, start_together, wipe
from harness.store_damage import contents, put

CASES = harness.cases_of("datadir/atomic_restore_test.py")


class GoStartsAfterwards(CASES.InterruptedSwap):
    program = Path(os.environ["ETCD_REFERENCE"]) / "etcd"

    def run_other_program(self, member, log):
        has_barrier = (log / CASES.BARRIER).is_dir() or (member.data_dir / "member").is_file()
        member.program = self.program
        member.launch()
        member.program = harness.SERVER
        wait_until("it serves or has ended", lambda: harness.READY in member.log.text() or not member.runs())
        self.assertEqual(member.runs(), not has_barrier, member.log.text())
        if has_barrier:
            member.wait()
            return None
        found = contents(member)
        self.assertTrue(put(member, b"later", b"1"))
        member.stop()
        return found


class EachWithItsOwnTool(unittest.TestCase):
    def test_ours_joins_go_members_that_were_restored_from_the_same_file(self):
        go = Path(os.environ["ETCD_REFERENCE"])
        with harness.Cluster(programs=[go / "etcd", go / "etcd", None]) as cluster:
            *theirs, ours = cluster.members
            saved = ours.root / "saved.db"
            cluster.put("key", "saved", at=ours)
            ours.ctl("snapshot", "save", str(saved))
            wipe(*cluster.members)
            for member in cluster.members:
                restore(member, saved, cluster.members, *([go / "etcdutl"] if member in theirs else []))
            start_together(*theirs)
            cluster.put("key", "later")
            self.assertEqual(contents(ours.start()), {b"key": b"later"})
            cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main(at_a_time=2)
