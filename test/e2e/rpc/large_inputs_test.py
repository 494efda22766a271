#!/usr/bin/env python3
"""Inputs that are large or many, but that Go etcd serves."""

import socket
import tempfile
import unittest
from pathlib import Path

import harness
from harness import auth_client, certificates
from harness.raw_grpc import Connection, call_at_once, field


class LargeInputs(unittest.TestCase):
    def test_http_heads_and_chunk_extensions(self):
        with harness.Member() as member:
            self.assertEqual(member.get("/version", headers={"Cookie": "c" * 1_000_000})[0], 200)
            body = b'{"key":"YQ=="}'
            with socket.create_connection(member.client_url.split("//")[1].split(":"), harness.COMMAND_SECONDS_MAX) as client:
                client.sendall(b"POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
                               b"%x;name=%b\r\n%b\r\n0\r\n\r\n" % (len(body), b"v" * 1000, body))
                self.assertEqual(client.makefile("rb").readline(), b"HTTP/1.1 200 OK\r\n")

    def test_many_hashes_and_defragmentations_at_once(self):
        with harness.Member() as member:
            member.ctl("put", "key", "value")
            for method in ("HashKV", "Hash", "Defragment"):
                with self.subTest(method):
                    self.assertEqual(len(call_at_once(member, f"/etcdserverpb.Maintenance/{method}", [b""] * 100)), 100)

    def test_a_defragmentation_right_after_a_long_deletion_needs_no_further_write(self):
        # With this limit, the tombstones are written in parts, and one is still being written when the deletion ends.
        member = self.enterContext(harness.Member(environment={"ETCD_MEMORY_LIMIT_BYTES": str(64 << 20)}))
        with Connection(member.client_url, window=1 << 30) as client:
            for keys in (3200, 4000, 4800):
                puts = [field(2, field(2, field(1, b"k%0300d" % number))) for number in range(keys)]
                for first in range(0, keys, 40):
                    self.assertTrue(client.call("/etcdserverpb.KV/Txn", b"".join(puts[first:first + 40])))
                self.assertTrue(client.call("/etcdserverpb.Maintenance/Defragment", b""))
                self.assertTrue(client.call("/etcdserverpb.KV/DeleteRange", field(1, b"k") + field(2, b"l")))
                self.assertTrue(client.call("/etcdserverpb.Maintenance/Defragment", b""))

    def test_the_jwt_of_a_user_with_a_long_name(self):
        key = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")), "key")
        key.write_text("a secret for tokens")
        with harness.Member("--bcrypt-cost=4", f"--auth-token=jwt,sign-method=HS256,priv-key={key}") as member:
            anonymous, name = auth_client.User(member), "n" * 30_000
            for user in ("root", name):
                anonymous.add_user(user, "root", password="secret")
            anonymous.call("auth/enable")
            user = auth_client.User(member, name, "secret")
            user.put("key", "value")
            self.assertEqual(user.get("key"), "value")

    def test_a_client_certificate_with_many_names(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        server = authority.sign("server", "", "IP:127.0.0.1")
        names = ",".join(f"DNS:node-{i}.of.a.large.cluster.test" for i in range(1500))
        credentials = harness.Credentials(authority.file, authority.sign("client", "client", names))
        with harness.Member(f"--cert-file={server[0]}", f"--key-file={server[1]}", f"--trusted-ca-file={authority.file}",
                            credentials=credentials) as member:
            self.assertEqual(member.get("/version")[0], 200)


if __name__ == "__main__":
    harness.main(at_a_time=2)
