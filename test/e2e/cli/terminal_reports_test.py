#!/usr/bin/env python3
"""What `etcd benchmark`, `etcd snapshot` and `etcd utl` tell a person. The file has its own network, for the default ports."""

import json
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness.certificates import Authority
from harness.initialized import InitializedCluster
from harness.terminal import Terminal, run_on_terminal

MODE, LINK = (harness.SERVER, "benchmark"), (harness.BIN / "benchmark",)
LOADS = ("put --total=5", "range a --total=5", "txn-put --total=5", "txn-mixed a --total=5", "stm --total=5",
         "stm --total=20 --clients=4 --stm-locker=lock-client", "lease-keepalive --total=5",
         "watch --streams=1 --watch-per-stream=2 --put-total=5", "watch-get --watchers=2",
         "watch-latency --streams=1 --put-total=5", "kubernetes --nodes=5 --duration=100ms")
SHARED_NETWORK = os.readlink("/proc/self/ns/net")


def run(*command, environment=None):
    return subprocess.run(command, capture_output=True, text=True, timeout=harness.COMMAND_SECONDS_MAX,
                          env=harness.clean_environment(environment))


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-"))).resolve()

    def need_default_ports(self):
        if os.readlink("/proc/self/ns/net") == SHARED_NETWORK:
            self.skipTest("needs a network namespace")

    def shown(self, *command):
        done = run_on_terminal(*command, cwd=self.folder)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout


class Benchmark(Case):
    def test_only_the_mode_on_a_terminal_has_units(self):
        with harness.Member() as member:
            endpoint = f"--endpoints={member.client_url}"
            for load in (*LOADS, "mvcc put --total=5"):
                with self.subTest(load):
                    text = self.shown(*MODE, endpoint, *load.split())
                    self.assertRegex(text, r"Fastest:\t[\d.]+ [nµm]?s\.")
                    self.assertNotRegex(text, "secs|Error distribution")
            put = (endpoint, "put", "--total=5")
            for text in self.shown(*LINK, *put), self.shown(*MODE, *put, "--precise"), run(*MODE, *put).stdout:
                self.assertRegex(text, r"Fastest:\t\S+ secs")

    def test_progress_is_shown_only_on_a_terminal_and_is_erased_before_the_report(self):
        with harness.Member() as member:
            endpoint = f"--endpoints={member.client_url}"
            for command, activity, report in (
                    ((*LINK, endpoint, "put", "--total=5"), "sending", "Summary:"),
                    ((*LINK, endpoint, "watch", "--streams=1", "--watch-per-stream=2", "--put-total=5"), "creating watchers",
                     "Watch creation summary:"),
                    ((harness.CTL, endpoint, "check", "datascale"), "writing", "PASS")):
                with self.subTest(activity):
                    self.assertRegex(self.shown(*command), rf"{activity} 100 %[^\n]*\x1b\[K\s*{report}")
                    self.assertEqual(run(*command).stderr, "")

    def test_it_fails_if_all_requests_do(self):
        with harness.Member() as member:
            member.ctl("user", "add", "root", "--no-password")
            member.ctl("auth", "enable")
            endpoint = f"--endpoints={member.client_url}"
            for load in LOADS:
                with self.subTest(load):
                    self.assertEqual(run(*MODE, endpoint, *load.split()).returncode, 1)
            self.assertRegex(run(*MODE, endpoint, "watch").stderr, "etcdserver: (user name is empty|permission denied)")
            self.assertEqual(run(*MODE, endpoint, "put", "--total=0").returncode, 0)
            self.assertEqual(run(*LINK, endpoint, "put", "--total=5").returncode, 0)

    def test_it_names_a_missing_server(self):
        endpoint = f"127.0.0.1:{harness.free_port()}"
        waiting = [self.enterContext(Terminal(*LINK, "--endpoints", endpoint, *load.split(), stdout=subprocess.DEVNULL))
                   for load in (*LOADS, "put --user=a:b", "put --conns=5 --clients=5")]
        for terminal in waiting:
            terminal.read_until(endpoint)

    def test_the_settings_of_init(self):
        self.need_default_ports()
        with InitializedCluster("127.0.0.1") as cluster:
            url, put = cluster.members[0].client_url, ("put", "--total=1")

            def puts(target):
                return json.loads(target.ctl("get", "a", "-w", "json").stdout)["header"]["revision"] - 1

            cluster.ctl("benchmark", *put, "--endpoints", url, program=harness.SERVER)
            for endpoint in url, url.replace("https://127.0.0.1", "localhost"):
                cluster.ctl(*put, "--endpoints", endpoint, program=LINK[0])
            refused = cluster.ctl(*put, program=LINK[0], check=False)
            self.assertEqual(refused.returncode, 1)
            self.assertIn('--endpoints="$ETCDCTL_ENDPOINTS"', refused.stderr)
            with harness.Member(client_url="http://127.0.0.1:2379") as local:
                cluster.ctl(*put, program=LINK[0])
                cluster.ctl("benchmark", *put, program=harness.SERVER)
                run(*LINK, *put, environment={"ETCDCTL_ENDPOINTS": "https://127.0.0.1:2379", "ETCDCTL_CACERT": "missing"})
                self.assertEqual((puts(cluster), puts(local)), (3, 3))


