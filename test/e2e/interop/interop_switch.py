#!/usr/bin/env python3
"""The procedure of man/migration.md with real etcd 3.5 to 3.7: each member is switched in place to ours and back while
clients write. Either the switch is refused beforehand, or no request fails, no write is lost and all hashes are equal."""

import os
import re
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

import harness
from harness import auth_client, certificates, store_damage, wait_until
from harness.auth_client import User, text
from harness.disguise import cluster_versions
from harness.retrying_client import RetryingClient

REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference"))
HOLD = {"ETCD_HOLD_CLUSTER_VERSION": "true"}  # Go etcd ignores the variable
FAST_BCRYPT = "--bcrypt-cost=4"
DIVERGED = "this member's data differs from the majority"


def go_etcd(release):
    return REFERENCE / {"3.6.18": "etcd-last-release", "3.7.5": "etcd"}.get(release, f"etcd-{release}")


def switch(member, program):
    member.stop()
    member.program, member.environment = program, HOLD
    return member.start()


def fill(member, *flags):
    """More entries than etcd keeps for a follower, which no flag of 3.5 changes."""
    trust = member.credentials.ctl_flags if member.credentials else []
    subprocess.run([harness.BIN / "benchmark", "put", f"--endpoints={member.client_url}", "--total=6500", "--clients=100",
                    "--key-space-size=500", *trust, *flags], check=True, capture_output=True)


def tls_options(folder):
    """Flags and options of a cluster whose two ports have different authorities. A trusted CA requires client certificates."""
    flags = []
    for kind in ("peer-", ""):
        (Path(folder) / f"{kind}files").mkdir()
        authority = certificates.Authority(Path(folder) / f"{kind}files")
        pair = authority.sign("member", "member", "DNS:localhost,IP:127.0.0.1")
        flags += [f"--{kind}cert-file={pair[0]}", f"--{kind}key-file={pair[1]}", f"--{kind}trusted-ca-file={authority.file}"]
    credentials = harness.Credentials(authority.file, authority.sign("client", "client", usage="clientAuth"))
    return flags, {"peer_scheme": "https", "credentials": credentials}


class Writer(threading.Thread):
    """Puts keys and reads each back, through any member that answers."""

    def __init__(self, number, cluster, user):
        super().__init__(daemon=True)
        self.number, self.over = number, threading.Event()
        self.client = RetryingClient(lambda: [member.client_url for member in list(cluster.members)], first=number,
                                     credentials=cluster.credentials, user=user)
        self.acknowledged, self.misread = set(), []

    def run(self):
        while not self.over.is_set():
            key = text(f"load/{self.number}/{len(self.acknowledged)}")
            if self.client.ask("/v3/kv/put", {"key": key, "value": key}) is None:
                continue
            self.acknowledged.add(key)
            read = self.client.ask("/v3/kv/range", {"key": key})
            if read is not None and [pair["value"] for pair in read.get("kvs", [])] != [key]:
                self.misread.append(key)
        self.client.close()


