"""Stands in for the scheduler, the kubelet, the container engine, the volume provisioner and the cluster's DNS.

It runs each pod of the API server as processes in a network namespace with a new address, under the pod's user, on a read-only
root directory with the programs, their libraries and the pod's volumes. It runs the probes, restarts containers and reports the
pod's status. The caller must be root, in network and mount namespaces of its own.
"""

import base64
import contextlib
import http.client
import itertools
import os
import re
import shutil
import signal
import subprocess
import threading
import time
import traceback
from pathlib import Path

from harness import container_image
import harness
from harness.dns_server import DnsServer
from interop.interop_kubernetes import MERGE

NETWORK = "10.244.0"
GATEWAY = f"{NETWORK}.1"
DOMAIN = "svc.cluster.local"
DNS_LAG_SECONDS = 3  # A name appears this long after its pod, and keeps the old address until then.
RESTART_SECONDS = 1
POLL_SECONDS = 0.25
TOOLS = {name: shutil.which(name) for name in ("nsenter", "unshare")}


def run(*command):
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True)
    if done.returncode != 0:
        raise AssertionError(f"{command}: {done.stderr}")


class Probe:
    """An HTTP probe of one container start."""

    def __init__(self, container, kind, address):
        self.spec = container.get(kind)
        self.ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        self.address = address
        self.due = time.monotonic() + (self.spec or {}).get("initialDelaySeconds", 0)
        self.failures, self.has_passed = 0, not self.spec

    def run_if_due(self):
        if not self.spec or time.monotonic() < self.due:
            return
        self.due = time.monotonic() + self.spec["periodSeconds"]
        request = self.spec["httpGet"]
        try:
            url = f"http://{self.address}:{self.ports[request['port']]}"
            passed = harness.http_request(url, request["path"], seconds=self.spec["timeoutSeconds"])[0] == 200
        except (OSError, http.client.HTTPException):
            passed = False
        self.failures = 0 if passed else self.failures + 1
        self.has_passed |= passed

    def has_failed(self):
        return bool(self.spec) and self.failures >= self.spec["failureThreshold"]


