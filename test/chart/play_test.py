#!/usr/bin/python3
"""Installs the chart with Helm on a real API server with the real controllers, and runs its pods with node.py. Needs root.

  KUBERNETES  the directory of kubeadm, kube-apiserver and kube-controller-manager (default: where PATH has kube-apiserver)
  CRDS        a directory with the CRDs of cert-manager and the Prometheus operator; without it, one test is skipped
  ETCD_REFERENCE  the directory of Go's etcd-3.5.37, which `make interop` builds; without it, one test is skipped
"""

import base64
import concurrent.futures
import hashlib
import itertools
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

import yaml
from helm import CHART, EVERYTHING, helm, hooks, of_kind, released_chart, render, require

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("e2e", "torture")]
import harness  # noqa: E402
from control_plane import ControlPlane, kubernetes  # noqa: E402
from harness.certificates import Authority  # noqa: E402
from gateway import Gateway, Refused, Unknown, decode, encode  # noqa: E402
from node import DNS_LAG_SECONDS, Node  # noqa: E402

# Others would delete the pods, whose node does not exist.
CONTROLLERS = "statefulset,job,disruption,garbagecollector,serviceaccount,pvc-protection"
WAIT_SECONDS_MAX = 240
WAITING = "waiting to start"
MANUAL = (harness.TOP / "man/kubernetes.md").read_text()
GO_SERVER = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin"), "etcd-3.5.37")


def collection_of(manifest):
    group = "api/v1" if manifest["apiVersion"] == "v1" else f"apis/{manifest['apiVersion']}"
    plural = re.sub("y$", "ie", manifest["kind"].lower()) + "s"
    return f"/{group}/namespaces/{manifest['metadata']['namespace']}/{plural}"


def path_of(manifest):
    return f"{collection_of(manifest)}/{manifest['metadata']['name']}"


class Writer(threading.Thread):
    """Puts new keys through the ready members, without TLS, and remembers which were acknowledged."""

    def __init__(self, test):
        super().__init__(daemon=True)
        self.test, self.acknowledged, self.stopping = test, [], threading.Event()
        test.addCleanup(self.stopping.set)
        self.start()

    def run(self):
        numbers = itertools.count()
        while not self.stopping.wait(0.3):
            for pod in [pod for pod in self.test.members() if pod.is_ready]:
                key, gateway = f"key{next(numbers)}", Gateway(pod.address, 2379, 10)
                try:
                    gateway.call("kv/put", {"key": encode(key), "value": encode(key)})
                    self.acknowledged.append(key)
                except (Refused, Unknown):
                    pass
                gateway.close()

    def check(self):
        """Writes still succeed, and every member has all that were acknowledged."""
        before = len(self.acknowledged)
        self.test.wait("another write", lambda: len(self.acknowledged) > before)
        expected = set(self.acknowledged)
        for pod in self.test.members():
            pairs = json.loads(self.test.ctl("get", "key", "--prefix", "-w", "json", pod=pod))["kvs"]
            self.test.assertEqual(expected - {decode(pair["value"]) for pair in pairs}, set())


