#!/usr/bin/env python3
"""A member or a proxy that receives SIGTERM stops cleanly, whatever calls it is serving."""

import contextlib
import re
import signal
import socket
import subprocess
import unittest

import harness
from harness import raw_grpc
from harness.raw_grpc import field

KV, LEASE, MAINTENANCE = "/etcdserverpb.KV/", "/etcdserverpb.Lease/", "/etcdserverpb.Maintenance/"
LEASE_ID = 7
ALL_KEYS = field(1, b"\0") + field(2, b"\0")
CALLS = [
    (LEASE + "LeaseTimeToLive", field(1, LEASE_ID)),  # forwarded to the leader
    (LEASE + "LeaseKeepAlive", field(1, LEASE_ID)),  # forwarded to the leader
    ("/etcdserverpb.Cluster/MemberPromote", field(1, 1)),  # forwarded to the leader
    (LEASE + "LeaseGrant", field(1, 60)),
    (KV + "Put", field(1, b"key") + field(2, b"value")),
    (KV + "Range", ALL_KEYS),
    (KV + "Range", ALL_KEYS + field(7, 1)),  # serializable: blocked by flow control
    (KV + "RangeStream", ALL_KEYS + field(7, 1)),
    (KV + "Compact", field(1, 2) + field(2, 1)),
    ("/etcdserverpb.Watch/Watch", field(1, ALL_KEYS + field(3, 1))),
    (MAINTENANCE + "Snapshot", b""),
    (MAINTENANCE + "HashKV", b""),
    (MAINTENANCE + "Defragment", b""),
    ("/v3lockpb.Lock/Lock", field(1, b"lock") + field(2, LEASE_ID)),
    ("/v3electionpb.Election/Observe", field(1, b"election")),
]
HTTP_CALLS = [("POST", "/v3/lease/timetolive", f'{{"ID": {LEASE_ID}}}'),
              ("POST", "/v3/watch", '{"create_request": {"key": "AA=="}}'),
              ("GET", "/health", ""), ("GET", "/readyz", "")]


def fill(member):
    """Stores more than one flow-control window, and the lease that the calls name."""
    with raw_grpc.Connection(member.client_url) as connection:
        connection.call(LEASE + "LeaseGrant", field(1, 600) + field(2, LEASE_ID))
    for number in range(4):
        member.ctl("put", f"big{number}", stdin="x" * 300_000)


def start_calls(stack, url, calls=CALLS):
    """Starts every call and returns when the server has read them all. The answers are never read."""
    connection = stack.enter_context(raw_grpc.Connection(url, window=1024))
    for path, message in calls:
        connection.start(path, message)
    connection.send(raw_grpc.frame(raw_grpc.PING, 0, 0, bytes(8)))
    while connection.read_frame()[:2] != (raw_grpc.PING, raw_grpc.ACK):
        pass
    return connection


def start_http_calls(stack, url):
    host, port = url.split("//")[1].split(":")
    for method, path, body in HTTP_CALLS:
        client = stack.enter_context(socket.create_connection((host, int(port))))
        client.sendall(f"{method} {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Shutdown(unittest.TestCase):
    def stop_follower_with_calls(self, *flags, downgrade=False, clients_leave=False):
        # The follower must keep forwarding to the paused leader, so the election timeout is long.
        with harness.Cluster("--election-timeout=3000", *flags, size=2) as cluster, contextlib.ExitStack() as stack:
            leader, [follower] = cluster.leader(), cluster.followers()
            fill(follower)
            if downgrade:
                harness.wait_until("downgrade", lambda: leader.ctl("downgrade", "enable", "3.6", check=False).returncode == 0)
                self.assertTrue(follower.log.wait_for("The server is ready to downgrade", harness.START_SECONDS_MAX))
            leader.pause()
            start_http_calls(stack, follower.client_url)
            start_calls(stack, follower.client_url, CALLS + CALLS[:1] * 50)
            if clients_leave:  # The stop then has no connection to drain, and ends while the forwarded calls still wait.
                stack.close()
            self.assertEqual(follower.stop(), -signal.SIGTERM, follower.log.text()[-3000:])
            self.assertIn("closed etcd server", follower.log.text())
            self.assertNotIn("cannot leave a database", follower.log.text())
            leader.resume()
            follower.start()
            self.assertEqual(follower.ctl("get", "big3", "--print-value-only").stdout.strip(), "x" * 300_000)

    def test_follower_with_calls_of_every_kind(self):
        self.stop_follower_with_calls()

    def test_follower_with_calls_whose_clients_have_left(self):
        self.stop_follower_with_calls(clients_leave=True)

    def test_follower_with_network_threads_during_a_downgrade(self):
        self.stop_follower_with_calls("--net-threads=2", downgrade=True, clients_leave=True)

    def test_proxies_with_calls_to_a_paused_member(self):
        with harness.Member() as member, contextlib.ExitStack() as stack:
            fill(member)
            proxies = []
            for mode, ready in (("grpc-proxy", "started gRPC proxy"), ("gateway", "ready to proxy client requests")):
                address = f"127.0.0.1:{harness.free_port()}"
                process = subprocess.Popen([harness.SERVER, mode, "start", f"--listen-addr={address}",
                                            f"--endpoints={member.client_url}"], stdin=subprocess.DEVNULL,
                                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=harness.clean_environment())
                stack.callback(process.wait)
                stack.callback(process.kill)
                log = harness.Output(process.stdout)
                self.assertTrue(log.wait_for(ready, harness.START_SECONDS_MAX), log.text())
                proxies.append((process, log, f"http://{address}"))
            start_calls(stack, proxies[1][2])  # The gateway only passes bytes on, so the member must answer the ping.
            member.pause()
            start_calls(stack, proxies[0][2])
            for process, _, _ in proxies:
                process.terminate()
            for process, log, _ in proxies:
                self.assertEqual(process.wait(harness.STOP_SECONDS_MAX), -signal.SIGTERM, log.text())

    @harness.only_ours("Metrics and logs")
    def test_go_goroutines_counts_connections_and_calls(self):
        def goroutines():
            return float(re.search(r"^go_goroutines (\S+)$", member.get("/metrics")[2].decode(), re.M)[1])

        with harness.Member() as member:
            with contextlib.ExitStack() as stack:
                start_calls(stack, member.client_url, [("/v3electionpb.Election/Observe", field(1, b"election"))] * 20)
                harness.wait_until("the calls are counted", lambda: goroutines() > 20)
            harness.wait_until("the calls are no longer counted", lambda: goroutines() < 20)


if __name__ == "__main__":
    harness.main(at_a_time=4)
