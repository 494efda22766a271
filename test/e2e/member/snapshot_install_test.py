#!/usr/bin/env python3
"""A member that gets a database from another: its watchers hear each event once and in order, and a crash in it is harmless."""

import itertools
import struct
import unittest
from pathlib import Path

import harness
from harness import STEADY_3S, Cluster, wait_until
from harness.lagging_member import BULK_BYTES, FLAGS, Writer, compacted_to, left_behind
from harness.raw_grpc import WINDOW_UPDATE, frame
from harness.watch_client import Watch, create

SLOW_WINDOW = 8_000
# Small enough that the kernel keeps all events of a watcher that is not read: for one that takes nothing, a server ends the
# connection after --grpc-keepalive-timeout.
VALUE_BYTES = 400
# Of the log, for a member that is away: so many bytes behind its newest snapshot in memory; on disk, of files of 64 MB, those
# with what is behind the snapshot go.
LOG_BYTES_KEPT_MAX = 64 << 20
HEAVY_BYTES, HEAVY_PUTS = 1 << 20, 130


def heard(watch, count):
    """So many events, flat, and what else there is of them."""
    out = []
    while len(out) < count and (response := watch.next(30)) is not None:
        out += [(kind, pair[0], pair[1], pair[3]) for kind, pair, _ in response.events]
    return out


class SnapshotInstallTest(unittest.TestCase):
    def test_watchers_of_a_member_that_was_left_behind(self):
        with Cluster(*FLAGS) as cluster:
            leader = cluster.leader()
            away = next(member for member in cluster.members if member is not leader)
            writer = Writer(leader)
            writer.put(b"k0", b"first")
            wait_until("the first key", lambda: away.ctl("get", "k0", "--consistency=s").stdout)
            watches = [Watch(away.client_url, create(b"k", b"l")),
                       Watch(away.client_url, create(b"k", b"l", revision=2)),
                       Watch(away.client_url, create(b"k", b"l"), window=SLOW_WINDOW),
                       Watch(away.client_url, create(b"k1")),
                       Watch(away.client_url, create(b"k", b"l", revision=60))]
            for watch in watches:
                self.assertTrue(watch.next().created)

            def change():
                for i in range(40):
                    writer.put(b"k%d" % (i % 4), b"%d" % i + b"v" * VALUE_BYTES)
                writer.replace(b"k1", b"k2", b"replaced")
            change()  # The slow one has more than it takes.
            self.assertIs(left_behind(cluster, writer, BULK_BYTES, writer.bulk, change), away)
            self.assertTrue(away.log.wait_for("applied snapshot", 60), away.log.text())
            for text in ("receiving database snapshot", "received and saved database snapshot", "applying snapshot"):
                self.assertIn(text, away.log.text())
            senders = [member for member in cluster.members if member is not away]
            for text in ("sending database snapshot", "sent database snapshot", "sent merged snapshot"):
                wait_until(text, lambda said=text: any(said in member.log.text() for member in senders))
            change()
            for number, watch in enumerate(watches):
                with self.subTest(watch=number), watch:
                    wanted = writer.events if number == 1 else writer.events[1:]
                    if number == 3:
                        wanted = [event for event in wanted if event[1] == b"k1"]
                    if number == 4:
                        wanted = [event for event in wanted if event[3] >= 60]
                    if number == 2:
                        more = struct.pack(">I", 1 << 28)
                        watch.connection.send(frame(WINDOW_UPDATE, 0, 0, more), frame(WINDOW_UPDATE, 0, 1, more))
                    self.assertEqual([event[1:] for event in heard(watch, len(wanted))], [event[1:] for event in wanted])
            cluster.wait_for_equal_hashes()

    def test_a_crash_while_the_database_is_taken_over(self):
        with Cluster(*FLAGS) as cluster:
            leader = cluster.leader()
            away = next(member for member in cluster.members if member is not leader)
            away.kill()
            writer = Writer(leader)
            last = int(leader.status()["raftIndex"])
            writer.bulk()
            wait_until("a log that begins behind what the member has", lambda: compacted_to(leader) > last)
            away.launch()
            self.assertTrue(away.log.wait_for("applying snapshot", 60), away.log.text())
            away.restart()
            cluster.wait_for_equal_hashes()
            snap = Path(away.data_dir, "member", "snap")
            wait_until("no file of the transfer",
                       lambda: {path.name for path in snap.iterdir() if path.suffix != ".snap"} == {".touch", "db"})

    def test_a_log_that_waits_for_nobody(self):
        """One member is away: the others keep a bounded part of the log for it, however few and large its entries, in memory
        and on disk. Back, it gets a database."""
        with Cluster(STEADY_3S, "--max-wals=1") as cluster:
            leader = cluster.leader()
            writer = Writer(leader)
            heavy = b"x" * HEAVY_BYTES

            def write():
                for _ in range(HEAVY_PUTS):
                    writer.put(b"heavy", heavy)
                leader.ctl("compact", leader.status()["header"]["revision"], "--physical", "--command-timeout=60s")
            away = left_behind(cluster, writer, HEAVY_BYTES, write)
            self.assertTrue(away.log.wait_for("applied snapshot", 60), away.log.text())
            cluster.wait_for_equal_hashes()
            for member in cluster.members:
                if member is away:
                    continue
                said = member.log_objects()
                snapshots = [line["snapshot-index"] for line in said if line["msg"] == "saved snapshot to disk"]
                # A compaction that drops nothing logs the index that it aimed at, which may be before the log's start.
                starts = itertools.accumulate((line["compact-index"] for line in said if line["msg"] == "compacted Raft logs"),
                                              max)
                kept = [snapshot - start for snapshot, start in zip(snapshots, starts)]
                self.assertGreater(len(kept), 1)
                self.assertLessEqual(max(kept) * HEAVY_BYTES, LOG_BYTES_KEPT_MAX)
                files = [path.name for path in Path(member.data_dir, "member", "wal").glob("*.wal")]
                self.assertLess(len(files), HEAVY_PUTS * HEAVY_BYTES // (64 << 20) + 1, files)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Snapshots of the log")
