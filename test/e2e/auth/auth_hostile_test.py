#!/usr/bin/env python3
"""Hostile input while authentication is on: names and passwords of any bytes and length, invalid tokens, floods of failed
logins."""

import base64
import hashlib
import hmac
import json
import statistics
import subprocess
import time
import unittest
from pathlib import Path

import harness
from harness import Member
from harness.auth_client import Refused, User, enable, text
from harness.certificates import openssl
from harness.raw_grpc import Connection, field

FAST_BCRYPT = "--bcrypt-cost=4"
BAD_TOKEN = "etcdserver: invalid auth token"
FAILED = "etcdserver: authentication failed, invalid user ID or password"
NAME_BYTES_MAX, PASSWORD_BYTES_MAX = 32768, 72


def encode(data):
    return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).rstrip(b"=")


def signed(key, claims, **header):
    """A JWT signed with this RSA key."""
    head = encode({"alg": "RS256", "typ": "JWT", **header}) + b"." + encode(claims)
    done = subprocess.run(["openssl", "dgst", "-sha256", "-sign", key], input=head, stdout=subprocess.PIPE, check=True)
    return (head + b"." + encode(done.stdout)).decode()


class HostileInput(unittest.TestCase):
    @harness.only_ours("User or role name over")
    def test_names_and_passwords(self):
        with Member(FAST_BCRYPT) as member:
            root = enable(member)
            names = [" ", "\0", "a\nb\x1b[31m\"\\", "\U0010ffff" * 3, "n" * NAME_BYTES_MAX]
            passwords = [" ", "\x01\x7f\n", "p" * PASSWORD_BYTES_MAX, "\u00fc" * (PASSWORD_BYTES_MAX // 2), "x"]
            for name, password in zip(names, passwords):
                root.call("auth/user/add", name=name, password=password)
                root.call("auth/role/add", name=name)
                root.call("auth/user/grant", user=name, role=name)
                User(member, name, password)
                with self.assertRaisesRegex(Refused, FAILED):
                    # bcrypt ignores what follows the longest password, so a wrong one has to differ before that.
                    User(member, name, password + "x" if len(password.encode()) < PASSWORD_BYTES_MAX else password[:-1] + "x")
            too_long = "etcdserver: the name of a user or role is longer than 32768 bytes"
            for path in ("auth/user/add", "auth/role/add"):
                self.assertEqual(root.refusal(path, name="n" * (NAME_BYTES_MAX + 1), password="x"), too_long)
                self.assertIn("name is empty", root.refusal(path, name="", password="x"))
            for password in ("p" * (PASSWORD_BYTES_MAX + 1), "a\0b", "p" * 1_000_000):
                self.assertIsNotNone(root.refusal("auth/user/add", name="ann", password=password))
                self.assertEqual(User(member).refusal("auth/authenticate", name=names[3], password=password), FAILED)
            with Connection(member.client_url) as connection:  # bytes that are not UTF-8
                message = field(1, b"\xff\xfe") + field(2, b"\xff")
                for path in ("UserAdd", "Authenticate", "RoleAdd", "UserDelete"):
                    stream = connection.start(f"/etcdserverpb.Auth/{path}", message, [(b"token", root.token.encode())])
                    self.assertEqual(connection.finish(stream), b"")
            member.restart()
            root.log_in()
            for listed in (root.call("auth/user/list")["users"], root.call("auth/role/list")["roles"]):
                self.assertEqual(sorted(listed), sorted(["root", *names]))

    @harness.only_ours("A JWT of a user that does not exist")
    def test_externally_signed_and_forged_tokens(self):
        member = Member(FAST_BCRYPT)
        self.addCleanup(member.remove)
        own_key, other_key, public = (member.root / name for name in ("mine", "other", "public"))
        for key in (own_key, other_key):
            openssl("genrsa", "-out", key, "2048")
        openssl("rsa", "-in", own_key, "-pubout", "-out", public)
        member.flags += [f"--auth-token=jwt,sign-method=RS256,pub-key={public}"]
        with self.assertRaisesRegex(Refused, "verify-only"):
            enable(member.start())
        root = User(member)
        claims = {"username": "root", "revision": int(root.call("auth/status")["authRevision"]), "exp": time.time() + 1000}
        root.token = signed(own_key, claims)
        # The server expires leases without needing a token.
        root.call("lease/grant", TTL=1, ID=7)
        root.call("kv/put", key=text("leased"), value=text("v"), lease=7)
        head, body, signature = root.token.split(".")
        none = encode({"alg": "none", "typ": "JWT"}).decode()
        by_public_key = encode({"alg": "HS256", "typ": "JWT"}).decode() + "." + body
        secret = hmac.new(public.read_bytes(), by_public_key.encode(), hashlib.sha256).digest()
        forged = [f"{none}.{body}.", f"{none}.{body}.{signature}", f"{by_public_key}.{encode(secret).decode()}",
                  signed(other_key, claims), signed(other_key, claims, kid="mine"), signed(own_key, dict(claims, exp=1)),
                  signed(own_key, dict(claims, username="gone")), signed(own_key, dict(claims, username=["root"])),
                  f"{head}.{encode(dict(claims, username='ann')).decode()}.{signature}", root.token[:-20], root.token[5:],
                  f"{head}.{body}", "..", "x" * 20_000, "abcdefghijklmnop.7"]
        intruder = User(member)
        for intruder.token in forged:
            self.assertEqual(intruder.refusal("kv/put", key=text("a")), BAD_TOKEN, intruder.token[:200])
        root.call("auth/role/add", name="another")  # permissions change, the token stays valid
        root.token = signed(own_key, claims, kid="any")
        harness.wait_until("the lease ends", lambda: root.get("leased") is None)

    def test_a_token_of_another_cluster(self):
        with Member(FAST_BCRYPT) as here, Member(FAST_BCRYPT) as there:
            intruder = enable(here).at(there)
            root = enable(there)
            self.assertEqual(intruder.refusal("kv/range", key=text("a")), BAD_TOKEN)
            self.assertIsNone(root.get("a"))

    @harness.only_ours("Password hashes in logs")
    def test_logs_hold_no_secrets(self):
        with Member(FAST_BCRYPT, "--log-level=debug", "--warning-apply-duration=1ns") as member:  # each entry is logged
            root = enable(member)
            root.add_user("ann", password="first secret")
            root.call("auth/user/changepw", name="ann", password="second secret")
            ann = User(member, "ann", "second secret")
            ann.refusal("auth/authenticate", name="ann", password="third secret")
            root.call("auth/user/delete", name="ann")
            self.assertEqual(ann.refusal("kv/range", key=text("a")), BAD_TOKEN)
            self.assertIsNotNone(member.log.wait_for("token-fingerprint", 10))
            member.stop()
            log = member.log.text()
            self.assertIn("authenticate:", log)
            for secret in ("secret", "$2a$", encode(b"$2a$04$").decode()[:8], ann.token[:16], root.token[:16]):
                self.assertNotIn(secret, log)

    @harness.only_ours("A login of an unknown user")
    def test_a_wrong_password_and_an_unknown_user_get_the_same_error_at_the_same_cost(self):
        with Member() as member:
            enable(member)

            def cpu_ns():
                return sum(int(thread.read_text().split()[0])
                           for thread in Path(f"/proc/{member.process.pid}/task").glob("*/schedstat"))

            def cost(name, number):
                before = cpu_ns()
                with self.assertRaisesRegex(Refused, FAILED):
                    User(member, name, f"wrong {number}")
                return cpu_ns() - before
            # Interleaved, because CPU time also varies with the load on a shared core.
            costs = [(cost("root", number), cost("nobody", number)) for number in range(4)]
            known, unknown = map(statistics.median, zip(*costs))
            self.assertLess(max(known, unknown), 2 * min(known, unknown))  # without a hash it would be one to fifty

    def test_a_flood_of_failed_logins(self):
        with Member() as member:
            root = enable(member)
            with Connection(member.client_url) as connection:
                streams = [connection.start("/etcdserverpb.Auth/Authenticate", field(1, b"user %d" % i) + field(2, b"wrong"))
                           for i in range(3000)]
                connection.finish(streams[-1])  # rejected at once: queue full
                root.log_in()
                root.put("a", "1")
                self.assertEqual(root.get("a"), "1")


if __name__ == "__main__":
    harness.main(at_a_time=3)
