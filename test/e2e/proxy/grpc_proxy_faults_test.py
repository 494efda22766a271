#!/usr/bin/env python3
"""etcd grpc-proxy when its connection to the member ends or is delayed, when a member has no leader, and when a client lags."""

import time
import unittest
from types import SimpleNamespace

import harness
from harness.faulty_relay import CANCEL, INTERNAL_ERROR, FaultyRelay
from harness.grpc_proxy import Proxy
from harness.health_reports import partitionable_cluster
from harness.raw_grpc import DATA, RST_STREAM, WINDOW_UPDATE, Connection, call_at_once, field, frame
from harness.watch_client import PUT, WINDOW, Watch, create, put_op
from harness.zones import ZoneCluster

RANGE = "/etcdserverpb.KV/Range"
REQUIRE_LEADER = [(b"hasleader", b"true")]


class Connections(unittest.TestCase):
    @harness.only_ours("grpc-proxy when its connection")
    def test_a_load_balancer_that_limits_the_requests_of_a_connection(self):
        with harness.Member() as member, FaultyRelay(member, requests_max=20) as relay, Proxy(relay) as proxy:
            self.assertEqual(len(call_at_once(proxy, RANGE, [field(1, b"k")] * 300)), 300)

    def test_a_call_waits_for_the_member_unless_its_client_has_gone(self):
        with harness.Member() as member, Proxy(member) as proxy, Connection(proxy.url, seconds=60) as patient:
            member.kill()
            harness.wait_until("the proxy notices", lambda: proxy.get("/health")[0] == 503)
            with Connection(proxy.url) as impatient:
                impatient.start(PUT, put_op(b"abandoned"))
                proxy.get("/version")  # The proxy has one thread, so it has begun the put.
            stream = patient.start(PUT, put_op(b"awaited"), [(b"grpc-timeout", b"60S")])
            proxy.get("/version")
            member.start()
            self.assertTrue(patient.finish(stream))
            self.assertEqual(member.ctl("get", "a", "--prefix", "--keys-only").stdout.split(), ["awaited"])

    @harness.only_ours("grpc-proxy when its connection")
    def test_a_read_is_repeated_when_its_connection_breaks(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay) as proxy:
            member.ctl("put", "interrupted", "value")
            relay.delay_request(b"interrupted")
            with Connection(proxy.url) as connection:
                self.assertIn(b"value", connection.call(RANGE, field(1, b"interrupted")))

    def test_an_invalid_frame_ends_the_connection_although_the_peer_keeps_it_open(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay) as proxy, \
                Watch(proxy.url, create(b"k")) as watch:
            self.assertTrue(watch.next().created)
            for link in list(relay.links):
                link.requests.hold()
                link.responses.send(frame(DATA, 0, 0, b"x"))
            member.ctl("put", "k", "new")
            self.assertEqual(watch.next().events[0][1][1], b"new")
            self.assertEqual(read(proxy, "k"), "new")
            if harness.differs("Metrics and logs"):
                self.assertTrue(proxy.log.wait_for("after an HTTP/2 error", 30))

    @harness.only_ours("grpc-proxy cache")
    def test_cached_and_leased_reads_outlast_an_outage(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay, Leasing.FLAG) as proxy:
            def read_cached():
                return read(proxy, "cached", "--consistency=s")
            for key in "cached", "once", "leased":
                member.ctl("put", key, "old")
            harness.wait_until("a hit", lambda: read_cached() and proxy.figure("etcd_grpc_proxy_cache_hits_total"))
            read(proxy, "once", "--consistency=s")
            harness.wait_until("the proxy owns the key",
                               lambda: read(proxy, "leased") and member.ctl("get", "own/leased").stdout)
            relay.cut()
            member.ctl("put", "cached", "new")
            time.sleep(3)  # A poll goes unanswered.
            self.assertEqual((read_cached(), read(proxy, "leased")), ("old", "old"))
            self.assertEqual(read(proxy, "once", "--consistency=s"), "old")
            relay.heal()
            harness.wait_until("the cache is dropped", lambda: read_cached() == "new", 60)

    @harness.only_ours("A write whose client has gone")
    def test_a_write_is_cancelled_at_the_member_when_its_client_leaves(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay) as proxy:
            held = []

            def hold(link, stream, payload):
                if b"abandoned" in payload:
                    link.requests.hold()
                    held.append((link.requests, frame(RST_STREAM, 0, stream, CANCEL.to_bytes(4, "big"))))
            relay.on_request_data = hold
            with Connection(proxy.url) as client:
                client.start("/etcdserverpb.KV/Put", field(1, b"abandoned") + field(2, b"v"))
                harness.wait_until("the forwarded put", lambda: held)
            requests, reset = held[0]
            harness.wait_until("its cancellation", lambda: reset in requests.held)
            requests.release()
            proxy.ctl("put", "later", "v")
            self.assertEqual(member.ctl("get", "abandoned").stdout, "")

    @harness.only_ours("A watch through grpc-proxy")
    def test_a_watch_from_now_starts_after_a_put_that_its_member_has_not_applied(self):
        with ZoneCluster(40) as cluster:
            endpoints = SimpleNamespace(client_url=",".join(member.client_url for member in cluster.members))
            with Proxy(endpoints) as proxy, Connection(proxy.url) as writer:
                for key in b"a b c d e f g h i".split():
                    for _ in range(1 + key[0] % 2):  # so that the members take turns
                        self.assertTrue(writer.call("/etcdserverpb.KV/Put", field(1, key) + field(2, b"before")))
                    with Watch(proxy.url, create(key)) as watch:
                        self.assertTrue(watch.next().created)
                        self.assertTrue(writer.call("/etcdserverpb.KV/Put", field(1, key) + field(2, b"after")))
                        self.assertEqual(watch.next().events[0][1][1], b"after")


