#!/usr/bin/env python3
"""Data directories with what etcd 3.5 and older leave behind, and the way back after a crash. interop_takeover.py does the same
with the real programs."""

import json
import shutil
import struct
import time
import unittest

import harness
from harness import STEADY_5S, legacy_log, wait_until
from harness.etcdutl import utl
from harness.legacy_log import request

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def v2_node(member, path):
    code, _, body = member.get("/v2/keys" + path)
    return json.loads(body)["node"] if code == 200 else None


class Takeover(unittest.TestCase):
    def leave_as_go_directory(self, member, version):
        member.stop()
        done = utl("migrate", "--data-dir", member.data_dir, "--target-version", version)
        self.assertEqual(done.returncode, 0, done.stderr)
        shutil.rmtree(member.data_dir / "member/store")

    def test_the_database_is_always_there_and_current_after_a_stop(self):
        with harness.Member("--snapshot-count=1") as member:
            database = member.data_dir / "member/snap/db"
            self.leave_as_go_directory(member, "3.7")
            for value in ("first run", "second run"):
                member.start().ctl("put", "k", value)
                self.assertTrue(database.exists())
                member.stop()
                self.assertIn(value.encode(), database.read_bytes())
                self.assertEqual(utl("hashkv", database).stdout, utl("hashkv", member.data_dir).stdout)
            member.start().kill()
            self.assertIn(b"second run", database.read_bytes())
            member.flags.append("--db-file-interval=0")
            member.start().stop()
            self.assertEqual(list(database.parent.glob("db*")), [])

    def test_an_old_database_is_current_before_the_member_is_ready(self):
        for compacts in False, True:
            with self.subTest(compacts=compacts), harness.Member() as member:
                database = member.data_dir / "member/snap/db"
                member.ctl("put", "deleted", "value")
                self.leave_as_go_directory(member, "3.7")
                old = database.read_bytes()
                member.start().ctl("del", "deleted")
                member.ctl("put", "k", "new")
                if compacts:
                    member.ctl("compact", "--physical", "4")
                member.stop()
                database.write_bytes(old)
                member.start().kill()
                self.assertEqual(utl("hashkv", database).stdout, utl("hashkv", member.data_dir).stdout)
                self.assertEqual(list(database.parent.glob("db.*")), [])

    def test_only_a_takeover_names_the_variables_that_go_ignored(self):
        with harness.Member() as member:
            self.leave_as_go_directory(member, "3.7")
            member.environment = {"ETCD_CLIENT_CERT_ALLOWED_CN": "app"}
            self.assertRegex(member.start().log.text(), "Go etcd ignored.*ETCD_CLIENT_CERT_ALLOWED_CN.*refuses clients")
            member.stop()
            self.assertNotIn("Go etcd ignored", member.start().log.text())

    def test_health_checks_and_time_signals_in_the_log(self):
        with harness.Member() as member:
            member.ctl("put", "k", "v")
            self.leave_as_go_directory(member, "3.5")
            legacy_log.append(member.data_dir, request("SYNC", time=time.time_ns()), request("QGET", "/2/enabled"),
                              request("DELETE", "/1/absent"), request("QGET"))
            member.start()
            self.assertEqual(member.ctl("get", "k", "--print-value-only").stdout, "v\n")

    def test_v2_keys_need_the_flag_and_survive_a_crash(self):
        hour, now = 3600 * 10**9, time.time_ns()
        for version in ("3.5", "3.7"):
            with self.subTest(version), harness.Member() as member:
                self.leave_as_go_directory(member, version)
                legacy_log.append(member.data_dir, request("PUT", "/1/app/version", value="9.9.9"),
                                  request("PUT", "/1/app/members/a/attributes", value="x", expiration=now + hour),
                                  request("PUT", "/1/expired", dir=True, expiration=now - hour), request("POST", "/1/queue"))
                member.launch()
                self.assertEqual(member.wait(), 1)
                self.assertIn("--enable-v2", member.log.text())
                self.assertFalse((member.data_dir / "member/store").exists())
                member.flags += ["--enable-v2", "--hold-cluster-version"]
                self.assertEqual(member.launch().wait(), 1)
                self.assertIn("cannot keep the way back", member.log.text())
                self.assertFalse((member.data_dir / "member/store").exists())
                member.flags.pop()
                member.start()
                wait_until("the expiry", lambda: v2_node(member, "/expired") is None)
                member.restart()
                self.assertEqual(v2_node(member, "/app/version")["value"], "9.9.9")
                self.assertLessEqual(v2_node(member, "/app/members/a/attributes")["ttl"], 3600)
                self.assertEqual(len(v2_node(member, "/queue")["nodes"]), 1)
                self.assertEqual(json.loads(member.get("/version")[2])["etcdcluster"], "3.7.0")

    def test_a_later_store_format_is_named_and_left_alone(self):
        with harness.Member() as member:
            member.stop()
            store = member.data_dir / "member/store"
            manifest = store / (store / "CURRENT").read_text().strip()
            edits = manifest.read_bytes().replace(b"format 4", b"format 5")
            crc = legacy_log.crc32c(edits[6:7 + struct.unpack_from("<H", edits, 4)[0]], 0)
            manifest.write_bytes(struct.pack("<I", ((crc >> 15 | crc << 17) + 0xa282ead8) & 0xffffffff) + edits[4:])
            for log in store.glob("*.recent"):
                log.rename(log.with_suffix(".later"))

            def files():
                return {path: path.stat().st_mtime_ns for path in member.data_dir.rglob("*") if path.is_file()}
            before, data_dir, saved = files(), f"--data-dir={member.data_dir}", member.root / "saved.db"
            for flags in [], ["--initial-cluster-state=auto"], ["--force-new-cluster"]:
                member.flags = flags
                self.assertEqual(member.launch().wait(), 1)
                self.assertIn("the store has format 5", member.log.text())
                self.assertNotIn("damaged", member.log.text())
            for command in (["check", member.data_dir], ["hashkv", member.data_dir], ["defrag", data_dir],
                            ["salvage", data_dir, saved], ["snapshot", "save", data_dir, saved],
                            ["migrate", data_dir, "--target-version=3.7"]):
                self.assertIn("the store has format 5", utl(*command).stderr, command)
            self.assertEqual(files(), before)

    def test_migrate_waits_for_a_downgrade_that_a_crash_has_interrupted(self):
        with harness.Member("--backend-batch-interval=1h", "--downgrade-check-time=1h") as member:
            wait_until("a cluster version", lambda: b"not_decided" not in member.get("/version")[2])
            member.stop()
            member.start().ctl("downgrade", "enable", "3.6")
            member.kill()
            migrate = "migrate", "--data-dir", member.data_dir, "--target-version=3.6"
            self.assertIn("start the member again and stop it once", utl(*migrate).stderr)
            member.start()
            wait_until("version 3.6", lambda: json.loads(member.get("/version")[2])["etcdcluster"] == "3.6.0")
            member.kill()
            self.assertEqual(utl("check", member.data_dir).returncode, 0)
            member.start().stop()
            self.assertIn("3.6.0", utl("bbolt", "get", member.data_dir / "member/snap/db", "cluster", "clusterVersion").stdout)

    def test_a_duration_as_a_number_of_revisions_gives_a_warning(self):
        with harness.Member("--auto-compaction-mode=revision", "--auto-compaction-retention=5m") as member:
            self.assertIn("needs a number of revisions", member.log.text())

    def test_v2_statistics_name_the_leader(self):
        with harness.Cluster("--enable-v2", STEADY_5S, size=2) as cluster:
            leader, follower = cluster.leader(), cluster.followers()[0]
            own = json.loads(follower.get("/v2/stats/self")[2])
            self.assertEqual((own["name"], own["state"], own["leaderInfo"]["leader"]),
                             (follower.name, "StateFollower", cluster.id_of(leader)))
            self.assertEqual(list(json.loads(leader.get("/v2/stats/leader")[2])["followers"]), [own["id"]])
            self.assertEqual(follower.get("/v2/stats/leader")[0], 403)
            leader.get("/v2/keys/a", "PUT", "value=1", FORM)
            leader.get("/v2/keys/a?prevValue=2", "PUT", "value=3", FORM)
            self.assertEqual(leader.get("/v2/keys/a?prevValue=%zz", "PUT", "value=4", FORM)[0], 400)
            self.assertEqual(v2_node(leader, "/a")["value"], "1")
            counts = json.loads(leader.get("/v2/stats/store")[2])
            self.assertEqual({name for name, count in counts.items() if count},
                             {"setsSuccess", "compareAndSwapFail", "getsSuccess"})
            self.assertEqual(leader.get("/new?szie=5")[0], 400)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Store")
