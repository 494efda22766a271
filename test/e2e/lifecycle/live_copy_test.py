#!/usr/bin/env python3
"""A copy of a running member has its parts from different moments. The only voter starts on the latest sound one."""

import itertools
import json
import os
import shutil
import subprocess
import threading
import unittest

import harness
from harness import Cluster, wait_until
from harness.etcdutl import utl
from harness.store_damage import (
    DAMAGES,
    NO_EXPORT,
    contents,
    copy_over,
    next_start,
    put,
    rot_database,
    segment_of,
    store_of,
    wait_for_line,
    wal_of,
)

PARTS = ("wal", "store", "snap")
NEW_LOG = "the log ends before the member's data"


def keys_in_file(member):
    return json.loads(utl("snapshot", "status", member.data_dir / "member/snap/db", "-w", "json").stdout)["totalKey"]


class LiveCopy(unittest.TestCase):
    def record(self, *flags, size=1, has_learner=False):
        """Keeps the directory as it was at three moments of a run, in `self.moments`, and its data in `self.data`."""
        self.cluster = self.enterContext(Cluster("--backend-batch-interval=10ms", *flags, size=size))
        self.member = member = self.cluster.members[0]
        if has_learner:
            self.cluster.add(learner=True)
        self.moments, self.data, data = [], [], {}
        for moment in range(3):
            for key, value in ((b"short%d" % moment, b"value"), (b"long%d" % moment, b"<%d>" % moment * 1000)):
                wait_until("a put", lambda key=key, value=value: put(member, key, value))
                data[key] = value
            wait_until("the store's commit",
                       lambda key=key: any(key in path.read_bytes() for path in store_of(member).glob("*.recent")))
            if NO_EXPORT not in flags:
                wait_until("the database file", lambda: keys_in_file(member) == len(data))
            self.moments.append(member.root / f"moment{moment}")
            member.pause()
            copy_over(member.data_dir, self.moments[-1])
            member.resume()
            self.data.append(dict(data))
        self.header = member.status()["header"]
        member.kill()
        return member

    def assemble(self, **moments):
        shutil.rmtree(self.member.data_dir)
        copy_over(self.moments[0], self.member.data_dir)
        for part, moment in moments.items():
            shutil.rmtree(self.member.data_dir / "member" / part)
            copy_over(self.moments[moment] / "member" / part, self.member.data_dir / "member" / part)

    def check_starts_with(self, data):
        member = self.member.start()
        self.assertEqual(contents(member), data)
        self.assertEqual(member.status()["header"]["member_id"], self.header["member_id"])
        self.assertTrue(put(member, b"later", b"write"))
        member.kill()
        self.assertEqual(contents(member.start()), {**data, b"later": b"write"})
        self.assertNotIn(NEW_LOG, member.log.text())
        member.stop()
        checked = utl("check", member.data_dir)
        self.assertEqual(checked.returncode, 0, checked.stdout)

    def check_refuses(self, reason):
        segments = sorted(wal_of(self.member).iterdir())
        self.assertEqual(self.member.launch().wait(), 1)
        self.assertRegex(self.member.log.lines[-1], reason)
        self.assertEqual(sorted(wal_of(self.member).iterdir()), segments)

    def test_each_order_of_the_three_parts(self):
        self.record()
        for order in itertools.permutations(PARTS):
            with self.subTest(order=order):
                self.assemble(**{part: moment for moment, part in enumerate(order)})
                self.check_starts_with(self.data[2])

    def test_it_is_predicted_and_logged(self):
        for flags in ((), (NO_EXPORT,), ("--initial-cluster-state=auto",)):
            with self.subTest(flags=flags):
                member = self.record(*flags)
                self.assemble(store=1)
                self.assertRegex(next_start(member), "repairs the log.*then it runs")
                line = json.loads(wait_for_line(member.launch(), NEW_LOG))
                self.assertGreater(line["kept-index"], line["last-index"])
                wait_for_line(member, harness.READY)
                member.stop()
                self.check_starts_with(self.data[1])

    def test_a_torn_store_gives_way_to_the_database_file(self):
        member = self.record()
        for moments, latest in (({"store": 1, "snap": 2}, 2), ({"snap": 1, "store": 2}, 1), ({"wal": 1, "store": 2}, 1)):
            for damage in ("no CURRENT", "no value files"):
                with self.subTest(damage, **moments):
                    self.assemble(**moments)
                    DAMAGES[damage](member)
                    self.check_starts_with(self.data[latest])

    def test_it_refuses_if_it_can_tell_that_writes_are_gone(self):
        member = self.record()
        self.assemble(snap=1, store=2)
        DAMAGES["no value files"](member)
        (member.data_dir / "member/snap/.touch").write_text("it has stopped, so no copy has torn the store")
        self.check_refuses("acknowledged writes are lost.*etcdutl salvage")
        self.assemble(store=1, snap=2)
        rot_database(member, self.data[2][b"long2"])
        self.check_refuses("etcdutl salvage")
        self.assemble(store=1, snap=1)
        os.truncate(segment_of(member), segment_of(member).read_bytes().index(self.data[0][b"long0"]) + 100)
        self.check_refuses("ends in the middle of a record")

    def test_a_backup_from_an_earlier_run_is_not_overruled(self):
        member = self.record()
        self.assertTrue(put(member.start(), b"unwanted", b"write"))
        member.stop()
        shutil.rmtree(self.moments[2])
        copy_over(member.data_dir, self.moments[2])
        for wal in (1, 0):  # A backup under load reads the file later than the log.
            with self.subTest(wal=wal):
                self.assemble(wal=wal, snap=1, store=2)
                self.check_refuses("put back on purpose")
                shutil.rmtree(store_of(member))
                self.check_starts_with(self.data[1])

    def test_a_learner_makes_no_difference(self):
        self.record(has_learner=True)
        self.assemble(snap=2)
        self.assertEqual(contents(self.member.start()), self.data[2])

    def test_a_store_of_another_history_is_not_taken(self):
        member = self.record()
        shutil.rmtree(member.data_dir)
        member.start()
        for number in range(30):
            self.assertTrue(put(member, b"other%d" % number, b"history"))
        member.stop()
        shutil.rmtree(self.moments[2])
        copy_over(member.data_dir, self.moments[2])
        self.assemble(store=2)
        self.check_refuses("the log was damaged or replaced")

    def test_a_member_with_other_voters_refuses(self):
        self.record(size=3)
        for moments in ({"store": 1, "snap": 1}, {"snap": 1}):
            self.assemble(**moments)
            self.check_refuses("the log was damaged or replaced")
            self.assertNotIn("Go etcd", self.member.log.lines[-1])

    def test_so_does_one_whose_store_alone_knows_of_them(self):
        member = self.record().start()
        self.cluster.add().start()
        self.cluster.put("with", "another voter")
        for one in reversed(self.cluster.members):
            one.stop()
        shutil.rmtree(self.moments[2])
        copy_over(member.data_dir, self.moments[2])
        for damage in (None, "no CURRENT", "no value files"):
            with self.subTest(damage):
                self.assemble(store=2)
                if damage:
                    DAMAGES[damage](member)
                self.check_refuses("the log was damaged or replaced|acknowledged writes are lost")

    def test_copies_by_cp_and_tar_under_load(self):
        with Cluster(size=1) as cluster:
            (member,) = cluster.members
            acknowledged, ended = {}, threading.Event()

            def write():
                for number in itertools.count():
                    if put(member, b"%d" % number, b"value"):
                        acknowledged[b"%d" % number] = b"value"
                    if ended.wait(0.01):
                        return

            writer = threading.Thread(target=write)
            writer.start()
            copies = {}
            try:
                wait_until("some writes", lambda: len(acknowledged) > 10)
                for name, command in (("cp", 'cp -a "$0/." "$1"'), ("tar", 'tar -C "$0" -c . | tar -C "$1" -x')):
                    copies[member.root / name] = dict(acknowledged)
                    (member.root / name).mkdir()
                    # Both complain about files that change or go meanwhile.
                    subprocess.run(["sh", "-c", command, member.data_dir, member.root / name], check=False, capture_output=True)
            finally:
                ended.set()
                writer.join()
            for copy, before in copies.items():
                member.stop()
                member.data_dir = copy
                self.assertLessEqual(before.items(), contents(member.start()).items())


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="A damaged or diverged store")