class NoLeader(unittest.TestCase):
    def test_calls_that_require_a_leader_outlast_its_loss(self):
        with harness.Cluster("--heartbeat-interval=20", "--election-timeout=200", size=2) as cluster:
            member, other = cluster.members
            cluster.put("k", "old", at=member)
            with Proxy(member) as proxy, Watch(proxy.url, create(b"k"), extra=REQUIRE_LEADER) as early, \
                    Watch(member.client_url, create(b"k"), extra=REQUIRE_LEADER) as direct:
                self.assertTrue(early.next().created)
                other.kill()
                self.assertIsNotNone(direct.end(60))
                with Watch(proxy.url, create(b"k", revision=1), extra=REQUIRE_LEADER) as late, Connection(proxy.url) as reader:
                    self.assertTrue(late.next().created)
                    self.assertEqual(late.next().events[0][1][1], b"old")
                    self.assertIn(b"old", reader.finish(reader.start(RANGE, field(1, b"k") + field(7, 1), REQUIRE_LEADER)))
                    other.start()
                    cluster.put("k", "new")
                    self.assertEqual([watch.next().events[0][1][1] for watch in (early, late)], [b"new", b"new"])

    @harness.only_ours("grpc-proxy with a member that is cut off")
    def test_watches_leave_a_member_that_is_cut_off(self):
        with partitionable_cluster() as (cluster, cut_off):
            victim, healthy = cluster.followers()
            with FaultyRelay(healthy) as relay:
                relay.cut()  # The watch has to start at the victim.
                with Proxy(victim, f"--endpoints={relay.client_url}") as proxy, Watch(proxy.url, create(b"k")) as watch:
                    self.assertTrue(watch.next().created)
                    relay.heal()
                    cut_off(victim)
                    cluster.put("k", "new", at=healthy)
                    self.assertEqual(watch.next(60).events[0][1][1], b"new")


