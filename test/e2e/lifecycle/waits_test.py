#!/usr/bin/env python3
"""A member that refuses clients serves again or exits once the cause is gone. src/lifecycle/waits.md lists the states."""

import shutil
import subprocess
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.lineages import restore, start_together, wait_for_one_lineage, wipe
from harness.store_damage import contents, fill, put, stop, store_of, wait_for_line, wait_until_repaired
from harness.trimmed_log import TrimmedCluster

AUTO = "--initial-cluster-state=auto"


def wait_for_data(data, member):
    wait_until(f"the data on {member.name}", lambda: contents(member) == data, 60)


def move(cluster, member):
    member.stop()
    member.peer_url = f"http://127.0.0.1:{harness.free_port()}"
    member.flags += [AUTO, f"--initial-cluster={cluster.initial()}"]
    wait_for_line(member.launch(), "updated its peer URLs")
    wait_for_line(member, harness.READY)


class Moves(unittest.TestCase):
    def check_move_of_lagging_member(self, cluster, meanwhile=lambda: None):
        data = fill(cluster, 2)
        member = cluster.members[-1]
        member.stop()
        meanwhile()
        cluster.trim()
        move(cluster, member)
        wait_for_data(data, member)
        self.assertIn('"applied snapshot"', member.log.text())
        self.assertEqual(cluster.listed()[member.name]["peerURLs"], [member.peer_url])

    def test_a_moved_member_needs_a_snapshot(self):
        with TrimmedCluster() as cluster:  # The others need no `auto`.
            self.check_move_of_lagging_member(cluster)

    def test_the_others_have_moved_meanwhile(self):
        with TrimmedCluster(AUTO) as cluster:
            self.check_move_of_lagging_member(cluster, lambda: [move(cluster, other) for other in cluster.alive()])


class Refusals(unittest.TestCase):
    def test_a_restored_majority_gets_its_old_data_back(self):
        with Cluster() as cluster:
            data = fill(cluster, 2)
            wait_for_one_lineage(cluster.members)
            *restored, third = cluster.members
            third.ctl("snapshot", "save", third.root / "saved.db")
            for _ in range(2):
                logged = len(third.log.lines)
                for member in restored:
                    member.kill()
                    member.data_dir.rename(member.root / "old")
                    restore(member, third.root / "saved.db", cluster.members)
                start_together(*restored)
                wait_for_line(third, "the majority of the members has another history", logged)
                code, _, body = third.get("/v3/kv/range", "POST", '{"key":"a2V5","serializable":true}')
                self.assertEqual((code, b"another history" in body), (503, True), body)
                wipe(*restored)
                for member in restored:  # The first one completes a quorum.
                    (member.root / "old").rename(member.data_dir)
                    member.start()
                    wait_for_data(data, third)
                wait_until("readiness", lambda: third.get("/readyz")[0] == 200)

    def test_a_leader_does_not_compare_its_data_with_a_restored_majority(self):
        with Cluster() as cluster:
            fill(cluster, 2)
            wait_for_one_lineage(cluster.members)
            *restored, third = cluster.members
            third.ctl("snapshot", "save", third.root / "saved.db")
            third.flags.append("--election-timeout=20000")  # It leads for that long without a quorum.
            third.restart()
            cluster.leader().ctl("move-leader", cluster.id_of(third))
            data = fill(cluster, 3)
            for member in restored:
                member.kill()
            for member in restored:
                member.data_dir.rename(member.root / "old")
                restore(member, third.root / "saved.db", cluster.members)
            start_together(*restored)
            for number in range(20):  # past the end of the third member's log
                self.assertTrue(put(restored[0], b"other%d" % number, b"history"))
            self.assertIsNone(third.log.wait_for("data differs", 5))  # It compares every two seconds.
            wipe(*restored)
            for member in restored:
                (member.root / "old").rename(member.data_dir)
            start_together(*restored)
            wait_for_data(data, third)

    def test_a_corrupt_alarm_is_disarmed(self):
        with Cluster("--corrupt-check-time=500ms") as cluster:
            data = fill(cluster, 2)
            member, other = cluster.followers()
            stop(member)
            subprocess.run([harness.PROGRAMS / "alter_store_client", store_of(member), "key1", "altered"], check=True,
                           capture_output=True)
            wait_for_line(member.launch(), "differs from the majority")
            wait_until("the alarm", lambda: "CORRUPT" in other.ctl("alarm", "list").stdout)
            # The leader raises it again until the member has closed.
            wait_until("a repair", lambda: other.ctl("alarm", "disarm", check=False) and "repaired the" in member.log.text())
            wait_until_repaired(member)
            other.ctl("alarm", "disarm")
            wait_for_data(data, member)

    def test_the_only_member_gets_its_files_back(self):
        with Member() as member:
            member.ctl("put", "key", "value")
            stop(member)
            subprocess.run(["cp", "-a", "--sparse=always", member.data_dir, member.root / "copy"], check=True)
            member.start().pause()
            shutil.rmtree(member.data_dir)
            member.resume()
            wait_for_line(member, "waiting for an operator")
            (member.root / "copy").rename(member.data_dir)
            self.assertEqual(member.wait(harness.COMMAND_SECONDS_MAX), 1)
            self.assertIn("has data again", member.log.lines[-1])
            wait_for_data({b"key": b"value"}, member.start())

    def test_another_process_releases_the_store(self):
        with Member() as first:
            first.ctl("put", "key", "value")
            second = Member(data_dir=first.data_dir)
            self.addCleanup(second.remove)
            wait_for_line(second.launch(), "flocked by another process")
            first.stop()
            wait_for_data({b"key": b"value"}, second)


if __name__ == "__main__":
    harness.main(at_a_time=6, only_ours="Members with the same IDs")
