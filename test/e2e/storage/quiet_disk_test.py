#!/usr/bin/env python3
"""A member with little to do leaves its disk alone, and loses nothing by that."""

import time
import unittest

import harness
from harness import Member, wait_until
from harness.etcdutl import utl
from harness.store_damage import SMALL_COMMIT_SECONDS, contents, metric, put, wait_until_idle

COMMITS = "etcd_disk_backend_commit_duration_seconds_count"


def stamps(member):
    return {path: path.stat().st_mtime_ns for path in member.data_dir.glob("member/*/*")}


def is_in_store(member, value):
    return any(value in path.read_bytes() for path in member.data_dir.glob("member/store/*.recent"))


class QuietDisk(unittest.TestCase):
    def test_small_writes_share_a_commit_and_survive_a_kill_before_it(self):
        data = {b"key%d" % i: b"value" for i in range(12)}
        with harness.Cluster(size=2) as cluster:
            member = cluster.leader()
            wait_until_idle(member)
            began, before = time.monotonic(), metric(member, COMMITS)
            for key, value in data.items():
                self.assertTrue(put(member, key, value))
                time.sleep(0.15)
            commits = metric(member, COMMITS) - before
            self.assertLessEqual(commits, (time.monotonic() - began) / SMALL_COMMIT_SECONDS + 1)
            member.kill()
            self.assertEqual(contents(member.start()), data)

    def test_a_sole_voter_does_not_delay_small_commits(self):
        with Member() as member:
            began, writes = time.monotonic(), 12
            for number in range(writes):
                value = b"value number %02d" % number
                self.assertTrue(put(member, b"key", value))
                wait_until("the value in the store", lambda value=value: is_in_store(member, value))
            self.assertLess(time.monotonic() - began, writes * SMALL_COMMIT_SECONDS / 2)

    def test_a_sole_voter_notices_a_zeroed_end_of_its_log_and_salvage_has_the_writes(self):
        with Member() as member:
            for number in range(20):
                self.assertTrue(put(member, b"key%d" % number, b"value number %02d" % number))
            wait_until("the last value in the store", lambda: is_in_store(member, b"value number 19"))
            member.kill()
            (segment,) = member.data_dir.glob("member/wal/*.wal")
            with segment.open("r+b") as file:
                start = file.read(65536)
                file.seek(start.index(b"value number 00") // 512 * 512 + 512)
                file.write(bytes(65536))
            member.flags.append("--self-repair=false")
            self.assertEqual(member.launch().wait(), 1)
            self.assertRegex(member.log.text(), "the log .*ends at.*etcdutl salvage")
            saved = utl("salvage", f"--data-dir={member.data_dir}", member.root / "saved.db")
            self.assertIn("Saved 20 keys", saved.stdout + saved.stderr)
            member.flags.pop()
            self.assertEqual(len(member.start().ctl("get", "key", "--prefix", "--keys-only").stdout.split()), 20)

    def test_a_single_write_is_committed_in_the_end(self):
        with harness.Cluster(size=2) as cluster:
            member = cluster.leader()
            self.assertTrue(put(member, b"key", b"the only value"))
            wait_until("the value in the store", lambda: is_in_store(member, b"the only value"))

    def test_liveness_probes_write_nothing(self):
        with Member() as member:
            wait_until_idle(member)
            before = stamps(member)
            for _ in range(5):
                self.assertEqual(member.get("/livez")[0], 200)
                time.sleep(0.1)
            self.assertEqual(stamps(member), before)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Commits of the store")
