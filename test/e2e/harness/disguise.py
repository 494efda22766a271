"""Members of ours that look like Go etcd to the other members, for tests that must run without Go. A relay in front of the
peer port reports another release and hides the checksums page."""

import json
import socket
import socketserver
import threading

import harness
from harness.splice import splice


class Relay(socketserver.BaseRequestHandler):
    def respond(self, status, body):
        self.request.sendall(f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\nConnection: close\r\n\r\n{body}".encode())

    def handle(self):
        release = self.server.release
        try:
            first = self.request.recv(65536)
            # Without the connection, a stopped member would seem to answer.
            with socket.create_connection(("127.0.0.1", self.server.member_port)) as member:
                if release and first.startswith(b"GET /version "):
                    return self.respond("200 OK", json.dumps({"etcdserver": release, "etcdcluster": release[:3] + ".0"}))
                if release and first.startswith(b"GET /members/checksums/"):
                    return self.respond("404 Not Found", "404 page not found")
                # Only the first request of a connection is examined, and a leader asks for versions where it has probed.
                request_line = first.split(b"\r\n")[0]
                if b" /raft" not in request_line or b" /raft/probing" in request_line:
                    first = first.replace(b"\r\n", b"\r\nConnection: close\r\n", 1)
                member.sendall(first)
                splice(self.request, member)
        except OSError:
            pass


class Disguise(socketserver.ThreadingTCPServer):
    """Listens at the member's peer URL. `release` may be changed at any time; None ends the disguise."""
    allow_reuse_address = daemon_threads = True
    request_queue_size = 64

    def __init__(self, member, release):
        super().__init__(("127.0.0.1", int(member.peer_url.rsplit(":", 1)[1])), Relay)
        self.release, self.member_port = release, harness.free_port()
        member.flags.append(f"--listen-peer-urls=http://127.0.0.1:{self.member_port}")
        threading.Thread(target=self.serve_forever, daemon=True).start()


class DisguisedCluster(harness.Cluster):
    """Three members. The first is `ours`; the others report `release`."""

    def __init__(self, release, *flags):
        super().__init__(*flags)
        self.ours, *self.others = self.members
        self.disguises = [Disguise(member, release) for member in self.others]

    def report(self, release):
        for disguise in self.disguises:
            disguise.release = release

    def __exit__(self, *_):
        super().__exit__()
        for disguise in self.disguises:
            disguise.shutdown()
            disguise.server_close()


def cluster_versions(cluster):
    return {json.loads(member.get("/version")[2])["etcdcluster"] for member in cluster.alive()}
