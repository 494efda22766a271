#!/usr/bin/env python3
"""Damage fails only the request that needs those bytes. A member that has no donor serves on, and its finding ends with the
damage."""

import json
import re
import subprocess
import time
import unittest

import harness
from harness import Cluster, faulty_disk, wait_until
from harness.sidecar import put_sidecars_before
from harness.store_damage import (
    NO_EXPORT,
    REPAIRED,
    contents,
    damage_value,
    doctor,
    drop_from_page_cache,
    fill,
    put,
    stop,
    store_of,
    text,
    wait_for_line,
    wait_until_idle,
    wait_until_repaired,
)
from harness.watch_client import Watch, create

CLOSES = "restarting for a repair"
UNAVAILABLE, DATA_LOSS = 14, 15


def call(member, path, **request):
    """(gRPC code, error text or response)"""
    answer = json.loads(member.get(f"/v3/{path}", "POST", json.dumps(request))[2])
    return (answer["code"], answer["message"]) if "code" in answer else (0, answer)


def read(member, key, **options):
    return call(member, "kv/range", key=text(key), **options)


def is_damaged(member):
    return ("damaged", member.name) in doctor(member)


def compact(member):
    member.ctl("compact", member.status()["header"]["revision"], "--physical")


def restart_with_damage(cluster, values):
    """`values`: by member. No member has seen its damage, or has the value in memory or in a database file. Returns the last
    damaged file."""
    for member in values:
        member.flags = [*member.flags, NO_EXPORT]
    for member in cluster.members:
        stop(member)
    cluster.start()
    for member in cluster.members:
        wait_until_idle(member)  # It reads all values half a second after its start.
    return [damage_value(member, value) for member, value in values.items()][-1]


