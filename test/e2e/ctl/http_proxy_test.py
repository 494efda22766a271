#!/usr/bin/env python3
"""etcdctl behind an HTTP proxy: HTTPS_PROXY and NO_PROXY as Go's clients read them."""

import base64
import contextlib
import socket
import threading
import unittest

import harness
from harness.splice import splice


class Proxy:
    """Answers CONNECT; whatever the client asks for, the other end is `target`."""

    def __init__(self, target, answer=b"HTTP/1.1 200 Connection established\r\n\r\n"):
        self.target, self.answer = target, answer
        self.heads = []
        self.listener = socket.create_server(("127.0.0.1", harness.free_port()))
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self.serve, args=[client], daemon=True).start()

    def serve(self, client):
        head = b""
        with client, contextlib.suppress(OSError):
            while not head.endswith(b"\r\n\r\n"):
                head += client.recv(1)
            self.heads.append(head.decode())
            client.sendall(self.answer)
            if not self.answer.startswith(b"HTTP/1.1 200"):
                return
            with socket.create_connection(self.target) as server:
                splice(client, server)


class BehindAProxy(unittest.TestCase):
    def test_the_member_is_reached_through_it(self):
        with harness.Member() as member:
            host, port = member.client_url.split("//")[1].split(":")
            proxy = Proxy((host, int(port)))

            def ctl(endpoint, timeout="15s", **environment):
                return harness.ctl("put", "a", "b", f"--command-timeout={timeout}", endpoint=endpoint, environment=environment,
                                   check=False)

            proxied_url = "http://member.invalid:2379"
            self.assertEqual(ctl(proxied_url, HTTPS_PROXY=f"http://user:p%40ss@{proxy.address}").stdout, "OK\n")
            self.assertTrue(proxy.heads[0].startswith("CONNECT member.invalid:2379 HTTP/1.1\r\n"), proxy.heads)
            self.assertIn("Proxy-Authorization: Basic " + base64.b64encode(b"user:p@ss").decode(), proxy.heads[0])
            self.assertEqual(ctl("member.invalid:2379", https_proxy=proxy.address).stdout, "OK\n")
            # The proxy is not used for this machine or for hosts in NO_PROXY.
            seen = len(proxy.heads)
            self.assertEqual(ctl(member.client_url, HTTPS_PROXY=proxy.address).stdout, "OK\n")
            self.assertNotEqual(ctl(proxied_url, "3s", HTTPS_PROXY=proxy.address, NO_PROXY="a.org,.invalid").returncode, 0)
            self.assertEqual(len(proxy.heads), seen)
            refusing = Proxy(None, b"HTTP/1.1 403 Forbidden\r\n\r\n")
            done = ctl(proxied_url, "3s", HTTPS_PROXY=refusing.address)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("failed to do connect handshake", done.stderr)
            if harness.differs("Sizes of inputs"):
                verbose = Proxy((host, int(port)), b"HTTP/1.1 200 OK\r\nVia: " + b"x" * 20_000 + b"\r\n\r\n")
                self.assertIn("the header is too long", ctl(proxied_url, "3s", HTTPS_PROXY=verbose.address).stderr)
            done = ctl(member.client_url, HTTPS_PROXY="http://user:secret@127.0.0.1:99999")
            self.assertEqual(done.stdout, "OK\n")
            if harness.differs("A mistyped flag or command"):
                self.assertIn("HTTPS_PROXY is not a valid URL", done.stderr)
            self.assertNotIn("secret", done.stderr)


if __name__ == "__main__":
    harness.main()
