#!/usr/bin/env python3
"""The line that etcdctl logs for each failed attempt of a call."""

import json
import re
import tempfile
import unittest

import harness


class FailedAttempts(unittest.TestCase):
    def only_attempt(self, done, error):
        (line,) = [line for line in done.stderr.splitlines() if line.startswith("{")]
        self.assertEqual(done.returncode, 1)
        self.assertIn("Error: " + error, done.stderr.splitlines())
        logged = json.loads(line)
        self.assertEqual(list(logged),
                         ["level", "ts", "logger", "caller", "msg", "target", "peer", "method", "attempt", "error"])
        self.assertEqual([logged[name] for name in ("level", "logger", "msg", "method", "attempt")],
                         ["warn", "etcd-client", "retrying of unary invoker failed", "/etcdserverpb.KV/Range", 0])
        return logged

    def test_a_refusal_names_the_connection(self):
        error = "etcdserver: mvcc: required revision is a future revision"
        with harness.Member() as member:
            logged = self.only_attempt(member.ctl("get", "a", "--rev=99", check=False), error)
        address = re.escape(member.client_url.split("//")[1])
        self.assertRegex(logged["target"], rf"^etcd-endpoints://0x[0-9a-f]+/{address}$")
        self.assertRegex(logged["peer"], rf"^Peer\{{Addr: '{address}', LocalAddr: '127\.0\.0\.1:\d+', AuthInfo: 'insecure'\}}$")
        self.assertEqual(logged["error"], "rpc error: code = OutOfRange desc = " + error)

    def test_waiting_for_a_connection_is_one_attempt(self):
        with tempfile.TemporaryDirectory(prefix="etcd-e2e-") as folder:
            done = harness.ctl("--command-timeout=300ms", "get", "a", endpoint=f"unix://{folder}/none", check=False)
        logged = self.only_attempt(done, "context deadline exceeded")
        self.assertEqual(logged["peer"], "Peer{Addr: <nil>, LocalAddr: <nil>, AuthInfo: <nil>}")
        self.assertRegex(logged["error"], "^rpc error: code = DeadlineExceeded desc = ")


if __name__ == "__main__":
    harness.main()