class Release(unittest.TestCase):
    """Each test has a namespace that enforces the restricted Pod Security Standard, and a release named etcd in it."""
    namespaces = (f"test{number}" for number in itertools.count())
    node: Node

    def setUp(self):
        self.namespace = next(self.namespaces)
        self.objects = f"/api/v1/namespaces/{self.namespace}"
        self.values = {}
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.create("/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": labels}})
        self.addCleanup(self.remove)

    def remove(self):
        self.node.missing_in_dns.clear()
        self.node.unable_to_start.clear()
        self.node.dns_lag_seconds = DNS_LAG_SECONDS
        for collection in (f"batch/v1/namespaces/{self.namespace}/jobs", f"apps/v1/namespaces/{self.namespace}/statefulsets"):
            self.node.request_with_retries("DELETE", f"/apis/{collection}?propagationPolicy=Background")
        self.wait("all pods have stopped", lambda: not any(pod.is_alive() for pod in self.node.pods_in(self.namespace)))

    def logs(self):
        return "".join(f"\n---- {pod.name} at {pod.address}\n" + "\n".join(line[:400] for line in pod.log().splitlines()[-12:])
                       for pod in self.node.pods_in(self.namespace) if pod.is_alive())

    def wait(self, what, condition):
        try:
            found = harness.wait_until(what, lambda: self.node.errors or condition(), WAIT_SECONDS_MAX)
        except AssertionError as error:
            self.fail(f"{error}{self.logs()}")
        if self.node.errors:
            self.fail(self.node.errors.pop())
        return found

    # --- Kubernetes and Helm ---

    def create(self, path, manifest):
        status, response = self.node.request_with_retries("POST", path, manifest)
        self.assertEqual(status, 201, response)

    def create_secret(self, name, entries):
        data = {key: base64.b64encode(value).decode() for key, value in entries.items()}
        self.create(f"{self.objects}/secrets", {"metadata": {"name": name}, "data": data})

    def issue_certificates(self):
        """Signs what the chart would ask of cert-manager, and returns the values that use the results as existing secrets."""
        self.authority = Authority(tempfile.mkdtemp())
        issuer_values = {"tls": {port: {"issuerRef": {"name": "ca"}} for port in ("client", "peer")}}
        tls, self.pairs = {}, {}
        for port, request in zip(("client", "peer"), of_kind("Certificate", render(issuer_values, namespace=self.namespace))):
            spec = request["spec"]
            self.assertEqual(spec["secretName"], f"etcd-{port}-tls")
            usage = ",".join(usage.replace(" auth", "Auth") for usage in spec["usages"] if usage.endswith(" auth"))
            pair = self.authority.sign(port, names=",".join(f"DNS:{name}" for name in spec["dnsNames"]), usage=usage,
                                       subject="/", key_usage="digitalSignature")
            self.pairs[port] = pair
            files = {"tls.crt": pair[0], "tls.key": pair[1], "ca.crt": self.authority.file}
            self.create_secret(f"my-{port}", {name: file.read_bytes() for name, file in files.items()})
            tls[port] = {"existingSecret": f"my-{port}"}
        return tls

    def helm(self, *arguments, **options):
        try:
            return helm(*arguments, f"--namespace={self.namespace}", **options)
        except AssertionError as error:
            self.fail(f"{error}{self.logs()}")

    def deploy(self, **changes):
        self.values |= changes
        self.helm("upgrade", "--install", "etcd", CHART, values=self.values)

    def refusal(self, **changes):
        """The error of an installation or upgrade that must fail."""
        done = self.helm("upgrade", "--install", "etcd", CHART, values=self.values | changes, check=False)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def delete_pod(self, pod):
        self.node.request_with_retries("DELETE", f"{self.objects}/pods/{pod.name}")
        self.wait(f"{pod.name} has stopped", lambda: not pod.is_alive())

    def lose_volumes(self, *pods):
        """No pod starts again before all have stopped."""
        self.node.unable_to_start |= {pod.name for pod in pods}
        for pod in pods:
            self.node.request_with_retries("DELETE", f"{self.objects}/persistentvolumeclaims/data-{pod.name}")
            self.delete_pod(pod)
        self.node.unable_to_start.clear()

    def evict(self, pod):
        """The HTTP status of a dry run."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}}
        return self.node.api.ask("POST", f"{self.objects}/pods/{pod.name}/eviction?dryRun=All", eviction)[0]

    # --- the members ---

    def members(self):
        pods = self.node.pods_in(self.namespace)
        return sorted((pod for pod in pods if "subdomain" in pod.spec and not pod.deleted.is_set()), key=lambda pod: pod.name)

    def ctl(self, *arguments, pod=None):
        """Runs etcdctl in a member's container until it succeeds."""
        def attempt():
            code, output = (pod or self.members()[0]).execute("etcdctl", *arguments)
            return code == 0 and [line for line in output.splitlines() if not line.startswith('{"level"')] + [""]
        return "\n".join(self.wait(f"etcdctl {arguments}", attempt))

    def wait_for_cluster(self, size):
        """Waits until exactly `size` pods run, and all are ready and voters. Returns (cluster ID, {name: member ID})."""
        def poll():
            pods = self.members()
            if [pod.name for pod in pods] != [f"etcd-{i}" for i in range(size)] or not all(pod.is_ready for pod in pods):
                return None
            listed = json.loads(self.ctl("member", "list", "-w", "json"))
            ids = {member.get("name", ""): member["ID"] for member in listed["members"] if not member.get("isLearner")}
            if len(listed["members"]) != size or sorted(ids) != [pod.name for pod in pods]:
                return None
            return listed["header"]["cluster_id"], ids
        return self.wait(f"a cluster of {size}", poll)

    def wait_for_annotation(self, size=3):
        self.wait("the update", lambda: ["annotations" in pod.metadata for pod in self.members()] == [True] * size)

    def wait_until_waiting(self, names):
        """These pods pass their startup probe, say that they wait, and are not ready."""
        def poll():
            pods = [pod for pod in self.members() if pod.name in names and pod.has_started and WAITING in pod.log()]
            return len(pods) == len(names) and pods
        for pod in self.wait(f"{names} are waiting", poll):
            self.assertEqual((pod.is_ready, pod.restarts), (False, 0))

    def check_the_survivor_is_saved(self):
        (save,) = re.findall(r"kubectl exec etcd-2 -- (etcdctl snapshot save .*) > ", MANUAL)
        saved = self.members()[2].execute_beside_member(*shlex.split(save))
        self.assertEqual(saved.returncode, 0, saved.stderr)
        self.assertEqual(hashlib.sha256(saved.stdout[:-32]).digest(), saved.stdout[-32:])