class OneMember(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(size=1))
        (self.member,) = self.cluster.members
        self.data = fill(self.cluster)
        self.path = restart_with_damage(self.cluster, {self.member: self.data[b"key5"]})

    def check_error(self, result, code=UNAVAILABLE):
        self.assertEqual(result[0], code, result)
        self.assertIn(f'this member cannot read key "key5": damaged value in {self.path} at offset ', result[1])

    def check_is_cured(self):
        wait_until("the end of the finding", lambda: not is_damaged(self.member))
        self.assertEqual(contents(self.member), self.data)
        self.member.stop()
        self.assertEqual(contents(self.member.start()), self.data)

    def test_each_kind_of_request_gets_the_same_error(self):
        key, everything = text(b"key5"), {"key": text(b"key"), "range_end": text(b"kez")}
        compare = [{"key": key, "target": "VALUE", "value": text(b"x")}]
        put_other = [{"request_put": {"key": text(b"other"), "value": text(b"v")}}]
        revision = self.member.status()["header"]["revision"]
        requests = (("kv/range", {"key": key}), ("kv/range", {"key": key, "serializable": True}), ("kv/range", everything),
                    ("kv/range", {**everything, "sort_target": "VALUE"}), ("kv/range", {"key": key, "revision": revision}),
                    ("kv/txn", {"success": [{"request_range": everything}]}), ("kv/txn", {"compare": compare}),
                    ("kv/txn", {"compare": compare, "failure": put_other}), ("kv/put", {"key": key, "ignore_value": True}))
        for is_cached in (True, False):
            for path, request in requests:
                with self.subTest(path=path, request=request, is_cached=is_cached):
                    if not is_cached:
                        drop_from_page_cache(self.path)
                    self.check_error(call(self.member, path, **request))
        # These are about one member, so no client must repeat them at another.
        for path in ("maintenance/hashkv", "maintenance/hash"):
            code, message = call(self.member, path)
            self.assertEqual((code, f"damaged value in {self.path}" in message), (DATA_LOSS, True))
        self.assertIn("damaged value", self.member.ctl("snapshot", "save", self.member.root / "db", check=False).stderr)
        self.assertEqual(self.member.status()["header"]["revision"], revision)
        self.assertEqual(read(self.member, b"key10")[1]["kvs"][0]["value"], text(self.data[b"key10"]))
        self.assertEqual(len(call(self.member, "kv/range", **everything, keys_only=True)[1]["kvs"]), len(self.data))

    def test_it_is_reported_and_passes_the_probes(self):
        self.check_error(read(self.member, b"key5"))
        self.assertEqual(json.loads(wait_for_line(self.member, "a value is damaged"))["key"], "key5")
        advice = doctor(self.member)["damaged", self.member.name]["advice"]
        self.assertRegex(advice, "overwrite or delete.*compact")
        self.assertNotIn("replace", advice)
        wait_until("the metric", lambda: re.search(rb'health_finding\{check="damaged".*\} 1', self.member.get("/metrics")[2]))
        self.assertEqual([self.member.get(path)[0] for path in ("/livez", "/readyz", "/health")], [200] * 3)

    def test_a_deleted_key_survives_a_restart_and_a_compaction_cures_it(self):
        self.check_error(call(self.member, "kv/deleterange", key=text(b"key5"), prev_kv=True), DATA_LOSS)
        del self.data[b"key5"]
        self.member.stop()
        wait_for_line(self.member.start(), "a value is damaged")
        self.assertEqual(contents(self.member), self.data)
        compact(self.member)
        self.check_is_cured()

    def test_an_overwrite_ends_only_the_watches_that_need_the_old_value(self):
        url = self.member.client_url
        with Watch(url, create(b"key5", prev=True)) as needs_it, Watch(url, create(b"key5")) as plain, \
                Watch(url, create(b"key10", prev=True)) as other:
            self.assertTrue(all(watch.next().created for watch in (needs_it, plain, other)))
            puts = [{"request_put": {"key": text(key), "value": text(b"new")}} for key in (b"key5", b"key10")]
            self.assertEqual(call(self.member, "kv/txn", success=puts)[0], 0)
            self.assertEqual([len(plain.next().events), other.next().events[0][2] is not None], [1, True])
            self.assertIsNone(needs_it.next())
            self.assertIsNotNone(needs_it.trailers)
        self.data.update({b"key5": b"new", b"key10": b"new"})
        self.assertEqual(contents(self.member.restart()), self.data)
        compact(self.member)
        self.check_is_cured()

    def test_a_write_whose_response_needs_the_old_value_is_applied(self):
        put = {"key": text(b"key5"), "value": text(b"new"), "prev_kv": True}
        result = call(self.member, "kv/txn", success=[{"request_put": put}, {"request_put": {"key": text(b"key1")}}])
        self.check_error(result, DATA_LOSS)
        self.assertIn("the request was applied at revision", result[1])
        self.assertEqual(read(self.member, b"key5")[1]["kvs"][0]["value"], text(b"new"))
        self.assertNotIn("value", read(self.member, b"key1")[1]["kvs"][0])

    def test_history_is_delivered_to_the_watchers_that_do_not_need_it(self):
        with Watch(self.member.client_url, create(b"key", b"kez", revision=1)) as everything:
            self.assertEqual([event for response in everything.until_quiet(10) for event in response.events], [])
            self.assertIsNotNone(everything.trailers)
        with Watch(self.member.client_url, create(b"key10", revision=1)) as other:
            self.assertEqual([other.next().created, len(other.next().events)], [True, 1])

    def test_garbage_collection_and_defragmentation_pass_over_it(self):
        for _ in range(8):
            self.member.ctl("put", "garbage", stdin="x" * 1_000_000)
        self.member.ctl("del", "garbage")
        self.member.stop()
        compact(self.member.start())
        self.check_error(read(self.member, b"key5"))
        self.assertIn("compacted values may remain", self.member.ctl("defrag", check=False).stderr)
        self.check_error(read(self.member, b"key5"))
        self.member.stop()
        offline = subprocess.run([harness.BIN / "etcdutl", "defrag", "--data-dir", self.member.data_dir], capture_output=True)
        self.assertEqual((offline.returncode, b"damaged value" in offline.stderr), (1, True))
        self.member.start().ctl("del", "key5")
        del self.data[b"key5"]
        compact(self.member)
        self.check_is_cured()

    def test_a_new_member_does_not_take_it_out_of_service(self):
        self.check_error(read(self.member, b"key5"))
        wait_for_line(self.member, "a value is damaged")
        voter = self.member.ctl("member", "add", "voter", f"--peer-urls=http://127.0.0.1:{harness.free_port()}", check=False)
        self.assertIn("unhealthy cluster", voter.stderr)
        self.cluster.add(learner=True)
        time.sleep(2)
        self.assertEqual(read(self.member, b"key10")[0], 0)
        self.assertNotIn(CLOSES, self.member.log.text())


