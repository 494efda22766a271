#!/usr/bin/env python3
"""As process 1 of a container, to which the kernel delivers only handled signals, every program ends on SIGTERM and SIGINT."""

import os
import signal
import socket
import subprocess
import unittest
from pathlib import Path

import harness

UNSHARE = ["unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child"]
STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT)


def children(pid):
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


class Init:
    """A command that runs as process 1."""

    def __init__(self, *command):
        self.process = subprocess.Popen([*UNSHARE, *map(str, command)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, env=harness.clean_environment(),
                                        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
        self.log = harness.Output(self.process.stdout)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()

    def wait_for(self, text):
        assert self.log.wait_for(text, harness.START_SECONDS_MAX), self.log.text()

    def stop(self, number):
        os.kill(children(self.process.pid)[0], number)
        return self.process.wait(harness.STOP_SECONDS_MAX)


@unittest.skipUnless(subprocess.run([*UNSHARE, "true"], capture_output=True).returncode == 0, "may not create a PID namespace")
@harness.only_ours("A signal to process 1")
class ProcessOne(unittest.TestCase):
    def test_a_member_that_serves_stops_cleanly(self):
        member = harness.Member()
        self.addCleanup(member.remove)
        for number in STOP_SIGNALS:
            with Init(*member.command()) as init:
                init.wait_for(harness.READY)
                self.assertEqual(init.stop(number), 0)
                init.wait_for("closed etcd server")

    def test_a_member_that_waits_for_its_lock(self):
        with harness.Member() as first:
            second = harness.Member(data_dir=first.data_dir)
            self.addCleanup(second.remove)
            for number in STOP_SIGNALS:
                with Init(*second.command()) as init:
                    init.wait_for("server has already been initialized")
                    self.assertIn(init.stop(number), (0, 128 + number))

    def test_a_member_that_waits_for_discovery(self):
        member = harness.Member()
        self.addCleanup(member.remove)
        command = [word for word in member.command() if not word.startswith("--initial-cluster=")]
        with socket.create_server(("127.0.0.1", 0)) as silent:
            silent.settimeout(harness.START_SECONDS_MAX)
            with Init(*command, "--discovery-token=t", f"--discovery-endpoints=127.0.0.1:{silent.getsockname()[1]}") as init:
                with silent.accept()[0]:
                    self.assertIn(init.stop(signal.SIGTERM), (0, 128 + signal.SIGTERM))

    def test_commands_that_wait(self):
        with harness.Member() as member:
            member.ctl("put", "k", "watched")
            lease = member.ctl("lease", "grant", "600").stdout.split()[1]
            for arguments, text in ((["watch", "k", "--rev=1"], "watched"), (["lease", "keep-alive", lease], "keepalived"),
                                    (["txn", "-i"], "compares:")):
                for number in STOP_SIGNALS:
                    with self.subTest(arguments), Init(harness.CTL, f"--endpoints={member.client_url}", *arguments) as init:
                        init.wait_for(text)
                        self.assertEqual(init.stop(number), 128 + number)

    def test_the_command_of_a_lock_gets_the_signal_and_the_lock_is_released(self):
        with harness.Member() as member:
            command = ["python3", "-uc", "import time; print('running'); time.sleep(600)"]
            with Init(harness.CTL, f"--endpoints={member.client_url}", "lock", "l", "--", *command) as init:
                init.wait_for("running")
                init.stop(signal.SIGTERM)
            self.assertEqual(member.ctl("get", "l", "--prefix").stdout, "")


if __name__ == "__main__":
    harness.main()
