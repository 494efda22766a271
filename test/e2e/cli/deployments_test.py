#!/usr/bin/env python3
"""Members started with the flags, variables and files that others write for etcd: kubeadm, kubespray, k3s, Patroni, Bitnami."""

import json
import tempfile
import unittest
from pathlib import Path

import harness
from harness.certificates import Authority


class Deployed(harness.Member):
    """`flags` is the full command line; {client}, {peer} and {data} are substituted in it and in the environment."""

    def fill(self, text):
        return text.format(client=self.client_url, peer=self.peer_url, data=self.data_dir)

    def launch(self):
        self.environment = {name: self.fill(value) for name, value in self.environment.items()}
        return super().launch()

    def command(self):
        return [str(self.program), *map(self.fill, self.flags)]


class Deployments(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        authority = Authority(folder.name)
        pair = authority.sign("server", "etcd", "IP:127.0.0.1,DNS:localhost")
        cls.authority, (cls.certificate, cls.key) = authority.file, pair
        cls.credentials = harness.Credentials(authority.file, pair)

    def check(self, member):
        self.assertEqual(member.ctl("put", "a", "b").stdout, "OK\n")
        self.assertIn("is healthy", member.ctl("endpoint", "--cluster", "health").stdout)

    def kubeadm(self, *version_flags):
        metrics = f"http://127.0.0.1:{harness.free_port()}"
        flags = ["--name=node-1", "--listen-client-urls={client}", "--advertise-client-urls={client}",
                 "--listen-peer-urls={peer}", "--initial-advertise-peer-urls={peer}", "--initial-cluster=node-1={peer}",
                 "--data-dir={data}",
                 f"--cert-file={self.certificate}", f"--key-file={self.key}", f"--trusted-ca-file={self.authority}",
                 "--client-cert-auth=true", f"--peer-cert-file={self.certificate}", f"--peer-key-file={self.key}",
                 f"--peer-trusted-ca-file={self.authority}", "--peer-client-cert-auth=true", "--snapshot-count=10000",
                 f"--listen-metrics-urls={metrics}", *version_flags]
        with Deployed(*flags, credentials=self.credentials, peer_scheme="https") as member:
            self.check(member)
            for page in ("/livez", "/readyz", "/health?serializable=true"):
                self.assertEqual(harness.http_request(metrics, page)[0], 200)

    def test_kubeadm(self):
        self.kubeadm("--feature-gates=InitialCorruptCheck=true", "--watch-progress-notify-interval=5s")

    @harness.only_ours("Removed features")
    def test_older_kubeadm(self):
        self.kubeadm("--experimental-initial-corrupt-check=true", "--experimental-watch-progress-notify-interval=5s")

    def test_kubespray(self):
        """Environment variables only, spelled as in its templates."""
        environment = {"ETCD_DATA_DIR": "{data}", "ETCD_ADVERTISE_CLIENT_URLS": "{client}", "ETCD_METRICS": "basic",
                       "ETCD_INITIAL_ADVERTISE_PEER_URLS": "{peer}", "ETCD_INITIAL_CLUSTER_STATE": "new",
                       "ETCD_LISTEN_CLIENT_URLS": "{client}", "ETCD_ELECTION_TIMEOUT": "5000", "ETCD_HEARTBEAT_INTERVAL": "250",
                       "ETCD_INITIAL_CLUSTER_TOKEN": "k8s_etcd", "ETCD_LISTEN_PEER_URLS": "{peer}", "ETCD_NAME": "etcd1",
                       "ETCD_INITIAL_CLUSTER": "etcd1={peer}", "ETCD_AUTO_COMPACTION_RETENTION": "8",
                       "ETCD_SNAPSHOT_COUNT": "100000", "ETCD_TRUSTED_CA_FILE": str(self.authority),
                       "ETCD_CERT_FILE": str(self.certificate), "ETCD_KEY_FILE": str(self.key), "ETCD_CLIENT_CERT_AUTH": "true",
                       "ETCD_PEER_TRUSTED_CA_FILE": str(self.authority), "ETCD_PEER_CERT_FILE": str(self.certificate),
                       "ETCD_PEER_KEY_FILE": str(self.key), "ETCD_PEER_CLIENT_CERT_AUTH": "True"}
        if harness.differs("Removed features"):  # 3.7 has no proxy, and complains
            environment["ETCD_PROXY"] = "off"
        with Deployed(environment=environment, credentials=self.credentials, peer_scheme="https") as member:
            self.check(member)

    def test_k3s(self):
        """A file serialized from a struct: objects, numbers and lists, with every field present."""
        tls = {"cert-file": str(self.certificate), "key-file": str(self.key), "client-cert-auth": True,
               "trusted-ca-file": str(self.authority)}
        with tempfile.TemporaryDirectory() as folder:
            member = Deployed(f"--config-file={folder}/config", credentials=self.credentials, peer_scheme="https")
            self.addCleanup(member.remove)
            settings = {"name": "host-1a2b3c4d", "listen-client-urls": "{client}", "advertise-client-urls": "{client}",
                        "listen-metrics-urls": f"http://127.0.0.1:{harness.free_port()}", "listen-peer-urls": "{peer}",
                        "initial-advertise-peer-urls": "{peer}", "initial-cluster": "host-1a2b3c4d={peer}",
                        "initial-cluster-state": "new", "data-dir": "{data}", "snapshot-count": 10000,
                        "heartbeat-interval": 500, "election-timeout": 5000, "logger": "zap", "log-outputs": ["stderr"],
                        "experimental-initial-corrupt-check": True, "experimental-watch-progress-notify-interval": 5000000000}
            text = {name: member.fill(value) if isinstance(value, str) else value for name, value in settings.items()}
            text |= {"client-transport-security": tls, "peer-transport-security": tls}
            Path(folder, "config").write_text(json.dumps(text))
            self.check(member.start())

    def test_patroni(self):
        environment = {"ETCD_LISTEN_PEER_URLS": "{peer}", "ETCD_LISTEN_CLIENT_URLS": "{client}", "ETCD_DATA_DIR": "{data}",
                       "ETCD_INITIAL_CLUSTER": "etcd1={peer}", "ETCD_INITIAL_CLUSTER_STATE": "new",
                       "ETCD_INITIAL_CLUSTER_TOKEN": "tutorial", "ETCD_UNSUPPORTED_ARCH": "arm64"}
        flags = ("--name", "etcd1", "--initial-advertise-peer-urls", "{peer}", "--advertise-client-urls", "{client}")
        with Deployed(*flags, environment=environment) as member:
            self.check(member)

    def test_bitnami(self):
        """The client commands that its scripts run, and the output that they expect."""
        with harness.Member("--bcrypt-cost=4", environment={"ETCD_ON_K8S": "no", "ALLOW_NONE_AUTHENTICATION": "no"}) as member:
            self.assertIn("Authentication Status: false", member.ctl("auth", "status").stdout)
            member.ctl("user", "add", "root", "--interactive=false", stdin="secret\n")
            member.ctl("user", "grant-role", "root", "root")
            member.ctl("auth", "enable")
            root = {"ETCDCTL_USER": "root:secret"}
            self.assertIn("Authentication Status: true", member.ctl("auth", "status", environment=root).stdout)
            added = member.ctl("member", "add", "etcd-1", "--peer-urls=http://127.0.0.1:1", environment=root).stdout
            self.assertEqual([line.split("=")[0] for line in added.splitlines() if line.startswith("ETCD_")],
                             ["ETCD_NAME", "ETCD_INITIAL_CLUSTER", "ETCD_INITIAL_ADVERTISE_PEER_URLS",
                              "ETCD_INITIAL_CLUSTER_STATE"])

    @harness.only_ours("Values of unknown variables, and passwords in known ones")
    def test_secrets_in_variables_are_not_logged(self):
        variables = {"ETCD_ROOT_PASSWORD": "zq-j", "ETCD_ADMIN": "root:zq-j", "ETCD_DISCOVERY_PASSWORD": "zq-j",
                     "ETCD_DISCOVERY_USER": "me", "ETCD_DISCOVERY_PROXY": "http://me:zq-j@127.0.0.1:1", "ETCD_ON_K8S": "no"}
        with harness.Member("--bcrypt-cost=4", environment=variables) as member:
            log = member.log.text() + member.ctl("get", "k", environment={"ETCDCTL_PASS": "zq-j"}, check=False).stderr
            self.assertNotIn("zq-j", log)
            for shown in (*variables, "ETCDCTL_PASS", "ETCD_ON_K8S=no"):
                self.assertIn(shown, log)

    def test_leftover_variables_discard_nothing_and_open_nothing(self):
        leftovers = {"ETCD_AUTO_COMPACTION": "1", "ETCD_DEBUG": "true"}
        with harness.Member(environment=leftovers) as member:
            (start,) = [line for line in member.log_objects() if line["msg"] == "starting an etcd server"]
            self.assertEqual(start["auto-compaction-retention"], "0s")
            for path in "/debug/pprof/cmdline", "/debug/requests":
                self.assertEqual(member.get(path)[0], 404, path)

    def test_a_leftover_ca_file_makes_no_certificate_a_login(self):
        with harness.Member(f"--cert-file={self.certificate}", f"--key-file={self.key}", "--bcrypt-cost=4",
                            environment={"ETCD_CA_FILE": str(self.authority)}, credentials=self.credentials) as member:
            for name in "root", "etcd":  # The second is the certificate's common name.
                member.ctl("user", "add", f"{name}:secret")
                member.ctl("user", "grant-role", name, "root")
            member.ctl("auth", "enable")
            self.assertIn("user name is empty", member.ctl("put", "k", "v", check=False).stderr)
            member.ctl("--user=etcd:secret", "put", "k", "v")

    @harness.only_ours("Removed features")
    def test_the_variable_opens_the_v2_api_of_a_new_cluster(self):
        with harness.Member(environment={"ETCD_ENABLE_V2": "true"}) as member:
            self.assertEqual([member.get("/v2/keys/k", method)[0] for method in ("PUT", "GET")], [201, 200])


if __name__ == "__main__":
    harness.main()
