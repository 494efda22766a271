#!/usr/bin/env python3
"""etcdctl in scripts: transactions and passwords on standard input, a lost lock, the flags of etcdctl 2, error output."""

import subprocess
import tempfile
import unittest

import harness
from harness.auth_client import Refused, User, enable
from harness.background_ctl import BackgroundCtl
from harness.certificates import Authority

API_V2 = {"ETCDCTL_API": "2"}


def without_endpoint(*arguments, environment):
    return subprocess.run([harness.CTL, *map(str, arguments)], capture_output=True, text=True,
                          env=harness.clean_environment(environment), timeout=harness.COMMAND_SECONDS_MAX)


class Scripts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member().start()
        cls.addClassCleanup(cls.member.remove)

    @harness.only_ours("etcdctl txn with extra words")
    def test_a_malformed_transaction_names_the_cause_and_changes_nothing(self):
        for text, cause in (("\nput b two words\n\n\n", "put quotes around"), ("\nput b 1\nget a b c\n\n\n", "get takes a key"),
                            ('\nput b "two words\n\n\n', "put quotes around"), ('mod("b") = "0"', "EOF in the compares;"),
                            ("\nput b 1\n", "EOF in the success requests;"), ("\nput b 1\n\n", "EOF in the failure requests;")):
            done = self.member.ctl("txn", stdin=text, check=False)
            self.assertEqual(done.returncode, 3, text)
            self.assertIn(cause, done.stderr)
        self.assertEqual(self.member.ctl("get", "b").stdout, "")
        self.member.ctl("txn", stdin='\nput b "two words" --prev-kv\n\n\n')
        self.assertEqual(self.member.ctl("get", "b").stdout, "b\ntwo words\n")

    @harness.only_ours("etcdctl txn with extra words")
    def test_input_after_a_transaction_is_refused(self):
        for text in ('value("t") = "x"\n\n\nput t success\n\nput t failure\n\n', "\nput t 1\n\n\n\n\nput t 2"):
            done = self.member.ctl("txn", stdin=text, check=False)
            self.assertEqual(done.returncode, 3, text)
            self.assertIn("unexpected input after the failure requests", done.stderr)
        self.assertEqual(self.member.ctl("get", "t").stdout, "")
        self.assertEqual(self.member.ctl("txn", stdin="\nput t 1\n\n\n \r\n\n# done\n\t").stdout, "SUCCESS\n\nOK\n")

    def test_a_transaction_runs_while_its_input_stays_open(self):
        with subprocess.Popen([harness.CTL, f"--endpoints={self.member.client_url}", "txn"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, env=harness.clean_environment()) as process:
            process.stdin.write(b"\nput open 1\n\n\n")
            process.stdin.flush()
            self.assertEqual(process.wait(harness.COMMAND_SECONDS_MAX), 0)
            self.assertEqual(process.stdout.read(), b"SUCCESS\n\nOK\n")

    @harness.only_ours("etcdctl lock NAME COMMAND")
    def test_a_command_that_loses_its_lock_is_terminated(self):
        # The inner shell keeps the output open, so the output ends only if it is terminated too.
        script = 'trap "exit 0" TERM; sh -c \'echo "key $ETCD_LOCK_KEY"; exec sleep 100\'; echo finished'
        for release_command in (lambda key: ("lease", "revoke", key.split("/")[1]), lambda key: ("del", key)):
            lock = BackgroundCtl(self.member, "lock", "--ttl=600", "job", "--", "sh", "-c", script)
            self.addCleanup(lock.process.kill)
            self.member.ctl(*release_command(lock.line("key ").split()[1]))
            self.assertEqual(lock.wait(), 1)
            self.assertTrue(lock.output.closed)
            self.assertIn("Error: the lock was lost", lock.output.text())
            self.assertNotIn("finished", lock.output.text())

    @harness.only_ours("etcdctl lock NAME COMMAND")
    def test_a_lock_that_is_lost_as_the_command_exits(self):
        script = f'exec {harness.CTL} --endpoints={self.member.client_url} del "$ETCD_LOCK_KEY"'
        self.assertEqual(self.member.ctl("lock", "last", "--", "sh", "-c", script, check=False).returncode, 1)
        self.assertEqual(self.member.ctl("lock", "last", "true").returncode, 0)

    def test_our_commands_print_only_their_error(self):
        for command in (["ls"], ["tree"], ["export"], ["history", "b"]):
            done = harness.ctl("--command-timeout=200ms", *command, endpoint=f"127.0.0.1:{harness.free_port()}", check=False)
            self.assertRegex(done.stderr, "^Error: ", command)
            self.assertNotIn('"level"', done.stderr)


class OwnMember(unittest.TestCase):
    @harness.only_ours("A password with")
    def test_passwords_on_standard_input(self):
        with harness.Member("--bcrypt-cost=4") as member:
            def user(command, name, text):
                return member.ctl("user", command, name, "--interactive=false", stdin=text, check=False)
            self.assertEqual(user("add", "ann", "correct horse battery\r\n").returncode, 0)
            self.assertIn("no password on standard input", user("add", "bob", "").stderr)
            self.assertEqual([user("passwd", "ann", text).returncode for text in ("", "\n")], [128, 128])
            self.assertIn("as with --no-password", user("add", "cert", "\n").stderr)
            member.ctl("user", "add", "colon:")
            self.assertEqual(member.ctl("user", "list").stdout.split(), ["ann", "cert", "colon"])
            enable(member)
            User(member, "ann", "correct horse battery")
            for name, password in (("ann", "correct"), ("ann", ""), ("cert", ""), ("colon", "")):
                self.assertRaises(Refused, User, member, name, password)

    def test_the_flags_of_etcdctl_2(self):
        folder = tempfile.TemporaryDirectory(prefix="etcd-e2e-")
        self.addCleanup(folder.cleanup)
        authority = Authority(folder.name)
        cert, key = authority.sign("both", "both", "IP:127.0.0.1")
        with harness.Member("--enable-v2", f"--cert-file={cert}", f"--key-file={key}", f"--trusted-ca-file={authority.file}",
                            credentials=harness.Credentials(authority.file, (cert, key))) as member:
            url, files = member.client_url, ["--ca-file", authority.file, f"--cert-file={cert}", "--key-file", key]
            unused = f"https://127.0.0.1:{harness.free_port()}"  # instead of the default endpoint, should a flag be ignored
            variables = {"ETCDCTL_CA_FILE": str(authority.file), "ETCDCTL_CERT_FILE": str(cert), "ETCDCTL_KEY_FILE": str(key)}
            for arguments, environment, output in (
                    (["--peers", url, *files, "--no-sync", "set", "/a", "1"], API_V2, "1\n"),
                    (["-C", url, *files, "--timeout=9s", "--total-timeout", "30s", "get", "/a"], API_V2, "1\n"),
                    (["get", "/a"], {**API_V2, **variables, "ETCDCTL_ENDPOINTS": url, "ETCDCTL_PEERS": unused}, "1\n"),
                    ([f"--endpoint={url}", *files, "put", "b", "2"], {}, "OK\n")):
                done = without_endpoint(*arguments, environment={"ETCDCTL_ENDPOINTS": unused, **environment})
                self.assertEqual((done.returncode, done.stdout), (0, output), done.stderr)


if __name__ == "__main__":
    harness.main()
