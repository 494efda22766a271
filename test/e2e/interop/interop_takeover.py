#!/usr/bin/env python3
"""Takes over the directories of real etcd 3.4 or 3.5, and hands one back to 3.6 after a crash. OLD_ETCD names the old servers
(Debian 12's etcd-server package has 3.4); ETCD_REFERENCE holds etcd-last-release. EARLIER_RELEASES names servers of this
project's releases 5 and 6."""

import itertools
import json
import os
import random
import subprocess
import unittest
from pathlib import Path

import harness
from harness import wait_until
from harness.etcdutl import utl
from harness.lineages import restore, wipe
from harness.store_damage import contents, put, text, wait_for_line

REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference"))
OLD_SERVERS = os.environ.get("OLD_ETCD", "").split()
EARLIER_RELEASES = os.environ.get("EARLIER_RELEASES", "").split()
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
sequences = harness.cases_of("datadir/database_sequences_test.py")


def v2_tree(member):
    """{path: node} of all v2 keys, without the remaining TTL."""
    def flatten(node):
        below = node.pop("nodes", [])
        node.pop("ttl", None)
        return {node.get("key"): node, **{path: child for one in below for path, child in flatten(one).items()}}
    return flatten(json.loads(member.get("/v2/keys/?recursive=true&quorum=true")[2])["node"])


def write_randomly(member, rng, count):
    for _ in range(count):
        path = "/v2/keys/" + "/".join(rng.choices(["a", "b", "members", "version"], k=rng.randint(1, 3)))
        index = json.loads(member.get(path)[2]).get("node", {}).get("modifiedIndex", 1)
        method, form = rng.choice([
            ("PUT", "value=v"), ("PUT", "value=%C3%A9&ttl=900"), ("PUT", "dir=true&ttl=900"), ("POST", "value=queued"),
            ("PUT", f"value=swapped&prevIndex={index}"), ("PUT", "prevExist=true&dir=true&ttl=800"),
            ("PUT", "prevExist=false&value=new"), ("PUT", "refresh=true&ttl=700"), ("DELETE", "recursive=true"),
            ("DELETE", "dir=true"), ("DELETE", f"prevIndex={index}")])
        member.get(f"{path}?{form}", method)


class ThereAndBack(unittest.TestCase):
    def test_without_migrate_after_a_stop_and_after_a_kill(self):
        for go in (REFERENCE / "etcd", REFERENCE / "etcd-last-release"):
            with self.subTest(go.name), harness.Cluster(programs=[go] * 3) as cluster:
                member, keys = cluster.members[0], []

                def run(program, *flags):
                    member.program, member.flags = program, [f"--initial-cluster={cluster.initial()}", *flags]
                    member.start()
                    self.assertEqual(member.ctl("get", "k", "--prefix", "--keys-only").stdout.split(), keys)
                    for _ in range(3):
                        keys.append(f"k{len(keys):02}")
                        cluster.put(keys[-1], "v", at=member)
                member.stop()
                for _ in range(2):
                    run(go, "--snapshot-count=2")  # Go cannot rebuild its database from such a log.
                    member.stop()
                    run(harness.SERVER)
                    member.stop()
                run(harness.SERVER)
                member.kill()
                run(go)  # It applies the log to the database file.
                member.stop()
                run(harness.SERVER, "--snapshot-count=2")
                wait_for_line(member, "saved snapshot")
                member.kill()
                run(go)
                cluster.wait_for_equal_hashes()


class Sequences(sequences.Sequences):
    first_program = REFERENCE / "etcd"

    def sequences(self):
        with_archive = itertools.product(sequences.RUNS, ["archive"], sequences.RUNS, ["put back", "put back the log"])
        # Go's database has no checksums, so nothing shows a changed value that the log does not hold either.
        undetectable = {("restore", "alter the file")}
        impossible = {("damage the store", "Go runs between two migrations")}  # `migrate` refuses a damaged store
        short = itertools.product(sequences.RUNS, sequences.STEPS, sequences.STEPS)
        return [*(steps for steps in short if steps[1:] not in undetectable | impossible), *with_archive]

    def stop_as_go(self, member):
        wait_for_line(member, "notifying init daemon")  # Until then, a signal ends Go etcd without a commit.
        member.stop()

    def alter_file(self, database):
        """Go's tools commit a transaction when they open the file."""
        subprocess.run([REFERENCE / "etcdutl", "hashkv", database], capture_output=True, check=False)
        super().alter_file(database)


@unittest.skipUnless(EARLIER_RELEASES, "EARLIER_RELEASES names no program")
class Upgrades(Sequences):
    """Stores without a record of their last request. After a change of the file, a start may refuse."""

    def test_the_member_serves_the_right_data_or_refuses_damage(self):
        with harness.Member(program=self.first_program) as member:
            original = self.make_original(member)
            foreign = self.make_foreign(member, 2) / "member/snap/db"
            for program, run, step in itertools.product(EARLIER_RELEASES, sequences.RUNS, sequences.STEPS):
                with self.subTest((program, run, step)):
                    member.kill()
                    story = sequences.Story(self, member, original, foreign)
                    story.take(run, program)
                    story.take(step)
                    story.take("stop")


