#!/usr/bin/env python3
"""Members with the same ids but different histories leave each other's data alone, and those of one history find together."""

import json
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, wait_until
from harness.etcdutl import config_file_flag, utl
from harness.lineages import TWO_HISTORIES, findings_at, lineage_of, restore, start_together, wait_for_one_lineage, wipe
from harness.sidecar import put_sidecars_before
from harness.store_damage import SMALL_LOG, contents, copy_over, fill, put, stop, wait_for_line, wait_until_repaired
from harness.zones import Relay

AUTO = "--initial-cluster-state=auto"
OTHER_HISTORY = "another member has the same cluster id but another history"
KEPT = "keeping the store, which may be the only copy of its data"


def alter(member, key, value):
    stop(member)
    subprocess.run([harness.PROGRAMS / "alter_store_client", member.data_dir / "member/store", key, value], check=True,
                   capture_output=True)


def is_all_in_snapshot(member):
    """The log line of the snapshot may come late, and a later one is found then."""
    last = int(member.status()["raftIndex"])
    return member.log.wait_for(f'"snapshot-index":{last}', 0.1)


class LineageCase(unittest.TestCase):
    def save(self, member):
        saved = member.root / "saved.db"
        member.ctl("snapshot", "save", str(saved))
        return saved

    def restore_alone(self, member, *source):
        done = utl("restore", config_file_flag(member, member.root), *source)
        self.assertEqual(done.returncode, 0, done.stderr)

    def check_data_is_in_place(self, member, data):
        member.kill()
        self.assertEqual(list(member.data_dir.rglob("*.set-aside-*")), [])
        member.flags.append("--force-new-cluster")
        self.assertLessEqual(data.items(), contents(member.start()).items())


