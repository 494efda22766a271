"""A proxy in front of a member's peer port, which can answer by itself or lead to another address."""

import contextlib
import socket
import threading

import harness
from harness.splice import shut, splice


class Sidecar:
    """Becomes the advertised peer URL of `member`, which must not run yet. The member must be given `flags`."""

    def __init__(self, member):
        self.member_url = self.target_url = member.peer_url
        self.flags = [f"--listen-peer-urls={member.peer_url}"]
        self.status = None
        self.path = b""
        self.has_answered = False  # with the status
        self.clients = []
        self.listener = socket.create_server(("127.0.0.1", harness.free_port()))
        member.peer_url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def answer(self, status, path=""):
        """From now on, the first request of a connection gets this status if its path begins with `path`."""
        self.status, self.path = status, path.encode()
        self.cut()

    def lead_to(self, url):
        self.target_url = url
        self.cut()

    def heal(self):
        self.status = None
        self.lead_to(self.member_url)

    def cut(self):
        clients, self.clients = self.clients, []
        for client in clients:
            shut(client)

    def close(self):
        shut(self.listener)
        self.listener.close()
        self.cut()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                self.clients.append(client)
                threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client):
        with contextlib.suppress(OSError), client:
            request, status = client.recv(1 << 16), self.status
            if status and request.partition(b" ")[2].startswith(self.path):
                body = b"" if status == 204 else b"from the proxy\n"
                head = b"HTTP/1.1 %d Status\r\nContent-Length: %d\r\nConnection: close\r\n\r\n" % (status, len(body))
                client.sendall(head + body)
                self.has_answered = True
                client.recv(1 << 16)  # Closing with unread bytes would reset the connection.
                return
            with socket.create_connection(("127.0.0.1", int(self.target_url.rsplit(":", 1)[1]))) as server:
                for one in client, server:
                    one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                server.sendall(request)
                splice(client, server)


def put_sidecars_before(cluster, add_cleanup):
    """Gives each member of a cluster that has not started a sidecar. Returns them by member."""
    sidecars = {member: Sidecar(member) for member in cluster.members}
    for member, sidecar in sidecars.items():
        add_cleanup(sidecar.close)
        member.flags += [*sidecar.flags, f"--initial-cluster={cluster.initial()}"]
    return sidecars
