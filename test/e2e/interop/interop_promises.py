#!/usr/bin/env python3
"""The cases of commit promises with a Go member as the third voter. It understands none, so none is given."""

import os
import unittest
from pathlib import Path

import harness

REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference"))
cases = harness.cases_of("cluster/commit_promise_test.py")


class BesideGo(cases.CommitPromise):
    programs = [None, None, REFERENCE / "etcd"]

    @classmethod
    def choose_roles(cls) -> list[harness.Member]:
        cls.cluster.leader().ctl("move-leader", cls.cluster.id_of(cls.cluster.members[0]))
        harness.wait_until("our leader", lambda: cls.cluster.leader() is cls.cluster.members[0])
        return cls.cluster.members

    @unittest.skip("that takes a promise")
    def test_the_follower_answers_before_the_leader_has_applied(self) -> None:
        pass

    @unittest.skip("a Go member saves its local state")
    def test_the_other_followers_snapshot_has_the_write(self) -> None:
        pass

    def test_a_write_at_the_go_member_is_read_at_ours(self) -> None:
        for member in self.leader, self.writer:
            answer = cases.call(self.other, "kv/put", key=cases.encoded("from Go"))
            self.assertEqual(cases.call(member, "kv/range", key=cases.encoded("from Go"))["kvs"][0]["mod_revision"],
                             answer["header"]["revision"])
        self.cluster.wait_for_equal_hashes()

    def test_the_write_outlives_the_leader(self) -> None:
        revision = self.put("kept")
        self.leader.kill()
        self.addCleanup(self.choose_roles)
        self.addCleanup(self.leader.start)
        self.cluster.put("after", "the election", at=self.other)
        self.assertEqual(int(cases.call(self.other, "kv/range", key=cases.encoded("key"))["kvs"][0]["mod_revision"]), revision)
        self.cluster.wait_for_equal_hashes()


if __name__ == "__main__":
    harness.main()
