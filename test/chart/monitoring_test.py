#!/usr/bin/env python3
"""Sets up Prometheus as man/monitoring.md says, for a cluster with TLS and authentication, and runs the dashboard's queries."""

import json
import math
import re
import shutil
import subprocess
import tempfile
import unittest
import urllib.parse
from pathlib import Path

import harness
from harness import free_port, wait_until

FILES = harness.TOP / "packaging/monitoring"
DASHBOARD = json.loads((FILES / "dashboard.json").read_text())


class Monitoring(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        self.targets = [f"127.0.0.1:{free_port()}" for _ in range(2)]  # an even number of voters is a finding
        self.address = f"127.0.0.1:{free_port()}"
        self.start_cluster()
        self.start_prometheus()

    def launch(self, *command):
        process = subprocess.Popen(command, cwd=self.folder, env=harness.clean_environment(), stdout=subprocess.PIPE,
                                   stderr=subprocess.STDOUT)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return harness.Output(process.stdout)

    def init(self, *arguments):
        subprocess.check_output([harness.BIN / "etcdutl", "init", *arguments], cwd=self.folder)

    def ctl(self, *arguments, check=True):
        root = self.folder / "etcd-cluster/clients/root"
        credentials = harness.Credentials(root / "ca.crt", (root / "client.crt", root / "client.key"))
        harness.ctl(*arguments, endpoint=f"https://{self.targets[0]}", credentials=credentials, check=check)

    def start_cluster(self):
        self.init(*(f"m{i}={target}:{free_port()}:{free_port()}" for i, target in enumerate(self.targets)))
        with open(self.folder / "etcd-cluster/cluster.yml", "a") as settings:
            settings.write(f"  backup-url: file://{self.folder}/backup\n")
        self.init()
        logs = [self.launch(harness.SERVER, "--config-file", file) for file in self.folder.glob("*/members/*/etcd.yml")]
        for log in logs:
            self.assertTrue(log.wait_for(harness.READY, harness.START_SECONDS_MAX), log.text())
        self.ctl("user", "add", "root", "--no-password")
        self.ctl("auth", "enable")
        self.ctl("quota", "set", "app/", "--keys=10")

    def start_prometheus(self):
        self.init("client", "prometheus", "--no-common-name")
        shutil.copytree(self.folder / "etcd-cluster/clients/prometheus", self.folder / "etcd-client")
        shutil.copy(FILES / "alerts.yml", self.folder)
        config = re.sub(r"targets: .*", f"targets: {self.targets}", (FILES / "prometheus.yml").read_text())
        self.assertNotIn("10.0.0.", config)
        (self.folder / "prometheus.yml").write_text(config.replace("15s", "2s") + "global: {evaluation_interval: 2s}\n")
        log = self.launch("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=samples",
                          f"--web.listen-address={self.address}")
        self.assertTrue(log.wait_for("Server is ready", harness.START_SECONDS_MAX), log.text())

    def ask(self, path, **parameters):
        status, _, body = harness.http_request(f"http://{self.address}", f"/api/v1/{path}?{urllib.parse.urlencode(parameters)}")
        self.assertEqual(status, 200, body)
        return json.loads(body)["data"]

    def series(self, expression):
        """The labels of the results that Grafana could draw."""
        results = self.ask("query", query=expression.replace("$job", "etcd").replace("$__rate_interval", "10m"))["result"]
        return [result["metric"] for result in results if math.isfinite(float(result["value"][1]))]

    def test_each_query_returns_data_and_a_finding_reaches_its_alert(self):
        wait_until("all members are scraped", lambda: len(self.series("up == 1")) == len(self.targets), 120)
        metric, label = re.fullmatch(r"label_values\((\w+), (\w+)\)", DASHBOARD["templating"]["list"][1]["query"]).groups()
        self.assertEqual(self.ask(f"label/{label}/values", **{"match[]": metric}), ["etcd"])

        def has_data(target):
            self.ctl("put", "app/key", "value")
            self.ctl("get", "app/key", "--rev=1000000", check=False)
            legend = set(re.findall(r"{{(\w+)}}", target["legendFormat"])) - {"member"}  # not in findings of the whole cluster
            return any(legend <= labels.keys() for labels in self.series(target["expr"]))

        for panel in DASHBOARD["panels"]:
            for target in panel["targets"]:
                with self.subTest(panel["title"]):
                    wait_until(target["expr"], lambda: has_data(target), 60)

        wait_until("the alert is pending", lambda: self.series('ALERTS{alertname="EtcdMisconfigured",check="even_voters"}'))
        wait_until("all rules evaluate without an error",
                   lambda: {rule["health"] for group in self.ask("rules")["groups"] for rule in group["rules"]} == {"ok"})


if __name__ == "__main__":
    harness.main()
