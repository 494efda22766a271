#!/usr/bin/env python3
"""Applications that store their data in etcd, on three of our members that lose their leader and are all restarted: Vault
(locks, leases, transactions) and Traefik (a watch). The programs come from conda-forge or the directory in APPLICATIONS."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import downloads, wait_until

PROGRAMS = Path(os.environ.get("APPLICATIONS", harness.TOP / "build/applications/bin"))
VAULT = """disable_mlock = true
storage "etcd" {{
  address = "{endpoints}"
  etcd_api = "v3"
  ha_enabled = "true"
}}
listener "tcp" {{
  address = "{address}"
  tls_disable = true
}}
api_addr = "http://{address}"
cluster_addr = "https://127.0.0.1:{cluster_port}"
"""


class ApplicationsTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        self.cluster = self.enterContext(harness.Cluster())
        self.url = f"http://127.0.0.1:{harness.free_port()}"

    def start(self, *command):
        with open(self.folder / "log", "ab") as log:
            process = subprocess.Popen([PROGRAMS / command[0], *command[1:]], stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       cwd=self.folder, env={"HOME": str(self.folder)})
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

    def request(self, path, method="GET", body=None, token=""):
        """(status, body), or (0, "") if there is no response."""
        try:
            status, _, answer = harness.http_request(self.url, path, method, json.dumps(body) if body else None,
                                                     {"X-Vault-Token": token})
            return status, answer.decode()
        except OSError:
            return 0, ""

    def check_after_failures(self, check):
        """Runs `check` after the leader is killed, and again after a restart of all members."""
        leader = self.cluster.leader()
        leader.kill()
        check("one")
        leader.start()
        for member in self.cluster.members:
            member.kill()
        self.cluster.start()
        check("all")

    def test_vault(self):
        settings = self.folder / "vault.hcl"
        settings.write_text(VAULT.format(endpoints=self.cluster.endpoints(), address=self.url.removeprefix("http://"),
                                         cluster_port=harness.free_port()))
        self.start("vault", "server", f"-config={settings}")
        wait_until("Vault answers", lambda: self.request("/v1/sys/init")[0] == 200, 60)
        status, answer = self.request("/v1/sys/init", "PUT", {"secret_shares": 1, "secret_threshold": 1})
        self.assertEqual(status, 200, answer)
        keys = json.loads(answer)
        self.assertEqual(self.request("/v1/sys/unseal", "PUT", {"key": keys["keys"][0]})[0], 200)
        wait_until("it has the lock", lambda: self.request("/v1/sys/health")[0] == 200, 60)
        token = keys["root_token"]
        self.assertEqual(self.request("/v1/sys/mounts/kv", "POST", {"type": "kv"}, token)[0], 204)

        def writes(name):
            path = f"/v1/kv/{name}"
            wait_until("a secret is written", lambda: self.request(path, "PUT", {"is": name}, token)[0] == 204, 60)
            self.assertEqual(json.loads(self.request(path, token=token)[1])["data"], {"is": name})
        self.check_after_failures(writes)

    def test_traefik(self):
        def route(name):
            self.cluster.ctl("put", "traefik/http/routers/r/rule", f"Path(`/{name}`)")
        self.cluster.ctl("put", "traefik/http/routers/r/service", "ping@internal")
        route("first")
        endpoints = self.cluster.endpoints().replace("http://", "")
        self.start("traefik", f"--entrypoints.web.address={self.url.removeprefix('http://')}", "--ping=true",
                   "--ping.manualrouting=true", "--providers.etcd=true", f"--providers.etcd.endpoints={endpoints}",
                   "--providers.providersthrottleduration=100ms", "--global.checknewversion=false",
                   "--global.sendanonymoususage=false")

        def follows(name):
            route(name)
            wait_until("Traefik has the route", lambda: self.request(f"/{name}") == (200, "OK"), 60)
        follows("second")
        self.check_after_failures(follows)


def setUpModule():
    if not (PROGRAMS / "vault").exists() and "APPLICATIONS" not in os.environ:
        downloads.from_conda_forge(PROGRAMS.parent, "vault", "traefik")


if __name__ == "__main__":
    harness.main()