class Plain(Release):
    def test_founding_with_late_names_and_losing_the_first_volume_under_writes(self):
        self.node.missing_in_dns.add("etcd-2")
        self.deploy()
        self.wait_until_waiting(["etcd-0", "etcd-1"])
        self.node.missing_in_dns.clear()
        cluster, founders = self.wait_for_cluster(3)
        self.assertEqual([pod.restarts for pod in self.members()], [0, 0, 0])
        writer = Writer(self)
        writer.check()

        self.lose_volumes(self.members()[0])
        same_cluster, members = self.wait_for_cluster(3)
        self.assertEqual((same_cluster, [name for name in members if members[name] != founders[name]]), (cluster, ["etcd-0"]))
        writer.check()

    def test_neither_an_eviction_nor_an_upgrade_stops_a_second_member(self):
        self.deploy()
        before = self.wait_for_cluster(3)
        first, _, last = self.members()
        self.wait("an eviction is allowed", lambda: self.evict(last) == 201)
        self.node.unable_to_start.add(first.name)
        self.delete_pod(first)
        self.wait("an eviction is refused", lambda: self.evict(last) == 429)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            upgrade = pool.submit(self.deploy, podAnnotations={"changed": "yes"})
            self.wait("the check has failed", lambda: any(
                pod.name.startswith("etcd-can-stop") and pod.restarts for pod in self.node.pods_in(self.namespace)))
            self.assertFalse(last.deleted.is_set())
            self.node.unable_to_start.clear()
            upgrade.result()
        self.wait_for_annotation()
        self.assertEqual(self.wait_for_cluster(3), before)

    def test_scaling(self):
        self.deploy(replicas=1)
        cluster, _ = self.wait_for_cluster(1)
        first, writer = self.members()[0], Writer(self)
        writer.check()
        # The rollback to revision 1 scales down too. The step after it finds the volumes of removed members.
        for size in (3, "rollback", 5, 3, 1):
            if size == "rollback":
                self.helm("rollback", "etcd", 1)
            else:
                self.deploy(replicas=size)
            self.assertEqual(self.wait_for_cluster(1 if size == "rollback" else size)[0], cluster)
            writer.check()
        self.assertEqual((self.members(), first.restarts), ([first], 0))
        self.assertEqual(len(self.node.get(f"{self.objects}/persistentvolumeclaims")["items"]), 5)

    def test_two_lost_volumes_wait_until_the_survivor_is_forced(self):
        self.deploy()
        self.wait_for_cluster(3)
        self.ctl("put", "key", "value", pod=self.members()[2])
        self.lose_volumes(*self.members()[:2])
        self.wait_until_waiting(["etcd-0", "etcd-1"])
        self.wait("no member is ready", lambda: not any(pod.is_ready for pod in self.members()))

        self.check_the_survivor_is_saved()
        ((name, key, value),) = re.findall(r"kubectl create configmap (\S+) --from-literal (\S+)=(\S+)", MANUAL)
        self.create(f"{self.objects}/configmaps", {"metadata": {"name": name}, "data": {key: value}})
        self.delete_pod(self.members()[2])
        self.wait("the survivor is ready", lambda: any(pod.name == "etcd-2" and pod.is_ready for pod in self.members()))
        self.assertIn(f"delete the ConfigMap {name}", self.refusal())
        self.node.request_with_retries("DELETE", f"{self.objects}/configmaps/{name}")
        recovered = self.wait_for_cluster(3)
        self.delete_pod(self.members()[2])
        self.assertEqual(self.wait_for_cluster(3), recovered)
        for pod in self.members():
            self.assertEqual(self.ctl("get", "key", "--print-value-only", pod=pod), "value\n")

    def test_the_peer_urls_cannot_change(self):
        self.deploy(replicas=1)
        self.wait_for_cluster(1)
        for is_installed in (True, False):
            if not is_installed:
                self.helm("uninstall", "etcd")
            for values in ({"tls": {"peer": {"existingSecret": "peer"}}}, {"clusterDomain": "other.test"}):
                self.assertIn("the peer URLs cannot change", self.refusal(**values))
        self.node.request_with_retries("DELETE", f"{self.objects}/persistentvolumeclaims/data-etcd-0")
        self.wait("the volume is gone", lambda: not self.node.get(f"{self.objects}/persistentvolumeclaims")["items"])
        self.helm("install", "etcd", CHART, "--dry-run=server", values={"clusterDomain": "other.test"})

    def test_an_invalid_scale_down_changes_nothing(self):
        self.deploy(storage={"size": "1.5Gi"})
        before = self.wait_for_cluster(3), self.node.get(f"{self.objects}/configmaps/etcd")
        for values, text in (({"storage": {"size": "2Gi"}}, "cannot change"),
                             ({"storage": {"size": "1.5Gi", "className": "fast"}}, "cannot change"),
                             ({"resources": {"limits": {"memory": "1Mi"}}}, "memory limit")):
            self.assertIn(text, self.refusal(replicas=1, **values))
            self.assertEqual((self.wait_for_cluster(3), self.node.get(f"{self.objects}/configmaps/etcd")), before)
        self.helm("uninstall", "etcd")
        self.assertIn("a cluster of 3", self.refusal(replicas=1))

    def test_the_storage_size_changes_after_the_statefulset_is_deleted(self):
        self.deploy(replicas=1)
        before = self.wait_for_cluster(1), self.members()
        statefulset = f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/etcd"
        self.node.request_with_retries("DELETE", f"{statefulset}?propagationPolicy=Orphan")
        self.wait("the StatefulSet is gone", lambda: not self.node.get(statefulset))
        self.deploy(storage={"size": "16Gi"})
        self.wait("the pod is adopted", lambda: self.node.get(statefulset)["status"].get("readyReplicas"))
        self.assertEqual((self.wait_for_cluster(1), self.members()), before)

    def test_a_release_that_does_not_start_is_rolled_back(self):
        self.deploy(replicas=1)
        before = self.wait_for_cluster(1)
        self.deploy(flags={"no-such-flag": True})
        self.wait("the member fails", lambda: any(pod.restarts for pod in self.members()))
        self.helm("rollback", "etcd", 1)
        self.assertEqual(self.wait_for_cluster(1), before)

    def test_an_atomic_upgrade_of_three_members_that_does_not_start_is_rolled_back(self):
        self.deploy()
        before, pods = self.wait_for_cluster(3), self.members()
        self.ctl("put", "key", "value")
        done = self.helm("upgrade", "etcd", CHART, "--atomic", "--timeout=60s", values={"flags": {"no-such-flag": True}},
                         check=False)
        self.assertIn("has been rolled back", done.stderr)
        self.assertEqual((self.wait_for_cluster(3), self.members()[:2]), (before, pods[:2]))
        self.assertEqual(self.ctl("get", "key", "--print-value-only", pod=self.members()[2]), "value\n")

    def test_the_released_chart_upgrades_in_place_while_dns_caches_for_30_seconds(self):
        self.helm("install", "etcd", released_chart(tempfile.mkdtemp()))
        before, old_pods = self.wait_for_cluster(3), self.members()
        writer = Writer(self)
        writer.check()
        self.node.dns_lag_seconds = 30
        self.helm("upgrade", "etcd", CHART, "--reuse-values", values={"podAnnotations": {"changed": "yes"}})
        self.wait_for_annotation()
        self.assertEqual([pod.stale_names_at_deletion for pod in old_pods], [[], [], []])
        self.assertEqual(self.wait_for_cluster(3), before)
        writer.check()


