#!/usr/bin/env python3
"""`etcdctl auth enable --create-root` ends with authentication on and the given password, from any earlier state."""

import unittest

import harness

ENABLE = ("auth", "enable", "--create-root")
ROOT = {"ETCDCTL_USER": "root", "ETCDCTL_PASSWORD": "a:secret"}
FAST_BCRYPT = "--bcrypt-cost=4"


class CreateRoot(unittest.TestCase):
    def check_enables(self, member):
        self.assertEqual(member.ctl(*ENABLE, environment=ROOT).stdout, "Authentication Enabled\n")
        self.assertIn("user name is empty", member.ctl("get", "a", check=False).stderr)
        self.assertEqual(member.ctl("user", "list", environment=ROOT).stdout, "root\n")

    def test_a_refused_password_leaves_the_old_root(self):
        with harness.Member(FAST_BCRYPT) as member:
            member.ctl("user", "add", "root:old")
            self.assertIn("72 bytes", member.ctl(*ENABLE, "--user=root:" + "x" * 80, check=False).stderr)
            self.assertEqual(member.ctl("user", "list").stdout, "root\n")

    def test_it_can_be_repeated_but_does_not_change_a_password_in_use(self):
        with harness.Member(FAST_BCRYPT) as member:
            self.check_enables(member)
            self.assertIn("authentication failed", member.ctl(*ENABLE, "--user=root:other", check=False).stderr)
            self.check_enables(member)

    def test_it_replaces_an_existing_root_user(self):
        for added in (["root:old"], ["root", "--no-password"]):
            with self.subTest(added), harness.Member(FAST_BCRYPT) as member:
                member.ctl("user", "add", *added)
                self.check_enables(member)

    def test_it_needs_the_password_of_root(self):
        with harness.Member(FAST_BCRYPT) as member:
            for login in ([], ["--user=ann:secret"], ["--user=root:"]):
                with self.subTest(login):
                    refused = member.ctl(*ENABLE, *login, check=False)
                    self.assertIn("--create-root needs --user root and a password", refused.stderr)
                    self.assertNotEqual(refused.returncode, 0)
            self.assertEqual(member.ctl("user", "list").stdout, "")


if __name__ == "__main__":
    harness.main()
