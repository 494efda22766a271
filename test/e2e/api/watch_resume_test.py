#!/usr/bin/env python3
"""Watches that start in the past, through each API: a client may resume after the revision in a response's header, and many
watchers on one stream are served promptly."""

import base64
import json
import re
import unittest
from pathlib import Path

import harness
from harness.grpc_proxy import Proxy
from harness.raw_grpc import Connection
from harness.watch_client import PROGRESS, TXN, Watch, create, txn_of

SECONDS_MAX = 60


def b64(data):
    return base64.b64encode(data).decode()


def put(member, key, value=b"v"):
    """Returns the revision."""
    code, _, body = member.get("/v3/kv/put", "POST", json.dumps({"key": b64(key), "value": b64(value)}))
    assert code == 200, body
    return int(json.loads(body)["header"]["revision"])


def write_other_keys(member, transactions, puts):
    with Connection(member.client_url, window=2 ** 30) as connection:
        for _ in range(transactions):
            connection.call(TXN, txn_of((b"other%d" % i, b"") for i in range(puts)))


def events_sent(member):
    return float(re.search(rb"^etcd_debugging_mvcc_events_total (\S+)$", member.get("/metrics")[2], re.MULTILINE)[1])


def peak_memory_mb(member):
    return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{member.process.pid}/status").read_text())[1]) / 1024


class ResumeFromHeader(unittest.TestCase):
    """Each client takes one response, disconnects and resumes, as APISIX does after a broken connection."""

    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member().start()
        cls.addClassCleanup(cls.member.remove)
        cls.revisions = [put(cls.member, b"/a/first")]
        write_other_keys(cls.member, 90, 100)
        cls.revisions += [put(cls.member, b"/a/%d" % i, b"v" * 600_000) for i in range(5)]
        cls.current = put(cls.member, b"other")

    def check_resuming(self, first_response):
        """`first_response(start)` returns (the header's revision, the events' revisions)."""
        header, seen = 0, []
        while self.revisions[-1] > header:
            header, revisions = first_response(header + 1)
            seen += revisions
            self.assertEqual(seen, [revision for revision in self.revisions if revision <= header])
        self.assertEqual(header, self.current)

    def check_grpc(self, url, **options):
        def first_response(start):
            with Watch(url, create(b"/a/", b"/a0", start, **options)) as watch:
                self.assertEqual(watch.next(SECONDS_MAX).revision, self.current, "the created response")
                parts = [watch.next(SECONDS_MAX)]
                while parts[-1].fragment:
                    parts.append(watch.next(SECONDS_MAX))
            # The Go client joins fragments under the header of the first.
            return parts[0].revision, [event[1][3] for part in parts for event in part.events]
        self.check_resuming(first_response)

    def test_grpc(self):
        self.check_grpc(self.member.client_url)

    def test_fragments_and_previous_values(self):
        self.check_grpc(self.member.client_url, fragment=True, prev=True)

    def test_proxy(self):
        with Proxy(self.member) as proxy:
            self.check_grpc(proxy.url)

    def test_json_gateway(self):
        def first_response(start):
            connection = harness.http_connection(self.member.client_url, SECONDS_MAX)
            self.addCleanup(connection.close)
            request = {"create_request": {"key": b64(b"/a/"), "range_end": b64(b"/a0"), "start_revision": start}}
            connection.request("POST", "/v3/watch", json.dumps(request))
            response = connection.getresponse()
            _, result = (json.loads(response.readline())["result"] for _ in range(2))
            return int(result["header"]["revision"]), [int(event["kv"]["mod_revision"]) for event in result["events"]]
        self.check_resuming(first_response)

    @harness.only_ours("REST API and console")
    def test_rest_events(self):
        seen = [1]
        for _ in self.revisions:
            connection = harness.http_connection(self.member.client_url, SECONDS_MAX)
            self.addCleanup(connection.close)
            connection.request("GET", "/kv//a/?watch", headers={"Last-Event-ID": str(seen[-1])})
            response = connection.getresponse()
            self.assertEqual(response.status, 200)
            seen.append(int(next(line for line in response if line.startswith(b"id: "))[4:]))
        self.assertEqual(seen[1:], self.revisions)


