#!/usr/bin/env python3
"""etcd server check agrees with a start, shows a right spelling, and changes nothing."""

import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness.certificates import Authority

HTTPS = ["--listen-client-urls=https://127.0.0.1:1", "--advertise-client-urls=https://127.0.0.1:1"]


class Check(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))

    def check(self, *flags, environment=None):
        return subprocess.run([harness.SERVER, "server", "check", *flags], capture_output=True, text=True, cwd=self.folder,
                              env=harness.clean_environment(environment), timeout=harness.COMMAND_SECONDS_MAX, check=False)

    def refusal(self, *flags, **options):
        done = self.check(*flags, **options)
        self.assertEqual((done.returncode, done.stdout), (1, ""), done.stderr)
        return done.stderr

    def test_a_flag_or_a_variable_gets_a_spelling_that_passes(self):
        for name, wrong, right in (("quota-backend-bytes", "4GB", "4000000000"), ("max-request-bytes", "1.5 MiB", "1572864"),
                                   ("auto-compaction-retention", "2d", "48h"), ("corrupt-check-time", "1w", "168h"),
                                   ("grpc-keepalive-timeout", "30", "30s"), ("election-timeout", "2s", "2000"),
                                   ("pre-vote", "yes", "true"), ("auto-compaction-retention", "5 min", "5m")):
            with self.subTest(name):
                hint = f"Did you mean {name}={right}?\n"
                self.assertIn(hint, self.refusal(f"--{name}={wrong}"))
                self.assertIn(hint, self.refusal(environment={"ETCD_" + name.upper().replace("-", "_"): wrong}))
                self.assertEqual(self.check(f"--{name}={right}").returncode, 0)
        self.assertIn("is https://HOST:PORT, or http://", self.refusal("--listen-peer-urls=127.0.0.1:2380"))
        self.assertIn("number of revisions", self.refusal("--auto-compaction-mode=revision", "--auto-compaction-retention=2d"))
        self.assertIn("the default of snapshot-count is", self.refusal("--snapshot-count=many"))
        self.assertIn("Did you mean --data-dir?", self.refusal("--datadir=x"))

    def test_a_line_of_the_file_gets_a_spelling_that_passes(self):
        file = self.folder / "etcd.yml"
        for wrong, right in (("quota-backend-bytes: 4GB", "quota-backend-bytes: 4000000000"),
                             ("log-outputs: stderr, stdout", 'log-outputs: ["stderr", "stdout"]'),
                             ("listen-peer-urls: [http://127.0.0.1:1, http://127.0.0.1:2]",
                              'listen-peer-urls: "http://127.0.0.1:1,http://127.0.0.1:2"')):
            with self.subTest(wrong):
                file.write_text(f"name: m1\n{wrong}\n")
                self.assertIn(f"line 2?\n  {right}\n", self.refusal(f"--config-file={file}"))
                file.write_text(f"name: m1\n{right}\n")
                self.assertEqual(self.check(f"--config-file={file}").stdout, "The configuration of m1 is valid.\n")
        file.write_text("initial-cluster-token: 007\n")
        self.assertIn("Put the value in line 1 in quotes", self.refusal(f"--config-file={file}"))
        file.write_text("quota-backend-byte: 5\n")
        self.assertIn("quota-backend-bytes", self.check(f"--config-file={file}").stderr)

    def test_it_reads_certificates_and_keys(self):
        authority = Authority(self.folder)
        one, other = authority.sign("one", "one"), authority.sign("other", "other")
        https = [*HTTPS, f"--cert-file={one[0]}"]
        self.assertEqual(self.check(*https, f"--key-file={one[1]}").returncode, 0)
        self.assertIn("key", self.refusal(*https, f"--key-file={other[1]}"))
        for flags in ([f"--peer-cert-file={one[0]}", "--peer-key-file=missing"],
                      ["--auth-token=jwt,sign-method=RS256,priv-key=missing"],
                      [f"--backup-url=file://{self.folder}/backup", "--backup-key-file=missing"],
                      [f"--log-outputs={self.folder}/missing/etcd.log"]):
            self.assertIn("missing", self.refusal(*flags))
        self.assertIn("couldn't find local name", self.refusal("--name=a", "--initial-cluster=b=http://localhost:2380"))

    def test_what_it_refuses_stops_a_start(self):
        (self.folder / "file").touch()
        for *flags, cause in (("--backup-url=/tmp/backup", "must be file:///path"),
                              ("--audit-log-outputs=stderr", "--audit-log-methods=Putt", 'no method or service "Putt"'),
                              ("--audit-log-outputs=a.log", "--audit-log-rotation-config-json={", "rotation-config-json"),
                              ("--audit-log-outputs=missing/a.log", "there is no folder missing"),
                              ("--audit-log-outputs=file/a.log", "--audit-log-rotation-config-json={}", "no folder file"),
                              (f"--log-outputs=file://{self.folder}", "is a folder"),
                              ("--wal-dir=file", "file is not a directory"),
                              ("--wal-dir=wal", "--initial-cluster=other=http://localhost:2380", "couldn't find local name"),
                              ("--peer-auto-tls", "--self-signed-cert-validity=0", "greater than 0")):
            with self.subTest(flags), tempfile.TemporaryDirectory(dir=self.folder) as data:
                ports = [f"--listen-{side}-urls=http://127.0.0.1:{harness.free_port()}" for side in ("client", "peer")]
                flags = [f"--data-dir={data}", *ports, "--advertise-client-urls=http://127.0.0.1:1", *flags]
                self.assertIn(cause, self.refusal(*flags))
                self.assertEqual(harness.run_server(*flags, cwd=self.folder).returncode, 1)
        self.assertIn("missing", self.refusal(environment={"ETCD_ROOT_PASSWORD_FILE": "missing"}))
        self.assertIn("cannot write", self.refusal("--audit-log-outputs=/proc/sys/kernel/ostype"))  # not even by root
        self.assertEqual(self.check("--audit-log-outputs=new/a.log", "--audit-log-rotation-config-json={}").returncode, 0)
        self.assertEqual(self.check("--backup-key-file=unused").returncode, 0)
        (self.folder / "empty/member").mkdir(parents=True)
        self.assertEqual(self.check("--data-dir=empty", "--wal-dir=new").returncode, 0)

    def test_it_writes_nothing(self):
        done = self.check(f"--log-outputs={self.folder}/etcd.log", f"--audit-log-outputs={self.folder}/audit.log", "--auto-tls",
                          "--peer-auto-tls", *HTTPS, f"--ready-file={self.folder}/ready",
                          f"--backup-url=file://{self.folder}/backup")
        self.assertEqual((done.returncode, list(self.folder.iterdir())), (0, []), done.stderr)

    def test_beside_the_running_member(self):
        with harness.Member() as member:
            self.assertEqual(self.check(*member.command()[1:], "--force-new-cluster").returncode, 0)
            self.assertIn("holds a member's data", self.refusal(*member.command()[1:], "--wal-dir=typo"))
            member.ctl("put", "key", "v")


if __name__ == "__main__":
    harness.main(only_ours="Additional gRPC services")