class PlainFlags(LineageCase):
    def test_a_majority_that_was_founded_again_leaves_the_old_member_alone(self):
        with Cluster() as cluster:
            data = fill(cluster, 2)
            old, *empty = cluster.members
            old.kill()
            wipe(*empty)
            start_together(*empty)
            self.assertTrue(put(empty[0], b"new", b"history"))
            self.assertIn("--force-new-cluster", json.loads(wait_for_line(old.launch(), OTHER_HISTORY))["remedy"])
            wait_for_line(empty[0], OTHER_HISTORY)

            def names_only_the_histories():
                checks = {check for check, _ in findings_at(empty[0])}
                return checks & {"other_history", "data_mismatch", "member_isolated"} == {"other_history"}

            wait_until("doctor to name the histories", names_only_the_histories, 60)
            self.assertEqual(contents(empty[0]), {b"new": b"history"})
            self.check_data_is_in_place(old, data)

    def roll_back_two(self, cluster, write=None):
        """Returns the writes that only the first member has now. All are stopped."""
        for member in cluster.members:
            stop(member)
        for member in cluster.members[1:]:
            copy_over(member.data_dir, member.root / "copy")
        cluster.start()
        data = write() if write else fill(cluster, 20)
        for member in cluster.members:
            stop(member)
        for member in cluster.members[1:]:
            shutil.rmtree(member.data_dir)
            (member.root / "copy").rename(member.data_dir)
        return data

    def check_third_waits(self, cluster, data):
        third, other, _ = cluster.members
        wait_for_line(third, "the majority has other log entries")
        wait_until("doctor to name the histories", lambda: "other_history" in dict(findings_at(other)), 60)
        third.kill()
        wait_for_line(third.launch(), OTHER_HISTORY)
        self.assertTrue(put(other, b"still", b"served"))
        self.check_data_is_in_place(third, data)

    def test_a_majority_on_earlier_copies_leaves_the_third_member_alone(self):
        for flags in [], SMALL_LOG:  # It would get entries, or a snapshot.
            with self.subTest(flags=flags), Cluster() as cluster:
                data = self.roll_back_two(cluster)
                third, *rolled_back = cluster.members
                for member in rolled_back:
                    member.flags += flags
                start_together(*rolled_back)
                for i in range(60):
                    wait_until("a put", lambda: put(rolled_back[0], b"new%d" % i, b"history"))
                third.launch()
                self.check_third_waits(cluster, data)

    def test_a_majority_on_earlier_copies_passes_the_third_member_while_it_runs(self):
        with Cluster() as cluster:
            data = self.roll_back_two(cluster)
            third, *rolled_back = cluster.members
            start_together(*rolled_back)
            third.launch()
            for i in range(60):
                wait_until("a put", lambda: put(rolled_back[0], b"new%d" % i, b"history"))
            self.check_third_waits(cluster, data)

    def test_a_connected_third_member_compares_again_before_a_snapshot(self):
        cluster = Cluster(harness.STEADY_3S, *SMALL_LOG)
        sidecars = put_sidecars_before(cluster, self.addCleanup)
        with cluster:
            data = self.roll_back_two(cluster)
            third, *rolled_back = cluster.members
            # The comparisons at its connection find nothing, as if the majority had not reached its entries yet.
            for member, sidecar in sidecars.items():
                sidecar.answer(503, "/raft/snapshot" if member is third else "/members/lineage")
            # Each start raises the term. With a higher one, the third member would depose their leader.
            for _ in range(3):
                start_together(*rolled_back)
                for member in rolled_back:
                    member.stop()
            start_together(*rolled_back)
            for i in range(60):
                wait_until("a put", lambda i=i: put(rolled_back[0], b"new%d" % i, b"history"))
            for sidecar in sidecars.values():
                sidecar.has_answered = False
            wait_for_line(third.launch(), "elected leader")
            wait_until("two comparisons and a snapshot fail", lambda: all(one.has_answered for one in sidecars.values()))
            for member in (*rolled_back, third):
                sidecars[member].status = None  # heal() would cut the streams.
            wait_until("a verdict or a snapshot", lambda: re.search("other log entries|applied snapshot", third.log.text()), 60)
            self.assertNotIn("applied snapshot", third.log.text())
            self.check_third_waits(cluster, data)

    def test_a_third_member_that_stopped_at_a_snapshot_of_its_log_compares_its_files(self):
        for is_rolled_back in True, False:
            with self.subTest(is_rolled_back=is_rolled_back), Cluster(*SMALL_LOG) as cluster:
                third, *others = cluster.members

                def write_up_to_a_snapshot():
                    data = fill(cluster, 20)
                    wait_until("a snapshot of all", lambda: put(third, b"last", b"write") and is_all_in_snapshot(third))
                    stop(third)
                    return data
                data = self.roll_back_two(cluster, write_up_to_a_snapshot) if is_rolled_back else write_up_to_a_snapshot()
                start_together(*(member for member in others if not member.runs()))
                for i in range(100):
                    wait_until("a put", lambda: put(others[0], b"new%d" % i, b"history"))
                if is_rolled_back:
                    wait_for_line(third.launch(), "the majority has other log entries")
                    self.assertNotIn("applied snapshot", third.log.text())
                else:
                    self.assertLessEqual(data.items(), contents(third.start()).items())
                    self.assertNotIn("other log entries", third.log.text())

    def test_with_authentication_only_members_compare_their_logs(self):
        with Cluster("--bcrypt-cost=4") as cluster:
            third, *rolled_back = cluster.members
            page = "/members/lineage?entries=1-ff"
            self.assertIn(b"\n", harness.http_request(third.peer_url, page)[2])
            for command in ("user add root:secret", "user grant-role root root", "auth enable"):
                third.ctl(*command.split())
            self.assertEqual(harness.http_request(third.peer_url, page)[0], 404)
            self.roll_back_two(cluster, lambda: third.ctl("--user=root:secret", "put", "acknowledged", "write"))
            for member in rolled_back:
                member.flags += SMALL_LOG
            start_together(*rolled_back)
            for _ in range(15):
                rolled_back[0].ctl("--user=root:secret", "put", "new", "history")
            wait_for_line(third.launch(), "the majority has other log entries")
            self.assertNotIn("applied snapshot", third.log.text())

    def test_empty_founders_do_not_replace_the_only_restored_member(self):
        for is_first in (True, False):
            with self.subTest(is_first=is_first), Cluster() as cluster:
                data = fill(cluster, 2)
                restored, *empty = cluster.members
                saved = self.save(restored)
                wipe(*cluster.members)
                restore(restored, saved, cluster.members)
                if is_first:
                    wait_for_line(restored.launch(), "starting etcd server")
                start_together(*empty)
                if not is_first:
                    restored.launch()
                wait_for_line(restored, OTHER_HISTORY)
                empty[0].ctl("del", "", "--prefix")
                self.check_data_is_in_place(restored, data)

    def test_a_member_that_is_restored_later_joins(self):
        with Cluster() as cluster:
            data = fill(cluster, 2)
            *early, late = cluster.members
            saved = self.save(late)
            wipe(*cluster.members)
            for member in early:
                restore(member, saved, cluster.members)
            start_together(*early)
            self.assertTrue(put(early[0], b"since", b"restore"))
            restore(late, saved, cluster.members)
            self.assertEqual(contents(late.start()), data | {b"since": b"restore"})
            wait_for_one_lineage(cluster.members)

    def test_data_without_a_lineage_is_in_doubt_until_the_members_have_drawn_one(self):
        with Cluster() as cluster:
            cluster.put("key", "value")
            cluster.wait_for_equal_hashes()
            founded = lineage_of(cluster.members[0])
            for member in cluster.members:
                stop(member)
                (member.data_dir / "member/LINEAGE").unlink()
            cluster.start()
            wait_for_one_lineage(cluster.members)
            self.assertNotEqual(lineage_of(cluster.members[0]), founded)
            altered = cluster.followers()[0]
            alter(altered, "key", "VALUE")
            wait_until_repaired(altered.launch())
            alter(altered, "key", "VALUE")
            (altered.data_dir / "member/LINEAGE").unlink()
            wait_for_line(altered.launch(), KEPT)
            self.assertFalse((altered.data_dir / "member/store/DIVERGED").exists())
            self.assertNotIn("it repairs itself", cluster.leader().ctl("doctor", check=False).stdout)

    def test_a_new_member_takes_the_lineage_of_its_cluster(self):
        with Cluster(size=1) as cluster:
            cluster.put("key", "value")
            cluster.add(learner=True).start()
            wait_for_one_lineage(cluster.members)


