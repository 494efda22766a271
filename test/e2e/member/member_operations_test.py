#!/usr/bin/env python3
"""member replace, retire, can-stop and add --promote, and --leader-priority, with real processes."""

import json
import re
import shutil
import subprocess
import tempfile
import unittest

import harness
from harness import Cluster, Member, auth_client, certificates, store_damage, wait_until

ROOT = "--user=root:root"


class Operation:
    """An etcdctl command that waits for a new member."""

    def __init__(self, test, at, *arguments):
        flags = at.credentials.ctl_flags if at.credentials else []
        self.process = subprocess.Popen([harness.CTL, f"--endpoints={at.client_url}", *flags, "member", *arguments],
                                        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        env=harness.clean_environment())
        self.output = harness.Output(self.process.stdout)
        test.addCleanup(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def initial_cluster(self):
        line = self.output.wait_for("ETCD_INITIAL_CLUSTER=", harness.COMMAND_SECONDS_MAX)
        assert line, self.output.text()
        return re.search('"(.*)"', line)[1]

    def start(self, cluster, member):
        """Starts the new member with the printed settings."""
        member.flags = [f"--initial-cluster={self.initial_cluster()}", "--initial-cluster-state=existing", *cluster.flags]
        member.launch()

    def succeed(self):
        code = self.process.wait(harness.COMMAND_SECONDS_MAX)
        self.output.thread.join()
        assert code == 0, self.output.text()
        return self.output.text()


def new_member(cluster, name, program=None):
    member = Member(name=name, program=program, peer_scheme=cluster.peer_scheme, credentials=cluster.credentials)
    cluster.members.append(member)
    return member


def voters(at, *flags):
    """Peer URL -> ID, once `at` answers. Fails if there is a learner."""
    listed = json.loads(wait_until("a list", lambda: at.ctl("member", "list", "-w", "json", *flags, check=False).stdout))
    assert not any(member.get("isLearner") for member in listed["members"]), listed
    return {member["peerURLs"][0]: f"{member['ID']:x}" for member in listed["members"]}


def can_stop(at, name, *flags):
    return at.ctl("member", "can-stop", name, *flags, check=False)


def wait_until_healthy(cluster, *flags):
    for member in cluster.members:
        cluster.members[0].ctl("member", "can-stop", member.name, "--wait=50s", *flags)


class Operations(unittest.TestCase):
    programs = [None] * 3

    def assert_complete(self, cluster, new, *flags):
        self.assertTrue(new.log.wait_for(harness.READY, harness.START_SECONDS_MAX), new.log.text())
        self.assertEqual(set(voters(new, *flags)), {member.peer_url for member in cluster.members})
        read = wait_until("a read", lambda: new.ctl("get", "key", "--print-value-only", *flags, check=False).stdout)
        self.assertEqual(read, "value\n")

    def test_replace_a_dead_member_in_place_with_auth_and_an_interruption(self):
        with Cluster(programs=self.programs) as cluster:
            cluster.put("key", "value")
            at, _, old = cluster.members
            old_id = cluster.id_of(old)
            auth_client.enable(at).add_user("idle")
            old.kill()
            shutil.rmtree(old.data_dir)
            arguments = ["replace", old.name, old.name, f"--peer-urls={old.peer_url}"]
            wait_until("a leader", lambda: can_stop(at, old.name, ROOT).returncode == 0)
            self.assertIn("permission denied", at.ctl("member", *arguments, "--user=idle:idle", check=False).stderr)

            interrupted = Operation(self, at, *arguments, ROOT)
            interrupted.initial_cluster()
            interrupted.kill()
            resumed = Operation(self, at, *arguments, ROOT)
            resumed.start(cluster, old)
            resumed.succeed()
            self.assert_complete(cluster, old, ROOT)
            after = voters(at, ROOT)
            self.assertNotEqual(after[old.peer_url], old_id)
            at.ctl("member", "replace", old_id, *arguments[2:], ROOT)
            self.assertEqual(voters(at, ROOT), after)

    def test_replace_a_running_member_with_tls_and_auth(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        authority = certificates.Authority(folder)
        pair = authority.sign("member", "member", "IP:127.0.0.1")
        settings = [f"cert-file={pair[0]}", f"key-file={pair[1]}", f"trusted-ca-file={authority.file}", "client-cert-auth"]
        flags = [f"--{side}{setting}" for side in ("", "peer-") for setting in settings]
        with Cluster(*flags, "--bcrypt-cost=4", programs=self.programs, peer_scheme="https",
                     credentials=harness.Credentials(authority.file, pair)) as cluster:
            cluster.put("key", "value")
            for command in ("user add root:root", "user grant-role root root", "auth enable"):
                cluster.ctl(*command.split())
            wait_until_healthy(cluster, ROOT)
            old = cluster.leader()
            new = new_member(cluster, "new", old.program)
            arguments = ["replace", old.name, new.name, f"--peer-urls={new.peer_url}"]
            # The certificate names no user.
            self.assertIn("user name not found", old.ctl("member", *arguments, check=False).stderr)
            self.assertEqual(len(voters(old, ROOT)), 3)
            operation = Operation(self, old, *arguments, ROOT)
            cluster.forget(old)
            operation.start(cluster, new)
            operation.succeed()
            old.wait()
            self.assert_complete(cluster, new, ROOT)

    def test_replace_the_running_leader_through_its_own_endpoint(self):
        with Cluster(programs=self.programs) as cluster:
            cluster.put("key", "value")
            wait_until_healthy(cluster)
            old = cluster.leader()
            new = new_member(cluster, old.name, old.program)
            operation = Operation(self, old, "replace", cluster.id_of(old), new.name, "--peer-urls", new.peer_url)
            cluster.forget(old)
            operation.start(cluster, new)
            operation.succeed()
            old.wait()
            self.assert_complete(cluster, new)

    def test_refusals_and_resuming_after_the_removal(self):
        with Cluster(programs=self.programs) as cluster:
            cluster.put("key", "value")
            at, other, dead = cluster.members
            wait_until_healthy(cluster)
            before = voters(at)
            dead.kill()
            at.ctl("member", "can-stop", before[dead.peer_url], "--wait=50s")
            answer = can_stop(at, other.name, "-w", "json")
            self.assertEqual((answer.returncode, json.loads(answer.stdout)["can_stop"]), (1, False))
            self.assertIn(f"{dead.name} does not respond", answer.stdout)
            self.assertIn("member not found", can_stop(at, "nobody").stderr)

            new = new_member(cluster, "new", dead.program)
            urls = f"--peer-urls={new.peer_url}"
            for arguments, error in [(["replace", other.name, "new", urls], "would cost the quorum"),
                                     (["replace", "nobody", "new", urls], "member not found"),
                                     (["replace", dead.name, other.name, urls], "is already named"),
                                     (["replace", dead.name, "new", f"--peer-urls={at.peer_url}"], "already uses"),
                                     (["replace", dead.name, "new"], "peer urls not provided"),
                                     (["add", "new", urls, "--promote"], "needs --learner")]:
                done = at.ctl("member", *arguments, check=False)
                self.assertNotEqual(done.returncode, 0, arguments)
                self.assertIn(error, done.stderr)
            self.assertEqual(voters(at), before)

            cluster.forget(dead)
            at.ctl("member", "retire", dead.name)
            operation = Operation(self, at, "replace", dead.name, "new", urls)
            operation.start(cluster, new)
            operation.succeed()
            self.assert_complete(cluster, new)

    def test_grow_from_one_and_shrink_again(self):
        with Cluster(programs=self.programs[:1]) as cluster:
            cluster.put("key", "value")
            first, second = cluster.members[0], new_member(cluster, "second", self.programs[1])
            self.assertEqual(can_stop(first, first.name).returncode, 1)
            arguments = ["add", "second", f"--peer-urls={second.peer_url}", "--learner", "--promote"]
            timed_out = first.ctl("member", *arguments, "--wait-timeout=1ms", check=False)
            self.assertIn("timed out: second has not started", timed_out.stderr)
            cluster.put("key", "value", at=first)
            operation = Operation(self, first, *arguments)
            operation.start(cluster, second)
            operation.succeed()
            self.assert_complete(cluster, second)

            cluster.forget(first)
            second.ctl("member", "retire", "gone", first.name, first.name)
            self.assert_complete(cluster, second)


class OwnServer(unittest.TestCase):
    def test_can_stop_page(self):
        with Cluster() as cluster:
            at, other, third = cluster.members
            metrics = f"http://127.0.0.1:{harness.free_port()}"
            at.flags.append(f"--listen-metrics-urls={metrics}")
            at.restart()
            wait_until("yes", lambda: harness.http_request(metrics, "/health/can-stop")[0] == 200)
            for query, status in [("member=nobody", 404), ("member=", 404), (f"id={other.name}", 400)]:
                wait_until(query, lambda: at.get(f"/health/can-stop?{query}")[0] == status)
            self.assertEqual(at.get("/health/can-stop", "POST")[0], 405)
            third.kill()
            self.assertEqual([at.get(f"/health/can-stop{query}")[0] for query in ("", f"?member={other.name}")], [503, 503])
            wait_until("yes", lambda: other.get(f"/health/can-stop?member={third.name}")[0] == 200)
            self.assertIn(third.peer_url.encode(), at.get("/health/can-stop")[2])
            auth_client.enable(at)
            status, _, body = at.get("/health/can-stop")
            self.assertEqual((status, json.loads(body)["can_stop"]), (503, False))
            self.assertNotIn(third.peer_url.encode(), body)
            other.kill()
            self.assertEqual(at.get(f"/health/can-stop?member={third.name}")[0], 503)

    def test_a_voter_with_unrepaired_damage_does_not_count(self):
        with Cluster("--self-repair=false", "--scrub-interval=500ms") as cluster:
            store_damage.fill(cluster)
            at, _, damaged = cluster.members
            wait_until("a value file", lambda: list(store_damage.store_of(damaged).glob("*.values")))[0].unlink()
            store_damage.wait_for_line(damaged, "the store is damaged")
            wait_until("no", lambda: f"no: without {at.name}" in (answer := can_stop(at, at.name).stdout)
                       and f"{damaged.name} has a damaged store" in answer)
            at.ctl("member", "can-stop", damaged.name, "--wait=50s")

    def test_leader_priority_with_tls(self):
        with tempfile.TemporaryDirectory() as folder:
            authority = certificates.Authority(folder)
            pair = authority.sign("member", "member", "IP:127.0.0.1")
            settings = [f"cert-file={pair[0]}", f"key-file={pair[1]}", f"trusted-ca-file={authority.file}", "client-cert-auth"]
            flags = [f"--{side}{setting}" for side in ("", "peer-") for setting in settings]
            cluster = Cluster(*flags, peer_scheme="https", credentials=harness.Credentials(authority.file, pair))
            small, default, big = cluster.members
            small.flags.append("--leader-priority=0")
            big.environment = {"ETCD_LEADER_PRIORITY": "7"}
            with cluster:
                wait_until_healthy(cluster)
                wait_until("the highest priority leads", lambda: cluster.leader() is big, 90)
                big.stop()
                wait_until("the next one leads", lambda: cluster.leader() is default)
                cluster.put("key", "value")

    def test_invalid_priority(self):
        for value in ("-1", "high", "4294967296"):
            done = harness.run_server(f"--leader-priority={value}")
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("leader-priority", done.stderr)


if __name__ == "__main__":
    harness.main(at_a_time=2)
