#!/usr/bin/env python3
"""Three members of ours: they elect, replicate, forward, survive their leader's death, catch up by log and by snapshot."""

import base64
import json
import socket
import threading
import unittest
from pathlib import Path

import harness
from harness import STEADY_3S, Cluster
from harness.lagging_member import compacted_to
from harness.raw_grpc import field
from harness.retrying_client import RetryingClient


class ClusterTest(unittest.TestCase):
    def value_at(self, member, key):
        return member.ctl("get", key, "--print-value-only").stdout.strip()

    def test_every_member_takes_writes_and_reads_what_was_written(self):
        with Cluster(STEADY_3S) as cluster:
            for i, member in enumerate(cluster.members):
                member.ctl("put", f"key{i}", f"value{i}")
                for other in cluster.members:  # Linearizable: at once.
                    self.assertEqual(self.value_at(other, f"key{i}"), f"value{i}")
            big = "x" * 1_000_000
            cluster.followers()[0].ctl("put", "big", stdin=big)
            self.assertEqual(self.value_at(cluster.leader(), "big"), big)
            cluster.wait_for_equal_hashes()
            page = harness.http_request(cluster.members[0].client_url, "/metrics")[2].decode()
            self.assertRegex(page, r'etcd_network_active_peers\{Local="[0-9a-f]+",Remote="[0-9a-f]+"\} 1')
            self.assertRegex(page, r'etcd_network_peer_sent_bytes_total\{To="[0-9a-f]+"\} [1-9]')

    def test_leases_are_renewed_and_looked_at_at_any_member(self):
        with Cluster(STEADY_3S) as cluster:
            lease = cluster.members[0].ctl("lease", "grant", "300").stdout.split()[1]
            cluster.members[1].ctl("put", "leased", "1", f"--lease={lease}")
            for member in cluster.members:
                self.assertIn("keepalived with TTL(300)", member.ctl("lease", "keep-alive", "--once", lease).stdout)
                self.assertIn("attached keys([leased])", member.ctl("lease", "timetolive", "--keys", lease).stdout)
            cluster.members[2].ctl("lease", "revoke", lease)
            for member in cluster.members:
                self.assertEqual(self.value_at(member, "leased"), "")

    def test_the_leader_dies_and_comes_back(self):
        with Cluster() as cluster:
            cluster.put("before", "1")
            leader = cluster.leader()
            leader.kill()
            cluster.put("during", "2")
            leader.start()
            for key, value in (("before", "1"), ("during", "2")):
                self.assertEqual(self.value_at(leader, key), value)
            cluster.wait_for_equal_hashes()

    def test_the_leader_is_asked_to_stop_and_no_request_fails(self):
        with Cluster() as cluster:
            leader = cluster.leader()
            urls = [member.client_url for member in [leader] + cluster.followers()]
            over, clients = threading.Event(), [RetryingClient(lambda: urls, first=i) for i in range(6)]
            written = [0] * len(clients)

            def work(number):
                while not over.is_set():
                    put = {"key": base64.b64encode(f"{number}/{written[number]}".encode()).decode(), "value": "MQ=="}
                    if clients[number].ask("/v3/kv/put", put) is not None:
                        written[number] += 1

            threads = [threading.Thread(target=work, args=(i,)) for i in range(len(clients))]
            for thread in threads:
                thread.start()
            try:
                harness.wait_until("writes", lambda: min(written) > 5)
                leader.stop()
                self.assertIn("leadership transfer", leader.log.text())
                after = list(written)
                harness.wait_until("more writes", lambda: all(now > then + 5 for now, then in zip(written, after)))
            finally:
                over.set()
                for thread in threads:
                    thread.join()
            self.assertEqual([client.failed for client in clients], [0] * len(clients))
            for number, count in enumerate(written):
                got = cluster.ctl("get", f"{number}/", "--prefix", "--count-only", "-w", "fields").stdout
                self.assertIn(f'"Count" : {count}', got)
            cluster.wait_for_equal_hashes()

    def test_without_a_quorum_only_what_may_be_old_is_answered(self):
        with Cluster() as cluster:
            cluster.put("key", "1")
            alone, *others = cluster.members
            harness.wait_until("the last member has it", lambda: alone.ctl("get", "key", "--consistency=s").stdout)
            for member in others:
                member.kill()
            key = base64.b64encode(b"key").decode()

            def ask(path, body, timeout="30S"):
                return harness.http_request(alone.client_url, path, "POST", json.dumps(body), {"Grpc-Timeout": timeout})[0]

            rows = [
                ("/v3/kv/range", {"key": key}, {"serializable": True}),
                ("/v3/kv/txn", {"success": [{"requestRange": {"key": key}}]},
                 {"success": [{"requestRange": {"key": key, "serializable": True}}]}),
                ("/v3/cluster/member/list", {"linearizable": True}, {"linearizable": False}),
            ]
            for path, new, old in rows:
                with self.subTest(path=path):
                    self.assertEqual(ask(path, {**new, **old}), 200)
                    self.assertNotEqual(ask(path, new, "300m"), 200)
            if harness.differs("Malformed requests"):
                update = {"ID": "1", "peerURLs": ["nonsense"]}  # Refused before anybody is asked.
                self.assertEqual(ask("/v3/cluster/member/update", update), 400)

    def test_a_member_that_was_away_gets_a_snapshot_and_its_watchers_miss_nothing(self):
        with Cluster(STEADY_3S, "--snapshot-count=50", "--snapshot-catchup-entries=10") as cluster:
            leader, away = cluster.leader(), cluster.followers()[0]
            cluster.put("gone", "soon")
            away.kill()
            last = int(leader.status()["raftIndex"])
            cluster.ctl("del", "gone")
            for i in range(130):
                leader.ctl("put", f"key{i % 7}", f"value{i}")
            if harness.differs("Log kept for followers"):
                harness.wait_until("a log that begins after what the member has", lambda: compacted_to(leader) > last)
            away.start()
            self.assertTrue(away.log.wait_for("applied snapshot", 20), away.log.text())
            self.assertEqual(self.value_at(away, "key4"), leader.ctl("get", "key4", "--print-value-only").stdout.strip())
            self.assertEqual(away.ctl("get", "gone").stdout, "")
            cluster.wait_for_equal_hashes()
            history = away.ctl("get", "key1", "-w", "json").stdout
            self.assertEqual(json.loads(history)["kvs"], json.loads(leader.ctl("get", "key1", "-w", "json").stdout)["kvs"])
            # The log begins with the snapshot now: a restart needs nothing from the others.
            away.restart()
            self.assertEqual(self.value_at(away, "key4"), leader.ctl("get", "key4", "--print-value-only").stdout.strip())
            cluster.wait_for_equal_hashes()
            self.assertEqual([p.name for p in Path(away.data_dir, "member", "snap").glob("*.snap.db")], [])