class Snapshot(Case):
    def setUp(self):
        super().setUp()
        with harness.Member() as member:
            for request in "put a old", "put a new", "put b " + "x" * 50_000, "put c 1", "del c":
                member.ctl(*request.split())
            member.ctl("snapshot", "save", str(self.folder / "saved.db"))

    def etcd(self, *arguments):
        text = self.shown(harness.SERVER, *arguments)
        self.assertNotIn('{"', text)
        return text

    def restore(self, *flags):
        return self.etcd("snapshot", "restore", "saved.db", *flags)

    def start(self, summary, more="", **variables):
        """Runs the printed command in another directory."""
        (command,) = re.findall(r"^  (etcd server start .*)", summary, re.MULTILINE)
        return Terminal("bash", "-c", f"exec {command} {more}", cwd=tempfile.mkdtemp(dir=self.folder),
                        environment={"PATH": f"{Path(harness.SERVER).parent}:{os.environ['PATH']}", **variables})

    def check_data(self, summary, url, revision):
        self.assertIn(f"revision {revision} with 2 keys", summary)
        found = json.loads(run(harness.CTL, "--endpoints", url, "get", "", "--prefix", "-w", "json").stdout)
        self.assertEqual((found["header"]["revision"], found["count"]), (revision, 2))

    def test_the_printed_command_starts_the_member(self):
        self.need_default_ports()
        peer = f"http://localhost:{harness.free_port()}"
        odd = ("--name=-it's $x", f"--initial-cluster=-it's $x={peer}", f"--initial-advertise-peer-urls={peer}",
               "--wal-dir=the\twal*", "--initial-cluster-token=other", "--bump-revision=100", "--mark-compacted")
        for flags, revision in ((), 6), (odd, 106):
            summary = self.restore(*flags)
            with self.subTest(summary), self.start(summary) as member:
                member.read_until(harness.READY)
                self.check_data(summary, "localhost:2379", revision)

    def test_the_printed_commands_start_a_cluster_with_tls(self):
        authority = Authority(self.folder)
        certificate, key = authority.sign("peer", "peer", "IP:127.0.0.1")
        peers = {name: f"https://127.0.0.1:{harness.free_port()}" for name in ("m1", "m2")}
        members = []
        for name, peer in peers.items():
            summary = self.restore("--name", name, "--initial-advertise-peer-urls", peer,
                                   "--initial-cluster", ",".join(map("=".join, peers.items())))
            url = f"http://127.0.0.1:{harness.free_port()}"
            more = f"--listen-client-urls {url} --advertise-client-urls {url}"
            member = self.start(summary, more, PEER_CERT=certificate, PEER_KEY=key, PEER_CA=authority.file)
            members.append(self.enterContext(member))
        for member in members:
            member.read_until(harness.READY)
        self.check_data(summary, url, 6)

    def test_results_and_warnings_are_plain_lines(self):
        self.assertIn("TOTAL KEYS", self.etcd("snapshot", "status", "saved.db"))
        self.assertIn(f"into {self.folder}/data\n", self.restore("--data-dir=data"))
        for mode in "utl", "ctl":
            self.assertIn("with 2 keys", self.etcd(mode, "snapshot", "restore", "saved.db", "--data-dir", mode))
            self.assertIn("defragmented data/", self.etcd(mode, "defrag", "--data-dir=data"))
        self.assertRegex(self.etcd("utl", "migrate", "--data-dir=data", "--target-version=3.9", "--force"),
                         r"(?s)warning: forcefully set storage version.*data has storage version 3\.9")

    def test_the_summary_stays_on_the_terminal_if_stdout_is_redirected(self):
        self.assertIn("with 2 keys", self.shown("sh", "-c", '"$0" snapshot restore saved.db >out', harness.SERVER))
        self.assertEqual((self.folder / "out").read_text(), "")

    def test_other_ways_keep_the_format_of_go(self):
        restore = ("snapshot", "restore", self.folder / "saved.db", "--data-dir")
        piped = run(harness.SERVER, *restore, self.folder / "a")
        for text in (piped.stdout + piped.stderr, self.shown(harness.BIN / "etcdutl", *restore, "b"),
                     self.shown(harness.SERVER, *restore, "c", "-w", "simple")):
            self.assertIn("\trestored snapshot\t{", text)
            self.assertNotIn("server start", text)


if __name__ == "__main__":
    harness.leave_network()
    harness.main(only_ours="Additional commands")