class ThereAndBack(unittest.TestCase):
    def there_and_back(self, release, auth=False, flags=(), options=None):
        old, version = go_etcd(release), release[:3] + ".0"
        user = ("root", "root") if auth else ()
        with harness.Cluster(FAST_BCRYPT, "--snapshot-count=200", *flags, programs=[old] * 3, **(options or {})) as cluster:
            wait_until("a cluster version", lambda: cluster_versions(cluster) == {version})
            if auth:
                auth_client.enable(cluster.members[0])
            writers = [Writer(number, cluster, user) for number in range(3)]

            def let_them_write():
                count = sum(len(writer.acknowledged) for writer in writers)
                wait_until("more writes", lambda: sum(len(writer.acknowledged) for writer in writers) > count + 250, 120)

            for writer in writers:
                writer.start()
            try:
                trial = cluster.members[0]
                for member, program in [(trial, harness.SERVER), (trial, old)] + [(m, harness.SERVER) for m in cluster.members]:
                    let_them_write()
                    self.check_log(member)
                    switch(member, program)
                    listed = User(member, *user).call("cluster/member/list")["members"]  # 3.5.16 stores no client URLs
                    self.assertEqual(sorted(url for one in listed for url in one.get("clientURLs", [])),
                                     sorted(one.client_url for one in cluster.members))
                let_them_write()
                self.assertEqual(cluster_versions(cluster), {version})
                self.kill_and_migrate(cluster.members[1], old, release[:3])
                for member in (cluster.members[0], cluster.members[2]):
                    let_them_write()
                    self.check_log(member)
                    switch(member, old)
                let_them_write()
            finally:
                for writer in writers:
                    writer.over.set()
                for writer in writers:
                    writer.join()
            self.assertEqual([(writer.client.failed, writer.misread) for writer in writers], [(0, [])] * len(writers))
            acknowledged, hashes = set().union(*(writer.acknowledged for writer in writers)), set()
            for member in cluster.members:
                root = User(member, *user)
                pairs = root.call("kv/range", key=text("load/"), range_end=text("load0"), keys_only=True)["kvs"]
                self.assertEqual({pair["key"] for pair in pairs}, acknowledged)
                hashes.add(root.call("maintenance/hashkv")["hash"])
            self.assertEqual(len(hashes), 1)
            print(f"{release}: {len(acknowledged)} keys, slowest request {max(w.client.longest for w in writers):.1f} s")

    def check_log(self, member):
        if member.program == harness.SERVER:
            self.assertEqual([line for line in member.log_objects() if "data differs" in line["msg"]], [])

    def kill_and_migrate(self, member, old, version):
        """What Go etcd does without `migrate` depends on the age of the export; interop_takeover.py tests that."""
        store_damage.wait_for_line(member, "saved snapshot to disk")
        member.kill()
        member.program = old
        subprocess.run([harness.BIN / "etcdutl", "migrate", f"--data-dir={member.data_dir}", f"--target-version={version}"],
                       check=True, capture_output=True)
        member.start()

    def refused_with_auth(self, release, upgrade_to):
        with harness.Cluster(FAST_BCRYPT, programs=[go_etcd(release)] * 3) as cluster:
            newcomer = cluster.add(learner=True)
            auth_client.enable(cluster.members[0]).put("key")
            member = cluster.members[0]
            member.stop()
            member.program = harness.SERVER
            for refused in (member, newcomer):
                self.assertEqual(refused.launch().wait(), 1)
                self.assertRegex(refused.log.lines[-1], f"runs etcd {release}, .* upgrade it to {upgrade_to} or later")
            self.assertEqual(User(switch(member, go_etcd(release)), "root", "root").get("key"), "v")

    def test_3_5_16(self):
        self.there_and_back("3.5.16")

    def test_3_5_16_with_auth(self):
        self.refused_with_auth("3.5.16", "3.5.30")

    def test_3_5_37(self):
        self.there_and_back("3.5.37")

    def test_3_5_37_with_auth(self):
        self.there_and_back("3.5.37", auth=True)

    def test_3_5_37_with_auth_and_tls(self):
        with tempfile.TemporaryDirectory(prefix="etcd-tls-") as folder:
            self.there_and_back("3.5.37", True, *tls_options(folder))

    def test_3_6_8(self):
        self.there_and_back("3.6.8")

    def test_3_6_8_with_auth(self):
        self.refused_with_auth("3.6.8", "3.6.11")

    def test_3_6_18(self):
        self.there_and_back("3.6.18")

    def test_3_6_18_with_auth(self):
        self.there_and_back("3.6.18", auth=True)

    def test_3_7_5(self):
        self.there_and_back("3.7.5")


class Beside35(unittest.TestCase):
    def lead(self, cluster, member):
        wait_until("a new leader", lambda: cluster.leader() is member
                   or cluster.ctl("move-leader", cluster.id_of(member), check=False).returncode == 0)

    def test_snapshots_and_membership_changes_in_both_directions(self):
        old = go_etcd("3.5.16")
        with harness.Cluster("--snapshot-count=500", programs=[old]) as cluster:
            for program in (harness.SERVER, old):
                leader = cluster.members[-1]
                self.lead(cluster, leader)
                fill(leader)
                if leader.program == harness.SERVER:
                    switch(leader, harness.SERVER)  # A restart drops the entries that are kept in memory.
                    self.lead(cluster, leader)
                newcomer = cluster.add(learner=True, program=program, ask=leader).start()
                store_damage.wait_for_line(newcomer, "applied snapshot")
                number = cluster.id_of(newcomer)
                wait_until("a promotion", lambda: leader.ctl("member", "promote", number, check=False).returncode == 0)
                cluster.put("through", newcomer.name, at=newcomer)
                self.assertIn(leader.client_url, newcomer.ctl("member", "list").stdout)
                cluster.wait_for_equal_hashes()
            # 3.5.16 leaves a promoted member a learner in its database.
            for member, program in zip(cluster.members, (harness.SERVER, old, harness.SERVER)):
                cluster.put("through", member.name, at=switch(member, program))
                self.assertNotIn("true", member.ctl("member", "list").stdout)
            cluster.take_out(cluster.members[1])
            cluster.put("through", "the rest")
            cluster.wait_for_equal_hashes()

    def test_the_version_rises_when_it_is_released(self):
        with harness.Member(program=go_etcd("3.5.37")) as member:
            member.ctl("put", "key", "value")
            self.assertIn(b'"etcdcluster":"3.5.0"', switch(member, harness.SERVER).get("/version")[2])
            member.stop()
            member.environment = {}
            member.start()
            wait_until("version 3.7", lambda: b'"etcdcluster":"3.7.0"' in member.get("/version")[2])


