#!/usr/bin/env python3
"""--initial-cluster-state auto with real processes: founding, lost volumes and logs, growing, and starts that must wait."""

import json
import re
import shutil
import signal
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, certificates, wait_until, watch_client
from harness.lineages import TWO_HISTORIES, restore, wipe
from harness.store_damage import damage_end_of_log

AUTO = "--initial-cluster-state=auto"
LONG_TIMEOUT = "--election-timeout=30000"  # also how long a starting member waits for answers, and half of how long it listens
SECONDS_MAX = 90


def files_of(directory):
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


class AutoStart(unittest.TestCase):
    def wait_for_log(self, member, text):
        line = member.log.wait_for(text, SECONDS_MAX * harness.PATIENCE)
        self.assertIsNotNone(line, f"{member.name} did not log {text!r}:\n{member.log.text()[-6000:]}")
        return line

    def assert_waiting(self, member, reason):
        entry = json.loads(self.wait_for_log(member, reason))
        self.assertEqual(entry["msg"], "waiting to start")
        self.assertTrue(entry["remedy"])
        self.assertTrue(member.runs())
        self.assertNotIn(harness.READY, member.log.text())

    def wait_until_voter(self, member):
        self.wait_for_log(member, "promoted this member to a voter")

    def wait_for_key(self, member, *flags):
        wait_until("the key", lambda: member.ctl(*flags, "get", "key", "--print-value-only", check=False).stdout == "value\n")

    def member(self, *flags, **options):
        member = Member(*flags, **options)
        self.addCleanup(member.remove)
        return member

    def test_founding_waits_for_every_founder_and_a_restart_keeps_the_ids(self):
        cluster = Cluster(AUTO)
        self.addCleanup(cluster.__exit__)
        first, second, _ = cluster.members
        probes = f"http://127.0.0.1:{harness.free_port()}"
        first.flags.append(f"--listen-metrics-urls={probes}")
        second.launch()
        self.wait_for_log(second, "waiting to start")
        first.launch()
        self.assert_waiting(first, "no answer from m2")
        self.assertEqual(harness.http_request(probes, "/livez")[0], 200)
        code, _, body = harness.http_request(probes, "/readyz")
        self.assertEqual(code, 503)
        self.assertIn(b"waiting to start", body)
        self.assertEqual(json.loads(harness.http_request(probes, "/health")[2])["health"], "false")
        self.assertEqual(first.stop(), -signal.SIGTERM)
        cluster.start()
        self.wait_for_log(second, harness.READY)
        cluster.put("key", "value")
        ids = {name: listed["ID"] for name, listed in cluster.listed().items()}
        for member in cluster.members:
            member.kill()
        first.launch()
        self.assertIn("--force-new-cluster", self.wait_for_log(first, '"msg":"waiting for a quorum"'))
        self.assertEqual([harness.http_request(probes, page)[0] for page in ("/livez", "/health")], [200, 503])
        cluster.start()
        self.wait_for_key(second)
        self.assertEqual({name: listed["ID"] for name, listed in cluster.listed().items()}, ids)

    def test_a_member_that_lost_its_volume_serves_clients_before_it_votes(self):
        with Cluster(AUTO) as cluster:
            lost = cluster.members[0]
            wipe(lost)
            self.wait_for_log(lost.launch(), harness.READY)
            with watch_client.Watch(lost.client_url, watch_client.create(b"key")) as watch:
                self.assertTrue(watch.next().created)
                lease = lost.ctl("lease", "grant", "600").stdout.split()[1]
                lost.ctl("put", "key", "value", f"--lease={lease}")
                lost.ctl("lease", "keep-alive", "--once", lease)
                self.assertEqual(lost.ctl("get", "key", "--print-value-only").stdout, "value\n")
                self.assertEqual(len(watch.next().events), 1)
            # A rolling update must not take the next member yet.
            is_ready = lost.get("/readyz")[0] == 200
            self.assertFalse(is_ready and lost.status().get("isLearner"))
            # Like a follower, it sends clients away when it hears no leader.
            with watch_client.Watch(lost.client_url, watch_client.create(b"key"), extra=((b"hasleader", b"true"),)) as watch:
                self.assertTrue(watch.next().created)
                for other in cluster.members[1:]:
                    other.pause()
                self.assertIsNotNone(watch.end(SECONDS_MAX))

    def test_lost_volume_with_tls_and_auth(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        authority, other_ca = certificates.Authority(folder), certificates.Authority(folder, "stranger")

        def tls(signer, name):
            pair = signer.sign(name, name, "IP:127.0.0.1")
            return [f"--peer-cert-file={pair[0]}", f"--peer-key-file={pair[1]}", f"--peer-trusted-ca-file={authority.file}",
                    "--peer-client-cert-auth"]
        root = "--user=root:secret"
        with Cluster(AUTO, "--bcrypt-cost=4", "--snapshot-count=5", "--snapshot-catchup-entries=1", *tls(authority, "member"),
                     peer_scheme="https") as cluster:
            cluster.put("key", "value")
            lost = cluster.members[0]
            old_id = cluster.listed()["m0"]["ID"]
            for command in ("user add root:secret", "user grant-role root root", "auth enable"):
                cluster.ctl(*command.split())
            outsider = self.member(f"--initial-cluster={cluster.initial()}", AUTO, *tls(other_ca, "outsider"), name="outsider",
                                   peer_scheme="https").launch()
            self.assert_waiting(outsider, "no running member answers")
            wipe(lost)
            lost.launch()
            self.wait_until_voter(lost)
            self.wait_for_key(lost, root)
            listed = json.loads(lost.ctl(root, "member", "list", "-w", "json").stdout)["members"]
            self.assertEqual(sorted(member["name"] for member in listed), ["m0", "m1", "m2"])
            self.assertNotIn(old_id, [member["ID"] for member in listed])

    def test_peer_tls_over_old_volumes_waits_until_the_membership_is_updated(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pair = authority.sign("member", "member", "IP:127.0.0.1")
        tls = [f"--peer-cert-file={pair[0]}", f"--peer-key-file={pair[1]}", f"--peer-trusted-ca-file={authority.file}"]
        reason = "the scheme of the peer URLs has changed"

        def relaunch(member, scheme):
            member.kill()
            member.peer_url = scheme + member.peer_url[member.peer_url.index(":"):]
            return member.launch()
        # In the second cluster, the URLs are no longer in the log, but in a snapshot.
        for flags in ([], ["--snapshot-count=2", "--snapshot-catchup-entries=1"]):
            with self.subTest(flags), Cluster(AUTO, *tls, *flags) as cluster:
                for _ in range(5):
                    cluster.put("key", "value")
                for member in cluster.members:
                    member.kill()
                for member in cluster.members:
                    self.assert_waiting(relaunch(member, "https"), reason)
                *others, last = cluster.members
                for member in others:
                    relaunch(member, "http")
                self.wait_for_key(others[0])
                self.assertNotIn(harness.READY, last.log.text())
                update = re.search("'etcdctl (member update[^']*)'", json.loads(self.wait_for_log(last, reason))["remedy"])[1]
                others[0].ctl(*update.split())
                self.wait_for_key(last)
                others[0].kill()
                cluster.put("with", "tls", at=last)

    def test_a_single_member_with_another_peer_scheme_runs_and_warns(self):
        member = self.member(AUTO, "--peer-auto-tls").start()
        member.peer_url = member.peer_url.replace("http:", "https:")
        self.assertIn("the scheme of the peer URLs has changed", member.restart().log.text())

    def test_damaged_log_is_set_aside(self):
        with Cluster(AUTO) as cluster:
            cluster.put("key", "value")
            damaged = cluster.members[1]
            self.wait_for_key(damaged)
            damaged.stop()
            damage_end_of_log(damaged)
            before = files_of(damaged.data_dir / "member")
            damaged.launch()
            self.wait_until_voter(damaged)
            self.wait_for_key(damaged)
            self.assertTrue(files_of(damaged.data_dir / "member.set-aside-1") == before)

    def test_old_volume_returns_after_its_successor_joined(self):
        with Cluster(AUTO) as cluster:
            cluster.put("key", "value")
            member = cluster.members[2]
            member.kill()
            member.data_dir.rename(member.root / "old")
            member.launch()
            self.wait_for_log(member, harness.READY)
            wipe(member)
            (member.root / "old").rename(member.data_dir)
            member.flags.append(LONG_TIMEOUT)
            member.launch()
            self.wait_for_log(member, "was removed from the cluster")
            self.wait_until_voter(member)
            self.wait_for_key(member)
            self.assertEqual(len(json.loads(member.ctl("member", "list", "-w", "json").stdout)["members"]), 3)

    def test_volume_that_was_rolled_back_joins_under_a_new_id(self):
        # One voter, so that the leader cannot change: a new one would not know what the member has acknowledged.
        with Cluster(AUTO, size=1) as cluster:
            leader = cluster.members[0]
            member = cluster.add(learner=True)
            member.flags.append("--initial-cluster-state=existing")
            member.start().stop()
            shutil.copytree(member.data_dir, member.root / "copy")
            old_id = cluster.id_of(member)
            cluster.put("key", "value")
            index = int(leader.status()["raftIndex"])
            member.start()

            def acknowledged():
                return int(json.loads(harness.http_request(leader.peer_url, "/members/auto")[2])["acknowledged"][old_id], 16)
            wait_until("the acknowledgement", lambda: acknowledged() >= index)
            wipe(member)
            (member.root / "copy").rename(member.data_dir)
            member.flags += [AUTO, LONG_TIMEOUT]
            # With another token it is not admitted, so it stays at the verdict.
            member.flags.append("--initial-cluster-token=other")
            self.wait_for_log(member.launch(), "lacks entries that it has acknowledged")
            member.kill()
            leader.stop()
            member.flags[-1] = "--initial-cluster-state=existing"
            self.assertEqual(member.launch().wait(SECONDS_MAX), 1)
            self.assertIn("lacks entries that it has acknowledged", member.log.text())
            member.flags.pop()
            self.assert_waiting(member.launch(), "can only join: the log of member")
            leader.start()
            self.wait_for_log(member, harness.READY)
            self.wait_for_key(member, "--consistency=s")
            members = json.loads(leader.ctl("member", "list", "-w", "json").stdout)["members"]
            self.assertNotIn(int(old_id, 16), [listed["ID"] for listed in members])

    def test_copy_of_a_running_member_joins_under_its_own_id(self):
        with Cluster(AUTO, size=1) as cluster:
            original = cluster.members[0]
            cluster.put("key", "value")
            original.stop()
            copy = self.member(*original.flags, LONG_TIMEOUT, name="m1")
            shutil.copytree(original.data_dir, copy.data_dir)
            original.start()
            self.wait_for_log(copy.launch(), harness.READY)
            self.assertNotEqual(copy.status()["header"]["member_id"], original.status()["header"]["member_id"])
            self.wait_for_key(copy, "--consistency=s")

    def test_forgotten_force_new_cluster_does_not_split_a_running_cluster(self):
        with Cluster(AUTO) as cluster:
            member = cluster.members[0]
            member.stop()
            member.flags += [LONG_TIMEOUT, "--force-new-cluster"]
            self.wait_for_log(member.launch(), "start without --force-new-cluster")
            self.assertEqual(member.wait(SECONDS_MAX), 1)

    def test_unlisted_member_with_data_prevents_a_founding(self):
        founder = self.member(AUTO, "--election-timeout=5000", name="m0")
        unlisted = self.member(AUTO, f"--initial-cluster=m0={founder.peer_url}", name="m1")
        (unlisted.data_dir / "member/snap").mkdir(parents=True)
        self.assert_waiting(unlisted.launch(), "no running member answers")
        self.assert_waiting(founder.launch(), "has data, but is not running")

    def test_two_of_three_lost_wait_until_an_operator_decides(self):
        with Cluster(AUTO, "--max-learners=2") as cluster:
            survivor, *lost = cluster.members
            cluster.put("key", "value", at=survivor)
            survivor.stop()
            for member in lost:
                wipe(member)
            for member in lost:
                self.assert_waiting(member.launch(), "no answer from m0")
            survivor.launch()
            for member in lost:
                self.assert_waiting(member, "has no leader; missing voters")
            survivor.kill()
            survivor.flags.append("--force-new-cluster")
            survivor.launch()
            for member in lost:
                self.wait_until_voter(member)
                self.wait_for_key(member)

    def test_all_volumes_lost_with_a_backup_wait_for_a_restore(self):
        backup = Path(self.enterContext(tempfile.TemporaryDirectory()))
        with Cluster(AUTO, "--max-learners=2", f"--backup-url=file://{backup}/live") as cluster:
            cluster.put("key", "value")
            self.wait_for_key(cluster.members[0])
            cluster.members[0].ctl("snapshot", "save", str(backup / "saved.db"))
            wait_until("a full copy", lambda: list(backup.rglob("*.base")), SECONDS_MAX)
            for member in cluster.members:
                wipe(member)
            for member in cluster.members:
                member.launch()
            for member in cluster.members:
                self.assert_waiting(member, "the backup holds cluster")
            restore(cluster.members[0], backup / "saved.db")
            for member in cluster.members[1:]:
                self.wait_until_voter(member)
                self.wait_for_key(member)

    def test_volumes_from_before_a_restore_wait_and_say_why(self):
        with Cluster(AUTO, "--max-learners=2") as cluster:
            first, *missing = cluster.members
            cluster.put("key", "value", at=first)
            first.ctl("snapshot", "save", str(first.root / "saved.db"))
            cluster_ids = {first.status()["header"]["cluster_id"]}
            for restores in (1, 2):
                for member in cluster.members:
                    member.kill()
                wipe(first)
                restore(first, first.root / "saved.db")
                first.start()
                cluster_ids.add(first.status()["header"]["cluster_id"])
                self.assertEqual(len(cluster_ids), 1 + restores)
                cluster.put("restores", str(restores), at=first)
                for member in missing:
                    member.flags.append(LONG_TIMEOUT)
                    self.assert_waiting(member.launch(), TWO_HISTORIES)
                    member.flags.pop()
                first.kill()
                for member in missing:
                    member.kill()
                    self.assert_waiting(member.launch(), TWO_HISTORIES)
                first.start()
                for member in missing:
                    wipe(member)
                    member.launch()
                for member in missing:
                    self.wait_for_log(member, "promoted this member to a voter" if restores == 1 else harness.READY)
                    self.assertEqual(member.ctl("get", "restores", "--consistency=s").stdout, f"restores\n{restores}\n")

    def test_each_restore_of_several_members_is_a_new_cluster(self):
        with Cluster(AUTO) as cluster:
            first, second, late = cluster.members
            saved = first.root / "saved.db"
            cluster.put("key", "value", at=first)
            first.ctl("snapshot", "save", str(saved))
            cluster_ids = set()

            def restored(member):
                restore(member, saved, cluster.members)
                return member.launch()

            for restores in (1, 2):
                for member in cluster.members:
                    member.kill()
                    member.data_dir.rename(member.root / f"before-{restores}")
                self.assert_waiting(restored(first), "waiting for a quorum of the restored members")
                self.wait_for_log(restored(second), harness.READY)
                cluster.put("restores", str(restores), at=second)
                self.wait_for_log(restored(late), harness.READY)
                self.assertEqual(late.ctl("get", "restores").stdout, f"restores\n{restores}\n")
                self.wait_for_key(late)
                cluster_ids |= {member.status()["header"]["cluster_id"] for member in cluster.members}
                self.assertEqual(len(cluster_ids), restores)
            for member in (second, late):
                wipe(member)
                (member.root / "before-2").rename(member.data_dir)
                member.flags.append(LONG_TIMEOUT)
            for member in (second, late):
                self.assert_waiting(member.launch(), TWO_HISTORIES)
            self.assertEqual(first.ctl("get", "restores", "--consistency=s").stdout, "restores\n2\n")

    def test_a_restored_or_forced_volume_gives_way_to_a_restore_on_another_host(self):
        with Cluster(AUTO) as cluster:
            first, second, third = cluster.members
            saved = first.root / "saved.db"
            first.ctl("snapshot", "save", str(saved))
            for member in cluster.members:
                member.kill()
            first.flags.append("--force-new-cluster")
            first.start()
            first.flags.pop()
            for earlier, later in ((first, second), (second, third)):
                earlier.kill()
                wipe(later)
                restore(later, saved)
                later.start()
                earlier.flags.append(LONG_TIMEOUT)
                self.assert_waiting(earlier.launch(), TWO_HISTORIES)

    def test_a_removed_log_without_its_data_directory_joins_again(self):
        cluster = Cluster(AUTO, size=2)
        for member in cluster.members:
            member.flags.append(f"--wal-dir={member.root / 'wal'}")
        with cluster:
            forced, other = cluster.members
            cluster.put("key", "value", at=forced)
            wipe(other)
            forced.stop()  # After a kill, the commit of the put may not be in its log.
            forced.flags.append("--force-new-cluster")
            forced.start()
            other.flags.append(LONG_TIMEOUT)
            other.launch()
            wait_until("a decision", lambda: any(text in other.log.text() for text in ("joining the cluster", "cannot write")))
            self.assertNotIn("cannot write", other.log.text())
            self.wait_for_key(other)

    def test_old_members_stop_when_the_restored_one_comes_into_reach(self):
        with Cluster(AUTO) as cluster:
            first, *missing = cluster.members
            first.ctl("snapshot", "save", str(first.root / "saved.db"))
            for member in cluster.members:
                member.kill()
            wipe(first)
            restore(first, first.root / "saved.db")
            first.start().pause()
            cluster.start()
            first.resume()
            for member in missing:
                self.wait_for_log(member, "stopping, so that only one cluster takes writes")
                self.wait_for_log(member, TWO_HISTORIES)
            cluster.put("key", "value", at=first)

    def test_founder_that_waits_for_the_learner_slot_remembers_the_cluster(self):
        with Cluster(AUTO) as cluster:
            founder, *others = cluster.members
            cluster.put("key", "value")
            old_id = cluster.id_of(founder)
            learner = cluster.add(learner=True)
            wipe(founder)
            founder.flags += [f"--initial-cluster=m0={founder.peer_url}", "--election-timeout=10000"]
            self.assert_waiting(founder.launch(), "as many learners as --max-learners allows")
            self.assertIn(old_id, others[0].ctl("member", "list").stdout)
            for member in cluster.alive():
                member.kill()
            founder.flags.pop()
            self.assert_waiting(founder.launch(), "no answer from http")
            for member in others:
                member.launch()
            for member in others:
                self.wait_for_log(member, harness.READY)
            listed = json.loads(others[0].ctl("member", "list", "-w", "json").stdout)["members"]
            others[0].ctl("member", "remove", *(f"{one['ID']:x}" for one in listed if one["peerURLs"] == [learner.peer_url]))
            self.wait_for_log(founder, "joining the cluster")

    def test_force_asks_the_members_in_the_log_and_refuses_beside_a_longer_one(self):
        with Cluster(AUTO) as cluster:
            forced, longer, lost = cluster.members
            forced.stop()
            cluster.put("key", "value", at=longer)
            forced.flags += [LONG_TIMEOUT, "--force-new-cluster", f"--initial-cluster=m0={forced.peer_url}"]
            self.wait_for_log(forced.launch(), "a quorum of cluster")
            self.assertEqual(forced.wait(SECONDS_MAX), 1)
            lost.kill()
            self.wait_for_log(forced.launch(), "has a longer log")
            self.assertEqual(forced.wait(SECONDS_MAX), 1)

    def test_unreadable_backup_is_not_taken_for_an_empty_one(self):
        member = self.member(AUTO)
        (member.root / "file").touch()
        member.flags.append(f"--backup-url=file://{member.root}/file/backup")
        self.assert_waiting(member.launch(), "the backup cannot be read")

    def test_old_volume_does_not_enter_a_second_founding(self):
        with Cluster(AUTO) as cluster:
            member = cluster.members[0]
            member.kill()
            member.data_dir.rename(member.root / "old")
            for other in cluster.members[1:]:
                wipe(other)
            cluster.start()
            wipe(member)
            (member.root / "old").rename(member.data_dir)
            member.flags.append(LONG_TIMEOUT)
            self.assert_waiting(member.launch(), TWO_HISTORIES)

    def test_one_grows_to_three_and_the_only_founder_loses_its_volume(self):
        with Cluster(AUTO, "--max-learners=2", size=1) as cluster:
            founder = cluster.members[0]
            cluster.put("key", "value")
            added = [self.member(*founder.flags, name=name).launch() for name in ("m1", "m2")]
            for member in added:
                self.wait_until_voter(member)
            wipe(founder)
            founder.flags.append(LONG_TIMEOUT)
            founder.launch()
            self.wait_for_log(founder, "joining the cluster")
            self.wait_for_key(founder, "--consistency=s")

    def test_second_member_with_the_same_name_waits(self):
        with Cluster(AUTO) as cluster:
            before = cluster.id_of(cluster.members[1])
            namesake = self.member(*cluster.members[1].flags, name="m1").launch()
            self.assert_waiting(namesake, "has the same name and is alive")
            same_url = f"--initial-advertise-peer-urls={cluster.members[1].peer_url}"
            self.assert_waiting(self.member(*cluster.members[1].flags, same_url, name="m1").launch(), "another process answers")
            self.assertEqual(cluster.id_of(cluster.members[1]), before)
            cluster.members[1].stop()
            self.wait_for_log(namesake, harness.READY)

    def test_another_cluster_at_the_same_addresses(self):
        with Cluster(AUTO) as cluster:
            member = cluster.members[0]
            wipe(member)
            member.flags.append("--initial-cluster-token=other")
            self.assert_waiting(member.launch(), "belongs to another cluster")

    def test_removed_member_stays_out_unless_it_is_listed(self):
        with Cluster(AUTO) as cluster:
            member = cluster.members[2]
            member.stop()
            cluster.take_out(member)
            member.flags += [LONG_TIMEOUT, f"--initial-cluster={cluster.initial()}"]
            self.assert_waiting(member.launch(), "does not list it")
            member.stop()
            member.flags.pop()
            self.wait_for_log(member.launch(), harness.READY)

    def test_cluster_without_auto_admits_only_members_that_were_added(self):
        with Cluster(size=1) as cluster:
            cluster.put("key", "value")
            self.assertEqual(harness.http_request(cluster.members[0].peer_url, "/members/auto/join", "POST", "{}")[0], 404)
            member = self.member(f"--initial-cluster={cluster.initial()}", AUTO, name="m1").launch()
            self.assert_waiting(member, "none of its members that answer runs with")
            added = json.loads(cluster.ctl("member", "add", "m1", f"--peer-urls={member.peer_url}", "-w", "json").stdout)
            self.wait_for_log(member, harness.READY)
            self.wait_for_key(member)
            self.assertEqual(cluster.listed()["m1"]["ID"], added["member"]["ID"])

    def test_lone_member_without_its_log_stops_and_keeps_its_data(self):
        with Member(AUTO) as member:
            self.assertEqual(harness.http_request(member.peer_url, "/members/auto/join", "POST", "{}")[0], 400)
            member.stop()
            shutil.rmtree(member.data_dir / "member/wal")
            before = files_of(member.data_dir / "member")
            self.assertEqual(member.launch().wait(SECONDS_MAX), 1)
            self.assertIn("etcdutl salvage", member.log.text())
            self.assertTrue(files_of(member.data_dir / "member") == before)

    def test_discovery_is_refused(self):
        done = harness.run_server(AUTO, "--discovery-srv=example.invalid")
        self.assertEqual(done.returncode, 1)
        self.assertIn("cannot be combined with discovery", done.stderr)


if __name__ == "__main__":
    harness.main(at_a_time=8, only_ours="Automatic start")
