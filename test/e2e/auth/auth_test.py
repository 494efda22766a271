#!/usr/bin/env python3
"""Auth at run time: tokens across members and restarts, token invalidation, streams that lose their permission,
certificates."""

import tempfile
import unittest

import harness
from harness import Cluster, Member, certificates, watch_client
from harness.auth_client import Refused, User, enable, text
from harness.grpc_proxy import Proxy
from harness.raw_grpc import (
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    WINDOW_UPDATE,
    Connection,
    call_headers,
    field,
    fields,
    frame,
    grpc,
)
from harness.watch_client import create

INVALID_TOKEN = "etcdserver: invalid auth token"
DENIED = "etcdserver: permission denied"
FAST_BCRYPT = "--bcrypt-cost=4"
BIG = "x" * 20_000


def add_reader(root):
    root.call("auth/role/add", name="reader")
    root.grant("reader", "READ", "a", "c")
    root.add_user("ann", "reader")
    return User(root.member, "ann", "ann")


def next_data(connection):
    """The payload of the next DATA frame."""
    while True:
        kind, _, _, payload = connection.read_frame()
        if kind == DATA:
            return payload


class OneMember(unittest.TestCase):
    @harness.only_ours("Simple tokens")
    def test_tokens_end_with_the_process_or_their_password(self):
        with Member(FAST_BCRYPT) as member:
            root = enable(member)
            ann = add_reader(root)
            root.put("b", "1")
            member.restart()
            for user in ann, root:
                with self.assertRaisesRegex(Refused, INVALID_TOKEN):
                    user.get("b")
                user.log_in()
            self.assertEqual(ann.get("b"), "1")
            self.assertEqual(root.get("b"), "1")
            self.assertEqual(User(member).refusal("kv/range", key="YQ=="), "etcdserver: user name is empty")
            root.call("auth/user/changepw", name="ann", password="new")
            with self.assertRaisesRegex(Refused, INVALID_TOKEN):
                ann.get("b")
            with self.assertRaisesRegex(Refused, "authentication failed, invalid user ID or password"):
                ann.log_in()
            self.assertIsNotNone(member.log.wait_for('"msg":"invalid password","user-name":"ann"', 10))
            ann.password = "new"
            ann.log_in()
            self.assertEqual(ann.get("b"), "1")
            root.call("auth/user/delete", name="ann")
            with self.assertRaisesRegex(Refused, INVALID_TOKEN):
                ann.get("b")
            root.call("auth/disable")
            self.assertEqual(User(member).get("b"), "1")
            User(member).call("auth/enable")
            with self.assertRaisesRegex(Refused, INVALID_TOKEN):
                root.get("b")

    def test_a_permission_change_applies_at_once_and_invalidates_no_token(self):
        with Member(FAST_BCRYPT) as member:
            root = enable(member)
            ann = add_reader(root)
            with self.assertRaisesRegex(Refused, DENIED):
                ann.put("b")
            root.grant("reader", "READWRITE", "b")
            ann.put("b", "2")
            root.revoke("reader", "b")
            with self.assertRaisesRegex(Refused, DENIED):
                ann.put("b")
            self.assertEqual(ann.get("b"), "2")

    @harness.only_ours("A second grant to a role")
    def test_a_grant_replaces_what_the_role_had_on_the_same_keys(self):
        with Member(FAST_BCRYPT) as member:
            root = enable(member)
            root.call("auth/role/add", name="r")
            for permission in ("READWRITE", "READ", "WRITE"):
                for end in ("b", "c"):
                    root.grant("r", permission, "a", end)
            held = [(text("a"), text(end), "WRITE") for end in ("b", "c")]
            listed = root.call("auth/role/get", role="r")["perm"]
            self.assertEqual(sorted((one["key"], one["range_end"], one["permType"]) for one in listed), held)

    def test_errors_of_a_read_and_tokens_from_before_a_change(self):
        with Member(FAST_BCRYPT) as member:
            root = enable(member)
            ann = add_reader(root)
            root.put("b", "1")
            root.put("b", "2")
            root.call("kv/compaction", revision=3)
            root.call("auth/role/add", name="another")
            self.assertEqual(ann.refusal("kv/range", key=text("b"), revision=1),
                             "etcdserver: mvcc: required revision has been compacted")
            self.assertEqual(ann.refusal("kv/range", key=text("b"), revision=99),
                             "etcdserver: mvcc: required revision is a future revision")
            root.call("auth/disable")
            self.assertEqual(ann.get("b"), "2")

    def test_a_refused_watch_takes_no_id(self):
        with Member(FAST_BCRYPT) as member:
            ann = add_reader(enable(member))
            with Connection(member.client_url) as connection:
                extra = [(b"token", ann.token.encode())]
                connection.send(frame(HEADERS, END_HEADERS, 1, call_headers("/etcdserverpb.Watch/Watch", extra)))
                responses = []
                for key in (b"x", b"b"):
                    connection.send(frame(DATA, 0, 1, grpc(field(1, field(1, key)))))
                    responses.append({number: value for number, value in fields(next_data(connection)[5:]) if number > 1})
            self.assertEqual(responses[0][2], 2**64 - 1)  # -1
            self.assertEqual((responses[0][3], responses[0][4]), (1, 1))
            self.assertIn(DENIED.encode(), responses[0][6])
            self.assertEqual(responses[1], {3: 1})  # watch 0, created

    def test_an_empty_token_counts_as_no_token(self):
        with Member(FAST_BCRYPT) as member:
            enable(member).put("b", "1")
            with Connection(member.client_url) as connection:
                for name in (b"token", b"authorization"):
                    stream = connection.start("/etcdserverpb.KV/Range", field(1, b"b"), [(name, b"")])
                    self.assertEqual(connection.finish(stream), b"")
            self.assertTrue(member.runs())

    @harness.only_ours("Open watches")
    def test_a_lease_stream_ends_when_its_permission_is_revoked(self):
        with Member(FAST_BCRYPT) as member:
            root = enable(member)
            root.call("auth/role/add", name="writer")
            root.grant("writer", "WRITE", "a", "c")
            root.add_user("ann", "writer")
            ann = User(member, "ann", "ann")
            root.call("lease/grant", TTL=100, ID=7)
            root.call("kv/put", key=text("b"), lease=7)
            with Connection(member.client_url) as connection:
                extra = [(b"token", ann.token.encode())]
                connection.send(frame(HEADERS, END_HEADERS, 1, call_headers("/etcdserverpb.Lease/LeaseKeepAlive", extra)),
                                frame(DATA, 0, 1, grpc(field(1, 7))))

                def next_kind():
                    while True:
                        kind, flags, number, _ = connection.read_frame()
                        if number == 1 and (kind == DATA or flags & END_STREAM):
                            return kind
                self.assertEqual(next_kind(), DATA)
                root.revoke("writer", "a", "c")
                self.assertEqual(next_kind(), HEADERS)  # without a further request

    @harness.only_ours("A new watch on a stream")
    def test_streams_that_are_older_than_their_jwt(self):
        member = Member(FAST_BCRYPT)
        self.addCleanup(member.remove)
        key = member.root / "key"
        key.write_text("a secret for tokens")
        member.flags += [f"--auth-token=jwt,sign-method=HS256,priv-key={key},ttl=4s"]
        root = enable(member.start())
        root.call("lease/grant", TTL=100, ID=7)
        extra = [(b"token", root.token.encode())]
        renewal = frame(DATA, 0, 1, grpc(field(1, 7)))
        with Connection(member.client_url) as lease, Proxy(member) as proxy, \
                watch_client.Watch(member.client_url, create(b"a"), extra=extra) as watch, \
                watch_client.Watch(proxy.url, create(b"a"), extra=extra) as proxied:
            lease.send(frame(HEADERS, END_HEADERS, 1, call_headers("/etcdserverpb.Lease/LeaseKeepAlive", extra)), renewal)
            next_data(lease)
            self.assertFalse(watch.next().canceled or proxied.next().canceled)
            harness.wait_until("the token expires", lambda: root.refusal("kv/range", key="YQ==") == INVALID_TOKEN)
            for url in member.client_url, proxy.url:
                with watch_client.Watch(url, create(b"b"), extra=extra) as another:
                    refused = another.next()  # a client that reconnects without logging in must not loop
                    self.assertEqual((refused.id, refused.created, refused.canceled), (-1, True, True))
                    self.assertIn(INVALID_TOKEN, refused.reason)
            lease.send(renewal)
            while lease.read_frame()[:2] != (HEADERS, END_HEADERS | END_STREAM):
                pass
            watch.send(create(b"b"))
            self.assertFalse(watch.next().canceled)
            root.log_in()
            root.put("a")
            root.put("b")
            self.assertEqual([watch.next().events[0][1][0] for _ in range(2)], [b"a", b"b"])
            self.assertEqual(proxied.next().events[0][1][0], b"a")
            proxied.send(create(b"b"))  # The proxy needs a new stream to the member, so its client must log in again.
            self.assertIsNone(proxied.next())
            self.assertIsNotNone(proxied.trailers)

    def test_a_waiting_v2_watch_gets_no_key_once_auth_is_enabled(self):
        with Member(FAST_BCRYPT, "--enable-v2") as member:
            member.get("/v2/keys/a", "PUT", "value=secret&ttl=3", {"Content-Type": "application/x-www-form-urlencoded"})
            connection = harness.http_connection(member.client_url, 20)
            connection.request("GET", "/v2/keys/a?wait=true")
            answer = connection.getresponse()
            enable(member)
            self.assertEqual(answer.read(), b"", "the expiry event would reveal the value")
            connection.close()

    @harness.only_ours("JWT key and trusted CA files")
    def test_jwt_keys_are_reloaded_when_their_file_changes(self):
        member = Member(FAST_BCRYPT)
        self.addCleanup(member.remove)
        key = member.root / "key"
        key.write_text("the first secret")
        member.flags += [f"--auth-token=jwt,sign-method=HS256,priv-key={key},ttl=10m"]
        root = enable(member.start())
        root.put("b", "1")
        key.write_text("the second secret")
        self.assertIsNotNone(member.log.wait_for("reloaded the JWT keys", 15))
        with self.assertRaisesRegex(Refused, INVALID_TOKEN):
            root.get("b")
        root.log_in()
        self.assertEqual(root.get("b"), "1")

    @harness.only_ours("JWT key and trusted CA files")
    def test_a_jwt_secret_that_may_be_cut_off_is_not_loaded(self):
        first, second = "0123456789abcdef" * 4, "fedcba9876543210" * 4
        is_kept = {first[:40]: True, second[:1]: True, second[:31]: True, second[:32]: False}
        roots = {}
        for secret in is_kept:  # One member for each, so that they wait for the reload together.
            member = Member(FAST_BCRYPT)
            self.addCleanup(member.remove)
            (member.root / "key").write_text(first)
            member.flags += [f"--auth-token=jwt,sign-method=HS256,priv-key={member.root / 'key'},ttl=10m"]
            roots[secret] = enable(member.start())
            roots[secret].put("b", "1")
            (member.root / "new").write_text(secret)
            (member.root / "new").rename(member.root / "key")
        for secret, root in roots.items():
            with self.subTest(secret):
                line = root.member.log.wait_for("the JWT keys", 15 * harness.PATIENCE)
                self.assertIn("may be cut off" if is_kept[secret] else "reloaded", line or "")
                if is_kept[secret]:
                    self.assertEqual(root.get("b"), "1")

    @harness.only_ours("Client certificates at the JSON gateway")
    def test_a_name_in_a_certificate_is_a_user(self):
        with tempfile.TemporaryDirectory(prefix="etcd-auth-") as folder:
            authority = certificates.Authority(folder)
            server = authority.sign("server", "", "IP:127.0.0.1")
            pairs = {name: authority.sign(name or "anonymous", name) for name in ("root", "ann", "stranger")}
            identities = {name: harness.Credentials(authority.file, pair) for name, pair in pairs.items()}
            flags = [FAST_BCRYPT, f"--cert-file={server[0]}", f"--key-file={server[1]}", f"--trusted-ca-file={authority.file}",
                     "--client-cert-auth", "--cors=https://known.example:8443"]
            with Member(*flags, credentials=identities["root"]) as member:
                enable(member)
                as_root = User(member)  # no token from here on
                as_root.call("auth/role/add", name="reader")
                as_root.grant("reader", "READ", "a", "c")
                as_root.call("auth/user/add", name="ann", options={"no_password": True})
                as_root.call("auth/user/grant", user="ann", role="reader")
                as_root.put("b", "1")
                member.credentials = identities["ann"]
                self.assertEqual(User(member).get("b"), "1")
                self.assertEqual(User(member).refusal("kv/put", key="Yg==", value=""), DENIED)
                self.assertEqual(member.ctl("get", "b", "--print-value-only").stdout, "1\n")
                with User(member).watch("b") as watch:  # A certificate does not depend on the password.
                    self.assertTrue(watch.next()["created"])
                    member.credentials = identities["root"]
                    as_root.call("auth/enable")
                    as_root.call("auth/user/changepw", name="ann", password="new")
                    as_root.put("b", "2")
                    self.assertEqual(len(watch.next()["events"]), 1)
                member.credentials = identities["ann"]
                # A browser also presents the certificate for other sites' pages.
                for origin, status in ((member.client_url, 200), ("https://known.example:8443", 200),
                                       ("https://other.example", 400)):
                    answer = member.get("/v3/kv/range", "POST", '{"key": "Yg=="}', {"Origin": origin})
                    self.assertEqual(answer[0], status, answer)
                # A token identifies its user on every member.
                member.credentials = identities["root"]
                as_root.add_user("bob", "reader")
                both = User(member, "bob", "bob")
                self.assertEqual(both.refusal("kv/put", key="Yg=="), DENIED)
                self.assertEqual(both.refusal("kv/compaction", revision=2), DENIED)
                member.credentials = identities["stranger"]
                self.assertEqual(User(member).refusal("kv/range", key="Yg=="), DENIED)
            without = [flag for flag in flags if flag != "--client-cert-auth"]
            with Member(*without, credentials=identities["root"]) as member:  # names apply only if certificates are required
                enable(member)
                self.assertEqual(User(member).refusal("kv/range", key="Yg=="), "etcdserver: user name is empty")


