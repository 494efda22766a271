#!/usr/bin/env python3
"""What doctor, the console and the metrics report about certificates, key files and flags."""

import json
import shutil
import tempfile
from pathlib import Path

import harness
from harness import Cluster, Member, wait_until
from harness.certificates import P256, Authority, openssl
from harness.health_reports import HealthCase, doctor, findings


def texts(report):
    return "\n".join(finding["what"] for finding in report["findings"])


class WithFolder(HealthCase):
    def folder(self):
        path = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, path)
        return path


class Certificates(WithFolder):
    def peer_member(self, authority, pair, *flags):
        return Member(f"--peer-cert-file={pair[0]}", f"--peer-key-file={pair[1]}", f"--peer-trusted-ca-file={authority.file}",
                      *flags, peer_scheme="https")

    def test_peer_certificate_and_authority_expire(self):
        authority = Authority(self.folder())
        authority.backdate(authority.file, authority.key, days_ago=300, days_left=3)
        pair = authority.sign("peer", names="IP:127.0.0.1")
        authority.backdate(*pair, days_ago=30, days_left=2)
        with self.peer_member(authority, pair) as member:
            report = self.expect_everywhere(member, {("certificate_expiring", "default")}, 0)
            self.assertRegex(texts(report), r'peer certificate ends in \d day.*\n.*peer CA certificate "ca" ends in \d')
            pair[0].unlink()
            self.expect(lambda: doctor(member), {("certificate_expiring", "default"), ("certificate_unreadable", "default")}, 0)

    def test_a_member_reports_the_expired_certificate_of_its_peer(self):
        authority = Authority(self.folder())
        good, old = (authority.sign(name, name, names="IP:127.0.0.1") for name in ("good", "old"))
        cluster = Cluster(f"--peer-trusted-ca-file={authority.file}", peer_scheme="https")
        for member, pair in zip(cluster.members, (good, good, old)):
            member.flags += [f"--peer-cert-file={pair[0]}", f"--peer-key-file={pair[1]}"]
        with cluster:
            cluster.members[2].stop()
            authority.backdate(*old, days_ago=9, days_left=-2)
            cluster.members[2].launch()
            wait_until("the advice", lambda: any("replace the member's certificate files" in finding.get("advice", "")
                                                 for finding in doctor(cluster.members[0])["findings"]), 60)

    def test_a_fresh_short_lived_certificate_is_no_finding(self):
        authority = Authority(self.folder())
        with self.peer_member(authority, authority.sign("peer", names="IP:127.0.0.1", days=7)) as member:
            self.expect_everywhere(member, set(), 0)

    def test_the_certificate_of_doctor_itself_expires(self):
        authority = Authority(self.folder())
        served, own = authority.sign("server", names="IP:127.0.0.1"), authority.sign("own", common_name="admin")
        authority.backdate(*own, days_ago=30, days_left=1)
        with Member(f"--cert-file={served[0]}", f"--key-file={served[1]}",
                    credentials=harness.Credentials(authority.file, own)) as member:
            report = self.expect(lambda: doctor(member), {("certificate_expiring", "this client")}, 0)
            self.assertIn('its certificate "admin" ends in less than a day', texts(report))

    def test_a_renewal_with_the_wrong_key(self):
        authority = Authority(self.folder())
        served, renewed = (authority.sign(name, names="IP:127.0.0.1") for name in ("served", "renewed"))
        authority.backdate(*served, days_ago=30, days_left=2)
        flags = [f"--{side}{flag}={file}" for side in ("", "peer-") for flag, file in zip(("cert-file", "key-file"), served)]
        with Member(*flags, peer_scheme="https", credentials=harness.Credentials(authority.file, renewed)) as member:
            shutil.copy(renewed[0], served[0])
            report = self.expect_everywhere(member, {("certificate_expiring", "default"), ("reload_failed", "default")}, 0)
            for side in ("client", "peer"):
                self.assertRegex(texts(report), f"reload its {side} TLS files.*private key does not match public key")
            self.assertLess(report["members"][0]["certificate_ends_in_seconds"], 3 * 86400)
            shutil.copy(renewed[1], served[1])
            self.expect_everywhere(member, set(), 0)

    def test_a_broken_revocation_list_or_ca_file(self):
        authority = Authority(self.folder())
        crl = authority.revoke()
        with self.peer_member(authority, authority.sign("peer", names="IP:127.0.0.1"), f"--peer-crl-file={crl}") as member:
            for file, content, check in ((crl, b"garbage", "reload_failed"), (authority.file, None, "reload_failed"),
                                         (authority.file, b"", "reload_failed")):
                good = file.read_bytes()
                file.unlink() if content is None else file.write_bytes(content)
                self.expect(lambda: doctor(member), {(check, "default")}, 0)
                file.write_bytes(good)
                self.expect(lambda: doctor(member), set(), 0)