class Divergence(unittest.TestCase):
    def test_the_brief_log_shows_the_first_match(self):
        with harness.Cluster(programs=[go_etcd("3.6.18")] * 3) as cluster:
            ours = cluster.members[0]
            cluster.put("first", "value")
            ours.flags.append("--log-format=brief")
            switch(ours, harness.SERVER)
            store_damage.wait_for_line(ours, "the stored data matches that of a Go member")

    def diverge(self, release, flags=(), options=None):
        """Authentication is enabled through a Go member, which then applies a transaction that ours refuses."""
        with harness.Cluster(FAST_BCRYPT, "--snapshot-count=500", *flags, programs=[go_etcd(release)] * 3,
                             **(options or {})) as cluster:
            ours, other, _ = cluster.members
            cluster.put("first", "value")
            switch(ours, harness.SERVER)
            store_damage.wait_for_line(ours, "the stored data matches that of a Go member")
            root = auth_client.enable(other)
            self.assertIn("upgrade it to", store_damage.wait_for_line(ours, "a member runs an incompatible release"))
            root.call("auth/role/add", name="writer")
            root.grant("writer", "WRITE", "key")
            root.add_user("writer", "writer")
            put = {"key": text("key"), "value": text("v"), "prev_kv": True}
            User(other, "writer", "writer").call("kv/txn", success=[{"request_put": put}])
            store_damage.wait_for_line(ours, DIVERGED)
            self.assertNotIn("comparing only hashes", ours.log.text())
            store_damage.wait_for_line(ours, "keeping the store, which may be the only copy")  # Go members have no lineage.
            self.assertEqual(store_damage.set_aside(ours), [])
            self.assertEqual(User(other, "root", "root").get("key"), "v")

    def test_beside_3_6_8(self):
        self.diverge("3.6.8")

    def test_beside_3_5_16_with_tls(self):
        with tempfile.TemporaryDirectory(prefix="etcd-tls-") as folder:
            self.diverge("3.5.16", *tls_options(folder))


class ClientUrls(unittest.TestCase):
    def test_a_takeover_from_3_5_16_keeps_the_client_urls_of_the_others(self):
        for snapshot_count in (100000, 2):  # in the log, or in the .snap file
            with harness.Cluster(f"--snapshot-count={snapshot_count}", programs=[go_etcd("3.5.16")] * 3) as cluster:
                for number in range(5):
                    cluster.put("key", str(number))
                cluster.wait_for_equal_hashes()
                listed = switch(cluster.members[0], harness.SERVER).ctl("member", "list").stdout
                for member in cluster.members:
                    self.assertIn(member.client_url, listed)

    def test_a_rehearsal_of_3_5_16_has_commands_for_each_member(self):
        with harness.Member(program=go_etcd("3.5.16")) as member:
            wait_until("version 3.5", lambda: b'"3.5.0"' in member.get("/version")[2])
            for name in ("first.db", "later.db"):
                member.ctl("put", "key", name)
                member.ctl("snapshot", "save", str(member.root / name))
            done = subprocess.run([harness.BIN / "etcdutl", "rehearse", "first.db", "later.db", "data", "--release=3.5.16",
                                   "--", "etcd", "--name=m1"],
                                  cwd=member.root, capture_output=True, text=True, check=True)
            self.assertIn("--target-version 3.5", done.stdout)


class Flags(unittest.TestCase):
    def flags_of(self, program):
        shown = subprocess.run([program, "--help"], capture_output=True, text=True)
        return set(re.findall(r"^\s+(?:etcd )?(--[a-z0-9-]+)", shown.stdout + shown.stderr, re.MULTILINE))

    def refuses(self, program, flag):
        done = subprocess.run([program, f"{flag}=1", "--version"], capture_output=True, text=True)
        return "flag provided but not defined" in done.stderr

    def test_the_flags_of_3_5_and_3_6_are_accepted(self):
        for old in (go_etcd("3.5.37"), go_etcd("3.6.18")):
            flags = [flag for flag in self.flags_of(old) if not self.refuses(old, flag)]
            self.assertGreater(len(flags), 80)
            self.assertEqual([flag for flag in flags if self.refuses(harness.SERVER, flag)], [])

    def test_the_manual_lists_the_flags_that_go_etcd_refuses(self):
        section = (harness.TOP / "man/migration.md").read_text().split("### Flags that Go etcd refuses")[1].split("\n#")[0]
        refused = {flag for flag in self.flags_of(harness.SERVER) if self.refuses(REFERENCE / "etcd", flag)}
        self.assertEqual(set(re.findall(r"`(--[a-z0-9-]+)`", section)), refused)


if __name__ == "__main__":
    harness.main()
