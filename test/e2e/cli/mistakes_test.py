#!/usr/bin/env python3
"""Common beginners' typos: a suggestion is printed below etcd's own error text."""

import os
import pty
import subprocess
import unittest

import harness
from harness.initialized import InitializedCluster


class Mistakes(unittest.TestCase):
    @harness.only_ours("A mistyped flag")
    def test_server(self) -> None:
        """An unknown flag exits with 2 and an unknown argument with 1, as in etcd."""
        for word, code, hint in (("--data-dri", 2, "Did you mean --data-dir?"), ("crtl", 1, 'Did you mean "etcd ctl"?'),
                                 ("put", 1, 'Did you mean "etcd ctl put"?'), ("init", 1, 'Did you mean "etcd utl init"?'),
                                 ("check", 1, 'Did you mean "etcd ctl check" or "etcd utl check" or "etcd server check"?'),
                                 ("save", 1, 'Did you mean "etcd snapshot save"?'),
                                 ("status", 1, 'Did you mean "etcd ctl doctor" or "etcd snapshot status"?'),
                                 ("docter", 1, 'Did you mean "etcd ctl doctor"?'), ("etcdctl", 1, 'Did you mean "etcd ctl"?'),
                                 ("proxy", 1, 'Did you mean "etcd grpc-proxy"?'), ("name", 1, "Did you mean --name?")):
            with self.subTest(word):
                done = harness.run_server(word, *(["x"] if code == 2 else []))
                self.assertEqual(done.returncode, code, done)
                self.assertEqual(done.stderr.splitlines()[-1], hint)

    @harness.only_ours("A mistyped flag")
    def test_help_and_completion_name_the_modes(self) -> None:
        self.assertIn("etcd server start", harness.run_server("--help").stderr)
        self.assertIn("etcd snapshot restore", harness.run_server("snapshot", "--help").stdout)
        for mode in "server", "ctl", "snapshot", "gateway", "completion", "ctl put":
            words = mode.split()
            self.assertEqual(harness.run_server("help", *words).stdout, harness.run_server(*words, "--help").stdout)
        self.assertIn("--prev-kv", harness.run_server("help", "ctl", "del", "--endpoints=unix://none", "--", "k").stdout)
        self.assertEqual(harness.run_server("__complete", "--data-dir", "").stdout, ":0\n")  # The shell offers files.
        self.assertIn("complete -F __etcd_candidates etcd\n", harness.run_server("completion", "bash").stdout)
        for line, expected in (("g", "gateway grpc-proxy"), ("server ", "check start"), ("ctl member l", "list"),
                               ("--conf", "--config-file"),
                               ("snapshot s", "save status"), ("snapshot restore --data", "--data-dir"),
                               ("--name a --data", "--data-dir"), ("server start --data", "--data-dir"),
                               ("gateway start --li", "--listen-addr"), ("grpc-proxy start --names", "--namespace")):
            with self.subTest(line):
                self.assertEqual(harness.run_server("__completeNoDesc", *line.split(" ")).stdout.split()[:-1], expected.split())

    @harness.only_ours("A mistyped flag")
    def test_help_uses_the_typed_name(self) -> None:
        for line in "snapshot save", "snapshot restore", "ctl", "ctl txn", "ctl import", "utl salvage", "benchmark put":
            shown = harness.run_server(*line.split(), "--help").stdout
            self.assertIn(f"Usage:\n  etcd {line} ", shown)
            self.assertNotRegex(shown, "etcd[cu]tl")
        self.assertIn("Usage:\n  etcdctl get ", harness.ctl("get", "--help", endpoint="unix://none").stdout)
        self.assertEqual(harness.run_server("version").stdout, harness.run_server("--version").stdout)

    @harness.only_ours("A mistyped flag")
    def test_a_mistyped_subcommand_fails_unless_go_accepts_it(self) -> None:
        def succeeds(line: str) -> bool:
            program, *words = line.split()
            return subprocess.run([harness.BIN / program, *words], capture_output=True).returncode == 0
        for line in ("etcd snapshot resotre", "etcd utl backup verfy", "etcd ctl member lsit", "etcd benchmark mvcc ptu",
                     "etcd snapshot help nope", "etcd ctl member help nope",
                     "etcd ctl help gte", "etcd help crtl", "etcdutl backup verfy", "etcdutl bbolt chekc", "etcdctl quota ste"):
            self.assertFalse(succeeds(line), line)
        for line in ("etcdctl member lsit", "etcdutl snapshot resotre", "etcd gateway strat", "etcd ctl member",
                     "etcd snapshot help", "etcd snapshot help restore"):
            self.assertTrue(succeeds(line), line)
        self.assertEqual(harness.run_server("utl", "backup", "verfy").stderr.count("Error: "), 1)
        self.assertIn('Did you mean "etcd snapshot restore"?', harness.run_server("snapshot", "resotre", "--name=a").stderr)

    @harness.only_ours("A mistyped flag")
    def test_the_api_variable_of_tutorials_causes_no_warning(self) -> None:
        with harness.Member() as member:
            self.assertEqual(member.ctl("get", "a", environment={"ETCDCTL_API": "3"}).stderr, "")

    @harness.only_ours("A mistyped flag")
    def test_ctl(self) -> None:
        """A mistyped command or flag."""
        endpoint = f"127.0.0.1:{harness.free_port()}"
        for line, hint in ((["membr", "list"], "\tmember"), (["get", "--prefx", "a"], "Did you mean --prefix?")):
            with self.subTest(line):
                done = harness.ctl(*line, endpoint=endpoint, check=False)
                self.assertEqual(done.returncode, 1, done)
                self.assertIn(hint, done.stderr.splitlines())

    @harness.only_ours("A mistyped flag")
    def test_no_server_listens(self) -> None:
        """In a pipe the hint is the last line; on a terminal it appears before the command times out."""
        endpoint = f"127.0.0.1:{harness.free_port()}"
        done = harness.ctl("--command-timeout=2s", "get", "a", endpoint=endpoint, check=False)
        self.assertEqual(done.returncode, 1, done)
        self.assertEqual(done.stderr.splitlines()[-2:],
                         ["Error: context deadline exceeded", f"nothing listens at {endpoint}"])
        done = harness.ctl("--user=a:b", "make-mirror", endpoint, endpoint=endpoint, check=False)
        self.assertEqual(done.stderr.splitlines()[-1], f"nothing listens at {endpoint}")

        with harness.Member() as member:
            peers = member.peer_url.split("//")[1]
            clients = member.client_url.replace("http", "https")
            for where, advice in ((peers, "not an etcd client port, possibly a peer port: "),
                                  (clients, "the server does not use TLS; use http:// and omit the certificates for ")):
                with self.subTest(where):
                    done = harness.ctl("--command-timeout=2s", "get", "a", endpoint=where, check=False)
                    self.assertEqual(done.stderr.splitlines()[-2:], ["Error: context deadline exceeded", advice + where])

            member.pause()
            done = member.ctl("--command-timeout=4s", "du", check=False)
            member.resume()
            self.assertEqual(done.stderr.splitlines()[-2:], [
                "Error: context deadline exceeded",
                f"the server accepts connections but does not respond; it may lack a quorum, or be stuck: {member.client_url}"])

        terminal, other_end = pty.openpty()
        command = [harness.CTL, f"--endpoints={endpoint}", "--command-timeout=20s", "get", "a"]
        with subprocess.Popen(command, stderr=other_end, env=harness.clean_environment()) as process, open(terminal) as shown:
            os.close(other_end)
            try:
                self.assertEqual(shown.readline().rstrip(), f"nothing listens at {endpoint}; still trying")
                self.assertIsNone(process.poll())
            finally:
                process.kill()

    def test_a_peer_port_with_tls(self) -> None:
        with InitializedCluster("127.0.0.1") as cluster:
            done = cluster.ctl(f"--endpoints={cluster.members[0].peer_url}", "doctor", check=False)
            self.assertRegex(done.stderr, "(?m)^--cacert must name the CA .*\n.*a client port and not a peer port$")

    def test_a_name_that_is_not_utf8(self) -> None:
        """As a terminal in another encoding sends it."""
        with harness.Member() as member:
            refused = member.ctl("role", "add", "m\udcfcller", check=False)
            self.assertEqual(refused.returncode, 1)
            self.assertIn("grpc: error while marshaling: string field contains invalid UTF-8", refused.stderr.splitlines()[-1])


if __name__ == "__main__":
    harness.main()
