#!/usr/bin/env python3
"""Quotas per prefix: etcdctl quota, every write path, permissions, reports, and what survives restarts and restores."""

import json
import re
import socket
import threading
import unittest

import harness
from harness import Cluster, Member, auth_client, wait_until
from harness.auth_client import User, text
from harness.etcdutl import utl
from harness.grpc_proxy import Proxy
from harness.prefix_quotas import exceeded, quotas, refusal
from harness.raw_grpc import call_at_once, field

DENIED = "etcdserver: permission denied"


def put_op(key, value="v"):
    return {"request_put": {"key": text(key), "value": text(value)}}


def compact(member):
    member.ctl("compaction", "--physical", member.status()["header"]["revision"])


def series(member):
    page = member.get("/metrics")[2].decode()
    return {name: float(value) for name, value in re.findall(r"^etcd_server_prefix_(quota\S+) (\S+)$", page, re.MULTILINE)}


class OneMember(unittest.TestCase):
    """Each test uses prefixes of its own."""

    @classmethod
    def setUpClass(cls):
        cls.member = Member().start()
        cls.addClassCleanup(cls.member.remove)
        cls.client = User(cls.member)

    def set(self, *arguments):
        return self.member.ctl("quota", "set", *arguments)

    def test_set_list_and_remove(self):
        revision = self.member.status()["header"]["revision"]
        done = self.set("/registry/events/", "--bytes", "2GB", "--keys", "1000000", "--write-rate", "5MB/s")
        self.assertEqual(done.stdout, "/registry/events/  bytes: 0 B of 2.0 GB, history: 0 B, keys: 0 of 1000000, "
                                      "write rate: 5.0 MB/s, mode: enforce, exceeded: 0\n")
        self.assertIn(done.stdout, self.member.ctl("quota", "list").stdout)
        self.assertRegex(self.member.ctl("quota", "list", "-w", "table").stdout, "/registry/events/.*0 of 1000000")
        self.set("/registry/events/", "--keys", "5")
        self.assertEqual(list(quotas(self.member, "/registry/").values()),
                         [{"prefix": "/registry/events/", "bytes": 0, "keys": 5, "write_rate": 0, "mode": "enforce",
                           "used_bytes": 0, "history_bytes": 0, "used_keys": 0, "exceeded": 0}])
        self.assertEqual(self.member.ctl("role", "list").stdout.count("/registry/events/"), 1)
        self.member.ctl("quota", "remove", "/registry/events/")
        self.assertEqual(quotas(self.member, "/registry/"), {})
        self.assertNotIn("/registry/events/", self.member.ctl("role", "list").stdout)
        again = self.member.ctl("quota", "remove", "/registry/events/", check=False)
        self.assertEqual(again.returncode, 1)
        self.assertIn('no quota for prefix "/registry/events/"', again.stderr)
        self.assertEqual(self.member.status()["header"]["revision"], revision)

    def test_limits_as_people_type_them(self):
        for size, keys, rate, expected in [("1.5 GiB", "1,000,000", "512kib/s", (3 << 29, 10 ** 6, 512 << 10)),
                                           (" 500Mi ", "1.1k", "60 MB / min", (500 << 20, 1100, 10 ** 6)),
                                           ("1.250kB", "2.500k", "1.000M", (1250, 2500, 10 ** 6)),
                                           ("1000B", "1_000", "5M", (1000, 1000, 5 * 10 ** 6))]:
            quota = json.loads(self.set("typed/", f"--bytes={size}", f"--keys={keys}", f"--write-rate={rate}", "-wjson").stdout)
            self.assertEqual((quota["bytes"], quota["keys"], quota["write_rate"]), expected)
        for arguments, cause in [(["bad/", "--bytes=2XB"], "--bytes"), (["bad/", "--bytes=1,5GB"], "expected a size"),
                                 (["bad/", "--bytes=-1"], "expected a size"), (["bad/", "--bytes="], "expected a size"),
                                 (["bad/", "--bytes=99999PB"], "too large"), (["bad/", "--keys=0"], "at least 1"),
                                 (["bad/", "--keys=1.5"], "whole number"), (["bad/", "--write-rate=5MB/x"], "5MB/s"),
                                 (["bad/", "--keys=50.000"], "whole number"), (["bad/", "--bytes=500.000B"], "expected a size"),
                                 (["bad/", "--write-rate=2.500/s"], "5MB/s"), (["bad/", "--bytes=0,500GB"], "expected a size"),
                                 (["bad/"], "needs --bytes"), (["--keys=1"], "one prefix"), (["", "--keys=1"], "is empty"),
                                 (["bad/" * 300, "--keys=1"], "longer than 1024")]:
            with self.subTest(arguments):
                done = self.member.ctl("quota", "set", *arguments, check=False)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(cause, done.stderr)
        self.assertEqual(quotas(self.member, "bad/"), {})

    def test_a_prefix_that_looks_mistyped_gets_a_warning(self):
        self.client.put("odd/*used")
        for prefix, warns in [("odd/*a", True), ("odd/\r", True), (" odd/", True), ("\ufeffodd/", True), ('"odd/"', True),
                              ("odd/*", False), ("odd/a b,%2C", False)]:
            self.assertEqual("no key starts with" in self.set(prefix, "--keys=9").stderr, warns, prefix)
            self.assertIn(prefix, quotas(self.member))

    def test_repeating_a_set_changes_no_role(self):
        self.set("same/", "--keys=1")
        before = self.client.call("auth/status")["authRevision"]
        self.assertIn("keys: 0 of 1", self.set("same/", "--keys=1").stdout)
        self.assertEqual(self.client.call("auth/status")["authRevision"], before)

    def test_every_write_path_is_refused_and_deletes_work(self):
        for key in ("full/1", "full/2", "full/3"):
            self.client.put(key)
        lease = self.client.call("lease/grant", TTL="1000")["ID"]
        self.client.call("kv/put", key=text("full/leased"), lease=lease)
        self.assertIn("already over", self.set("full/", "--bytes=10").stderr)
        revision = self.member.status()["header"]["revision"]
        self.assertIn(exceeded("full/"), self.member.ctl("put", "full/1", "v", check=False).stderr)
        for path, body in [("kv/put", {"key": text("full/4")}),
                           ("kv/txn", {"success": [put_op("beside"), {"request_txn": {"success": [put_op("full/4")]}}]}),
                           ("lock/lock", {"name": text("full/lock"), "lease": lease}),
                           ("election/campaign", {"name": text("full/vote"), "lease": lease})]:
            with self.subTest(path):
                self.assertIn(exceeded("full/"), self.client.refusal(path, **body))
        status, _, answer = self.member.get("/kv/full/4", "PUT", "v")
        self.assertEqual(status, 429)
        self.assertIn(b"quota exceeded", answer)
        self.assertEqual(self.member.status()["header"]["revision"], revision)
        self.assertEqual(self.member.ctl("alarm", "list").stdout, "")

        self.client.put("full")
        self.client.call("kv/deleterange", key=text("full/1"))
        self.client.call("kv/txn", success=[{"request_delete_range": {"key": text("full/2")}}, put_op("beside")])
        self.client.call("lease/revoke", ID=lease)
        self.assertEqual(quotas(self.member)["full/"]["used_keys"], 1)

    def test_the_quota_is_free_after_deleting_all_keys_and_compacting(self):
        self.set("/gone/", "--bytes", "2000")
        stored = next(i for i in range(100) if refusal(self.member, f"/gone/{i:0100}"))
        self.member.ctl("del", "/gone/", "--prefix")
        compact(self.member)
        self.assertEqual([refusal(self.member, f"/gone/{i:0100}") for i in range(stored)], [""] * stored)

    def test_history_counts_until_it_is_compacted(self):
        self.set("history/", "--bytes=3500")
        self.assertEqual([bool(refusal(self.member, "history/key", "v" * 1000)) for _ in range(4)], [False] * 3 + [True])
        self.assertGreater(quotas(self.member)["history/"]["history_bytes"], 2000)
        compact(self.member)
        self.assertEqual(quotas(self.member)["history/"]["history_bytes"], 0)
        self.client.put("history/key", "v" * 1000)

    def test_an_expired_lease_frees_its_keys(self):
        self.set("leased/", "--keys=1")
        wait_until("a put within the TTL", lambda: not self.client.refusal(
            "kv/put", key=text("leased/1"), lease=self.client.call("lease/grant", TTL="2")["ID"]))
        wait_until("the key expires", lambda: not refusal(self.member, "leased/2"))
        self.assertIsNone(self.client.get("leased/1"))

    def test_a_burst_stores_exactly_the_acknowledged_puts(self):
        self.set("burst/", "--keys=50")
        keys = [f"burst/{i:03}" for i in range(200)]
        accepted = call_at_once(self.member, "/etcdserverpb.KV/Put", [field(1, key.encode()) for key in keys])
        self.assertEqual(len(accepted), 50)
        stored = self.member.ctl("get", "burst/", "--prefix", "--keys-only").stdout.split()
        self.assertEqual(stored, [keys[at] for at in sorted(accepted)])
        self.client.put(stored[0], "overwritten at the limit")

    def test_a_put_must_fit_every_overlapping_quota(self):
        self.set("outer/", "--keys=2")
        self.set("outer/inner/", "--keys=1")
        self.client.put("outer/inner/1")
        self.assertIn(exceeded("outer/inner/"), refusal(self.member, "outer/inner/2"))
        self.client.put("outer/z")
        self.set("outer/inner/", "--keys=100")
        self.assertIn(exceeded("outer/"), refusal(self.member, "outer/inner/2"))

    def test_write_rate(self):
        self.set("rate/", "--write-rate=1B/s")
        self.client.put("rate/1", "v" * 10000)
        self.assertIn(exceeded("rate/") + ": the write rate", refusal(self.member, "rate/2"))
        self.member.ctl("del", "rate/1")

    def test_observing_counts_but_does_not_refuse(self):
        self.set("seen/", "--keys=1", "--observe")
        for key in ("seen/1", "seen/2", "seen/3"):
            self.client.put(key)
        self.assertEqual(quotas(self.member)["seen/"]["exceeded"], 2)
        found = series(self.member)
        self.assertEqual(found['quota_used{prefix="seen/",resource="keys"}'], 3)
        self.assertEqual(found['quota_limit{mode="observe",prefix="seen/",resource="keys"}'], 1)
        self.assertEqual(found['quota_exceeded_total{mode="observe",prefix="seen/",resource="keys"}'], 2)
        self.assertRegex(self.member.ctl("du", "seen/").stdout, "QUOTAS\nseen/ .*keys: 3 of 1.*observe")
        self.assertEqual(json.loads(self.member.ctl("du", "seen/1", "-wjson").stdout)["quotas"][0]["used_keys"], 3)
        self.assertNotIn("QUOTAS", self.member.ctl("du", "unseen/").stdout)
        self.set("seen/", "--keys=1")
        self.assertIn(exceeded("seen/"), refusal(self.member, "seen/4"))

    def test_through_the_grpc_proxy(self):
        with Proxy(self.member) as proxy:
            proxy.ctl("quota", "set", "proxied/", "--bytes=1")
            self.assertIn("proxied/", quotas(proxy))
        with Proxy(self.member, "--namespace=proxied/") as proxy:
            self.assertIn(exceeded("proxied/"), proxy.ctl("put", "key", "v", check=False).stderr)
            self.assertIn("does not support quotas", proxy.ctl("quota", "remove", "proxied/", check=False).stderr)

    def test_commands_find_the_endpoint_that_has_the_call(self):
        """A proxy with a namespace lacks the same calls as Go etcd."""
        with Proxy(self.member, "--namespace=n/") as lacking, socket.create_server(("127.0.0.1", 0)) as silent:
            mixed = f"{lacking.url},{self.member.client_url}"
            with Proxy(self.member, f"--endpoints={mixed}") as in_front:
                for endpoints in [mixed, in_front.url] * 3:
                    harness.ctl("quota", "set", "mixed/", "--keys=1", endpoint=endpoints)
                    self.assertIn("mixed/", harness.ctl("quota", "list", endpoint=endpoints).stdout)
                    self.assertIn("QUOTAS", harness.ctl("du", "mixed/", endpoint=mixed).stdout)
                    harness.ctl("quota", "remove", "mixed/", endpoint=endpoints)

            # The other endpoint refuses before the member has accepted the connection.
            self.member.pause()
            threading.Timer(0.5, self.member.resume).start()
            harness.ctl("quota", "list", "--dial-timeout=30s", "--command-timeout=30s", endpoint=mixed)

            for port in harness.free_port(), silent.getsockname()[1]:
                done = harness.ctl("quota", "list", "--dial-timeout=200ms", "--command-timeout=15s",
                                   endpoint=f"{lacking.url},http://127.0.0.1:{port}", check=False)
                self.assertIn("does not support quotas", done.stderr)


