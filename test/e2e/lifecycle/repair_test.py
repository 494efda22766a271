#!/usr/bin/env python3
"""A member with a damaged store repairs it from a peer, without an operator or a supervisor. ROUNDS=200 lengthens the test of
random damage and gives it a random seed."""

import json
import os
import random
import subprocess
import tempfile
import threading
import unittest
from datetime import datetime, timedelta

import harness
from harness import STEADY_3S, Cluster, Member, certificates, wait_until
from harness.member_proof import StandIn
from harness.sidecar import put_sidecars_before
from harness.store_damage import (
    DAMAGES,
    NO_EXPORT,
    REPAIRED,
    SMALL_LOG,
    WAITING,
    contents,
    damage_value,
    doctor,
    fill,
    metric,
    overwrite,
    put,
    set_aside,
    stop,
    store_of,
    wait_for_line,
    wait_until_repaired,
)

SNAPSHOT_PAGE = "/members/snapshot/v1/0"
DEFAULT_SEED = 56  # three rounds with every kind of damage and a kill at every step


def time_of(line):
    return datetime.strptime(line["ts"], "%Y-%m-%dT%H:%M:%S.%f%z")


class Repair(unittest.TestCase):
    def check_data(self, cluster, data):
        for member in cluster.members:
            self.assertEqual(wait_until("a read", lambda: contents(member)), data)

    def test_each_kind_of_damage_at_a_start(self):
        with Cluster(*SMALL_LOG) as cluster:
            data = fill(cluster)
            member, other = cluster.followers()
            member_id = member.status()["header"]["member_id"]
            for count, (kind, damage) in enumerate(DAMAGES.items(), 1):
                stop(member)
                damage(member)
                cluster.put(kind, "written meanwhile", at=other)
                data[kind.encode()] = b"written meanwhile"
                member.start()
                self.assertIn(REPAIRED, member.log.text(), kind)
                self.assertEqual(member.status()["header"]["member_id"], member_id)
                self.assertEqual(metric(member, "etcd_server_repairs_total"), count)
                self.assertEqual("check this member's disk" in member.log.text(), count > 1)
                self.check_data(cluster, data)
                finding = ("repaired" if count < 3 else "repeated_repairs", member.name)
                wait_until("the repair in doctor's report", lambda: finding in doctor(other))
            self.assertEqual(set_aside(member), ["store.set-aside-2", "store.set-aside-3"])

    def test_a_file_that_is_too_long_to_be_read(self):
        with Cluster() as cluster:
            data = fill(cluster)
            member = cluster.followers()[0]
            stop(member)
            with open(store_of(member) / "CURRENT", "ab") as file:
                file.write(b"x" * 300)
            member.start()
            self.assertIn(REPAIRED, member.log.text())
            self.check_data(cluster, data)

    def test_a_leader_that_reads_a_damaged_value(self):
        with Cluster(NO_EXPORT) as cluster:
            data = fill(cluster)
            leader = cluster.leader()
            path = damage_value(leader, data[b"key5"])

            def is_found():  # Until its commit has ended, the value is read from memory.
                leader.ctl("snapshot", "save", leader.root / "saved.db", check=False)
                return "the store is damaged" in leader.log.text()

            wait_until("the damage", is_found)
            self.assertIn(path.name, wait_until_repaired(leader)["cause"])
            self.assertTrue(leader.runs())
            self.assertTrue((store_of(leader).with_name("store.set-aside-1") / path.name).exists())
            self.check_data(cluster, data)

    def test_damage_found_while_applying_an_entry(self):
        with Cluster(STEADY_3S) as cluster:
            data = fill(cluster)
            member, other = cluster.followers()
            stop(member)
            damage_value(member, data[b"key5"])
            other.ctl("put", "key5", "new", "--prev-kv")
            other.ctl("put", "key10", "--ignore-value")
            other.ctl("txn", stdin='value("key15") = "x"\n\n\n\n')
            member.launch()
            wait_until_repaired(member)
            self.check_data(cluster, {**data, b"key5": b"new"})

    def test_the_scrub_finds_a_deleted_file_and_a_damaged_log(self):
        with Cluster("--scrub-interval=500ms") as cluster:
            data = fill(cluster)
            member, other = cluster.followers()
            wait_until("a value file", lambda: list(store_of(member).glob("*.values")))[0].unlink()
            self.assertIn(".values", wait_until_repaired(member)["cause"])
            self.check_data(cluster, data)
            overwrite(other.data_dir / "member" / "wal", data[b"key5"], "*.wal")
            wait_for_line(other, "repaired the log")
            stop(other)
            overwrite(other.data_dir / "member" / "wal", data[b"key5"], "*.wal")
            (store_of(other) / "CURRENT").unlink()
            self.assertEqual(other.launch().wait(), 1)
            self.assertNotIn("starting the repair", other.log.text())

    def test_a_member_that_cannot_be_dialed_uses_its_database_file(self):
        cluster = Cluster(*SMALL_LOG)
        sidecars = put_sidecars_before(cluster, self.addCleanup)
        with cluster:
            data = fill(cluster)
            member = cluster.followers()[0]
            member.stop()
            DAMAGES["no CURRENT"](member)
            sidecars[member].answer(503)
            self.assertEqual(json.loads(wait_for_line(member.launch(), REPAIRED))["source"], "member/snap/db")
            self.assertNotIn("fetching a snapshot", member.log.text())
            sidecars[member].heal()
            self.check_data(cluster, data)

    def test_a_diverged_member(self):
        with Cluster() as cluster:
            data = fill(cluster, 2)
            member = cluster.followers()[0]
            stop(member)
            subprocess.run([harness.PROGRAMS / "alter_store_client", store_of(member), "key1", "another value"], check=True,
                           capture_output=True)
            member.launch()
            verdict = json.loads(wait_for_line(member, "this member's data differs from the majority"))
            self.assertIn(f"diverged from the majority at log index {verdict['index']}", wait_until_repaired(member)["cause"])
            restart = json.loads(wait_for_line(member, "restarting for a repair"))
            self.assertGreater(time_of(restart) - time_of(verdict), timedelta(seconds=3), "probes must see the divergence")
            self.check_data(cluster, data)

    def test_two_of_three_with_tls_and_authentication(self):
        with tempfile.TemporaryDirectory(prefix="etcd-e2e-") as folder:
            authority = certificates.Authority(folder)
            certificate, key = authority.sign("member", "member", "IP:127.0.0.1")
            with Cluster(f"--peer-cert-file={certificate}", f"--peer-key-file={key}", "--peer-client-cert-auth",
                         f"--peer-trusted-ca-file={authority.file}", "--bcrypt-cost=4", *SMALL_LOG,
                         peer_scheme="https") as cluster:
                data = fill(cluster)
                damaged = [cluster.leader(), cluster.followers()[0]]
                for command in ("user add root:secret", "user grant-role root root", "auth enable"):
                    cluster.ctl(*command.split())
                for member in damaged:
                    stop(member)
                    DAMAGES["no CURRENT"](member)
                cluster.start()
                for member in damaged:
                    self.assertIn(REPAIRED, member.log.text())
                    self.assertEqual(member.ctl("--user=root:secret", "get", "key5", "--print-value-only").stdout.strip(),
                                     data[b"key5"].decode())
                    self.assertNotEqual(member.ctl("get", "key5", check=False).returncode, 0)

    def test_all_damaged_wait_and_keep_their_data(self):
        with Cluster(*SMALL_LOG) as cluster:
            data = fill(cluster)
            for member in cluster.members:
                stop(member)
                (store_of(member) / "CURRENT").rename(member.root / "CURRENT")
            for member in cluster.members:
                member.launch()
            for member in cluster.members:
                self.assertIn("etcdutl salvage", wait_for_line(member, WAITING))
                self.assertEqual([member.get(path)[0] for path in ("/livez", "/readyz", "/health")], [200, 503, 503])
                self.assertEqual(metric(member, "etcd_server_repairing"), 1)
                self.assertEqual(set_aside(member), [])
            first = cluster.members[0]
            self.assertEqual(first.stop(), -15)
            (first.root / "CURRENT").rename(store_of(first) / "CURRENT")
            first.start()
            self.check_data(cluster, data)

    def test_a_truncated_log_stays_refused_without_a_readable_store(self):
        with Cluster() as cluster:
            data = fill(cluster)
            for member, kind in zip(cluster.followers(), ("no CURRENT", "no store")):
                stop(member)
                DAMAGES[kind](member)
                (segment,) = (member.data_dir / "member" / "wal").glob("*.wal")
                size = segment.read_bytes().index(data[b"key10"]) + 100
                os.truncate(segment, size)
                self.assertEqual(member.launch().wait(), 1, kind)
                self.assertIn("ends in the middle of a record", member.log.lines[-1])
                self.assertEqual(segment.stat().st_size, size)

    def test_what_is_not_repaired(self):
        with Member() as lone:
            lone.ctl("put", "key", "value")
            stop(lone)
            DAMAGES["no CURRENT"](lone)
            self.assertEqual(lone.launch().wait(), 1)
            self.assertIn("etcdutl salvage", lone.log.lines[-1])
        with Cluster() as cluster:
            switched_off, removed, other = cluster.members
            header = other.status()["header"]
            requester = {"X-Etcd-Cluster-ID": f"{int(header['cluster_id']):x}", "X-Server-From": cluster.id_of(removed)}

            def fetch(changed=None):
                return harness.http_request(other.peer_url, SNAPSHOT_PAGE, headers={**requester, **(changed or {})})[0]

            self.assertEqual([fetch(), fetch({"X-Server-From": cluster.id_of(other)})], [404, 404])
            self.assertEqual([fetch({"X-Server-From": "1"}), fetch({"X-Etcd-Cluster-ID": "1"})], [403, 412])
            self.assertEqual(harness.http_request(other.peer_url, SNAPSHOT_PAGE)[0], 400)
            stop(removed)
            self.assertEqual(fetch(), 404)
            with StandIn(removed, requester["X-Server-From"]) as stand_in:
                wait_until("a snapshot for the process at the member's address", lambda: fetch(stand_in.headers) == 200)
            cluster.take_out(removed)
            wait_until("the removal", lambda: fetch() == 410)
            stop(switched_off)
            switched_off.flags.append("--self-repair=false")
            for member, reason in ((switched_off, "CURRENT is missing|no store"), (removed, "was removed from the cluster")):
                DAMAGES["no CURRENT"](member)
                self.assertEqual(member.launch().wait(), 1)
                self.assertRegex(member.log.lines[-1], reason)

    def test_rounds_of_random_damage_and_kills_under_load(self):
        seed = int(os.environ.get("SEED", random.getrandbits(32) if "ROUNDS" in os.environ else DEFAULT_SEED))
        rng = random.Random(seed)
        with Cluster("--snapshot-count=50", "--snapshot-catchup-entries=10") as cluster:
            acknowledged, ended = fill(cluster), threading.Event()

            def write():
                for i in range(10**9):
                    try:
                        if put(cluster.members[i % 3], b"load%d" % i, b"%d" % i):
                            acknowledged[b"load%d" % i] = b"%d" % i
                    except (OSError, harness.http.client.HTTPException):
                        pass
                    if ended.wait(0.02):
                        return

            writer = threading.Thread(target=write)
            writer.start()
            try:
                for _ in range(int(os.environ.get("ROUNDS", 3))):
                    for member in rng.sample(cluster.members, rng.choice((1, 1, 2))):
                        stop(member)
                        rng.choice(list(DAMAGES.values()))(member)
                        if rng.random() < 0.5:
                            step = rng.choice(("starting the repair", "fetching a snapshot", "set the damaged store aside"))
                            member.launch()
                            lines = (step, WAITING, "serving peer traffic")
                            wait_until(step, lambda: any(line in member.log.text() for line in lines))
                            member.kill()
                    cluster.start()
            finally:
                ended.set()
                writer.join()
            for member in cluster.members:
                found = wait_until("a read", lambda: contents(member))
                self.assertLessEqual(acknowledged.items(), found.items(), f"SEED={seed}")
            cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="A damaged or diverged store")
