#!/usr/bin/env python3
"""Kubernetes on our members: certificates and commands as kubeadm writes them, then a running control plane while members are
killed, swapped for real etcd and back, and restored from a snapshot. The programs come from conda-forge or the directory in
KUBERNETES. There are no kubelets: nodes are objects that report themselves ready."""

import base64
import fcntl
import http.client
import json
import os
import re
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import harness
from harness import downloads, wait_until

PROGRAMS = Path(os.environ.get("KUBERNETES", harness.TOP / "build/kubernetes/bin"))
REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin"))
ADDRESS = "10.96.255.1"  # the node's; kubeadm refuses 127.0.0.1, and this one is reachable only locally
CONFIG = f"""apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: {ADDRESS}}}
nodeRegistration: {{name: m0, criSocket: "unix:///nowhere.sock"}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: VERSION
certificatesDir: FOLDER/pki
etcd: {{local: {{dataDir: FOLDER/etcd}}}}
"""
MAPS = "/api/v1/namespaces/work/configmaps"
MERGE = "application/merge-patch+json"
MAP_COUNT = 300
WRITERS = 4
# The scheduler and the controller manager exit if they cannot renew their lease for 10 s, and no kubelet restarts them here.
LONG_LEADERSHIP = ("--leader-elect-lease-duration=120s", "--leader-elect-renew-deadline=100s")


def own_network():
    """Enters a new network namespace that has ADDRESS, so that default ports can be used. False if that is not allowed."""
    before = os.readlink("/proc/self/ns/net")
    harness.leave_network()
    if os.readlink("/proc/self/ns/net") == before:
        return False
    set_address = 0x8916
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        fcntl.ioctl(any_socket, set_address, struct.pack("16sHH4s8x", b"lo:1", socket.AF_INET, 0, socket.inet_aton(ADDRESS)))
    return True


def kubeadm(folder, *arguments):
    done = subprocess.run([PROGRAMS / "kubeadm", "init", "phase", *arguments, f"--config={folder}/kubeadm.yaml"], text=True,
                          capture_output=True, env={**harness.clean_environment(), "KUBEADM_INIT_DRYRUN_DIR": str(folder)})
    if done.returncode != 0:
        raise AssertionError(f"kubeadm {arguments}: {done.stdout}{done.stderr}")


def write_control_plane(folder):
    """Has kubeadm write certificates, kubeconfigs and manifests into the folder."""
    version = subprocess.run([PROGRAMS / "kubeadm", "version", "-o", "short"], capture_output=True, text=True).stdout
    (folder / "kubeadm.yaml").write_text(CONFIG.replace("FOLDER", str(folder)).replace("VERSION", version.strip()))
    kubeadm(folder, "certs", "all")
    kubeadm(folder, "kubeconfig", "all", f"--kubeconfig-dir={folder}")
    kubeadm(folder, "etcd", "local", "--dry-run")
    kubeadm(folder, "control-plane", "all", "--dry-run")


class Etcd(harness.Member):
    """A member with the flags of kubeadm's manifest. `others`: members that found the cluster with it, on other ports."""

    def __init__(self, folder, number=0, members=1):
        client_url = f"https://127.0.0.1:{2379 + 100 * number}"
        super().__init__(name=f"m{number}", data_dir=folder / f"etcd{number}", client_url=client_url)
        flags = dict(re.findall(r"^ +- --([^=]+)=(.*)$", (folder / "etcd.yaml").read_text(), re.M))
        peers = [f"https://{ADDRESS}:{2380 + 100 * i}" for i in range(members)]
        self.peer_url, self.probed = peers[number], f"http://127.0.0.1:{2381 + 100 * number}"
        flags.update({"name": self.name, "data-dir": self.data_dir, "listen-client-urls": client_url,
                      "advertise-client-urls": client_url, "listen-peer-urls": self.peer_url,
                      "initial-advertise-peer-urls": self.peer_url, "listen-metrics-urls": self.probed,
                      "initial-cluster": ",".join(f"m{i}={url}" for i, url in enumerate(peers))})
        self.flags = flags
        client = [folder / f"pki/etcd/healthcheck-client.{end}" for end in ("crt", "key")]
        self.credentials = harness.Credentials(folder / "pki/etcd/ca.crt", client)

    def command(self):
        return [str(self.program), *(f"--{name}={value}" for name, value in self.flags.items())]

    def is_ready(self):
        """Runs the kubelet's probes."""
        return [harness.http_request(self.probed, path)[0] for path in ("/livez", "/readyz")] == [200, 200]


