#!/usr/bin/python3
"""Lints and renders the chart with Helm, tests the alert rules, and reads the compose file. Needs no root."""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import yaml
from helm import CHART, EVERYTHING, helm, hooks, of_kind, released_chart, render, require

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
from harness import container_image  # noqa: E402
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
    ({"podLabels": {"app.kubernetes.io/component": "other"}}, "app.kubernetes.io/component"),
    ({"jobAnnotations": {"helm.sh/hook": "test"}}, "helm.sh/hook"),
    ({"extraVolumes": [{"name": "data", "emptyDir": {}}]}, "extraVolumes"),
    ({"extraVolumeMounts": [{"name": "other", "mountPath": "/var/lib/etcd/data"}]}, "extraVolumeMounts"),
    *(({"flags": {flag: "true"}}, flag) for flag in (
        "force-new-cluster", "-force-new-cluster", "force-new-cluster=true", "unsafe-no-fsync", "strict-reconfig-check",
        "config-file", "discovery-srv", "wal-dir")),
]


def member_pod(objects):
    (statefulset,) = of_kind("StatefulSet", objects)
    return statefulset["spec"]["template"]


def selects(selector, labels):
    return selector.items() <= labels.items()


def member_container(objects):
    return member_pod(objects)["spec"]["containers"][0]


def certificate_names(objects):
    return {one["metadata"]["name"].removeprefix("etcd-"): one["spec"]["dnsNames"] for one in of_kind("Certificate", objects)}


def covers(names, host):
    return host in names or f"*.{host.partition('.')[2]}" in names


def peer_name(objects):
    return dict(word.split("=", 1) for word in member_container(objects)["command"][1:])["--peer-cert-allowed-hostname"]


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

    def test_only_the_peer_certificate_has_the_name_that_the_peer_port_requires(self):
        for allowed in ("", "members.example.test"):
            issuer = {"issuerRef": {"name": "ca"}}
            objects = render({"replicas": 7, "tls": {"client": issuer, "peer": issuer | {"allowedName": allowed}}})
            names = certificate_names(objects)
            self.assertEqual({port: covers(names[port], peer_name(objects)) for port in names}, {"client": False, "peer": True})
            for host in (f"etcd-{number}.etcd-headless.default.svc.cluster.local" for number in range(7)):
                self.assertTrue(covers(names["client"], host) and covers(names["peer"], host))
        self.assertEqual(peer_name(objects), allowed)

    def test_the_released_chart_upgrades_in_place(self):
        with tempfile.TemporaryDirectory() as folder:
            old = render(EVERYTHING, chart=released_chart(folder))
        new = render(EVERYTHING)
        specs = {(one["kind"], one["metadata"]["name"]): one.get("spec", one.get("data")) for one in new}
        for one in old:
            kind, before = one["kind"], one.get("spec", one.get("data"))
            if kind != "Job":
                after = specs[kind, one["metadata"]["name"]]
                may_change = {"StatefulSet": "template", "Certificate": "dnsNames", "PrometheusRule": "groups"}.get(kind)
                self.assertEqual((before or {}) | {may_change: None}, (after or {}) | {may_change: None})
        self.assertTrue(covers(certificate_names(old)["peer"], peer_name(new)), "new pods would refuse the old ones")
        self.assertTrue(covers(certificate_names(new)["peer"], peer_name(old)), "old pods would refuse the new ones")

    def test_reused_values_get_the_new_defaults(self):
        """--reuse-values drops the defaults of the new chart, as null does."""
        with tempfile.TemporaryDirectory() as folder:
            known = yaml.safe_load((released_chart(folder) / "values.yaml").read_text())
        added = yaml.safe_load((CHART / "values.yaml").read_text()).keys() - known.keys()
        self.assertEqual(render(known | dict.fromkeys(added) | {"image": {}}), render({}))

    def test_readiness_waits_for_the_peers_and_not_for_a_time(self):
        probe = member_container(render({}))["readinessProbe"]
        self.assertEqual((probe["httpGet"]["path"], probe.get("initialDelaySeconds")), ("/readyz?peers", None))

    def test_a_job_that_changes_gets_another_name(self):
        name = {"fullnameOverride": "e" * 52}
        before, after = ({job["metadata"]["name"] for job in of_kind("Job", render(EVERYTHING | name | change))}
                         for change in ({}, {"image": {"tag": "next"}}))
        self.assertEqual((len(before), before & after), (3, set()))
        self.assertLessEqual(max(map(len, before)), 63)

    def test_a_rollback_removes_members_only_from_a_larger_release(self):
        (job,) = of_kind("Job", hooks("pre-rollback", render({"replicas": 3})))
        (variable,) = [one for one in job["spec"]["template"]["spec"]["containers"][0]["env"] if one["name"] == "IF_LARGER"]
        reference = variable["valueFrom"]["configMapKeyRef"]
        for running, argument in (({"replicas": 3}, "--help"), ({"replicas": 5}, "--"),
                                  ({"replicas": 5, "storage": {"size": "9Gi"}}, None)):
            (sizes,) = [one for one in of_kind("ConfigMap", render(running)) if one["metadata"]["name"] == reference["name"]]
            self.assertEqual(sizes["data"].get(reference["key"]), argument)

    def test_extra_labels_annotations_and_volumes(self):
        extras = ("podLabels", "jobAnnotations", "extraVolumes", "extraVolumeMounts")
        objects = render({name: EVERYTHING[name] for name in extras})
        pod, jobs = member_pod(objects), of_kind("Job", objects)
        self.assertEqual(pod["spec"]["volumes"], EVERYTHING["extraVolumes"])
        self.assertEqual(member_container(objects)["volumeMounts"][1:], EVERYTHING["extraVolumeMounts"])
        job_pods = [job["spec"]["template"] for job in jobs]
        for one in [pod, *job_pods]:
            self.assertTrue(selects(EVERYTHING["podLabels"], one["metadata"]["labels"]))
        for one in jobs + job_pods:
            self.assertTrue(selects(EVERYTHING["jobAnnotations"], one["metadata"]["annotations"]))

    def test_the_temporary_folder_can_be_moved(self):
        for env, folder in (([], "/var/lib/etcd"), ([{"name": "TMPDIR", "value": "/scratch"}], "/scratch")):
            variables = member_container(render({"env": env}))["env"]
            self.assertEqual([one["value"] for one in variables if one["name"] == "TMPDIR"], [folder])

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

    def test_the_default_tag_is_the_app_version(self):
        version = re.search('appVersion: "(.*)"', (harness.TOP / "packaging/helm/etcd/Chart.yaml").read_text())[1]
        self.assertEqual(member_pod(render({}))["spec"]["containers"][0]["image"], f"localhost/etcd:{version}")


