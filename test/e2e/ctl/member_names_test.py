#!/usr/bin/env python3
"""member remove, update and promote, and move-leader, with names in place of IDs."""

import unittest

import harness
from harness import Cluster, wait_until


class Names(unittest.TestCase):
    def start(self, *names):
        self.cluster = Cluster("--strict-reconfig-check=false", "--max-learners=3", size=len(names))
        for member, name in zip(self.cluster.members, names):
            member.name = name
        for member in self.cluster.members:
            member.flags = [f"--initial-cluster={self.cluster.initial()}", *self.cluster.flags]
        self.enterContext(self.cluster)
        self.first = self.cluster.members[0]

    def ctl(self, *arguments):
        return self.first.ctl(*arguments, check=False)

    def start_learner(self, name):
        """Returns its ID. Only its own --initial-cluster needs distinct names."""
        member = self.cluster.add(learner=True, ask=self.first)
        number = self.ctl("member", "list").stdout.split(member.peer_url)[0].splitlines()[-1].split(",")[0]
        member.name = name
        others = [f"other{i}={other.peer_url}" for i, other in enumerate(self.cluster.members[:-1])]
        member.flags[0] = f"--initial-cluster={name}={member.peer_url},{','.join(others)}"
        member.start()
        wait_until("it has published its name", lambda: f"{number}, started, {name}," in self.ctl("member", "list").stdout)
        return number

    @harness.only_ours("Member names")
    def test_each_command_takes_a_name_even_one_that_looks_like_an_id(self):
        self.start("one", "db2")
        for member in (*self.cluster.members, self.first):
            self.cluster.ctl("move-leader", member.name)
            wait_until(f"{member.name} leads", lambda: self.cluster.leader() is member)
        number = self.start_learner("0123456789abcdef")
        urls = f"{self.cluster.members[2].peer_url},http://127.0.0.1:{harness.free_port()}"
        self.assertIn(number, self.ctl("member", "update", "0123456789abcdef", urls).stdout)
        wait_until("the promotion", lambda: number in self.ctl("member", "promote", "0123456789abcdef").stdout)
        self.assertIn(self.cluster.id_of(self.cluster.members[1]), self.ctl("member", "remove", "db2").stdout)

    @harness.only_ours("Member names")
    def test_doubt_changes_nothing(self):
        self.start("twin")
        self.start_learner("twin")
        for command in (("member", "remove"), ("member", "promote"), ("move-leader",)):
            self.assertIn("Error: several members are named twin; use the ID", self.ctl(*command, "twin").stderr)
        unstarted = self.cluster.add(learner=True, ask=self.first)
        for text in (unstarted.name, "", "Twin"):
            done = self.ctl("member", "remove", text)
            self.assertEqual(done.returncode, 128)
            self.assertIn("has no name until it starts", done.stderr)
            self.assertIn(f'Error: bad member ID arg (strconv.ParseUint: parsing "{text}": invalid syntax)', done.stderr)
        self.assertIn("etcdserver: member not found", self.ctl("member", "remove", "abc").stderr)
        self.assertEqual(len(self.ctl("member", "list").stdout.splitlines()), 3)
        self.first.ctl("member", "remove", unstarted.peer_url)
        self.assertNotIn(unstarted.peer_url, self.ctl("member", "list").stdout)

    def test_an_id_means_what_it_does_in_etcd_even_if_it_is_also_a_name(self):
        self.start("one")
        owner = self.start_learner("two")
        namesake = self.start_learner(owner)
        done = self.ctl("member", "remove", owner)
        self.assertIn(f"{owner} removed", done.stdout)
        self.assertIn(f"{namesake}, started", self.ctl("member", "list").stdout)

    def test_an_id_needs_no_member_list(self):
        def lists():
            lines = self.first.get("/metrics")[2].decode().splitlines()
            return [line for line in lines if line.startswith("grpc_server_started_total") and '"MemberList"' in line]
        self.start("one")
        own, learner = self.cluster.id_of(self.first), self.start_learner("two")
        before = lists()
        self.assertTrue(before)
        self.assertIn("bad leader transferee", self.ctl("move-leader", "abc").stderr)
        if harness.differs("Member names"):
            self.assertNotEqual(lists(), before)  # That may have been a name.
        before = lists()
        self.first.ctl("move-leader", own)
        self.first.ctl("member", "update", learner, f"--peer-urls={self.cluster.members[1].peer_url}")
        self.assertIn("can only promote a learner", self.ctl("member", "promote", own).stderr)
        self.first.ctl("member", "remove", learner)
        self.assertEqual(lists(), before)


if __name__ == "__main__":
    harness.main()