class WithoutLookup(Release):
    """Applies the output of `helm template`, as kubectl does and as Argo CD's documentation describes it."""

    def apply(self, manifests):
        """The names of the objects that were refused."""
        def is_refused(manifest):
            path = f"{path_of(manifest)}?fieldManager=test&force=true"
            return self.node.request_with_retries("PATCH", path, manifest, "application/apply-patch+yaml")[0] not in (200, 201)
        return [manifest["metadata"]["name"] for manifest in manifests if is_refused(manifest)]

    def run_hooks(self, manifests):
        for manifest in manifests:
            self.node.request_with_retries("DELETE", f"{path_of(manifest)}?propagationPolicy=Background")
            self.create(collection_of(manifest), manifest)
            if manifest["kind"] == "Job":
                self.wait(path_of(manifest), lambda: self.node.get(path_of(manifest))["status"].get("succeeded"))

    def sync(self, **changes):
        """Argo CD's phases and waves. Returns the objects that were refused, which ends the sync."""
        objects = render(self.values | changes, namespace=self.namespace)
        self.run_hooks(hooks("pre-upgrade", objects))
        waves = {}
        for one in objects:
            annotations = one["metadata"].get("annotations", {})
            if "helm.sh/hook" not in annotations:
                waves.setdefault(int(annotations.get("argocd.argoproj.io/sync-wave", 0)), []).append(one)
        for wave in sorted(waves):
            if refused := self.apply(waves[wave]):
                return refused
        self.run_hooks(hooks("post-upgrade", objects))
        return []

    def test_argo_cd_refuses_peer_tls_and_scales_down_to_one(self):
        self.assertEqual(self.sync(), [])
        before, pods = self.wait_for_cluster(3), self.members()
        self.assertEqual(self.sync(replicas=1, storage={"size": "9Gi"}), ["etcd"])
        self.assertEqual(self.sync(tls={"peer": {"existingSecret": "peer"}}), ["etcd-peer-urls"])
        self.assertEqual((self.wait_for_cluster(3), self.members()), (before, pods))
        self.delete_pod(pods[0])
        self.assertEqual(self.wait_for_cluster(3), before)
        self.assertEqual(self.sync(), [])
        self.assertEqual(self.sync(replicas=1), [])
        self.assertEqual(self.wait_for_cluster(1)[0], before[0])

    def test_argo_cd_turns_on_peer_tls_over_volumes_that_no_config_map_describes(self):
        def delete_guard():
            self.node.request_with_retries("DELETE", f"{self.objects}/configmaps/etcd-peer-urls")
        self.assertEqual(self.sync(), [])
        before, pods = self.wait_for_cluster(3), self.members()
        delete_guard()
        self.assertEqual(self.sync(tls={"peer": self.issue_certificates()["peer"]}), [])
        self.wait("the new pod says why it waits",
                  lambda: any("undo the change of tls.peer" in pod.log() for pod in self.members()))
        self.wait_until_waiting(["etcd-2"])
        self.ctl("put", "key", "value")
        self.assertEqual(self.members()[:2], pods[:2])
        delete_guard()
        self.assertEqual(self.sync(), [])
        self.assertEqual(self.wait_for_cluster(3), before)
        self.assertEqual(self.ctl("get", "key", "--print-value-only", pod=self.members()[2]), "value\n")

    def test_kubectl_applies_a_change_and_peer_tls_stops_one_pod_only(self):
        def apply(**changes):
            return self.apply(render(self.values | changes, namespace=self.namespace))
        self.assertEqual(apply(), [])
        before, pods = self.wait_for_cluster(3), self.members()
        self.create_secret("peer", {"tls.crt": b""})
        self.assertEqual(apply(image={"tag": "next"}, tls={"peer": {"existingSecret": "peer"}}), ["etcd-peer-urls"])
        self.wait("a pod cannot start", lambda: any(pod.missing_key for pod in self.members()))
        self.ctl("put", "key", "value")
        self.assertEqual(self.members()[:2], pods[:2])
        self.assertEqual(apply(), [])
        self.assertEqual(self.wait_for_cluster(3), before)


