#!/usr/bin/env python3
"""A member with little to do leaves its disk alone, and loses nothing by that."""

import time
import unittest

import harness
from harness import Member, wait_until
from harness.store_damage import SMALL_COMMIT_SECONDS, contents, metric, put, wait_until_idle

COMMITS = "etcd_disk_backend_commit_duration_seconds_count"


def stamps(member):
    return {path: path.stat().st_mtime_ns for path in member.data_dir.glob("member/*/*")}


class QuietDisk(unittest.TestCase):
    def test_small_writes_share_a_commit_and_survive_a_kill_before_it(self):
        data = {b"key%d" % i: b"value" for i in range(12)}
        with Member() as member:
            wait_until_idle(member)
            began, before = time.monotonic(), metric(member, COMMITS)
            for key, value in data.items():
                self.assertTrue(put(member, key, value))
                time.sleep(0.15)
            commits = metric(member, COMMITS) - before
            self.assertLessEqual(commits, (time.monotonic() - began) / SMALL_COMMIT_SECONDS + 1)
            member.kill()
            self.assertEqual(contents(member.start()), data)

    def test_a_single_write_is_committed_in_the_end(self):
        with Member() as member:
            self.assertTrue(put(member, b"key", b"the only value"))
            logs = (member.data_dir / "member/store").glob
            wait_until("the value in the store",
                       lambda: any(b"the only value" in path.read_bytes() for path in logs("*.recent")))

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
