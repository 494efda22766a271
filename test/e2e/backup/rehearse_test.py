#!/usr/bin/env python3
"""etcdutl rehearse: the verdict, planted differences, and advice for inputs that allow none.

The cluster's files come from ETCD_SERVER, which is this program by default and each Go release in `make interop`."""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness

DIGEST_BYTES = 32
ROOT = "--user=root:secret"


def digests(folder):
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in folder.rglob("*") if path.is_file()}


class Rehearsal(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        cls.addClassCleanup(shutil.rmtree, cls.root)
        cls.first, cls.later, cls.wal = cls.root / "first.db", cls.root / "later.db", cls.root / "wal"
        with harness.Member("--bcrypt-cost=4", name="m1") as member:
            cls.client_url = member.client_url
            cls.release = member.status()["version"]
            harness.wait_until("a cluster version", lambda: b'"3.0.0"' not in member.get("/version")[2]
                               and b"not_decided" not in member.get("/version")[2])
            for key in ("kept", "deleted", "overwritten"):
                member.ctl("put", key, "old")
            member.ctl("snapshot", "save", str(cls.first))
            member.ctl("put", "overwritten", "new")
            shutil.copytree(member.data_dir / "member/wal", cls.root / "early-wal")
            member.ctl("compaction", "5")
            member.ctl("del", "deleted")
            lease = member.ctl("lease", "grant", "3600").stdout.split()[1]
            member.ctl("put", "leased", "1", f"--lease={lease}")
            member.ctl("txn", stdin='value("kept") = "old"\n\nput a 1\nput b 2\n\n\n')
            member.ctl("put", "marked", "planted-value")
            cls.marked_entry = int(member.status()["raftIndex"])
            member.ctl("user", "add", "root:secret")
            member.ctl("user", "grant-role", "root", "root")
            member.ctl("role", "add", "reader")
            cls.role_entry = int(member.status()["raftIndex"])
            member.ctl("role", "grant-permission", "reader", "read", "planted-range", "--prefix")
            member.ctl("auth", "enable")
            member.ctl(ROOT, "put", "last", "1")
            member.ctl(ROOT, "snapshot", "save", str(cls.later))
            cls.hash = json.loads(member.ctl(ROOT, "endpoint", "hashkv", "-w", "json").stdout)[0]["HashKV"]["hash"]
            shutil.copytree(member.data_dir / "member/wal", cls.wal)  # of the running member

    def setUp(self):
        self.scratch = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.scratch)
        (self.scratch / "tmp").mkdir()

    def rehearse(self, *more, first=None, later=None, wal=None, code=0, flags=("--", "etcd", "--name=m1")):
        """`flags` is the member's command line, unless `more` has its settings."""
        if not any(word == "--" or word.startswith("--config-file") for word in more):
            more += flags
        inputs = [first or self.first, later or self.later, wal or self.wal]
        done = subprocess.run([harness.BIN / "etcdutl", "rehearse", *inputs, f"--release={self.release}", *more],
                              capture_output=True, text=True, timeout=harness.COMMAND_SECONDS_MAX, cwd=self.scratch,
                              env=harness.clean_environment({"TMPDIR": str(self.scratch / "tmp")}))
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertEqual(os.listdir(self.scratch / "tmp"), [])
        return done

    def report(self, *more, **inputs):
        return json.loads(self.rehearse("-w", "json", *more, **inputs).stdout)

    def altered_snapshot(self, old, new, with_digest=True):
        saved = self.later.read_bytes()
        self.assertIn(old, saved)
        database = saved[:-DIGEST_BYTES].replace(old, new)
        path = self.scratch / "altered.db"
        path.write_bytes(database + (hashlib.sha256(database).digest() if with_digest else saved[-DIGEST_BYTES:]))
        return path

    def copied_segment(self):
        folder = self.scratch / "wal"
        folder.mkdir()
        return Path(shutil.copy(min(self.wal.glob("*.wal")), folder))

    def test_equal_stores_are_safe_and_the_inputs_stay_unchanged(self):
        before = digests(self.root)
        report = self.report()
        self.assertEqual(digests(self.root), before)
        self.assertEqual((report["safe"], report["equal"], report["authEnabled"]), (True, True, True))
        self.assertEqual((report["hash"], report["goHash"], report["revision"]), (self.hash, self.hash, 10))
        self.assertEqual((report["leases"], report["users"], report["roles"]), (1, 1, 1))
        self.assertGreater(min(report["takeoverSeconds"], report["diskBytes"], report["memoryBytes"]), 0)

    def test_the_text_has_the_verdict_and_the_commands(self):
        done = self.rehearse("--", "/usr/bin/etcd", "--name", "m1", "--data-dir", "/var/lib/my etcd")
        self.assertEqual(done.stderr, "")
        self.assertTrue(done.stdout.startswith("The switch is safe"), done.stdout)
        self.assertIn("reads and watches", done.stdout)
        commands = [shlex.split(line) for line in done.stdout.splitlines() if line.startswith("  etcd")]
        minor = self.release.rsplit(".", 1)[0]
        start = ["etcd", "--name", "m1", "--data-dir", "/var/lib/my etcd"]
        health = ["etcdctl", "--endpoints", self.client_url, "endpoint", "health"]
        self.assertEqual(commands, [start + ["--hold-cluster-version"] * (minor != "3.7"), health, health])

    def test_without_the_flags_the_verdict_is_incomplete(self):
        report = self.report(flags=(), code=1)
        self.assertEqual((report["verdict"], report["safe"], report["equal"]), ("incomplete", False, True))
        self.assertIn("the members' flags", report["missing"][0])

    def test_a_corrupt_alarm_is_an_obstacle(self):
        first, later = self.scratch / "first.db", self.scratch / "later.db"
        with harness.Member() as member:
            member.ctl("put", "key", "value")
            member.ctl("snapshot", "save", str(first))
            alarm = {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": member.status()["header"]["member_id"]}
            self.assertEqual(member.get("/v3/maintenance/alarm", "POST", json.dumps(alarm))[0], 200)
            member.ctl("snapshot", "save", str(later))
            self.assertIn("CORRUPT", self.report(first=first, later=later, wal=member.data_dir, code=2)["obstacles"][0])

    def test_a_transaction_that_only_the_asked_member_refused(self):
        if self.release.startswith("3.7."):
            self.skipTest("since 3.7 all members refuse it")
        first, later = self.scratch / "first.db", self.scratch / "later.db"
        with harness.Member() as member:
            member.ctl("put", "key", "value")
            member.ctl("snapshot", "save", str(first))
            self.assertIn("future revision", member.ctl("txn", stdin="\nput a 1\nget key --rev=99\n\n\n", check=False).stderr)
            member.ctl("put", "b", "1")
            member.ctl("snapshot", "save", str(later))
            report = self.report(first=first, later=later, wal=member.data_dir, code=1)
        self.assertEqual(report["obstacles"], [])
        self.assertIn("the Go member that was asked refused it", report["missing"][0])

    def test_a_planted_value_is_reported_with_its_entry(self):
        report = self.report(later=self.altered_snapshot(b"planted-value", b"changed-value"), code=2)
        self.assertEqual((report["safe"], report["equal"], report["differingEntry"]), (False, False, self.marked_entry))
        self.assertIn('"marked"', report["difference"])
        self.assertNotEqual(report["hash"], report["goHash"])

    def test_a_planted_permission_is_reported_although_the_hashes_are_equal(self):
        report = self.report(later=self.altered_snapshot(b"planted-range", b"planted-rangd"), code=2)
        self.assertEqual((report["difference"], report["differingEntry"]), ('the role "reader" differs', self.role_entry))
        self.assertEqual(report["hash"], report["goHash"])

    def test_a_release_that_is_unsafe_with_authentication_is_named(self):
        done = self.rehearse("--release=v3.6.8", code=2)
        self.assertRegex(done.stdout, r"(?s)^Do not switch yet.*3\.6\.8.*upgrade it to 3\.6\.11")
        self.assertNotIn("To switch", done.stdout)
        self.assertIn("not a full version", self.rehearse("--release=3.6", code=1).stderr)

    def test_all_refused_and_ignored_flags_are_listed(self):
        report = self.report("--", "ETCD_NO_SUCH=1", "etcd", "--no-such-flag", "x", "--quota-backend-bytes=many",
                             "--backend-bbolt-freelist-type=map", "--experimental-max-learners=2", code=2)
        self.assertTrue(report["equal"])
        self.assertRegex("\n".join(report["refusedFlags"]), r"^.*no-such-flag\n.*quota-backend-bytes.*$")
        self.assertRegex("\n".join(report["flagsWithoutEffect"]), r"^--backend-bbolt-freelist-type\n.*ETCD_NO_SUCH.*$")

    def test_variables_that_go_ignored_are_obstacles(self):
        report = self.report("--", "ETCD_CA_FILE=/ca.pem", "ETCD_DEBUG=true", "etcd", "--auto-tls", code=2)
        self.assertRegex("\n".join(report["obstacles"]), r"^.*ETCD_CA_FILE.*refuses clients.*$")
        self.assertIn("ETCD_DEBUG", "".join(report["flagsWithoutEffect"]))
        self.assertTrue(self.report("--", "ETCD_CA_FILE=/without-tls.pem", "etcd", "--debug")["safe"])
        report = self.report("--", "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true", "etcd", code=2)
        self.assertRegex("\n".join(report["obstacles"]), r"^Go etcd 3.7 ignores ETCD_EXPERIMENTAL_PEER_SKIP.*$")

    def test_the_report_has_the_variables_once_and_no_password(self):
        text = self.rehearse("--", "ETCD_ROOT_PASSWORD=hunter2", "ETCD_AUTH_TOKEN=simple", "etcd", "--name=m1").stdout
        self.assertEqual(text.count("ETCD_AUTH_TOKEN"), 1)
        self.assertNotIn("member/snap/db", text)
        self.assertIn('ETCD_ROOT_PASSWORD="$ETCD_ROOT_PASSWORD" ETCD_AUTH_TOKEN=simple etcd', text)
        self.assertNotIn("hunter2", text)

    def test_a_configuration_file_is_checked_without_opening_its_log(self):
        config = self.scratch / "etcd.yml"
        config.write_text(f"name: m1\r\nlog-outputs: [{self.scratch}/etcd.log]\r\nsnapshot-cuont: 5\r\n")
        self.assertRegex(self.report(f"--config-file={config}")["flagsWithoutEffect"][0], "snapshot-cuont")
        self.assertFalse((self.scratch / "etcd.log").exists())
        config.write_text("heartbeat-interval: 1000\nelection-timeout: 1000\n")
        self.assertRegex(self.report(f"--config-file={config}", code=2)["refusedFlags"][0], "election-timeout")

    def test_settings_in_a_form_that_allows_no_verdict(self):
        for line in ("etcd --name m1 --no-such-flag=1", "ETCD_NAME=m1 etcd --no-such-flag"):
            self.assertIn("as its own argument", self.rehearse("--", line, code=1).stderr)
        config = self.scratch / "etcd.conf"
        self.assertIn("no such file", self.rehearse(f"--config-file={config}", code=1).stderr)
        config.write_text('# [member]\nETCD_NAME="m1"\n')
        self.assertIn("environment variables", self.rehearse(f"--config-file={config}", code=1).stderr)

    def test_a_wal_that_was_copied_too_early(self):
        error = self.rehearse(wal=self.root / "early-wal", code=1).stderr
        self.assertRegex(error, r"end at entry \d+, before the later snapshot .* again, after saving the later snapshot")

    def test_a_wal_that_begins_too_late(self):
        segment = self.copied_segment()
        segment.rename(segment.with_name(f"{1:016x}-{self.marked_entry:016x}.wal"))
        self.assertRegex(self.rehearse(wal=segment.parent, code=1).stderr, r"begin after entry \d+.*copy all \.wal files")

    def test_a_missing_wal_file_is_named(self):
        folder = shutil.copytree(self.root / "early-wal", self.scratch / "wal")
        (folder / f"{2:016x}-{self.role_entry:016x}.wal").write_bytes(b"")
        self.assertIn("0000000000000001-*.wal is missing", self.rehearse(wal=folder, code=1).stderr)

    def test_a_damaged_wal_file_is_named(self):
        segment = self.copied_segment()
        with open(segment, "r+b") as file:
            file.seek(file.read(1 << 20).index(b"planted-value"))
            file.write(b"X")
        error = self.rehearse(wal=segment.parent, code=1).stderr
        self.assertRegex(error, re.escape(str(segment)) + r" at offset \d+; copy all \.wal files of one member again")

    def test_snapshots_that_allow_no_verdict(self):
        damaged = self.altered_snapshot(b"planted-value", b"changed-value", with_digest=False)
        cut = self.scratch / "cut.db"
        cut.write_bytes(self.later.read_bytes()[:9000])
        for inputs, message in [({"later": damaged}, "altered.db .*digest.*copy it again"),
                                ({"later": cut}, "cut.db .*copy it again"),
                                ({"later": self.first}, "nothing was written between"),
                                ({"first": self.later, "later": self.first}, "give the older one first"),
                                ({"wal": self.scratch}, r"\.wal files; copy member/wal")]:
            with self.subTest(message):
                self.assertRegex(self.rehearse(**inputs, code=1).stderr, message)

    def test_v2_keys_that_changed_after_the_last_raft_snapshot(self):
        if not self.release.startswith("3.5."):
            self.skipTest("only etcd 3.5 writes v2 keys that would be lost")
        with harness.Member("--enable-v2", "--snapshot-count=30") as member:
            def rehearse_now(code):
                first, later = self.scratch / f"first{code}.db", self.scratch / f"later{code}.db"
                member.ctl("snapshot", "save", str(first))
                member.ctl("put", "key", "value")
                member.ctl("snapshot", "save", str(later))
                return self.report(first=first, later=later, wal=member.data_dir, code=code)

            def fill_until_snapshot():
                start = len(member.log.lines)
                while not member.log.wait_for("triggering snapshot", 0.02, start):
                    member.get("/v3/kv/put", "POST", '{"key": "YQ=="}')
                self.assertTrue(member.log.wait_for("saved snapshot", harness.COMMAND_SECONDS_MAX, start))

            fill_until_snapshot()
            member.get("/v2/keys/leader?value=1", "PUT")
            self.assertEqual(rehearse_now(code=2)["v2Keys"], 1)
            fill_until_snapshot()
            member.get("/v2/keys/leader", "DELETE")
            self.assertEqual(rehearse_now(code=0)["v2Keys"], 0)

    def test_the_files_of_another_cluster_are_refused(self):
        other = self.scratch / "other.db"
        with harness.Member() as member:
            member.ctl("snapshot", "save", str(other))
            for _ in range(self.role_entry + 10):
                member.get("/v3/kv/put", "POST", '{"key": "YQ=="}')
            self.assertIn("do not lead to the later snapshot", self.rehearse(wal=member.data_dir, code=1).stderr)
        self.assertIn("no member in common", self.rehearse(first=other, code=1).stderr)


if __name__ == "__main__":
    harness.main(only_ours="Additional commands")
