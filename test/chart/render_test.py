#!/usr/bin/python3
"""Lints and renders the chart with Helm, and reads the compose file with Compose. Needs neither root nor Kubernetes."""

import json
import re
import subprocess
import sys
import unittest
from pathlib import Path

import yaml
from helm import CHART, EVERYTHING, helm, of_kind, render, require

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
import container_image  # noqa: E402
import harness  # noqa: E402

# (values, a word of the error)
REFUSED = [
    *(({"replicas": count}, "replicas") for count in (0, 2, 4, 9, "3")),
    ({"replicaCount": 3}, "replicaCount"),
    ({"image": {"tag": "latest"}}, "tag"),
    ({"storage": {"size": "8"}}, "size"),
    ({"storage": {"size": "100Mi"}}, "size"),
    ({"podSecurityContext": {"runAsUser": 0}}, "runAsUser"),
    ({"antiAffinity": "none"}, "antiAffinity"),
    ({"fullnameOverride": "e" * 53}, "52 characters"),
    ({"auth": {"existingSecret": "root"}}, "auth needs tls.peer"),
    ({"tls": {"peer": {"existingSecret": "peer", "issuerRef": {"name": "ca"}}}}, "issuerRef"),
    ({"tls": {"client": {"issuerRef": {"kind": "Issuer"}}}}, "issuerRef"),
    ({"backup": {"url": "file:///backup/etcd"}}, "existingClaim"),
    ({"backup": {"url": "file:///backup", "existingClaim": "shared"}}, "url"),
    ({"backup": {"url": "file:///var/lib/etcd/backup", "existingClaim": "shared"}}, "url"),
    ({"backup": {"url": "file:///backup/../var/lib/etcd", "existingClaim": "shared"}}, "url"),
    ({"backup": {"keySecret": "keys"}}, "url"),
    ({"env": [{"name": "ETCD_FORCE_NEW_CLUSTER", "value": "true"}]}, "env"),
    *(({"flags": {flag: "true"}}, flag) for flag in (
        "force-new-cluster", "-force-new-cluster", "force-new-cluster=true", "unsafe-no-fsync", "strict-reconfig-check",
        "config-file", "discovery-srv", "wal-dir")),
]


def member_pod(objects):
    (statefulset,) = of_kind("StatefulSet", objects)
    return statefulset["spec"]["template"]


def selects(selector, labels):
    return selector.items() <= labels.items()


