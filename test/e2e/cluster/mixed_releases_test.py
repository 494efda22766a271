#!/usr/bin/env python3
"""Beside members that report an older release and keep no checksums: what is refused, and what is detected.
interop_switch.py does the same with real etcd."""

import json
import shutil
import subprocess
import unittest

import harness
from harness import auth_client, store_damage, wait_until
from harness.disguise import DisguisedCluster, cluster_versions

FAST_BCRYPT = "--bcrypt-cost=4"
V2_FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def wait_for_version(cluster, version):
    wait_until(f"cluster version {version}", lambda: cluster_versions(cluster) == {version})


def leave_only_a_database(member):
    """The data directory as Go etcd would leave it."""
    member.stop()
    shutil.rmtree(store_damage.store_of(member))


def errors_of(member):
    return " ".join(member.status().get("errors", []))


class Refusals(unittest.TestCase):
    def check_refused(self, member, *texts):
        self.assertEqual(member.launch().wait(), 1)
        for text in texts:
            self.assertIn(text, member.log.lines[-1])
        self.assertFalse(store_damage.store_of(member).exists())

    def test_authentication_needs_a_release_with_all_permission_checks(self):
        with DisguisedCluster("3.6.8", FAST_BCRYPT) as cluster:
            wait_for_version(cluster, "3.6.0")
            cluster.put("key", "value")
            leave_only_a_database(cluster.ours)
            cluster.ours.start()  # accepted without authentication
            with self.assertRaisesRegex(auth_client.Refused, "cannot enable authentication: .* 3.6.8, .* to 3.6.11 or later"):
                auth_client.enable(cluster.ours)
            newcomer = cluster.add(learner=True)
            cluster.report("3.6.11")
            cluster.ours.ctl("auth", "enable")
            for other in cluster.others:  # The newcomer may ask any member whether authentication is on.
                auth_client.User(other, "root", "root").get("key")

            cluster.report("3.6.8")
            self.check_refused(newcomer, "runs etcd 3.6.8", "upgrade it to 3.6.11")
            self.assertFalse((newcomer.data_dir / "member/wal").exists())
            leave_only_a_database(cluster.ours)
            self.check_refused(cluster.ours, "runs etcd 3.6.8", "upgrade it to 3.6.11")
            cluster.report("3.6.11")
            self.assertEqual(auth_client.User(cluster.ours.start(), "root", "root").get("key"), "value")

    def test_a_member_that_appears_later_is_reported_and_gets_no_denied_request(self):
        with DisguisedCluster("3.6.18", FAST_BCRYPT) as cluster:
            wait_for_version(cluster, "3.6.0")
            root = auth_client.enable(cluster.ours)
            root.add_user("nobody")
            nobody = auth_client.User(cluster.ours, "nobody", "nobody")
            cluster.report("3.6.8")
            line = store_damage.wait_for_line(cluster.ours, "a member runs an incompatible release")
            self.assertIn("upgrade it to 3.6.11", line)
            self.assertIn("upgrade it to 3.6.11", cluster.ours.ctl("doctor", "--user=root:root", check=False).stdout)
            before = root.put("key", "value")
            index = root.call("maintenance/status")["raftIndex"]
            put = {"request_put": {"key": auth_client.text("key")}}
            self.assertIn("permission denied", nobody.refusal("kv/txn", success=[{"request_txn": {"success": [put]}}]))
            after = root.call("maintenance/status")
            if after["raftTerm"] == before["header"]["raft_term"]:  # an election adds an entry
                self.assertEqual(after["raftIndex"], index)
            cluster.report("3.6.18")
            store_damage.wait_for_line(cluster.ours, "all members run compatible releases again")

    def test_v2_keys_wait_for_the_last_3_5_member(self):
        with DisguisedCluster("3.5.37", "--enable-v2") as cluster:
            wait_for_version(cluster, "3.5.0")
            status, _, body = cluster.ours.get("/v2/keys/key", "PUT", "value=x", V2_FORM)
            self.assertEqual(status, 500)
            self.assertIn(b"etcd 3.5 would not see them", body)
            leave_only_a_database(cluster.ours)
            self.check_refused(cluster.ours, "runs etcd 3.5.37", "--enable-v2")
            cluster.report(None)
            cluster.ours.start()
            wait_until("a v2 write", lambda: cluster.ours.get("/v2/keys/key", "PUT", "value=x", V2_FORM)[0] == 201)


class Comparison(unittest.TestCase):
    def alter(self, member):
        member.ctl("get", "key")  # It has applied the put.
        member.stop()
        subprocess.run([harness.PROGRAMS / "alter_store_client", store_damage.store_of(member), "key", "VALUE"], check=True,
                       capture_output=True)
        member.start()

    def test_a_member_that_differs_from_a_go_majority_repairs_itself(self):
        with DisguisedCluster("3.7.5") as cluster:
            cluster.put("key", "value")
            self.alter(cluster.ours)
            line = store_damage.wait_for_line(cluster.ours, "this member's data differs from the majority")
            self.assertEqual(json.loads(line)["evidence"], "comparison with Go etcd")
            store_damage.wait_until_repaired(cluster.ours)
            self.assertEqual(cluster.ours.ctl("get", "key", "--print-value-only").stdout, "value\n")

    def test_one_go_member_cannot_outvote_a_member(self):
        with DisguisedCluster("3.7.5", "--self-repair=false") as cluster:
            cluster.put("key", "value")
            cluster.disguises[1].release = None
            self.alter(cluster.others[0])
            cluster.ours.restart()  # The first comparison after a start is by hash.
            line = store_damage.wait_for_line(cluster.ours, "another member's data differs from this member's")
            self.assertEqual(json.loads(line)["remote-member-id"], cluster.id_of(cluster.others[0]))
            self.assertEqual((cluster.ours.get("/readyz")[0], errors_of(cluster.ours)), (200, ""))


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="A Go member that applies")