class Secure(Release):
    def peer_port_accepts(self, pair):
        credentials = harness.Credentials(self.authority.file, pair)
        credentials.context.check_hostname = False
        url = f"https://{self.members()[0].address}:2380"
        try:
            return harness.http_request(url, "/members", credentials=credentials)[0] == 200
        except OSError:
            return False

    def test_tls_and_auth_through_a_lost_volume_and_scaling_down(self):
        self.create_secret("root", {"password": b"$(se:cret)"})
        self.deploy(tls=self.issue_certificates(), auth={"existingSecret": "root"})
        cluster, _ = self.wait_for_cluster(3)
        self.ctl("put", "key", "value")
        _, output = self.members()[0].execute("etcdctl", "get", "key", variables={"ETCDCTL_USER": ""})
        self.assertIn("permission denied", output)
        self.assertTrue(self.peer_port_accepts(self.pairs["peer"]))
        self.assertFalse(self.peer_port_accepts(self.pairs["client"]))
        self.assertFalse(self.peer_port_accepts(self.authority.sign("caller", "caller", "DNS:application.test")))

        self.lose_volumes(self.members()[0])
        self.assertEqual(self.wait_for_cluster(3)[0], cluster)
        self.deploy(podAnnotations={"changed": "yes"})
        self.wait_for_annotation()
        self.wait_for_cluster(3)
        self.deploy(replicas=1)
        self.assertEqual(self.wait_for_cluster(1)[0], cluster)
        self.assertEqual(self.ctl("get", "key", "--print-value-only"), "value\n")

    def test_all_volumes_lost_without_a_backup_leave_the_cluster_closed(self):
        self.create_secret("root", {"password": b"secret\n"})
        self.deploy(tls=self.issue_certificates(), auth={"existingSecret": "root"})
        self.wait_for_cluster(3)
        self.lose_volumes(*self.members())
        self.wait_for_cluster(3)
        for pod in self.members():
            _, output = pod.execute("etcdctl", "put", "key", "value", variables={"ETCDCTL_USER": ""})
            self.assertIn("permission denied", output)
        self.ctl("put", "key", "value")

    def test_a_survivor_is_saved_with_the_password_of_root(self):
        self.create_secret("root", {"password": b"secret"})
        self.deploy(tls=self.issue_certificates(), auth={"existingSecret": "root"})
        self.wait_for_cluster(3)
        self.lose_volumes(*self.members()[:2])
        self.wait_until_waiting(["etcd-0", "etcd-1"])
        self.wait("no member is ready", lambda: not any(pod.is_ready for pod in self.members()))
        self.check_the_survivor_is_saved()

    def test_all_volumes_lost_wait_until_the_backup_is_restored(self):
        claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        self.create(f"{self.objects}/persistentvolumeclaims", {"metadata": {"name": "shared"}, "spec": claim})
        self.create_secret("keys", {"keys": b"5a" * 32 + b"\n"})
        self.deploy(backup={"url": "file:///backup/etcd", "existingClaim": "shared", "keySecret": "keys"})
        self.wait_for_cluster(3)
        revision = json.loads(self.ctl("put", "key", "value", "-w", "json"))["header"]["revision"]
        self.wait("the backup has the write", lambda: self.members()[0].execute(
            "etcdutl", "snapshot", "restore", "--from=file:///backup/etcd", "--backup-key-file=/etc/etcd/backup/keys",
            f"--revision={revision}", "--output=/var/lib/etcd/check.db")[0] == 0)
        code, output = self.members()[0].execute(
            "etcdutl", "backup", "verify", "file:///backup/etcd", "--backup-key-file=/etc/etcd/backup/keys")
        self.assertEqual(code, 0, output)
        self.ctl("put", "key", "mistake")
        self.ctl("compact", str(revision + 1))  # so that the restore needs the backup
        code, output = self.members()[0].execute("etcdctl", "restore", f"--revision={revision}", "--prefix=key")
        self.assertIn("changed 1 keys", output)
        # Without the chart's TMPDIR, the read-only root has no room for the replay.
        code, output = self.members()[0].execute("etcdctl", "restore", f"--revision={revision}", "--prefix=key",
                                                 variables={"TMPDIR": "/tmp"})
        self.assertIn("set TMPDIR", output)
        self.wait("the backup has the restored key", lambda: self.members()[0].execute(
            "etcdctl", "restore", "--from=file:///backup/etcd", "--backup-key-file=/etc/etcd/backup/keys",
            f"--revision={revision + 2}", "--prefix=key", "--dry-run")[0] == 0)

        self.lose_volumes(*self.members())
        self.wait_until_waiting(["etcd-0", "etcd-1", "etcd-2"])
        (restore,) = re.findall(r"kubectl exec etcd-0 -- (etcdutl restore .*)", MANUAL)
        done = self.members()[0].execute_beside_member(*shlex.split(restore))
        self.assertEqual(done.returncode, 0, done.stderr)
        self.wait_for_cluster(3)
        for pod in self.members():
            self.assertEqual(self.ctl("get", "key", "--print-value-only", pod=pod), "value\n")


