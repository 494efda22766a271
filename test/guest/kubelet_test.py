#!/usr/bin/python3
"""The static pod and the chart under a real kubelet. The steps are those of man/kubernetes.md."""

import base64
import contextlib
import json
import re
import shlex
import sys
import tempfile
import unittest
from pathlib import Path

import harness
import yaml
from guest import PATIENT_CTL, SECONDS_MAX
from harness.certificates import Authority
from kubelet import NAME, Cluster, is_ready, kubectl, kubernetes

from helm import CHART, helm, require  # kubelet.py has extended the path.

MANUAL = (harness.TOP / "man/kubernetes.md").read_text()


class KubeletTest(unittest.TestCase):
    cluster: Cluster
    namespace: str

    def pods(self, selector):
        """{name: pod}, without those that are being deleted."""
        pods = self.cluster.api.items(f"/api/v1/namespaces/{self.namespace}/pods?labelSelector={selector}")
        return {pod["metadata"]["name"]: pod for pod in pods if "deletionTimestamp" not in pod["metadata"]}

    def kubectl(self, *arguments):
        done = kubectl(f"--namespace={self.namespace}", *arguments)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def ctl(self, pod, command):
        """Runs etcdctl until it succeeds: under emulation, a member may miss its heartbeats at any time."""
        def attempt():
            done = kubectl(f"--namespace={self.namespace}", "exec", pod, "--", *shlex.split(f"{PATIENT_CTL} {command}"))
            return done.returncode == 0 and [done.stdout]
        return self.cluster.wait(f"etcdctl {command} in {pod}", attempt)[0]


class StaticPod(KubeletTest):
    namespace = "kube-system"
    POD = f"etcd-{NAME}"

    def install_certificates(self):
        authority = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        files = [authority.file]
        for name in ("server", "peer", "healthcheck-client"):
            files += authority.sign(name, name, "IP:10.0.0.1,IP:127.0.0.1")
        self.cluster.guest.run("mkdir -p /etc/kubernetes/pki/etcd; umask 077\n" + "\n".join(
            f"base64 -d <<< {base64.b64encode(file.read_bytes()).decode()} > /etc/kubernetes/pki/etcd/{file.name}"
            for file in files))

    def wait_for_pod(self, restarts):
        def runs():
            pod = self.pods("component=etcd").get(self.POD)
            return pod and is_ready(pod) and pod["status"]["containerStatuses"][0]["restartCount"] == restarts
        self.cluster.wait(f"the static pod is ready after {restarts} restarts", runs)

    def test_it_takes_over_a_directory_of_another_user_survives_a_kill_and_hands_it_back(self):
        guest = self.cluster.guest
        manifest = yaml.safe_load((harness.TOP / "packaging/kubeadm/etcd.yaml").read_text())
        command = manifest["spec"]["containers"][0]["command"]
        command[:] = [re.sub(",m2=.*", "", flag) for flag in command]
        self.install_certificates()
        guest.run("ip address add 10.0.0.1/32 dev lo")
        founder = guest.start_member("/root/founder.log", *command[1:], "--initial-cluster-state=new")
        guest.run(f"kill {founder}; while kill -0 {founder}; do sleep 1; done; chown -R 999:999 /var/lib/etcd")

        guest.run(f"echo {shlex.quote(json.dumps(manifest))} > /root/etcd.yaml; mv /root/etcd.yaml /etc/kubernetes/manifests")
        self.wait_for_pod(restarts=0)
        self.ctl(self.POD, "put key value")
        guest.run("kill -9 $(cat $(grep -lx etcd /proc/[0-9]*/comm | sed 's/comm$/stat/') | cut -d' ' -f1)")
        self.wait_for_pod(restarts=1)
        self.assertEqual(self.ctl(self.POD, "get key"), "key\nvalue\n")

        guest.run("rm /etc/kubernetes/manifests/etcd.yaml")
        guest.wait_until("! grep -qx etcd /proc/[0-9]*/comm")
        (migrate,) = re.findall(r"`(etcdutl migrate --data-dir /var/lib/etcd [^`]*)`", MANUAL)
        guest.run(migrate)
        self.assertEqual(json.loads(guest.run("etcdutl snapshot status -w json /var/lib/etcd/member/snap/db"))["revision"], 2)


