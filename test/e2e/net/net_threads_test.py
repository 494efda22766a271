#!/usr/bin/env python3
"""The default of --net-threads, and a cluster whose client connections are served by network threads."""

import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import preload
from harness.raw_grpc import Connection, field

# Makes a process believe that it may run on CPUS processors, whatever the machine has.
AFFINITY_SHIM = """
#define _GNU_SOURCE
#include <sched.h>
#include <stdlib.h>
int sched_getaffinity(pid_t pid, size_t size, cpu_set_t* set) {
  CPU_ZERO_S(size, set);
  for (int cpu = 0; cpu < atoi(getenv("CPUS")); ++cpu) CPU_SET_S(cpu, size, set);
  return 0;
}
"""


def net_threads(member):
    names = []
    for task in Path(f"/proc/{member.process.pid}/task").iterdir():
        try:
            names.append((task / "comm").read_text())
        except OSError:  # a short-lived thread has ended
            pass
    return names.count("etcd-net\n")


class MemberWithDefault(harness.Member):
    def net_threads_flag(self):
        return []


class Default(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="etcd-e2e-")
        cls.addClassCleanup(folder.cleanup)
        cls.shim = preload.build(Path(folder.name, "affinity.so"), AFFINITY_SHIM)

    def member(self, cpus, *flags, **environment):
        environment.update(self.shim, CPUS=str(cpus))
        return MemberWithDefault(*flags, environment=environment)

    def test_it_follows_the_usable_cpus(self):
        for cpus, flags in ((1, []), (6, []), (6, ["--net-threads=auto"]), (64, [])):
            with self.subTest(cpus=cpus, flags=flags), self.member(cpus, *flags) as member:
                start = next(line for line in member.log_objects() if line["msg"] == "starting an etcd server")
                self.assertEqual(start["max-cpu-available"], cpus)
                usable = start["max-cpu-set"]  # lower if the tests themselves run under a CPU quota
                self.assertEqual(net_threads(member), 0 if usable <= 2 else min(usable // 2, 8))
                member.ctl("put", "key", "value")

    def test_an_explicit_value_is_kept(self):
        with self.member(16, "--net-threads=0") as member:
            self.assertEqual(net_threads(member), 0)
        with self.member(16, ETCD_NET_THREADS="0") as member:
            self.assertEqual(net_threads(member), 0)
        with self.member(1, "--net-threads=3") as member:
            self.assertEqual(net_threads(member), 3)


class TwoThreads(unittest.TestCase):
    def test_a_cluster_serves_every_kind_of_call_and_stops(self):
        with harness.Cluster("--net-threads=2", "--election-timeout=3000") as cluster:
            self.assertEqual([net_threads(member) for member in cluster.members], [2, 2, 2])
            # Transactions, watches, leases and compactions over 17 connections to each member.
            load = subprocess.run([harness.BIN / "benchmark", f"--endpoints={cluster.endpoints()}", "kubernetes", "--nodes=100",
                                   "--duration=2s", "--compact-interval=1s", "--list-interval=0"], capture_output=True,
                                  text=True, timeout=2 * harness.COMMAND_SECONDS_MAX, env=harness.clean_environment())
            self.assertEqual(load.returncode, 0, load.stderr)
            self.assertRegex(load.stdout, r"(?m)^write +25 +0 ")
            cluster.wait_for_equal_hashes()

            follower = cluster.followers()[0]
            self.assertEqual(follower.get("/kv/greeting", "PUT", "hello")[0] // 100, 2)
            with Connection(follower.client_url, window=1 << 30) as reader, Connection(follower.client_url) as stalled:
                every_node = field(1, b"/registry/minions/") + field(2, b"/registry/minions0")
                self.assertGreater(len(reader.call("/etcdserverpb.KV/Range", every_node)), 100 * 55 * 1024)
                stalled.start("/etcdserverpb.KV/Range", every_node)
                self.assertIn(b"hello", reader.call("/etcdserverpb.KV/Range", field(1, b"greeting")))
            self.assertIn(follower.stop(), (0, -signal.SIGTERM))
            self.assertIn("closed etcd server", follower.log.text())


if __name__ == "__main__":
    harness.main()
