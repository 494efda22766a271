#!/usr/bin/env python3
"""`benchmark kubernetes`: what it writes, what it reports, and what it refuses. The tests also pass against real etcd."""

import base64
import json
import re
import signal
import subprocess
import time
import unittest
from collections import Counter

import harness

SHORT = ("--nodes=100", "--duration=2s", "--compact-interval=0", "--list-interval=0")


def command(member, *flags):
    return [harness.BIN / "benchmark", f"--endpoints={member.client_url}", "kubernetes", *flags]


def run(member, *flags):
    return subprocess.run(command(member, *flags), capture_output=True, text=True, timeout=2 * harness.COMMAND_SECONDS_MAX,
                          env=harness.clean_environment())


def table(report):
    """{operation: (count, errors, p50, p99, maximum)}"""
    rows = re.findall(r"^([a-z][a-z ]*?) +(\d+) +(\d+) +([\d.]+) +([\d.]+) +([\d.]+)$", report, re.MULTILINE)
    return {name: tuple(map(float, cells)) for name, *cells in rows}


def stored(member):
    """[(resource, pair)]"""
    pairs = json.loads(member.ctl("get", "/registry/", "--prefix", "-w", "json").stdout)["kvs"]
    return [(base64.b64decode(pair["key"]).decode().split("/")[2], pair) for pair in pairs]


class BackgroundRun:
    """The benchmark in the background; entered when its measurement has begun."""

    def __init__(self, member, *flags):
        self.launched = time.monotonic()
        self.process = subprocess.Popen(command(member, *flags), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        env=harness.clean_environment())
        self.output = harness.Output(self.process.stdout)

    def __enter__(self):
        if not self.output.wait_for("Measuring", harness.COMMAND_SECONDS_MAX):
            self.__exit__()
            raise AssertionError(self.output.text())
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def report(self):
        self.process.wait(2 * harness.COMMAND_SECONDS_MAX)
        self.output.thread.join()
        return self.output.text()


class Kubernetes(unittest.TestCase):
    def succeeded(self, done):
        self.assertEqual(done.returncode, 0, done.stderr)
        return table(done.stdout)

    def test_objects_and_counts(self):
        with harness.Member() as member:
            rows = self.succeeded(run(member, *SHORT, "--duration=4s", "--pods-per-node=2"))
            writes = {"write leases": 40, "write nodes": 2, "write pods": 4, "write events": 4, "write": 50}
            self.assertEqual({name: rows[name][:2] for name in writes}, {name: (count, 0) for name, count in writes.items()})
            self.assertEqual(rows["watch delay"][:2], (3 * 49, 0))  # The fourth pod write is a delete.
            pairs = stored(member)
            sizes = Counter((resource, len(base64.b64decode(pair["value"])), "lease" in pair) for resource, pair in pairs)
            self.assertEqual(sizes, {("leases", 870, False): 100, ("minions", 55 * 1024, False): 100,
                                     ("pods", 10 * 1024, False): 199, ("events", 1024, True): 4})
            self.assertEqual(sum(pair["version"] == 2 for resource, pair in pairs if resource == "leases"), 40)
            metrics = member.get("/metrics")[2].decode()
            self.assertEqual(sum(map(float, re.findall(r'grpc_server_started_total{grpc_method="Put".* (\S+)', metrics))), 0)

    def test_a_second_run_adopts_the_objects_and_lists_and_compacts(self):
        with harness.Member() as member:
            rows = self.succeeded(run(member, *SHORT, "--nodes=10", "--list-interval=1s", "--page-size=3"))
            self.assertEqual(rows["list page"][:2], (4, 0))
            rows = self.succeeded(run(member, *SHORT, "--nodes=10", "--compact-interval=1s"))
            self.assertEqual([rows[name][:2] for name in ("write", "compaction")], [(5, 0), (1, 0)])
            self.assertIn("compacted", member.ctl("get", "x", "--rev=2", check=False).stderr)

    def test_latency_runs_from_the_time_a_write_was_due(self):
        """The generator is suspended for two seconds, so it sends a write late, although the member answers at once."""
        with harness.Member() as member, BackgroundRun(member, *SHORT, "--duration=4s") as running:
            running.process.send_signal(signal.SIGSTOP)
            stopped = time.monotonic()
            harness.wait_until("two seconds have passed", lambda: time.monotonic() > stopped + 2)
            running.process.send_signal(signal.SIGCONT)
            rows = table(running.report())
            self.assertEqual(rows["write"][:2], (50, 0))
            if stopped - running.launched > 3.5:
                self.skipTest("the schedule may have ended before the generator was suspended")
            self.assertGreater(rows["write leases"][4], 1500)
            self.assertGreater(rows["watch delay"][4], 1500)

    def test_a_foreign_write_fails_the_guard_and_the_write_is_repeated(self):
        with harness.Member() as member, BackgroundRun(member, *SHORT, "--nodes=10", "--duration=3s") as running:
            key = "/registry/leases/kube-node-lease/node-2"  # due after two seconds
            member.ctl("put", key, "foreign")
            rows = table(running.report())
            self.assertEqual((rows["write"][:2], rows["watch delay"][:2]), ((6, 0), (18, 0)))
            self.assertEqual(json.loads(member.ctl("get", key, "-w", "json").stdout)["kvs"][0]["version"], 3)

    def test_it_refuses_the_data_of_a_real_cluster(self):
        with harness.Member() as member:
            member.ctl("put", "/registry/namespaces/kube-system", "x")
            done = run(member, *SHORT, "--prefix=/registry/")
            self.assertEqual(done.returncode, 1)
            self.assertIn("/registry/namespaces/kube-system exists", done.stderr)
            self.assertEqual(len(stored(member)), 1)

    def test_a_full_store_and_bad_flags_are_named(self):
        with harness.Member("--quota-backend-bytes=1000000") as member:
            for flag in ("--nodes=0", "--nodes=1000001", "--pods-per-node=0", "--page-size=0", "--duration=0", "--timeout=-1s",
                         "--list-interval=-1s", "--compact-interval=25h"):
                done = run(member, flag)
                self.assertEqual(done.returncode, 1, flag)
                self.assertIn(f"expected {flag.split('=')[0]}", done.stderr)
            done = run(member, *SHORT, "--nodes=2000")
            self.assertEqual(done.returncode, 1)
            self.assertIn("cannot create the objects: etcdserver: mvcc: database space exceeded", done.stderr)


if __name__ == "__main__":
    harness.main(at_a_time=3)
