#!/usr/bin/env python3
"""A member whose data differs from the majority stops serving clients, and no other member does."""

import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, wait_until
from harness.store_damage import saved_snapshot_index, stop

DIVERGED = "this member's data differs from the majority"
NO_REPAIR = "--self-repair=false"  # repair_test.py has what happens without it
FEW_ENTRIES = ("--snapshot-count=5", "--snapshot-catchup-entries=1")
VERIFIED = "the stored data matches that of another member"


def restart_with_other_value(member, key, value):
    member.ctl("get", key)  # It has applied the put.
    member.stop()
    subprocess.run([harness.PROGRAMS / "alter_store_client", member.data_dir / "member" / "store", key, value], check=True,
                   capture_output=True)
    member.start()


def errors_of(member):
    return " ".join(member.status().get("errors", []))


def value_at(member, key):
    return member.ctl("get", key, "--consistency=s", "--print-value-only").stdout.strip()


def wait_for_line(member, text):
    line = member.log.wait_for(text, 60 * harness.PATIENCE)
    assert line, f"{member.name} did not log {text!r}:\n{member.log.text()[-6000:]}"
    return line


def wait_for_dispute(*members):
    for member in members:
        wait_until("a dispute", lambda: "data disputed" in errors_of(member))


class Divergence(unittest.TestCase):
    def check_only_altered_stops_serving(self, cluster, altered, evidence):
        line = altered.log.wait_for(DIVERGED, 30 * harness.PATIENCE)
        self.assertTrue(line, altered.log.text())
        self.assertEqual(json.loads(line)["evidence"], evidence)
        self.assertIn(f"data diverged: this member differs from the majority (log index {json.loads(line)['index']})",
                      errors_of(altered))
        for path, body in (("range", '{"key": "a2V5", "serializable": true}'), ("put", '{"key": "a2V5"}')):
            status, _, answer = altered.get("/v3/kv/" + path, "POST", body)
            self.assertEqual(status, 503)
            self.assertIn(DIVERGED, json.loads(answer)["message"])
        self.assertEqual([altered.get(path)[0] for path in ("/readyz", "/health", "/kv/key", "/livez")], [503, 503, 503, 200])
        self.assertIn(b"\netcd_server_data_diverged 1\n", altered.get("/metrics")[2])
        for member in cluster.members:
            # Go etcd would serve the export.
            self.assertEqual((member.data_dir / "member/snap/db").exists(), member is not altered)
            if member is not altered:
                cluster.put("after", "v", at=member)
                self.assertEqual((member.get("/readyz")[0], errors_of(member)), (200, ""))

    def test_a_restart_with_another_value_of_the_same_size(self):
        with Cluster(NO_REPAIR) as cluster:
            cluster.put("key", "value")
            cluster.put("newer", "value")
            cluster.ctl("compact", "--physical", cluster.leader().status()["header"]["revision"])
            altered = cluster.followers()[0]
            restart_with_other_value(altered, "key", "VALUE")
            watch = harness.http_connection(altered.client_url, harness.COMMAND_SECONDS_MAX)
            self.addCleanup(watch.close)
            watch.request("POST", "/v3/watch", '{"create_request": {"key": "a2V5"}}')
            self.assertIn(DIVERGED, watch.getresponse().read().decode())  # The stream ends.
            self.check_only_altered_stops_serving(cluster, altered, "HashKV")

    def test_a_difference_in_the_index_shows_at_the_next_entry(self):
        with Cluster(NO_REPAIR) as cluster:
            cluster.put("key", "value")
            altered = cluster.followers()[0]
            restart_with_other_value(altered, "key", "a longer value")
            self.check_only_altered_stops_serving(cluster, altered, "checksum of applied entry")
            altered.ctl("member", "can-stop", altered.name, "--wait=20s")  # It still serves what its replacement needs.

    def test_a_diverged_member_writes_no_full_copy_of_the_backup(self):
        with tempfile.TemporaryDirectory(prefix="etcd-e2e-") as backup, \
                Cluster(f"--backup-url=file://{backup}", NO_REPAIR) as cluster:
            cluster.put("key", "value")
            wait_until("the first full copy", lambda: "has a new full copy" in cluster.leader().log.text())
            altered = cluster.followers()[0]
            restart_with_other_value(altered, "key", "a longer value")
            self.assertTrue(altered.log.wait_for(DIVERGED, 30 * harness.PATIENCE), altered.log.text())
            copies = sorted(Path(backup).rglob("*.base"))
            timeline = copies[-1].parent
            order = json.dumps({"cluster": timeline.parent.name, "timeline": timeline.name, "after": 0, "key": 0})
            replies = []

            def has_finished():  # Polls as the writer of the backup does.
                replies.append(json.loads(harness.http_request(altered.peer_url, "/members/backup", "POST", order)[2]))
                return replies[-1]["refusal"] or replies[-1]["written"]

            wait_until("the outcome of the order", has_finished)
            self.assertIn(DIVERGED, replies[-1]["refusal"], replies[-1])
            self.assertEqual(sorted(Path(backup).rglob("*.base")), copies)

    def test_two_members_report_a_difference_and_keep_serving(self):
        with Cluster(size=2) as cluster:
            cluster.put("key", "value")
            restart_with_other_value(cluster.members[0], "key", "a longer value")
            for member in cluster.members:
                wait_until("a dispute", lambda: "data disputed" in errors_of(member))
                cluster.put("after", "v", at=member)

    def dispute_with_a_wrong_leader(self, cluster, compact):
        """The third member is down, and will need a snapshot."""
        wrong, right, absent = cluster.members
        cluster.put("key", "value")
        wait_until("the key", lambda: value_at(absent, "key") == "value")
        # A member that started late has received a snapshot, and has no vote until it has compared it.
        wait_until("three witnesses", lambda: not any((member.data_dir / "member/store/COPY").exists()
                                                      for member in cluster.members))
        absent.stop()
        for i in range(12):
            cluster.put("filler", str(i))
        if compact:
            wrong.ctl("compact", "--physical", cluster.leader().status()["header"]["revision"])
        last = int(cluster.leader().status()["raftIndex"])
        for member in (wrong, right):
            wait_until("a recent snapshot", lambda: saved_snapshot_index(member) >= last - 5)
        right.stop()
        right.start()
        wait_for_line(right, VERIFIED)
        restart_with_other_value(wrong, "key", "VALUE")  # Only HashKV shows it, and only the restarted member asks for that.
        wait_for_dispute(wrong, right)
        if cluster.leader() is right:
            right.ctl("move-leader", cluster.id_of(wrong))
        return wrong, right, absent

    def test_a_lagging_member_decides_a_dispute_before_it_gets_a_snapshot(self):
        with Cluster(*FEW_ENTRIES) as cluster:
            wrong, _, absent = self.dispute_with_a_wrong_leader(cluster, compact=False)
            absent.launch()
            wait_for_line(wrong, "repaired the store")
            wait_for_line(absent, harness.READY)
            cluster.wait_for_equal_hashes()
            self.assertEqual([value_at(member, "key") for member in cluster.members], ["value"] * 3)

    def test_a_dispute_outlasts_restarts_until_the_operator_decides(self):
        with Cluster(*FEW_ENTRIES) as cluster:
            wrong, right, absent = self.dispute_with_a_wrong_leader(cluster, compact=True)
            right.kill()
            wrong.kill()
            wrong.launch()
            absent.launch()
            self.assertIn("data disputed", wait_for_line(wrong, "cannot send a database snapshot"))
            remedy = json.loads(wait_for_line(wrong, "no majority decides"))["remedy"]
            self.assertTrue(remedy.endswith("member/store/DIFFERS"), remedy)
            wrong.kill()
            (right.data_dir / "member/store/DIFFERS").unlink()
            right.start()
            wait_for_line(absent, harness.READY)
            self.assertEqual(value_at(absent, "key"), "value")

    def test_a_repaired_member_does_not_outvote_for_its_source(self):
        with Cluster() as cluster:
            wrong, right, repaired = cluster.members
            cluster.put("key", "value")
            for member in cluster.members:
                member.ctl("get", "key")
            for member in cluster.members:
                stop(member)
            subprocess.run([harness.PROGRAMS / "alter_store_client", wrong.data_dir / "member/store", "key", "VALUE"],
                           check=True, capture_output=True)
            (repaired.data_dir / "member/store/CURRENT").unlink()
            cluster.members.remove(right)
            cluster.gone.append(right)
            cluster.start()
            repaired.restart()
            right.start()
            wait_for_dispute(right, wrong, repaired)
            self.assertEqual(value_at(right, "key"), "value")
            self.assertNotIn(DIVERGED, right.log.text())
            report = json.loads(right.ctl("doctor", "-w", "json", check=False).stdout)
            advice = {one["advice"].split(":")[0] for one in report["findings"] if one["check"] == "data_mismatch"}
            self.assertEqual(advice, {"no majority agrees"})

    def test_a_lower_max_learners_does_not_change_what_the_log_means(self):
        with Cluster("--max-learners=2", "--strict-reconfig-check=false") as cluster:
            member = cluster.followers()[0]
            for port in (1, 2):
                member.ctl("member", "add", f"learner{port}", "--learner", f"--peer-urls=http://127.0.0.1:{port}")
            listed = member.ctl("member", "list").stdout
            member.stop()
            shutil.rmtree(member.data_dir / "member/snap")  # It rebuilds its store from the log.
            member.flags.append("--max-learners=1")
            member.start()
            self.assertIn("rebuilding the store from the log", member.log.text())
            self.assertEqual(member.ctl("member", "list").stdout, listed)
            self.assertNotIn("Validation on configuration change failed", member.log.text())

    def test_restarts_snapshots_compactions_and_other_flags_cause_no_false_alarm(self):
        with Cluster("--snapshot-count=5", "--snapshot-catchup-entries=1") as cluster:
            leader, late = cluster.leader(), cluster.followers()[0]
            late.kill()
            for i in range(12):
                cluster.put(f"key{i % 3}", str(i), at=leader)
            leader.ctl("lease", "grant", "600")
            leader.ctl("user", "add", "reader", "--no-password")
            leader.ctl("del", "key0")
            leader.ctl("compact", leader.status()["header"]["revision"])
            # A member that has the missing entries, in memory or in its WAL, would send those instead of a snapshot.
            # After a restart, each has only the entries after its own last snapshot.
            last = int(leader.status()["raftIndex"])
            for member in cluster.alive():
                wait_until("a recent snapshot", lambda: saved_snapshot_index(member) >= last - 5)
            for member in cluster.alive():
                member.stop()
                member.launch()
            leader = cluster.leader()
            late.flags += ["--election-timeout=3000", "--max-learners=3"]  # The first raises its minimum lease TTL.
            late.start()
            self.assertTrue(late.log.wait_for("applied snapshot", 30 * harness.PATIENCE), late.log.text())
            self.assertTrue(late.log.wait_for(VERIFIED, 30 * harness.PATIENCE), late.log.text())
            leader.ctl("lease", "grant", "1")
            wait_until("the copy's vote", lambda: not (late.data_dir / "member/store/COPY").exists())
            leader.restart()
            self.assertTrue(leader.log.wait_for(VERIFIED, 30 * harness.PATIENCE), leader.log.text())
            for member in cluster.members:
                self.assertEqual(errors_of(member), "")
                self.assertNotIn("data differs", member.log.text())


if __name__ == "__main__":
    harness.main(at_a_time=4, only_ours="Members with different data")