class Part:
    """A program of the control plane, with the flags of kubeadm's manifest and some more."""

    def __init__(self, folder, name, *more):
        flags = re.findall(r"^ +- (--.*)$", (folder / f"{name}.yaml").read_text(), re.M)
        with open(folder / f"{name}.log", "ab") as log:
            self.process = subprocess.Popen([PROGRAMS / name, *(flag.replace("/etc/kubernetes", str(folder)) for flag in flags),
                                             *more], stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=folder)

    def stop(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()


class Api:
    """Calls the API server as kubeadm's first administrator."""

    def __init__(self, folder, port=6443):
        self.port = port
        kubeconfig = (folder / "super-admin.conf").read_text()
        for name in ("certificate-authority", "client-certificate", "client-key"):
            (folder / name).write_bytes(base64.b64decode(re.search(f"{name}-data: (.*)", kubeconfig)[1]))
        self.context = ssl.create_default_context(cafile=folder / "certificate-authority")
        self.context.load_cert_chain(folder / "client-certificate", folder / "client-key")
        self.per_thread = threading.local()

    def connection(self):
        return http.client.HTTPSConnection(ADDRESS, self.port, timeout=30, context=self.context)

    def ask(self, method, path, body=None, kind="application/json"):
        """(status, response), or (0, error) if there is no response."""
        if not hasattr(self.per_thread, "connection"):
            self.per_thread.connection = self.connection()
        try:
            self.per_thread.connection.request(method, path, json.dumps(body) if body else None, {"Content-Type": kind})
            response = self.per_thread.connection.getresponse()
            answer = response.read()
            return response.status, json.loads(answer) if answer.startswith(b"{") else answer.decode()
        except (OSError, http.client.HTTPException) as error:
            self.per_thread.connection.close()
            return 0, str(error)

    def items(self, path):
        status, answer = self.ask("GET", path)
        return answer["items"] if status == 200 else []


class Informer(threading.Thread):
    """Tracks all maps of a namespace like a Kubernetes informer: lists, watches from there, and lists again when its resource
    version is too old."""

    def __init__(self, api):
        super().__init__(daemon=True)
        self.api, self.known, self.revision, self.over = api, {}, None, threading.Event()
        self.lists = 0
        self.wrong = []
        self.start()

    def run(self):
        while not self.over.wait(0.1):
            if self.revision is None:
                status, listed = self.api.ask("GET", MAPS)
                if status != 200:
                    continue
                self.known = {item["metadata"]["name"]: item["data"] for item in listed["items"]}
                self.revision = listed["metadata"]["resourceVersion"]
                self.lists += 1
            connection = self.api.connection()
            try:
                connection.request("GET", f"{MAPS}?watch=1&allowWatchBookmarks=true&resourceVersion={self.revision}")
                response = connection.getresponse()
                if response.status == 200:
                    for line in response:
                        self.take(**json.loads(line))
            except (OSError, http.client.HTTPException, ValueError):
                pass
            finally:
                connection.close()

    def take(self, type, object):
        if type == "ERROR":
            self.revision = None if object["code"] == 410 else self.revision
            raise ValueError(object["message"])
        name, revision = object["metadata"].get("name"), object["metadata"]["resourceVersion"]
        if int(revision) < int(self.revision):
            self.wrong.append(f"{name} at {revision} after {self.revision}")
        self.revision = revision
        if type == "DELETED":
            self.known.pop(name)
        elif type != "BOOKMARK":
            self.known[name] = object["data"]


class Writer(threading.Thread):
    """Creates, changes and deletes maps; tracks the expected state, and looks up the outcome of a failed request."""

    def __init__(self, api, number):
        super().__init__(daemon=True)
        self.api, self.number, self.over = api, number, threading.Event()
        self.known, self.done, self.failed = {}, 0, 0
        self.wrong = []
        self.start()

    def run(self):
        count = 0
        while not self.over.is_set():
            count += 1
            name = f"w{self.number}-{count % 50}"
            path, data = f"{MAPS}/{name}", {"count": str(count)}
            if name not in self.known:
                status, answer = self.api.ask("POST", MAPS, {"metadata": {"name": name}, "data": data})
            elif count % 5:
                status, answer = self.api.ask("PATCH", path, {"data": data}, MERGE)
            else:
                data = None
                status, answer = self.api.ask("DELETE", path)
            possible = [data]
            if status in (200, 201):
                self.done += 1
            else:
                self.failed += 1
                possible.append(self.known.get(name))
            reads = []
            wait_until("an answer", lambda: reads.append(self.api.ask("GET", path)) or reads[-1][0] in (200, 404), 600)
            status, answer = reads[-1]
            stored = answer["data"] if status == 200 else None
            if stored not in possible:
                self.wrong.append(f"{name}: {stored} instead of {data}")
            self.known[name] = stored
            if stored is None:
                del self.known[name]


class ControlPlaneCase(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        write_control_plane(self.folder)

    def member(self, *numbers):
        member = Etcd(self.folder, *numbers)
        self.addCleanup(member.remove)
        return member

    def part(self, name, *more):
        part = Part(self.folder, name, *more)
        self.addCleanup(part.stop)
        return part

    def start_api(self, *flags):
        self.part("kube-apiserver", *flags)
        self.api = Api(self.folder)
        wait_until("the API server is ready", lambda: self.api.ask("GET", "/readyz")[0] == 200, 90)
        self.assertEqual(self.api.ask("POST", "/api/v1/namespaces", {"metadata": {"name": "work"}})[0], 201)

    def start_clients(self):
        self.informer = Informer(self.api)
        self.writers = []
        self.start_writers()

    def start_writers(self):
        self.writers += [Writer(self.api, len(self.writers) + i) for i in range(WRITERS)]

    def work(self, done=50):
        """Waits until that many more changes are acknowledged."""
        before = sum(writer.done for writer in self.writers)
        wait_until("changes", lambda: sum(writer.done for writer in self.writers) >= before + done, 60)

    def check_clients(self):
        """Every acknowledged change is present, and the watchers have seen it."""
        for writer in self.writers:
            writer.over.set()
        for writer in self.writers:
            writer.join(90)
            self.assertFalse(writer.is_alive())
        expected = {name: data for writer in self.writers for name, data in writer.known.items()}

        def written(known):
            return {name: data for name, data in known.items() if name.startswith("w")}
        listed = {item["metadata"]["name"]: item["data"] for item in self.api.items(MAPS)}
        self.assertEqual(written(listed), expected)
        wait_until("the watch has seen all", lambda: self.informer.known == listed)
        self.assertEqual([wrong for thread in (self.informer, *self.writers) for wrong in thread.wrong], [])
        print(f"{sum(w.done for w in self.writers)} changes, {sum(w.failed for w in self.writers)} failed requests", flush=True)
        return listed


class KubernetesTest(ControlPlaneCase):
    # --- one member, as kubeadm sets it up
    def test_a_control_plane_survives_a_restart_a_swap_and_a_restore(self):
        member = self.member().start()
        wait_until("the kubelet's probes", member.is_ready)
        self.start_api("--event-ttl=5s", "--etcd-compaction-interval=5s", "--etcd-db-metric-poll-interval=1s")
        # The nodes send no heartbeats. By default they would be tainted within a minute, and get no more pods.
        self.part("kube-controller-manager", "--node-monitor-grace-period=1h", *LONG_LEADERSHIP)
        self.part("kube-scheduler", *LONG_LEADERSHIP)
        self.start_clients()
        for node in range(3):
            self.make_node(f"node{node}")
        event = {"metadata": {"name": "short"}, "involvedObject": {"namespace": "work"}}
        self.assertEqual(self.api.ask("POST", "/api/v1/namespaces/work/events", event)[0], 201)
        with ThreadPoolExecutor(8) as pool:
            maps = [{"metadata": {"name": f"m{i:04}"}, "data": {"i": str(i)}} for i in range(MAP_COUNT)]
            self.assertEqual({status for status, _ in pool.map(lambda item: self.api.ask("POST", MAPS, item), maps)}, {201})
        first = self.check_pages()
        self.check_streamed_list()
        self.check_pods(30)

        member.restart()
        self.work()
        self.swap(member)
        event = "/registry/events/work/short"
        wait_until("the event's lease ends", lambda: not member.ctl("get", event, "--keys-only").stdout, 60)
        self.check_old_page(first)
        self.restore(member)
        self.work()
        self.check_pods(40)
        self.check_clients()
        self.assertEqual(self.informer.lists, 2)  # once more after the restore only
        self.check_metrics()
        self.assertEqual(self.api.ask("DELETE", "/api/v1/namespaces/work")[0], 200)

        def is_empty():
            status, answer = self.api.ask("GET", MAPS)
            return status == 200 and not answer["items"]
        wait_until("all in the namespace is gone", is_empty, 60)
        self.assertEqual(member.ctl("get", "/registry/configmaps/work/", "--prefix", "--keys-only").stdout, "")

    def make_node(self, name):
        self.api.ask("POST", "/api/v1/nodes", {"metadata": {"name": name}})
        resources = {"cpu": "100", "memory": "100Gi", "pods": "1000"}
        status = {"capacity": resources, "allocatable": resources, "conditions": [{"type": "Ready", "status": "True"}]}
        self.assertEqual(self.api.ask("PATCH", f"/api/v1/nodes/{name}/status", {"status": status}, MERGE)[0], 200)

    def check_pods(self, count):
        """Controllers create that many pods, and the scheduler assigns each to a node."""
        path = "/apis/apps/v1/namespaces/default/deployments"
        template = {"metadata": {"labels": {"app": "d"}}, "spec": {"containers": [{"name": "c", "image": "none"}]}}
        deployment = {"metadata": {"name": "d"}, "spec": {
            "replicas": count, "selector": {"matchLabels": {"app": "d"}}, "template": template}}
        if self.api.ask("POST", path, deployment)[0] == 409:
            self.assertEqual(self.api.ask("PATCH", f"{path}/d", {"spec": {"replicas": count}}, MERGE)[0], 200)

        def placed():
            return sum("nodeName" in pod["spec"] for pod in self.api.items("/api/v1/namespaces/default/pods")) == count
        wait_until(f"{count} pods have nodes", placed, 60)

    def check_pages(self):
        """Checks that the pages are of one revision, complete and in order; returns the request for the second one."""
        names, token, first, revisions = [], "", "", set()
        while token or not names:
            status, page = self.api.ask("GET", f"{MAPS}?limit=100&continue={token}")
            self.assertEqual(status, 200, page)
            names += [item["metadata"]["name"] for item in page["items"]]
            token = page["metadata"].get("continue", "")
            first = first or token
            revisions.add(page["metadata"]["resourceVersion"])
        self.assertEqual(len([name for name in names if name.startswith("m")]), MAP_COUNT)
        self.assertEqual(names, sorted(set(names)))
        self.assertEqual(len(revisions), 1)
        return first

    def check_streamed_list(self):
        """A watch may start with the initial state, whose end is marked once the API server's cache is known to be up to
        date."""
        connection, names = self.api.connection(), set()
        self.addCleanup(connection.close)
        connection.request("GET", f"{MAPS}?watch=1&allowWatchBookmarks=true&sendInitialEvents=true"
                           "&resourceVersionMatch=NotOlderThan")
        for line in connection.getresponse():
            event = json.loads(line)
            if event["type"] == "BOOKMARK":
                break
            names.add(event["object"]["metadata"]["name"])
        self.assertGreaterEqual(len(names), MAP_COUNT)

    def check_old_page(self, token):
        """Once its revision is compacted, a paged list returns a token to continue at the current revision."""
        def poll():
            status, answer = self.api.ask("GET", f"{MAPS}?limit=100&continue={token}")
            return answer if status == 410 else None
        expired = wait_until("the revision is compacted", poll, 60)
        self.assertEqual(self.api.ask("GET", f"{MAPS}?limit=100&continue={expired['metadata']['continue']}")[0], 200)

    def swap(self, member):
        """Serves the same data from real etcd and then from ours again, while the API server runs."""
        if not (REFERENCE / "etcd").exists():
            return print("no real etcd to swap with")
        ours = member.program
        member.stop()
        subprocess.run([harness.BIN / "etcdutl", "migrate", f"--data-dir={member.data_dir}", "--target-version=3.7"],
                       check=True, capture_output=True)
        member.program = REFERENCE / "etcd"
        member.start()
        self.work()
        member.stop()
        member.program = ours
        member.start()
        self.work()

    def restore(self, member):
        """Restores an older state. Since revisions keep increasing, the API server and its clients notice and need no
        restart."""
        saved, listed = self.folder / "saved.db", self.check_clients()
        member.ctl("snapshot", "save", saved)
        self.assertEqual(self.api.ask("DELETE", MAPS)[0], 200)
        wait_until("the watch has seen that they are gone", lambda: "m0000" not in self.informer.known)
        member.stop()
        shutil.rmtree(member.data_dir)
        names = ("name", "data-dir", "initial-cluster", "initial-advertise-peer-urls")
        founder = [f"--{name}={member.flags[name]}" for name in names]
        subprocess.run([harness.BIN / "etcdutl", "snapshot", "restore", saved, *founder, "--bump-revision=1000000000",
                        "--mark-compacted"], check=True, capture_output=True)
        member.start()
        wait_until("all is back for the informer too", lambda: self.informer.known == listed, 60)
        self.start_writers()

    def check_metrics(self):
        """The API server serves lists from its cache, which needs our progress notifications, and reports our database
        size."""
        text = self.api.ask("GET", "/metrics")[1]
        reads = re.findall(r'^apiserver_watch_cache_consistent_read_total\{fallback="(\w+)",.*success="(\w+)"\}', text, re.M)
        self.assertEqual(set(reads), {("false", "true")})
        self.assertGreater(float(re.search(r"^apiserver_storage_size_bytes\{.*\} (.*)", text, re.M)[1]), 0)

    # --- three members
    def test_members_are_killed_one_by_one(self):
        members = [self.member(i, 3) for i in range(3)]
        for member in members:
            member.launch()
        for member in members:
            self.assertTrue(member.log.wait_for(harness.READY, harness.START_SECONDS_MAX))
        self.start_api(f"--etcd-servers={','.join(member.client_url for member in members)}")
        self.start_clients()
        for member in members:
            self.work()
            member.kill()
            self.work()
            member.start()
            wait_until("the kubelet's probes", member.is_ready)
        self.check_clients()
        self.assertEqual(self.informer.lists, 1)


class UndoTest(ControlPlaneCase):
    """What man/recovery.md says about `etcdctl undo` under an API server. No scheduler runs, so deleted pods go at once."""

    CORE, APPS = "/api/v1/namespaces/work", "/apis/apps/v1/namespaces/work"
    KINDS = (MAPS, f"{CORE}/secrets", f"{CORE}/services", f"{CORE}/serviceaccounts", f"{CORE}/persistentvolumeclaims",
             f"{APPS}/deployments", f"{APPS}/replicasets")

    def create_application(self):
        pod = {"containers": [{"name": "c", "image": "none"}], "volumes": [{"name": "v", "configMap": {"name": "web"}}]}
        template = {"metadata": {"labels": {"app": "web"}}, "spec": pod}
        for path, body in (
                (MAPS, {"data": {"colour": "blue"}}),
                (f"{self.CORE}/secrets", {"stringData": {"password": "hush"}}),
                (f"{self.CORE}/services", {"spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}}),
                (f"{self.CORE}/persistentvolumeclaims",
                 {"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}),
                (f"{self.APPS}/deployments",
                 {"spec": {"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, "template": template}})):
            status, answer = self.api.ask("POST", path, {"metadata": {"name": "web"}, **body})
            self.assertEqual(status, 201, answer)
        wait_until("two pods", lambda: len(self.api.items(f"{self.CORE}/pods")) == 2, 180)
        wait_until("the map of the CA", lambda: len(self.api.items(MAPS)) == 2, 60)

    def objects(self):
        return {(path, item["metadata"]["name"]): (item["metadata"]["uid"], item["metadata"].get("deletionTimestamp"),
                                                   item.get("data"), item.get("spec"))
                for path in self.KINDS for item in self.api.items(path)}

    def listed(self, prefix, *flags):
        lines = self.etcd.ctl("undo", "--prefix", prefix, *flags, "-w", "json").stdout.splitlines()
        return [json.loads(line)["revision"] for line in lines]

    def test_a_config_map_and_a_namespace_come_back(self):
        self.etcd = self.member().start()
        self.start_api()
        controllers = self.part("kube-controller-manager", *LONG_LEADERSHIP)
        self.create_application()
        informer, before = Informer(self.api), self.objects()
        self.addCleanup(informer.over.set)
        wait_until("the informer has the map", lambda: "web" in informer.known)

        self.assertEqual(self.api.ask("DELETE", f"{MAPS}/web")[0], 200)
        wait_until("the informer has lost the map", lambda: "web" not in informer.known)
        (deleted,) = self.listed("/registry/configmaps/work/", "--deleted")
        self.assertEqual(self.etcd.ctl("undo", str(deleted)).stdout, "Restored 1 key.\n")
        wait_until("the informer has the map again", lambda: informer.known.get("web") == {"colour": "blue"})
        self.assertEqual(self.objects(), before)

        events = {event["metadata"]["uid"] for event in self.api.items(f"{self.CORE}/events")}
        self.assertEqual(self.api.ask("DELETE", self.CORE)[0], 200)
        wait_until("the namespace is gone", lambda: self.api.ask("GET", self.CORE)[0] == 404, 180)
        self.assertEqual(self.objects(), {})
        last, *_, first, _created = self.listed("/registry/namespaces/work")
        controllers.stop()
        for kind in ("namespaces/work", "pods/work/", "persistentvolumeclaims/work/"):
            done = self.etcd.ctl("undo", f"{first}-{last}", f"--prefix=/registry/{kind}")
            self.assertRegex(done.stdout, r"^Restored [12] keys?\.\n$")
        self.etcd.ctl("undo", f"{first}-{last}", "--deleted", "--leased")
        self.part("kube-controller-manager", "--leader-elect=false")  # The lease of the first one has not expired.
        self.assertEqual(self.api.ask("GET", self.CORE)[1]["status"]["phase"], "Active")
        self.assertEqual(self.objects(), before)
        self.assertLessEqual(events, {event["metadata"]["uid"] for event in self.api.items(f"{self.CORE}/events")})
        address = before[f"{self.CORE}/services", "web"][3]["clusterIP"]
        self.assertEqual(self.api.ask("GET", f"/apis/networking.k8s.io/v1/ipaddresses/{address}")[0], 200)

        # The ReplicaSet may start pods before it sees its old ones. It then deletes the surplus.
        self.assertEqual(self.api.ask("PATCH", f"{self.APPS}/deployments/web", {"spec": {"replicas": 5}}, MERGE)[0], 200)
        wait_until("five pods", lambda: len(self.api.items(f"{self.CORE}/pods")) == 5, 60)
        self.assertEqual(self.api.ask("PATCH", f"{self.APPS}/deployments/web", {"spec": {"replicas": 2}}, MERGE)[0], 200)
        wait_until("all is as before", lambda: self.objects() == before and len(self.api.items(f"{self.CORE}/pods")) == 2, 60)
        self.assertEqual((informer.lists, informer.wrong), (1, []))

        # The last revision alone brings back a namespace that is marked for deletion.
        self.assertEqual(self.api.ask("DELETE", self.CORE)[0], 200)
        wait_until("the namespace is gone", lambda: self.api.ask("GET", self.CORE)[0] == 404, 180)
        self.assertEqual(self.etcd.ctl("undo", str(self.listed("/registry/namespaces/work")[0])).stdout, "Restored 1 key.\n")
        wait_until("it is deleted again", lambda: self.api.ask("GET", self.CORE)[0] == 404, 180)


def setUpModule():
    if not (PROGRAMS / "kube-apiserver").exists() and "KUBERNETES" not in os.environ:
        downloads.from_conda_forge(PROGRAMS.parent, "kubernetes-server", "kubernetes-client")
    if not own_network():
        raise AssertionError("not allowed to make a network of its own: nothing was tested")


if __name__ == "__main__":
    harness.main()
