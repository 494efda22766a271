#!/usr/bin/env python3
"""ETCD_ROOT_PASSWORD closes a new cluster before its first client, and leaves a used one as it is."""

import http.client
import shutil
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.health_reports import doctor, findings

ROOT = "--user=root:s3:cret"
VARIABLE = {"ETCD_ROOT_PASSWORD": "s3:cret"}
FAST = "--bcrypt-cost=4"


def first_answer(member):
    """To an anonymous write, which is sent from the start of the process on."""
    def attempt():
        try:
            status, _, body = member.get("/v3/kv/put", "POST", '{"key": "YQ=="}')
        except (OSError, http.client.HTTPException):
            return None
        return status != 503 and body.decode()
    return wait_until("an answer", attempt)


class RootPassword(unittest.TestCase):
    def member(self, *flags, environment):
        member = Member(FAST, *flags, environment=environment)
        self.addCleanup(member.remove)
        return member

    def test_all_founders_refuse_their_first_client_also_after_all_data_is_lost(self):
        cluster = Cluster(FAST, "--initial-cluster-state=auto")
        self.addCleanup(cluster.__exit__)
        for _ in range(2):
            for member in cluster.members:
                member.environment = VARIABLE
                member.launch()
            for member in cluster.members:
                self.assertIn("user name is empty", first_answer(member))
                member.ctl(ROOT, "put", "k", "v")
            for member in cluster.members:
                member.kill()
                self.assertNotIn("s3:cret", member.log.text())
                shutil.rmtree(member.data_dir)

    def test_the_file_takes_precedence_and_a_bad_one_stops_the_start(self):
        member = self.member(environment={"ETCD_ROOT_PASSWORD": "other", "ETCD_ROOT_PASSWORD_FILE": "password"})
        for text, cause in (None, "no such file"), ("\n", "the password is empty"), ("x" * 73, "exceeds 72 bytes"):
            if text:
                (member.root / "password").write_text(text)
            self.assertEqual(member.launch().wait(), 1)
            self.assertRegex(member.log.text(), f"ETCD_ROOT_PASSWORD_FILE: .*{cause}")
            self.assertNotIn(harness.READY, member.log.text())
        (member.root / "password").write_text("s3:cret\n")
        self.assertIn("user name is empty", first_answer(member.start()))
        member.ctl(ROOT, "put", "k", "v")

    def test_a_file_from_another_system_gives_the_same_password(self):
        for text, encoding in ("s3:cret\r\n", "utf-8-sig"), ("s3:cret\r", "utf-8"), ("s3:cret\r\n", "utf-16"):
            with self.subTest(text=text, encoding=encoding):
                member = self.member(environment={"ETCD_ROOT_PASSWORD_FILE": "password"})
                (member.root / "password").write_bytes(text.encode(encoding))
                member.start().ctl(ROOT, "user", "get", "root")

    def test_an_interrupted_setup_is_continued_and_a_changed_password_stays(self):
        member = self.member(environment={}).start()
        member.ctl("role", "add", "root")
        member.ctl("user", "add", "root:s3:cret")
        member.environment = VARIABLE
        self.assertIn("user name is empty", first_answer(member.restart()))
        member.ctl(ROOT, "user", "passwd", "root", "--interactive=false", stdin="new\n")
        member.restart().ctl("--user=root:new", "get", "k")

    def test_a_root_from_before_the_setup_gets_the_password_of_the_variable(self):
        member = self.member(environment={}).start()
        member.ctl("user", "add", "root:planted")
        member.environment = VARIABLE
        self.assertIn("authentication failed", member.restart().ctl("--user=root:planted", "get", "k", check=False).stderr)
        member.ctl(ROOT, "put", "k", "v")

    def test_a_root_without_a_password_gets_that_of_the_variable(self):
        member = self.member(environment={}).start()
        member.ctl("user", "add", "root", "--no-password")
        member.environment = VARIABLE
        member.restart().ctl(ROOT, "put", "k", "v")

    def test_a_used_cluster_stays_open_and_doctor_reports_it(self):
        for path in "/kv/k", "/v2/keys/k":
            member = self.member("--enable-v2", environment={}).start()
            self.assertLess(member.get(path, "PUT", "value=v")[0], 300)
            member.environment = VARIABLE
            self.assertEqual(member.restart().get(path)[0], 200)
            before = findings(doctor(member))
            member.ctl(ROOT, "auth", "enable", "--create-root")
            self.assertEqual(before - findings(doctor(member, ROOT)), {("root_password_ignored", "default")})


if __name__ == "__main__":
    harness.main(only_ours="ETCD_ROOT_PASSWORD")
