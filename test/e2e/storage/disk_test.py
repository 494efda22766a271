#!/usr/bin/env python3
"""Disks that are full, files that are damaged: a start that stops and says why, no write acknowledged that was not kept."""

import base64
import contextlib
import json
import os
import resource
import shutil
import socket
import subprocess
import unittest
from pathlib import Path

import harness
from harness import preload
from harness.disk_figures import folder_bytes, store_bytes
from harness.health_reports import doctor
from harness.large_store import fill
from harness.small_disk import small_disk

SEGMENT_BYTES = 64_000_000  # a log segment is made at once at its full size
FRAME_BYTES = 8
SECTOR_BYTES = 512  # what a disk writes whole
NO_FREE_INODES = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <sys/statvfs.h>
int fstatvfs(int fd, struct statvfs* info) {
  const int result = ((int (*)(int, struct statvfs*))dlsym(RTLD_NEXT, "fstatvfs"))(fd, info);
  info->f_files = %d;
  info->f_ffree = info->f_favail = 0;
  return result;
}
"""


def frames(data):
    """(offset, length with padding) of each record of a log segment, up to the zeros at its end."""
    offset = 0
    while offset + FRAME_BYTES <= len(data):
        field = int.from_bytes(data[offset:offset + FRAME_BYTES], "little", signed=True)
        if field == 0:
            return
        record = field & ((1 << 56) - 1)
        padding = (field >> 56) & 7 if field < 0 else 0
        yield offset, FRAME_BYTES + record + padding
        offset += FRAME_BYTES + record + padding


def segments(member):
    return sorted((member.data_dir / "member/wal").glob("*.wal"))


def has_reclaimed_space(member):
    """Whether the WAL is down to two segments, and the store to two value files and a few tables."""
    return folder_bytes(member.data_dir / "member/wal") < 2.5 * SEGMENT_BYTES and store_bytes(member) < 140_000_000


class Damage(unittest.TestCase):
    def written(self):
        """A killed member with 20 keys. Its segment, and the frames of it. The store has not caught up with the log."""
        member = harness.Member("--backend-batch-interval=10m")
        self.addCleanup(member.remove)
        member.start()
        for i in range(20):
            member.ctl("put", f"key{i}", f"value{i}")
        member.kill()
        segment = segments(member)[-1]
        return member, segment, list(frames(segment.read_bytes()))

    def change(self, path, offset, data):
        with open(path, "r+b") as file:
            file.seek(offset)
            file.write(data)

    def refuses_to_start(self, member, *texts):
        member.launch()
        self.assertNotEqual(member.wait(harness.START_SECONDS_MAX), 0)
        self.assertNotIn(harness.READY, member.log.text())
        for text in texts:
            self.assertIn(text, member.log.text())

    def test_a_torn_last_record_is_cut_off(self):
        member, segment, _ = self.written()
        member.start()
        member.ctl("put", "torn", "t" * 8 * SECTOR_BYTES)
        member.kill()
        # The power went in the middle of the big record: its later sectors are still the zeros the segment was made of.
        offset = [offset for offset, length in frames(segment.read_bytes()) if length > 8 * SECTOR_BYTES][-1]
        middle = (offset // SECTOR_BYTES + 4) * SECTOR_BYTES
        self.change(segment, middle, bytes(16 * SECTOR_BYTES))
        member.start()
        self.assertEqual(json.loads(member.ctl("get", "key", "--prefix", "-w", "json").stdout)["count"], 20)
        self.assertEqual(member.ctl("get", "torn").stdout, "")
        self.assertEqual(member.ctl("put", "again", "x").stdout, "OK\n")
        member.restart()
        self.assertEqual(member.ctl("get", "again", "--print-value-only").stdout, "x\n")

    def test_zeros_after_the_last_record_are_its_end(self):
        member, segment, found = self.written()
        with open(segment, "r+b") as file:
            file.truncate(found[-1][0] + found[-1][1])
        member.start()
        self.assertEqual(json.loads(member.ctl("get", "key", "--prefix", "-w", "json").stdout)["count"], 20)

    def test_damage_before_synced_records_stops_the_start(self):
        member, segment, found = self.written()
        offset, length = found[len(found) // 2]
        byte = segment.read_bytes()[offset + length // 2]
        self.change(segment, offset + length // 2, bytes([byte ^ 0x40]))
        self.refuses_to_start(member, *([segment.name] if harness.differs("A damaged log or store") else []))

    @harness.only_ours("A damaged log or store")
    def test_the_message_says_which_file_where_and_what_to_do(self):
        member, segment, found = self.written()
        offset, length = found[len(found) // 2]
        self.change(segment, offset + FRAME_BYTES, b"\xff" * (length - FRAME_BYTES))
        self.refuses_to_start(member, segment.name, str(offset), "backup")

    @harness.only_ours("A damaged log or store")
    def test_a_missing_segment_stops_the_start(self):
        member, segment, _ = self.written()
        member.start()
        member.stop()  # now the store holds all of it
        segment.unlink()
        self.refuses_to_start(member, str(segment.parent))
        self.assertEqual(segments(member), [])  # It can still be brought back.

    @harness.only_ours("A damaged log or store")
    def test_a_member_of_three_without_its_log_says_where_that_was(self):
        with harness.Cluster() as cluster:
            member = cluster.members[0]
            member.stop()
            for segment in segments(member):
                segment.unlink()
            self.refuses_to_start(member, str(member.data_dir / "member/wal"))

    def test_foreign_files_are_no_reason_to_stop(self):
        member, _, _ = self.written()
        (member.data_dir / "member/wal/notes.txt").write_text("hello")
        (member.data_dir / "member/snap/notes.txt").write_text("hello")
        member.start()
        self.assertEqual(json.loads(member.ctl("get", "key", "--prefix", "-w", "json").stdout)["count"], 20)

    @harness.only_ours("Store")
    def test_a_damaged_store_file_is_named(self):
        member, _, _ = self.written()
        for path in sorted(member.data_dir.rglob("MANIFEST-*")):
            self.change(path, 0, os.urandom(64))
            break
        else:
            self.fail("no MANIFEST in the data directory")
        member.flags.append("--self-repair=false")
        self.refuses_to_start(member, path.name)


class Full(unittest.TestCase):
    """A small tmpfs where root may mount one, else a limit of the size of files."""

    @harness.only_ours("A nearly full disk")
    def test_a_full_disk_acknowledges_nothing_it_did_not_keep(self):
        member = harness.Member("--backend-batch-interval=5ms")
        self.addCleanup(member.remove)
        # Two segments (one is prepared ahead) and some room for the store.
        small_disk(self, member.data_dir, 2 * SEGMENT_BYTES + 12 * 1024 * 1024)
        member.start()
        kept = []
        value = "v" * (1024 * 1024)
        for i in range(300):
            if member.ctl("put", f"key{i}", stdin=value, check=False, seconds=30).returncode != 0:
                break
            kept.append(f"key{i}")
        self.assertLess(len(kept), 300, "the disk never became full")
        self.assertGreater(len(kept), 3)
        member.kill()
        self.assertEqual(os.system(f"mount -o remount,size={4 * SEGMENT_BYTES + 200 * 1024 * 1024} '{member.data_dir}'"), 0)
        member.start()
        found = member.ctl("get", "key", "--prefix", "--keys-only").stdout.split()
        self.assertEqual(sorted(set(kept) - set(found)), [])
        self.assertEqual(member.ctl("get", kept[0], "--print-value-only").stdout, value + "\n")

    def nearly_full_findings(self, member):
        return [one["what"] for one in doctor(member)["findings"] if one["check"] == "disk_nearly_full"]

    @harness.only_ours("A nearly full disk")
    def test_a_disk_without_free_inodes(self):
        member = harness.Member()
        self.addCleanup(member.remove)
        small_disk(self, member.data_dir, "1g,nr_inodes=300")
        member.start().ctl("put", "kept", "1")
        self.assertEqual(self.nearly_full_findings(member), [])
        others = [member.data_dir / f"other{number}" for number in range(os.statvfs(member.data_dir).f_favail)]
        for path in others[50:]:
            path.touch()
        self.assertRegex("".join(self.nearly_full_findings(member)), "fewer than 100 free inodes")
        member.ctl("put", "kept", "2")
        with contextlib.suppress(OSError):  # The member may have taken one.
            for path in others[:50]:
                path.touch()
        harness.wait_until("a refusal", lambda: "space exceeded" in member.ctl("put", "small", "1", check=False).stderr)
        self.assertIn("space exceeded", member.ctl("put", "large", stdin="v" * 100_000, check=False).stderr)
        self.assertRegex("".join(self.nearly_full_findings(member)), "free inodes")
        for path in others:
            path.unlink(missing_ok=True)
        harness.wait_until("a write", lambda: member.ctl("put", "large", stdin="v" * 100_000, check=False).returncode == 0)
        self.assertEqual(self.nearly_full_findings(member), [])
        self.assertEqual(member.restart().ctl("get", "kept").stdout, "kept\n2\n")

    @harness.only_ours("A nearly full disk")
    def test_a_disk_that_does_not_count_free_inodes(self):
        for total in 0, 1000:
            member = harness.Member()
            self.addCleanup(member.remove)
            member.environment = preload.build(member.root / "inodes.so", NO_FREE_INODES % total)
            self.assertNotIn("inodes", "".join(self.nearly_full_findings(member.start())))
            member.ctl("put", "key", "value")

    def fill(self, member):
        """Writes new keys until one is refused, and returns how many were accepted."""
        for i in range(400):
            done = member.ctl("put", f"key{i}", "--command-timeout=30s", stdin=os.urandom(500_000).hex(), check=False)
            if done.returncode != 0:
                self.assertIn("database space exceeded", done.stderr)
                return i
        self.fail("the disk never became full")

    def compact(self, member):
        member.ctl("compaction", member.status()["header"]["revision"], "--physical", "--command-timeout=30s")

    @harness.only_ours("A nearly full disk")
    def test_rewriting_little_data_never_fills_a_small_disk(self):
        member = harness.Member()
        self.addCleanup(member.remove)
        small_disk(self, member.data_dir, "384m")
        member.start()
        for done in range(1, 23):
            subprocess.run([harness.BIN / "benchmark", f"--endpoints={member.client_url}", "put", "--total=20",
                            "--sequential-keys", "--key-space-size=20", "--val-size=1000000"], check=True, capture_output=True,
                           timeout=harness.COMMAND_SECONDS_MAX)
            self.assertEqual(member.status()["header"]["revision"], str(1 + done * 20), "no put was refused")
            self.compact(member)
            # In round 16 the compaction is the first entry of a segment. As in etcd, only a later one releases the old segment.
            member.ctl("lease", "grant", "1000")
            # The member reclaims the space in the background, which a fast client would outrun.
            harness.wait_until("the space is reclaimed", lambda: has_reclaimed_space(member), 120)
        before = member.hash()
        self.assertEqual(member.restart().hash(), before)

    @harness.only_ours("A nearly full disk")
    def test_writes_are_refused_before_the_disk_of_a_follower_is_full(self):
        cluster = harness.Cluster(harness.STEADY_3S, size=2)
        self.addCleanup(cluster.__exit__)
        leader, follower = cluster.members
        follower.flags.append("--leader-priority=0")
        small_disk(self, follower.data_dir, 2 * SEGMENT_BYTES + 40_000_000)
        cluster.start()
        kept = self.fill(leader)
        self.assertGreater(kept, 15)
        self.assertIn("the disk is nearly full", follower.log.text())
        follower.restart()
        self.assertEqual(len(follower.ctl("get", "key", "--prefix", "--keys-only").stdout.split()), kept)
        leader.ctl("del", "key", "--prefix")
        self.compact(leader)
        harness.wait_until("the end of the alarm", lambda: leader.ctl("alarm", "list").stdout == "")
        leader.ctl("put", "again", "x")
        cluster.wait_for_equal_hashes()

    def three_with_small_disks(self, count):
        cluster = harness.Cluster(harness.STEADY_3S)
        self.addCleanup(cluster.__exit__)
        for member in cluster.members[:count]:
            small_disk(self, member.data_dir, 2 * SEGMENT_BYTES + 40_000_000)
        cluster.start()
        return cluster

    @harness.only_ours("A nearly full disk")
    def test_one_full_disk_of_three_does_not_stop_writes(self):
        cluster = self.three_with_small_disks(1)
        short, other = cluster.members[:2]
        cluster.ctl("move-leader", cluster.id_of(short))
        cluster.put("key", "value", at=short)
        cluster.wait_for_equal_hashes()  # The new leader has heard from both successors.
        free = shutil.disk_usage(short.data_dir).free
        (short.data_dir / "filler").write_bytes(bytes(free - 2_000_000))
        harness.wait_until("another leader", lambda: cluster.leader() is not short)
        for member in (short, other):
            member.ctl("put", member.name, "accepted")
        self.assertEqual(other.ctl("alarm", "list").stdout, "")
        cluster.wait_for_equal_hashes()

    @harness.only_ours("A nearly full disk")
    def test_three_equally_full_disks_refuse_writes_and_keep_running(self):
        cluster = self.three_with_small_disks(3)
        self.assertGreater(self.fill(cluster), 15)
        self.assertEqual(len(cluster.alive()), 3)
        cluster.wait_for_equal_hashes()

    @harness.only_ours("A nearly full disk")
    def test_a_disk_without_room_for_a_second_segment_is_usable(self):
        member = harness.Member()
        self.addCleanup(member.remove)
        small_disk(self, member.data_dir, "100m")
        self.assertGreater(self.fill(member.start()), 10)
        self.assertEqual(member.ctl("del", "key0").stdout, "1\n")

    @harness.only_ours("A nearly full disk")
    def test_a_compaction_frees_a_disk_that_short_values_filled(self):
        member = harness.Member()
        self.addCleanup(member.remove)
        small_disk(self, member.data_dir, "150m")
        member.start()
        for _ in range(1000):
            puts = [{"request_put": {"key": os.urandom(8).hex(), "value": os.urandom(600).hex()}} for _ in range(128)]
            code, _, body = member.get("/v3/kv/txn", "POST", json.dumps({"success": puts}))
            if code != 200:
                break
        self.assertIn(b"database space exceeded", body)
        member.ctl("del", "", "--prefix", "--command-timeout=30s")
        self.compact(member)
        harness.wait_until("the end of the alarm", lambda: member.ctl("put", "again", "x", check=False).returncode == 0)

    @harness.only_ours("etcdutl snapshot restore into an empty")
    def test_restore_into_a_mounted_wal_directory(self):
        with harness.Member() as source:
            source.ctl("put", "k", "v")
            source.ctl("snapshot", "save", str(source.root / "saved.db"))
            for place in ("wal", "data/wal", "data/member/wal"):
                member = harness.Member()
                self.addCleanup(member.remove)
                wal = member.root / place
                small_disk(self, wal, 3 * SEGMENT_BYTES)
                (wal / "lost+found").mkdir()
                member.flags = [f"--wal-dir={wal}/"]
                flags = [flag for flag in member.command()[1:] if not flag.startswith(("--listen", "--advertise", "--net"))]
                subprocess.run([harness.BIN / "etcdutl", "snapshot", "restore", source.root / "saved.db", *flags], check=True,
                               capture_output=True)
                self.assertEqual(sorted(path.suffix for path in wal.iterdir()), ["", ".wal"])
                self.assertEqual(member.start().ctl("get", "k").stdout, "k\nv\n")

    def test_a_log_that_cannot_be_made_stops_the_start(self):
        limit = 1024 * 1024
        member = harness.Member(limits=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (limit, limit)))
        self.addCleanup(member.remove)
        member.launch()
        self.assertEqual(member.wait(), 1 if harness.differs("A nearly full disk") else 2)  # not ended by the signal SIGXFSZ
        self.assertNotIn(harness.READY, member.log.text())
        self.assertIn("file too large", member.log.text().lower())

    def test_too_few_descriptors_are_said_before_anything_is_made(self):
        member = harness.Member(limits=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (32, 32)))
        self.addCleanup(member.remove)
        member.launch()
        self.assertEqual(member.wait(), 1)
        self.assertIn('"msg":"file descriptor limit of etcd process is too low; please set higher","limit":32,'
                      '"recommended-limit":150', member.log.text())
        self.assertFalse(Path(member.data_dir, "member").exists())


class Descriptors(unittest.TestCase):
    @harness.only_ours("Store")
    def test_open_tables_leave_the_clients_their_share(self):
        limit = 256 + 4 * int(harness.net_threads())  # Each network thread holds four descriptors.
        with harness.Member(limits=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))) as member:
            fill(member, 80_000, 900)
            self.assertIsNotNone(member.hash())  # reads every table
            for _ in range(55):
                client = harness.http_connection(member.client_url, 10 * harness.PATIENCE)
                self.addCleanup(client.close)
                client.request("GET", "/version")
                self.assertEqual(client.getresponse().status, 200)

    def test_idle_clients_leave_the_store_its_files(self):
        """More clients than descriptors: those over the limit wait, and the store opens what files it needs."""
        limit = 400
        with harness.Member("--backend-batch-interval=10ms",
                            limits=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))) as member:
            port = int(member.client_url.rsplit(":", 1)[1])
            kept = harness.http_connection(member.client_url, harness.COMMAND_SECONDS_MAX)
            self.addCleanup(kept.close)

            def put(key, value):
                encoded = [base64.b64encode(text.encode()).decode() for text in (key, value)]
                kept.request("POST", "/v3/kv/put", json.dumps(dict(zip(("key", "value"), encoded))))
                answer = kept.getresponse()
                self.assertIn("revision", answer.read().decode())

            put("before", "1")
            crowd = [socket.create_connection(("127.0.0.1", port)) for _ in range(600)]
            for one in crowd:
                self.addCleanup(one.close)
                one.sendall(b"GET /health HTTP/1.1\r\nHost: a\r\n\r\n")
            for i in range(60):  # enough for several tables
                put(f"key{i}", "v" * 1_000_000)
            self.assertTrue(member.runs(), member.log.text()[-2000:])
            open_files = len(os.listdir(f"/proc/{member.process.pid}/fd"))
            self.assertLess(open_files, limit - 20)
            for one in crowd:
                one.close()
            self.assertEqual(member.ctl("get", "before", "--print-value-only").stdout, "1\n")


class Quota(unittest.TestCase):
    def test_over_quota_writes_are_refused_and_reads_served(self):
        with harness.Member(f"--quota-backend-bytes={16 * 1024 * 1024}") as member:
            value = "v" * (1024 * 1024)
            for i in range(40):
                done = member.ctl("put", f"key{i % 50}", stdin=value, check=False)
                if done.returncode != 0:
                    break
            self.assertIn("etcdserver: mvcc: database space exceeded", done.stderr)
            self.assertEqual(member.ctl("get", "key0", "--print-value-only").stdout, value + "\n")
            self.assertEqual(member.ctl("del", "key1").stdout, "1\n")
            member.restart()  # the alarm stays
            done = member.ctl("put", "small", "x", check=False)
            self.assertIn("etcdserver: mvcc: database space exceeded", done.stderr)


    def test_leases_count(self):
        """Else a client that never ends its leases fills the disk, and the memory of all members."""
        with harness.Member("--quota-backend-bytes=60000") as member:
            connection = harness.http_connection(member.client_url, harness.COMMAND_SECONDS_MAX)
            self.addCleanup(connection.close)
            for _ in range(6000):
                connection.request("POST", "/v3/lease/grant", '{"TTL": 3600}')
                answer = connection.getresponse().read().decode()
                if "ID" not in answer:
                    break
            self.assertIn("etcdserver: mvcc: database space exceeded", answer)


class OldDirectories(unittest.TestCase):
    def test_a_directory_without_permission_to_write(self):
        if os.geteuid() == 0:
            self.skipTest("root may write everywhere")
        member = harness.Member()
        self.addCleanup(member.remove)
        Path(member.data_dir).mkdir(mode=0o500)
        member.launch()
        self.assertEqual(member.wait(), 1)
        self.assertIn("cannot", member.log.text())


if __name__ == "__main__":
    harness.main()