class AfterGo(unittest.TestCase):
    def test_v2_keys_that_go_etcd_has_added_to_the_log_need_the_flag(self):
        go = REFERENCE / "etcd-3.5.37"
        with harness.Member(program=go) as member:
            wait_until("a cluster version", lambda: b"not_decided" not in member.get("/version")[2])
            member.stop()
            member.program, member.flags = harness.SERVER, ["--hold-cluster-version"]
            self.assertTrue(put(member.start(), b"key", b"value"))
            member.stop()
            member.program, member.flags = go, ["--enable-v2"]
            self.assertEqual(member.start().get("/v2/keys/old", "PUT", "value=v2", FORM)[0], 201)
            member.stop()
            member.program, member.flags = harness.SERVER, []
            self.assertEqual(member.launch().wait(), 1)
            self.assertIn("start with --enable-v2", member.log.text())
            member.flags = ["--enable-v2"]
            self.assertEqual(v2_tree(member.start())["/old"]["value"], "v2")
            self.assertEqual(contents(member), {b"key": b"value"})

    def there_and_back(self, go, on_go, ctl_flags=()):
        """Returns what Go etcd served last, and what this program serves after it."""
        def state():
            served = json.loads(member.ctl(*ctl_flags, "get", "", "--prefix", "-w", "json").stdout)
            return served["header"]["revision"], served["kvs"]
        with harness.Member(program=go) as member:
            wait_until("a cluster version", lambda: b"not_decided" not in member.get("/version")[2])
            member.stop()
            member.program, member.flags = harness.SERVER, ["--hold-cluster-version"]
            self.assertTrue(put(member.start(), b"key", b"first") and put(member, b"key", b"second"))
            member.stop()
            member.program, member.flags = go, []
            on_go(member.start())
            before = state()
            member.stop()
            member.program, member.flags = harness.SERVER, ["--hold-cluster-version"]
            member.start()
            return before, state()

    def test_a_transaction_that_go_etcd_has_refused_stays_without_effect(self):
        def on_go(member):
            member.ctl("compact", "3")
            operations = [{"requestPut": {"key": text(b"refused")}}, {"requestRange": {"key": text(b"key"), "revision": -1}}]
            self.assertFalse(sequences.post(member, "/v3/kv/txn", success=operations))
        self.assertEqual(*self.there_and_back(REFERENCE / "etcd-last-release", on_go))

    def test_a_put_that_go_etcd_has_acknowledged_stays(self):
        def on_go(member):
            for command in ("user add root:secret", "user grant-role root root", "user add writer:secret", "role add writer",
                            "role grant-permission writer write key", "user grant-role writer writer", "auth enable"):
                member.ctl(*command.split())
            login = member.get("/v3/auth/authenticate", "POST", json.dumps({"name": "writer", "password": "secret"}))
            operations = [{"requestPut": {"key": text(b"key"), "value": text(b"third"), "prevKv": True}}]
            headers = {"Authorization": json.loads(login[2])["token"]}
            self.assertEqual(member.get("/v3/kv/txn", "POST", json.dumps({"success": operations}), headers)[0], 200)
        self.assertEqual(*self.there_and_back(REFERENCE / "etcd-3.6.8", on_go, ["--user=root:secret"]))


class HeldVersion(unittest.TestCase):
    def there_and_back(self, go, has_v2_key):
        flags = ["--snapshot-count=10"] + ["--enable-v2"] * has_v2_key
        with harness.Member(*flags, program=go) as member:
            wait_until("a cluster version", lambda: b"not_decided" not in member.get("/version")[2])
            is_3_4 = b'"etcdserver":"3.4' in member.get("/version")[2]
            data = {b"old": b"value"}
            self.assertTrue(put(member, b"old", b"value"))
            if has_v2_key:
                member.get("/v2/keys/old", "PUT", "value=v2", FORM)
            member.stop()
            member.program, member.environment = harness.SERVER, {"ETCD_HOLD_CLUSTER_VERSION": "true"}
            if is_3_4 or has_v2_key:
                self.assertEqual(member.launch().wait(), 1)
                self.assertIn("cannot keep the way back", member.log.text())
            else:
                member.start()
                for number in range(30):
                    data[b"new%d" % number] = b"value"
                    self.assertTrue(put(member, b"new%d" % number, b"value"))
                wait_for_line(member, "saved snapshot to disk")
                member.stop()
            member.program = go
            self.assertEqual(contents(member.start()), data)
            if has_v2_key:
                self.assertEqual(v2_tree(member)["/old"]["value"], "v2")

    def test_go_etcd_has_all_data_after_a_snapshot_of_the_log_or_a_refusal(self):
        with_v2 = [REFERENCE / "etcd-3.5.16", REFERENCE / "etcd-3.5.37", *OLD_SERVERS]
        for go in [REFERENCE / "etcd", REFERENCE / "etcd-last-release", *with_v2]:
            for has_v2_key in {False, go in with_v2}:
                with self.subTest(go=go, has_v2_key=has_v2_key):
                    self.there_and_back(go, has_v2_key)