class Settings(WithFolder):
    def test_dropped_audit_lines(self):
        with Member("--audit-log-outputs=/dev/full") as member:
            member.ctl("put", "a", "1")
            self.expect_everywhere(member, {("audit_incomplete", "default")}, 0)

    def test_members_with_different_settings(self):
        folder = self.folder()
        cluster = Cluster("--bcrypt-cost=4")
        for member in cluster.members:
            (folder / member.name).write_text("b secret" if member.name == "m2" else "a secret")
            member.flags.append(f"--auth-token=jwt,sign-method=HS256,priv-key={folder / member.name}")
        cluster.members[1].flags += ["--unsafe-no-fsync", "--quota-backend-bytes=100000000", "--max-txn-ops=500"]
        with cluster:
            first = cluster.members[0]
            text = texts(self.expect_everywhere(first, {("settings_differ", "cluster")}, 1))
            self.assertIn("--unsafe-no-fsync: false on m0, m2; true on m1", text)
            self.assertIn("--quota-backend-bytes: 100000000 on m1; 2147483648 on m0, m2", text)
            self.assertIn("--max-txn-ops: 128 on m0, m2; 500 on m1", text)
            self.assertRegex(text, r"--auth-token: .*HS256 key \w{8} on m0, m1\b")
            shutil.copy(folder / "m0", folder / "m2")
            wait_until("equal keys", lambda: "--auth-token" not in texts(doctor(first)))

    def test_a_public_key_matches_its_private_key_and_a_failed_reload_is_named(self):
        folder = self.folder()
        openssl(*P256, "-out", folder / "private")
        openssl("pkey", "-in", folder / "private", "-pubout", "-out", folder / "public")
        cluster = Cluster(f"--auth-token=jwt,sign-method=ES256,priv-key={folder}/private")
        cluster.members[2].flags.append(f"--auth-token=jwt,sign-method=ES256,pub-key={folder}/public")
        with cluster:
            self.expect(lambda: doctor(cluster), set(), 1)
            (folder / "public").write_text("garbage")
            self.assertIn("JWT key files", texts(self.expect(lambda: doctor(cluster), {("reload_failed", "m2")}, 1)))

    def test_force_new_cluster_left_in_the_flags(self):
        with Member() as member:
            member.flags.append("--force-new-cluster")
            member.restart()
            self.expect_everywhere(member, {("force_new_cluster", "default")}, 0)
            member.flags.append("--force-new-cluster=false")
            member.restart()
            self.expect(lambda: doctor(member), set(), 0)

    def test_a_full_prefix_quota_is_named_to_root_only(self):
        with Member("--bcrypt-cost=4") as member:
            member.ctl("quota", "set", "/hidden/", "--bytes=1000")
            member.ctl("put", "/hidden/a", "x" * 600)
            self.expect(lambda: doctor(member), set(), 0)
            self.assertIn("quota exceeded", member.ctl("put", "/hidden/b", "x" * 600, check=False).stderr)
            self.assertIn("/hidden/", texts(self.expect_everywhere(member, {("prefix_quota_full", "cluster")}, 0)))
            for command in ("user add root:pw", "user grant-role root root", "user add plain:pw", "auth enable"):
                member.ctl(*command.split())
            self.assertNotIn("/hidden/", json.dumps(doctor(member, "--user=plain:pw")))
            self.assertEqual(findings(doctor(member, "--user=root:pw")), {("prefix_quota_full", "cluster")})
            member.ctl("--user=root:pw", "quota", "set", "/hidden/", "--bytes=10000")
            self.expect(lambda: doctor(member, "--user=root:pw"), set(), 0)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Health model")