class Pod(threading.Thread):
    def __init__(self, node, manifest, number):
        super().__init__(daemon=True)
        self.node, self.spec, self.metadata = node, manifest["spec"], manifest["metadata"]
        self.name, self.namespace = self.metadata["name"], self.metadata["namespace"]
        self.objects = f"/api/v1/namespaces/{self.namespace}"
        self.address, self.netns = f"{NETWORK}.{number}", f"pod{number}"
        self.root = node.folder / self.netns
        self.log_path = node.folder / f"{self.netns}.log"
        self.log_path.touch()
        self.deleted = threading.Event()
        self.host_name = self.reported = None
        self.has_started = self.is_ready = False
        self.restarts = 0
        self.missing_key = None  # keeps the container from starting
        self.stale_names_at_deletion = []  # of the other pods

    def log(self):
        return self.log_path.read_text(errors="replace")

    def run(self):
        try:
            self.node.api.ask("POST", f"{self.objects}/pods/{self.name}/binding",
                              {"metadata": {"name": self.name, "uid": self.metadata["uid"]}, "target": {"name": "node"}})
            (container,) = self.spec.get("initContainers", []) + self.spec["containers"]
            assert "lifecycle" not in container, "not supported"
            self.make_network()
            self.make_root(container)
            self.report("Succeeded" if self.run_container(container) else "Failed", ready=False)
            self.deleted.wait()
            run("ip", "link", "delete", self.netns)
            self.node.request_with_retries("DELETE", f"{self.objects}/pods/{self.name}",
                                           {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})
        except Exception:
            self.node.errors.append(traceback.format_exc())

    def read(self, kind, name):
        return harness.wait_until(f"{kind}/{name}", lambda: self.node.get(f"{self.objects}/{kind}/{name}"), 60)

    def read_data(self, kind, name, optional=False):
        """The entries of a ConfigMap or a Secret, as bytes."""
        found = self.node.get(f"{self.objects}/{kind}/{name}") if optional else self.read(kind, name)
        decode = base64.b64decode if kind == "secrets" else str.encode
        return {key: decode(value) for key, value in (found or {}).get("data", {}).items()}

    def report(self, phase, ready):
        self.is_ready = ready
        if self.reported == (phase, ready):
            return
        self.reported = (phase, ready)
        changed = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        status = {"phase": phase, "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": changed}]}
        self.node.request_with_retries("PATCH", f"{self.objects}/pods/{self.name}/status",
                                       {"metadata": {"uid": self.metadata["uid"]}, "status": status}, MERGE)

    # --- the sandbox ---

    def make_network(self):
        run("ip", "netns", "add", self.netns)
        run("ip", "link", "add", self.netns, "master", "pods", "up", "type", "veth", "peer", "eth0", "netns", self.netns)
        run("ip", "-n", self.netns, "address", "add", f"{self.address}/24", "dev", "eth0")
        for device in ("lo", "eth0"):
            run("ip", "-n", self.netns, "link", "set", device, "up")
        if "subdomain" in self.spec:
            self.host_name = f"{self.spec['hostname']}.{self.spec['subdomain']}.{self.namespace}.{DOMAIN}"
            service = self.read("services", self.spec["subdomain"])["spec"]
            assert service["clusterIP"] == "None" and service["selector"].items() <= self.metadata["labels"].items()
            self.published_before_ready = service.get("publishNotReadyAddresses", False)
            self.dns_due = time.monotonic() + self.node.dns_lag_seconds

    def publish_name(self):
        if self.host_name and time.monotonic() > self.dns_due and (self.published_before_ready or self.is_ready):
            if self.name not in self.node.missing_in_dns:
                self.node.dns.hosts[self.host_name] = [self.address]

    def bind(self, source, target, writable=False):
        target = self.root / str(target).lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        if Path(source).is_dir():
            target.mkdir(exist_ok=True)
        else:
            target.touch()
        run("mount", "-o", "bind" if writable else "bind,ro", source, target)

    def make_root(self, container):
        for folder in ("etc", "proc", container_image.WORKDIR.lstrip("/")):
            (self.root / folder).mkdir(parents=True)
        run("mount", "--bind", self.root, self.root)
        for libraries in filter(os.path.exists, ("/lib", "/lib64", "/usr/lib")):
            self.bind(libraries, libraries)
        for device in ("/dev/null", "/dev/urandom"):
            self.bind(device, device, writable=True)
        self.bind(self.node.servers.get(container["image"], harness.BIN / "etcd").resolve(), "/usr/local/bin/etcd")
        for program in ("etcdctl", "etcdutl"):
            self.bind((harness.BIN / program).resolve(), f"/usr/local/bin/{program}")
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{self.address} {self.host_name or ''} {self.name}\n")
        (self.root / "etc/resolv.conf").write_text(
            f"nameserver {GATEWAY}\nsearch {self.namespace}.{DOMAIN} {DOMAIN} cluster.local\noptions ndots:5\n")
        volumes = {volume["name"]: volume for volume in self.spec.get("volumes", [])}
        for mount in container.get("volumeMounts", []):
            self.bind(self.make_volume(volumes[mount["name"]]), mount["mountPath"], writable=not mount.get("readOnly"))
        if container["securityContext"]["readOnlyRootFilesystem"]:
            run("mount", "-o", "remount,bind,ro", self.root)

    def make_volume(self, volume):
        """As with fsGroup, root owns the files and the pod has access through its group."""
        group = self.spec["securityContext"]["fsGroup"]
        if "secret" in volume:
            folder = self.node.folder / f"{self.netns}-{volume['name']}"
            folder.mkdir()
            secret = volume["secret"]
            for name, data in self.read_data("secrets", secret["secretName"], secret.get("optional")).items():
                (folder / name).write_bytes(data)
                os.chown(folder / name, 0, group)
                (folder / name).chmod(secret["defaultMode"])
            return folder
        claim = self.read("persistentvolumeclaims", volume["persistentVolumeClaim"]["claimName"])
        folder = self.node.folder / claim["metadata"]["uid"]
        (folder / "lost+found").mkdir(mode=0o700, parents=True, exist_ok=True)
        os.chown(folder, 0, group)
        folder.chmod(0o2775)
        return folder

    # --- containers ---

    def environment(self, container):
        """The pod's variables, with the current content of ConfigMaps and Secrets. None if a key is missing."""
        variables = {}
        for source in container.get("envFrom", []):
            variables |= {key: data.decode() for key, data in self.read_data("secrets", source["secretRef"]["name"]).items()}
        for variable in container.get("env", []):
            match variable.get("valueFrom"):
                case None:
                    value = expand(variable["value"], variables)
                case {"fieldRef": {"fieldPath": "metadata.name"}}:
                    value = self.name
                case {"configMapKeyRef": reference} | {"secretKeyRef": reference} as source:
                    kind = "secrets" if "secretKeyRef" in source else "configmaps"
                    data = self.read_data(kind, reference["name"], optional=True)
                    if reference["key"] not in data:
                        if reference.get("optional"):
                            continue
                        self.missing_key = reference["key"]
                        return None
                    value = data[reference["key"]].decode()
                case _:
                    raise AssertionError(f"not supported: {variable}")
            variables[variable["name"]] = value
        return variables

    def spawn(self, command, variables, **streams):
        """The command is process 1 of its own PID namespace, and the child of the process that is returned."""
        user = self.spec["securityContext"]
        sandbox = [TOOLS["nsenter"], f"--net=/run/netns/{self.netns}", TOOLS["unshare"], "--pid", "--fork", "--mount-proc",
                   f"--root={self.root}", f"--wd={container_image.WORKDIR}", f"--setuid={user['runAsUser']}",
                   f"--setgid={user['runAsGroup']}"]
        return subprocess.Popen(sandbox + command, env=container_image.ENVIRONMENT | variables, stdin=subprocess.DEVNULL,
                                text=True, **streams)

    def execute(self, *command, variables=None):
        """`kubectl exec`: (exit code, output). `variables` are added to the container's."""
        variables = self.variables | (variables or {})
        process = self.spawn(list(command), variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        output = process.communicate(timeout=harness.COMMAND_SECONDS_MAX)[0]
        return process.returncode, output

    def execute_beside_member(self, *command):
        """`kubectl exec` in the namespaces of the running container, whose program is process 1. The output is in bytes."""
        user = self.spec["securityContext"]
        enter = [TOOLS["nsenter"], f"--target={child_of(self.process)}", "--net", "--pid", "--mount", "--root", "--wd",
                 f"--setuid={user['runAsUser']}", f"--setgid={user['runAsGroup']}"]
        return subprocess.run(enter + list(command), env=container_image.ENVIRONMENT | self.variables, capture_output=True,
                              stdin=subprocess.DEVNULL, timeout=harness.COMMAND_SECONDS_MAX)

    def run_container(self, container):
        """Restarts it as the pod's policy says. True if it has completed, false if the pod was deleted."""
        while not self.deleted.is_set():
            if self.name not in self.node.unable_to_start and (variables := self.environment(container)):
                self.variables = variables
                with open(self.log_path, "a") as log:
                    command = [expand(word, self.variables) for word in container["command"]]
                    self.process = process = self.spawn(command, self.variables, stdout=log, stderr=log)
                self.supervise(container, process)
                if process.returncode == 0 and self.spec["restartPolicy"] == "OnFailure":
                    return True
                self.restarts += 1
            self.report("Running", ready=False)
            self.deleted.wait(RESTART_SECONDS)
        return False

    def supervise(self, container, process):
        startup, liveness, readiness = (Probe(container, f"{kind}Probe", self.address)
                                        for kind in ("startup", "liveness", "readiness"))
        while process.poll() is None:
            self.publish_name()
            for probe in (liveness, readiness) if startup.has_passed else (startup,):
                probe.run_if_due()
            self.has_started = startup.has_passed
            self.report("Running", ready=readiness.has_passed and not readiness.has_failed())
            if self.deleted.wait(POLL_SECONDS) or startup.has_failed() or liveness.has_failed():
                self.terminate(process)

    def terminate(self, process):
        self.is_ready = False
        deadline = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        # Process 1 never receives a signal that it has no handler for, and one that has just started has none yet.
        while process.poll() is None and time.monotonic() < deadline and not child_handles(process, signal.SIGTERM):
            time.sleep(harness.LOOK_SECONDS)
        send_to_child(process, signal.SIGTERM)
        try:
            process.wait(deadline - time.monotonic())
        except subprocess.TimeoutExpired:
            self.node.errors.append(f"{self.name} did not stop within its grace period")
            send_to_child(process, signal.SIGKILL)
            process.wait()


def expand(text, variables):
    return re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), text)


