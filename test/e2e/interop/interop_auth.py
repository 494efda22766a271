#!/usr/bin/env python3
"""Users and roles in a mixed cluster of real etcd and our members, in data directories that move between the two, and on
members that are replaced while clients run and permissions change."""

import json
import math
import os
import random
import threading
import time
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, wait_until
from harness.auth_client import Refused, User, enable, text
from harness.retrying_client import DENIED, RetryingClient

REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference")) / "etcd"
FAST_BCRYPT = "--bcrypt-cost=4"
USERS, ROLES, KEYS = ["ann", "bob", "cid"], ["r1", "r2", "r3"], ["a", "b", "c", "d"]
CHANGES = 300


def auth_state(root):
    """A member's complete state of users and roles."""
    status = root.call("auth/status")
    users = sorted(root.call("auth/user/list").get("users", []))
    roles = sorted(root.call("auth/role/list").get("roles", []))
    return {"revision": status["authRevision"], "enabled": status["enabled"],
            "users": {user: root.call("auth/user/get", name=user).get("roles") for user in users},
            "roles": {role: root.call("auth/role/get", role=role).get("perm") for role in roles}}


def hash_of(root):
    answer = root.call("maintenance/hashkv")
    return answer["hash"], answer["hash_revision"]


class RandomChanges:
    """Random requests, each to a random member; the result is the error text."""

    def __init__(self, seed):
        self.random = random.Random(seed)

    def one(self, roots):
        pick = self.random.choice
        root, user, role = pick(roots), pick(USERS), pick(ROLES)
        begin, end = pick(KEYS), pick(["", *KEYS, "\0"])
        permission = {"permType": pick(["READ", "WRITE", "READWRITE"]), "key": text(begin), "range_end": text(end)}
        path, body = pick([
            ("auth/user/add", {"name": user, "password": "p"}),
            ("auth/user/delete", {"name": user}),
            ("auth/user/changepw", {"name": user, "password": "q"}),
            ("auth/user/grant", {"user": user, "role": role}),
            ("auth/user/revoke", {"name": user, "role": role}),
            ("auth/role/add", {"name": role}),
            ("auth/role/delete", {"role": role}),
            ("auth/role/grant", {"name": role, "perm": permission}),
            ("auth/role/grant", {"name": role, "perm": permission}),
            ("auth/role/revoke", {"role": role, "key": permission["key"], "range_end": permission["range_end"]}),
        ])
        return root.refusal(path, **body)


class AuthCluster(Cluster):
    """A cluster with authentication on, whose etcdctl calls are made as root."""

    def ctl(self, *arguments, **options):
        return super().ctl("--user=root:root", *arguments, **options)

    def leader(self, among=None):
        def poll():
            statuses = json.loads(self.ctl("endpoint", "status", "-w", "json", check=False).stdout or "[]")
            at = [one["Endpoint"] for one in statuses if one["Status"]["leader"] == one["Status"]["header"]["member_id"]]
            return next((member for member in self.members if [member.client_url] == at), None)
        return wait_until("one leader", poll)

    def wait_for_equal_hashes(self, seconds=30, revision=0):
        def poll():
            statuses = json.loads(self.ctl("endpoint", "hashkv", f"--rev={revision}", "-w", "json", check=False).stdout or "[]")
            hashes = {(one["HashKV"]["hash"], one["HashKV"].get("hash_revision")) for one in statuses}
            return hashes.pop() if len(statuses) == len(self.members) and len(hashes) == 1 else None
        return wait_until("equal hashes and revisions", poll, seconds)


class Workload:
    """Client threads that run until stop(): one writes continuously, one grants and revokes the permission on `secret`, and
    the others read it."""

    def __init__(self, cluster):
        self.endpoints = lambda: [member.client_url for member in cluster.members]
        self.stopped = threading.Event()
        self.violations, self.written, self.read, self.denied = [], 0, 0, 0
        self.closed_since, self.opened = 0.0, 0.0  # `secret` is certainly unreadable between these times
        self.clients = []
        self.threads = [threading.Thread(target=self.write), threading.Thread(target=self.change),
                        *(threading.Thread(target=self.read_secret, args=(number,)) for number in range(3))]
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.stopped.set()
        for thread in self.threads:
            thread.join()

    def client(self, user, number=0):
        self.clients.append(RetryingClient(self.endpoints, first=number, user=(user, user)))
        return self.clients[-1]

    def write(self):
        client = self.client("writer")
        while not self.stopped.is_set():
            key = text(f"open/{self.written}")
            client.ask("/v3/kv/put", {"key": key, "value": key})
            if client.ask("/v3/kv/range", {"key": key}).get("count") != "1":
                self.violations.append(f"{key} was written and is not there")
            self.written += 1

    def change(self):
        client = self.client("root")
        permission = {"key": text("secret"), "range_end": ""}
        certain = True
        while not self.stopped.is_set():
            client.ask("/v3/auth/role/revoke", dict(permission, role="reader"))
            self.closed_since = time.monotonic() if certain else math.inf
            client.ask("/v3/kv/put", {"key": text("secret"), "value": text(str(self.closed_since))})
            self.stopped.wait(0.1)
            self.opened = time.monotonic()
            tries = client.tries
            client.ask("/v3/auth/role/grant", {"name": "reader", "perm": dict(permission, permType="READ")})
            certain = client.tries == tries + 1  # otherwise one may still be in flight
            self.stopped.wait(0.1)

    def read_secret(self, number):
        client = self.client("reader", number)
        while not self.stopped.is_set():
            began, closed_since = time.monotonic(), self.closed_since
            got = client.ask("/v3/kv/range", {"key": text("secret")})
            if got.get("message") == DENIED:
                self.denied += 1
            elif self.opened < closed_since <= began:
                self.violations.append(f"secret was read at {began}, closed since {closed_since}")
            else:
                self.read += 1


