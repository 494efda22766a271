#!/usr/bin/env python3
"""Each repair stays below a memory limit of 128 MiB, with more data than that. harness/memory_limit.py says how it is set."""

import threading
import unittest

import harness
from harness import Cluster, large_store, wait_until
from harness.disk_figures import store_bytes
from harness.memory_limit import CODE_BYTES, LIMIT, limit_memory
from harness.stalled_clients import anonymous_bytes
from harness.store_damage import (
    REPAIRED,
    flip_bit,
    repairs_of,
    segment_of,
    stop,
    store_of,
    wait_for_line,
    wait_until_repaired,
    wal_of,
)

VALUES = 125  # of 1 MB: two segments of the log, and one file of recent writes


class Repairs(unittest.TestCase):
    def start(self, size, *flags):
        cluster = Cluster(harness.STEADY_3S, *flags, size=size)
        for member in cluster.members:
            limit_memory(self, member)
        self.members = self.enterContext(cluster).members
        self.peak = 0
        stopped = threading.Event()
        sampler = threading.Thread(target=self.sample, args=(stopped,))
        sampler.start()
        self.addCleanup(sampler.join)
        self.addCleanup(stopped.set)
        return cluster

    def sample(self, stopped):
        while not stopped.wait(0.005):
            self.peak = max(self.peak, *(anonymous_bytes(member.process) for member in self.members))

    def fill(self, member, count=VALUES):
        large_store.fill(member, count, 1_000_000)
        self.hash = member.hash()
        self.assertIsNotNone(self.hash)

    def check_repaired(self, member, source):
        wait_until("all data", lambda: member.hash() == self.hash, 60)
        self.assertRegex(repairs_of(member)[-1], source)
        if not harness.SANITIZED:
            self.assertLess(self.peak, LIMIT - CODE_BYTES)

    def alone(self):
        (member,) = self.start(1).members
        self.fill(member)
        stop(member)
        self.peak = 0
        return member

    def test_the_log_from_the_store(self):
        member = self.alone()
        flip_bit(min(wal_of(member).glob("*.wal")), 20_000)
        flip_bit(segment_of(member), 20_000)
        flip_bit(segment_of(member), 58_000_000)
        member.start()
        self.check_repaired(member, "its own store")

    def test_recent_writes_from_the_log_and_a_store_from_the_database_file(self):
        member = self.alone()
        recent = max(store_of(member).glob("*.recent"))
        flip_bit(recent, recent.stat().st_size // 100)
        member.start()
        self.check_repaired(member, "its own log")
        wait_until("a database file", (member.data_dir / "member/snap/db").exists, 60)
        member.stop()
        (store_of(member) / "CURRENT").unlink()
        member.start()
        self.check_repaired(member, "member/snap/db")

    def test_a_value_and_the_log_of_a_running_member(self):
        (member,) = self.start(1, "--scrub-interval=1s").members
        self.fill(member, 16)  # It writes the log that it has in memory, which is full with these.
        wait_until("the values in their file", lambda: store_bytes(member) > 16_000_000)
        flip_bit(max(store_of(member).glob("*.values")), 20_000)
        member.hash()  # It meets the damage, unless the scrub has been faster.
        wait_for_line(member, REPAIRED)
        flip_bit(segment_of(member), 20_000)
        wait_for_line(member, '"repaired the log"')
        wait_until("its record", lambda: len(repairs_of(member)) == 2)
        self.check_repaired(member, "its own store")

    def test_stores_from_a_peer_that_lags_and_from_one_that_does_not(self):
        cluster = self.start(3, "--db-file-interval=1m")  # The member that applies the entries must write no such file.
        lagging, *others = cluster.members
        cluster.put("first", "write")
        cluster.wait_for_equal_hashes()
        stop(lagging)
        cluster.put("second", "write")
        self.fill(cluster.leader())
        for member in others:
            stop(member)
            (store_of(member) / "CURRENT").unlink()
        self.peak = 0
        for member in (lagging, others[0]):
            member.launch()
        wait_until_repaired(others[0])
        self.assertIn("applying older entries", others[0].log.text())
        self.check_repaired(others[0], f"member {lagging.name}")
        wait_until_repaired(others[1].launch())
        self.check_repaired(others[1], "member m")


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="A damaged or diverged store")
