"""Runs Helm, from PATH, on the chart."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

CHART = Path(__file__).resolve().parents[2] / "packaging/helm/etcd"


def require(program, package):
    if not shutil.which(program):
        sys.exit(f"{program} is not in PATH. One way to get it: micromamba create -p DIR -c conda-forge {package}, then add "
                 "DIR/bin to PATH.")


def helm(*arguments, values=None, check=True):
    flags = [] if values is None else ["--values=-"]
    done = subprocess.run(["helm", *map(str, arguments), *flags], input=json.dumps(values), capture_output=True, text=True)
    if check and done.returncode != 0:
        raise AssertionError(f"helm {arguments}: {done.stdout}{done.stderr}")
    return done


def released_chart(folder):
    """Unpacks version 1.5.0 of the chart, from which installations must upgrade in place."""
    subprocess.run(["tar", "-C", folder, "-xzf", Path(__file__).with_name("etcd-1.5.0.tgz")], check=True)
    return Path(folder) / "etcd"


def render(values, release="etcd", namespace="default", chart=CHART):
    """The objects of an installation, hooks included."""
    text = helm("template", release, chart, f"--namespace={namespace}", values=values).stdout
    return [document for document in yaml.safe_load_all(text) if document]


def of_kind(kind, objects):
    return [one for one in objects if one["kind"] == kind]


def hooks(event, objects):
    """The objects that Helm creates for this event, in its order."""
    chosen = [one for one in objects if event in one["metadata"].get("annotations", {}).get("helm.sh/hook", "").split(",")]
    return sorted(chosen, key=lambda one: int(one["metadata"]["annotations"]["helm.sh/hook-weight"]))


# Turns on every template and branch that the defaults leave out, except existing TLS secrets.
EVERYTHING = {
    "replicas": 5, "antiAffinity": "preferred", "clusterDomain": "example.test", "priorityClassName": "high",
    "image": {"repository": "registry.test:5000/etcd", "tag": "1.2", "pullSecrets": ["pull"]},
    "storage": {"size": "20Gi", "className": "fast"},
    "tls": {"client": {"issuerRef": {"name": "ca"}}, "peer": {"issuerRef": {"name": "ca", "kind": "ClusterIssuer"}}},
    "auth": {"existingSecret": "root"},
    "backup": {"url": "s3://bucket/prefix?region=eu-west-1&sse=AES256", "credentialsSecret": "aws", "keySecret": "keys"},
    "monitoring": {"enabled": True, "labels": {"release": "prometheus"}},
    "nodeSelector": {"disk": "ssd"}, "tolerations": [{"key": "etcd", "operator": "Exists"}],
    "serviceAccount": {"annotations": {"example.test/role": "backup"}}, "podAnnotations": {"example.test/note": "1"},
    "flags": {"quota-backend-bytes": 8589934592, "auto-compaction-retention": "1h", "enable-console": False},
    "env": [{"name": "AWS_REGION", "value": "eu-west-1"}],
    "podLabels": {"team": "storage"}, "jobAnnotations": {"sidecar.istio.io/inject": "false"},
    "extraVolumes": [{"name": "audit", "emptyDir": {}}], "extraVolumeMounts": [{"name": "audit", "mountPath": "/audit"}],
}
