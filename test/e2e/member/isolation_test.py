#!/usr/bin/env python3
"""A flood of requests beside a polite client. The tests compare the order in which requests are served, never times."""

import base64
import contextlib
import json
import re
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

import harness
from harness.raw_grpc import (
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    RST_STREAM,
    WINDOW_UPDATE,
    Connection,
    call_headers,
    field,
    fields,
    frame,
    grpc,
)
from harness.stalled_clients import wait_for_headers

RANGE, PUT, TXN = "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put", "/etcdserverpb.KV/Txn"
MB = 1024 * 1024
REQUEST_BYTES = 'etcd_server_memory_budget_used_bytes{kind="requests"}'
FLOOD = 6000
RUNNING_MAX = 4096  # writes that a member proposes while none is applied
# After a stall of three heartbeat intervals, a leader renews no lease until its followers confirm it, which paused ones cannot.
RARE_HEARTBEATS = "--heartbeat-interval=5000"


def metric(member, name):
    page = member.get("/metrics")[2].decode()
    return float(re.search(rf"^{re.escape(name)} (\S+)$", page, re.M)[1])


def queued(member, lane):
    return metric(member, f'etcd_server_request_queue_length{{lane="{lane}"}}')


def running(member, lane):
    return metric(member, f'etcd_server_request_queue_running{{lane="{lane}"}}')


def log_in(member, user):
    """The metadata of that user's calls."""
    body = member.get("/v3/auth/authenticate", "POST", json.dumps({"name": user, "password": "secret"}))[2]
    return [(b"token", json.loads(body)["token"].encode())]


def put(key):
    return field(1, key) + field(2, b"v")


def revision_of(response):
    return dict(fields(dict(fields(response[5:]))[1]))[3]


