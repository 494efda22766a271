#!/usr/bin/env python3
"""What doctor says about a cluster's fitness for production, and about the certificates of its clients."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Member, wait_until
from harness.certificates import Authority
from harness.health_reports import doctor, findings
from harness.terminal import run_on_terminal

EXPIRING = ("client_certificate_expiring", "cluster")


def notes(report):
    return sorted(note["check"] for note in report["notes"])


class Notes(unittest.TestCase):
    def exposed(self, *flags, scheme="http"):
        """A member that listens at all addresses of a network of its own, and for the test at a Unix socket."""
        other = subprocess.check_output(["readlink", "/proc/self/ns/net"], text=True, preexec_fn=harness.leave_network)
        if other.strip() == os.readlink("/proc/self/ns/net"):
            self.skipTest("needs a network namespace")
        self.folder = self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-"))
        url = f"unix://{self.folder}/client"
        flags = [flag.format(folder=self.folder) for flag in flags]
        return self.enterContext(Member(f"--listen-client-urls={url},{scheme}://0.0.0.0:2379", "--bcrypt-cost=4", *flags,
                                        client_url=url, limits=harness.leave_network))

    def test_a_member_on_the_loopback_gets_none(self):
        with Member() as member:
            self.assertEqual(notes(doctor(member)), [])

    def test_each_ends_with_its_cause(self):
        member = self.exposed()
        report = doctor(member)
        self.assertEqual(findings(report), set())
        self.assertEqual(notes(report), ["no_authentication", "no_backup", "no_compaction", "no_tls", "single_voter"])
        self.assertNotIn("nothing to be done", member.ctl("doctor", check=False).stdout)
        member.ctl("put", "a", "1")
        member.ctl("compact", "now", "--physical")
        member.ctl("user", "add", "app:pw")
        member.ctl("auth", "enable", "--create-root", "--user=root:pw")
        self.assertEqual(notes(doctor(member, "--user=root:pw")), ["no_backup", "no_tls", "single_voter"])
        self.assertEqual(notes(doctor(member, "--user=app:pw")), [])

    def test_users_or_roles_behind_certificates_need_auth_enable(self):
        authority = Authority(Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-"))))
        certificate, key = authority.sign("server", names="IP:127.0.0.1", subject="/O=test")
        member = self.exposed(f"--cert-file={certificate}", f"--key-file={key}", f"--trusted-ca-file={authority.file}",
                              "--client-cert-auth", scheme="https")
        member.ctl("quota", "set", "/app/", "--keys=10")  # It is stored as a role.
        self.assertNotIn("no_authentication", notes(doctor(member)))
        for kind, name in (("role", "app"), ("user", "app:pw")):
            member.ctl(kind, "add", name)
            report = doctor(member)
            self.assertEqual((findings(report), notes(report).count("no_authentication")), (set(), 1))
            self.assertRegex(str(report["notes"]), "every client with a certificate .* default at https://0.0.0.0:2379")
            member.ctl(kind, "delete", "app")
            self.assertNotIn("no_authentication", notes(doctor(member)))
        member.ctl("auth", "enable", "--create-root", "--user=root:pw")
        self.assertEqual(notes(doctor(member, "--user=root:pw")), ["no_backup", "no_compaction", "single_voter"])

    def test_one_authority_for_clients_and_peers(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        shared, own = Authority(folder), Authority(folder, "peers")
        server = shared.sign("server", names="IP:127.0.0.1", subject="/O=test")
        names = ["--peer-cert-allowed-cn=m1"]
        for authority, flags, is_noted in ((shared, [], True), (shared, names, False), (own, [], False)):
            with self.subTest(authority=authority.file, flags=flags):
                peer = authority.sign("peer", "m1", "IP:127.0.0.1")
                member = self.exposed(
                    f"--cert-file={server[0]}", f"--key-file={server[1]}", f"--trusted-ca-file={shared.file}",
                    f"--peer-cert-file={peer[0]}", f"--peer-key-file={peer[1]}", f"--peer-trusted-ca-file={authority.file}",
                    "--listen-peer-urls=https://0.0.0.0:2380", *flags, scheme="https")
                found = [note["advice"] for note in doctor(member)["notes"] if note["check"] == "shared_authority"]
                self.assertEqual(["--peer-cert-allowed-cn" in advice for advice in found], [True] if is_noted else [])

    def test_settings_and_an_open_peer_port(self):
        member = self.exposed("--backup-url=file://{folder}/backup", "--auto-compaction-retention=1h",
                              "--listen-peer-urls=http://0.0.0.0:2380")
        member.ctl("auth", "enable", "--create-root", "--user=root:pw")
        report = doctor(member, "--user=root:pw")
        self.assertEqual([one for one in notes(report) if one != "unchecked"],
                         ["no_authentication", "no_tls", "no_tls", "single_voter"])
        self.assertIn("a peer port can read and change all data: default at http://0.0.0.0:2380", str(report["notes"]))


class ClientCertificates(unittest.TestCase):
    def setUp(self):
        self.authority = Authority(Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-"))))
        server = self.authority.sign("server", names="IP:127.0.0.1", subject="/O=test")
        self.member = self.enterContext(Member(
            f"--cert-file={server[0]}", f"--key-file={server[1]}", f"--trusted-ca-file={self.authority.file}",
            "--client-cert-auth", credentials=self.credentials("root", "root")))
        self.old = self.credentials("old", "billing", hours_left=2.5)

    def credentials(self, file, name, hours_left=None, days_ago=20):
        pair = self.authority.sign(file, name)
        if hours_left:
            self.authority.backdate(*pair, days_ago=days_ago, days_left=hours_left / 24)
        return harness.Credentials(self.authority.file, pair)

    def connect(self, credentials):
        connection = harness.http_connection(self.member.client_url, harness.COMMAND_SECONDS_MAX, credentials)
        self.addCleanup(connection.close)
        connection.request("GET", "/version")
        connection.getresponse().read()
        return connection

    def metric(self):
        page = self.member.get("/metrics")[2].decode()
        return re.findall(r'^etcd_server_client_certificate_expiry_timestamp_seconds\{common_name="(.*)"\}', page, re.M)

    def test_the_finding_lasts_until_the_old_certificate_is_out_of_use(self):
        self.assertEqual(findings(doctor(self.member)), set())
        self.connect(self.old).close()
        report = doctor(self.member)
        self.assertEqual(findings(report), {EXPIRING})
        self.assertIn('"billing", last used from 127.0.0.1, ends in 2 hours', str(report["findings"]))
        wait_until("the metric", lambda: self.metric() == ["billing"])

        replica = self.connect(self.old)
        self.connect(self.credentials("new", "billing"))
        self.assertEqual(findings(doctor(self.member)), {EXPIRING})
        replica.close()
        wait_until("no finding", lambda: not findings(doctor(self.member)) and not self.metric())

    def test_a_new_short_certificate_is_reported_until_it_rotates(self):
        self.connect(self.credentials("first", "job", hours_left=2, days_ago=0)).close()
        self.assertEqual(findings(doctor(self.member)), {EXPIRING})
        self.connect(self.credentials("second", "job", hours_left=2.5, days_ago=0))
        self.assertEqual(findings(doctor(self.member)), set())

    def test_with_authentication_the_metric_names_only_those_that_are_due(self):
        for line in ("user add root --no-password", "user add app --no-password", "auth enable"):
            self.member.ctl(*line.split())
        self.connect(self.old)
        self.connect(self.credentials("sound", "payroll"))
        wait_until("the metric", lambda: self.metric() == ["billing"])
        self.assertNotIn(b"payroll", self.member.get("/metrics")[2])
        self.assertNotIn(b"billing", harness.http_request(self.member.peer_url, "/members/state")[2])
        self.assertIn("billing", str(doctor(self.member)))
        self.assertIn(b"billing", self.member.get("/v3/browse/members", "POST", "{}")[2])
        self.member.credentials = self.credentials("app", "app")
        status, _, body = self.member.get("/v3/browse/members", "POST", "{}")
        self.assertEqual(status, 200)
        self.assertNotIn(b"billing", body)
        shown = run_on_terminal(harness.SERVER, "ctl", f"--endpoints={self.member.client_url}", "--dial-timeout=30s",
                                *self.member.credentials.ctl_flags, "get", "a")
        self.assertIn('permission denied for user "app" of the certificate on key "a"', shown.stdout)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Health model")
