#!/usr/bin/env python3
"""The incidents of man/on-call.md. Each is planted at a follower, among well-behaved clients, with authentication on."""

import json
import re
import subprocess
import threading
import unittest

import harness
from harness import auth_client, wait_until
from harness.health_reports import doctor
from harness.raw_grpc import DATA, END_HEADERS, HEADERS, Connection, call_headers, field, frame, grpc
from harness.terminal import run_on_terminal

ROOT = "--user=root:root"
WATCH, GRANT, RENEW = "/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.Lease/LeaseKeepAlive"
CULPRIT = "eve\x1b[2J"
SHOWN_CULPRIT = "eve\\x1b[2J"


class Client(Connection):
    """One connection of a user."""

    def __init__(self, member, user):
        super().__init__(member.client_url, window=1 << 24)
        self.token = [(b"token", auth_client.User(member, user, user).token.encode())]
        self.address = f"127.0.0.1:{self.socket.getsockname()[1]}"

    def stream(self, path, messages):
        """Opens a stream, and leaves it open. Each message gets one response, which this waits for."""
        stream, self.next_stream = self.next_stream, self.next_stream + 2
        self.send(frame(HEADERS, END_HEADERS, stream, call_headers(path, self.token)))
        for message in messages:
            self.send(frame(DATA, 0, stream, grpc(message)))
            while self.read_frame()[0::2] != (DATA, stream):
                pass

    def watch(self, count):
        self.stream(WATCH, [field(1, field(1, b"/app/%d" % number)) for number in range(count)])

    def grant(self, lease):
        return self.finish(self.start(GRANT, field(1, 1000) + field(2, lease), self.token))


