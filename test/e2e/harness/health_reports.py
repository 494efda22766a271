"""The findings of doctor and of the console, and a cluster whose links can be cut."""

import contextlib
import json
import re
import socket
import socketserver
import threading
import time
import unittest

import harness
from harness import Cluster, wait_until
from harness.splice import splice

# These depend on the machine that runs the tests.
MACHINE_DEPENDENT = {"slow_disk", "disk_nearly_full"}


def findings(report):
    return {(one["check"], one["where"]) for one in report.get("findings", []) if one["check"] not in MACHINE_DEPENDENT}


def doctor(target, *flags):
    done = target.ctl("doctor", "-w", "json", *flags, check=False)
    report = json.loads(done.stdout) if done.stdout else {"findings": [{"check": "error", "where": done.stderr}]}
    assert done.returncode != 0 if report["findings"] else done.returncode == 0, done
    return report


def console(member, **request):
    return json.loads(member.get("/v3/browse/members", "POST", json.dumps(request))[2])["health"]


def metrics(member):
    page = member.get("/metrics")[2].decode()
    found = re.findall(r'^etcd_server_health_finding\{check="(\w+)",member="(\w+)",severity="\w+"\} 1$', page, re.M)
    tolerated = re.search(r"^etcd_server_failures_tolerated (\S+)$", page, re.M)
    return {"findings": [{"check": check, "where": where} for check, where in found],
            "failures_tolerated": int(tolerated[1]) if tolerated else None}


class Forwarder(socketserver.ThreadingTCPServer):
    """A mapped port in front of one of the test's members. It can cut connections by their first bytes (`blocked`), or keep
    them open and deliver nothing (`held`), as a network that drops their packets does."""
    daemon_threads = allow_reuse_address = True

    def __init__(self, url):
        self.target = ("127.0.0.1", int(url.rsplit(":", 1)[1]))
        super().__init__(("127.0.0.1", harness.free_port()), None)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.blocked = self.held = None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, _):
        def may_pass():
            if (blocked := self.blocked) is not None and blocked in head:
                return False
            while (held := self.held) is not None and held in head:
                time.sleep(0.05)
            return True
        with contextlib.suppress(OSError), socket.create_connection(self.target) as server:
            head = request.recv(65536, socket.MSG_PEEK)
            splice(request, server, may_pass)

    def __exit__(self, *_):
        self.held = None
        self.shutdown()
        self.server_close()


def hex_id(member):
    return f"{int(member.status()['header']['member_id']):x}"


@contextlib.contextmanager
def forwarded_cluster(*flags, **options):
    """Yields a running cluster and the Forwarder in front of each member's peer port."""
    cluster = Cluster(**options)
    with contextlib.ExitStack() as stack:
        ports = {member: stack.enter_context(Forwarder(member.peer_url)) for member in cluster.members}
        initial = ",".join(f"{member.name}={port.url}" for member, port in ports.items())
        for member, port in ports.items():
            member.flags = [f"--initial-cluster={initial}", f"--initial-advertise-peer-urls={port.url}", *flags]
        yield stack.enter_context(cluster), ports


@contextlib.contextmanager
def partitionable_cluster(**options):
    """Yields a running cluster and a function that cuts one member off from its peers."""
    with forwarded_cluster(**options) as (cluster, ports):
        def cut_off(victim):
            sender = hex_id(victim).encode()
            for member, port in ports.items():
                port.blocked = b"" if member is victim else sender
        yield cluster, cut_off


def silence_link(ports, one, other):
    """Raft's connections between the two stay open and deliver nothing."""
    ports[one].held, ports[other].held = hex_id(other).encode(), hex_id(one).encode()


def can_stop(member, at):
    return at.ctl("member", "can-stop", member.name, check=False).returncode == 0


class HealthCase(unittest.TestCase):
    def expect(self, get_report, expected, tolerated):
        """Waits until the report is exactly this, and returns it."""
        seen = []

        def matches():
            seen[:] = [get_report()]
            return (findings(seen[0]), seen[0].get("failures_tolerated", 0)) == (expected, tolerated)
        try:
            wait_until("the expected report", matches)
        except AssertionError:
            self.fail(f"expected {expected} and {tolerated} failures tolerated, got {seen}")
        return seen[0]

    def expect_everywhere(self, member, expected, tolerated):
        self.expect(lambda: console(member), expected, tolerated)
        self.expect(lambda: metrics(member), expected, tolerated)
        return self.expect(lambda: doctor(member), expected, tolerated)
