#!/usr/bin/env python3
"""A member is closed and opened again in one process: after damage, and after a forced start."""

import json
import os
import shlex
import shutil
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, certificates, wait_until
from harness.faulty_disk import FaultyDisk
from harness.lineages import TWO_HISTORIES
from harness.store_damage import (
    DAMAGES,
    NO_EXPORT,
    WAITING,
    contents,
    damage_end_of_log,
    damage_value,
    fill,
    stop,
    store_of,
    wait_for_line,
    wait_until_idle,
    wait_until_repaired,
)

AUTO = "--initial-cluster-state=auto"
GONE = "the member's files are gone"


def refuses(url):
    try:
        socket.create_connection(("127.0.0.1", int(url.rsplit(":", 1)[1])), harness.COMMAND_SECONDS_MAX).close()
    except ConnectionRefusedError:
        return True
    return False


def copies_of(member):
    return sorted(member.data_dir.glob("member.set-aside-*"))


def status_at(peer_url):
    try:
        return harness.http_request(peer_url, "/version")[0]
    except (OSError, harness.http.client.HTTPException):
        return None


class Lifecycle(unittest.TestCase):
    def folder(self):
        return Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))

    def check_data(self, member, data):
        wait_until("the data", lambda: contents(member) == data, 90)

    def test_flags_from_pipes_outlast_a_repair(self):
        certificate, key = certificates.Authority(self.folder()).sign("member", "member", "IP:127.0.0.1")
        with Cluster() as cluster:
            data = fill(cluster)
            member = cluster.followers()[0]
            stop(member)
            damage_value(member, data[b"key5"])
            settings = dict(word[2:].split("=", 1) for word in member.command()[1:] if "net-threads" not in word)
            settings |= {name: int(value) for name, value in settings.items() if value.isdigit()}
            settings["listen-client-urls"] += f",https://127.0.0.1:{harness.free_port()}"
            settings["client-transport-security"] = {"cert-file": str(certificate), "key-file": "/dev/fd/9"}
            script = f"exec {harness.SERVER} --config-file <(echo {shlex.quote(json.dumps(settings))}) 9< <(cat {key})"
            member.command = lambda: ["bash", "-c", script]
            member.launch()
            wait_until_repaired(member)
            self.check_data(member, data)
            self.assertEqual(member.log.text().count("configuring client listeners"), 1)

    def test_a_client_read_finds_the_damage(self):
        """The read cannot return an error, so its handler is unwound. A network thread passes calls on in batches."""
        with Cluster(NO_EXPORT) as cluster:
            data = fill(cluster)
            for threads, member in enumerate(cluster.followers()):
                stop(member)
                member.flags.append(f"--net-threads={threads}")
                member.start()
                damage_value(member, data[b"key5"])
                self.assertNotIn("?", member.ctl("get", "key5", check=False).stdout)
                wait_until_repaired(member)
                self.check_data(member, data)

    def test_ports_stay_bound_while_they_refuse(self):
        with Cluster("--snapshot-count=10", "--snapshot-catchup-entries=5") as cluster:
            data = fill(cluster)
            for member in cluster.members:
                stop(member)
            member = cluster.members[0]
            DAMAGES["no CURRENT"](member)
            wait_for_line(member.launch(), WAITING)
            wait_until("the peer port of a repair", lambda: status_at(member.peer_url) == 503)
            with self.assertRaises(OSError):
                socket.create_server(("127.0.0.1", int(member.peer_url.rsplit(":", 1)[1]))).close()
            cluster.start()
            self.check_data(member, data)

    @harness.only_ours("A data directory that is deleted")
    def test_deleted_data_directories_are_noticed(self):
        with Cluster() as cluster:
            fill(cluster, 2)
            kept, *lost = cluster.members
            for member in lost:
                # A member that has to create a file would notice the loss by that.
                wait_until_idle(member)
            for member in lost:
                member.pause()
                shutil.rmtree(member.data_dir)
                member.resume()
            for member in lost:
                self.assertEqual(member.wait(), 1)
                self.assertIn(GONE, member.log.text())
                self.assertIn("disappeared while the member ran", member.log.lines[-1])
            self.assertNotEqual(kept.ctl("put", "key", "value", "--command-timeout=1s", check=False).returncode, 0)

    @harness.only_ours("A data directory that is deleted")
    def test_a_store_that_is_replaced_is_not_marked(self):
        with Cluster() as cluster:
            member = cluster.members[0]
            wait_until_idle(member)
            member.pause()
            member.data_dir.rename(member.root / "moved")
            shutil.copytree(member.root / "moved", member.data_dir)
            member.resume()
            self.assertEqual(member.wait(), 1)
            self.assertIn("was replaced while the member ran", member.log.lines[-1])
            self.assertFalse((store_of(member) / "DIVERGED").exists())

    def test_damage_on_a_full_disk_is_repaired_once_there_is_room(self):
        disk = FaultyDisk(self.folder())
        with Cluster() as cluster:
            data = fill(cluster)
            member = cluster.followers()[0]
            stop(member)
            member.environment = disk.environment
            member.flags.append("--scrub-interval=500ms")
            member.start()
            # A write that fails would end the member, so it must be idle.
            wait_until_idle(member)
            disk.set_full(True)
            damage_value(member, data[b"key5"])
            wait_for_line(member, WAITING)
            disk.set_full(False)
            wait_until_repaired(member)
            self.check_data(member, data)

    def test_a_member_that_has_diverged_is_repaired_once_the_verdict_is_written(self):
        with Cluster() as cluster:
            data = fill(cluster, 2)
            member = cluster.members[0]
            stop(member)
            subprocess.run([harness.PROGRAMS / "alter_store_client", store_of(member), "key1", "another value"], check=True,
                           capture_output=True)
            (store_of(member) / "DIVERGED.tmp").mkdir()  # Only the write of the mark fails.
            wait_for_line(member.launch(), "cannot mark the store for a repair")
            self.assertIsNone(contents(member))
            (store_of(member) / "DIVERGED.tmp").rmdir()
            wait_until_repaired(member)
            self.check_data(member, data)

    def test_a_join_that_fails_keeps_one_copy(self):
        with Cluster(AUTO) as cluster:
            member = cluster.members[0]
            cluster.put("key", "value")
            member.kill()
            damage_end_of_log(member)
            log = self.folder()
            (segment,) = (Path(shutil.move(path, log)) for path in list((member.data_dir / "member/wal").glob("*.wal")))
            member.flags.append(f"--wal-dir={log}")
            # A file cannot be renamed to the name of a directory.
            obstacles = [segment.with_name(f"{segment.name}.set-aside-{number}") / "file" for number in range(1, 9)]
            for obstacle in obstacles:
                obstacle.mkdir(parents=True)
            for _ in range(4):
                self.assertEqual(member.launch().wait(90), 1)
            self.assertTrue((copies_of(member)[0] / "store/CURRENT").exists(), copies_of(member))
            self.assertEqual(len(copies_of(member)), 1)
            for obstacle in obstacles:
                shutil.rmtree(obstacle.parent)
            member.start()
            self.check_data(member, {b"key": b"value"})
            self.assertTrue((copies_of(member)[0] / "store/CURRENT").exists())

    def test_a_completed_join_deletes_no_copy(self):
        with Cluster(AUTO) as cluster:
            member = cluster.members[0]
            stop(member)  # After an early kill, its store could be empty.
            for number in (1, 2):
                (member.data_dir / f"member.set-aside-{number}").mkdir()
            shutil.rmtree(member.data_dir / "member/wal")
            wait_for_line(member.launch(), "promoted this member to a voter")
            member.stop()
            self.assertEqual([path.name[-1] for path in copies_of(member)], ["1", "2", "3"])

    def test_after_a_forced_start_a_survivor_joins_and_repairs_work(self):
        with Cluster(AUTO, NO_EXPORT, "--scrub-interval=500ms") as cluster:
            data = fill(cluster)
            forced, survivor, lost = cluster.members
            wait_until_idle(forced)  # A forced start drops the entries that its files do not show as committed.
            lost.kill()
            survivor.pause()
            forced.kill()
            forced.flags.append("--force-new-cluster")
            forced.start()
            survivor.resume()
            wait_for_line(survivor, "promoted this member to a voter")
            self.check_data(survivor, data)
            damage_value(forced, data[b"key5"])
            wait_until_repaired(forced)
            self.check_data(forced, data)
            self.assertEqual(sorted(cluster.listed()), ["m0", "m1"])

    def test_after_a_forced_start_a_member_that_waits_for_a_repair_joins(self):
        with Cluster(AUTO, "--snapshot-count=10", "--snapshot-catchup-entries=5") as cluster:
            data = fill(cluster)
            forced, damaged, _ = cluster.members
            for member in cluster.members:
                stop(member)
            DAMAGES["no CURRENT"](damaged)
            wait_for_line(damaged.launch(), WAITING)
            damaged.pause()  # It must not be repaired before the removal is applied.
            forced.flags.append("--force-new-cluster")
            forced.start()
            damaged.resume()
            wait_for_line(damaged, harness.READY)
            self.check_data(damaged, data)
            self.assertEqual(len(copies_of(damaged)), 1)

    def test_a_member_that_an_operator_removes_stays_out(self):
        with Cluster(AUTO) as cluster:
            for member in cluster.members[:0:-1]:
                cluster.take_out(member)
                self.assertEqual(member.wait(), 0)
            self.assertEqual(list(cluster.listed()), ["m0"])

    def restore_alone(self, member, saved):
        restored = harness.run_server("snapshot", "restore", str(saved), f"--data-dir={member.data_dir}", "--name=m0",
                                      f"--initial-cluster=m0={member.peer_url}",
                                      f"--initial-advertise-peer-urls={member.peer_url}", seconds=90)
        self.assertEqual(restored.returncode, 0, restored.stderr)

    def test_a_restore_into_a_deleted_directory_stops_a_member_that_waits_for_a_repair(self):
        saved = self.folder() / "saved.db"
        with Cluster(AUTO, "--snapshot-count=10", "--snapshot-catchup-entries=5") as cluster:
            data = fill(cluster)
            member, damaged, lost = cluster.members
            member.ctl("snapshot", "save", str(saved))
            stop(damaged)
            lost.kill()
            member.kill()
            member.data_dir.rename(member.root / "data.moved")
            wait_for_line(member.launch(), "waiting to start")
            DAMAGES["no CURRENT"](damaged)
            wait_for_line(damaged.launch(), WAITING)
            self.restore_alone(member, saved)
            self.check_data(member, data)
            wait_for_line(damaged, TWO_HISTORIES)

    def test_a_waiting_member_with_old_data_starts_on_a_restore(self):
        saved = self.folder() / "saved.db"
        with Cluster(AUTO) as cluster:
            cluster.put("key", "value", at=cluster.members[0])
            cluster.members[0].ctl("snapshot", "save", str(saved))
            for member in cluster.members:
                member.kill()
            member = cluster.members[0]
            os.rename(member.data_dir / "member", member.data_dir / "member.set-aside-1")
            wait_for_line(member.launch(), "waiting to start")
            self.restore_alone(member, saved)
            wait_for_line(member, harness.READY)
            self.check_data(member, {b"key": b"value"})


if __name__ == "__main__":
    harness.main(at_a_time=3)
