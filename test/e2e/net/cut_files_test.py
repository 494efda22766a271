#!/usr/bin/env python3
"""TLS files that are empty or cut off for a while: the last good ones stay in use."""

import socket
import ssl
import tempfile
import time
import unittest
from pathlib import Path

import harness
from harness import certificates, wait_until
from harness.grpc_proxy import Proxy
from harness.tls_client import LOCAL, REQUEST_SECONDS_MAX, TlsMember, context_for

KEPT = "keeping the previous ones"
SETTLE_SECONDS = 2


def admits(server, pair, authority=None):
    """Whether a new connection with this certificate is served. With `authority`, the server's chain is verified too."""
    with socket.create_connection(("127.0.0.1", int(server.client_url.rsplit(":", 1)[1])), REQUEST_SECONDS_MAX) as plain:
        try:
            with context_for(authority, pair).wrap_socket(plain, server_hostname="127.0.0.1") as tls:
                tls.sendall(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
                return tls.recv(4096).startswith(b"HTTP/1.1 ")
        except (ssl.SSLError, ConnectionError):
            return False


class CutFiles(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.first, self.second = (certificates.Authority(self.folder, name) for name in ("first", "second"))
        self.middle = self.first.intermediate("middle")
        leaf, self.key = self.middle.sign("server", "server", LOCAL)
        self.chain = self.join("chain", leaf, self.middle.file)
        self.trusted = self.join("trusted", self.first.file, self.second.file)
        self.client = self.second.sign("client", "client")
        self.flags = [f"--cert-file={self.chain}", f"--key-file={self.key}", f"--trusted-ca-file={self.trusted}"]

    def join(self, name, *files):
        (self.folder / name).write_bytes(b"".join(Path(file).read_bytes() for file in files))
        return self.folder / name

    def cut_each(self, server, *files):
        for file in files:
            whole = file.read_bytes()
            for size in (0, 5, 100, len(whole) - 100, len(whole) - 4):
                with self.subTest(file=file.name, size=size):
                    lines = len(server.log.lines)
                    file.write_bytes(whole[:size])
                    self.assertTrue(admits(server, self.client, self.first))
                    self.assertIn(str(file), server.log.wait_for(KEPT, REQUEST_SECONDS_MAX, lines) or "")
            file.write_bytes(whole)

    def test_a_member(self):
        with TlsMember(*self.flags) as member:
            self.cut_each(member, self.trusted, self.chain, self.key)

    def test_the_proxy(self):
        with harness.Member() as member, Proxy(member, *self.flags) as proxy:
            self.cut_each(proxy, self.trusted, self.chain, self.key)

    def test_a_peer_restarts_while_the_others_have_an_empty_ca_file(self):
        cluster = harness.Cluster(f"--peer-cert-file={self.chain}", f"--peer-key-file={self.key}", peer_scheme="https")
        for member in cluster.members:
            member.flags.append(f"--peer-trusted-ca-file={self.join(member.name, self.trusted)}")
        with cluster:
            for member in cluster.members[1:]:
                self.join(member.name)
            cluster.members[0].restart().ctl("put", "key", "value")

    def test_the_system_bundle(self):
        member = TlsMember(*self.flags[:2], "--client-cert-auth")
        member.environment = {"SSL_CERT_FILE": str(self.trusted), "SSL_CERT_DIR": "/nonexistent"}
        with member:
            self.trusted.write_bytes(b"")
            verdicts = []
            wait_until("a reload", lambda: verdicts.append(admits(member, self.client)) or KEPT in member.log.text())
            self.assertTrue(all(verdicts))

    def test_an_empty_ca_file_does_not_delay_a_new_certificate(self):
        with TlsMember(*self.flags) as member:
            self.trusted.write_bytes(b"")
            for target, source in zip((self.chain, self.key), self.second.sign("renewed", "renewed", LOCAL)):
                source.rename(target)
            self.assertTrue(admits(member, self.client, self.second))

    def test_a_file_that_was_cut_off_from_the_start_can_still_change(self):
        rest = self.middle.file.read_bytes()[:100]
        self.trusted.write_bytes(self.first.file.read_bytes() + rest)
        with TlsMember(*self.flags) as member:
            self.assertFalse(admits(member, self.client))
            self.trusted.write_bytes(self.second.file.read_bytes() + rest)
            self.assertTrue(admits(member, self.client))

    def test_a_file_that_ends_between_two_entries_counts_once_it_has_settled(self):
        revoked = self.second.sign("revoked", "revoked")
        lists = self.join("lists", f"{self.first.revoke()}.pem", f"{self.second.revoke(revoked[0])}.pem")
        with TlsMember(*self.flags, f"--client-crl-file={lists}") as member:
            rows = (lists, revoked, False), (self.chain, self.client, True), (self.trusted, self.client, True)
            for file, pair, before in rows:
                with self.subTest(file.name):
                    whole, began = file.read_bytes(), time.monotonic()
                    file.write_bytes(whole[:whole.rindex(b"-----BEGIN")])
                    wait_until("the change", lambda pair=pair, before=before: admits(member, pair, self.first) != before)
                    self.assertGreater(time.monotonic() - began, SETTLE_SECONDS - 0.1)
                    self.assertIsNotNone(member.log.wait_for(f'than before","path":"{file}"', REQUEST_SECONDS_MAX))
                    file.write_bytes(whole)
                    self.assertEqual(admits(member, pair, self.first), before)

    def test_a_removed_ca_is_refused_although_the_file_is_copied_again_and_again(self):
        with TlsMember(*self.flags) as member:
            wait_until("the refusal", lambda: self.join("trusted", self.first.file) and not admits(member, self.client), 15)

    def test_a_ca_that_is_removed_by_a_rename_is_refused_at_once(self):
        with TlsMember(*self.flags) as member:
            self.join("new", self.first.file).rename(self.trusted)
            self.assertFalse(admits(member, self.client))


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="JWT key and trusted CA files")