@unittest.skipUnless(OLD_SERVERS, "OLD_ETCD is not set")
class OldServers(unittest.TestCase):
    def test_all_members_take_over_the_same_v2_keys(self):
        for server in OLD_SERVERS:
            cluster = harness.Cluster("--enable-v2", programs=[server] * 3)
            cluster.members[0].flags.append("--snapshot-count=40")  # the others have everything in their logs
            with self.subTest(server), cluster:
                rng, (first, second, lagging) = random.Random(1), cluster.members
                write_randomly(first, rng, 100)
                cluster.put("v3", "moves the consistent index")
                lagging.stop()
                cluster.put("v3", "without one member", at=first)
                second.stop()
                second.start()  # publishes itself again, which consumes an index
                cluster.put("v3", "again", at=first)
                write_randomly(first, rng, 100)
                first.get("/v2/keys/_hidden", "PUT", "value=h", FORM)
                expected, index = v2_tree(first), int(first.get("/v2/keys/")[1]["X-Etcd-Index"])
                first.kill()
                second.stop()
                for member in cluster.members:
                    member.program = harness.SERVER
                cluster.start()
                for member in cluster.members:
                    self.assertEqual(v2_tree(member), expected)
                    self.assertEqual(member.get("/v2/keys/_hidden")[0], 200)
                created = json.loads(lagging.get("/v2/keys/after", "PUT", "value=x", FORM)[2])["node"]
                self.assertEqual(created["modifiedIndex"], index + 1)
                newcomer = cluster.add()
                newcomer.start()
                second.get("/v2/keys/queue", "POST", "value=x", FORM)
                for member in cluster.members:
                    self.assertEqual(v2_tree(member), v2_tree(second))

    def test_a_restored_snapshot_is_held_or_refused(self):
        for server in OLD_SERVERS:
            with self.subTest(server), harness.Member(program=server) as member:
                wait_until("a cluster version", lambda: b"not_decided" not in member.get("/version")[2])
                self.assertTrue(put(member, b"old", b"value"))
                is_3_4 = b'"etcdserver":"3.4' in member.get("/version")[2]
                member.ctl("snapshot", "save", member.root / "saved.db")
                wipe(member)
                restore(member, member.root / "saved.db")
                member.program, member.environment = harness.SERVER, {"ETCD_HOLD_CLUSTER_VERSION": "true"}
                self.assertEqual(not member.launch().log.wait_for(harness.READY, harness.START_SECONDS_MAX), is_3_4)
                member.stop()
                member.program = server
                self.assertEqual(contents(member.start()), {b"old": b"value"})

    def test_a_health_check_as_the_last_request(self):
        for server in OLD_SERVERS:
            with self.subTest(server), harness.Member(program=server) as member:
                member.ctl("put", "k", "v")
                member.get("/health")
                member.stop()
                member.program = harness.SERVER
                self.assertEqual(member.start().ctl("get", "k", "--print-value-only").stdout, "v\n")

    def test_v2_authentication_is_not_dropped(self):
        as_json = {"Content-Type": "application/json"}
        for server in OLD_SERVERS:
            with self.subTest(server), harness.Member("--enable-v2", program=server) as member:
                member.get("/v2/keys/secret", "PUT", "value=x", FORM)
                member.get("/v2/auth/users/root", "PUT", '{"user":"root","password":"p"}', as_json)
                self.assertEqual(member.get("/v2/auth/enable", "PUT")[0], 200)
                member.stop()
                member.program = harness.SERVER
                self.assertEqual(member.launch().wait(), 1)
                self.assertIn("v2 authentication is enabled", member.log.text())


class Downgrade(unittest.TestCase):
    def test_the_steps_work_after_a_crash_right_after_the_command(self):
        with harness.Member() as member:
            member.ctl("put", "k", "v")
            wait_until("a downgrade", lambda: member.ctl("downgrade", "enable", "3.6", check=False).returncode == 0)
            member.kill()
            migrated = utl("migrate", "--data-dir", member.data_dir, "--target-version", "3.6")
            if migrated.returncode != 0:
                self.assertIn("start the member again", migrated.stderr)
                member.start()
                wait_until("version 3.6", lambda: json.loads(member.get("/version")[2])["etcdcluster"] == "3.6.0")
                member.stop()
            member.program = REFERENCE / "etcd-last-release"
            self.assertEqual(member.start().ctl("get", "k", "--print-value-only").stdout, "v\n")

    def test_3_6_starts_after_a_crash_and_migrate(self):
        with harness.Member() as member:
            member.ctl("put", "k", "v")
            wait_until("a downgrade", lambda: member.ctl("downgrade", "enable", "3.6", check=False).returncode == 0)
            self.assertTrue(member.log.wait_for("saved snapshot to disk", harness.START_SECONDS_MAX))
            member.kill()
            member.program = REFERENCE / "etcd-last-release"
            self.assertEqual(utl("migrate", "--data-dir", member.data_dir, "--target-version", "3.6").returncode, 0)
            self.assertEqual(member.start().ctl("get", "k", "--print-value-only").stdout, "v\n")


if __name__ == "__main__":
    harness.main()
