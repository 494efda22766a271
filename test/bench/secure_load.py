"""Members with TLS and authentication, and the `benchmark` program as their load."""

import base64
import re
import subprocess
from typing import NamedTuple

from harness import certificates
import harness
from harness.auth_client import User

USER = "ann"  # may read and write nearly all keys, but not all, so that each one is checked


class Security:
    def __init__(self, folder):
        authority = certificates.Authority(folder)
        pair = authority.sign("member", "", "IP:127.0.0.1")  # The gateway refuses certificates with a common name.
        self.credentials = harness.Credentials(authority.file, pair)
        self.flags = ["--bcrypt-cost=4", "--peer-client-cert-auth", f"--peer-trusted-ca-file={authority.file}"]
        for side in ("--", "--peer-"):
            self.flags += [f"{side}cert-file={pair[0]}", f"{side}key-file={pair[1]}"]


def enable_authentication(member):
    """Each user's password is its name."""
    admin = User(member)
    admin.call("auth/role/add", name="writer")
    end = base64.b64encode(b"\xff" * 16).decode()
    admin.call("auth/role/grant", name="writer", perm={"permType": "READWRITE", "key": "AA==", "range_end": end})
    admin.add_user(USER, "writer")
    admin.add_user("root", "root")
    admin.call("auth/enable")


class Latency(NamedTuple):
    p50_ms: float
    p99_ms: float


def start_load(member, arguments, total, clients=1, connections=1, user=USER):
    command = [harness.BIN / "benchmark", f"--endpoints={member.client_url}", *member.credentials.ctl_flags, "--precise",
               f"--user={user}:{user}", f"--clients={clients}", f"--conns={connections}", *arguments, f"--total={total}"]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                            env=harness.clean_environment())


def finish_load(process):
    """Fails if any request has failed. With few requests, the slowest one stands in for the 99th percentile."""
    report = process.communicate()[0]
    if process.returncode != 0 or "Error distribution" in report:
        raise AssertionError(f"{process.args}:\n{report}")
    median, tail = (re.search(pattern + r"\s*(\S+) secs", report) for pattern in (" 50% in", " 99% in"))
    tail = tail or re.search(r"Slowest:\s*(\S+) secs", report)
    return Latency(1000 * float(median[1]), 1000 * float(tail[1]))
