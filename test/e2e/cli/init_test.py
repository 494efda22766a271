#!/usr/bin/env python3
"""etcdutl init: the files that it writes, and a cluster that runs on copies of them."""

import http.client
import json
import os
import re
import resource
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import wait_until
from harness.certificates import openssl
from harness.etcdutl import utl
from harness.health_reports import findings
from harness.initialized import InitializedCluster

THREE = ("m1=10.0.0.1", "m2=Etcd-2.Example.", "m3=[FD00:0::3]:4001")


def contents(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Files(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        self.folder = self.top / "etcd-cluster"

    def init(self, *arguments, **options):
        done = utl("init", *arguments, cwd=self.top, **options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done

    def refused(self, text, *arguments, **options):
        before = contents(self.top)
        done = utl("init", *arguments, cwd=self.top, **options)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(text, done.stderr)
        self.assertEqual(contents(self.top), before)

    def x509(self, path, *arguments):
        return subprocess.check_output(["openssl", "x509", "-noout", "-in", self.folder / path, *arguments], text=True)

    def test_only_certificates_are_public_and_only_the_ca_folder_has_its_keys(self):
        self.init(*THREE, limits=lambda: os.umask(0))
        for path in (self.folder, *self.folder.rglob("*")):
            mode = 0o700 if path.is_dir() else 0o644 if path.suffix in (".crt", ".crl") else 0o600
            self.assertEqual(path.stat().st_mode & 0o777, mode)
        keys = [text for path, text in contents(self.folder).items() if b"PRIVATE KEY" in text]
        self.assertEqual((len(keys), len(set(keys))), (2 + 3 * 2 + 1,) * 2)

    def test_certificates_are_strictly_valid_for_their_hosts(self):
        self.init(*THREE, "--extra-hosts", "LB.example,10.0.0.9")
        for name, check in (("m1", "-verify_ip=10.0.0.1"), ("m2", "-verify_hostname=etcd-2.example"),
                            ("m3", "-verify_ip=fd00::3"), ("m3", "-verify_hostname=lb.example")):
            own = self.folder / "members" / name
            openssl("verify", "-x509_strict", "-purpose", "sslserver", check, "-CAfile", own / "ca.crt", own / "server.crt")
        self.assertIn("m3=https://[fd00::3]:4002'", (self.folder / "members/m1/etcd.yml").read_text())

    def test_a_member_named_root_is_no_user(self):
        self.init("root=localhost")
        for name in ("server", "peer"):
            self.assertNotIn("CN", self.x509(f"members/root/{name}.crt", "-subject"))

    def test_refusals_change_nothing(self):
        self.refused("NAME=HOST")
        self.refused("two members are named M1", "m1=a", "M1=b")
        self.refused("--days", "m1=a", "--days=0")
        self.refused("--extra-hosts", "m1=a", "--extra-hosts=a b")
        self.refused("not a folder from `etcdutl init`", "client", "app")
        self.refused("m2 at 10.0.0.2 could not reach m1 at localhost", "m1=localhost", "m2=10.0.0.2")
        self.init(*THREE)
        self.refused("could not reach m4 at 127.0.0.1", "member", "m4=127.0.0.1")
        self.refused("no member or client is named m9", "revoke", "m1", "m9")
        self.refused("the next step is `etcdutl init rotate-ca trust`", "rotate-ca", "issue")
        self.refused("already holds a cluster", "m4=a")
        self.refused("never overwritten", "member", "m4=a", "m1=b")
        self.refused("etcd-2.example:2379 is used twice", "member", "m4=etcd-2.example")
        self.refused("never overwritten", "client", "root")
        self.refused("slashes", "client", "../app")
        self.refused("no member or client is named m9", "renew", "m1", "m9")
        (self.folder / "members/m3").rename(self.top / "m3")
        self.refused("members/m3/server.crt: no such file", "renew")
        self.init("m1=a", "--dir=other")
        shutil.copy(self.top / "other/members/m1/peer.crt", self.folder / "members/m1")
        self.refused("members/m1/peer.crt: the certificate is from another CA", "renew", "m1")
        shutil.copy(self.top / "other/ca/ca.key", self.folder / "ca")
        self.refused("does not match", "client", "app")

    def test_a_failed_write_can_be_repeated(self):
        def small_files():
            signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
            resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))  # enough for certificates, but not for etcd.yml
        self.refused("etcd.yml", *THREE, limits=small_files)
        self.init(*THREE)

    def test_a_new_member_is_listed_everywhere_and_edits_stay(self):
        self.init(*THREE)
        with open(self.folder / "members/m1/etcd.yml", "a") as settings:
            settings.write("log-level: warn\n")
        shutil.rmtree(self.folder / "members/m2")
        self.init("member", "m4=four", "m2=two")
        settings = (self.folder / "members/m1/etcd.yml").read_text()
        self.assertIn("m3=https://[fd00::3]:4002,m4=https://four:2380,m2=https://two:2380'\n", settings)
        self.assertNotIn("etcd-2.example", settings)
        self.assertIn("log-level: 'warn'\n", settings)
        self.assertIn("https://four:2379", (self.folder / "clients/root/etcdctl.env").read_text())

    def test_only_a_new_member_is_told_to_start(self):
        self.init(*THREE)
        for_the_new, for_the_others = self.init("member", "m4=four").stdout.split("Copy these folders again")
        self.assertRegex(for_the_new, "(?s)each new member's folder.*systemctl restart etcd")
        self.assertNotIn("members/m4", for_the_others)
        self.assertTrue(for_the_others.endswith("\nThe other members need no restart.\n"), for_the_others)

    def test_a_lifetime_that_apple_refuses_is_warned_of(self):
        self.assertEqual(self.init("m1=a", "--days=825").stderr, "")
        self.assertIn("825 days", self.init("renew", "--days=826").stderr)

    def test_the_description_reaches_old_and_new_members(self):
        self.init(*THREE, "--extra-hosts=lb.example")
        description = self.folder / "cluster.yml"
        text = description.read_text().replace("10.0.0.1", "10.0.0.7") + "  backup-url: s3://bucket  # mine\n"
        description.write_text(text + "  scrub-interval: 24\n")
        self.refused("24 nanoseconds")
        description.write_text(text + "  quota-bakend-bytes: 1\n")
        self.refused('"quota-bakend-bytes"; did you mean "quota-backend-bytes"?')
        description.write_text(text)
        self.assertIn("for their new settings: m1, m2, m3\n", self.init().stdout)
        self.assertEqual((self.init().stdout.count("\n"), description.read_text()), (1, text))
        self.assertIn("10.0.0.7", self.x509("members/m1/peer.crt", "-ext", "subjectAltName"))
        self.assertIn("need no restart", self.init("member", "m4=four").stdout)
        self.assertIn("backup-url: 's3://bucket'", (self.folder / "members/m4/etcd.yml").read_text())
        self.assertIn("lb.example", self.x509("members/m4/server.crt", "-ext", "subjectAltName"))
        self.init("remove", "m2")
        self.assertEqual([path for path, text in contents(self.folder).items() if b"etcd-2.example" in text], [])

    def test_a_folder_without_a_description_is_adopted(self):
        """Release 4 kept only ca/members, and no revocation lists."""
        self.init(*THREE, "--extra-hosts=lb.example")
        self.init("client", "scraper", "--no-common-name")
        described = (self.folder / "cluster.yml").read_text()
        for pattern in ("*.crl", "cluster.yml", "applied.yml", "issued"):
            for path in list(self.folder.rglob(pattern)):
                path.unlink()
        (self.folder / "ca/members").write_text("\n".join(THREE))
        for path in self.folder.glob("members/*/etcd.yml"):
            path.write_text(re.sub(r".*crl-file.*\n", "", path.read_text()) + "quota-backend-bytes: 8589934592\n")
        before = contents(self.folder)
        self.assertIn("for their new settings: m1, m2, m3\n", self.init().stdout)
        self.assertEqual((self.folder / "cluster.yml").read_text(), described + "  quota-backend-bytes: 8589934592\n")
        after = contents(self.folder)
        self.assertEqual({Path(path).name for path in before if after.get(path) != before[path]}, {"members", "etcd.yml"})
        self.assertIn("did not record", self.init("revoke", "root").stderr)
        (self.top / "old.crt").write_bytes(before["clients/root/client.crt"])
        verify = ("verify", "-crl_check", "-CAfile", self.folder / "ca/ca.crt", "-CRLfile", self.folder / "members/m1/ca.crl")
        openssl(*verify, self.folder / "clients/root/client.crt")
        self.assertRaisesRegex(AssertionError, "certificate revoked", openssl, *verify, self.top / "old.crt")

    def test_renewal_changes_only_the_named_certificates_and_bundles(self):
        self.init(*THREE, "--days=1")
        self.init("client", "jürgen")
        before, names = contents(self.folder), self.x509("members/m2/server.crt", "-subject", "-ext", "subjectAltName")
        self.init("renew", "m2", "jürgen", "--days=30")
        self.assertEqual({path for path, text in contents(self.folder).items() if text != before[path]}, {
            "ca/issued", "members/m2/server.crt", "members/m2/peer.crt",
            "clients/jürgen/client.crt", "clients/jürgen/browser.p12"})
        self.assertEqual(self.x509("members/m2/server.crt", "-subject", "-ext", "subjectAltName"), names)
        self.x509("members/m2/peer.crt", "-checkend", str(29 * 86400))
        client = self.folder / "clients/jürgen"
        bundle = subprocess.check_output(["openssl", "pkcs12", "-in", client / "browser.p12", "-noenc",
                                          "-passin", f"file:{client}/browser.password"], encoding="latin-1")
        for name in ("client.crt", "client.key", "ca.crt"):
            self.assertIn((client / name).read_text(), bundle)

    def test_the_environment_file_works_in_odd_folders_and_from_copies(self):
        odd = self.top / "it's $HOME"
        self.init("m1=::1", "--dir", odd)
        shutil.copytree(odd / "clients/root", self.top / "a copy")
        for shell, expected in (("bash", self.top / "a copy"), ("dash", odd / "clients/root")):
            shown = subprocess.check_output([shell, "-euc", '. "./a copy/etcdctl.env"; printenv ETCDCTL_KEY ETCDCTL_ENDPOINTS'],
                                            cwd=self.top, text=True)
            self.assertEqual(shown.splitlines(), [f"{expected}/client.key", "https://[::1]:2379"])

    def test_the_service_looks_where_the_folder_says(self):
        self.init("m1=a")
        installed = Path((self.folder / "members/m1/service.env").read_text().split("ETCD_CONFIG_FILE=")[1].strip())
        self.assertTrue((self.folder / "members/m1" / installed.name).is_file())
        unit = (harness.TOP / "packaging/service/etcd.service").read_text()
        self.assertIn(f"EnvironmentFile=-{installed.parent}/service.env\n", unit)


class Running(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(InitializedCluster("127.0.0.1", "LocalHost", "127.0.0.3"))
        cls.first = cls.cluster.members[0]

    def get(self, url, path, ca, pair, body=None):
        """The status, or None if TLS fails."""
        credentials = harness.Credentials(ca, (f"{pair}.crt", f"{pair}.key"))
        try:
            return harness.http_request(url, path, "POST" if body else "GET", body, credentials=credentials)[0]
        except (ssl.SSLError, ConnectionError):
            return None

    def test_each_port_accepts_only_its_own_certificates(self):
        own, root = self.first.root, self.cluster.folder / "clients/root/client"
        for pair, at_peer_port, at_client_port in ((own / "peer", 200, None), (root, None, 200), (own / "server", None, 401)):
            with self.subTest(pair):
                self.assertEqual(self.get(self.first.peer_url, "/members", own / "peer-ca.crt", pair), at_peer_port)
                self.assertEqual(self.get(self.first.client_url, "/kv/?prefix", own / "ca.crt", pair), at_client_port)

    def test_root_uses_the_gateway_and_the_console_at_every_member(self):
        root = self.cluster.folder / "clients/root"
        for member in self.cluster.members:
            for path, body in (("/v3/kv/put", '{"key":"YQ=="}'), ("/ui/", None), ("/v3/browse/members", "{}")):
                self.assertEqual(self.get(member.client_url, path, root / "ca.crt", root / "client", body), 200, path)

    def test_clients_have_their_users_permissions(self):
        self.cluster.init("client", "app")
        self.cluster.init("client", "nobody", "--no-common-name")
        for command in ("user add app --new-user-password=secret", "role add app", "user grant-role app app",
                        "role grant-permission app readwrite /app/ --prefix"):
            self.cluster.ctl(*command.split())
        self.cluster.ctl("put", "/app/a", "1", client="app")
        self.assertIn("permission denied", self.cluster.ctl("put", "/b", "1", client="app", check=False).stderr)
        self.assertNotEqual(self.cluster.ctl("put", "/app/a", "2", client="nobody", check=False).returncode, 0)
        self.cluster.ctl("--user=app:secret", "put", "/app/a", "3", client="nobody")

    def test_metrics_data_and_the_log(self):
        self.assertEqual(harness.http_request(self.first.metrics_url, "/metrics")[0], 200)
        self.assertTrue((self.first.root / "m1.etcd/member/wal").is_dir())
        self.assertNotIn("unknown key", self.first.log.text())

    def test_a_running_member_serves_a_renewed_certificate(self):
        self.cluster.init("renew", "m1")
        for name in ("server.crt", "peer.crt"):
            shutil.copy(self.cluster.folder / "members/m1" / name, self.first.root)
        own = self.first.root
        context = harness.Credentials(own / "peer-ca.crt", (own / "peer.crt", own / "peer.key")).context
        host, port = self.first.peer_url.removeprefix("https://").split(":")
        with context.wrap_socket(socket.create_connection((host, port)), server_hostname=host) as connection:
            self.assertEqual(connection.getpeercert(True), ssl.PEM_cert_to_DER_cert((own / "peer.crt").read_text()))
        self.cluster.ctl("endpoint", "health")


class SecondDay(unittest.TestCase):
    def test_a_stolen_key_is_locked_out_with_its_renewals_and_open_connections(self):
        cluster = self.enterContext(InitializedCluster("127.0.0.1"))
        (member,), clients = cluster.members, cluster.folder / "clients"
        stolen = shutil.copytree(clients / "root", cluster.folder / "stolen")
        cluster.init("renew", "root")
        shutil.copytree(clients / "root", cluster.folder / "renewed")
        context = harness.Credentials(stolen / "ca.crt", (stolen / "client.crt", stolen / "client.key")).context
        connection = http.client.HTTPSConnection(member.client_url.removeprefix("https://"), context=context,
                                                 timeout=harness.COMMAND_SECONDS_MAX)
        self.addCleanup(connection.close)

        def read():
            connection.request("GET", "/kv/?prefix")
            response = connection.getresponse()
            response.read()
            return response.status
        self.assertEqual(read(), 200)
        cluster.init("revoke", "root")
        cluster.copy()
        cluster.ctl("put", "a", "1")
        self.assertRaises(OSError, read)
        for client in ("../stolen", "../renewed"):
            done = cluster.ctl("get", "a", "--command-timeout=1s", client=client, check=False)
            self.assertEqual((done.returncode != 0, done.stdout), (True, ""))
            self.assertNotIn("may require TLS", done.stderr)

    def test_a_retired_member_stays_out_until_its_data_is_moved_away(self):
        cluster = self.enterContext(InitializedCluster("127.0.0.1", "127.0.0.2", "127.0.0.3"))
        retired = cluster.members[2]
        retired.stop()
        wait_until("the removal", lambda: cluster.ctl("member", "retire", "m3", check=False).returncode == 0)
        retired.launch()
        self.assertTrue(retired.log.wait_for("--rejoin-after-removal is false", harness.START_SECONDS_MAX), retired.log.text())
        self.assertNotIn(", m3, ", cluster.ctl("member", "list").stdout)
        retired.kill()
        shutil.rmtree(retired.data_dir)
        retired.launch()
        wait_until("m3 joins", lambda: ", m3, " in cluster.ctl("member", "list", check=False).stdout)

    def test_a_removed_member_stays_out_until_it_is_added_again(self):
        cluster = self.enterContext(InitializedCluster("127.0.0.1", "127.0.0.2", "127.0.0.3"))
        removed = cluster.members[2]
        removed.stop()
        saved = cluster.ctl("snapshot", "save", str(cluster.folder / "saved.db"))
        self.assertRegex(saved.stderr, r"Saving the snapshot of https://127\.0\.0\.[12]:")
        cluster.init("remove", "m3")
        cluster.copy(*cluster.members[:2])
        wait_until("the removal", lambda: cluster.ctl("member", "retire", "m3", check=False).returncode == 0)
        removed.launch()
        for member in cluster.members[:2]:
            self.assertTrue(member.log.wait_for("revoked", harness.START_SECONDS_MAX), member.log.text())
        self.assertNotIn(", m3, ", cluster.ctl("member", "list").stdout)
        removed.kill()
        shutil.rmtree(removed.data_dir)
        cluster.init("member", removed.argument)
        cluster.launch(removed)
        wait_until("m3 joins", lambda: ", m3, " in cluster.ctl("member", "list", check=False).stdout)

    def test_a_survivor_is_forced_with_the_flag_and_names_what_it_ignores(self):
        cluster = self.enterContext(InitializedCluster("127.0.0.1", "127.0.0.2"))
        survivor = cluster.members[0]
        for member in cluster.members:
            member.kill()
        refused = cluster.ctl("snapshot", "save", str(cluster.folder / "saved.db"), check=False)
        self.assertRegex(refused.stderr, "(?s)none is healthy.*refused.*refused")
        survivor.flags += ["--force-new-cluster", "--audit-log-outputs=stderr"]
        survivor.environment = {"ETCD_BACKUP_URL": "file:///nonexistent"}
        survivor.start()
        self.assertIn('"setting":"ETCD_BACKUP_URL"', survivor.log.text())
        report = json.loads(cluster.ctl("doctor", "-w", "json", check=False).stdout)
        self.assertLessEqual({("force_new_cluster", "m1"), ("settings_ignored", "m1")}, findings(report))
        self.assertIn("ignores --audit-log-outputs, ETCD_BACKUP_URL", json.dumps(report))


class Moving(unittest.TestCase):
    def test_a_member_moves_to_another_address_with_authentication_on(self):
        cluster = self.enterContext(InitializedCluster("127.0.0.1", "127.0.0.2", "127.0.0.3"))
        cluster.members.pop().remove()
        shutil.rmtree(cluster.folder / "members/m3")
        moved = cluster.add("127.0.0.4", "m3")

        def urls():
            done = cluster.ctl("member", "list", "-w", "json", check=False)
            return done.returncode == 0 and {member["peerURLs"][0] for member in json.loads(done.stdout)["members"]}
        wait_until("it replaces its old self", lambda: urls() == {member.peer_url for member in cluster.members})
        self.assertTrue(moved.log.wait_for(harness.READY, harness.START_SECONDS_MAX), moved.log.text())


if __name__ == "__main__":
    harness.main(only_ours="Additional commands")
