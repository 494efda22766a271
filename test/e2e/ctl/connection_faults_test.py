#!/usr/bin/env python3
"""etcdctl behind a load balancer that resets streams, or that is slow to connect."""

import unittest

import harness
from harness.background_ctl import BackgroundCtl
from harness.faulty_relay import CANCEL, INTERNAL_ERROR, FaultyRelay


class ConnectionFaults(unittest.TestCase):
    def setUp(self):
        self.member = harness.Member().start()
        self.addCleanup(self.member.remove)

    def background(self, target, *arguments):
        command = BackgroundCtl(target, *arguments)
        self.addCleanup(command.process.kill)
        return command

    def check_watches_resume(self, code):
        with FaultyRelay(self.member) as relay:
            self.member.ctl("put", "e/1", "initial")
            commands = [self.background(relay, "watch", "e/1", "--rev=1"), self.background(relay, "elect", "-l", "e")]
            for command in commands:
                command.line("initial")
            for value in "first", "second", "third":
                self.member.ctl("put", "e/1", value)
                for command in commands:
                    command.line(value)
                relay.reset_streams(code)

    def test_watches_resume_after_a_reset(self):
        self.check_watches_resume(INTERNAL_ERROR)

    @harness.only_ours("etcdctl watch after a load balancer")
    def test_watches_resume_after_a_reset_that_says_cancel(self):
        self.check_watches_resume(CANCEL)

    def test_a_watch_resumes_when_the_new_login_is_slow(self):
        with harness.Member("--bcrypt-cost=4") as member, FaultyRelay(member) as relay:
            for command in "put k before", "user add root:secret", "user grant-role root root", "auth enable":
                member.ctl(*command.split())
            watch = self.background(relay, "--user=root:secret", "--dial-timeout=3s", "watch", "k", "--rev=1")
            watch.line("before")
            relay.cut()
            for command in "user passwd root --interactive=false", "put k after":  # The first invalidates the token.
                member.ctl("--user=root:secret", *command.split(), stdin="secret\n")
            # Every login takes longer than the dial timeout, so repeating it with the same limit does not help.
            slow_login = relay.add_latency(b"secret", seconds=3.2)
            relay.heal()
            self.assertTrue(watch.output.wait_for("after", 60), watch.output.text())
            self.assertTrue(slow_login.is_set())

    def test_a_handshake_may_take_longer_than_the_dial_timeout(self):
        with FaultyRelay(self.member, handshake_seconds=2.5) as relay:
            self.assertEqual(harness.ctl("--command-timeout=30s", "put", "a", "1", endpoint=relay.client_url).stdout, "OK\n")


if __name__ == "__main__":
    harness.main(at_a_time=3)