class LogTest(unittest.TestCase):
    @harness.only_ours("Snapshots of the log")
    def test_the_log_that_is_kept_is_bounded_by_bytes_too(self):
        """Long before --snapshot-count entries: for a member that lags so much the others send the database."""
        with harness.Member() as member:
            big = "x" * 1_400_000
            for i in range(26):
                member.ctl("put", f"big{i % 4}", stdin=big)
            self.assertTrue(member.log.wait_for("triggering snapshot", 30), member.log.text())
            self.assertTrue(member.log.wait_for("compacted Raft logs", 30), member.log.text())
            member.restart()
            self.assertEqual(len(member.ctl("get", "big1", "--print-value-only").stdout), len(big) + 1)


class NewClusterTest(unittest.TestCase):
    @harness.only_ours("The first cluster version")
    def test_the_first_cluster_version_waits_for_a_founder_that_answers_late(self):
        cluster = harness.Cluster()
        self.addCleanup(cluster.__exit__)
        first, late = cluster.members[:2], cluster.members[2]
        # The last founder's port drops the leader's first request, and answers the next.
        with socket.create_server(("127.0.0.1", int(late.peer_url.rsplit(":", 1)[1]))) as port:
            port.settimeout(harness.START_SECONDS_MAX)
            for member in first:
                member.launch()
            asked = 0
            while asked < 2:
                with port.accept()[0] as connection:
                    asked += connection.recv(4096).startswith(b"GET /version")
                    if asked == 2:
                        connection.sendall(b'HTTP/1.1 200 OK\r\n\r\n{"etcdserver":"3.7.5","etcdcluster":"not_decided"}')
        for member in first:
            self.assertIn('"cluster-version":"3.7"', member.log.wait_for("set initial cluster version", 30))

    def test_without_the_last_founder_the_cluster_version_is_the_lowest(self):
        cluster = harness.Cluster()
        self.addCleanup(cluster.__exit__)
        for member in [member.launch() for member in cluster.members[:2]]:
            self.assertIn('"cluster-version":"3.0"', member.log.wait_for("set initial cluster version", 30))


def cluster_id_in(headers):
    return next(value for name, value in headers.items() if name.lower() == "x-etcd-cluster-id")


