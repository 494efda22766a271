#!/usr/bin/env python3
"""Locks and elections: the services over JSON, and etcdctl lock and elect. Runs against real etcd too (ETCD_SERVER)."""

import base64
import http.client
import json
import signal
import threading
import unittest

import harness
from harness.auth_client import User, enable
from harness.background_ctl import BackgroundCtl

FAST = ["--heartbeat-interval=20", "--election-timeout=200"]


def text(value):
    return base64.b64encode(value.encode("latin-1") if isinstance(value, str) else value).decode()


def from_base64(value):
    return base64.b64decode(value)


class BackgroundCall(threading.Thread):
    """A gateway request that may block. `answer` holds the response; `stop()` disconnects the client."""

    def __init__(self, member, path, body, token=None):
        super().__init__(daemon=True)
        self.connection = harness.http_connection(member.client_url, 30)
        self.connection.request("POST", "/v3/" + path, json.dumps(body), {"Authorization": token} if token else {})
        self.answer = None
        self.start()

    def run(self):
        try:
            self.answer = json.loads(self.connection.getresponse().read())
        except (OSError, ValueError, AttributeError, http.client.HTTPException):
            pass
        self.connection.close()

    def stop(self):
        self.connection.sock.shutdown(2)
        self.join()

    def wait(self):
        self.join(20)
        assert self.answer is not None, "no answer"
        return self.answer


