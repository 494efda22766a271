#!/usr/bin/env python3
"""Members with a memory limit of 128 MiB and 100,000 keys stay below it, under floods of writes and through outages.

By default they get the limit as a flag, and their anonymous memory and the unread bytes of their client sockets are sampled.
With CGROUP the kernel enforces it instead (harness/memory_limit.py). SCALE multiplies the load."""

import json
import os
import tempfile
import threading
import unittest
from pathlib import Path

import harness
from harness.backup_load import backup_lag
from harness.etcdutl import utl
from harness.health_reports import doctor
from harness.large_store import overwrite, put_keys
from harness.memory_limit import CODE_BYTES, LIMIT, limit_memory
from harness.socket_queues import socket_queues
from harness.stalled_clients import MB, anonymous_bytes

WRITER_BYTES = 120_000  # what the manual adds to the limit for each connection that sends a large request
KEYS = 100_000
SCALE = int(os.environ.get("SCALE", "1"))
WARNING = "the memory limit is too small for the keys"
NEW_TIMELINE = "starting a new one with a full copy"


def revision_of(member: harness.Member) -> int:
    return int(member.status()["header"]["revision"])


def allows_huge_pages(pid: int) -> bool:
    return "THP_enabled:\t1" in Path(f"/proc/{pid}/status").read_text()


@harness.only_ours("Memory limit")
class Limited(unittest.TestCase):
    limit_bytes = LIMIT

    def limit(self, member: harness.Member) -> None:
        limit_memory(self, member, self.limit_bytes)

    def start(self, *flags: str, size: int) -> harness.Cluster:
        self.cluster = harness.Cluster("--election-timeout=10000", *flags, size=size)
        for member in self.cluster.members:
            self.limit(member)
        self.peaks = {member.name: 0 for member in self.cluster.members}
        self.enterContext(self.cluster)
        stopped = threading.Event()
        self.sampler = threading.Thread(target=self.sample, args=(stopped,))
        self.sampler.start()
        self.addCleanup(self.sampler.join)
        self.addCleanup(stopped.set)
        put_keys(self.cluster.leader(), KEYS)
        return self.cluster

    def sample(self, stopped: threading.Event) -> None:
        while not stopped.wait(0.01):
            sockets = socket_queues()
            for member in self.cluster.members:
                port = int(member.client_url.rpartition(":")[2])
                held = anonymous_bytes(member.process) + sum(one.unread_bytes for one in sockets if one.local_port == port)
                self.peaks[member.name] = max(self.peaks[member.name], held)

    def flood(self, members: list[harness.Member], writers: int, value_bytes: int, total_bytes: int) -> None:
        """Overwrites a few keys, and checks that no put was refused."""
        before, count = revision_of(members[0]), SCALE * total_bytes // value_bytes
        report = overwrite(members, writers, value_bytes, count, self.check_all_run, 300 * SCALE)
        self.check_memory()
        members[0].ctl("get", "x", "--command-timeout=60s")  # linearizable: it has applied them all
        self.assertEqual(revision_of(members[0]), before + count, report[-1000:])

    def check_all_run(self) -> None:
        self.assertEqual([member.name for member in self.cluster.members if not member.runs()], [], "no member was killed")

    def check_memory(self) -> None:
        print(self.id(), {name: f"{peak // MB} MiB" for name, peak in self.peaks.items()}, flush=True)
        self.check_all_run()
        self.assertTrue(self.sampler.is_alive(), "the peaks are current")
        if not harness.SANITIZED:
            self.assertLess(max(self.peaks.values()), self.limit_bytes - CODE_BYTES)

    def test_many_writers_of_large_values(self) -> None:
        if int(harness.net_threads()) > 2:  # Each thread takes room from the keys, and the member asks for a higher limit.
            self.limit_bytes *= 2
        member = self.start(size=1).members[0]
        self.flood([member], writers=200, value_bytes=1_000_000, total_bytes=300 * MB)
        member.restart()
        self.assertNotIn(WARNING, member.log.text())
        self.check_memory()

    @unittest.skipUnless(allows_huge_pages(os.getpid()), "transparent huge pages are off already")
    def test_transparent_huge_pages_are_off_below_one_gibibyte(self) -> None:
        for limit_bytes, expected in ((1024 * MB - 1, False), (1024 * MB, True)):
            with harness.Member(f"--memory-limit-bytes={limit_bytes}") as member:
                self.assertEqual(allows_huge_pages(member.process.pid), expected, limit_bytes)

    def test_many_connections_that_write_at_once(self) -> None:
        self.limit_bytes += 500 * WRITER_BYTES  # Their requests together are larger than this limit.
        self.flood(self.start(size=1).members, writers=500, value_bytes=400_000, total_bytes=250 * MB)

    def test_an_outage_of_the_backup_location_and_a_restart_during_it(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        location, url = folder / "kept", f"file://{folder}/kept"
        cluster = self.start(f"--backup-url={url}", size=3)
        harness.wait_until("a complete backup", lambda: all(backup_lag(member) == 0 for member in cluster.members), 120)
        location.rename(folder / "away")
        location.symlink_to(location)  # Every access fails, even for root.
        self.flood(cluster.members, writers=20, value_bytes=200_000, total_bytes=150 * MB)
        for member in cluster.members:
            member.kill()
        cluster.start()
        location.unlink()
        (folder / "away").rename(location)
        cluster.put("after", "the outage")
        leader = cluster.leader()
        harness.wait_until("the backlog is written", lambda: backup_lag(leader) == 0, 300)
        self.check_memory()
        self.assertFalse([member.name for member in cluster.members if NEW_TIMELINE in member.log.text()])
        restored = utl("snapshot", "restore", "--from", url, "--output", folder / "restored.db")
        self.assertEqual(restored.returncode, 0, restored.stderr)
        hashed = json.loads(utl("hashkv", folder / "restored.db", "-w", "json").stdout)
        self.assertEqual((hashed["hash"], str(hashed["hashRevision"])), cluster.wait_for_equal_hashes(120))


@harness.only_ours("Memory limit")
class TooSmall(unittest.TestCase):
    def test_a_warning_and_a_finding_name_a_limit_that_is_enough(self) -> None:
        def findings() -> list[dict[str, str]]:
            return [one for one in doctor(member)["findings"] if one["check"] == "memory_limit"]

        member = self.enterContext(harness.Member(f"--memory-limit-bytes={LIMIT}", "--net-threads=0"))
        self.assertEqual(findings(), [])
        put_keys(member, 3000, key_bytes=10_000)
        self.assertIn("raise the limit to 160 MiB", findings()[0]["advice"])
        member.stop()  # After a kill, the store would lack the keys that only the WAL holds.
        warning, = (line for line in member.start().log_objects() if line["msg"].startswith(WARNING))
        self.assertEqual((warning["keys"], warning["needed-memory-limit-bytes"]), (3000, 160 * MB))
        member.flags = [f"--memory-limit-bytes={160 * MB}", "--net-threads=0"]
        self.assertNotIn(WARNING, member.restart().log.text())
        self.assertEqual(findings(), [])


if __name__ == "__main__":
    harness.main()