class Members(unittest.TestCase):
    def test_three_members_with_different_damage_serve_every_key(self):
        with Cluster() as cluster:
            data = fill(cluster)
            keys = dict(zip(cluster.members, (b"key5", b"key10", b"key15")))
            restart_with_damage(cluster, {member: data[key] for member, key in keys.items()})
            for member, key in keys.items():
                self.assertEqual(read(member, key)[0], UNAVAILABLE)
            time.sleep(3)
            for key in keys.values():
                self.assertEqual(cluster.ctl("get", key.decode(), "--print-value-only").stdout, data[key].decode() + "\n")
            self.assertEqual([member.name for member in cluster.members if CLOSES in member.log.text()], [])
            cluster.put("key5", "new")
            compact(cluster.members[1])
            for member in cluster.members[1:]:
                wait_until_repaired(member)
            for member in cluster.members:
                self.assertEqual(wait_until("a read", lambda: contents(member)), {**data, b"key5": b"new"})
            self.assertNotIn(REPAIRED, cluster.members[0].log.text())

    def test_a_damaged_member_does_not_lead_and_is_not_promoted(self):
        with Cluster("--self-repair=false") as cluster:
            data = fill(cluster)
            learner = cluster.add(learner=True).start()
            restart_with_damage(cluster, {learner: data[b"key5"]})
            leader = cluster.leader()
            damage_value(leader, data[b"key5"])
            for member in (leader, learner):
                self.assertEqual(read(member, b"key5", serializable=True)[0], UNAVAILABLE)
            wait_until("another leader", lambda: cluster.leader() is not leader)
            promote = ("member", "promote", cluster.id_of(learner))
            self.assertIn("can only promote", leader.ctl(*promote, check=False).stderr)
            cluster.put("key5", "new", at=leader)
            compact(leader)
            wait_until("the promotion", lambda: leader.ctl(*promote, check=False).returncode == 0)

    def test_a_member_whose_donor_gives_no_snapshot_comes_back(self):
        cluster = Cluster()
        sidecars = put_sidecars_before(cluster, self.addCleanup)
        with cluster:
            data = fill(cluster)
            member = cluster.members[0]
            restart_with_damage(cluster, {member: data[b"key5"]})
            for sidecar in sidecars.values():
                sidecar.answer(410, "/members/snapshot")
            self.assertEqual(read(member, b"key5", serializable=True)[0], UNAVAILABLE)
            wait_for_line(member, harness.READY, member.log.lines.index(wait_for_line(member, CLOSES)))
            self.assertEqual(read(member, b"key10")[0], 0)
            self.assertNotIn(REPAIRED, member.log.text())
            for sidecar in sidecars.values():
                sidecar.heal()
            wait_until_repaired(member)
            self.assertEqual(wait_until("a read", lambda: contents(member)), data)

    def test_io_errors_lead_to_a_repair_only_if_they_last(self):
        with Cluster() as cluster:
            data = fill(cluster)
            member = cluster.members[0]
            disk = faulty_disk.FaultyDisk(member.root)
            stop(member)
            member.environment = disk.environment
            wait_until_idle(member.start())
            for key, lasts in ((b"key5", False), (b"key10", True)):
                disk.set_control(faulty_disk.BROKEN, faulty_disk.STORE_READS_FAIL)
                self.assertEqual(read(member, key)[0], UNAVAILABLE)
                wait_for_line(member, CLOSES) if lasts else time.sleep(2)
                disk.set_control(faulty_disk.BROKEN, 0)
                if not lasts:
                    wait_for_line(member, "the whole store can be read again")
                    self.assertNotIn(CLOSES, member.log.text())
            self.assertEqual(wait_until("a read", lambda: contents(member)), data)

    def test_a_compaction_goes_on_after_a_read_error(self):
        with Cluster(size=1) as cluster:
            (member,) = cluster.members
            for _ in range(30):
                puts = [{"request_put": {"key": text(b"z%d" % i), "value": text(bytes(300))}} for i in range(100)]
                self.assertEqual(call(member, "kv/txn", success=puts)[0], 0)
            disk = faulty_disk.FaultyDisk(member.root)
            stop(member)
            member.environment = disk.environment
            wait_until_idle(member.start())
            disk.set_control(faulty_disk.BROKEN, faulty_disk.STORE_READS_FAIL)
            self.assertNotEqual(call(member, "kv/compaction", revision=30, physical=True)[0], 0)
            self.assertTrue(put(member, b"a write", b"that is committed meanwhile"))
            wait_until_idle(member)
            disk.set_control(faulty_disk.BROKEN, 0)
            wait_for_line(member, "finished scheduled compaction")

    def test_the_files_of_release_7_are_checked_and_not_believed(self):
        for flags in ([], ["--initial-cluster-state=auto"]):
            with self.subTest(flags), Cluster(*flags) as cluster:
                data = fill(cluster)
                files = []
                for member in cluster.members:
                    stop(member)
                    files += [store_of(member) / "DAMAGED", member.data_dir / "member/EXCLUDED"]
                    files[-2].write_text("read: input/output error")
                    files[-1].write_text("removed\nthis member was removed from the cluster\n")
                cluster.start()
                for member in cluster.members:
                    self.assertEqual(wait_until("a read", lambda: contents(member)), data)
                self.assertEqual([path for path in files if path.exists()], [])

    def test_a_removal_is_learned_from_members_without_auto_and_kept(self):
        with Cluster() as cluster:
            member = cluster.members[2]
            cluster.put("key", "value")
            member.stop()
            cluster.take_out(member)
            member.flags += ["--initial-cluster-state=auto", "--rejoin-after-removal=false"]
            for stopped in (cluster.members[:2], []):  # The second time nobody can be asked.
                wait_for_line(member.launch(), "this member was removed from the cluster, and")
                for one in (member, *stopped):
                    one.stop()


if __name__ == "__main__":
    harness.main(at_a_time=6, only_ours="A damaged or diverged store")