class Incident(unittest.TestCase):
    def start(self, *flags):
        self.cluster = self.enterContext(harness.Cluster("--bcrypt-cost=4", *flags))
        self.leader, self.follower = self.cluster.leader(), self.cluster.followers()[0]
        root = auth_client.enable(self.leader)
        root.call("auth/role/add", name="app")
        root.grant("app", "READWRITE", "/app/", "/app0")
        for user in ("ann", CULPRIT):
            root.add_user(user, "app")
        self.good = [self.enterContext(Client(member, "ann")) for member in self.cluster.alive()]
        for lease, client in enumerate(self.good, 1):
            client.watch(20)
            client.grant(lease)
            client.stream(RENEW, [field(1, lease)])

    def clients(self, *flags):
        return json.loads(self.leader.ctl("clients", "-w", "json", ROOT, *flags).stdout)["clients"]

    def heavy_clients(self):
        return [(note["where"], note["what"]) for note in doctor(self.leader, ROOT)["notes"] if note["check"] == "heavy_client"]

    def on_terminal(self, *arguments, user=ROOT):
        return run_on_terminal(harness.SERVER, "ctl", f"--endpoints={self.leader.client_url}", user, *arguments).stdout

    def test_a_client_leaks_watches(self):
        self.start()
        self.assertEqual(self.heavy_clients(), [])
        with Client(self.follower, CULPRIT) as culprit, Connection(self.follower.client_url) as silent:
            culprit.watch(5000)
            first, *others = self.clients()
            self.assertEqual((first["user"], first["address"], first["member"], first["watches"]),
                             (CULPRIT, culprit.address, self.follower.name, 5000))
            self.assertEqual({(one["address"], one["watches"], one["leases"]) for one in others if one["watches"]},
                             {(client.address, 20, 1) for client in self.good})
            self.assertIn(f"127.0.0.1:{silent.socket.getsockname()[1]}", [one["address"] for one in others])
            self.assertRegex(self.on_terminal("clients", "--limit=1"),
                             rf"^WATCHES .* USER\n +5000 .* {culprit.address} +{re.escape(SHOWN_CULPRIT)}\nand \d+ more\n$")
            [(where, what)] = self.heavy_clients()
            self.assertEqual(where, self.follower.name)
            self.assertIn(f"at {culprit.address} holds 5000 watches, and no other more than 20", what)
            self.assertNotIn("\x1b", self.on_terminal("doctor"))

            self.assertIn("permission denied", self.leader.ctl("clients", "--user=ann:ann", check=False).stderr)
            self.assertNotIn(culprit.address, json.dumps(doctor(self.leader, "--user=ann:ann")))
            self.good[0].watch(1000)
            self.assertEqual(self.heavy_clients(), [], "it has company")
        wait_until("the closed connection is gone", lambda: culprit.address not in [one["address"] for one in self.clients()])

        self.follower.stop()
        partial = self.leader.ctl("clients", ROOT, check=False)
        self.assertEqual(partial.returncode, 1)
        self.assertIn(self.leader.name, partial.stdout)
        self.assertIn(f"Error: {self.follower.name}: ", partial.stderr)

    def test_a_client_that_does_not_read_has_queued_bytes(self):
        self.start()
        with Client(self.follower, CULPRIT) as culprit:
            culprit.watch(1)
            writer = auth_client.User(self.leader, "ann", "ann")
            for _ in range(30):  # more than its window
                writer.put("/app/0", "x" * 1_000_000)
            wait_until("its queue shows", lambda: any(
                one["address"] == culprit.address and one["queued_bytes"] > 100_000 for one in self.clients()))

    def test_leaked_leases_fill_the_store(self):
        self.start("--quota-backend-bytes=200000")
        culprit = self.enterContext(Client(self.follower, CULPRIT))
        granted = 0

        def leak_until_full():
            """The store counts uncommitted rows at their size in memory, so a commit can make room and end the alarm."""
            nonlocal granted
            while culprit.grant(100 + granted):
                granted += 1
            report = doctor(self.leader, ROOT)
            full = [one for one in report["findings"] if one["check"] == "no_space" and "of its quota" in one["what"]]
            return full if all(member.get("leases") == granted + len(self.good) for member in report["members"]) else None
        [full] = wait_until("all members have all leases, and the store is full", leak_until_full)
        leases = granted + len(self.good)
        self.assertIn(f"mostly for {leases} leases", full["what"])
        self.assertNotIn("compact now", full["advice"])
        self.assertIn(f"\n{leases} leases: ", self.follower.ctl("du", ROOT).stdout)
        self.assertNotIn("lease", self.follower.ctl("du", "/app/", "--user=ann:ann").stdout)
        self.assertEqual((self.clients()[0]["address"], self.clients()[0]["leases"]), (culprit.address, granted))
        self.assertIn(f"holds {granted} leases", self.heavy_clients()[0][1])

        table = self.on_terminal("lease", "list")
        self.assertRegex(table, rf"\n0000000000000064 +1\dm +16m +0  granted \d+s ago "
                                rf"by {re.escape(SHOWN_CULPRIT)} at {culprit.address} +-\n")
        self.assertRegex(table, rf"\n0000000000000001 .* renewed \d+s ago by ann at {self.good[0].address} ")
        for plain in (self.on_terminal("lease", "list", user="--user=ann:ann"), self.leader.ctl("lease", "list", ROOT).stdout):
            self.assertRegex(plain, rf"^found {leases} leases\n([0-9a-f]{{16}}\n)+$")

    def test_top_and_clients_count_calls_without_a_key(self):
        self.start()
        culprit, stop = self.enterContext(Client(self.follower, CULPRIT)), threading.Event()

        def leak():
            lease = 100
            while not stop.wait(0.01):
                culprit.grant(lease := lease + 1)
        leaking = threading.Thread(target=leak)
        leaking.start()
        self.addCleanup(leaking.join)
        self.addCleanup(stop.set)
        top = json.loads(self.leader.ctl("top", "--cluster", "-w", "json", ROOT).stdout)
        self.assertEqual((top["methods"][0]["name"], top["users"][0]["name"]), ("LeaseGrant", CULPRIT))
        self.assertGreaterEqual(top["total"]["writes"], top["methods"][0]["writes"])
        self.assertGreater(top["methods"][0]["writes"], 0)
        self.assertIn("(LeaseGrant)", self.follower.ctl("top", ROOT).stdout)
        self.assertNotIn("LeaseGrant)", self.follower.ctl("top", "/app/", ROOT).stdout)
        self.assertGreater(next(one for one in self.clients() if one["address"] == culprit.address)["calls_per_second"], 0)

    def test_a_lock_is_stuck(self):
        self.start()

        def contenders():
            entries = json.loads(self.leader.ctl("ls", "-l", "/app/job/", "-w", "json", ROOT).stdout)["entries"]
            return sorted(entries, key=lambda entry: entry["revision"])
        for count, user in enumerate((CULPRIT, "ann"), 1):
            process = self.enterContext(subprocess.Popen(
                [harness.CTL, f"--endpoints={self.follower.client_url}", f"--user={user}:{user}", "lock", "/app/job"],
                stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True, env=harness.clean_environment()))
            self.addCleanup(process.kill)
            wait_until("it contends", lambda count=count: len(contenders()) == count)
        holder, waiter = contenders()
        self.assertEqual((holder["author"], waiter["author"]), (CULPRIT, "ann"))
        self.assertLessEqual(holder["time"], waiter["time"])
        lease = holder["name"].rsplit("/", 1)[1]
        self.assertRegex(self.on_terminal("lease", "list"),
                         rf"{lease} .* 1  \w+ \d+s ago by {re.escape(SHOWN_CULPRIT)} at 127.0.0.1:\d+ +{holder['name']}\n")
        self.leader.ctl("lease", "revoke", lease, ROOT)
        self.assertEqual(process.stdout.readline().strip(), waiter["name"])


class Learner(unittest.TestCase):
    def test_its_clients_are_listed(self):
        with harness.Cluster(size=1) as cluster:
            voter, learner = cluster.leader(), cluster.add(learner=True)
            learner.start()
            wait_until("it has published its URL", lambda: learner.client_url in voter.ctl("member", "list").stdout)
            clients = json.loads(voter.ctl("clients", "-w", "json").stdout)["clients"]
            self.assertEqual({one["member"] for one in clients}, {voter.name, learner.name})


class AuditLog(unittest.TestCase):
    def test_the_lists_count_as_reads(self):
        with harness.Member("--audit-log-outputs=stderr") as member:
            member.ctl("clients")
            run_on_terminal(harness.SERVER, "ctl", f"--endpoints={member.client_url}", "lease", "list")
            member.ctl("put", "key", "v")
            wait_until("the put is logged", lambda: "KV/Put" in member.log.text())
            self.assertNotRegex(member.log.text(), "Browse/(Clients|Leases)")


if __name__ == "__main__":
    harness.main(only_ours="Additional gRPC services")
