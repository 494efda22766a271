#!/usr/bin/env python3
"""Flags at their limits, and certificates combined with clear text: the member serves normally or reports the error."""

import signal
import subprocess
import unittest

import harness

LONGEST, UINT, INT = "2562047h47m16.854775807s", str(2**64 - 1), str(2**63 - 1)
DURATIONS = ["backend-batch-interval", "compaction-sleep-interval", "grpc-keepalive-min-time", "grpc-keepalive-interval",
             "grpc-keepalive-timeout", "raft-read-timeout", "raft-write-timeout", "watch-progress-notify-interval",
             "warning-apply-duration", "warning-unary-request-duration", "corrupt-check-time", "compact-hash-check-time"]
UNSIGNED = ["snapshot-count", "snapshot-catchup-entries", "max-snapshots", "max-wals", "max-txn-ops", "max-request-bytes",
            "bootstrap-defrag-threshold-megabytes", "auth-token-ttl"]
SIGNED = ["quota-backend-bytes", "backend-batch-limit", "compaction-batch-limit"]
SMALL_ENOUGH = {"compact-hash-check-time": "1ns"}  # etcd refuses 0


class ExtremeValues(unittest.TestCase):
    def check_serves(self, *flags):
        with harness.Member("--feature-gates=CompactHashCheck=true", *flags) as member:
            member.ctl("put", "k", "1")
            member.ctl("put", "k", "2")
            member.ctl("compaction", "2")
            command = [harness.CTL, f"--endpoints={member.client_url}", "watch", "k", "--rev=3", "--progress-notify"]
            with subprocess.Popen(command, stdout=subprocess.PIPE, env=harness.clean_environment()) as watch:
                self.assertEqual(watch.stdout.readline(), b"PUT\n")
                self.assertEqual(member.ctl("get", "k", "--print-value-only").stdout, "2\n")
                watch.kill()
            if harness.differs("A stop while a corruption check is due"):
                self.assertEqual(member.stop(), -signal.SIGTERM)

    @harness.only_ours("Extreme values of flags")
    def test_largest(self):
        self.check_serves(*[f"--{name}={LONGEST}" for name in DURATIONS], *[f"--{name}={UINT}" for name in UNSIGNED],
                          *[f"--{name}={INT}" for name in SIGNED], "--auto-compaction-retention=2562047h")

    def test_smallest(self):
        self.check_serves(*[f"--{name}={SMALL_ENOUGH.get(name, '1ns')}" for name in DURATIONS],
                          *[f"--{name}=0" for name in SIGNED], "--snapshot-count=0", "--snapshot-catchup-entries=0",
                          "--max-concurrent-streams=0")

    @harness.only_ours("Extreme values of flags")
    def test_below_zero(self):
        times = [f"--{name}=-{LONGEST}" for name in DURATIONS if name != "compact-hash-check-time"]
        self.check_serves(*times, *[f"--{name}=-{INT}" for name in SIGNED])

    @harness.only_ours("Extreme values of flags")
    def test_no_request_is_small_enough(self):
        with harness.Member("--max-request-bytes=0") as member:
            refused = member.ctl("put", "k", "1", check=False)
            self.assertIn("etcdserver: request is too large", refused.stderr)

    @harness.only_ours("Extreme values of flags")
    def test_history_is_not_compacted_away_at_once(self):
        member = harness.Member("--auto-compaction-retention=5ns")
        self.addCleanup(member.stop)
        with self.assertRaises(AssertionError):
            member.start()
        self.assertIn("--auto-compaction-retention must be 0 or at least 1s (set to 5ns)", member.log.text())


class ClearText(unittest.TestCase):
    """An http URL serves any client even if the flags require certificates, and the log warns about it."""

    def warnings(self, *flags):
        with harness.Member(*flags) as member:
            member.ctl("put", "k", "1")
            return member.log.text()

    def test_client_cert_auth_without_tls(self):
        log = self.warnings("--client-cert-auth", "--peer-client-cert-auth")
        self.assertIn("scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL", log)
        self.assertIn("scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert auth for this URL", log)

    def test_certificates_that_are_never_used(self):
        unused = "scheme is http or unix while key and cert files are present; ignoring key and cert files"
        self.assertIn(unused, self.warnings("--cert-file=/nonexistent"))
        self.assertIn(unused, self.warnings("--auto-tls"))


if __name__ == "__main__":
    harness.main()
