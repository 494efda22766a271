#!/usr/bin/env python3
"""A backup that reports itself healthy can be restored, and a restore does no harm. SEED=n chooses another sabotage.

test/unit/backup/scheduler_test.cc runs many more sabotages and the idle case in virtual time.
"""

import json
import os
import random
import re
import shutil
import signal
import tempfile
import unittest
from datetime import datetime, timedelta, timezone
from pathlib import Path

import harness
from harness.backup_load import Writers, backup_lag
from harness.etcdutl import utl
from harness.store_damage import doctor

SEED = int(os.environ.get("SEED", "1"))
KEY_ID_AT = 96  # the offset in a backup file; four zero bytes mean clear text
REPAIR_SECONDS = 120


def metric(member, name):
    page = member.get("/metrics")[2].decode()
    return float(re.search(rf"(?m)^etcd_server_backup_{name} (\S+)", page)[1])


def wait_until_backed_up(*members):
    harness.wait_until("the backup is healthy and complete",
                       lambda: all(backup_lag(member) == 0 and metric(member, "healthy") for member in members), REPAIR_SECONDS)


def revision_of(member):
    return int(member.status()["header"]["revision"])


class BackupCase(unittest.TestCase):
    def setUp(self):
        self.dir = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.dir, ignore_errors=True)
        self.url = f"file://{self.dir}/kept"
        self.flag = f"--backup-url={self.url}"

    def files(self, pattern):
        return sorted((self.dir / "kept").rglob(pattern))

    def restored_hash(self, *arguments):
        file = self.dir / "moment.db"
        file.unlink(missing_ok=True)
        done = utl("snapshot", "restore", "--from", self.url, "--output", file, *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(utl("hashkv", file, "-w", "json").stdout)["hash"]

    def restore_member(self, member, initial_cluster, *arguments):
        """Replaces the member's data directory, and returns what the command printed."""
        shutil.rmtree(member.data_dir, ignore_errors=True)
        done = utl("snapshot", "restore", "--from", self.url, "--data-dir", member.data_dir, f"--name={member.name}",
                   f"--initial-cluster={initial_cluster}", f"--initial-advertise-peer-urls={member.peer_url}", *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout


class Health(BackupCase):
    def test_sabotage_under_load_is_noticed_and_repaired(self):
        print(f"seed {SEED}", flush=True)
        rng = random.Random(SEED)

        def flip_a_bit(path):
            data = bytearray(path.read_bytes())
            data[rng.randrange(len(data))] ^= 1
            path.write_bytes(data)

        def truncate(path):
            path.write_bytes(path.read_bytes()[:rng.randrange(path.stat().st_size)])

        def needed_chunks():
            """Without the last one, which the writer may not have read back yet and would simply write again."""
            copy = self.files("*.base")[-1]
            return [path for path in sorted(copy.parent.glob("*.piece")) if path.stem > copy.stem][:-1]

        with harness.Cluster(self.flag) as cluster:
            wait_until_backed_up(*cluster.members)
            writers = Writers(cluster, count=1)
            self.addCleanup(writers.stop)
            for pick in rng.sample([lambda: self.files("*.base")[-1], lambda: rng.choice(needed_chunks())], 2):
                harness.wait_until("a healthy backup with chunks after its full copy",
                                   lambda: needed_chunks() and all(metric(member, "healthy") for member in cluster.members),
                                   REPAIR_SECONDS)
                victim, newest = pick(), self.files("*.base")[-1]
                rng.choice([Path.unlink, flip_a_bit, truncate])(victim)
                harness.wait_until("a new full copy", lambda newest=newest: any(path > newest for path in self.files("*.base")),
                                   REPAIR_SECONDS)
            writers.stop()
            wait_until_backed_up(*cluster.members)
            self.assertTrue(any("cannot be restored" in member.log.text() for member in cluster.members))
            self.assertEqual(self.restored_hash(), cluster.wait_for_equal_hashes()[0])
            self.assertGreaterEqual(revision_of(cluster.leader()), max(writers.history))

    def test_members_with_different_urls(self):
        cluster = harness.Cluster(harness.STEADY_5S)
        for member in cluster.members:
            member.flags.append(f"--backup-url=file://{self.dir}/{member.name}")
        with cluster:
            cluster.put("a", "1")
            leader = cluster.leader()
            wait_until_backed_up(leader)
            self.url = f"file://{self.dir}/{leader.name}"
            self.assertEqual(self.restored_hash(), leader.hash()[0])
            self.assertIn("another location than the writer's", leader.log.text())
            for follower in cluster.followers():
                def reports_it(follower=follower):
                    status = json.loads(follower.ctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]
                    return "not at this member's --backup-url" in status["backup"].get("error", "")
                harness.wait_until("the follower reports its URL", reports_it)
                self.assertEqual(metric(follower, "healthy"), 0)

    def test_a_follower_writes_while_the_leader_has_no_flag_and_only_it_has_the_key(self):
        key = self.dir / "key"
        key.write_text("5e" * 32 + "\n")
        cluster = harness.Cluster(harness.STEADY_5S)
        plain, keyless, keyed = cluster.members
        keyless.flags.append(self.flag)
        keyed.flags += [self.flag, f"--backup-key-file={key}"]
        with cluster:
            if (leader := cluster.leader()) is not plain:
                leader.ctl("move-leader", cluster.id_of(plain))
            cluster.put("a", "1", at=keyed)
            wait_until_backed_up(keyed)
            self.assertEqual([metric(member, "writer") for member in (keyed, keyless)], [1, 0])
            self.assertEqual(metric(keyless, "healthy"), 0)
            old_id = self.files("*.base")[-1].read_bytes()[KEY_ID_AT:KEY_ID_AT + 4]
            key.write_text("7a" * 32 + "\n" + "5e" * 32 + "\n")
            cluster.put("a", "2", at=keyed)
            wait_until_backed_up(keyed)
            ids = [path.read_bytes()[KEY_ID_AT:KEY_ID_AT + 4] for path in self.files("*.base") + self.files("*.piece")]
            self.assertNotIn(bytes(4), ids)
            self.assertNotEqual(ids[-1], old_id)
            self.assertEqual(self.restored_hash("--backup-key-file", key), keyed.hash()[0])

    def test_a_key_is_added_later(self):
        key = self.dir / "key"
        key.write_text("5e" * 32 + "\n")

        def plain_files():
            return [path for path in self.files("*.base") + self.files("*.piece")
                    if path.read_bytes()[KEY_ID_AT:KEY_ID_AT + 4] == bytes(4)]
        with harness.Member(self.flag) as member:
            finding = ("backup_unencrypted", member.name)
            member.ctl("put", "a", "1")
            wait_until_backed_up(member)
            self.assertNotIn(finding, doctor(member))
            member.flags.append(f"--backup-key-file={key}")
            member.restart()
            harness.wait_until("an encrypted full copy", lambda: set(self.files("*.base")) - set(plain_files()))
            wait_until_backed_up(member)
            harness.wait_until("the warning", lambda: finding in doctor(member))
            self.assertIn(plain_files()[0].parent.name, doctor(member)[finding]["what"])
            done = utl("backup", "prune", self.url, "--keep-days", "0", "--backup-key-file", key)
            self.assertEqual((done.returncode, plain_files()), (0, []), done.stderr)
            member.ctl("put", "a", "2")
            harness.wait_until("the end of the warning", lambda: finding not in doctor(member), REPAIR_SECONDS)
            wait_until_backed_up(member)
            self.assertEqual(self.restored_hash("--backup-key-file", key), member.hash()[0])

    def test_list_and_verify_fail_on_what_cannot_be_restored(self):
        with harness.Member(self.flag) as member:
            for i in range(2):
                member.ctl("put", "a", str(i))
                wait_until_backed_up(member)
            member.ctl("put", "a", "last")
            member.stop()
        self.assertEqual(utl("backup", "verify", self.url).returncode, 0)
        for command in ("list", "verify"):
            done = utl("backup", command, self.url + "-mistyped")
            self.assertEqual((done.returncode, done.stdout), (1, ""))
            self.assertIn("there is no backup", done.stderr)
        for victim, error, rows in ((self.files("*.base")[0], "no full copy", 0), (self.files("*.piece")[-1], "is missing", 1)):
            data = victim.read_bytes()
            victim.unlink()
            verified, listed = utl("backup", "verify", self.url), utl("backup", "list", self.url)
            self.assertEqual((verified.returncode, listed.returncode), (1, 1))
            self.assertIn(error, verified.stdout)
            self.assertEqual(len(listed.stdout.splitlines()), 1 + rows)
            victim.write_bytes(data)

    def test_a_stop_of_all_members_flushes_the_last_put(self):
        with harness.Cluster(self.flag) as cluster:
            for i in range(3):
                cluster.start()
                wait_until_backed_up(cluster.leader())
                cluster.put("warm-up", str(i))  # starts the pause between two chunks
                member = cluster.members[i]
                cluster.put("last", str(i), at=member)
                expected = member.hash()[0]
                for each in cluster.members:
                    each.process.send_signal(signal.SIGTERM)
                for each in cluster.members:
                    each.wait()
                self.assertEqual(self.restored_hash(), expected)


class Restore(BackupCase):
    def test_keys_are_not_reverted_to_a_moment_that_is_not_covered(self):
        with harness.Member(self.flag) as member:
            member.ctl("put", "a", "1")
            wait_until_backed_up(member)
            # A running backup covers the present, in any notation.
            now = datetime.now(timezone(timedelta(hours=5, minutes=30))).strftime("%Y-%m-%dT%H:%M:%S.%f%z")
            for at in (now, "-0.001s"):
                member.ctl("put", "other", "1")  # a heartbeat follows soon after a write
                self.assertIn("changed 0 keys", member.ctl("restore", "--from", self.url, "--at", at, "--prefix", "a").stdout)
            member.stop()
            member.flags.clear()
            member.start()
            member.ctl("put", "a", "2")
            member.ctl("put", "b", "2")
            done = member.ctl("restore", "--from", self.url, "--at", "now", "--prefix", "", check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn("the last covered moment is 2", done.stderr)
            self.assertEqual(member.ctl("get", "a", "c").stdout, "a\n2\nb\n2\n")
            # With the flag again, the backup gets these writes from the log, without marks of when they were applied.
            unbacked = datetime.now(timezone.utc).isoformat()
            member.stop()
            member.flags.append(self.flag)
            member.start()
            wait_until_backed_up(member)
            self.assertEqual(self.restored_hash(), member.hash()[0])
            done = utl("snapshot", "restore", "--from", self.url, "--at", unbacked, "--output", self.dir / "unbacked.db")
            self.assertIn("it is unknown when the writes between", done.stderr)
            # This one reads the writes' own times, unless the restart was slow. In neither case does it revert them.
            member.ctl("restore", "--from", self.url, "--at", unbacked, "--prefix", "", check=False)
            self.assertEqual(member.ctl("get", "a", "c").stdout, "a\n2\nb\n2\n")
            done = member.ctl("restore", "--from", self.url, "--at", "2026-02-31T00:00:00Z", "--prefix", "", check=False)
            self.assertIn("--at is a time like", done.stderr)

    def test_an_idle_time_before_a_restart_stays_restorable(self):
        with harness.Member(self.flag) as member:
            wait_until_backed_up(member)
            member.ctl("put", "a", "1")
            wait_until_backed_up(member)
            idle, expected = datetime.now(timezone.utc).isoformat(), member.hash()[0]
            member.stop()
            self.assertEqual(self.restored_hash("--at", idle), expected)
            member.start()
            member.get("/v3/kv/put", "POST", '{"key": "YQ==", "value": "Mg=="}')
            wait_until_backed_up(member)
            self.assertEqual(self.restored_hash("--at", idle), expected)

    def test_only_members_with_the_same_state_form_a_cluster(self):
        cluster = harness.Cluster()
        self.addCleanup(cluster.__exit__)
        first, second, third = cluster.members
        with harness.Member(self.flag) as source:
            source.ctl("put", "a", "1")
            source.ctl("role", "add", "after-the-last-revision")
            wait_until_backed_up(source)
            printed = self.restore_member(first, cluster.initial())
            source.ctl("put", "a", "2")
            wait_until_backed_up(source)
        self.restore_member(second, cluster.initial(), *printed.split(": ")[1].split())
        self.restore_member(third, cluster.initial())
        for member in cluster.members:
            member.launch()
        for member in (first, second):
            self.assertTrue(member.log.wait_for(harness.READY, harness.START_SECONDS_MAX), member.log.text())
            self.assertEqual(member.ctl("get", "a").stdout, "a\n1\n")
            self.assertEqual(member.ctl("role", "list").stdout, "after-the-last-revision\n")
        self.assertTrue(third.log.wait_for("failed to find remote peer", harness.START_SECONDS_MAX), third.log.text())
        self.assertNotIn(harness.READY, third.log.text())
        # Restored again with the printed flags, it joins.
        third.kill()
        self.restore_member(third, cluster.initial(), *printed.split(": ")[1].split())
        third.start()
        self.assertEqual(third.ctl("get", "a").stdout, "a\n1\n")

    def test_a_second_restore_never_lowers_the_revision(self):
        with harness.Member(self.flag) as member:
            wait_until_backed_up(member)
            for i in range(3):
                member.ctl("put", "a", str(i))
            for revision in (4, 2):
                wait_until_backed_up(member)
                highest = revision_of(member)
                member.stop()
                self.restore_member(member, f"{member.name}={member.peer_url}", "--revision", revision)
                member.start()
                self.assertGreater(revision_of(member), highest)
                self.assertEqual(member.ctl("get", "a").stdout, f"a\n{revision - 2}\n")


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Continuous backup")
