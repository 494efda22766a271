#!/usr/bin/env python3
"""Copies of a large store, for which a small one with slow reads stands in: nothing is silent for long or takes twice the
memory."""

import errno
import hashlib
import json
import math
import socket
import subprocess
import tempfile
import unittest

import harness
from harness import Cluster, seccomp, wait_until
from harness.faulty_disk import BLOCKED, SLOW_TABLES, FaultyDisk
from harness.large_store import SHORT_LOG, SMALL_CACHES, add_behind_proxy, fill, have_same_data, memory_bytes, shorten_log
from harness.member_proof import StandIn
from harness.maintenance_client import MAINTENANCE, messages
from harness.raw_grpc import DATA, Connection, fields
from harness.small_disk import add_on_small_disk
from harness.store_damage import wait_for_line

REMAINING_BYTES, BLOB = 2, 3  # of a SnapshotResponse
DIGEST_BYTES = 32


@unittest.skipIf(harness.SANITIZED, "a sanitizer has its own allocator")
class LargeStore(unittest.TestCase):
    def start_alone(self, *flags):
        """A cluster of one member, and that member's disk."""
        disk = FaultyDisk(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        cluster = Cluster(*SHORT_LOG, *flags, size=1)
        cluster.members[0].environment = disk.environment
        return self.enterContext(cluster), disk

    def check_digest(self, snapshot):
        self.assertEqual(hashlib.sha256(snapshot[:-DIGEST_BYTES]).digest(), snapshot[-DIGEST_BYTES:])

    def test_a_transfer_begins_before_any_value_is_read_and_systemd_waits_for_it(self):
        cluster, disk = self.start_alone()
        leader = cluster.members[0]
        fill(leader, 300, 10_000)
        shorten_log(leader, 300)
        joiner = cluster.add(learner=True, ask=leader)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            joiner.environment = {"NOTIFY_SOCKET": str(joiner.root / "notify")}
            systemd.bind(joiner.environment["NOTIFY_SOCKET"])
            disk.set_reads(BLOCKED)
            try:
                wait_for_line(joiner.launch(), "receiving database snapshot")
                systemd.setblocking(False)
                with self.assertRaises(BlockingIOError):  # Those of its opening come first.
                    while systemd.recv(64):
                        pass
                systemd.settimeout(harness.START_SECONDS_MAX)
                for _ in range(2):
                    self.assertRegex(systemd.recv(64), b"^EXTEND_TIMEOUT_USEC=")
            finally:
                disk.set_reads(0)
        wait_for_line(joiner, harness.READY)
        self.assertIn("applied snapshot", joiner.log.text())

    def download_slowly_at_first(self, member, disk):
        """The responses of a Snapshot call. Tables are slow until the first one comes."""
        with Connection(member.client_url, window=1 << 30, seconds=harness.COMMAND_SECONDS_MAX) as connection:
            disk.set_reads(SLOW_TABLES)
            try:
                stream = connection.start(MAINTENANCE + "Snapshot", b"")
                while (first := connection.read_frame())[0] != DATA:
                    pass
            finally:
                disk.set_reads(0)
            responses = [dict(fields(message)) for message in messages(first[3] + connection.finish(stream))]
        self.check_digest(b"".join(response.get(BLOB, b"") for response in responses))
        return responses

    def test_copies_begin_without_a_pass_over_the_keys(self):
        cluster, disk = self.start_alone(SMALL_CACHES)
        leader = cluster.members[0]
        fill(leader, 8000, 900)
        shorten_log(leader, 8000)
        responses = self.download_slowly_at_first(leader, disk)
        self.assertIn(BLOB, responses[0])
        self.assertEqual(responses[0][REMAINING_BYTES], sum(len(response[BLOB]) for response in responses[1:-1]))

        joiner = cluster.add(learner=True, ask=leader)
        disk.set_reads(SLOW_TABLES)
        try:
            wait_for_line(joiner.launch(), "receiving database snapshot")
        finally:
            disk.set_reads(0)
        wait_for_line(joiner, harness.READY)
        self.assertTrue(have_same_data(leader, joiner))

    def test_downloads_are_not_silent_while_other_rows_are_measured(self):
        cluster, disk = self.start_alone(SMALL_CACHES)
        member = cluster.members[0]
        for i in range(200):  # Their names stand in for millions of leases.
            self.assertEqual(member.get("/v3/auth/role/add", "POST", json.dumps({"name": f"{i:030000}"}))[0], 200)
        absent = cluster.add(learner=True, ask=member)
        headers = {"X-Etcd-Cluster-ID": f"{int(member.status()['header']['cluster_id']):x}",
                   **self.enterContext(StandIn(absent, cluster.id_of(absent))).headers}
        filled = harness.http_request(member.peer_url, "/members/snapshot/v1/0", headers=headers)[2]
        self.assertTrue(filled.startswith(b"..."))
        self.check_digest(filled.lstrip(b"."))

        responses = self.download_slowly_at_first(member, disk)
        self.assertNotIn(BLOB, responses[0])
        self.assertGreater(responses[0][REMAINING_BYTES], 0)

    def test_one_snapshot_is_enough_if_a_proxy_closes_the_connection_while_it_is_checked(self):
        cluster, leader_disk = self.start_alone()
        leader = cluster.members[0]
        fill(leader, 30, 10_000)  # The receiver writes so little at once, when it has all of it.
        shorten_log(leader, 30)
        joiner, disk, proxy = add_behind_proxy(cluster, leader)
        self.addCleanup(proxy.close)
        leader_disk.set_reads(BLOCKED)
        wait_for_line(joiner.launch(), "receiving database snapshot")
        disk.stall()  # The check begins with a sync.
        leader_disk.set_reads(0)
        snap = joiner.data_dir / "member/snap"
        wait_until("the whole database", lambda: any(path.stat().st_size for path in snap.glob("db.tmp*")))
        proxy.idle_seconds = 2.5
        wait_for_line(leader, "assuming that it arrived")
        proxy.idle_seconds = math.inf
        shorten_log(leader, int(leader.status()["raftIndex"]))
        disk.slow_down(0)
        wait_for_line(joiner, harness.READY)
        self.assertEqual(joiner.log.text().count("receiving database snapshot"), 1)

    def test_a_join_needs_twice_the_space_only_without_holes_and_says_so_first(self):
        cluster, _ = self.start_alone()
        leader = cluster.members[0]
        fill(leader, 60_000, 900)  # a snapshot of 58 MiB, whose values go into tables
        shorten_log(leader, 60_000)
        joiner = add_on_small_disk(self, cluster, "1m")
        for size, joiner.limits in (("72m", None), ("108m", seccomp.refusing(errno.EOPNOTSUPP, "fallocate"))):
            subprocess.run(["mount", "-o", f"remount,size={size}", joiner.data_dir], check=True)
            wait_for_line(joiner.launch(), "no space left for the snapshot")
            joiner.kill()
        joiner.limits = None
        wait_for_line(joiner.launch(), harness.READY)
        self.assertTrue(have_same_data(leader, joiner))

    def test_a_follower_never_holds_two_large_indexes(self):
        keys, key_bytes = 66_000, 1000
        with Cluster(*SHORT_LOG, SMALL_CACHES, size=1) as cluster:
            leader = cluster.members[0]
            fill(leader, keys, 1, key_bytes)
            follower = cluster.add(learner=True, ask=leader)
            wait_for_line(follower.launch(), harness.READY)
            lease = leader.ctl("lease", "grant", "1000").stdout.split()[1]
            leader.ctl("put", "leased", "value", "--lease", lease)
            for _ in range(2):  # The second start loads the same kind of index files as the one that it is compared with.
                follower.stop()
                leader.stop()  # It would serve a follower that has just had a snapshot from its WAL.
                wait_for_line(leader.launch(), harness.READY)
                shorten_log(leader, int(leader.status()["raftIndex"]))
                wait_for_line(follower.launch(), harness.READY)
                self.assertIn("applied snapshot", follower.log.text())
            peak = memory_bytes(follower, "VmHWM")
            leader.ctl("lease", "revoke", lease)
            count = ("get", "", "--prefix", "--count-only", "--consistency=s", "-w", "fields")
            expected = leader.ctl(*count).stdout.splitlines()[-1]
            wait_until("the same keys", lambda: follower.ctl(*count).stdout.splitlines()[-1] == expected)
            follower.stop()
            wait_for_line(follower.launch(), harness.READY)
            self.assertIn("read the index of keys", follower.log.text())
            self.assertLess(peak - memory_bytes(follower, "VmHWM"), keys * key_bytes // 2)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Copies of a large store")
