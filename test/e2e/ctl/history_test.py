#!/usr/bin/env python3
"""etcdctl history while the cluster compacts."""

import contextlib
import json
import select
import socket
import socketserver
import threading
import unittest

import harness
from harness.raw_grpc import field


class Relay(socketserver.BaseRequestHandler):
    """Forwards a connection to the server's `member`, and first shows its before_sending() what the client sends."""

    def handle(self):
        client = self.request
        with socket.create_connection(self.server.member.client_url[len("http://"):].split(":")) as member:
            with contextlib.suppress(ConnectionError):
                while data := (source := select.select([client, member], [], [])[0][0]).recv(1 << 16):
                    if source is client:
                        self.server.before_sending(data)
                    (member if source is client else client).sendall(data)


class History(unittest.TestCase):
    def test_a_second_compaction_between_the_watch_and_the_read(self):
        with harness.Member() as member, socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as relay:
            for revision in range(2, 8):
                member.ctl("put", "key", f"v{revision}")
            member.ctl("compaction", "3")

            def compact_again(sent):
                if field(1, b"key") + field(4, 3) in sent:  # a Range at revision 3
                    member.ctl("compaction", "5")
            relay.member, relay.before_sending = member, compact_again
            threading.Thread(target=relay.serve_forever, daemon=True).start()
            done = harness.ctl("history", "key", "-w", "json", "--command-timeout=30s",
                               endpoint=f"127.0.0.1:{relay.server_address[1]}")
            relay.shutdown()
            self.assertEqual([json.loads(line)["revision"] for line in done.stdout.splitlines()], [5, 6, 7])


if __name__ == "__main__":
    harness.main()
