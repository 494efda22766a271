#!/usr/bin/env python3
"""benchmark when a connection breaks."""

import subprocess
import unittest

import harness
from harness.faulty_relay import FaultyRelay


class BrokenConnection(unittest.TestCase):
    def test_a_read_is_repeated_and_a_write_is_reported(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            for arguments, marker, fails in (["range", "wanted"], b"wanted", False), (["put"], b"", True):
                with self.subTest(arguments[0]):
                    relay.delay_request(marker, skip=2)
                    done = subprocess.run([harness.BIN / "benchmark", f"--endpoints={relay.client_url}", *arguments,
                                           "--total=5"], capture_output=True, text=True, check=True,
                                          timeout=harness.COMMAND_SECONDS_MAX, env=harness.clean_environment())
                    self.assertEqual("Error distribution" in done.stdout, fails, done.stdout)


if __name__ == "__main__":
    harness.main(only_ours="benchmark")