class PeerPortTest(unittest.TestCase):
    def test_requests_that_do_not_fit_hear_why(self):
        with harness.Member() as member:
            status, headers, _ = harness.http_request(member.peer_url, "/members")
            cluster = cluster_id_in(headers)
            good = {"X-Server-From": "a", "X-Server-Version": "3.7.1", "X-Min-Cluster-Version": "3.0.0",
                    "X-Etcd-Cluster-ID": cluster}
            misdirected = field(1, 7) + field(2, 1) + field(3, 2) + field(9, field(2, field(2, 99) + field(3, 2)))
            rows = [
                ("GET", "/raft", good, b"", 405, b"Method Not Allowed\n"),
                ("POST", "/raft", {**good, "X-Etcd-Cluster-ID": "1"}, b"", 412, b"cluster ID mismatch\n"),
                ("POST", "/raft", {**good, "X-Server-Version": "2.3.0"}, b"", 412, b"incompatible version\n"),
                ("POST", "/raft", good, b"\x08", 400, b"error unmarshalling raft message\n"),
                ("POST", "/raft", good, b"\x08\x08\x10\x01\x18\x02", 421, b"cannot process message to mismatch member\n"),
                ("POST", "/raft/snapshot", good, len(misdirected).to_bytes(8, "big") + misdirected, 421,
                 b"failed to process raft message (cannot process message to mismatch member)\n"),
                ("GET", "/raft/stream/message/abc", good, b"", 404, b"error sender not found\n"),
                ("GET", "/raft/stream/other/abc", good, b"", 404, b"invalid path\n"),
                ("GET", "/raft/stream/message/xyz", good, b"", 404, b"invalid from\n"),
                ("POST", "/raft/snapshot", good, b"\0\0\0\0\0\0\0\2\x08\x08", 400, b"wrong raft message type\n"),
                ("POST", "/raft/snapshot", good, b"", 400, b"failed to decode raft message (EOF)\n"),
                ("POST", "/raft/snapshot", good, b"\0\0\0\0", 400, b"failed to decode raft message (unexpected EOF)\n"),
                ("POST", "/raft/snapshot", good, b"\0\0\0\0\x7f\0\0\0", 400,
                 b"failed to decode raft message (rafthttp: error limit exceeded)\n"),
            ]
            for method, path, given, body, status, text in rows:
                if status == 421 and not harness.differs("A Raft message for another member"):
                    continue
                with self.subTest(method=method, path=path, body=body):
                    got = harness.http_request(member.peer_url, path, method, body, given)
                    self.assertEqual((got[0], got[2]), (status, text))
                    self.assertEqual(got[1].get("X-Etcd-Cluster-Id"), None if status == 405 else cluster)
                    self.assertEqual(got[1].get("X-Server-Version"), "3.7.5" if "/stream/" in path else None)
            for path, clean in (("/raft/stream", "/raft/stream/"), ("/members/promote", "/members/promote/"),
                                ("//members", "/members"), ("/raft/./probing", "/raft/probing")):
                with self.subTest(path=path):
                    got = harness.http_request(member.peer_url, path)
                    self.assertEqual((got[0], got[1].get("Location")), (307, clean))
            got = harness.http_request(member.peer_url, "/raft/probing")
            self.assertTrue(json.loads(got[2])["OK"])
            member.ctl("put", "still", "here")

    @harness.only_ours("A Raft message for another member")
    def test_a_removed_member_hears_that_it_is_to_stop(self):
        """For ever: also from members that started anew. What it sends by itself: a vote, and a database."""
        with harness.Cluster("--strict-reconfig-check=false") as cluster:
            gone = cluster.followers()[0]
            sender = int(cluster.id_of(gone), 16)
            cluster.take_out(gone)
            gone.kill()
            member = cluster.members[0]
            for _ in range(2):
                _, headers, listed = harness.wait_until(
                    "a confirmed list", lambda: (got := harness.http_request(member.peer_url, "/members"))[0] == 200 and got)
                number = next(one["id"] for one in json.loads(listed) if one["name"] == member.name)
                given = {"X-Server-From": f"{sender:x}", "X-Server-Version": "3.7.5", "X-Min-Cluster-Version": "3.0.0",
                         "X-Etcd-Cluster-ID": cluster_id_in(headers), "X-Raft-To": f"{number:x}"}
                about = field(2, number) + field(3, sender) + field(4, 99)
                database = field(1, 7) + about + field(9, field(2, field(2, 99) + field(3, 2)))
                for path, body in (("/raft", field(1, 5) + about),
                                   ("/raft/snapshot", len(database).to_bytes(8, "big") + database + b"database")):
                    with self.subTest(path):
                        status, _, text = harness.http_request(member.peer_url, path, "POST", body, given)
                        self.assertEqual(status, 403)
                        self.assertIn(b"cannot process message from removed member", text)
                member.restart()

    def test_hashes_of_revisions_that_cannot_be(self):
        with harness.Member() as member:
            member.ctl("put", "a", "1")
            for revision, status in ((2, 200), (0, 200), ("null", 200), (-1, 200), (-2, 200), (-2**63, 200), (3, 400),
                                     (2**63 - 1, 400), (2**63, 400), ("true", 400)):
                with self.subTest(revision=revision):
                    body = f'{{"revision":{revision}}}'
                    self.assertEqual(harness.http_request(member.peer_url, "/members/hashkv", "GET", body)[0], status)
            of_no_rows = member.hash(1)[0]
            for revision in (-1, -2, -2**63):
                self.assertEqual(member.hash(revision), (of_no_rows, str(revision)))
            member.ctl("put", "still", "here")


if __name__ == "__main__":
    harness.main(at_a_time=3)
