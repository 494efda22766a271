#!/usr/bin/env python3
"""The console's routes for logins and users: /ui/logout and /ui/access."""

import json
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, wait_until
from harness.auth_client import User, enable, text

FAST_BCRYPT = "--bcrypt-cost=4"
INVALID_TOKEN = "etcdserver: invalid auth token"


def console(user, method, path):
    status, _, body = user.member.get("/ui/" + path, method, None, user.headers() | {"X-Etcd-Console": "1"})
    return status, json.loads(body) if status == 200 else body.decode().strip()


def refusal(user):
    return user.refusal("kv/range", key=text("a"), serializable=True)


class Logout(unittest.TestCase):
    def test_a_simple_token_and_its_watches_end_on_every_member(self):
        with Cluster(FAST_BCRYPT) as cluster:
            leader, away = cluster.leader(), cluster.followers()
            staying = enable(leader)
            leaving = User(leader, "root", "root")
            for member in cluster.members:
                wait_until("authentication", lambda: refusal(User(member)))
            ended = [self.enterContext(leaving.at(member).watch("a")) for member in cluster.members]
            kept = [self.enterContext(staying.at(member).watch("a")) for member in cluster.members]
            for watch in ended + kept:
                self.assertNotIn("canceled", watch.next())
            self.assertEqual(console(leaving, "POST", "logout"), (200, {"ended": True, "still_valid_at": []}))
            staying.put("a")
            self.assertEqual([refusal(leaving.at(member)) for member in cluster.members], [INVALID_TOKEN] * 3)
            for watch in ended:
                self.assertEqual(json.loads(watch.response.readline())["error"]["message"], INVALID_TOKEN)
            for watch in kept:
                self.assertIn("events", watch.next())

            # It needs no quorum, and names the members that it could not reach.
            for member in away:
                member.pause()
            status, answer = console(staying, "POST", "logout")
            self.assertEqual((status, sorted(answer["still_valid_at"])), (200, sorted(member.name for member in away)))
            self.assertEqual(refusal(staying), INVALID_TOKEN)
            for member in away:
                member.resume()

    def test_only_the_holder_of_a_token_ends_it(self):
        with Member(FAST_BCRYPT) as member:
            self.assertEqual(console(User(member), "POST", "logout"), (200, {"ended": False, "still_valid_at": []}))
            root = enable(member)
            guess = User(member)
            guess.token = "x" * 16 + root.token[16:]
            self.assertEqual(console(guess, "POST", "logout"), (401, INVALID_TOKEN))
            self.assertEqual(console(User(member), "POST", "logout")[0], 401)
            self.assertEqual(console(root, "GET", "logout")[0], 405)
            self.assertEqual(member.get("/ui/logout", "POST", None, root.headers())[0], 403)
            self.assertIsNone(refusal(root))

    def test_a_jwt_is_reported_as_not_ended(self):
        secret = Path(self.enterContext(tempfile.TemporaryDirectory()), "secret")
        secret.write_text("s" * 32)
        with Member(FAST_BCRYPT, f"--auth-token=jwt,priv-key={secret},sign-method=HS256") as member:
            self.assertEqual(console(enable(member), "POST", "logout"), (200, {"ended": False, "still_valid_at": []}))


class Listing(unittest.TestCase):
    def test_root_gets_all_users_and_roles(self):
        with Member(FAST_BCRYPT) as member:
            root = enable(member)
            root.call("auth/role/add", name='a"pp')
            root.grant('a"pp', "WRITE", "a/", "a0")
            root.add_user("ann", 'a"pp')
            root.call("auth/user/add", name="cert", options={"no_password": True})
            status, listing = console(root, "GET", "access")
            self.assertEqual((status, listing["revision"]), (200, root.call("auth/status")["authRevision"]))
            self.assertEqual([(user["name"], user["roles"], user["no_password"]) for user in listing["users"]],
                             [("ann", ['a"pp'], False), ("cert", [], True), ("root", ["root"], False)])
            self.assertEqual(listing["roles"][0],
                             {"name": 'a"pp', "perm": [{"permType": "WRITE", "key": text("a/"), "range_end": text("a0")}]})
            self.assertEqual(console(User(member, "ann", "ann"), "GET", "access"), (403, "etcdserver: permission denied"))


if __name__ == "__main__":
    harness.main(only_ours="REST API and console")