class Watches(unittest.TestCase):
    @harness.only_ours("grpc-proxy with a client that reads")
    def test_a_client_that_lags_does_not_affect_a_new_watch(self):
        with harness.Member() as member, Proxy(member) as proxy, Watch(proxy.url, window=1000) as lagging:
            call_at_once(member, PUT, [put_op(b"k", b"x" * 15_000)] * 400)
            lagging.send(create(b"k", revision=2))
            self.assertTrue(lagging.next().created)
            member.ctl("compaction", member.status()["header"]["revision"])
            with Watch(proxy.url, create(b"k")) as fresh:
                self.assertTrue(fresh.next().created)
                member.ctl("put", "k", "new")
                self.assertEqual([pair[1] for _, pair, _ in fresh.next().events], [b"new"])

    def test_a_client_that_pauses_gets_the_events_that_were_compacted_meanwhile(self):
        count, value, relayed = 800, b"x" * 15_000, []
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay) as proxy, \
                Watch(proxy.url, create(b"k"), window=1000) as paused:
            self.assertTrue(paused.next().created)
            relay.on_response_data = lambda link, stream, payload: relayed.append(len(payload))
            with Connection(member.client_url, window=WINDOW) as writer:
                for _ in range(count):
                    writer.call(PUT, put_op(b"k", value))
            harness.wait_until("the proxy has taken the events", lambda: sum(relayed) > count * len(value))
            member.ctl("compaction", str(count + 1))
            for stream in (0, paused.stream):
                paused.connection.send(frame(WINDOW_UPDATE, 0, stream, WINDOW.to_bytes(4, "big")))
            received = 0
            while received < count:
                response = paused.next()
                self.assertFalse(response.canceled)
                received += len(response.events)

    @harness.only_ours("etcdctl watch after a load balancer")
    def test_a_reset_of_the_permission_check_does_not_refuse_the_watch(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay) as proxy, \
                Watch(proxy.url, create(b"shared")) as first:
            self.assertTrue(first.next().created)
            codes = [INTERNAL_ERROR, CANCEL]
            relay.on_request_data = lambda link, stream, payload: (
                b"shared" in payload and codes and link.reset_stream(stream, codes.pop()))
            with Watch(proxy.url, create(b"shared")) as second:
                response = second.next()
                self.assertEqual((response.created, response.canceled, response.reason), (True, False, ""))
                self.assertEqual(codes, [])
                member.ctl("put", "shared", "new")
                self.assertEqual([pair[1] for _, pair, _ in second.next().events], [b"new"])


def read(target, key, *flags):
    return target.ctl("get", key, "--print-value-only", *flags).stdout.strip()


@harness.only_ours("grpc-proxy leasing under")
class Leasing(unittest.TestCase):
    FLAG = "--experimental-leasing-prefix=own/"

    def acquire(self, member, proxy, key):
        harness.wait_until("the proxy owns the key", lambda: read(proxy, key) is not None and self.is_owned(member, key))

    def is_owned(self, member, key):
        return member.ctl("get", "own/" + key, "--keys-only").stdout

    def test_the_response_that_acquires_a_key_arrives_after_its_release(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay, self.FLAG) as owner, \
                Proxy(member, self.FLAG) as writer, Connection(owner.url) as connection:
            member.ctl("put", "k", "old")
            self.acquire(member, owner, "other")
            deliver = relay.delay_response(b"own/k")
            stream = connection.start(RANGE, field(1, b"k"))
            harness.wait_until("the leasing key", lambda: self.is_owned(member, "k"))
            for key in "k", "other":
                writer.ctl("put", key, "new")
            self.acquire(member, owner, "other")  # The proxy no longer avoids either key as contended.
            deliver()
            connection.finish(stream)
            self.assertEqual(read(owner, "k"), "new")

    def test_a_write_keeps_waiting_for_the_owner_when_its_stream_is_reset(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(member, self.FLAG) as owner, \
                Proxy(relay, self.FLAG) as writer:
            self.acquire(member, owner, "k")
            codes = [INTERNAL_ERROR]
            relay.on_request_data = lambda link, stream, payload: (
                b"own/k" in payload and b"REVOKE" not in payload and codes and link.reset_stream(stream, codes.pop()))
            writer.ctl("put", "k", "new")
            self.assertEqual((codes, read(owner, "k")), ([], "new"))

    def test_a_write_of_the_owner_arrives_after_it_has_failed(self):
        with harness.Member() as member, FaultyRelay(member) as relay, Proxy(relay, self.FLAG) as owner:
            member.ctl("put", "k", "old")
            self.acquire(member, owner, "k")
            deliver = relay.delay_request(b"delayed")
            self.assertEqual(owner.ctl("put", "k", "delayed", check=False).returncode, 1)
            self.assertEqual(read(owner, "k"), "old")
            deliver()
            self.assertEqual(read(owner, "k"), read(member, "k"))


if __name__ == "__main__":
    harness.main(at_a_time=3)