class Chart(unittest.TestCase):
    def test_lint(self):
        for values in ({}, EVERYTHING):
            helm("lint", "--strict", CHART, values=values)

    def test_unsafe_values_are_refused(self):
        for values, word in REFUSED:
            with self.subTest(values):
                done = helm("template", "etcd", CHART, values=values, check=False)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(word, done.stderr.partition("Error:")[2])

    def test_flags_cannot_override_those_of_the_chart(self):
        command = member_pod(render(EVERYTHING | {"flags": {}}))["spec"]["containers"][0]["command"]
        flags = [word[2:].split("=")[0] for word in command[1:]] + ["initial-cluster"]
        errors = helm("template", "etcd", CHART, values={"flags": dict.fromkeys(flags, "x")}, check=False).stderr
        self.assertEqual([flag for flag in flags if not re.search(f"""['"]{flag}['"]""", errors)], [])

    def test_flags_keep_their_values(self):
        command = member_pod(render(EVERYTHING))["spec"]["containers"][0]["command"]
        for flag in ("--quota-backend-bytes=8589934592", "--auto-compaction-retention=1h", "--enable-console=false",
                     f"--backup-url={EVERYTHING['backup']['url']}"):
            self.assertIn(flag, command)

    def test_selectors_match_the_members_and_no_job(self):
        for affinity in ("required", "preferred"):
            objects = render(EVERYTHING | {"antiAffinity": affinity})
            pod = member_pod(objects)
            (rule,) = pod["spec"]["affinity"]["podAntiAffinity"][f"{affinity}DuringSchedulingIgnoredDuringExecution"]
            rule = rule.get("podAffinityTerm", rule)
            self.assertEqual(rule["topologyKey"], "kubernetes.io/hostname")
            (policy,) = of_kind("NetworkPolicy", objects)
            (peers,) = [entry["from"] for entry in policy["spec"]["ingress"] if {"port": 2380} in entry["ports"]]
            selectors = [rule["labelSelector"], policy["spec"]["podSelector"], *(peer["podSelector"] for peer in peers),
                         *(of_kind(kind, objects)[0]["spec"]["selector"] for kind in ("PodDisruptionBudget", "PodMonitor"))]
            services = [service["spec"]["selector"] for service in of_kind("Service", objects)]
            others = [member_pod(render({}, release="other")), *(job["spec"]["template"] for job in of_kind("Job", objects))]
            for selector in [one["matchLabels"] for one in selectors] + services:
                self.assertTrue(selects(selector, pod["metadata"]["labels"]))
                self.assertFalse(any(selects(selector, other["metadata"]["labels"]) for other in others))

    def test_scaling_leaves_the_pods_unchanged(self):
        self.assertEqual(member_pod(render(EVERYTHING | {"replicas": 1})), member_pod(render(EVERYTHING | {"replicas": 7})))

    def test_the_platform_can_assign_the_user(self):
        unset = dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"))
        context = member_pod(render({"podSecurityContext": unset}))["spec"]["securityContext"]
        self.assertEqual((context.keys() & unset.keys(), context["runAsNonRoot"]), (set(), True))
        self.assertEqual(member_pod(render({}))["spec"]["securityContext"]["runAsUser"], container_image.USER)

    def test_alerts_are_the_packaged_ones_for_this_release(self):
        objects = render(EVERYTHING, namespace="apps")
        (relabeling,) = of_kind("PodMonitor", objects)[0]["spec"]["podMetricsEndpoints"][0]["relabelings"]
        self.assertEqual((relabeling["targetLabel"], relabeling["replacement"]), ("job", "apps/etcd"))
        packaged = (harness.TOP / "packaging/monitoring/alerts.yml").read_text()
        (rules,) = of_kind("PrometheusRule", objects)
        self.assertEqual(rules["spec"], yaml.safe_load(packaged.replace('job="etcd"', 'job="apps/etcd"')))
        for rule in (rule for group in rules["spec"]["groups"] for rule in group["rules"]):
            self.assertIn('job="apps/etcd"', rule["expr"], "the rule would also match other releases")

    def test_all_deployments_name_the_image_of_this_version(self):
        version = re.search(r"^VERSION := (.*)", (harness.TOP / "Makefile").read_text(), re.MULTILINE)[1]
        image = member_pod(render({}))["spec"]["containers"][0]["image"]
        self.assertEqual(image, f"localhost/etcd:{version}")
        for file in ("compose.yaml", "kubeadm/etcd.yaml"):
            self.assertIn(image, (harness.TOP / "packaging" / file).read_text())


class Compose(unittest.TestCase):
    def test_each_member_has_its_own_volume(self):
        read = subprocess.run(["docker-compose", "--file", harness.TOP / "packaging/compose.yaml", "config", "--format=json"],
                              capture_output=True, text=True, check=True)
        services = json.loads(read.stdout)["services"]
        self.assertEqual(len(services), 3)
        for name, service in services.items():
            self.assertIn(f"--name={name}", service["command"])
            self.assertEqual([(volume["source"], volume["target"]) for volume in service["volumes"]],
                             [(name, container_image.ENVIRONMENT["ETCD_DATA_DIR"])])
            self.assertEqual({port["host_ip"] for port in service["ports"]}, {"127.0.0.1"})


if __name__ == "__main__":
    require("helm", "kubernetes-helm")
    require("docker-compose", "docker-compose")
    harness.main()