class FromBitnami(Release):
    def install_go(self):
        self.node.servers["go-etcd"] = GO_SERVER
        self.helm("install", "etcd", Path(__file__).with_name("bitnami_layout"))

    def uninstall(self):
        self.helm("uninstall", "etcd")
        self.wait("the pods are deleted", lambda: not self.node.get(f"{self.objects}/pods")["items"])

    def check_keys(self, keys):
        for pod in self.members():
            self.assertEqual(self.ctl("get", "", "--prefix", "--keys-only", pod=pod).split(), keys)
            anonymous = {"ETCDCTL_USER": "", "ETCDCTL_PASSWORD": ""}
            self.assertIn("user name is empty", pod.execute("etcdctl", "get", "before", variables=anonymous)[1])

    @unittest.skipUnless(GO_SERVER.exists(), "needs Go etcd 3.5")
    def test_the_recipe_there_and_back(self):
        self.create_secret("etcd-root", {"password": b"secret"})
        self.install_go()
        cluster = self.wait_for_cluster(3)
        self.ctl("auth", "enable", "--create-root")
        self.ctl("put", "before", "1")
        self.wait("cluster version 3.5", lambda: all(
            b'"3.5.0"' in harness.http_request(f"http://{pod.address}:2379", "/version")[2] for pod in self.members()))
        self.uninstall()

        recipe = re.search(r"```yaml\n(fullnameOverride.*?)```", (harness.TOP / "man/bitnami.md").read_text(), re.DOTALL)
        self.deploy(**yaml.safe_load(recipe[1]))
        self.assertEqual(self.wait_for_cluster(3), cluster)
        self.check_keys(["before"])
        self.ctl("put", "after", "2")
        self.deploy()  # The Jobs of an upgrade can log in.
        self.uninstall()

        self.install_go()
        self.assertEqual(self.wait_for_cluster(3), cluster)
        self.check_keys(["after", "before"])


