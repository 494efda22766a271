#!/usr/bin/env python3
"""Logins as deployments have them: certificates without a name, old passwords, key files of all shapes, other origins."""

import base64
import codecs
import hmac
import os
import tempfile
import threading
import unittest
from pathlib import Path

import harness
from harness import Member, certificates
from harness.auth_client import Refused, User, enable

FAST_BCRYPT = "--bcrypt-cost=4"


class Logins(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-logins-")))

    def file(self, name, content):
        (self.folder / name).write_bytes(content)
        return self.folder / name

    def pipe(self, name, content):
        """A named pipe that is written once, as by a secret manager."""
        path = self.folder / name
        os.mkfifo(path)
        threading.Thread(target=path.write_bytes, args=(content,), daemon=True).start()
        return path

    @harness.only_ours("Client certificates at the JSON gateway")
    def test_a_certificate_without_a_name_is_healthy_and_has_no_permissions(self):
        authority = certificates.Authority(self.folder)
        pair = authority.sign("unnamed", "", "IP:127.0.0.1")
        with Member(FAST_BCRYPT, f"--cert-file={pair[0]}", f"--key-file={pair[1]}", f"--trusted-ca-file={authority.file}",
                    "--client-cert-auth", credentials=harness.Credentials(authority.file, pair)) as member:
            enable(member).put("a")
            done = member.ctl("endpoint", "health")
            self.assertIn("is healthy", done.stdout + done.stderr)
            for command, error in ((("get", "a"), "permission denied"), (("put", "a", "x"), "permission denied"),
                                   (("del", "a"), "permission denied"), (("user", "list"), "user name is empty")):
                self.assertEqual(member.ctl(*command, check=False).stderr.splitlines()[-1], "Error: etcdserver: " + error)
            self.assertEqual(member.ctl("--user=root:root", "get", "a", "--print-value-only").stdout, "v\n")
            # Over HTTP the client is asked to log in, which the console relies on.
            self.assertEqual(User(member).refusal("kv/range", key="YQ=="), "etcdserver: user name is empty")

    def test_the_first_72_bytes_of_a_password_count_at_login(self):
        password = "0123456789a" * 8
        with Member(FAST_BCRYPT) as member:
            root = enable(member)
            root.add_user("ann", password=password[:72])  # the hash that etcd 3.4 made of all 88 bytes
            self.assertTrue(User(member, "ann", password).token)
            with self.assertRaisesRegex(Refused, "authentication failed"):
                User(member, "ann", password[:71] + "x" + password[72:])
            self.assertIn("exceeds 72 bytes", root.refusal("auth/user/changepw", name="ann", password=password))

    @harness.only_ours("Key files that are pipes")
    def test_jwt_and_tls_keys_are_read_from_pipes_and_with_byte_order_marks(self):
        authority = certificates.Authority(self.folder)
        # Without -noout the key file starts with an EC PARAMETERS block.
        pair = authority.sign("server", "", "IP:127.0.0.1", algorithm=certificates.P256[:-1])
        certificate, key = (path.read_bytes() for path in pair)
        self.assertTrue(key.startswith(b"-----BEGIN EC PARAMETERS"))
        shapes = {"pipe": self.pipe,
                  "bom": lambda name, pem: self.file(name, codecs.BOM_UTF8 + pem.replace(b"\n", b"\r\n")),
                  "utf16": lambda name, pem: self.file(name, pem.decode().encode("utf-16"))}
        for shape, make in shapes.items():
            flags = [f"--cert-file={make(shape + '.crt', certificate)}", f"--key-file={make(shape + '.key', key)}",
                     f"--trusted-ca-file={make(shape + '.ca', authority.file.read_bytes())}",
                     f"--auth-token=jwt,sign-method=ES256,pub-key={make(shape + '.pub', certificate)},"
                     f"priv-key={make(shape + '.jwt', certificate + key)}"]
            with self.subTest(shape), Member(FAST_BCRYPT, *flags,
                                             credentials=harness.Credentials(authority.file, pair)) as member:
                root = enable(member)
                root.put("a")
                self.assertEqual((root.token.count("."), root.get("a")), (2, "v"))

    @harness.only_ours("Key files that are pipes")
    def test_key_files_in_another_encoding_are_refused_as_such(self):
        certificate, key = certificates.Authority(self.folder).sign("server", "", "IP:127.0.0.1")
        wide = self.file("wide", key.read_text().encode("utf-16-le"))
        url = f"https://127.0.0.1:{harness.free_port()}"
        for flags in ([f"--cert-file={certificate}", f"--key-file={wide}", f"--listen-client-urls={url}",
                       f"--advertise-client-urls={url}"],
                      [f"--auth-token=jwt,sign-method=ES256,priv-key={wide}"],
                      [f"--backup-url=file://{self.folder}/backup", f"--backup-key-file={wide}"]):
            with self.subTest(flags[0]):
                done = harness.run_server(*flags)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn("is not UTF-8", done.stderr)

    def test_a_backup_key_is_read_from_a_pipe(self):
        url, key = f"--backup-url=file://{self.folder}/backup", b"5e" * 32 + b"\n"
        with Member(url, f"--backup-key-file={self.pipe('key', codecs.BOM_UTF8 + key)}") as member:
            User(member).put("a-key-in-clear-text")
            harness.wait_until("the first backup", lambda: any((self.folder / "backup").rglob("*.base")))
        files = [path for path in (self.folder / "backup").rglob("*") if path.suffix in (".base", ".piece")]
        self.assertTrue(files)
        self.assertNotIn(b"clear-text", b"".join(path.read_bytes() for path in files))

    def test_an_hmac_secret_is_used_byte_for_byte(self):
        secret = codecs.BOM_UTF8 + b"a secret\n"
        with Member(FAST_BCRYPT, f"--auth-token=jwt,sign-method=HS256,priv-key={self.pipe('secret', secret)}") as member:
            signed, signature = enable(member).token.rsplit(".", 1)
        self.assertEqual(base64.urlsafe_b64decode(signature + "="), hmac.digest(secret, signed.encode(), "sha256"))

    def test_our_own_routes_refuse_other_origins_unless_cors_names_them(self):
        origin = {"Origin": "http://other.example:8080"}
        ours = [("POST", f"/{root}/browse/{call}") for root in ("v3", "v3beta", "v3alpha") for call in ("list", "members")]
        ours += [("POST", "/v3/%62rowse/list"), ("OPTIONS", "/v3/browse/list"), ("GET", "/openapi.json")]

        def request(member, method, path, headers):
            status, response_headers, _ = member.get(path, method, "{}" if method == "POST" else None, headers)
            return status, response_headers.get("Access-Control-Allow-Origin")

        with Member() as member:
            for method, path in ours:
                self.assertEqual(request(member, method, path, origin), (403, None), path)
            for headers in ({}, {"Origin": member.client_url}):
                self.assertEqual(request(member, "POST", "/v3/browse/list", headers)[0], 200)
            self.assertEqual(request(member, "POST", "/v3/cluster/member/list", origin), (403, None))
        with Member(f"--cors={origin['Origin']}") as member:
            for method, path in ours:
                status = 204 if method == "OPTIONS" else 200
                self.assertEqual(request(member, method, path, origin), (status, origin["Origin"]), path)


if __name__ == "__main__":
    harness.main(at_a_time=2)
