#!/usr/bin/env python3
"""Go etcd is started wherever a restore was interrupted. ETCD_REFERENCE is the folder of its programs."""

import os
from pathlib import Path

import harness
from harness import wait_until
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


if __name__ == "__main__":
    harness.main(at_a_time=2)
