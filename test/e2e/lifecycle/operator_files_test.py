#!/usr/bin/env python3
"""An operator deletes, moves, swaps and copies the files of members that have only etcd's flags."""

import contextlib
import http.client
import json
import os
import shutil
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.etcdutl import utl
from harness.store_damage import (
    DAMAGES,
    SMALL_LOG,
    WAITING,
    contents,
    copy_over,
    fill,
    put,
    stop,
    store_of,
    wait_for_line,
    wait_until_idle,
    wait_until_repaired,
)

GONE = "the member's files are gone"
MOVED = "the member's files were moved"
HALTED = "waiting for an operator"


def files_of(folder):
    """Shows every write, creation and rename."""
    return {path.relative_to(folder): (path.stat().st_size, path.stat().st_mtime_ns) for path in folder.rglob("*")}


def write(member, prefix, count=10):
    data = {b"%s%d" % (prefix, i): b"<%d>" % i * (1000 if i % 2 else 2) for i in range(count)}
    for key, value in data.items():
        assert put(member, key, value)
    return data


def wipe(member, part="."):
    member.pause()  # Otherwise it may create a file in a directory that is being emptied.
    shutil.rmtree((member.data_dir / part).resolve())
    member.resume()


def create_files(member):
    """Makes a member with SMALL_LOG create files, unless it has stopped serving."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        for _ in range(15):
            put(member, b"during", b"x" * 2000)
    member.ctl("defrag", "--command-timeout=2s", "--dial-timeout=1s", check=False)


@harness.only_ours("A data directory that is deleted")
class Running(unittest.TestCase):
    def test_a_wiped_directory_stays_away_and_the_member_is_added_again(self):
        with Cluster() as cluster:
            data = fill(cluster, 2)
            old = cluster.followers()[0]
            wipe(old)
            self.assertEqual(old.wait(), 1)
            self.assertIn(GONE, old.log.text())
            self.assertFalse(old.data_dir.exists())
            cluster.take_out(old)
            new = cluster.add()
            new.data_dir = old.data_dir
            self.assertEqual(contents(new.start()), data)

    def test_a_deleted_store_is_repaired_and_a_deleted_log_is_not_created_again(self):
        with Cluster() as cluster:
            data = fill(cluster, 2)
            member = cluster.followers()[0]
            wait_until_idle(member)
            wipe(member, "member/store")
            wait_until_repaired(member)
            self.assertEqual(contents(member), data)
            wait_until_idle(member)
            wipe(member, "member/wal")
            self.assertEqual(member.wait(), 1)
            self.assertFalse((member.data_dir / "member/wal").exists())

    def test_a_wipe_that_begins_with_the_store_starts_no_repair(self):
        with Cluster() as cluster:
            fill(cluster, 2)
            member = cluster.followers()[0]
            wait_until_idle(member)
            (store_of(member) / "CURRENT").unlink()
            wait_for_line(member, GONE)
            wipe(member)
            self.assertEqual(member.wait(), 1)
            self.assertFalse(member.data_dir.exists())

    def test_with_auto_a_wiped_member_joins_again_at_its_next_start(self):
        with Cluster("--initial-cluster-state=auto") as cluster:
            data = fill(cluster, 2)
            member = cluster.followers()[0]
            wipe(member)
            self.assertEqual(member.wait(), 1)
            self.assertFalse(member.data_dir.exists())
            wait_for_line(member.launch(), harness.READY)
            wait_until("the data", lambda: contents(member) == data, 90)

    def test_a_member_that_waits_for_a_repair_ends_when_it_is_wiped(self):
        with Cluster(*SMALL_LOG) as cluster:
            fill(cluster)
            for member in cluster.members:
                stop(member)
            DAMAGES["no CURRENT"](member)
            wait_for_line(member.launch(), WAITING)
            wipe(member)
            self.assertEqual(member.wait(), 1)
            self.assertFalse(member.data_dir.exists())

    def test_files_that_are_swapped_in_are_left_alone(self):
        with Member(*SMALL_LOG) as member:
            data = write(member, b"saved")
            member.ctl("snapshot", "save", member.root / "saved.db")
            for number, part in enumerate((".", "member")):
                restored = member.root / f"restored{number}"
                done = utl("snapshot", "restore", member.root / "saved.db", f"--data-dir={restored}",
                           f"--initial-cluster=default={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}")
                self.assertEqual(done.returncode, 0, done.stderr)
                before = files_of(restored / "member")
                write(member, b"later")
                (member.data_dir / part).resolve().rename(member.root / f"old{number}")
                (restored / part).resolve().rename((member.data_dir / part).resolve())
                create_files(member)
                wait_for_line(member, GONE)
                member.stop()
                self.assertEqual(files_of(member.data_dir / "member"), before, part)
                self.assertEqual(contents(member.start()), data, part)

    def test_a_moved_directory_keeps_taking_the_writes(self):
        for part in (".", "member/wal", "member/store"):
            with Member(*SMALL_LOG) as member:
                data = write(member, b"before")
                path = (member.data_dir / part).resolve()
                path.rename(member.root / "moved")
                wait_for_line(member, MOVED)
                data |= write(member, b"after", 15)
                member.ctl("defrag")
                member.stop()
                self.assertFalse(path.exists(), part)
                (member.root / "moved").rename(path)
                self.assertEqual(contents(member.start()), data, part)

    def test_the_only_member_outlives_its_files_so_that_no_supervisor_starts_an_empty_one(self):
        def probes():
            with contextlib.suppress(ConnectionRefusedError):  # The line is logged before the port opens again.
                return [member.get(path)[0] for path in ("/livez", "/readyz")]

        for is_busy in (False, True):
            with Member(*SMALL_LOG) as member:
                write(member, b"key")
                wipe(member)
                if is_busy:
                    create_files(member)
                wait_for_line(member, HALTED)
                self.assertEqual(wait_until("the port is open", probes), [200, 503])
                self.assertIsNone(contents(member))
                self.assertEqual(member.stop(), -15)
                self.assertFalse(member.data_dir.exists())


class Stopped(unittest.TestCase):
    @harness.only_ours("Store")
    def test_a_copy_that_is_put_back_opens_as_what_was_copied(self):
        for end in (Member.stop, Member.kill):
            with Member(*SMALL_LOG) as member:
                data = write(member, b"copied")
                end(member)
                copy_over(member.data_dir, member.root / "copy")
                for runs in (1, 2):
                    for run in range(runs):
                        write(member.start(), b"later%d" % run, 15)
                        member.stop()
                    copy_over(member.root / "copy", member.data_dir)
                    checked = utl("check", member.data_dir)
                    self.assertEqual(checked.returncode, 0, checked.stdout + checked.stderr)
                    self.assertEqual(contents(member.start()), data)
                    self.assertTrue(list(store_of(member).glob(f"*.left-over-{runs}")), os.listdir(store_of(member)))
                    added = write(member, b"new", 2)
                    self.assertEqual(contents(member.restart()), data | added)
                    member.stop()

    @harness.only_ours("Store")
    def test_a_copy_of_a_go_directory_that_is_put_back_replaces_the_store(self):
        with Member() as member:
            data = write(member, b"copied")
            member.stop()
            self.assertEqual(utl("migrate", "--data-dir", member.data_dir, "--target-version=3.7").returncode, 0)
            shutil.rmtree(store_of(member))
            copy_over(member.data_dir, member.root / "copy")
            write(member.start(), b"later")
            member.stop()
            copy_over(member.root / "copy", member.data_dir)
            self.assertEqual(contents(member.start()), data)
            self.assertTrue((member.data_dir / "member/store.displaced.set-aside-1/CURRENT").exists())

    @harness.only_ours("Store")
    def test_a_database_that_is_left_over_from_a_later_run_is_not_used(self):
        with Member() as member:
            data = write(member, b"copied")
            stop(member)
            copy_over(member.data_dir, member.root / "copy")
            write(member.start(), b"later")
            member.stop()
            self.assertEqual(utl("migrate", "--data-dir", member.data_dir, "--target-version=3.7").returncode, 0)
            copy_over(member.root / "copy", member.data_dir)
            self.assertEqual(contents(member.start()), data)
            self.assertIn(b"later", (member.data_dir / "member/snap/db.set-aside-1").read_bytes())

    def test_a_snapshot_in_the_place_of_the_database_is_served(self):
        with Member() as member:
            data = write(member, b"snapshot")
            member.ctl("snapshot", "save", member.root / "saved.db")
            index = int(member.status()["raftAppliedIndex"])
            member.stop()
            shutil.rmtree(member.data_dir)
            member.start()
            # As in Go etcd, the entries after the snapshot's index are applied to it.
            while int(member.status()["raftIndex"]) <= index:
                put(member, b"old", b"x")
            member.ctl("del", "old")
            member.stop()
            shutil.copy(member.root / "saved.db", member.data_dir / "member/snap/db")
            self.assertEqual(contents(member.start()), data)
            if harness.differs("Store"):
                self.assertTrue((member.data_dir / "member/store.displaced.set-aside-1/CURRENT").exists())
            self.assertEqual(contents(member.restart()), data)

    @harness.only_ours("A damaged log or store")
    def test_a_snapshot_of_another_cluster_is_refused(self):
        with Member() as other, Member() as member:
            write(member, b"own")
            member.stop()
            other.ctl("snapshot", "save", member.data_dir / "member/snap/db")
            self.assertEqual(member.launch().wait(), 1)
            self.assertIn("etcdutl snapshot restore", json.loads(member.log.lines[-1])["error"])

    @harness.only_ours("A damaged log or store")
    def test_a_snapshot_that_the_log_does_not_reach_is_refused(self):
        with Member(*SMALL_LOG) as member:
            data = write(member, b"first", 1)
            member.ctl("snapshot", "save", member.root / "saved.db")
            data |= write(member, b"later", 25)
            wait_for_line(member, "saved snapshot to disk")
            member.stop()
            database = member.data_dir / "member/snap/db"
            shutil.copy(member.root / "saved.db", database)
            self.assertEqual(member.launch().wait(), 1)
            self.assertIn("etcdutl snapshot restore", json.loads(member.log.lines[-1])["error"])
            database.unlink()
            self.assertEqual(contents(member.start()), data)


if __name__ == "__main__":
    harness.main(at_a_time=3)
