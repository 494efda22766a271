#!/usr/bin/env python3
"""etcdctl lock and elect through outages, and the command of a holder that is cut off, stopped or killed."""

import fcntl
import os
import shlex
import signal
import sys
import unittest

import harness
from harness.background_ctl import BackgroundCtl
from harness.faulty_relay import FaultyRelay

FAST = ["--heartbeat-interval=20", "--election-timeout=200"]
SHORT_TTL = 6 * harness.PATIENCE
# Holds a file lock for as long as it lives, and survives SIGTERM.
STUBBORN = """import fcntl, signal, sys, time
signal.signal(signal.SIGTERM, signal.SIG_IGN)
file = open(sys.argv[1], "w")
fcntl.flock(file, fcntl.LOCK_EX)
print("running", flush=True)
time.sleep(120)"""


def is_free(path):
    with open(path, "w") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


def keys(member, prefix):
    return member.ctl("get", "--prefix", prefix, "--keys-only", check=False).stdout.split()


class LockFaults(unittest.TestCase):
    def background(self, target, *arguments):
        command = BackgroundCtl(target, *arguments)
        self.addCleanup(command.process.kill)
        return command

    def stubborn_holder(self, target, path, ttl):
        """The stubborn process is a subprocess of the command, which itself ends at SIGTERM."""
        script = shlex.join([sys.executable, "-c", STUBBORN, str(path)]) + "; true"
        holder = self.background(target, "lock", f"--ttl={ttl}", "l", "--", "sh", "-c", script)
        holder.line("running")
        return holder

    def waiting_holder(self, target, path, *flags):
        """The command succeeds once `path` exists."""
        script = f"echo running; until [ -e {path} ]; do sleep 0.05; done; echo finished"
        holder = self.background(target, "lock", "--ttl=90", *flags, "l", "--", "sh", "-c", script)
        holder.line("running")
        return holder

    def test_waiters_get_their_turn_after_a_time_without_a_leader(self):
        with harness.Cluster(*FAST) as cluster:
            member = cluster.members[0]
            for key in "l/0", "e/0":
                cluster.put(key, "holder")
            observer = self.background(member, "elect", "-l", "e")
            observer.line("holder")
            candidate = self.background(member, "elect", "e", "successor")
            waiter = self.background(member, "lock", f"--ttl={SHORT_TTL}", "l", "echo", "acquired")
            harness.wait_until("both wait", lambda: len(keys(member, "")) == 4)
            lease = harness.wait_until("a lease", lambda: member.ctl("lease", "grant", str(SHORT_TTL), check=False).stdout)
            timer = self.background(member, "lease", "keep-alive", lease.split()[1])
            timer.line("keepalived")
            for other in cluster.members[1:]:
                other.kill()
            timer.process.wait(harness.COMMAND_SECONDS_MAX)  # The outage has now lasted about as long as the waiter's TTL.
            cluster.start()
            for key in "l/0", "e/0":
                harness.wait_until("the release", lambda: member.ctl("del", key, check=False).returncode == 0)
            waiter.line("acquired")
            candidate.line("successor")
            observer.line("successor")

    def test_a_command_that_succeeds_during_an_outage(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            holder = self.waiting_holder(relay, member.root / "end", "--command-timeout=100ms")
            relay.cut()
            (member.root / "end").touch()
            holder.line("finished")
            before = relay.refused
            harness.wait_until("further attempts", lambda: relay.refused >= before + 2 or holder.process.poll() is not None)
            relay.heal()
            self.assertEqual(holder.process.wait(harness.COMMAND_SECONDS_MAX), 0, holder.output.text())
            self.assertEqual(keys(member, "l/"), [])

    def test_a_holder_survives_a_reset_of_its_streams(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            holder = self.waiting_holder(relay, member.root / "end")
            for _ in range(3):
                member.ctl("get", "l")
                relay.reset_streams()
            (member.root / "end").touch()
            self.assertEqual(holder.wait(), 0, holder.output.text())

    @harness.only_ours("etcdctl lock NAME COMMAND")
    def test_the_command_is_gone_before_the_next_holder_starts(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            holder = self.stubborn_holder(relay, member.root / "used", SHORT_TTL)
            relay.refuses = True  # or the holder could renew its lease over a new connection
            relay.links[0].responses.hold()
            self.assertTrue(holder.output.wait_for("the lock was lost", harness.COMMAND_SECONDS_MAX))
            self.assertIn("use a longer --ttl", holder.output.text())
            relay.cut()
            member.ctl("lock", "l", "true")
            self.assertTrue(is_free(member.root / "used"))
            self.assertEqual(holder.wait(), 1)

    @harness.only_ours("etcdctl lock NAME COMMAND")
    def test_the_command_ends_when_etcdctl_is_killed_or_stopped(self):
        with harness.Member() as member:
            for number, ttl in (signal.SIGSTOP, SHORT_TTL), (signal.SIGKILL, 600):
                holder = self.stubborn_holder(member, member.root / "used", ttl)
                holder.process.send_signal(number)
                harness.wait_until("the end of the command", lambda: is_free(member.root / "used"))

    @harness.only_ours("etcdctl lock NAME COMMAND")
    def test_a_subprocess_in_another_group_ends_when_the_group_of_etcdctl_is_killed(self):
        with harness.Member() as member:
            script = shlex.join(["setsid", sys.executable, "-c", STUBBORN, str(member.root / "used")]) + "; true"
            holder = BackgroundCtl(member, "lock", "--ttl=600", "l", "--", "sh", "-c", script, new_session=True)
            self.addCleanup(holder.process.kill)
            holder.line("running")
            os.killpg(holder.process.pid, signal.SIGKILL)
            harness.wait_until("the end of the subprocess", lambda: is_free(member.root / "used"))

    def test_a_command_that_cannot_start(self):
        with harness.Member() as member:
            for program, error in ("no-such-program", "executable file not found"), (str(member.root), "permission denied"):
                done = member.ctl("lock", "l", program, check=False)
                self.assertEqual(done.returncode, 1)
                self.assertIn(error, done.stderr)
                self.assertEqual(keys(member, "l/"), [])


if __name__ == "__main__":
    harness.main(at_a_time=4)