def child_of(process):
    """Raises ValueError or OSError if the process has no child yet, or no longer."""
    return int(Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text())


def child_handles(process, number):
    with contextlib.suppress(ValueError, OSError):
        caught = re.search(r"SigCgt:\s*(\w+)", Path(f"/proc/{child_of(process)}/status").read_text())[1]
        return bool(int(caught, 16) >> (number - 1) & 1)
    return False


def send_to_child(process, number):
    with contextlib.suppress(ValueError, OSError):
        os.kill(child_of(process), number)


class Node(threading.Thread):
    def __init__(self, api, folder):
        super().__init__(daemon=True)
        self.api, self.folder = api, folder
        self.pods = {}  # by UID, in the order of their creation; deleted ones stay
        self.errors = []
        self.servers = {}  # image -> its etcd, if that is not ours
        self.missing_in_dns = set()  # names of pods
        self.unable_to_start = set()
        self.dns_lag_seconds = DNS_LAG_SECONDS
        run("mount", "-t", "tmpfs", "tmpfs", "/run")  # for the names of the network namespaces
        run("ip", "link", "add", "pods", "up", "address", "02:00:00:00:00:01", "type", "bridge")
        run("ip", "address", "add", f"{GATEWAY}/24", "dev", "pods")
        self.dns = DnsServer(listen=(GATEWAY, 53))
        self.start()

    def request_with_retries(self, *request):
        """(status, response). The API server may time out on a busy machine."""
        def attempt():
            status, response = self.api.ask(*request)
            return 0 < status < 500 and status != 429 and (status, response)
        return harness.wait_until("an answer of the API server", attempt, 120)

    def get(self, path):
        status, response = self.request_with_retries("GET", path)
        return response if status == 200 else None

    def run(self):
        numbers = itertools.count(2)
        while True:
            listed = {pod["metadata"]["uid"]: pod for pod in self.get("/api/v1/pods")["items"]}
            for uid, manifest in listed.items():
                if uid not in self.pods:
                    self.pods[uid] = Pod(self, manifest, next(numbers))
                    self.pods[uid].start()
            for uid, pod in self.pods.items():
                if not pod.deleted.is_set() and (uid not in listed or "deletionTimestamp" in listed[uid]["metadata"]):
                    pod.stale_names_at_deletion = [
                        other.name for other in self.pods_in(pod.namespace) if other is not pod and other.host_name
                        and not other.deleted.is_set() and self.dns.hosts.get(other.host_name) != [other.address]]
                    pod.deleted.set()
            time.sleep(POLL_SECONDS)

    def pods_in(self, namespace):
        return [pod for pod in list(self.pods.values()) if pod.namespace == namespace]
