#!/usr/bin/env python3
"""A follower that has not applied an acknowledged change yet refuses nothing that the change allows."""

import contextlib
import json
import unittest

import harness
from harness import prefix_quotas
from harness.auth_client import User, enable, text
from harness.zones import ZoneCluster

ONE_WAY_SECONDS = 0.15  # A follower learns of a commit this long after the leader has acknowledged it.


@harness.only_ours("A refusal by a member that lags")
class Lagging(unittest.TestCase):
    def start(self, *flags):
        self.cluster = ZoneCluster(0, "--bcrypt-cost=4", harness.STEADY_5S, *flags)
        self.enterContext(self.cluster)
        self.leader, self.follower = self.cluster.leader(), self.cluster.followers()[0]

    @contextlib.contextmanager
    def distance(self):
        User(self.follower).refusal("kv/range", key=text("k"))  # The follower is up to date.
        self.cluster.relay.delay = ONE_WAY_SECONDS
        yield
        self.cluster.relay.delay = 0

    def start_with_ann(self, *flags):
        """Returns root at the leader, and ann, who has no permissions, at the follower."""
        self.start(*flags)
        root = enable(self.leader)
        root.call("auth/role/add", name="r")
        root.add_user("ann", "r")
        return root, User(self.follower, "ann", "ann")

    def test_auth_was_disabled(self):
        for path, body in (("auth/user/changepw", {"name": "root", "password": "root"}), ("lease/grant", {"TTL": 60}),
                           ("kv/range", {"key": text("k"), "serializable": True}), ("maintenance/hash", {})):
            with self.subTest(path):
                if not hasattr(self, "cluster"):
                    self.start()
                    root = enable(self.leader)
                else:
                    User(self.leader).call("auth/enable")
                    root.log_in()
                with self.distance():
                    root.call("auth/disable")
                    self.assertIsNone(User(self.follower).refusal(path, **body))

    def test_a_permission_was_granted(self):
        root, ann = self.start_with_ann()
        root.call("lease/grant", TTL=600, ID=7)
        root.call("kv/put", key=text("lease"), lease=7)

        def first_result(path, **body):
            with contextlib.closing(harness.http_connection(self.follower.client_url, 20)) as connection:
                connection.request("POST", "/v3/" + path, json.dumps(body), ann.headers())
                return json.loads(connection.getresponse().readline()).get("result", {})

        calls = {
            "get": lambda: not ann.refusal("kv/range", key=text("get"), serializable=True),
            "watch": lambda: "canceled" not in first_result("watch", create_request={"key": text("watch")}),
            "lease": lambda: first_result("lease/keepalive", ID=7).get("TTL") == "600",
            "lock": lambda: not ann.refusal("lock/lock", name=text("lock")),
        }
        for prefix, succeeds in calls.items():
            with self.subTest(prefix), self.distance():
                root.grant("r", "READWRITE", prefix, prefix + "~")
                self.assertTrue(succeeds())

    def test_the_root_role_was_granted(self):
        root, ann = self.start_with_ann()
        with self.distance():
            root.call("auth/user/grant", user="ann", role="root")
            self.assertIsNone(ann.refusal("maintenance/hash"))

    def test_a_quota_was_removed(self):
        self.start()
        self.leader.ctl("quota", "set", "q/", "--keys=1")
        self.cluster.put("q/1", "v", at=self.follower)
        self.assertIn(prefix_quotas.exceeded("q/"), prefix_quotas.refusal(self.follower, "q/2"))
        with self.distance():
            User(self.leader).call("kv/deleterange", key=text("q/1"))
            self.assertEqual(prefix_quotas.refusal(self.follower, "q/2"), "")
        self.assertIn(prefix_quotas.exceeded("q/"), prefix_quotas.refusal(self.follower, "q/3"))
        self.assertIsNone(User(self.follower).get("q/3"))

    def test_a_learner_was_promoted(self):
        self.start()
        learner = self.cluster.add(learner=True)
        self.cluster.relay.put_before(learner)
        learner.start()
        number = int(self.cluster.id_of(learner), 16)
        with self.distance():
            harness.wait_until("promotion", lambda: not User(self.leader).refusal("cluster/member/promote", ID=str(number)))
            self.assertIsNone(User(learner).refusal("kv/put", key=text("k")))

    def test_a_member_without_a_quorum_refuses_by_what_it_has(self):
        _, ann = self.start_with_ann("--election-timeout=1000")
        for member in self.cluster.members:
            if member is not self.follower:
                member.pause()
        self.assertEqual(ann.refusal("kv/range", key=text("k"), serializable=True), "etcdserver: permission denied")


if __name__ == "__main__":
    harness.main(at_a_time=2)
