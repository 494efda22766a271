#!/usr/bin/env python3
"""Auth through etcdctl: enabling roles on an open cluster, password prompts without echo, and clients that outlive their
token."""

import os
import pty
import signal
import subprocess
import termios
import unittest

import harness
from harness.auth_client import User, enable, text
from harness.background_ctl import Running

FAST_BCRYPT = "--bcrypt-cost=4"
INVALID_TOKEN = "etcdserver: invalid auth token"


class Ctl(unittest.TestCase):
    @harness.only_ours("etcdctl auth enable when")
    def test_enabling_auth_and_roles_on_an_open_cluster(self):
        with harness.Member(FAST_BCRYPT) as member:
            ctl = member.ctl
            # With authentication off, --user is accepted with a warning.
            early = ctl("--user=ann:x", "put", "a", "1")
            self.assertEqual(early.stdout, "OK\n")
            self.assertIn("authentication is not enabled", early.stderr)
            self.assertEqual(ctl("auth", "enable", check=False).stderr.splitlines()[-1],
                             "Error: etcdserver: root user does not exist")
            ctl("user", "add", "root", stdin="secret\nsecret\n")
            ctl("role", "add", "root")  # as left by an interrupted attempt
            self.assertEqual(ctl("auth", "enable").stdout, "Authentication Enabled\n")
            refused = ctl("get", "a", check=False)
            self.assertEqual(refused.returncode, 1)
            self.assertEqual(refused.stderr.splitlines()[-1], "Error: etcdserver: user name is empty")
            root = ["--user=root:secret"]
            for command in (["role", "add", "r"], ["role", "grant-permission", "r", "read", "a", "--prefix"],
                            ["user", "add", "ann", "--interactive=false"], ["user", "grant-role", "ann", "r"]):
                ctl(*root, *command, stdin="word\n")
            ann = {"ETCDCTL_USER": "ann", "ETCDCTL_PASSWORD": "word"}
            self.assertEqual(ctl("get", "a", "--print-value-only", environment=ann).stdout, "1\n")
            self.assertIn("permission denied", ctl("put", "a", "2", environment=ann, check=False).stderr)
            self.assertEqual(ctl(*root, "user", "get", "ann", "--detail").stdout,
                             "User: ann\n\nRole r\nKV Read:\n\t[a, b) (prefix a)\nKV Write:\n")
            ctl(*root, "auth", "disable")
            self.assertEqual(ctl("auth", "status").stdout.splitlines()[0], "Authentication Status: false")

    @harness.only_ours("An interrupted command")
    def test_a_typed_password_is_not_echoed_and_an_interrupt_restores_the_terminal(self):
        with harness.Member(FAST_BCRYPT) as member:
            command = [harness.CTL, f"--endpoints={member.client_url}", "user", "add", "ann"]
            for typed in (b"secret\n", None):
                screen, tty = pty.openpty()
                child = subprocess.Popen(command, stdin=tty, stdout=subprocess.PIPE, stderr=tty,
                                         env=harness.clean_environment(), start_new_session=True)
                out = harness.Output(child.stdout)

                def echoes(terminal=tty):
                    return bool(termios.tcgetattr(terminal)[3] & termios.ECHO)
                harness.wait_until("the echo is off", lambda: not echoes())
                if typed:
                    os.write(screen, typed)
                    self.assertIsNotNone(out.wait_for("Password of ann", harness.COMMAND_SECONDS_MAX))
                    harness.wait_until("the echo is off again", lambda: not echoes())
                    os.write(screen, typed)
                else:
                    child.send_signal(signal.SIGINT)
                code = child.wait(harness.COMMAND_SECONDS_MAX)
                out.thread.join()
                self.assertTrue(echoes())
                self.assertEqual(code, 0 if typed else -signal.SIGINT, out.text())
                self.assertNotIn("secret", out.text())
                os.write(tty, b".")  # so that there is something to read
                self.assertNotIn(b"secret", os.read(screen, 4096))
                os.close(tty)
                os.close(screen)
            self.assertEqual(member.ctl("user", "list").stdout, "ann\n")


class Tokens(unittest.TestCase):
    @harness.only_ours("etcdctl user and role")
    def test_user_and_role_commands_wait_for_the_server_unless_a_timeout_is_given(self):
        with harness.Member() as member:
            member.stop()
            with Running(member, "role", "add", "late") as waiting:
                timed_out = member.ctl("--command-timeout=5500ms", "user", "list", check=False)  # longer than the default
                self.assertIn("context deadline exceeded", timed_out.stderr)
                member.start()
                self.assertTrue(waiting.output.wait_for("Role late created", 60))

    @harness.only_ours("A new watch on a stream")
    def test_a_client_logs_in_again_when_its_token_has_expired(self):
        member = harness.Member(FAST_BCRYPT)
        self.addCleanup(member.remove)
        key = member.root / "key"
        key.write_text("a secret for tokens")
        member.flags += [f"--auth-token=jwt,sign-method=HS256,priv-key={key},ttl=2s"]
        enable(member.start())
        user = ["--user=root:root"]
        with Running(member, *user, "watch", "-i") as watch:
            root = User(member, "root", "root")

            def seen(key, value):
                root.log_in()
                refusal = root.refusal("kv/put", key=text(key), value=text(value))
                self.assertIn(refusal, (None, INVALID_TOKEN))  # a token may last only one second
                return watch.output.wait_for(value, 0.1)
            watch.type("watch a")
            harness.wait_until("the first watch", lambda: seen("a", "early"))
            harness.wait_until("a token expires", lambda: root.refusal("kv/put", key="YQ==") == INVALID_TOKEN)
            watch.type("watch b")  # on the stream that was opened with the expired token
            harness.wait_until("the first watch goes on", lambda: seen("a", "still"))
            harness.wait_until("the second watch", lambda: seen("b", "late"))
        benchmark = harness.CTL.removesuffix("etcdctl") + "benchmark"
        done = subprocess.run([benchmark, f"--endpoints={member.client_url}", *user, "--clients=4", "put", "--total=150",
                               "--rate=50"], capture_output=True, text=True, env=harness.clean_environment(), check=True)
        self.assertNotIn("Error distribution", done.stdout)
        done = subprocess.run([benchmark, f"--endpoints={member.client_url}", "--target-leader", "put"], capture_output=True,
                              text=True, env=harness.clean_environment())
        self.assertEqual(done.stderr, "failed to find a leader endpoint: etcdserver: user name is empty\n")


if __name__ == "__main__":
    harness.main()
