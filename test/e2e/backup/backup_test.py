#!/usr/bin/env python3
"""Continuous backup: kill -9 of the leader under load, then the cluster as it was at random revisions and times."""

import fcntl
import json
import os
import random
import re
import resource
import shutil
import signal
import tempfile
import time
import unittest
from datetime import datetime, timezone
from pathlib import Path

import harness
from harness.backup_load import SEED, Writers, backup_lag
from harness.etcdutl import utl

KILLS = int(os.environ.get("KILLS", "1"))
RESTORES = max(4, KILLS // 5)
SLACK_SECONDS = 1.5 * harness.PATIENCE  # time tolerance on a busy machine
PRECISION_SECONDS = 0.1  # of --at


class AnyStorage(unittest.TestCase):
    """Checks that apply to every kind of backup storage."""
    url, environment = None, None
    exact_times = True

    def setUp(self):
        self.dir = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.dir, ignore_errors=True)
        self.url = f"file://{self.dir}/kept"

    def utl(self, *arguments):
        return utl(*arguments, environment=self.environment)

    def restore(self, *arguments, code=0):
        """The snapshot file for a point in time."""
        file = self.dir / "moment.db"
        file.unlink(missing_ok=True)
        done = self.utl("snapshot", "restore", "--from", self.url, "--output", file, *arguments)
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertEqual(sorted(path.name for path in self.dir.glob("moment*")), ["moment.db"] if code == 0 else [])
        return file if code == 0 else done.stderr

    def check_revision(self, member, revision):
        """The restored history is that of the cluster: every version of every key up to this revision."""
        hashed = json.loads(utl("hashkv", self.restore("--revision", revision), "-w", "json").stdout)
        self.assertEqual((hashed["hash"], hashed["hashRevision"]), (member.hash(revision)[0], revision))

    def check_time(self, member, writers, at):
        """A restore yields the state at that time, except for the last moments before it."""
        text = datetime.fromtimestamp(at, timezone.utc).isoformat()
        if not self.exact_times:
            tried = self.utl("snapshot", "restore", "--from", self.url, "--at", text, "--output", self.dir / f"{at}.db")
            if "it is unknown when the writes between" in tried.stderr:
                return
        hashed = json.loads(utl("hashkv", self.restore("--at", text), "-w", "json").stdout)
        revision = hashed["hashRevision"]
        self.assertEqual(hashed["hash"], member.hash(revision)[0])
        if self.exact_times:
            earlier = [seen for when, _, seen in writers.times if when < at - SLACK_SECONDS]
            self.assertGreaterEqual(revision, max(earlier, default=0))
        later = [seen for _, sent, seen in writers.times if sent > at + PRECISION_SECONDS]
        self.assertLess(revision, min(later, default=revision + 1))

    def check_kills(self, faults):
        """Kills the leader repeatedly under load, cycling through `faults`; afterwards any point in time must be
        restorable."""
        print(f"seed {SEED}, {KILLS} kills", flush=True)
        rng = random.Random(SEED)
        cluster = harness.Cluster(f"--backup-url={self.url}")
        for member in cluster.members:
            member.environment = self.environment or {}
        with cluster:
            # What is older than the first full copy cannot be restored.
            harness.wait_until("the backup has begun", lambda: backup_lag(cluster.leader()) == 0)
            writers = Writers(cluster)
            self.addCleanup(writers.stop)
            for i in range(KILLS):
                writers.wait_for_more(300)
                leader = cluster.leader()
                leader.kill()
                faults[i % len(faults)]()
                writers.wait_for_more(300)
                leader.start()
            writers.stop()
            harness.wait_until("the newest write is in the backup", lambda: backup_lag(cluster.leader()) == 0, 60)
            verified = self.utl("backup", "verify", self.url)
            self.assertEqual(verified.returncode, 0, verified.stdout + verified.stderr)
            listed = self.utl("backup", "list", self.url).stdout.splitlines()
            self.assertEqual(len(listed), 2, listed)  # the header, and one range without a gap
            newest = max(writers.history)
            for revision in [newest, *rng.sample(sorted(writers.history), RESTORES)]:
                with self.subTest(seed=SEED, revision=revision):
                    self.check_revision(cluster.leader(), revision)
                    key, value = writers.history[revision]
                    seen = cluster.ctl("get", key, f"--rev={revision}", "--print-value-only").stdout
                    self.assertEqual(seen, value + "\n")
            first, last = writers.times[0][0] + SLACK_SECONDS, writers.times[-1][0]
            for _ in range(RESTORES // 2):
                at = rng.uniform(first, last)
                with self.subTest(seed=SEED, at=at):
                    self.check_time(cluster.leader(), writers, at)
            self.assertIn("it ends at revision", self.restore("--revision", newest + 1000, code=1))


class Backup(AnyStorage):
    def test_any_point_in_time_can_be_restored_after_leader_kills(self):
        self.check_kills([lambda: None])

    def test_a_member_is_restored_to_a_point_in_time(self):
        with harness.Member(f"--backup-url={self.url}", "--backup-keep=1h") as member:
            member.ctl("put", "a", "1")
            lease = member.ctl("lease", "grant", "600").stdout.split()[1]
            member.ctl("put", "leased", "x", f"--lease={lease}")
            member.get("/v3/auth/user/add", "POST", '{"name": "ann", "password": "pw"}')
            revision = json.loads(member.ctl("get", "a", "-w", "json").stdout)["header"]["revision"]
            harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
            at = datetime.now(timezone.utc).isoformat()
            member.ctl("del", "a")
            member.get("/v3/auth/user/delete", "POST", '{"name": "ann"}')
            member.ctl("lease", "revoke", lease)
            member.stop()  # flushes the backup
            done = utl("snapshot", "restore", "--from", self.url, "--at", at, "--data-dir", self.dir / "data",
                       f"--initial-cluster={member.name}={member.peer_url}", f"--name={member.name}",
                       f"--initial-advertise-peer-urls={member.peer_url}")
            self.assertEqual(done.returncode, 0, done.stderr)
            hashed_then = json.loads(utl("hashkv", self.restore("--revision", revision), "-w", "json").stdout)["hash"]
            hashed = json.loads(utl("hashkv", self.restore(), "-w", "json").stdout)
            self.assertEqual(hashed["hashRevision"], revision + 2)
            member.data_dir = self.dir / "data"
            member.start()
            self.assertEqual(member.ctl("get", "", "--prefix", "--print-value-only").stdout, "1\nx\n")
            self.assertEqual(json.loads(member.get("/v3/auth/user/list", "POST", "{}")[2])["users"], ["ann"])
            self.assertIn(lease, member.ctl("lease", "list").stdout)
            # Clients that saw newer revisions must not see them again.
            self.assertGreater(json.loads(member.ctl("get", "a", "-w", "json").stdout)["header"]["revision"], 1_000_000_000)
            # It has the id of the old one, and its backup continues at the same URL.
            self.assertTrue(member.log.wait_for("of another history", 20))
            member.ctl("put", "b", "2")
            harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
            for moment in ((), ("--revision", revision)):
                restored = json.loads(utl("hashkv", self.restore(*moment), "-w", "json").stdout)
                self.assertEqual(restored["hash"], member.hash()[0] if not moment else hashed_then)

    def test_a_follower_writes_the_full_copies_and_every_member_reports(self):
        with harness.Cluster(f"--backup-url={self.url}", harness.STEADY_5S) as cluster:
            leader = cluster.leader()
            harness.wait_until("it is in the backup", lambda: backup_lag(leader) == 0)
            wrote = harness.wait_until("the log line of the copy", lambda: [
                member for member in cluster.members if "wrote a full copy of the backup" in member.log.text()])
            self.assertEqual(len(wrote), 1)
            self.assertIsNot(wrote[0], leader)
            # A cluster that began without its last member raises its version later, and that write makes the backup lag.
            harness.wait_until("the cluster version", lambda: json.loads(leader.get("/version")[2])["etcdcluster"] == "3.7.0")
            harness.wait_until("it is in the backup", lambda: backup_lag(leader) == 0)
            reports = {status["Endpoint"]: status["Status"].get("backup")
                       for status in json.loads(cluster.ctl("endpoint", "status", "-w", "json").stdout)}
            self.assertEqual([url for url, backup in reports.items() if backup],
                             [member.client_url for member in cluster.members])
            self.assertEqual(reports[leader.client_url]["behindMs"], 0)
            self.assertIn("BACKUP BEHIND", cluster.ctl("endpoint", "status", "-w", "table").stdout)
            self.assertIn('"BackupBehindMs" : 0', leader.ctl("endpoint", "status", "-w", "fields").stdout)

    def test_keys_are_restored_into_a_running_cluster(self):
        with harness.Member(f"--backup-url={self.url}") as member:
            for key, value in (("/app/a", "1"), ("/app/b", "2"), ("/app/c", "3"), ("/other", "x")):
                member.ctl("put", key, value)
            harness.wait_until("the backup has begun", lambda: backup_lag(member) == 0)
            revision = json.loads(member.ctl("get", "a", "-w", "json").stdout)["header"]["revision"]
            lease = member.ctl("lease", "grant", "600").stdout.split()[1]
            member.ctl("put", "/app/session", "mine", f"--lease={lease}")
            member.ctl("put", "/app/a", "changed")
            member.ctl("put", "/app/new", "n")
            member.ctl("put", "/other", "y")
            member.ctl("del", "/app/b")
            before = member.ctl("get", "", "--prefix").stdout
            harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)

            def restore(*arguments, prefix="/app/", check=True):
                return member.ctl("restore", "--from", self.url, "--revision", str(revision), "--prefix", prefix, *arguments,
                                  check=check)
            shown = restore("--dry-run").stdout
            self.assertEqual([line for line in shown.splitlines() if not line.startswith(" ")][:-1],
                             ["~ /app/a", "+ /app/b", "- /app/new"])
            self.assertIn("would change 3 keys", shown)
            self.assertIn("1 are the same, 1 with a lease left alone", shown)
            self.assertEqual(member.ctl("get", "", "--prefix").stdout, before)
            self.assertIn("changed 3 keys", restore().stdout)
            self.assertEqual(member.ctl("get", "", "--prefix").stdout,
                             "/app/a\n1\n/app/b\n2\n/app/c\n3\n/app/session\nmine\n/other\ny\n")
            self.assertIn("changed 0 keys", restore().stdout)
            self.assertEqual(json.loads(restore("--leased", "-w", "json").stdout)["restored"], 1)
            self.assertIn("is not in the backup", member.ctl("restore", "--from", self.url, "--revision", "9999", "--prefix",
                                                             "", check=False).stderr)
            cluster = f"{int(member.status()['header']['cluster_id']):x}"
            with harness.Member() as other:
                command = ["restore", "--from", self.url, "--revision", str(revision), "--prefix", "/app/"]
                self.assertIn("there is no backup of cluster", other.ctl(*command, check=False).stderr)
                self.assertIn("changed 3 keys", other.ctl(*command, "--cluster-id", cluster).stdout)

    def test_restore_one_key(self):
        with harness.Member(f"--backup-url={self.url}") as member:
            def restore(*arguments):
                return member.ctl("restore", "--from", self.url, "--revision=2", *arguments, check=False)

            member.ctl("txn", stdin="\nput deleted old\nput deleted2 old\nput changed old\nput changed2 old\n\n\n")
            harness.wait_until("it is in the backup", lambda: restore("--prefix=", "--dry-run").returncode == 0)
            member.ctl("del", "deleted", "--prefix")
            member.ctl("txn", stdin="\nput changed new\nput changed2 new\nput created new\nput created2 new\n\n\n")
            for key in ("deleted", "changed", "created"):
                self.assertIn("changed 1 keys", restore(key).stdout)
            self.assertIn('no key is named "change"', restore("change").stderr)
            self.assertIn('did you mean --prefix "changed"', restore("changed/").stderr)
            for refused in ([], [""], ["a", "z"], ["changed", "--prefix="], ["changed", "--prefix", "--dry-run"]):
                self.assertEqual(restore(*refused).returncode, 128, refused)
            self.assertEqual(member.ctl("get", "", "--prefix").stdout.split(),
                             ["changed", "old", "changed2", "new", "created2", "new", "deleted", "old"])

    def test_two_clusters_at_one_url(self):
        with harness.Member(f"--backup-url={self.url}") as first:
            harness.wait_until("it is in the backup", lambda: backup_lag(first) == 0)
            other = harness.Member(f"--backup-url={self.url}")
            twin = harness.Member(f"--backup-url={self.url}")  # same id: only its listen port differs
            twin.flags += [f"--initial-advertise-peer-urls={first.peer_url}", f"--initial-cluster=default={first.peer_url}"]
            with other, twin:
                harness.wait_until("it is in the backup", lambda: backup_lag(other) == 0)
                cluster = f"{int(other.status()['header']['cluster_id']):x}"
                self.assertRegex(self.restore(code=1), f"(?s)choose one with --cluster-id.*{cluster}: from revision 1 ")
                hashed = json.loads(utl("hashkv", self.restore("--cluster-id", cluster), "-w", "json").stdout)["hash"]
                self.assertEqual(hashed, other.hash()[0])
                message = "another cluster of the same id writes its backup there"
                harness.wait_until(message, lambda: first.ctl("put", "a", "1") and message in twin.log.text())

    def block_writers(self, path):
        """Creates a file and takes a lease on it, so that the kernel holds up an open for writing for 45 s. While it does,
        F_GETLEASE on the returned descriptor gives F_UNLCK."""
        lease = os.open(path, os.O_RDONLY | os.O_CREAT, 0o600)
        self.addCleanup(os.close, lease)
        fcntl.fcntl(lease, fcntl.F_SETSIG, signal.SIGURG)  # The default, SIGIO, would end this process.
        fcntl.fcntl(lease, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        return lease

    def test_a_hanging_directory_does_not_delay_shutdown(self):
        with harness.Member(f"--backup-url={self.url}") as member:
            harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
            folder = next((self.dir / "kept").rglob("*.base")).parent
            member_id = f"{int(member.status()['header']['member_id']):x}"
            applied = int(member.status()["raftAppliedIndex"])
            # The cluster may do internal writes in between.
            leases = [self.block_writers(folder / f"{index:016x}.piece.{member_id}.part")
                      for index in range(applied + 1, applied + 10)]

            def hangs():
                if backup_lag(member) == 0:  # the first one may go into a chunk with what the cluster wrote just before
                    member.ctl("put", "a", "1")
                return any(fcntl.fcntl(lease, fcntl.F_GETLEASE) == fcntl.F_UNLCK for lease in leases)
            harness.wait_until("it hangs", hangs)
            member.ctl("put", "a", "2")
            harness.wait_until("it reports the lag", lambda: backup_lag(member) > 1.5)
            self.assertEqual(member.ctl("get", "a", "--print-value-only").stdout, "2\n")
            started = time.monotonic()
            member.stop()
            self.assertLess(time.monotonic() - started, 15)  # a third of the hang

    def test_a_disk_too_small_for_a_restore(self):
        with harness.Member(f"--backup-url={self.url}") as member:
            for i in range(4):
                member.ctl("put", f"k{i}", stdin=os.urandom(200_000).hex())
            harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
        for size in (5_000, 300_000, 1_000_000):
            with self.subTest(size=size):
                file = self.dir / "moment.db"
                done = utl("snapshot", "restore", "--from", self.url, "--output", file,
                           limits=lambda size=size: resource.setrlimit(resource.RLIMIT_FSIZE, (size, size)))
                self.assertNotEqual(done.returncode, 0)
                self.assertIn("file too large", done.stderr.lower())
                self.assertFalse(file.exists())

    def test_damage_and_a_deleted_folder(self):
        key = self.dir / "key"
        key.write_text("5e" * 32 + "\n")
        with harness.Member(f"--backup-url={self.url}", f"--backup-key-file={key}") as member:
            # A put before the full copy would leave a first chunk that no restore needs.
            harness.wait_until("the backup has begun", lambda: backup_lag(member) == 0)
            for i in range(3):
                member.ctl("put", f"secret{i}", "words")
                harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
            files = sorted((self.dir / "kept").rglob("*.piece"))
            self.assertGreaterEqual(len(files), 2)
            self.assertNotIn(b"secret", b"".join(path.read_bytes() for path in files))
            member.pause()  # it would repair the damage
            self.assertIn("--backup-key-file", self.restore(code=1))
            intact = files[1].read_bytes()
            files[1].write_bytes(intact[:-50] + bytes([intact[-50] ^ 1]) + intact[-49:])
            self.assertIn(files[1].name, self.restore("--backup-key-file", key, code=1))
            files[1].write_bytes(intact)
            files[0].unlink()
            self.assertIn("is missing", self.restore("--backup-key-file", key, code=1))
            # The folder is deleted: the member keeps serving, logs the failure, and starts a new backup.
            shutil.rmtree(self.dir / "kept")
            member.resume()
            member.ctl("put", "later", "1")
            harness.wait_until("it logs the failure", lambda: re.search("cannot write the backup|backup cannot be restored",
                                                                        member.log.text()))
            harness.wait_until("a new full copy", lambda: backup_lag(member) == 0 and list((self.dir / "kept").rglob("*.base")))
            member.ctl("put", "last", "1")
            harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
            self.restore("--backup-key-file", key)


if __name__ == "__main__":
    harness.main(at_a_time=5, only_ours="Continuous backup")
