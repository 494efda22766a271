#!/usr/bin/env python3
"""Volumes that were restored, cloned, reverted or moved, beside the cluster that they came from."""

import json
import re
import shutil
import subprocess
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.lineages import TWO_HISTORIES, findings_at, lineage_of, restore, start_together, wait_for_one_lineage, wipe
from harness.store_damage import contents, stop, wait_for_line

AUTO = "--initial-cluster-state=auto"
LONG_TIMEOUT = "--election-timeout=5000"  # also how long a starting member waits for answers
SAVED, LATER = {b"key": b"saved"}, {b"key": b"later"}


def save_and_write_on(cluster):
    first = cluster.members[0]
    cluster.put("key", "saved", at=first)
    first.ctl("snapshot", "save", str(first.root / "saved.db"))
    cluster.put("key", "later")
    cluster.wait_for_equal_hashes()
    return first.root / "saved.db"


def wait_for_data(data, *members):
    for member in members:
        wait_until(f"the data on {member.name}", lambda: contents(member) == data, 90)


def commands_of(member):
    """What a waiting member suggests: to keep the other history, and to keep its own."""
    return re.findall("`([^`]*)`", json.loads(wait_for_line(member, TWO_HISTORIES))["remedy"])


def forget_lineages(cluster):
    """As after an upgrade or the switch from Go etcd."""
    wait_for_one_lineage(cluster.members)
    for member in cluster.members:
        stop(member)
        (member.data_dir / "member/LINEAGE").unlink()


class Auto(unittest.TestCase):
    def test_old_members_wait_beside_any_restore_until_it_is_gone(self):
        with Cluster(AUTO) as cluster:
            restored, *old = cluster.members
            saved = save_and_write_on(cluster)
            forget_lineages(cluster)
            wipe(restored)
            restore(restored, saved)
            self.assertLess(int(restored.start().status()["raftTerm"]), 100)
            for member in old:
                reason = json.loads(wait_for_line(member.launch(), TWO_HISTORIES))["reason"]
                self.assertRegex(reason, r"members m0, m1, m2; revision 3 .*members m0; revision 2; .*restored from")
            wait_until("a finding on the serving side", lambda: ("superseded", "m1") in findings_at(restored))
            self.assertEqual(findings_at(old[0]), {("other_history", old[0].client_url)})
            wipe(restored)
            restored.launch()
            wait_for_data(LATER, *old)

    def check_waiting_restore(self, cluster):
        *quorum, restored = cluster.members
        saved = save_and_write_on(cluster)
        wipe(restored)
        restore(restored, saved)
        wait_for_line(restored.launch(), TWO_HISTORIES)
        for member in cluster.members:
            member.kill()
        wait_for_line(restored.launch(), "does not answer")
        return quorum, restored

    def test_a_restore_that_has_waited_lets_the_quorum_restart_and_then_joins(self):
        with Cluster(AUTO) as cluster:
            quorum, restored = self.check_waiting_restore(cluster)
            start_together(*quorum)
            wait_for_data(LATER, *quorum)
            self.assertIsNone(contents(restored))
            restored.kill()
            subprocess.run(commands_of(restored)[0], shell=True, check=True)
            wait_for_line(restored.launch(), harness.READY)
            self.assertEqual(restored.ctl("get", "key", "--consistency=s").stdout, "key\nlater\n")

    def test_a_restore_that_has_waited_starts_when_the_operator_says_so(self):
        with Cluster(AUTO) as cluster:
            _, restored = self.check_waiting_restore(cluster)
            subprocess.run(commands_of(restored)[1], shell=True, check=True)
            wait_for_data(SAVED, restored)

    def test_a_clone_leaves_a_cluster_alone_that_its_flags_do_not_name(self):
        with Cluster(AUTO) as cluster:
            cluster.put("key", "saved")
            cluster.wait_for_equal_hashes()
            original, clone = cluster.members[0], Member(AUTO, name="staging")
            empty = Member(AUTO, name="second")
            empty.flags.append(f"--initial-cluster=staging={clone.peer_url},second={empty.peer_url}")
            self.addCleanup(clone.remove)
            self.addCleanup(empty.remove)
            original.stop()
            shutil.copytree(original.data_dir, clone.data_dir)
            original.start()
            wait_for_line(clone.launch(), "--initial-cluster names no member of that cluster")
            wait_for_line(empty.launch(), "has data, but is not running as a member")
            empty.kill()
            clone.flags.append("--force-new-cluster")
            cluster.put("key", "later", at=clone.restart())
            clone.flags.pop()
            wait_for_data(LATER, clone.restart())
            wait_for_data(SAVED, *cluster.members)
            self.assertEqual(sorted(cluster.listed()), ["m0", "m1", "m2"])

    def test_machines_that_are_reverted_one_after_another_serve_again(self):
        with Cluster(AUTO, LONG_TIMEOUT) as cluster:
            cluster.put("key", "saved")
            cluster.wait_for_equal_hashes()
            for member in cluster.members:
                member.pause()
            for member in cluster.members:
                subprocess.run(["cp", "-a", "--sparse=always", member.data_dir, member.root / "snapshot"], check=True)
            for member in cluster.members:
                member.resume()
            cluster.put("key", "later")
            cluster.wait_for_equal_hashes()
            leader = cluster.leader()
            for member in [*cluster.followers(), leader]:
                wipe(member)
                (member.root / "snapshot").rename(member.data_dir)
                member.launch()
                if member is not leader:
                    wait_for_line(member, "lacks entries that it has acknowledged")
            wait_for_data(SAVED, *cluster.members)

    def test_members_move_to_new_addresses_with_their_disks(self):
        with Cluster(AUTO) as cluster:
            for member in cluster.members:
                member.stop()
                member.peer_url = f"http://127.0.0.1:{harness.free_port()}"
                member.flags.append(f"--initial-cluster={cluster.initial()}")
                wait_for_line(member.start(), "updated its peer URLs")
                cluster.put("key", member.name, at=member)
                wait_for_data({b"key": member.name.encode()}, *cluster.members)
            self.assertEqual({name: listed["peerURLs"] for name, listed in cluster.listed().items()},
                             {member.name: [member.peer_url] for member in cluster.members})

    def test_a_member_with_writes_that_a_forced_start_lacks_waits(self):
        with Cluster(AUTO) as cluster:
            forced, *others = cluster.members
            wait_for_one_lineage(cluster.members)
            forced.stop()
            cluster.put("key", "later", at=others[0])
            for member in others:
                member.kill()
            forced.flags.append("--force-new-cluster")
            forced.start()
            wait_for_line(others[0].launch(), TWO_HISTORIES)
            self.assertEqual(list(others[0].data_dir.glob("*.set-aside-*")), [])