class ManyWatchers(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(harness.Member())

    def check_all_are_served(self, url, count, reads_late=False):
        starts = [put(self.member, b"other") for _ in range(count)]
        revision = put(self.member, b"/p/big", b"v" * 1_000_000)
        before = peak_memory_mb(self.member)
        served = set()
        with Watch(url) as watch:
            # Different ranges keep a proxy from sharing watches.
            watch.send_many(create(b"/p/", b"/p0%d" % start if reads_late else b"/p0", start) for start in starts)
            if reads_late:
                # Two events are more than the megabyte that a client may have unread, so the proxy need not fetch a third.
                harness.wait_until("the client is behind", lambda: events_sent(self.member) >= 2, SECONDS_MAX)
                self.assertEqual(harness.ctl("--command-timeout=60s", "get", "other", endpoint=url).stdout, "other\nv\n")
            while len(served) < count:
                response = watch.next(SECONDS_MAX)
                self.assertIsNotNone(response, f"only {len(served)} watchers were served")
                if not response.created:
                    self.assertEqual([event[1][3] for event in response.events], [revision])
                    self.assertNotIn(response.id, served)
                    served.add(response.id)
        return peak_memory_mb(self.member) - before

    def test_watchers_that_resume_from_different_revisions_share_memory(self):
        growth_mb = self.check_all_are_served(self.member.client_url, 200)
        if not harness.SANITIZED:
            self.assertLess(growth_mb, 50)

    def test_the_proxy_does_not_disconnect_a_client_with_many_watchers(self):
        with Proxy(self.member) as proxy:
            self.check_all_are_served(proxy.url, 40, reads_late=True)

    @harness.only_ours("grpc-proxy with a client that reads")
    def test_the_proxy_does_not_fetch_history_for_a_client_that_is_behind(self):
        revision = put(self.member, b"/p/big", b"v" * 1_000_000)
        with Proxy(self.member) as proxy, Watch(proxy.url, window=65535) as watch:
            # The proxy opens watches faster than their events arrive, so a few come first and put the client behind.
            for numbers in (range(10), range(10, 100)):
                watch.send_many(create(b"/p/", b"/p0%d" % i, revision) for i in numbers)
                # Two events are more than the megabyte that a client may have unread, so the proxy need not fetch a third.
                harness.wait_until("the client is behind", lambda: events_sent(self.member) >= 2, SECONDS_MAX)
                for _ in range(60):  # Each takes as many round trips as one of the watches would.
                    with Watch(proxy.url, create(b"/p/", b"/p0")) as other:
                        self.assertTrue(other.next(SECONDS_MAX).created)
            self.assertLess(events_sent(self.member), 30)

    @harness.only_ours("Progress notifications through")
    def test_progress_from_the_proxy_is_not_below_an_earlier_header(self):
        start = put(self.member, b"k")
        current = put(self.member, b"other")
        with Proxy(self.member) as proxy:
            for _ in range(30):
                with Watch(proxy.url, create(b"k", revision=start), PROGRESS) as watch:
                    self.assertTrue(watch.next(SECONDS_MAX).created)
                    self.assertEqual(watch.next(SECONDS_MAX).revision, current)
                    watch.send(PROGRESS)
                    self.assertEqual(watch.next(SECONDS_MAX).revision, current)

    @harness.only_ours("Progress notifications through")
    def test_progress_from_the_proxy_is_not_below_the_start_of_a_watch(self):
        with Proxy(self.member) as proxy, Watch(proxy.url, create(b"k")) as first:
            start = first.next().revision + 3
            with Watch(proxy.url, create(b"k", revision=start), create(b"idle"), PROGRESS) as second:
                self.assertTrue(second.next().created and second.next().created)
                progress = second.next()
                self.assertEqual((progress.id, progress.revision), (1, start - 3))


if __name__ == "__main__":
    harness.main()
