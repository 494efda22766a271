"""A Kubernetes cluster of one node. The guest runs containerd, the kubelet and the pods. Emulation is too slow for the control
plane, which runs here. The caller must be in a network of its own, which the guest can reach."""

import json
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

import harness
from guest import SECONDS_MAX, Guest, built, static_programs
from harness.dns_server import DnsServer

sys.path.append(str(harness.TOP / "test/chart"))
from control_plane import ControlPlane, kubernetes  # noqa: E402

NAME = "localhost"  # of the node; the API server connects to the kubelet by it, through a forwarded port
KUBELET_PORT = 10250
VOLUMES = 16  # each deleted claim uses one up
PAUSE_IMAGE = "localhost/pause:1"
CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE_IMAGE}"
  disable_apparmor = true
  cni.bin_dir = "/usr/lib/cni"
"""
# The pods share qemu's network with the guest, so they need no address translation.
NETWORK = {"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "ipam": {
    "type": "host-local", "subnet": "10.0.2.0/24", "rangeStart": "10.0.2.100", "gateway": "10.0.2.2",
    "routes": [{"dst": "0.0.0.0/0"}]}}]}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "port": KUBELET_PORT,
    "staticPodPath": "/etc/kubernetes/manifests", "fileCheckFrequency": "5s", "cgroupDriver": "cgroupfs",
    "clusterDNS": [kubernetes.ADDRESS], "clusterDomain": "cluster.local", "makeIPTablesUtilChains": False,
    "localStorageCapacityIsolation": False, "evictionHard": {"memory.available": "10Mi"}, "imageGCHighThresholdPercent": 100,
    "runtimeRequestTimeout": "10m", "authorization": {"mode": "AlwaysAllow"},
    "authentication": {"x509": {"clientCAFile": "/opt/ca.crt"}, "webhook": {"enabled": False}},
}


def build_pause_image(folder):
    folder.mkdir()
    subprocess.run(["cc", "-static", "-xc", "-o", folder / "pause", "-"], text=True, check=True,
                   input="#include <unistd.h>\nint main(void) { for (;;) pause(); }")
    (folder / "Containerfile").write_text('FROM scratch\nCOPY pause /bin/\nUSER 65535:65535\nCMD ["/bin/pause"]\n')
    subprocess.run([harness.TOP / "packaging/image", folder, PAUSE_IMAGE, "0", folder / "pause.oci.tar"], check=True)
    return folder / "pause.oci.tar"


def kubectl(*arguments, stdin=None):
    return subprocess.run(["kubectl", *arguments], input=stdin, capture_output=True, text=True, timeout=SECONDS_MAX)


class Cluster:
    """`stack`: a contextlib.ExitStack, which stops everything."""

    def __init__(self, folder, stack):
        control_plane = ControlPlane(folder, "*", has_scheduler=True)
        stack.callback(control_plane.stop)
        self.api = control_plane.api
        self.dns = stack.enter_context(DnsServer(listen=(kubernetes.ADDRESS, 53)))
        ended = threading.Event()
        stack.callback(ended.set)
        threading.Thread(target=self.publish_names, args=(ended,), daemon=True).start()

        settings = {"containerd.toml": CONTAINERD, "pods.conflist": json.dumps(NETWORK), "kubelet.json": json.dumps(KUBELET)}
        for name, text in settings.items():
            (folder / name).write_text(text)
        files = [folder / name for name in (*settings, "super-admin.conf", "pki/ca.crt")]
        files += [built("release/etcd-v*.oci.tar"), build_pause_image(folder / "pause"), Path(shutil.which("kubelet"))]
        self.guest = Guest(files + static_programs(), systemd=True, reaches_host=True, cpus=2, megabytes=3000)
        stack.callback(self.guest.remove)
        self.guest.forwarded[KUBELET_PORT] = KUBELET_PORT
        self.guest.boot()
        self.start_kubelet()
        self.create_volumes()

    def publish_names(self, ended):
        """Stands in for CoreDNS: the endpoints of headless Services."""
        while not ended.wait(1):
            for endpoints in self.api.items("/apis/discovery.k8s.io/v1/endpointslices"):
                metadata = endpoints["metadata"]
                domain = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
                for endpoint in endpoints.get("endpoints") or []:
                    if "hostname" in endpoint and endpoint["conditions"]["ready"]:
                        self.dns.hosts[f"{endpoint['hostname']}.{domain}"] = endpoint["addresses"]

    def start_kubelet(self):
        self.guest.run(f"""
            modprobe --all bridge veth overlay
            ip link add pods up address $(cat /sys/class/net/eth0/address) type bridge
            ip address flush dev eth0
            ip link set eth0 master pods
            ip address add 10.0.2.15/24 dev pods
            ip route add default via 10.0.2.2
            mkdir -p /etc/containerd /etc/cni/net.d /etc/kubernetes/manifests
            cp /opt/containerd.toml /etc/containerd/config.toml
            cp /opt/pods.conflist /etc/cni/net.d
            systemctl start containerd
            for image in /opt/*.oci.tar; do ctr --namespace k8s.io image import $image; done
            systemd-run --unit=kubelet /opt/kubelet --config=/opt/kubelet.json --kubeconfig=/opt/super-admin.conf \
              --hostname-override={NAME} --node-ip=10.0.2.15 --housekeeping-interval=60s""")
        self.wait("the node is ready", lambda: any(
            is_ready(node) and not node["spec"].get("taints") for node in self.api.items("/api/v1/nodes")))

    def create_volumes(self):
        self.guest.run(f"mkdir -p /volumes/{{0..{VOLUMES}}}")
        here = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}
        for number in range(VOLUMES):
            spec = {"capacity": {"storage": "8Gi"}, "local": {"path": f"/volumes/{number}"}, "nodeAffinity": {"required": here},
                    "accessModes": ["ReadWriteMany" if number == 0 else "ReadWriteOnce"]}
            self.create("/api/v1/persistentvolumes", {"metadata": {"name": f"volume{number}"}, "spec": spec})

    def create(self, path, manifest):
        status, response = self.api.ask("POST", path, manifest)
        assert status == 201, response

    def wait(self, what, condition):
        try:
            # The pause leaves the processors to the emulator.
            return harness.wait_until(what, lambda: condition() or time.sleep(1), SECONDS_MAX)
        except AssertionError as error:
            logs = self.guest.attempt("journalctl --unit kubelet --lines 20 --output cat; tail -n 8 /var/log/pods/*/*/*.log")[1]
            raise AssertionError(f"{error}\n{kubectl('get', 'pods,events', '--all-namespaces').stdout}\n{logs}") from None


def is_ready(node_or_pod):
    conditions = node_or_pod["status"].get("conditions", [])
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
