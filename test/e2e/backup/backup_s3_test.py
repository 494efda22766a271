#!/usr/bin/env python3
"""Backups in a bucket of an S3-compatible service, under all its kinds of failure."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
import unittest
from datetime import datetime, timezone
from pathlib import Path

import harness
from harness.backup_load import Writers, backup_lag
from harness.etcdutl import UTL, utl
from harness.large_store import SMALL_CACHES
from harness.s3_mock import KEY_ID, SECRET, Bucket


def failures(member):
    return member.get("/metrics")[2].decode().split("\netcd_server_backup_failures_total ")[1].split()[0]


class S3(unittest.TestCase):
    def setUp(self):
        self.dir = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.dir, ignore_errors=True)
        self.bucket = Bucket()
        self.bucket.__enter__()
        self.addCleanup(self.bucket.__exit__)

    def member(self, *flags):
        """A member that backs up to the bucket and has started doing so."""
        member = harness.Member(f"--backup-url={self.bucket.url}", *flags, environment=self.bucket.environment)
        self.addCleanup(member.remove)
        member.start()
        harness.wait_until("the backup has begun", lambda: backup_lag(member) == 0)
        return member

    def utl(self, *arguments):
        return utl(*arguments, environment=self.bucket.environment)

    def restored_hash(self):
        file = self.dir / "moment.db"
        file.unlink(missing_ok=True)
        done = self.utl("snapshot", "restore", "--from", self.bucket.url, "--output", file)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(utl("hashkv", file, "-w", "json").stdout)["hash"]

    def check_failure(self, failure_mode, error):
        """The member keeps serving and reports the fault; the backup is complete once the service recovers."""
        member = self.member()
        self.bucket.failure_mode = failure_mode
        member.ctl("put", "a", failure_mode)
        line = member.log.wait_for("cannot write the backup", 15)
        self.assertIn(error, line or member.log.text())
        self.assertGreater(backup_lag(member), 0)
        self.assertNotEqual(failures(member), "0")
        self.bucket.failure_mode = None
        harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
        self.assertTrue(member.log.wait_for("the backup is written again", 15))
        self.assertEqual(self.restored_hash(), member.hash()[0])

    def test_a_full_bucket(self):
        self.check_failure("full", "Storage is full")

    def test_a_busy_service(self):
        self.check_failure("busy", "503, SlowDown")

    def test_a_login_page_of_a_proxy(self):
        self.check_failure("page", "no S3 service")

    def test_an_error_page(self):
        self.check_failure("error page", "502")

    def test_revoked_credentials(self):
        self.check_failure("denied", "AccessDenied")

    def test_a_slow_service(self):
        self.bucket.failure_mode = "slow"
        member = self.member()
        for i in range(3):
            member.ctl("put", "a", str(i))
        harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
        self.assertEqual(self.restored_hash(), member.hash()[0])

    def test_a_service_that_hangs_is_logged_and_does_not_block_a_stop(self):
        member = self.member()
        self.bucket.failure_mode = "hangs"
        member.ctl("put", "a", "1")
        self.assertTrue(member.log.wait_for("the backup is behind", 20))
        started = time.monotonic()
        member.stop()
        self.assertLess(time.monotonic() - started, 6 * harness.PATIENCE)
        self.bucket.failure_mode = None
        member.start()  # the log still has the entries that the backup lacks
        harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
        self.assertEqual(self.restored_hash(), member.hash()[0])

    def test_leaders_are_killed_during_an_outage(self):
        cluster = harness.Cluster(f"--backup-url={self.bucket.url}", "--snapshot-count=50",
                                  "--snapshot-catchup-entries=5")
        for member in cluster.members:
            member.environment = self.bucket.environment
        with cluster:
            harness.wait_until("the backup has begun", lambda: backup_lag(cluster.leader()) == 0)
            self.bucket.failure_mode = "busy"
            writers = Writers(cluster)
            self.addCleanup(writers.stop)
            for _ in range(3):
                writers.wait_for_more(200)
                leader = cluster.leader()
                leader.kill()
                writers.wait_for_more(50)
                leader.start()
            writers.stop()
            for member in cluster.members:
                member.kill()
            cluster.start()
            revisions = sorted(writers.history)
            self.bucket.failure_mode = None
            harness.wait_until("it is in the backup", lambda: backup_lag(cluster.leader()) == 0)
            # There is one timeline, without a gap.
            self.assertEqual(len({name.rsplit("/", 1)[0] for name in self.bucket.objects}), 1)
            for revision in (revisions[100], revisions[400], revisions[-1]):
                file = self.dir / f"{revision}.db"
                done = self.utl("snapshot", "restore", "--from", self.bucket.url, "--revision", revision, "--output", file)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertEqual(json.loads(utl("hashkv", file, "-w", "json").stdout)["hash"],
                                 cluster.leader().hash(revision)[0])

    def test_writes_during_an_outage_are_backed_up_without_a_gap(self):
        member = self.member(*harness.sized([SMALL_CACHES], []))
        self.bucket.failure_mode = "busy"
        member.ctl("put", "a", "1")
        harness.wait_until("the backup lags", lambda: (backup_lag(member) or 0) > 2.5)
        then = datetime.now(timezone.utc)
        # More than the log in memory keeps for the backup.
        done = subprocess.run([harness.BIN / "etcd", "benchmark", f"--endpoints={member.client_url}", "--clients=64", "put",
                               "--val-size=30000", f"--total={harness.sized(1000, 10000)}"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        member.kill()
        member.start()
        member.ctl("put", "a", "2")
        self.bucket.failure_mode = None
        harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0, seconds=120)  # at low priority
        self.assertEqual(len({name.rsplit("/", 1)[0] for name in self.bucket.objects}), 1)
        self.assertEqual(self.restored_hash(), member.hash()[0])
        # Write times are known even though the member has restarted since.
        file = self.dir / "then.db"
        done = self.utl("snapshot", "restore", "--from", self.bucket.url, "--output", file, "--at", then.isoformat())
        self.assertEqual(done.returncode, 0, done.stderr)
        revision = json.loads(member.ctl("get", "a", "--rev=2", "-w", "json").stdout)["kvs"][0]["mod_revision"]
        self.assertEqual(json.loads(utl("hashkv", file, "-w", "json").stdout)["hashRevision"], revision)

    def test_a_restore_of_a_member_that_is_interrupted_leaves_nothing(self):
        member = self.member()
        for i in range(3):
            member.ctl("put", f"k{i}", "1")
            harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
        for number, output_flag, first_file in ((signal.SIGINT, "--data-dir", "new"), (signal.SIGHUP, "--data-dir", "new/*/*"),
                                                (signal.SIGTERM, "--output", "new*")):
            self.bucket.failure_mode, self.bucket.slow_seconds = "slow", 1
            folder = self.dir / "restored"
            folder.mkdir()
            command = [UTL, "snapshot", "restore", "--from", self.bucket.url, output_flag, folder / "new"]
            with subprocess.Popen(list(map(str, command)), env=harness.clean_environment(self.bucket.environment),
                                  stderr=subprocess.PIPE, text=True) as restore:
                harness.wait_until("it has started", lambda folder=folder, pattern=first_file: list(folder.glob(pattern)))
                restore.send_signal(number)
                self.assertIn("interrupted", restore.stderr.read())
            self.assertEqual((restore.returncode, list(folder.iterdir())), (5, []))
            folder.rmdir()

    def test_a_restore_of_keys_that_is_interrupted_or_cannot_print_leaves_nothing(self):
        member = self.member()
        for i in range(3):
            member.ctl("put", f"k{i}", "1")
        harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
        revision = member.status()["header"]["revision"]
        for i in range(3):
            member.ctl("put", f"k{i}", "2")
        before = member.ctl("get", "", "--prefix").stdout
        scratch = self.dir / "scratch"
        scratch.mkdir()
        command = [harness.CTL, f"--endpoints={member.client_url}", "restore", "--from", self.bucket.url, "--revision",
                   revision, "--prefix", "k"]
        environment = harness.clean_environment({**self.bucket.environment, "TMPDIR": str(scratch)})
        for number in (signal.SIGINT, signal.SIGTERM):
            self.bucket.failure_mode, self.bucket.slow_seconds = "slow", 1
            with subprocess.Popen(map(str, command), env=environment, stderr=subprocess.PIPE, text=True) as restore:
                harness.wait_until("it has started", lambda: list(scratch.iterdir()))
                restore.send_signal(number)
                self.assertIn("interrupted", restore.stderr.read())
            self.assertEqual((restore.returncode, list(scratch.iterdir())), (5, []))
        self.bucket.failure_mode = None
        reader, writer = os.pipe()
        os.close(reader)
        done = subprocess.run(list(map(str, command)), env=environment, stdout=writer, stderr=subprocess.PIPE, text=True,
                              check=False)
        os.close(writer)
        self.assertIn("standard output", done.stderr)
        self.assertEqual((done.returncode, list(scratch.iterdir())), (1, []))
        self.assertEqual(member.ctl("get", "", "--prefix").stdout, before)

    def test_an_invalid_url_is_refused_without_showing_secrets(self):
        for url, environment, error in (
                ("s3://me:hushhush@bucket", {}, "must not contain credentials"),
                ("s3://bucket?secret=hushhush", {}, "unknown option in the backup URL"),
                ("s3://bucket", {"AWS_ACCESS_KEY_ID": "hushhush"}, "AWS_SECRET_ACCESS_KEY is not"),
                ("ftp://me:hushhush@host", {}, "s3://bucket/prefix")):
            with self.subTest(url=url):
                done = utl("backup", "list", url,
                           environment={**self.bucket.environment, "AWS_SECRET_ACCESS_KEY": "", **environment})
                self.assertEqual(done.returncode, 1)
                self.assertIn(error, done.stderr)
                self.assertNotIn("hush", done.stdout + done.stderr)

    def test_multipart_upload_restore_list_and_verify(self):
        member = self.member()
        for i in range(18):  # in the full copy below; too large for one upload
            member.ctl("put", f"large{i}", stdin=os.urandom(500_000).hex())
        harness.wait_until("it is in the backup", lambda: backup_lag(member) == 0)
        expected = member.hash()[0]
        self.assertEqual(self.restored_hash(), expected)
        # With everything deleted it starts a new backup, whose full copy has several parts.
        member.kill()
        with self.bucket.lock:
            self.bucket.objects.clear()
        member.start()
        harness.wait_until("a full copy", lambda: any(name.endswith(".base") for name in list(self.bucket.objects)))
        self.assertGreater(self.bucket.parts, 1)
        self.assertEqual(self.restored_hash(), expected)
        listed = self.utl("backup", "list", self.bucket.url)
        self.assertIn(f"{member.status()['header']['revision']} ", listed.stdout)
        verified = self.utl("backup", "verify", self.bucket.url)
        self.assertEqual(verified.returncode, 0, verified.stdout)
        member.stop()
        self.assertEqual((self.bucket.unsigned, self.bucket.uploads), (0, {}))
        self.assertTrue(all(name.startswith("of/us/") for name in self.bucket.objects))
        self.assertNotIn(SECRET, member.log.text())
        self.assertNotIn(KEY_ID, member.log.text())


if __name__ == "__main__":
    harness.main(at_a_time=5, only_ours="Continuous backup")