class Auto(LineageCase):
    def test_a_restore_on_every_member_gives_one_cluster(self):
        with Cluster(AUTO) as cluster:
            data = fill(cluster, 2)
            saved = self.save(cluster.members[0])
            for member in cluster.members:
                member.kill()
            for member in cluster.members:
                self.restore_alone(member, saved)
            start_together(*cluster.members)
            self.assertEqual(len({member.status()["header"]["cluster_id"] for member in cluster.members}), 1)
            for member in cluster.members:
                wait_until("the data", lambda: contents(member) == data, 90)

    def test_restores_of_different_states_wait_for_the_operator(self):
        with Cluster(AUTO, size=2) as cluster:
            first, second = cluster.members
            cluster.put("key", "earlier")
            earlier = self.save(first)
            cluster.put("key", "later")
            later = self.save(second)
            wipe(first, second)
            self.restore_alone(first, earlier)
            self.restore_alone(second, later)
            first.start()
            wait_for_line(second.launch(), TWO_HISTORIES)
            self.assertEqual(contents(first), {b"key": b"earlier"})
            cluster.put("key", "acknowledged", at=first)
            first.stop()
            second.stop()
            wait_for_line(second.launch(), "waiting to start")
            self.assertEqual(contents(first.start()), {b"key": b"acknowledged"})

    def test_an_unstarted_restore_does_not_take_over_at_a_restart(self):
        with Cluster(AUTO, size=2) as cluster:
            first, second = cluster.members
            cluster.put("key", "saved")
            saved = self.save(first)
            wipe(first, second)
            self.restore_alone(first, saved)
            self.restore_alone(second, self.save(first.start()))
            cluster.put("key", "acknowledged", at=first)
            first.stop()
            second.flags.append("--election-timeout=30000")  # It listens for twice as long.
            wait_for_line(second.launch(), "listening for members")
            first.launch()
            wait_for_line(second, TWO_HISTORIES)
            wait_for_line(first, harness.READY)
            self.assertEqual(contents(first), {b"key": b"acknowledged"})

    def outdate_a_restore(self):
        """Both members are restored. The first takes a write and stops, and then the second starts."""
        backup = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        cluster = self.enterContext(Cluster(AUTO, f"--backup-url=file://{backup}", size=2))
        first, second = cluster.members
        wait_until("a full copy", lambda: any(backup.rglob("*.base")), 60)
        wipe(first, second)
        for member in cluster.members:
            self.restore_alone(member)
        cluster.put("key", "acknowledged", at=first.start())
        wait_until("the new cluster's full copy", lambda: len({path.parents[1] for path in backup.rglob("*.base")}) == 2, 60)
        first.stop()
        wait_for_line(second.launch(), "this restore is outdated")
        return first, second

    def test_an_outdated_restore_joins_the_cluster_that_returns(self):
        first, second = self.outdate_a_restore()
        first.start()
        wait_until("the write", lambda: contents(second) == {b"key": b"acknowledged"}, 90)

    def test_an_outdated_restore_is_repeated_if_that_cluster_is_lost(self):
        _, second = self.outdate_a_restore()
        self.restore_alone(second)
        wait_for_line(second, harness.READY)
        self.assertEqual(contents(second), {b"key": b"acknowledged"})

    def check_restores_meet(self, is_same_state, has_grown):
        """Two members are restored and take writes while they cannot reach each other. `has_grown`: m1 is joined by m2."""
        relay = Relay(0)
        self.addCleanup(relay.close)
        cluster = Cluster(AUTO, size=2 + has_grown)
        for member in cluster.members[:2]:
            relay.put_before(member)
        with cluster:
            first, second, *others = cluster.members
            for member, value in ((first, "earlier"), (second, "later")):
                cluster.put("key", value)
                self.save(member)
            wipe(*cluster.members)
            self.restore_alone(first, first.root / "saved.db")
            self.restore_alone(second, (first if is_same_state else second).root / "saved.db")
            relay.on_request_bytes = lambda data: False
            start_together(first, second)
            for member in (first, second):
                cluster.put("taken by", member.name, at=member)
            if has_grown:
                second.ctl("member", "add", "m2", "--learner", f"--peer-urls={others[0].peer_url}")
            kept, stopped = (second, first) if has_grown else (first, second)
            data = contents(stopped)
            relay.on_request_bytes = lambda data: True
            wait_for_line(stopped, TWO_HISTORIES)
            self.assertEqual(json.loads(wait_for_line(kept, "may have writes that this cluster lacks"))["name"], stopped.name)
            self.assertIsNone(contents(stopped))
            self.assertEqual(contents(kept)[b"taken by"], kept.name.encode())
            wait_until("doctor to name it", lambda: ("superseded", stopped.name) in findings_at(kept), 60)
            stopped.kill()
            wait_until("the finding to end", lambda: ("superseded", stopped.name) not in findings_at(kept), 60)
            kept.kill()
            self.check_data_is_in_place(stopped, data)

    def test_of_two_restores_that_meet_the_lower_name_goes_on(self):
        self.check_restores_meet(is_same_state=False, has_grown=False)

    def test_of_two_restores_that_meet_the_larger_goes_on(self):
        self.check_restores_meet(is_same_state=True, has_grown=True)

    def test_a_running_cluster_gives_way_to_a_restore_at_the_address_of_its_member(self):
        with Cluster(AUTO, size=2) as cluster:
            first, second = cluster.members
            cluster.put("key", "value")
            saved = self.save(first)
            wipe(first, second)
            self.restore_alone(first, saved)
            start_together(first, second)
            second.kill()
            self.restore_alone(second, saved)
            first.pause()
            second.start()
            first.resume()
            wait_for_line(first, TWO_HISTORIES)
            cluster.put("key", "later", at=second)

    def test_an_unrelated_restored_cluster_at_a_dead_address_stops_nobody(self):
        with Cluster(AUTO) as cluster, Member(AUTO) as stranger:
            data = fill(cluster, 2)
            dead, *healthy = cluster.members
            for member in cluster.members:
                member.kill()
            put(stranger, b"other", b"data")
            saved = self.save(stranger)
            wipe(stranger)
            stranger.peer_url = dead.peer_url
            self.restore_alone(stranger, saved)
            stranger.start()
            start_together(*healthy)  # A start asks that address, as a running member does.
            self.assertEqual(contents(healthy[0]), data)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Members with the same IDs")
