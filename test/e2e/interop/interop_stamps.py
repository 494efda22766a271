#!/usr/bin/env python3
"""Times and authors beside Go etcd, which shares the log and must ignore them. EARLIER names the program of our last release,
for one more case."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import auth_client, store_damage
from harness.key_store import KeyStore
from harness.stamps import history, moment

REFERENCE = Path(os.environ["ETCD_REFERENCE"])
ROOT = "--user=root:root"


def stamps_of(member, key, *flags):
    return [("time" in change, change.get("author")) for change in history(member, key, *flags)]


def largest_value(member, limit):
    return max(size for size in range(limit - 40, limit)
               if member.ctl("put", "large", "x" * size, check=False).returncode == 0)


class Mixed(unittest.TestCase):
    def check_beside(self, program):
        if not Path(program).exists():
            self.skipTest(f"there is no {program}")
        with harness.Cluster("--bcrypt-cost=4", "--max-request-bytes=1000", programs=[program, None, None]) as cluster:
            other, ours, _ = cluster.members
            KeyStore(ours).put("key", "1")
            placed = moment()
            KeyStore(ours).put("key", "2")
            KeyStore(other).put("key", "3")
            unplaced = moment()
            KeyStore(ours).put("key", "4")
            # Request ids are random, so their length varies by a byte or two. A stamp would take 25.
            self.assertAlmostEqual(largest_value(ours, 1000), largest_value(other, 1000), delta=3)
            cluster.wait_for_equal_hashes()
            self.assertEqual(ours.ctl("get", "key", f"--at={placed}").stdout, "key\n1\n")
            self.assertIn("revisions 3 to 4", ours.ctl("get", "key", f"--at={unplaced}", check=False).stderr)
            self.assertIn("1 change was left out", ours.ctl("undo", "--by=127.0.0.1", "--prefix=key").stderr)
            self.assertEqual(stamps_of(other, "key"), [(False, None)] * 4)
            self.assertIn("keeps no times", other.ctl("undo", "--by=root", check=False).stderr)

            auth_client.enable(ours)
            other.ctl("put", "key", "5", ROOT)
            known = (True, "127.0.0.1")
            for member in cluster.members[1:]:
                self.assertEqual(stamps_of(member, "key", ROOT), [known, known, (False, None), known, (False, "root")])
            both = harness.ctl("history", "key", ROOT, endpoint=f"{other.client_url},{ours.client_url}")
            self.assertEqual(both.stdout, ours.ctl("history", "key", ROOT).stdout)

    def test_3_5(self):
        self.check_beside(REFERENCE / "etcd-3.5.37")

    def test_3_6(self):
        self.check_beside(REFERENCE / "etcd-last-release")

    def test_3_7(self):
        self.check_beside(REFERENCE / "etcd")

    def test_our_last_release(self):
        self.check_beside(os.environ.get("EARLIER", "EARLIER"))


class ThereAndBack(unittest.TestCase):
    def check_continued_by(self, program, prepare):
        with harness.Member() as member:
            store = KeyStore(member)
            store.put("kept")
            for _ in range(70):
                store.put("busy")
            kept = history(member, "kept")
            member.stop()
            prepare(member)
            member.program = program
            member.start()
            store.put("theirs")
            store.compact(store.put("busy"))
            member.ctl("defrag")
            member.stop()
            member.program = harness.SERVER
            member.start()
            store.put("busy")
            self.assertEqual(stamps_of(member, "busy") + stamps_of(member, "theirs"),
                             [(False, None), (True, "127.0.0.1"), (False, None)])
            return kept, history(member, "kept")

    def test_go_etcd_keeps_the_stamps_in_the_database(self):
        self.assertEqual(*self.check_continued_by(REFERENCE / "etcd", lambda member: None))

    def test_our_last_release_takes_over_the_database_file(self):
        if "EARLIER" not in os.environ:
            self.skipTest("EARLIER is not set")
        self.check_continued_by(os.environ["EARLIER"], lambda member: shutil.rmtree(store_damage.store_of(member)))

    def test_go_s_tools_take_a_snapshot_with_stamps(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        restored = harness.Member()
        with harness.Member() as member:
            for _ in range(70):
                KeyStore(member).put("key")
            expected = history(member, "key")
            member.ctl("snapshot", "save", str(folder / "saved.db"))
        restore = ["restore", f"--data-dir={restored.data_dir}", f"--initial-cluster=default={restored.peer_url}",
                   f"--initial-advertise-peer-urls={restored.peer_url}"]
        for arguments in (["status"], restore):
            subprocess.run([REFERENCE / "etcdutl", "snapshot", *arguments, folder / "saved.db"],
                           check=True, capture_output=True)
        with restored:
            self.assertEqual(history(restored, "key"), expected)


if __name__ == "__main__":
    harness.main(at_a_time=2)
