#!/usr/bin/env python3
"""Runs cross-compiled programs under the emulator whose command line is in ETCD_EMULATOR. `make arm64` calls this."""

import os
import shlex
import subprocess
import unittest

import harness

EMULATOR = shlex.split(os.environ["ETCD_EMULATOR"])


class EmulatedMember(harness.Member):
    def command(self):
        return EMULATOR + super().command()

    def output_of(self, *arguments):
        done = subprocess.run([*EMULATOR, harness.CTL, f"--endpoints={self.client_url}", *arguments], capture_output=True,
                              text=True, timeout=harness.COMMAND_SECONDS_MAX, env=harness.clean_environment())
        if done.returncode != 0:
            raise AssertionError(f"etcdctl {' '.join(arguments)}: exit {done.returncode}\n{done.stderr}")
        return done.stdout


class Emulated(unittest.TestCase):
    def test_a_put_is_read_back_before_and_after_a_kill(self):
        with EmulatedMember() as member:
            self.assertEqual(member.output_of("put", "schlüssel", "größe"), "OK\n")
            self.assertEqual(member.output_of("get", "schlüssel"), "schlüssel\ngröße\n")
            member.restart()
            self.assertEqual(member.output_of("get", "schlüssel"), "schlüssel\ngröße\n")


if __name__ == "__main__":
    harness.main()