class ThreeMembers(unittest.TestCase):
    @harness.only_ours("Open watches")
    def test_tokens_and_revocations_apply_on_every_member(self):
        with Cluster(FAST_BCRYPT, "--election-timeout=5000") as cluster:  # a short stall causes no election
            root = enable(cluster.members[0])
            ann = add_reader(root)
            root.put("b", "1")
            watches = []
            for member in cluster.members:
                self.assertEqual(ann.at(member).get("b"), "1")
                watch = ann.at(member).watch("a", "c")
                self.addCleanup(watch.close)
                self.assertTrue(watch.next()["created"])
                watches.append(watch)
            root.put("b", "2")
            for watch in watches:
                self.assertEqual(len(watch.next()["events"]), 1)
            root.revoke("reader", "a", "c")
            root.put("b", "3")
            for watch in watches:
                end = watch.next()
                self.assertNotIn("events", end)
                self.assertTrue(end["canceled"])
                self.assertEqual(end["cancel_reason"], "rpc error: code = PermissionDenied desc = " + DENIED)
            self.check_range_streams(cluster, root, ann)
            # A restarted member has seen no login.
            cluster.members[2].restart()
            self.assertEqual(root.at(cluster.members[2]).refusal("kv/range", key=text("b")), INVALID_TOKEN)
            for user in root, ann:
                user.log_in()
            self.assertEqual(root.at(cluster.members[2]).get("b"), "3")
            for member in cluster.members:
                with self.assertRaisesRegex(Refused, DENIED):
                    ann.at(member).get("b")

    def check_range_streams(self, cluster, root, ann):
        """One watch per member is blocked on its client when the permission is revoked: only data already in flight
        arrives."""
        root.grant("reader", "READ", "r", "s")
        count = 40
        for number in range(count):
            root.put(f"r{number:02}", BIG)
        streams = []
        for member in cluster.members:
            connection = self.enterContext(Connection(member.client_url))
            stream = connection.start("/etcdserverpb.KV/RangeStream", field(1, b"r") + field(2, b"s"),
                                      [(b"token", ann.token.encode())])
            next_data(connection)
            streams.append((member, connection, stream))
        root.revoke("reader", "r", "s")
        for member, connection, stream in streams:
            with self.assertRaisesRegex(Refused, DENIED):  # A linearizable read, so this member has applied it.
                ann.at(member).get("r00")
            window = (2**30).to_bytes(4, "big")
            connection.send(frame(WINDOW_UPDATE, 0, 0, window), frame(WINDOW_UPDATE, 0, stream, window))
            self.assertLess(len(connection.finish(stream)), 11 * len(BIG))  # the message in flight, with ten pairs
            ends = [line for line in member.get("/metrics")[2].decode().splitlines()
                    if line.startswith("grpc_server_handled_total") and 'method="RangeStream"' in line and line[-2:] != " 0"]
            self.assertEqual(len(ends), 1, ends)
            self.assertIn('"PermissionDenied"', ends[0])


if __name__ == "__main__":
    harness.main(at_a_time=3)