class PlainFlags(unittest.TestCase):
    def test_a_member_whose_log_matches_is_never_shut_out(self):
        with Cluster() as cluster:
            cluster.put("key", "saved")
            *others, lost = cluster.members
            wait_for_one_lineage(cluster.members)
            first_lineage = (lost.data_dir / "member/LINEAGE").read_text()
            forget_lineages(cluster)
            cluster.start()
            wait_for_one_lineage(cluster.members)
            for member in others:
                member.kill()
            wipe(lost)
            wait_for_line(lost.launch(), "starting etcd server")
            start_together(*others)
            wait_for_data(SAVED, lost)
            wait_for_data(SAVED, lost.restart())
            # Release 4 took the lineage from the log's beginning.
            lost.kill()
            (lost.data_dir / "member/LINEAGE").write_text(first_lineage)
            wait_for_data(SAVED, lost.start())
            wait_for_one_lineage(cluster.members)

    def restore_one_after_a_change_of_leader(self, cluster):
        saved = save_and_write_on(cluster)
        restored = cluster.leader()
        restored.kill()
        for _ in range(8):
            cluster.put("key", "later")
        wipe(restored)
        restore(restored, saved, cluster.members)
        return restored

    def test_a_member_that_was_restored_beside_its_cluster_joins_by_a_snapshot(self):
        with Cluster("--snapshot-count=3", "--snapshot-catchup-entries=1") as cluster:
            restored = self.restore_one_after_a_change_of_leader(cluster).start()
            cluster.wait_for_equal_hashes()
            wait_for_data(LATER, restored.restart())

    def test_a_restored_member_does_not_apply_the_old_log_of_members_without_a_lineage(self):
        with Cluster() as cluster:
            restored = self.restore_one_after_a_change_of_leader(cluster)
            others = cluster.alive()
            for member in others:
                member.kill()
                (member.data_dir / "member/LINEAGE").unlink()
            start_together(*others)
            wait_for_line(restored.launch(), "but another history")
            cluster.put("key", "later", at=others[0])
            restored.flags.append("--force-new-cluster")
            wait_for_data(SAVED, restored.restart())

    def test_a_wiped_member_draws_no_lineage_from_the_log_of_a_leader_that_has_none_yet(self):
        with Cluster() as cluster:
            first, leader, wiped = cluster.members
            save_and_write_on(cluster)
            forget_lineages(cluster)
            cluster.start()
            wait_for_one_lineage(cluster.members)
            drawn = lineage_of(first)
            for member in cluster.members:
                stop(member)
            (leader.data_dir / "member/LINEAGE").unlink()
            wipe(wiped)
            wait_for_line(wiped.launch(), "starting etcd server")
            leader.start()
            wait_for_data(LATER, wiped)
            first.start()
            wait_for_one_lineage(cluster.members)
            self.assertEqual(lineage_of(wiped), drawn)

    def test_doctor_tells_clusters_with_the_same_ids_apart(self):
        flags = ["--initial-advertise-peer-urls=http://localhost:2380", "--initial-cluster=default=http://localhost:2380"]
        with Member(*flags) as first, Member(*flags) as second:
            def doctor(other):
                return harness.ctl("doctor", endpoint=f"{first.client_url},{other}", check=False).stdout

            self.assertIn("a member of a different cluster answers", doctor(second.client_url))
            self.assertNotIn("different cluster", doctor(first.client_url.replace("127.0.0.1", "localhost")))


if __name__ == "__main__":
    harness.main(at_a_time=4, only_ours="Members with the same IDs")