class Flood:
    """Sends requests without waiting, and collects the responses on a thread. A failed request has an empty one."""

    def __init__(self, url, path, messages, metadata=()):
        self.connection = Connection(url, window=2 ** 30, seconds=120)
        self.responses, self.count = {}, len(messages)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        headers = call_headers(path, metadata)
        self.connection.send(*(frame(HEADERS, END_HEADERS, 2 * i + 1, headers) + frame(DATA, END_STREAM, 2 * i + 1, grpc(one))
                               for i, one in enumerate(messages)))

    def read(self):
        data = {}
        while len(self.responses) < self.count and (got := self.connection.read_frame()):
            kind, flags, stream, payload = got
            if kind == DATA:
                data[stream] = data.get(stream, b"") + payload
            if kind == RST_STREAM or kind == HEADERS and flags & END_STREAM:
                self.responses[stream // 2] = data.pop(stream, b"")

    def finish(self):
        self.reader.join()
        self.connection.close()
        return [self.responses.get(i, b"") for i in range(self.count)]


@harness.only_ours("Overload")
class Isolation(unittest.TestCase):
    NET_THREADS = 0

    def member(self, *flags):
        member = harness.Member(f"--net-threads={self.NET_THREADS}", *flags).start()
        self.addCleanup(member.remove)
        return member

    def test_others_overtake_a_flood(self):
        # The followers are paused while the queue fills. The long election timeout keeps the leader and the requests alive.
        flags = f"--net-threads={self.NET_THREADS}", "--election-timeout=50000", RARE_HEARTBEATS, "--enable-v2"
        with harness.Cluster(*flags) as cluster:
            leader, followers = cluster.leader(), cluster.followers()
            lease = leader.ctl("lease", "grant", "600").stdout.split()[1]
            for follower in followers:
                follower.pause()
            events = [put(b"/registry/events/%d" % i) for i in range(FLOOD)]
            flood = Flood(leader.client_url, PUT, [*events, put(b"/registry/pods/one")])
            waiting = FLOOD + 1 - RUNNING_MAX
            harness.wait_until("the queue is full", lambda: queued(leader, "write") == waiting and
                               running(leader, "write") == RUNNING_MAX, 60)

            other = Flood(leader.client_url, PUT, [put(b"/registry/events/other")])
            with ThreadPoolExecutor(2) as pool:
                body = json.dumps({"key": base64.b64encode(b"/registry/events/json").decode()})
                gateway = pool.submit(leader.get, "/v3/kv/put", "POST", body, seconds=120)
                v2 = pool.submit(leader.get, "/v2/keys/two?value=v", "PUT", seconds=120)
                try:
                    harness.wait_until("they are queued too", lambda: queued(leader, "write") == waiting + 3)
                    self.assertEqual(leader.ctl("get", "none", "--consistency=s").stdout, "")
                    self.assertIsNotNone(leader.status())
                    self.assertIn("TTL(600)", leader.ctl("lease", "keep-alive", "--once", lease).stdout)
                    self.assertEqual(leader.get("/livez")[0], 200)
                    self.assertIn(leader.client_url, leader.ctl("member", "list", "--consistency=s").stdout)
                finally:
                    for follower in followers:
                        follower.resume()
            responses = flood.finish()
            self.assertEqual(responses.count(b""), 0)
            self.assertEqual(v2.result()[0], 201)
            through_gateway = int(json.loads(gateway.result()[2])["header"]["revision"])
            for revision in revision_of(responses[-1]), revision_of(other.finish()[0]), through_gateway:
                self.assertLess(revision, RUNNING_MAX + 100)

    def test_a_put_overtakes_small_transactions_that_compare_many_keys(self):
        with harness.Cluster(f"--net-threads={self.NET_THREADS}", "--election-timeout=50000") as cluster:
            leader, followers = cluster.leader(), cluster.followers()
            fill = [b"".join(field(2, field(2, put(b"k%d-%d" % (i, j)))) for j in range(100)) for i in range(10)]
            before = max(map(revision_of, Flood(leader.client_url, TXN, fill).finish()))
            all_exist = field(1, field(1, 1) + field(3, b"k") + field(4, 0) + field(64, b"l"))
            for follower in followers:
                follower.pause()
            try:
                flood = Flood(leader.client_url, TXN, [all_exist * 50 + field(2, field(2, put(b"w")))] * 20)
                harness.wait_until("all have arrived", lambda: queued(leader, "write") + running(leader, "write") == 20)
                looks = []
                harness.wait_until("no more of them start", lambda: looks.append(running(leader, "write")) or
                                   looks.count(looks[-1]) == 10)
                other = Flood(leader.client_url, PUT, [put(b"other")])
                harness.wait_until("so has the put", lambda: queued(leader, "write") + running(leader, "write") == 21)
            finally:
                for follower in followers:
                    follower.resume()
            self.assertLess(revision_of(other.finish()[0]), before + 10)
            self.assertEqual(flood.finish().count(b""), 0)

    def test_keep_alives_overtake_a_flood_of_tiny_requests_on_their_own_connection(self):
        flags = f"--net-threads={self.NET_THREADS}", "--election-timeout=50000", f"--memory-budget-bytes={64 * MB}"
        count, renewal = 18_000, frame(DATA, 0, 1, grpc(field(1, 7)))
        with harness.Cluster(*flags, RARE_HEARTBEATS, size=2) as cluster:
            leader, follower = cluster.leader(), cluster.followers()[0]
            with Connection(leader.client_url, window=2 ** 30, seconds=120) as client:
                leader.get("/v3/lease/grant", "POST", json.dumps({"ID": 7, "TTL": 600}))
                client.send(frame(HEADERS, END_HEADERS, 1, call_headers("/etcdserverpb.Lease/LeaseKeepAlive")))
                headers, request = call_headers(PUT), grpc(put(b"k" * 60))
                follower.pause()
                try:
                    client.send(*(frame(HEADERS, END_HEADERS, stream, headers) + frame(DATA, END_STREAM, stream, request)
                                  for stream in range(3, 2 * count + 3, 2)), renewal)
                    credit = 65535
                    while (got := client.read_frame())[0] != DATA:
                        credit += int.from_bytes(got[3], "big") if (got[0], got[2]) == (WINDOW_UPDATE, 0) else 0
                        self.assertIn(got[2], (0, 1), "a put was refused")
                    self.assertEqual(dict(fields(got[3][5:]))[3], 600)
                    self.assertLess(queued(leader, "write") + running(leader, "write"), count * 3 // 4)
                    self.assertGreater(credit, 4 * count * len(request), "a real client could not have sent the renewal")
                finally:
                    follower.resume()
                answered = ended = 0
                while ended < count:
                    kind, flags, _, payload = client.read_frame()
                    answered += kind == DATA and len(payload) > 0
                    ended += kind == HEADERS and flags & END_STREAM
                self.assertEqual(answered, count)

    def test_a_burst_of_gets_is_served_although_its_window_updates_come_last(self):
        count = 24_000
        with harness.Member(f"--net-threads={self.NET_THREADS}", f"--memory-budget-bytes={64 * MB}") as member, \
                Connection(member.client_url, window=0, seconds=120) as client:
            headers, request = call_headers(RANGE), grpc(field(1, b"missing"))
            streams, credit = range(1, 2 * count, 2), (2 ** 20).to_bytes(4, "big")
            client.send(*(frame(HEADERS, END_HEADERS, stream, headers) + frame(DATA, END_STREAM, stream, request)
                          for stream in streams), frame(WINDOW_UPDATE, 0, 0, (2 ** 29).to_bytes(4, "big")))
            harness.wait_until("memory is short", lambda: metric(member, REQUEST_BYTES) > 16 * MB)
            answered = ended = 0
            while ended < count:
                kind, flags, stream, payload = client.read_frame()
                if kind == HEADERS and not flags & END_STREAM:
                    client.send(frame(WINDOW_UPDATE, 0, stream, credit))
                answered += kind == DATA and len(payload) > 0
                ended += kind == HEADERS and flags & END_STREAM
            self.assertEqual(answered, count)

    def test_a_burst_of_gets_that_is_cancelled_frees_its_connection(self):
        count = 19_000  # below the limit on resets
        with harness.Member(f"--net-threads={self.NET_THREADS}", f"--memory-budget-bytes={64 * MB}") as member, \
                Connection(member.client_url, window=0, seconds=120) as client:
            headers, request = call_headers(RANGE), grpc(field(1, b"missing"))
            streams, last = range(1, 2 * count, 2), 2 * count + 1
            client.send(*(frame(HEADERS, END_HEADERS, stream, headers) + frame(DATA, END_STREAM, stream, request)
                          for stream in streams))
            harness.wait_until("memory is short", lambda: metric(member, REQUEST_BYTES) > 16 * MB)
            client.send(*(frame(RST_STREAM, 0, stream, (8).to_bytes(4, "big")) for stream in streams),
                        frame(HEADERS, END_HEADERS, last, headers), frame(DATA, END_STREAM, last, request))
            while client.read_frame()[2] != last:
                pass
            self.assertEqual(metric(member, "etcd_server_memory_budget_refused_total"), 0)

    def test_more_connections_give_a_user_no_larger_share(self):
        flags = f"--net-threads={self.NET_THREADS}", "--election-timeout=50000", "--bcrypt-cost=4"
        with harness.Cluster(*flags) as cluster, contextlib.ExitStack() as connections:
            leader, followers = cluster.leader(), cluster.followers()
            for user in "root", "polite":
                leader.ctl("user", "add", f"{user}:secret")
                leader.ctl("user", "grant-role", user, "root")
            leader.ctl("auth", "enable")
            noisy, polite = log_in(leader, "root"), log_in(leader, "polite")
            for follower in followers:
                follower.pause()
            try:
                flood = Flood(leader.client_url, PUT, [put(b"key")] * RUNNING_MAX, noisy)
                harness.wait_until("no further write can start", lambda: running(leader, "write") == RUNNING_MAX, 60)
                for _ in range(300):
                    connections.enter_context(Connection(leader.client_url)).start(PUT, put(b"key"), noisy)
                harness.wait_until("each connection has a write queued", lambda: queued(leader, "write") == 300)
                other = Flood(leader.client_url, PUT, [put(b"key")], polite)
                harness.wait_until("the other user's is queued", lambda: queued(leader, "write") == 301)
            finally:
                for follower in followers:
                    follower.resume()
            self.assertEqual(flood.finish().count(b""), 0)
            self.assertLess(revision_of(other.finish()[0]), RUNNING_MAX + 100)

    def test_large_writes_beyond_the_memory_budget_are_all_served(self):
        member = self.member(f"--memory-budget-bytes={64 * MB}")
        revision = 1
        for connections, writes, size in (5, 80, 1_000_000), (1, 700, 70_000):
            done = subprocess.run([harness.SERVER, "benchmark", f"--endpoints={member.client_url}", f"--conns={connections}",
                                   f"--clients={writes}", "put", f"--total={writes}", f"--val-size={size}"],
                                  capture_output=True, text=True, timeout=300)
            self.assertEqual(done.returncode, 0, done.stderr)
            revision += writes
            self.assertEqual(member.status()["header"]["revision"], str(revision), done.stdout)

    def test_a_client_that_does_not_read_stays_within_the_budget(self):
        member = self.member(f"--memory-budget-bytes={64 * MB}")
        self.assertEqual(metric(member, "etcd_server_memory_budget_bytes"), 64 * MB)
        member.ctl("put", "big", stdin="v" * MB)
        used = 'etcd_server_memory_budget_used_bytes{kind="responses"}'
        with Connection(member.client_url, window=0, seconds=120) as stuck:
            last = [stuck.start(RANGE, field(1, b"big")) for _ in range(100)][-1]
            wait_for_headers(stuck, 100)
            self.assertTrue(MB < metric(member, used) < 4 * MB)
            self.assertGreater(len(member.ctl("get", "big").stdout), MB)
            stuck.send(*(frame(WINDOW_UPDATE, 0, stream, (2 * MB).to_bytes(4, "big")) for stream in (0, last)))
            self.assertGreater(len(stuck.finish(last)), MB)
        harness.wait_until("the memory is returned", lambda: metric(member, used) == 0)


class IsolationWithNetThreads(Isolation):
    NET_THREADS = 2


if __name__ == "__main__":
    harness.main()