class Locks(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member(*FAST).start()
        cls.addClassCleanup(cls.member.remove)

    def call(self, path, body):
        return json.loads(self.member.get("/v3/" + path, "POST", json.dumps(body))[2])

    def lease(self, ttl=100):
        return self.call("lease/grant", {"TTL": ttl})["ID"]

    def keys(self, prefix):
        out = self.member.ctl("get", "--prefix", prefix, "--keys-only").stdout.split()
        return out

    def wait_for_keys(self, prefix, count):
        harness.wait_until(f"{count} keys below {prefix}", lambda: len(self.keys(prefix)) == count)

    def test_lock_is_granted_in_order(self):
        leases = [self.lease() for _ in range(3)]
        first = self.call("lock/lock", {"name": text("a"), "lease": leases[0]})
        self.assertEqual(from_base64(first["key"]).decode(), f"a/{int(leases[0]):x}")
        again = self.call("lock/lock", {"name": text("a"), "lease": leases[0]})
        self.assertEqual(again["key"], first["key"], "a lease that has the lock gets it again")
        second = BackgroundCall(self.member, "lock/lock", {"name": text("a"), "lease": leases[1]})
        self.wait_for_keys("a/", 2)
        third = BackgroundCall(self.member, "lock/lock", {"name": text("a"), "lease": leases[2]})
        self.wait_for_keys("a/", 3)
        self.assertIsNone(second.answer)
        self.call("lock/unlock", {"key": first["key"]})
        held = second.wait()
        self.assertGreater(int(held["header"]["revision"]), int(first["header"]["revision"]), "revisions fence")
        self.assertIsNone(third.answer)
        self.call("lease/revoke", {"ID": leases[1]})
        self.assertEqual(from_base64(third.wait()["key"]).decode(), f"a/{int(leases[2]):x}")
        self.assertNotIn("code", self.call("lock/unlock", {"key": text("no/such")}))

    def test_a_client_that_disconnects_leaves_no_key(self):
        held = self.call("lock/lock", {"name": text("b"), "lease": self.lease()})
        waiting = BackgroundCall(self.member, "lock/lock", {"name": text("b"), "lease": self.lease()})
        self.wait_for_keys("b/", 2)
        waiting.stop()
        self.wait_for_keys("b/", 1)
        without_lease = BackgroundCall(self.member, "lock/lock", {"name": text("b")})
        self.wait_for_keys("b/", 2)
        without_lease.stop()
        self.wait_for_keys("b/", 1)
        self.assertEqual(self.keys("b/"), [from_base64(held["key"]).decode()])

    def test_waiter_whose_lease_is_revoked_gets_an_error(self):
        self.call("lock/lock", {"name": text("c"), "lease": self.lease()})
        lease = self.lease()
        waiting = BackgroundCall(self.member, "lock/lock", {"name": text("c"), "lease": lease})
        self.wait_for_keys("c/", 2)
        if not harness.differs("A lock or campaign that waits"):
            self.skipTest("etcd reports it only once the lock is free")
        self.call("lease/revoke", {"ID": lease})
        self.assertEqual(waiting.wait()["message"], "mutex: session is expired")

    def test_a_name_of_any_bytes(self):
        name = base64.b64encode(bytes(range(256))).decode()
        held = self.call("lock/lock", {"name": name})
        self.assertTrue(from_base64(held["key"]).startswith(bytes(range(256)) + b"/"))
        self.assertEqual(self.call("lock/lock", {"name": name, "lease": "12345"})["message"],
                         "etcdserver: requested lease not found")

    def test_election(self):
        self.assertEqual(self.call("election/leader", {"name": text("e")})["message"], "election: no leader")
        watcher = harness.http_connection(self.member.client_url, 20)
        self.addCleanup(watcher.close)
        watcher.request("POST", "/v3/election/observe", json.dumps({"name": text("e")}))
        leases = [self.lease(), self.lease()]
        won = self.call("election/campaign", {"name": text("e"), "lease": leases[0], "value": text("one")})["leader"]
        self.assertEqual((from_base64(won["name"]), won["lease"]), (b"e", leases[0]))
        stream = watcher.getresponse()

        def observed():
            pair = json.loads(stream.readline())["result"]["kv"]
            return from_base64(pair["key"]).decode(), from_base64(pair["value"]).decode()
        self.assertEqual(observed(), (f"e/{int(leases[0]):x}", "one"))
        other = BackgroundCall(self.member, "election/campaign",
                               {"name": text("e"), "lease": leases[1], "value": text("other")})
        self.wait_for_keys("e/", 2)
        for value in ("two", "three"):
            self.assertNotIn("code", self.call("election/proclaim", {"leader": won, "value": text(value)}))
            self.assertEqual(observed()[1], value)
        leader = self.call("election/leader", {"name": text("e")})["kv"]
        self.assertEqual((leader["key"], from_base64(leader["value"])), (won["key"], b"three"))
        self.call("election/resign", {"leader": won})
        self.assertEqual(from_base64(other.wait()["leader"]["key"]).decode(), f"e/{int(leases[1]):x}")
        self.assertEqual(observed(), (f"e/{int(leases[1]):x}", "other"))
        self.assertEqual(self.call("election/proclaim", {"leader": won, "value": text("late")})["message"],
                         "election: not leader")
        self.assertEqual(self.call("election/proclaim", {})["message"], '"leader" field must be provided')
        if harness.differs("Proclaim with a leader key"):  # etcd creates a key that never campaigned
            for leader in (dict(won, rev="0"), dict(won, key=text("elsewhere"))):
                self.assertEqual(self.call("election/proclaim", {"leader": leader})["message"], "election: not leader")
            self.assertEqual(self.keys("elsewhere"), [])

    def test_ctl_lock_runs_a_program(self):
        script = "echo key=$ETCD_LOCK_KEY; echo rev=$ETCD_LOCK_REV; exit 7"
        done = self.member.ctl("lock", "f", "--", "sh", "-c", script, check=False)
        self.assertEqual(done.returncode, 7, done.stderr)
        key, revision = (line.split("=")[1] for line in done.stdout.split())
        self.assertTrue(key.startswith("f/"), key)
        self.assertGreater(int(revision), 1)
        self.assertEqual(self.keys("f/"), [])
        self.assertEqual(self.member.ctl("lock", "f", "true").returncode, 0)

    def test_ctl_lock_holds_until_a_signal(self):
        first = BackgroundCtl(self.member, "lock", "g")
        first.line("g/")
        second = BackgroundCtl(self.member, "lock", "g", "-w", "json")
        self.wait_for_keys("g/", 2)
        third = BackgroundCtl(self.member, "lock", "g")
        self.wait_for_keys("g/", 3)
        self.assertNotEqual(third.stop(), 0)  # it never had the lock
        self.assertEqual(first.stop(signal.SIGTERM), 0)
        held = json.loads(second.line("kvs"))["kvs"][0]
        self.assertTrue(from_base64(held["key"]).startswith(b"g/"))
        self.assertEqual(second.stop(), 0)
        if harness.differs("An interrupted command"):  # etcdctl leaves a waiter's key until its lease expires
            self.assertEqual(self.keys("g/"), [])

    def test_ctl_elect(self):
        listener = BackgroundCtl(self.member, "elect", "-l", "h")
        first = BackgroundCtl(self.member, "elect", "h", "alpha")
        first.line("alpha")
        listener.line("alpha")
        second = BackgroundCtl(self.member, "elect", "h", "beta")
        self.wait_for_keys("h/", 2)
        self.assertEqual(first.stop(), 0)
        second.line("beta")
        listener.line("beta")
        self.assertEqual(second.stop(), 0)
        self.assertEqual(listener.stop(), 0)
        for arguments, error in [(["h"], "no proposal argument but -l not set"),
                                 (["-l", "h", "x"], "proposal given but -l is set")]:
            done = self.member.ctl("elect", *arguments, check=False)
            self.assertEqual((done.returncode, done.stderr), (128, f"Error: {error}\n"))


class OwnMembers(unittest.TestCase):
    def test_lock_and_election_calls_are_counted(self):
        with harness.Member() as member:
            def call(path, **body):
                return BackgroundCall(member, path, body).wait()
            lease = call("lease/grant", TTL=600)["ID"]
            call("lock/unlock", key=call("lock/lock", name="bG9jaw==", lease=lease)["key"])
            leader = call("election/campaign", name="dm90ZQ==", lease=lease)["leader"]
            call("election/proclaim", leader=leader)
            call("election/leader", name="dm90ZQ==")
            call("election/resign", leader=leader)
            page = member.get("/metrics")[2].decode().splitlines()
            for service, methods in (("v3lockpb.Lock", "Lock Unlock"),
                                     ("v3electionpb.Election", "Campaign Proclaim Leader Resign")):
                for method in methods.split():
                    labels = f'grpc_method="{method}",grpc_service="{service}",grpc_type="unary"}} 1'
                    for series in ("started_total{", "msg_received_total{", "msg_sent_total{", 'handled_total{grpc_code="OK",'):
                        self.assertTrue(f"grpc_server_{series}{labels}" in page, series + labels)

    @harness.only_ours("The leader's process exits")
    def test_a_lock_outlives_the_leader(self):
        # A stall must not cause an election. The one after the kill starts without waiting for the timeout.
        with harness.Cluster("--election-timeout=4000") as cluster:
            def call(member, path, body):
                return json.loads(member.get("/v3/" + path, "POST", json.dumps(body))[2])

            def keys():
                return cluster.ctl("get", "--prefix", "l/", "--keys-only").stdout.split()
            leader = cluster.leader()
            held_at, waits_at = (member for member in cluster.members if member is not leader)
            leases = [call(held_at, "lease/grant", {"TTL": 100})["ID"] for _ in range(2)]
            held = call(held_at, "lock/lock", {"name": text("l"), "lease": leases[0]})
            waiting = BackgroundCall(waits_at, "lock/lock", {"name": text("l"), "lease": leases[1]})
            given_up = BackgroundCall(waits_at, "lock/lock", {"name": text("l")})
            harness.wait_until("three keys are queued", lambda: len(keys()) == 3)
            leader.kill()
            given_up.stop()  # possibly while there is no leader
            cluster.leader()
            harness.wait_until("the cancelled waiter has left the queue", lambda: len(keys()) == 2)
            self.assertIsNone(waiting.answer)
            harness.wait_until("unlocked", lambda: "header" in call(held_at, "lock/unlock", {"key": held["key"]}))
            self.assertEqual(from_base64(waiting.wait()["key"]).decode(), f"l/{int(leases[1]):x}")
            self.assertEqual(len(keys()), 1)

    def test_a_waiter_that_loses_its_permission_leaves_the_queue(self):
        if not harness.differs("A lock or campaign that waits"):
            self.skipTest("etcd checks permissions only when the call begins")
        with harness.Member("--bcrypt-cost=4", *FAST) as member:
            def call(path, body, token=None):
                headers = {"Authorization": token} if token else {}
                return json.loads(member.get("/v3/" + path, "POST", json.dumps(body), headers)[2])
            admin = enable(member)
            admin.call("auth/role/add", name="all")
            admin.grant("all", "READWRITE", "l", "m")
            admin.add_user("u", "all")
            root, user = admin.token, User(member, "u", "u").token
            held = call("lock/lock", {"name": text("l")}, root)
            waiting = BackgroundCall(member, "lock/lock", {"name": text("l")}, user)

            def keys():
                return member.ctl("--user=root:root", "get", "--prefix", "l/", "--keys-only").stdout.split()
            harness.wait_until("two keys are queued", lambda: len(keys()) == 2)
            call("auth/role/revoke", {"role": "all", "key": text("l"), "range_end": text("m")}, root)
            self.assertEqual(waiting.wait()["message"], "etcdserver: permission denied")
            harness.wait_until("only the holder is left", lambda: len(keys()) == 1)
            self.assertIn("header", call("lock/unlock", {"key": held["key"]}, root))


if __name__ == "__main__":
    harness.main()
