"""A Kubernetes control plane on one of our members, for the tests of the chart. The caller needs a network of its own.

  KUBERNETES  the directory of kubeadm and the control plane's programs (default: where PATH has kube-apiserver)
"""

import os
import re
import shutil
from pathlib import Path

import harness

if shutil.which("kube-apiserver"):
    os.environ.setdefault("KUBERNETES", str(Path(shutil.which("kube-apiserver")).parent))
from interop import interop_kubernetes as kubernetes  # noqa: E402

START_SECONDS_MAX = 240


def set_flag(manifest, name, value):
    manifest.write_text(re.sub(f"--{name}=.*", f"--{name}={value}", manifest.read_text()))


class ControlPlane:
    """Sets KUBECONFIG for Helm and kubectl."""

    def __init__(self, folder, controllers, has_scheduler=False):
        kubernetes.write_control_plane(folder)
        set_flag(folder / "kube-apiserver.yaml", "kubelet-preferred-address-types", "Hostname")
        set_flag(folder / "kube-controller-manager.yaml", "controllers", controllers)
        self.member = kubernetes.Etcd(folder).start()
        self.parts = [kubernetes.Part(folder, "kube-apiserver")]
        self.api = kubernetes.Api(folder)
        harness.wait_until("the API server is ready", lambda: self.api.ask("GET", "/readyz")[0] == 200, START_SECONDS_MAX)
        os.environ["KUBECONFIG"] = str(folder / "super-admin.conf")
        # An emulated node may miss its heartbeats.
        self.parts.append(kubernetes.Part(folder, "kube-controller-manager", "--leader-elect=false",
                                          "--node-monitor-grace-period=1h"))
        if has_scheduler:
            self.parts.append(kubernetes.Part(folder, "kube-scheduler", "--leader-elect=false"))

    def stop(self):
        for part in self.parts:
            part.stop()
        self.member.remove()
