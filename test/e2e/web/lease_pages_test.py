#!/usr/bin/env python3
"""The console's routes for leases, without a browser."""

import base64
import json
import unittest

import harness
from harness import auth_client
from harness.auth_client import User, text


def ask(user, path, method="GET"):
    """The JSON answer, or the status of a refusal."""
    status, _, answer = user.member.get("/ui/leases" + path, method, None, {"X-Etcd-Console": "1", **user.headers()})
    return json.loads(answer) if status == 200 else status


def attach(user, lease, *keys):
    for at in range(0, len(keys), 128):
        user.call("kv/txn", success=[{"request_put": {"key": text(key), "lease": lease}} for key in keys[at:at + 128]])


def grant(user, lease, *keys):
    user.call("lease/grant", ID=lease, TTL=1000)
    attach(user, lease, *keys)


def revoke(user, lease, shown):
    return ask(user, f"/{lease:x}?digest={shown['digest']}", "POST")


def names(lease):
    return [base64.b64decode(key).decode() for key in lease["keys"]]


def ids(listed):
    return [int(lease["id"], 16) for lease in listed["leases"]]


class OneMember(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(harness.Member("--bcrypt-cost=4"))
        self.user = User(self.member)

    def test_the_list_is_ordered_by_id_and_has_pages(self):
        for lease in [-5, *range(120, 0, -1)]:
            grant(self.user, lease)
        first = ask(self.user, "")
        second = ask(self.user, "?from=" + first["next"])
        self.assertEqual((first["count"], ids(first) + ids(second)), (121, [*range(1, 121), 2**64 - 5]))
        self.assertNotIn("next", second)
        self.assertEqual(ids(ask(self.user, "?search=fffb")), [2**64 - 5])
        self.assertEqual(ask(self.user, "/fffffffffffffffb")["granted_ttl"], 1000)

    def test_many_and_long_keys_come_in_pages(self):
        keys = [f"{at:04}" for at in range(1001)]
        grant(self.user, 1, *keys)
        grant(self.user, 2, *(letter * 200_000 for letter in "abc"))
        many, long = ask(self.user, "")["leases"]
        self.assertEqual((many["key_count"], many["has_more_keys"], many["first_key"]), (1000, True, text("0000")))
        self.assertEqual((long["key_count"], long["has_more_keys"], "first_key" in long), (3, False, False))
        page = ask(self.user, "/1?from=900")
        self.assertEqual((page["key_count"], names(page), page["next"]), (1001, keys[900:1000], "1000"))
        self.assertEqual(ask(self.user, "/2")["next"], "2")

    def test_bad_requests(self):
        self.assertEqual([ask(self.user, path) for path in ("/", "/x", "/" + "1" * 17, "?from=x", "/1?from=-1")], [400] * 5)
        self.assertEqual([ask(self.user, "", "POST"), ask(self.user, "/1", "DELETE"), ask(self.user, "/1", "POST")],
                         [405, 405, 404])
        self.assertEqual(ask(self.user, "/1"), {"exists": False})
        self.assertEqual(self.member.get("/ui/leases/1", "POST")[0], 403)

    def test_a_user_learns_only_what_grpc_tells(self):
        root = auth_client.enable(self.member)
        root.call("auth/role/add", name="app")
        root.grant("app", "READWRITE", "a", "b")
        root.grant("app", "READ", "r")
        root.add_user("app", "app")
        app = User(self.member, "app", "app")
        grant(root, 1, "a1")
        grant(root, 2)
        grant(root, 3, "a3", "r")
        self.assertEqual((ids(ask(app, "")), ask(app, "")["is_partial"]), ([1, 2, 3], False))
        self.assertEqual(revoke(app, 3, ask(app, "/3")), 403)
        self.assertEqual([ask(app, f"/{lease}")["may_revoke"] for lease in (1, 3)], [True, False])

        # Now LeaseLeases is refused, so only a readable key can tell the user of a lease.
        grant(root, 4, "secret")
        before = ask(app, "/1")
        attach(root, 1, "0secret")
        self.assertIn("permission denied", app.refusal("lease/leases"))
        listed = ask(app, "")
        self.assertEqual((ids(listed), listed["count"], listed["is_partial"]), ([1, 3], 2, True))
        self.assertEqual((listed["leases"][0]["key_count"], listed["leases"][0]["first_key"]), (1, text("a1")))
        self.assertEqual(ask(app, "?search=4")["count"], 0)
        mixed = ask(app, "/1")
        self.assertEqual(mixed | {"ttl": 0}, before | {"ttl": 0, "has_hidden_keys": True, "may_revoke": False})
        self.assertEqual(revoke(app, 1, mixed), 403)
        self.assertEqual(ids(ask(root, "")), [1, 2, 3, 4])


class Cluster(unittest.TestCase):
    def test_a_follower_revokes_only_the_keys_that_it_showed(self):
        with harness.Cluster() as cluster:
            writer, console = User(cluster.leader()), User(cluster.followers()[0])
            grant(writer, 1, "a", "bc")
            shown = ask(console, "/1")
            self.assertEqual(names(shown), ["a", "bc"])
            self.assertIn(shown["ttl"], range(900, 1001))
            attach(writer, 1, "ab", "c")
            self.assertEqual(revoke(console, 1, shown), {"revoked": False})
            attach(writer, 0, "a", "bc")  # As many keys as before, with the same bytes.
            self.assertEqual(revoke(console, 1, shown), {"revoked": False})
            shown = ask(console, "/1")
            attach(writer, 1, "ab")  # A new value for a key that was shown is no reason to refuse.
            self.assertEqual(revoke(console, 1, shown), {"revoked": True})
            self.assertEqual([writer.get(key) for key in ("ab", "c")], [None, None])

            for member in cluster.alive():
                if member is not console.member:
                    member.kill()
            harness.wait_until("a refusal without a leader", lambda: ask(console, "") == 503)


if __name__ == "__main__":
    harness.main(only_ours="REST API and console")
