#!/usr/bin/env python3
"""Jobs that take one command: a compaction, the users behind a load, and the output on a terminal."""

import json
import re
import unittest

import harness
from harness import Member, wait_until
from harness.terminal import run_on_terminal

ROOT, APP = "--user=root:pw", "--user=app:pw"


class Jobs(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(Member("--bcrypt-cost=4"))

    def shown(self, *arguments, program=(harness.SERVER, "ctl")):
        return run_on_terminal(*program, f"--endpoints={self.member.client_url}", "--dial-timeout=30s",
                               "--command-timeout=60s", *arguments)

    def enable_auth(self):
        for line in ("user add root:pw", "user add app:pw", "role add app", "user grant-role app app",
                     "role grant-permission app readwrite /app/ --prefix"):
            self.member.ctl(*line.split())
        return self.member.ctl("auth", "enable")

    def test_compact_now_keeps_only_the_current_values_and_can_be_repeated(self):
        for value in "abc":
            self.member.ctl("put", "key", value)
        for _ in range(2):
            done = self.member.ctl("compact", "now")
            self.assertEqual((done.stdout, done.stderr), ("compacted revision 4\n", ""))
        self.assertIn("has been compacted", self.member.ctl("get", "key", "--rev=3", check=False).stderr)
        self.assertEqual(self.member.ctl("get", "key", "--rev=4").stdout, "key\nc\n")
        self.assertIn("has been compacted", self.member.ctl("compact", "4", check=False).stderr)
        self.enable_auth()
        self.assertIn("permission denied", self.member.ctl("compact", "now", APP, check=False).stderr)

    def test_auth_enable_warns_of_nothing_and_can_be_repeated(self):
        done = self.enable_auth()
        self.assertEqual((done.stdout, done.stderr), ("Authentication Enabled\n", ""))
        self.assertEqual(self.member.ctl("auth", "enable", ROOT).stderr, "")
        self.assertIn("permission denied", self.member.ctl("auth", "enable", APP, check=False).stderr)

    def test_top_shows_users_to_root(self):
        def top_after_a_write(*flags):
            self.member.ctl("put", "/app/a", "1", APP)
            return self.member.ctl("top", ROOT, *flags).stdout

        self.enable_auth()
        # The logins count for no user.
        users = wait_until("a user", lambda: [
            one for one in json.loads(top_after_a_write("-w", "json"))["users"] if one["name"]])
        self.assertEqual([(user["name"], user["reads"], user["writes"] > 0) for user in users], [("app", 0, True)])
        wait_until("the table", lambda: re.search(r"USER \(ALL KEYS\)\n(.*\n)?.* app\n", top_after_a_write()))
        self.assertIn("permission denied", self.member.ctl("top", APP, check=False).stderr)

    def test_put_refuses_an_extra_word_only_for_a_person(self):
        done = self.shown("put", "foo", "hello", "world")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("quote a value", done.stdout)
        self.assertEqual(self.member.ctl("get", "foo").stdout, "")
        self.assertEqual(self.shown("put", "foo", "hello", "world", program=[harness.CTL]).stdout, "OK\n")
        piped = harness.run_server("ctl", f"--endpoints={self.member.client_url}", "put", "a", "b", "c")
        self.assertEqual(piped.stdout, "OK\n")

    def test_member_list_has_a_header_only_for_a_person(self):
        header, row = self.shown("member", "list").stdout.splitlines()
        self.assertRegex(header, "^ID +STATUS +NAME +PEER ADDRS +CLIENT ADDRS +IS LEARNER$")
        self.assertEqual(row.index(self.member.client_url), header.index("CLIENT ADDRS"))
        for done in (self.shown("member", "list", program=[harness.CTL]), self.shown("member", "list", "-w", "simple")):
            self.assertRegex(done.stdout, r"^\w+, started, default, ")

    def test_permission_denied_names_the_user_and_the_key(self):
        self.enable_auth()
        for line, keys in (("put /b secret", ' on key "/b"'), ("get /b --prefix", ' on prefix "/b"'),
                           ("del /b /c --range", ' on keys from "/b" to "/c"'), ("export /b", ' on prefix "/b"'),
                           ("user list", "")):
            self.assertEqual(self.shown(APP, *line.split()).stdout,
                             f'Error: etcdserver: permission denied for user "app"{keys}\n')
        refused = self.member.ctl("get", "/b", APP, check=False)
        self.assertEqual(refused.stderr.splitlines()[-1], "Error: etcdserver: permission denied")


class Help(unittest.TestCase):
    def test_it_names_init(self):
        self.assertIn("etcd utl init", harness.run_server("help").stdout)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Additional commands")