class Alerts(unittest.TestCase):
    def test_with_promtool(self):
        done = subprocess.run(["promtool", "test", "rules", Path(__file__).with_name("alerts_test.yml")], capture_output=True,
                              text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_no_rule_drops_the_namespace(self):
        groupings = re.findall(r"\b(?:by|on) \((.*?)\)", (harness.TOP / "packaging/monitoring/alerts.yml").read_text())
        self.assertGreater(len(groupings), 10)
        self.assertEqual([labels for labels in groupings if not {"job", "namespace"} <= set(labels.split(", "))], [])


class BitnamiRecipe(unittest.TestCase):
    def installed(self, encoded_password):
        """Runs the manual's commands with a kubectl that has this password, and a Helm that renders instead of installing."""
        page = (harness.TOP / "man/bitnami.md").read_text().split("## The chart")[1]
        values, commands = (page.split(f"```{language}\n")[1].split("```")[0] for language in ("yaml", "sh"))
        tools = f"""kubectl() {{ [ "$1" != get ] || printf '{encoded_password}'; }}
                    helm() {{ [ "$1" != install ] || {{ shift; command helm template "$@"; }}; }}\n"""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "from-bitnami.yaml").write_text(values)
        (folder / "packaging").symlink_to(harness.TOP / "packaging")
        return subprocess.run(["sh", "-ec", tools + commands], cwd=folder, stdout=subprocess.PIPE, text=True, check=True).stdout

    def test_the_hook_and_the_secret_are_used_only_with_a_password(self):
        with_password, without = self.installed("c2VjcmV0"), self.installed("")
        for text in ("--create-root", "etcd-root"):
            self.assertIn(text, with_password)
            self.assertNotIn(text, without)


class Compose(unittest.TestCase):
    def test_each_member_has_its_own_volume(self):
        read = subprocess.run(["docker-compose", "--file", harness.TOP / "packaging/compose.yaml", "config", "--format=json"],
                              capture_output=True, text=True, check=True)
        services = json.loads(read.stdout)["services"]
        self.assertEqual(len(services), 3)
        for name, service in services.items():
            self.assertIn(f"--name={name}", service["command"])
            self.assertEqual([(volume["source"], volume["target"]) for volume in service["volumes"]],
                             [(name, container_image.ENVIRONMENT["ETCD_DEFAULT_DATA_DIR"])])
            self.assertEqual({port["host_ip"] for port in service["ports"]}, {"127.0.0.1"})


if __name__ == "__main__":
    require("helm", "kubernetes-helm")
    require("docker-compose", "docker-compose")
    if not shutil.which("promtool"):
        sys.exit("promtool is not in PATH; see test/chart/README.md")
    harness.main()