class Manifests(Release):
    def check_accepted(self, manifest):
        path = collection_of(manifest)
        self.wait(f"the API server knows {path}", lambda: self.node.get(path))
        self.create(f"{path}?dryRun=All&fieldValidation=Strict", manifest)

    def everything(self, custom):
        objects = render(EVERYTHING, namespace=self.namespace)
        return [one for one in objects if one["apiVersion"].startswith(("cert-manager.", "monitoring.")) == custom]

    def test_the_api_server_knows_all_fields(self):
        for manifest in self.everything(custom=False):
            self.check_accepted(manifest)

    @unittest.skipUnless("CRDS" in os.environ, "CRDS is not set")
    def test_cert_manager_and_the_prometheus_operator_know_all_fields(self):
        for file in Path(os.environ["CRDS"]).glob("*.yaml"):
            self.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", yaml.safe_load(file.read_text()))
        manifests = self.everything(custom=True)
        self.assertEqual(len(manifests), 4)
        for manifest in manifests:
            self.check_accepted(manifest)

    def test_the_static_pod_is_valid_and_has_the_settings_of_kubeadm(self):
        ours = yaml.safe_load((harness.TOP / "packaging/kubeadm/etcd.yaml").read_text())
        self.wait("a service account", lambda: self.node.get("/api/v1/namespaces/kube-system/serviceaccounts/default"))
        self.check_accepted(ours)
        text = (self.node.folder / "etcd.yaml").read_text().replace(kubernetes.ADDRESS, "10.0.0.1").replace("=m0", "=m1")
        text = text.replace(f"{self.node.folder}/pki", "/etc/kubernetes/pki")
        theirs = yaml.safe_load(text.replace(f"{self.node.folder}/etcd", "/var/lib/etcd"))
        self.assertEqual(ours["metadata"], theirs["metadata"])
        missing = set(theirs["spec"]["containers"][0]["command"]) - set(ours["spec"]["containers"][0]["command"])
        self.assertEqual(missing, {"--initial-cluster=m1=https://10.0.0.1:2380"})


def run_isolated():
    """Runs this file again in mount and PID namespaces of its own, so that no mount and no process outlives it."""
    require("helm", "kubernetes-helm")
    if "KUBERNETES" not in os.environ:
        require("kube-apiserver", "kubernetes-server")
    if os.geteuid() != 0:
        sys.exit("this test needs root, to create namespaces")
    with tempfile.TemporaryDirectory(prefix="etcd-chart-") as scratch:
        isolated = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable, *sys.argv]
        folders = dict.fromkeys(("TMPDIR", "HELM_CACHE_HOME", "KUBECACHEDIR"), scratch)
        return subprocess.run(isolated, env=os.environ | folders).returncode


if __name__ == "__main__":
    if os.getpid() != 1 or "KUBECACHEDIR" not in os.environ:
        sys.exit(run_isolated())
    if not kubernetes.own_network():
        sys.exit("not allowed to create a network namespace")
    os.umask(0o022)
    folder = Path(tempfile.mkdtemp())
    Release.node = Node(ControlPlane(folder, CONTROLLERS).api, folder)
    harness.main()
