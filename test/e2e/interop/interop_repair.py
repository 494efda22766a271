#!/usr/bin/env python3
"""A member with a damaged store repairs it among Go members, from its own database file, or in the two ways that they allow."""

import json
import os
import shutil
import unittest
from pathlib import Path

import harness
from harness import Cluster, wait_until
from harness.store_damage import DAMAGES, REPAIRED, SMALL_LOG, contents, fill, stop, wait_for_line, wait_until_repaired

GO = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference")) / "etcd"
FILE = "member/snap/db"
ROOT = "--user=root:secret"


class AmongGoMembers(unittest.TestCase):
    def repair(self, cluster, member, data, *login, keeps_file=False):
        member.stop() if keeps_file else stop(member)
        DAMAGES["no CURRENT"](member)
        cluster.members[0].ctl(*login, "put", "meanwhile", "written")
        member.launch()
        source = wait_until_repaired(member)["source"]
        member.ctl(*login, "put", "after", "the repair")
        for key, value in (("key5", data[b"key5"].decode()), ("meanwhile", "written")):
            self.assertEqual(member.ctl(*login, "get", key, "--print-value-only").stdout.strip(), value)
        return source

    def enable_auth(self, cluster):
        for command in ("user add root:secret", "user grant-role root root", "auth enable"):
            cluster.ctl(*command.split())

    def test_from_the_client_port(self):
        with Cluster(*SMALL_LOG, programs=[GO, GO, None]) as cluster:
            self.assertIn(self.repair(cluster, cluster.members[2], fill(cluster)), ("member m0", "member m1"))

    def test_two_of_three_use_their_files_because_nobody_vouches_for_the_third(self):
        with Cluster(*SMALL_LOG, programs=[GO, None, None]) as cluster:
            fill(cluster)
            for member in cluster.members[1:]:
                member.stop()
                DAMAGES["no CURRENT"](member)
            cluster.start()
            self.assertEqual([wait_until_repaired(member)["source"] for member in cluster.members[1:]], [FILE] * 2)
            cluster.put("after", "the repair")
            cluster.wait_for_equal_hashes()

    def test_a_rotten_value_of_a_go_member_is_not_copied(self):
        for second in GO, None:
            with self.subTest(second=second), Cluster(*SMALL_LOG, programs=[GO, second, None]) as cluster:
                rotten, sound, member = cluster.members
                cluster.put("key", "a sound value")
                fill(cluster)
                rotten.stop()
                database = rotten.data_dir / "member/snap/db"
                database.write_bytes(database.read_bytes().replace(b"a sound value", b"a wrong value"))
                rotten.start()
                sound.stop()
                member.stop()
                DAMAGES["no CURRENT"](member)
                (member.data_dir / FILE).rename(member.root / "db")
                wait_for_line(member.launch(), "no other voter has its hash")
                (member.root / "db").rename(member.data_dir / FILE)
                self.assertEqual(json.loads(wait_for_line(member, REPAIRED))["source"], FILE)
                wait_for_line(member, harness.READY)
                sound.start()
                values = [contents(one)[b"key"] for one in cluster.members]
                self.assertEqual(values, [b"a wrong value"] + [b"a sound value"] * 2)
                report = json.loads(member.ctl("doctor", "-w", "json", check=False).stdout)
                to_replace = {one["where"] for one in report["findings"] if "replace the member" in one["advice"]}
                self.assertLessEqual(to_replace, {"m0"})

    def test_with_authentication_from_its_own_file(self):
        with Cluster(*SMALL_LOG, "--bcrypt-cost=4", programs=[GO, GO, None]) as cluster:
            data = fill(cluster)
            self.enable_auth(cluster)
            self.assertEqual(self.repair(cluster, cluster.members[2], data, ROOT, keeps_file=True), FILE)

    def test_with_authentication_and_without_its_file_from_the_leader(self):
        with Cluster(*SMALL_LOG, "--bcrypt-cost=4", programs=[GO, GO, None]) as cluster:
            member = cluster.members[2]
            stop(member)
            data = fill(cluster, 130)
            member.start()  # It receives a snapshot.
            self.enable_auth(cluster)
            self.assertIn(self.repair(cluster, member, data, ROOT), ("member m0", "member m1"))
            self.assertIn("requesting a leadership transfer", member.log.text())

    def test_with_authentication_and_only_its_log_from_the_leader(self):
        cluster = Cluster(*SMALL_LOG, "--bcrypt-cost=4", programs=[GO, GO, None])
        member = cluster.members[2]
        member.flags = [*member.flags, f"--wal-dir={member.root / 'wal'}"]
        with cluster:
            data = fill(cluster, 130)
            self.enable_auth(cluster)
            member.stop()
            shutil.rmtree(member.data_dir)
            self.assertIn(wait_until_repaired(member.launch())["source"], ("member m0", "member m1"))
            self.assertEqual(member.ctl(ROOT, "get", "key5", "--print-value-only").stdout.strip(), data[b"key5"].decode())

    def test_with_authentication_a_removed_member_exits(self):
        with Cluster(*SMALL_LOG, "--bcrypt-cost=4", programs=[GO, GO, None]) as cluster:
            fill(cluster)
            member = cluster.members[2]
            member_id = cluster.id_of(member)
            self.enable_auth(cluster)
            stop(member)
            DAMAGES["no store"](member)
            wait_until("its removal", lambda: cluster.ctl(ROOT, "member", "remove", member_id, check=False).returncode == 0)
            self.assertEqual(member.launch().wait(), 1)
            self.assertIn("was removed from the cluster", member.log.lines[-1])


if __name__ == "__main__":
    harness.main()