class Auth(unittest.TestCase):
    def test_members_are_replaced_while_permissions_change(self):
        with AuthCluster(FAST_BCRYPT, programs=[REFERENCE] * 3) as cluster:
            root = enable(cluster.members[0])
            for role, permission, key, end in (("writer", "READWRITE", "open/", "open0"), ("reader", "READ", "secret", "")):
                root.call("auth/role/add", name=role)
                root.grant(role, permission, key, end)
                root.add_user(role, role)
            root.put("secret")
            work = Workload(cluster)
            try:
                for program in [harness.SERVER] * 3 + [REFERENCE] * 3:
                    leader = cluster.leader()
                    old = [member for member in cluster.members if str(member.program) != str(program)]
                    gone = leader if leader in old else old[0]
                    gone.stop()
                    cluster.take_out(gone)
                    cluster.add(program=program).start()
                    revision = json.loads(cluster.ctl("get", "secret", "-w", "json").stdout)["header"]["revision"]
                    cluster.wait_for_equal_hashes(revision=revision)
            finally:
                work.stop()
            self.assertEqual(work.violations, [])
            self.assertEqual([client.failed for client in work.clients], [0] * len(work.clients))
            self.assertGreater(min(work.written, work.read, work.denied), 0)
            cluster.wait_for_equal_hashes()
            here, *others = (auth_state(User(member, "root", "root")) for member in cluster.members)
            self.assertEqual(others, [here, here])
            print(f"{work.written} keys written, {work.read} reads allowed, {work.denied} denied, 0 failed, the longest took "
                  f"{max(client.longest for client in work.clients):.1f} s", flush=True)

    def test_members_of_both_kinds_have_the_same_auth_state(self):
        seed = random.randrange(1 << 30)
        with self.subTest(seed=seed), Cluster(FAST_BCRYPT, programs=[None, REFERENCE, None]) as cluster:
            root = enable(cluster.members[0])
            roots = [User(member, "root", "root") for member in cluster.members]
            changes = RandomChanges(seed)
            for number in range(CHANGES):
                changes.one(roots)
                if number % 50 == 49:
                    here = auth_state(root)
                    for other in roots[1:]:
                        wait_until("the same users and roles", lambda other=other: auth_state(other) == here)
            # Both kinds must also allow the same writes, which the hashes show.
            root.refusal("auth/user/add", name="ann", password="p")
            root.call("auth/user/changepw", name="ann", password="p")
            for _ in range(CHANGES):
                try:
                    ann = User(changes.random.choice(cluster.members), "ann", "p")
                except Refused:  # changed while logging in
                    continue
                ann.refusal("kv/put", key=text(changes.random.choice(KEYS)), value="")
                changes.one(roots)
                root.refusal("auth/user/add", name="ann", password="p")
            wait_until("equal hashes", lambda: len({hash_of(other) for other in roots}) == 1)

    def test_members_of_both_kinds_authorize_a_backward_range_alike(self):
        """A backward range; etcd's result depends on how it stores the permissions."""
        with Cluster(FAST_BCRYPT, programs=[None, REFERENCE, None]) as cluster:
            root = enable(cluster.members[0])
            root.call("auth/role/add", name="r")
            root.add_user("ann", "r")
            ann = User(cluster.members[0], "ann", "ann")
            allowed = 0
            for begin, end in [("a", "b"), ("a", "c"), ("b", ""), ("a", "d"), ("c", "d"), ("c", "\0")]:
                root.grant("r", "READWRITE", begin, end)
                for backward in (("b", "a"), ("c", "a"), ("c", "b"), ("d", "b")):
                    no_keys = {"key": text(backward[0]), "range_end": text(backward[1])}
                    put = {"key": text("a"), "value": text(f"{begin} {end} {backward}")}
                    allowed += ann.refusal("kv/txn", success=[{"request_delete_range": no_keys}, {"request_put": put}]) is None
                    revisions = {root.at(member).call("kv/range", key=text("a"))["header"]["revision"]
                                 for member in cluster.members}
                    self.assertEqual(len(revisions), 1, (begin, end, backward))
            self.assertGreater(allowed, 0)
            wait_until("equal hashes", lambda: len({hash_of(root.at(member)) for member in cluster.members}) == 1)

    def test_a_takeover_keeps_users_and_roles(self):
        member = Member(FAST_BCRYPT, program=REFERENCE)
        self.addCleanup(member.remove)
        root = enable(member.start())
        root.call("auth/role/add", name="r")
        root.grant("r", "READ", "a", "c")
        root.add_user("ann", "r")
        root.put("b", "1")
        before = auth_state(root)
        member.stop()
        member.program = harness.SERVER
        member.start()
        ann = User(member, "ann", "ann")
        self.assertEqual(ann.get("b"), "1")
        with self.assertRaisesRegex(Refused, "permission denied"):
            ann.put("b")
        self.assertEqual(auth_state(User(member, "root", "root")), before)
        with self.assertRaisesRegex(Refused, "user name is empty"):
            User(member).get("b")


if __name__ == "__main__":
    harness.main()