class Chart(KubeletTest):
    namespace = "chart"
    MEMBERS = ["etcd-0", "etcd-1", "etcd-2"]
    VALUES = {"antiAffinity": "preferred", "resources": {"limits": {"memory": "256Mi"}},
              "backup": {"url": "file:///backup/etcd", "existingClaim": "backup"},
              "flags": {"heartbeat-interval": 500, "election-timeout": 5000}}

    def members(self):
        return self.pods("statefulset.kubernetes.io/pod-name")

    def deploy(self, **values):
        helm("upgrade", "--install", "etcd", CHART, f"--namespace={self.namespace}", f"--timeout={SECONDS_MAX}s",
             values=self.VALUES | values)

    def wait_for_cluster(self, is_current=lambda pod: True):
        """Returns (cluster ID, {name: member ID}) once all members are ready and voters."""
        def poll():
            pods = self.members()
            if sorted(pods) != self.MEMBERS or not all(is_ready(pod) and is_current(pod) for pod in pods.values()):
                return None
            listed = json.loads(self.ctl("etcd-0", "member list -w json"))
            ids = {member.get("name", ""): member["ID"] for member in listed["members"] if not member.get("isLearner")}
            return len(listed["members"]) == 3 and sorted(ids) == self.MEMBERS and (listed["header"]["cluster_id"], ids)
        return self.cluster.wait("a cluster of three", poll)

    def check_keys(self, *keys):
        for pod in self.MEMBERS:
            self.assertEqual(self.ctl(pod, "get --prefix '' --keys-only").split(), sorted(keys), pod)
        pods = self.cluster.wait("a list of the pods", self.members)  # A failed request gives an empty one.
        self.assertEqual([pod["status"]["containerStatuses"][0]["restartCount"] for pod in pods.values()], [0, 0, 0])

    def lose_volumes(self, *pods):
        """No pod starts again before all have stopped."""
        self.kubectl("cordon", NAME)
        self.kubectl("delete", *(f"pvc/data-{pod}" for pod in pods), *(f"pod/{pod}" for pod in pods))
        self.kubectl("uncordon", NAME)

    def test_install_lose_a_volume_roll_and_restore(self):
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.cluster.create("/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": labels}})
        claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        self.cluster.create(f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims",
                            {"metadata": {"name": "backup"}, "spec": claim})
        self.deploy()
        self.addCleanup(helm, "uninstall", "etcd", f"--namespace={self.namespace}", "--no-hooks")
        cluster, founders = self.wait_for_cluster()
        self.ctl("etcd-0", "put installed 1")

        self.lose_volumes("etcd-1")
        same_cluster, members = self.wait_for_cluster()
        self.assertEqual((same_cluster, [name for name in members if members[name] != founders[name]]), (cluster, ["etcd-1"]))
        self.check_keys("installed")
        self.ctl("etcd-1", "put replaced 1")

        self.deploy(podAnnotations={"changed": "yes"})
        self.assertEqual(self.wait_for_cluster(lambda pod: "annotations" in pod["metadata"]), (cluster, members))
        self.check_keys("installed", "replaced")
        revision = json.loads(self.ctl("etcd-2", "put rolled 1 -w json"))["header"]["revision"]
        self.ctl("etcd-0", f"restore --revision={revision} --prefix=rolled --dry-run")  # The backup has the write.

        self.lose_volumes(*self.MEMBERS)
        self.cluster.wait("all members wait", lambda: all(
            "waiting to start" in kubectl(f"--namespace={self.namespace}", "logs", pod).stdout for pod in self.MEMBERS))
        (restore,) = re.findall(r"kubectl (exec etcd-0 -- etcdutl restore .*)", MANUAL)
        self.kubectl(*shlex.split(restore))
        self.wait_for_cluster()
        self.check_keys("installed", "replaced", "rolled")


def setUpModule():
    stack = unittest.enterModuleContext(contextlib.ExitStack())
    KubeletTest.cluster = Cluster(Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="etcd-kubelet-"))), stack)


if __name__ == "__main__":
    for program, package in (("helm", "helm"), ("kubelet", "node"), ("kubectl", "client"), ("kube-apiserver", "server")):
        require(program, f"kubernetes-{package}")
    if not kubernetes.own_network():
        sys.exit("not allowed to create a network namespace")
    harness.main()
