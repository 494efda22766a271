"""Checks that an operator can read the stacks of a program, however it was linked and stripped."""

import re
import signal
import subprocess
import unittest
from pathlib import Path

import harness

FUNCTION = "server_main"  # on the main thread's stack


def check_stack_names(test: unittest.TestCase, program: Path) -> None:
    """The profile pages and SIGQUIT name functions, and so does addr2line for the offsets that SIGQUIT prints."""
    with harness.Member("--enable-pprof", program=program) as member:
        # The page does not wait for a thread that gets no CPU.
        frame = harness.wait_until("a frame with a name", lambda: re.search(
            rf"\t(0x\w+)\tcli::{FUNCTION}", member.get("/debug/pprof/goroutine")[2].decode()), 10)
        test.assertIn(FUNCTION, member.get(f"/debug/pprof/symbol?{frame[1]}")[2].decode())
        member.stop(signal.SIGQUIT)
        offsets = re.findall(rf"etcd\(\+(0x\w+)\)\[{frame[1]}\] _Z\w+{FUNCTION}", member.log.text())
        test.assertEqual(len(offsets), 1, member.log.text())
    test.assertIn(FUNCTION, subprocess.check_output(["addr2line", "-Cfie", program, *offsets], text=True))
