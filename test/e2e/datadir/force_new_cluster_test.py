#!/usr/bin/env python3
"""--force-new-cluster: one member's directory becomes a cluster of its own; others may join it."""

import json
import shutil
import unittest

import harness
from harness import STEADY_3S, Cluster, wait_until


def members(member):
    listed = json.loads(member.ctl("member", "list", "-w", "json").stdout)["members"]
    return sorted((one.get("name", ""), one.get("isLearner", False)) for one in listed)


def force(member):
    member.flags.append("--force-new-cluster")
    member.start()
    member.flags.remove("--force-new-cluster")
    forced = [line for line in member.log_objects() if line["msg"] == "forcing restart member"]
    assert len(forced) == 1, member.log.text()
    return forced[0]


def join(member, newcomer, *options):
    """Adds `newcomer` to the cluster of `member` and starts it."""
    known = ",".join(f'{one["name"]}={one["peerURLs"][0]}'
                     for one in json.loads(member.ctl("member", "list", "-w", "json").stdout)["members"])
    member.ctl("member", "add", newcomer.name, f"--peer-urls={newcomer.peer_url}", *options)
    newcomer.flags = [f"--initial-cluster={known},{newcomer.name}={newcomer.peer_url}", "--initial-cluster-state=existing"]
    return newcomer.start()


class ForceNewClusterTest(unittest.TestCase):
    @harness.only_ours("--force-new-cluster")
    def test_one_of_three_goes_on_alone_and_others_join(self):
        newcomer = harness.Member(name="new")
        with Cluster(STEADY_3S) as cluster:
            try:
                cluster.ctl("put", "kept", "1")
                leader = cluster.leader()
                for member in cluster.members:
                    if member is not leader:
                        member.kill()
                # Nobody confirms this one; in the log it looks like one whose confirmation got lost, so it is kept.
                leader.ctl("put", "last", "2", "--command-timeout=3s", check=False)
                leader.kill()
                forced = force(leader)
                self.assertEqual(forced["commit-index"], forced["wal-commit-index"] + 3)
                text = leader.log.text()
                self.assertIn("kept WAL entries that were not known to be committed", text)
                self.assertEqual(text.count('"removed member"'), 2)
                self.assertEqual(members(leader), [(leader.name, False)])
                self.assertEqual(leader.ctl("get", "kept", "--print-value-only").stdout.strip(), "1")
                self.assertEqual(leader.ctl("get", "last", "--print-value-only").stdout.strip(), "2")
                leader.ctl("put", "after", "3")
                # Again, and then without the flag: nothing is left to do.
                leader.kill()
                force(leader)
                leader.restart()
                self.assertEqual(members(leader), [(leader.name, False)])
                self.assertEqual(leader.ctl("get", "after", "--print-value-only").stdout.strip(), "3")
                join(leader, newcomer)
                self.assertEqual(newcomer.ctl("get", "after", "--print-value-only").stdout.strip(), "3")
                newcomer.ctl("put", "both", "4")
                self.assertEqual(members(newcomer), sorted([("new", False), (leader.name, False)]))
            finally:
                newcomer.remove()

    @harness.only_ours("--force-new-cluster")
    def test_members_that_still_run_are_reported(self):
        with Cluster() as cluster:
            forced, running, down = cluster.members
            cluster.put("key", "value", at=forced)
            forced.stop()
            down.kill()
            force(forced)
            warnings = [line for line in forced.log_objects() if "a member of the old one is running" in line["msg"]]
            self.assertEqual([(line["level"], line["address"]) for line in warnings], [("error", running.peer_url)])
            self.assertEqual(members(forced), [(forced.name, False)])

    @harness.only_ours("--force-new-cluster")
    def test_a_learner_and_a_member_with_learners(self):
        learner = harness.Member(name="learner")
        with Cluster(size=1) as cluster:
            voter = cluster.members[0]
            try:
                voter.ctl("put", "key", "1")
                join(voter, learner, "--learner")
                wait_until("the learner has the key",
                           lambda: learner.ctl("get", "key", "--consistency=s", "--print-value-only").stdout.strip() == "1")
                learner.stop()
                voter.stop()
                force(voter)
                self.assertEqual(members(voter), [(voter.name, False)])
                voter.stop()
                # Real etcd dies here: nobody would be left to vote.
                force(learner)
                self.assertEqual(members(learner), [("learner", False)])
                learner.ctl("put", "key", "2")
                self.assertEqual(learner.ctl("get", "key", "--print-value-only").stdout.strip(), "2")
            finally:
                learner.remove()

    @harness.only_ours("A damaged log or store")
    def test_a_log_that_ends_before_the_store_is_left_as_it_is(self):
        """As after a log was put back from a backup: real etcd refuses it in the same words."""
        with Cluster(STEADY_3S) as cluster:
            member = cluster.followers()[0]
            cluster.ctl("put", "key", "1")
            member.stop()
            log, backup = member.data_dir / "member/wal", member.root / "backup"
            shutil.copytree(log, backup)
            member.start()
            for i in range(5):
                member.ctl("put", "key", str(i))
            member.stop()
            shutil.rmtree(log)
            shutil.copytree(backup, log)
            before = [path.read_bytes() for path in sorted(log.iterdir())]
            for flag, text in (("--force-new-cluster", "exceeds the last WAL entry index"),
                               ("--force-new-cluster=false", "but the log ends at")):
                member.flags.append(flag)
                self.assertNotEqual(member.launch().wait(), 0)
                self.assertIn(text, member.log.text())
                self.assertEqual([path.read_bytes() for path in sorted(log.iterdir())], before)

    def test_a_new_member_takes_no_notice_of_it(self):
        with harness.Member("--force-new-cluster") as member:
            member.ctl("put", "key", "1")
            self.assertNotIn("forcing restart member", member.log.text())


class ConfChangeTest(unittest.TestCase):
    def test_a_change_waits_for_a_leader(self):
        """As etcd: it is proposed when there is one, as long as its client waits."""
        with Cluster("--strict-reconfig-check=false") as cluster:
            leader = cluster.leader()
            left, back = (member for member in cluster.members if member is not leader)
            leader.kill()
            back.kill()
            lost = left.log.wait_for("lost leader", 20)
            self.assertTrue(lost, left.log.text())
            add = ["member", "add", "--learner", "--command-timeout=10s"]
            given_up = left.ctl(*add, "a", "--peer-urls=http://127.0.0.1:1", "--command-timeout=300ms", check=False)
            self.assertIn("context deadline exceeded", given_up.stderr)
            with harness.concurrent.futures.ThreadPoolExecutor(1) as pool:
                waits = pool.submit(left.ctl, *add, "b", "--peer-urls=http://127.0.0.1:2", check=False)
                back.start()
                added = waits.result()
            # A leader that has not applied what it found in its log drops changes, here as in etcd; the next one it takes.
            if added.returncode != 0:
                added = left.ctl(*add, "b", "--peer-urls=http://127.0.0.1:2", check=False)
            # On a busy machine its answer may come after the client's time, and the second try finds what the first added.
            self.assertRegex(added.stdout + added.stderr, "added as learner to cluster|too many learner members")
            self.assertEqual([name for name, _ in members(left)].count(""), 1)


if __name__ == "__main__":
    harness.main(at_a_time=2)
