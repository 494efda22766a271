#!/usr/bin/env python3
"""A lagging or new member catches up: with one snapshot, despite a corrupt leader, and despite a partitioned member."""

import json
import socket
import threading
import unittest
from pathlib import Path

import harness
from harness import Cluster, wait_until
from harness.lagging_member import FLAGS, Writer, compacted_to
from harness.large_store import SMALL_CACHES
from harness.splice import splice


class SnapshotGate:
    """A TCP proxy in front of a member's peer port. It holds snapshot transfers until `opened` is set."""

    def __init__(self, member):
        self.target = harness.free_port()
        member.flags.append(f"--listen-peer-urls=http://127.0.0.1:{self.target}")
        self.listener = socket.create_server(("127.0.0.1", int(member.peer_url.rsplit(":", 1)[1])))
        self.holding, self.opened = threading.Event(), threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client):
        with client:
            try:
                if client.recv(19, socket.MSG_PEEK | socket.MSG_WAITALL) == b"POST /raft/snapshot":
                    self.holding.set()
                    self.opened.wait()
                with socket.create_connection(("127.0.0.1", self.target)) as server:
                    splice(client, server)
            except OSError:
                pass


def make_leader(cluster, member):
    def leads():
        leader = cluster.leader()
        if leader is not member:
            leader.ctl("move-leader", cluster.id_of(member), check=False)
        return leader is member
    wait_until(f"{member.name} leads", leads)


def leave_behind(cluster, leader, lagging):
    """Kills `lagging` and writes until the leader has dropped the entries that it needs next."""
    lagging.kill()
    make_leader(cluster, leader)
    last = int(leader.status()["raftIndex"])
    wait_until("a compacted log", lambda: Writer(leader).put(b"small", b"x") or compacted_to(leader) > last)


class CatchUp(unittest.TestCase):
    @harness.only_ours("Log kept for followers")
    def test_one_snapshot_although_much_is_written_during_the_transfer(self):
        cluster = Cluster(*FLAGS, "--max-wals=1", *harness.sized([SMALL_CACHES], []))
        leader, _, lagging = cluster.members
        gate = SnapshotGate(lagging)
        with cluster:
            leave_behind(cluster, leader, lagging)
            lagging.launch()
            self.assertTrue(gate.holding.wait(harness.START_SECONDS_MAX))
            for _ in range(harness.sized(25, 230)):  # 35 or 320 MB: more than a leader keeps in memory for any reason
                leader.ctl("put", "big", "--command-timeout=60s", stdin="x" * 1_400_000)
            gate.opened.set()
            cluster.wait_for_equal_hashes(120)
            self.assertEqual(lagging.log.text().count('"applied snapshot"'), 1)
            self.assertIn("sending entries from the WAL", leader.log.text())
            if harness.sized(False, True):  # The small size fills only one segment.
                wait_until("purged segments", lambda: len(list(Path(leader.data_dir, "member", "wal").glob("*.wal"))) <= 3)

    def test_a_leader_with_a_corrupt_value_transfers_the_leadership(self):
        with Cluster(*FLAGS, "--self-repair=false") as cluster:
            leader, other, lagging = cluster.members
            value = b"needle" * 50_000
            cluster.put("first", "1")
            Writer(leader).put(b"long", value)
            leave_behind(cluster, leader, lagging)
            store = Path(leader.data_dir, "member", "store")
            [path] = [path for path in store.rglob("*") if path.is_file() and value in path.read_bytes()]
            with open(path, "r+b") as file:
                file.seek(path.read_bytes().index(value) + 1000)
                file.write(b"?")
            lagging.start()
            self.assertIs(cluster.leader(), other)
            self.assertEqual(lagging.ctl("get", "long", "--print-value-only").stdout.strip(), value.decode())
            self.assertEqual(leader.log.text().count('"sending merged snapshot"'), 1)
            self.assertIn("cannot read the local store for a snapshot", leader.log.text())
            self.assertEqual([leader.get(page)[0] for page in ("/health", "/readyz")], [200, 200])
            self.assertEqual(leader.ctl("get", "first", "--print-value-only").stdout, "1\n")
            cluster.put("still", "writable", at=lagging)

    @harness.only_ours("GET /members")
    def test_a_partitioned_member_refuses_to_list_the_members(self):
        with Cluster() as cluster:
            alone, *others = cluster.members
            for member in others:
                member.pause()
            for _ in range(2):  # before and after it has noticed that there is no leader
                status, _, body = harness.http_request(alone.peer_url, "/members")
                self.assertEqual(status, 503)
                self.assertNotIsInstance(json.loads(body), list)
                wait_until("no leader", lambda: alone.status().get("leader", "0") == "0")
            for member in others:
                member.resume()
            wait_until("a list", lambda: harness.http_request(alone.peer_url, "/members")[0] == 200)

    def test_a_single_member_without_quorum_lets_the_second_one_join(self):
        with Cluster(size=1) as cluster:
            first, second = cluster.members[0], cluster.add()
            wait_until("no leader", lambda: first.status().get("leader", "0") == "0")
            self.assertEqual(harness.http_request(first.peer_url, "/members")[0], 200)
            second.start()

    def test_stale_member_and_cluster_ids_are_logged_as_etcd_does(self):
        with Cluster(size=2) as cluster:
            first, second = cluster.members
            headers = harness.http_request(first.peer_url, "/members")[1]
            sender = cluster.id_of(second)
            stale = {"X-Server-From": sender, "X-Server-Version": "3.7.0", "X-Min-Cluster-Version": "3.0.0",
                     "X-Etcd-Cluster-ID": headers["X-Etcd-Cluster-Id"], "X-Raft-To": "1234"}
            self.assertEqual(harness.http_request(first.peer_url, f"/raft/stream/message/{sender}", headers=stale)[0], 412)
            self.assertTrue(first.log.wait_for("ignored streaming request; ID mismatch", harness.START_SECONDS_MAX))
            second.kill()
            second.data_dir = second.root / "another-cluster"
            second.flags = []
            second.start()
            self.assertTrue(first.log.wait_for('"error":"cluster ID mismatch"', harness.START_SECONDS_MAX))


if __name__ == "__main__":
    harness.main(at_a_time=2)
