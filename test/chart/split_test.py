#!/usr/bin/env python3
"""Runs the commands of man/splitting.md for each resource in its table, with two API servers, writers and a watcher."""

import json
import os
import re
import shutil
import subprocess

import harness
from control_plane import START_SECONDS_MAX, kubernetes
from harness import wait_until

PAGE = (harness.TOP / "man/splitting.md").read_text()
SAVE, DELETE_OTHERS, DELETE_COPY, EXPORT, IMPORT = re.findall(r"needs Kubernetes -->\n```sh\n(.*?)```", PAGE, re.DOTALL)
PREFIXES = dict(re.findall(r"^\| \w+ \| `(\S+)` \| `(\S+)` \|$", PAGE, re.MULTILINE))
# The path of each resource, and the fields that an object needs.
OBJECTS = {
    "/pods": ("/api/v1/namespaces/work/pods", {"spec": {"containers": [{"name": "c", "image": "none"}]}}),
    "/events": ("/api/v1/namespaces/work/events", {"involvedObject": {"namespace": "work"}}),
    "coordination.k8s.io/leases": ("/apis/coordination.k8s.io/v1/namespaces/work/leases", {}),
    "/nodes": ("/api/v1/nodes", {}),
    "/configmaps": (kubernetes.MAPS, {"data": {"a": "b"}}),
}


def keys(member, prefix):
    return member.ctl("get", prefix, "--prefix", "--keys-only").stdout.split()


class Split(kubernetes.ControlPlaneCase):
    def setUp(self):
        super().setUp()
        self.main = self.member().start()
        self.own = {resource: self.member(number) for number, resource in enumerate(PREFIXES, 1)}
        self.apis = [kubernetes.Api(self.folder, port) for port in (6443, 6444)]
        self.api = self.apis[0]

    def member(self, number=0):
        """A cluster of one."""
        member = super().member(number, number + 1)
        member.flags["initial-cluster"] = f"{member.name}={member.peer_url}"
        return member

    def start_apis(self, *flags):
        self.servers = []
        for api in self.apis:
            self.servers.append(self.part("kube-apiserver", f"--secure-port={api.port}", "--etcd-compaction-interval=5s",
                                          "--disable-admission-plugins=ServiceAccount", *flags))
            wait_until("the API server is ready", lambda: api.ask("GET", "/readyz")[0] == 200, START_SECONDS_MAX)

    def stop_apis(self):
        for server in self.servers:
            server.stop()

    def shell(self, commands, resource="/pods"):
        commands = commands.replace("https://10.0.0.1:2379", self.main.client_url)
        commands = commands.replace("https://10.0.0.4:2379", self.own[resource].client_url)
        commands = commands.replace("/registry/pods", PREFIXES[resource].rstrip("/"))
        self.assertNotIn("10.0.0.", commands)
        flags = (flag.removeprefix("--").split("=") for flag in self.main.credentials.ctl_flags)
        variables = {f"ETCDCTL_{name.upper()}": value for name, value in flags}
        variables["PATH"] = f"{harness.BIN.resolve()}:{os.environ['PATH']}"
        return subprocess.check_output(["bash", "-e", "-o", "pipefail", "-c", commands], text=True, cwd=self.folder,
                                       env=harness.clean_environment(variables))

    def restore(self, member, bump):
        names = ("name", "data-dir", "initial-cluster", "initial-advertise-peer-urls")
        flags = " ".join(f"--{name}={member.flags[name]}" for name in names)
        self.shell(f"etcdutl snapshot restore saved.db {flags} --bump-revision {bump} --mark-compacted")
        member.start()

    def create(self, name):
        """Creates an object of each resource through the first API server; returns their metadata."""
        created = {}
        for resource, (path, fields) in OBJECTS.items():
            status, answer = self.api.ask("POST", path, {"metadata": {"name": name}, **fields})
            self.assertEqual(status, 201, answer)
            created[resource] = answer["metadata"]
        return created

    def read(self, resource, name):
        """An object's metadata, from the second API server."""
        status, answer = self.apis[1].ask("GET", f"{OBJECTS[resource][0]}/{name}")
        self.assertEqual(status, 200, answer)
        return answer["metadata"]

    def assert_newer(self, new, old):
        self.assertGreater(int(new["resourceVersion"]), int(old["resourceVersion"]))

    def move_out(self):
        self.stop_apis()
        self.shell(SAVE)
        for resource, member in self.own.items():
            self.restore(member, 1_000_000_000)
            self.shell(DELETE_OTHERS, resource)
            self.assertEqual(keys(member, ""), keys(member, PREFIXES[resource]))
        overrides = ",".join(f"{resource}#{member.client_url}" for resource, member in self.own.items())
        self.start_apis(f"--etcd-servers-overrides={overrides}")
        for resource in self.own:
            self.shell(DELETE_COPY, resource)

    def move_back(self):
        self.stop_apis()
        for resource, member in self.own.items():
            revision = self.shell(EXPORT, resource).split()[-1]
            self.main.stop()
            shutil.rmtree(self.main.data_dir)
            self.restore(self.main, revision)
            self.shell(IMPORT, resource)
            member.stop()
        self.start_apis()

    def check_events(self):
        """Both API groups serve the moved events, which still expire."""
        self.assertEqual(self.api.ask("GET", "/apis/events.k8s.io/v1/namespaces/work/events/before")[0], 200)
        member = self.own["/events"]
        (event,) = json.loads(member.ctl("get", "/registry/events/work/before", "-w", "json").stdout)["kvs"]
        self.assertRegex(member.ctl("lease", "timetolive", f"{event['lease']:x}", "--keys").stdout,
                         r"remaining\(\d+s\).*/registry/events/work/before")

    def test_resources_move_to_their_own_clusters_and_back(self):
        self.start_apis()
        self.assertEqual(self.api.ask("POST", "/api/v1/namespaces", {"metadata": {"name": "work"}})[0], 201)
        self.informer = kubernetes.Informer(self.api)
        self.writers = [kubernetes.Writer(api, number) for number, api in enumerate(self.apis)]
        before = self.create("before")
        self.work()

        self.move_out()
        between = self.create("between")
        self.work()
        for resource, prefix in PREFIXES.items():
            self.assertEqual(self.read(resource, "before"), before[resource])
            self.assert_newer(self.read(resource, "between"), before[resource])
            self.assertEqual(keys(self.main, prefix), [])
        self.check_events()
        wait_until("the watcher follows the new cluster", lambda: "between" in self.informer.known)
        old_read = ("get", "any", f"--rev={between['/configmaps']['resourceVersion']}")
        wait_until("the API servers compact the new cluster",
                   lambda: "compacted" in self.own["/configmaps"].ctl(*old_read, check=False).stderr, START_SECONDS_MAX)

        self.move_back()
        self.work()
        self.assertEqual(keys(self.main, "/registry/events/work/"), [])
        for resource in PREFIXES.keys() - {"/events"}:
            for old in (before[resource], between[resource]):
                new = self.read(resource, old["name"])
                self.assertEqual(new["uid"], old["uid"])
                self.assert_newer(new, between[resource])
        self.check_clients()


def setUpModule():
    if not kubernetes.own_network():
        raise AssertionError("cannot create a network namespace")


if __name__ == "__main__":
    harness.main()