class OwnMembers(unittest.TestCase):
    def check_full(self, member, expected):
        """The quota of a/ has the expected limits and usage, and is enforced."""
        self.assertEqual(dict(quotas(member)["a/"], exceeded=0), expected)
        self.assertIn(exceeded("a/"), refusal(member, "a/more"))

    def fill(self, member):
        member.ctl("quota", "set", "a/", "--keys=2", "--bytes=1MB")
        for key in ("a/1", "a/2", "a/1"):
            User(member).put(key)
        return quotas(member)["a/"]

    def test_only_root_can_change_a_quota_by_any_route(self):
        with Member("--bcrypt-cost=4") as member:
            member.ctl("quota", "set", "a/", "--keys=1")
            self.assertEqual(member.ctl("get", "", "--prefix").stdout, "")
            (role,) = member.ctl("role", "list").stdout.split()
            root = auth_client.enable(member)
            root.call("auth/role/add", name="all")
            root.grant("all", "READWRITE", "\0", "\0")
            root.add_user("ann", "all")
            root.add_user("bob")
            ann = User(member, "ann", "ann")
            for arguments in (["quota", "set", "a/", "--keys=9"], ["quota", "remove", "a/"], ["quota", "list"],
                              ["role", "delete", role], ["role", "add", role.replace("version=", "version=9")]):
                self.assertIn(DENIED, member.ctl("--user=ann:ann", *arguments, check=False).stderr)
            ann.call("kv/deleterange", key=text("\0"), range_end=text("\0"))
            ann.put("a/1")
            self.assertIn(exceeded("a/"), ann.refusal("kv/put", key=text("a/2")))
            self.assertIn(exceeded("a/"), root.refusal("kv/put", key=text("a/2")))
            self.assertEqual(User(member, "bob", "bob").refusal("kv/put", key=text("a/2")), DENIED)
            member.ctl("--user=root:root", "quota", "set", "a/", "--keys=2")
            ann.put("a/2")

    def test_restart_snapshot_and_backup(self):
        with Member() as member:
            url = f"file://{member.root}/backup"
            member.flags.append(f"--backup-url={url}")
            member.restart()
            expected = self.fill(member)
            member.restart()
            self.check_full(member, expected)
            member.ctl("snapshot", "save", str(member.root / "saved.db"))

            def restore_from_backup():
                done = utl("snapshot", "restore", "--from", url, "--revision", "4", "--output", member.root / "backup.db")
                return done.returncode == 0
            wait_until("the backup has the last write", restore_from_backup)
            for name in ("saved.db", "backup.db"):
                restored = Member()
                self.addCleanup(restored.remove)
                done = utl("snapshot", "restore", member.root / name, "--data-dir", restored.data_dir,
                           f"--initial-cluster=default={restored.peer_url}",
                           f"--initial-advertise-peer-urls={restored.peer_url}")
                self.assertEqual(done.returncode, 0, done.stderr)
                self.check_full(restored.start(), expected)

    def test_a_member_learns_quotas_from_the_log_and_from_a_snapshot(self):
        # The leader must not change: a follower keeps its whole log, so it would send no snapshot.
        with Cluster("--snapshot-count=20", "--snapshot-catchup-entries=5", "--election-timeout=10000") as cluster:
            first = cluster.leader()
            replaced, other = cluster.followers()
            other.ctl("quota", "set", "gone/", "--bytes=1")
            self.assertEqual(list(quotas(replaced)), ["gone/"])
            self.assertIn(exceeded("gone/"), refusal(replaced, "gone/1"))
            replaced.stop()
            first.ctl("quota", "remove", "gone/")
            expected = self.fill(first)
            self.check_full(other, expected)
            # A member that was added after the log was compacted can only start from a snapshot.
            cluster.take_out(replaced)

            def write_until_compacted():
                for _ in range(10):
                    refusal(first, "beside")
                return all("compacted Raft logs" in member.log.text() for member in cluster.alive())
            wait_until("the log is compacted", write_until_compacted)
            added = cluster.add().start()
            self.assertTrue(added.log.wait_for("applying snapshot", harness.START_SECONDS_MAX))
            self.assertEqual(list(quotas(added)), ["a/"])
            self.check_full(added, expected)
            cluster.wait_for_equal_hashes()

    def test_ten_thousand_quotas(self):
        with Member() as member:
            for start in range(0, 10000, 500):
                requests = [field(1, field(1, b"t/%d/" % i) + field(3, 1)) for i in range(start, start + 500)]
                self.assertEqual(len(call_at_once(member, "/quotapb.Quota/Set", requests)), 500)
            User(member).put("t/7777/1")
            member.restart()
            self.assertIn(exceeded("t/7777/"), refusal(member, "t/7777/2"))
            self.assertEqual(len(member.ctl("quota", "list").stdout.splitlines()), 10000)
            found = series(member)
            self.assertEqual(found["quotas"], 10000)
            self.assertEqual(len([name for name in found if name.startswith("quota_limit")]), 100)
            self.assertEqual(found['quota_used{prefix="t/7777/",resource="keys"}'], 1)
            self.assertRegex(member.ctl("du").stdout, "(?s)QUOTAS\nt/7777/.*and 9900 more")


if __name__ == "__main__":
    harness.main(only_ours="Prefix quotas")
