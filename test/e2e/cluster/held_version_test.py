#!/usr/bin/env python3
"""--hold-cluster-version, and the files that a member leaves for Go etcd. interop_switch.py starts Go etcd on them."""

import shutil
import subprocess
import unittest

import harness
from harness import store_damage, wait_until
from harness.disguise import DisguisedCluster, cluster_versions

HOLD = "--hold-cluster-version"


def migrate(member, *flags):
    return subprocess.run([harness.BIN / "etcdutl", "migrate", f"--data-dir={member.data_dir}", *flags], capture_output=True,
                          text=True, check=True)


class HeldVersion(unittest.TestCase):
    def test_one_member_holds_the_version_whoever_leads(self):
        cluster = DisguisedCluster("3.5.37")
        cluster.ours.flags.append(HOLD)
        with cluster:
            wait_until("version 3.5", lambda: cluster_versions(cluster) == {"3.5.0"})
            cluster.report(None)
            for member in (*cluster.others, cluster.ours):  # A new leader checks the version at once.
                wait_until("a new leader", lambda: cluster.leader() is member
                           or cluster.ctl("move-leader", cluster.id_of(member), check=False).returncode == 0)
                cluster.put("key", member.name)
            self.assertIn("the cluster version is held at 3.5.0 by m0", cluster.ctl("doctor", check=False).stdout)
            self.assertEqual(cluster_versions(cluster), {"3.5.0"})
            cluster.ours.stop()
            cluster.ours.flags.remove(HOLD)
            cluster.ours.start()
            wait_until("version 3.7", lambda: cluster_versions(cluster) == {"3.7.0"})

    def test_a_new_cluster_gets_the_current_version(self):
        with harness.Member(HOLD) as member:
            wait_until("a cluster version", lambda: b"not_decided" not in member.get("/version")[2])
            self.assertIn(b'"etcdcluster":"3.7.0"', member.get("/version")[2])
            member.stop()
            self.assertTrue((member.data_dir / "member/snap/db").exists())
            self.assertIn("that version of etcd will refuse to start", migrate(member, "--target-version=3.5").stderr)

    def test_migrate_writes_the_database_after_a_received_snapshot_and_a_kill(self):
        cluster = DisguisedCluster("3.5.37", HOLD, "--snapshot-count=10", "--snapshot-catchup-entries=2")
        member = cluster.ours
        wal_dir = f"--wal-dir={member.root / 'wal'}"
        member.flags += [wal_dir, "--snapshot-count=100000"]
        with cluster:
            wait_until("version 3.5", lambda: cluster_versions(cluster) == {"3.5.0"})
            member.stop()
            cluster.put("key", "value")
            missed = int(cluster.leader().status()["raftIndex"])
            for number in range(40):
                wait_until("a put", lambda: store_damage.put(cluster.others[0], b"key%d" % number, b"value"))
            for other in cluster.others:
                wait_until("a recent snapshot", lambda: store_damage.saved_snapshot_index(other) > missed + 20)
            for other in cluster.others:  # A restart drops the entries that are kept in memory.
                other.stop()
            member.launch()
            cluster.start()
            store_damage.wait_for_line(member, "applied snapshot")
            store_damage.wait_for_line(member, harness.READY)
            member.kill()
            # Gardener's validation fails on a folder here.
            self.assertEqual([path for path in (member.data_dir / "member/snap").iterdir() if path.is_dir()], [])
            migrate(member, "--target-version=3.5", wal_dir)
            shutil.rmtree(store_damage.store_of(member))
            self.assertEqual(member.start().ctl("get", "key", "--print-value-only").stdout, "value\n")

    def test_a_diverged_store_is_not_left_for_go_etcd(self):
        with DisguisedCluster("3.5.37", HOLD) as cluster:
            wait_until("version 3.5", lambda: cluster_versions(cluster) == {"3.5.0"})
            member = cluster.ours
            (store_damage.store_of(member) / "DIVERGED").write_text("data diverged from the majority at log index 9")
            member.stop()
            with self.assertRaises(subprocess.CalledProcessError) as refused:
                migrate(member, "--target-version=3.5")
            self.assertRegex(refused.exception.stderr, "diverged from the majority.*replace the member")
            self.assertFalse((member.data_dir / "member/snap/db").exists())


class Messages(unittest.TestCase):
    def test_a_takeover_logs_only_json(self):
        with DisguisedCluster("3.5.37") as cluster:
            wait_until("version 3.5", lambda: cluster_versions(cluster) == {"3.5.0"})
            store_damage.put(cluster.ours, b"key", b"\xff\xfe")
            cluster.ours.stop()
            shutil.rmtree(store_damage.store_of(cluster.ours))
            self.assertIn("took over the database", [line["msg"] for line in cluster.ours.start().log_objects()])

    @harness.only_ours("The fatal log line")
    def test_a_failed_start_does_not_blame_discovery(self):
        for flag in ("--data-dir=/dev/null/data", "--initial-cluster=other=http://localhost:2380"):
            self.assertIn('"msg":"failed to start etcd"', harness.run_server(flag).stderr)

    def test_the_v2_emulation_of_3_5_is_refused_only_if_it_is_used(self):
        self.assertEqual(harness.run_server("--experimental-enable-v2v3=", "--version").returncode, 0)
        self.assertIn("move its clients to the v3 API", harness.run_server("--experimental-enable-v2v3=/v2").stderr)


if __name__ == "__main__":
    harness.main(at_a_time=3)
