#!/usr/bin/env python3
"""etcd grpc-proxy: client requests pass through it, watches are coalesced, namespaces, and its HTTP pages."""

import concurrent.futures
import json
import os
import random
import re
import signal
import tempfile
import threading
import unittest
from pathlib import Path

import harness
from harness import certificates, wait_until, watch_client
from harness.auth_client import User, enable
from harness.grpc_proxy import Proxy
from harness.heap_profile import check_heap_profile
from harness.raw_grpc import DATA, END_HEADERS, HEADERS, Connection, call_headers, field, fields, frame, grpc
from harness.watch_client import PROGRESS, create

SECONDS_MAX = 20
WATCH = "/etcdserverpb.Watch/Watch"


def watchers_of(member):
    return float(re.search(r"^etcd_debugging_mvcc_watcher_total (\S+)$", member.get("/metrics")[2].decode(), re.MULTILINE)[1])


class Watch:
    """A watch of one key over a separate connection."""

    def __init__(self, url, key, start=0, token=None):
        self.connection = Connection(url, window=1 << 20)
        request = field(1, field(1, key) + (field(3, start) if start else b""))
        headers = call_headers(WATCH, ((b"token", token.encode()),) if token else ())
        self.connection.send(frame(HEADERS, END_HEADERS, 1, headers), frame(DATA, 0, 1, grpc(request)))
        self.data = b""
        self.events = []  # received, and not yet returned by value()
        self.created = self.next()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def next(self):
        """The next response as {field: last value}."""
        return dict(fields(self.message()))

    def message(self):
        while len(self.data) < 5 or len(self.data) < 5 + int.from_bytes(self.data[1:5], "big"):
            got = self.connection.read_frame()
            if got is None:
                raise AssertionError("the connection ended")
            if got[0] == DATA:
                self.data += got[3]
        end = 5 + int.from_bytes(self.data[1:5], "big")
        message, self.data = self.data[5:end], self.data[end:]
        return message

    def value(self):
        """The value of the next event. A watch that catches up gets several events in one response."""
        if not self.events:
            self.events = [value for number, value in fields(self.message()) if number == 11]
        event = dict(fields(self.events.pop(0)))
        return dict(fields(event[2]))[5]


class GrpcProxyTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member().start()
        cls.addClassCleanup(cls.member.remove)

    def test_commands(self):
        with Proxy(self.member) as proxy:
            self.assertEqual(proxy.ctl("put", "a", "1").stdout, "OK\n")
            self.assertEqual(proxy.ctl("get", "a", "--consistency=s").stdout, "a\n1\n")
            self.assertEqual(proxy.ctl("txn", stdin='value("a") = "1"\n\nput b 2\n\n\n').stdout, "SUCCESS\n\nOK\n")
            self.assertEqual(proxy.ctl("del", "b").stdout, "1\n")
            lease = proxy.ctl("lease", "grant", "100").stdout.split()[1]
            self.assertIn("remaining", proxy.ctl("lease", "timetolive", lease).stdout)
            self.assertIn("keepalived", proxy.ctl("lease", "keep-alive", "--once", lease).stdout)
            self.assertIn("revoked", proxy.ctl("lease", "revoke", lease).stdout)
            self.assertIn("compacted revision 2", proxy.ctl("compaction", "2").stdout)
            self.assertIn("has been compacted", proxy.ctl("get", "a", "--rev=1", check=False).stderr)
            self.assertIn(proxy.url.split("//")[1], proxy.ctl("member", "list").stdout)
            self.assertIn(proxy.url.split("//")[1], proxy.ctl("endpoint", "status").stdout)
            self.assertIn("is healthy", proxy.ctl("endpoint", "health").stderr + proxy.ctl("endpoint", "health").stdout)
            self.assertIn("Finished defragmenting", proxy.ctl("defrag").stdout)
            self.assertEqual(proxy.ctl("alarm", "list").stdout, "")
            saved = self.member.root / "saved.db"
            self.assertIn("Snapshot saved", proxy.ctl("snapshot", "save", str(saved)).stdout)
            proxy.process.send_signal(signal.SIGTERM)
            self.assertEqual(proxy.process.wait(SECONDS_MAX), -signal.SIGTERM)

    @harness.only_ours("Coalesced watches")
    def test_watches_share_one(self):
        before = watchers_of(self.member)
        with Proxy(self.member) as proxy:
            watches = [Watch(proxy.url, b"shared") for _ in range(50)]
            self.assertEqual(watchers_of(self.member), before + 1)
            self.assertEqual(proxy.figure("etcd_grpc_proxy_watchers_coalescing_total"), 49)
            revision = int(json.loads(self.member.ctl("put", "shared", "1", "-w", "json").stdout)["header"]["revision"])
            late = Watch(proxy.url, b"shared")  # receives only later events
            past = Watch(proxy.url, b"shared", start=revision)
            self.member.ctl("put", "shared", "2")
            for watch in watches:
                self.assertEqual([watch.value(), watch.value()], [b"1", b"2"])
            self.assertEqual(late.value(), b"2")
            self.assertEqual([past.value(), past.value()], [b"1", b"2"])
            self.assertGreaterEqual(proxy.figure("etcd_grpc_proxy_events_coalescing_total"), 49 + 50)
            labels = r'\{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"\}'
            self.assertEqual(proxy.figure("grpc_server_msg_received_total" + labels), 52)
            harness.ctl("alarm", "list", endpoint=proxy.url)
            labels = r'\{grpc_method="Alarm",grpc_service="etcdserverpb.Maintenance",grpc_type="unary"\}'
            self.assertEqual(proxy.figure("grpc_server_started_total" + labels), 1)
            for watch in (*watches, late, past):
                watch.connection.close()
            wait_until("the member's watches end", lambda: watchers_of(self.member) == before)

    def test_watches_outlive_the_member(self):
        with harness.Member() as member, Proxy(member) as proxy:
            watches = [Watch(proxy.url, b"a") for _ in range(3)]
            member.ctl("put", "a", "1")
            member.restart()
            member.ctl("put", "a", "2")
            for watch in watches:
                self.assertEqual([watch.value(), watch.value()], [b"1", b"2"])

    @harness.only_ours("Coalesced watches")
    def test_watches_of_one_key_that_begin_elsewhere(self):
        """A watch for a future revision is not coalesced with others, and an idle watch gets the member's progress."""
        with Proxy(self.member) as proxy:
            def put(value):
                return json.loads(self.member.ctl("put", "other", value, "-w", "json").stdout)["header"]["revision"]

            now = put("1")
            with watch_client.Watch(proxy.url, create(b"far", revision=now + 100)) as future, \
                    watch_client.Watch(proxy.url, create(b"far"), create(b"far", revision=-1), create(b"far")) as present:
                self.assertTrue(future.next().created)
                told = [present.next() for _ in range(3)]
                self.assertEqual([(one.id, one.canceled) for one in told], [(0, False), (-1, True), (1, False)])
                reached = put("2")
                future.send(PROGRESS)
                present.send(PROGRESS)
                answer = present.next()
                # Leases of other tests may end meanwhile.
                self.assertEqual((answer.id, reached <= answer.revision < put("3")), (-1, True))
                self.member.ctl("put", "far", "1")
                self.assertEqual([present.next().events[0][1][1] for _ in range(2)], [b"1"] * 2)
                self.assertIsNone(future.next(0), "nobody knows the future")

    def test_name_space(self):
        with Proxy(self.member, "--namespace=room/") as proxy:
            proxy.ctl("put", "a", "inside")
            self.member.ctl("put", "a", "outside")
            self.member.ctl("put", "room0", "behind")
            self.assertEqual(proxy.ctl("get", "", "--prefix").stdout, "a\ninside\n")
            self.assertEqual(self.member.ctl("get", "room/a", "--print-value-only").stdout, "inside\n")
            watch = Watch(proxy.url, b"b")
            proxy.ctl("put", "b", "2")
            event = dict(fields(watch.next()[11]))
            self.assertEqual(dict(fields(event[2]))[1], b"b")
            self.assertEqual(proxy.ctl("del", "", "--prefix").stdout, "2\n")
            self.assertEqual(self.member.ctl("get", "a", "--print-value-only").stdout, "outside\n")

    def test_proxies_know_of_each_other(self):
        flags = ("--resolver-prefix=proxies", "--resolver-ttl=5")
        with Proxy(self.member, *flags) as first, Proxy(self.member, *flags) as second:
            both = {proxy.url.split("//")[1] for proxy in (first, second)}
            wait_until("both are listed", lambda: all(one in first.ctl("member", "list").stdout for one in both))
            entry = json.loads(self.member.ctl("get", "proxies/" + min(both), "--print-value-only").stdout)
            self.assertEqual((entry["Op"], entry["Addr"], list(json.loads(entry["Metadata"]))), (0, min(both), ["name"]))

    @harness.only_ours("grpc-proxy locks")
    def test_locks_and_elections(self):
        with Proxy(self.member, "--namespace=room/") as proxy, Proxy(proxy) as second:
            done = second.ctl("lock", "l", "--", "sh", "-c", "echo $ETCD_LOCK_KEY; exit 3", check=False)
            self.assertEqual((done.returncode, done.stdout[:2]), (3, "l/"))
            request = field(1, b"l") + field(2, 0)
            with Connection(second.url) as connection:
                held = dict(fields(connection.call("/v3lockpb.Lock/Lock", request)[5:]))[2]
                self.assertEqual(held[:2], b"l/")
                self.assertEqual(self.member.ctl("get", "--prefix", "room/l/", "--keys-only").stdout.strip(),
                                 "room/" + held.decode())
                connection.call("/v3lockpb.Lock/Unlock", field(1, held))
                won = dict(fields(connection.call("/v3electionpb.Election/Campaign", field(1, b"e") + field(3, b"v"))[5:]))[2]
                self.assertEqual(dict(fields(won))[1], b"e")
                leads = dict(fields(connection.call("/v3electionpb.Election/Leader", field(1, b"e"))[5:]))[2]
                self.assertEqual(dict(fields(leads))[5], b"v")
                connection.call("/v3electionpb.Election/Resign", field(1, won))
            self.assertEqual(self.member.ctl("get", "--prefix", "room/", "--keys-only").stdout, "")

    @harness.only_ours("grpc-proxy cache")
    def test_answers_are_kept_until_something_changes(self):
        with harness.Member() as member, Proxy(member) as proxy:
            def read(*more):
                return proxy.ctl("get", "k", "--print-value-only", "--consistency=s", *more, check=False)

            def hits():
                return proxy.figure("etcd_grpc_proxy_cache_hits_total")
            member.ctl("put", "k", "1")
            wait_until("the answer is kept", lambda: read().stdout == "1\n" and hits() > 0)
            before = hits()
            self.assertEqual(read().stdout, "1\n")
            self.assertEqual(hits(), before + 1)
            member.ctl("put", "k", "2")  # past the proxy
            wait_until("the change is heard", lambda: read().stdout == "2\n")
            wait_until("the answer is kept again", lambda: read().stdout == "2\n" and hits() > before + 1)
            proxy.ctl("del", "", "--prefix")
            self.assertEqual(read().stdout, "", "who writes through the proxy reads what it wrote")

            proxy.ctl("put", "k", "secret")
            before = hits()
            wait_until("the answer is kept once more", lambda: read().stdout == "secret\n" and hits() > before)
            enable(member).add_user("u")
            wait_until("nobody without a name reads it", lambda: "user name is empty" in read().stderr)
            self.assertEqual(read("--user=root:root").stdout, "secret\n")
            self.assertIn("permission denied", read("--user=u:u").stderr)
            # Clients log in again only if a watch is refused with exactly this text, also when it would be coalesced.
            token = User(member, "root", "root").token
            with Watch(proxy.url, b"k", token=token), Watch(proxy.url, b"k", token="old.1") as watch:
                self.assertEqual(watch.created[6], b"rpc error: code = Unauthenticated desc = etcdserver: invalid auth token")

    @harness.only_ours("Open watches when")
    def test_who_lost_a_right_hears_no_more(self):
        with harness.Member() as member, Proxy(member) as proxy:
            root = enable(member)
            root.call("auth/role/add", name="reader")
            root.grant("reader", "READ", "k")
            root.add_user("ann", "reader")
            with Watch(proxy.url, b"k", token=root.token) as kept, \
                    Watch(proxy.url, b"k", token=User(member, "ann", "ann").token) as lost:
                root.put("k", "1")
                self.assertEqual([kept.value(), lost.value()], [b"1", b"1"])
                root.call("auth/user/revoke", name="ann", role="reader")
                root.put("k", "2")
                self.assertEqual(kept.value(), b"2")
                self.assertNotIn(11, lost.next())

    @harness.only_ours("grpc-proxy leasing with a deleted")
    def test_leasing(self):
        flags = ("--experimental-leasing-prefix=own/",)

        def ranges(member):
            return float(re.search(r"^etcd_mvcc_range_total (\S+)$", member.get("/metrics")[2].decode(), re.M)[1])
        with harness.Member() as member, Proxy(member, *flags) as first, Proxy(member, *flags) as second:
            def read(proxy, key="k"):
                return proxy.ctl("get", key, "--print-value-only").stdout

            def owned():
                return member.ctl("get", "--prefix", "own/", "--keys-only").stdout.split()
            first.ctl("put", "k", "1")
            wait_until("the proxy owns the key", lambda: read(first) == "1\n" and owned() == ["own/k"])
            before = ranges(member)
            for _ in range(3):
                self.assertEqual(read(first), "1\n")
            self.assertEqual(ranges(member), before, "no member was asked")
            first.ctl("put", "k", "2")
            self.assertEqual((read(first), owned()), ("2\n", ["own/k"]))
            second.ctl("put", "k", "3")
            self.assertEqual((read(first), read(second)), ("3\n", "3\n"))
            done = second.ctl("txn", stdin='value("k") = "3"\n\nput k 4\nput n 5\n\n\n')
            self.assertEqual(done.stdout, "SUCCESS\n\nOK\n\nOK\n")
            self.assertEqual((read(first), read(first, "n")), ("4\n", "5\n"))
            wait_until("both keys are owned", lambda: read(first) == "4\n" and read(first, "n") == "5\n" and len(owned()) == 2)
            self.assertEqual(second.ctl("del", "a", "z").stdout, "2\n")
            self.assertEqual((read(first), read(second, "n")), ("", ""))

            # A leased key can disappear without a write, so it must no longer be served from the cache.
            self.assertEqual(read(first), "")
            wait_until("the proxy owns the key", lambda: first.ctl("get", "k").returncode == 0 and "own/k" in owned())
            lease = member.ctl("lease", "grant", "100").stdout.split()[1]
            first.ctl("put", "k", "leased", f"--lease={lease}")
            self.assertEqual((read(first), read(first)), ("leased\n", "leased\n"))
            member.ctl("lease", "revoke", lease)
            self.assertEqual(read(first), "")

    @harness.only_ours("grpc-proxy at a stop")
    def test_a_proxy_that_stops_gives_up_its_keys_and_its_registration(self):
        flags = ("--experimental-leasing-prefix=own/", "--resolver-prefix=own-address", "--resolver-ttl=600")
        with harness.Member() as member, Proxy(member, *flags) as proxy:
            def keys():
                return member.ctl("get", "--prefix", "own", "--keys-only").stdout.split()
            wait_until("the proxy owns the key", lambda: proxy.ctl("get", "k").returncode == 0 and len(keys()) == 2)
            proxy.process.terminate()
            self.assertEqual(proxy.process.wait(SECONDS_MAX), -signal.SIGTERM)
            self.assertEqual(keys(), [])

    @harness.only_ours("grpc-proxy leasing while")
    def test_leasing_covers_writes_of_a_proxy_that_has_not_heard_from_a_member(self):
        flags = ("--experimental-leasing-prefix=own/",)
        with harness.Member() as member, Proxy(member, *flags) as owner:
            def own(value):
                wait_until("the proxy owns the key", lambda: owner.ctl("get", "k", "--print-value-only").stdout == value and
                           member.ctl("get", "own/k", "--keys-only").stdout)

            def put(connection, value, *metadata):
                return connection.start("/etcdserverpb.KV/Put", field(1, b"k") + field(2, value), metadata)
            member.ctl("put", "k", "1")
            own("1\n")
            member.pause()
            with Proxy(member, *flags) as writer, Connection(writer.url) as connection:
                stream = put(connection, b"2")
                writer.get("/version")  # The proxy has one thread, so it has begun the put.
                member.resume()
                self.assertTrue(connection.finish(stream))
                self.assertEqual(owner.ctl("get", "k", "--print-value-only").stdout, "2\n")
                # Members ignore a token while authentication is off.
                own("2\n")
                self.assertTrue(connection.finish(put(connection, b"3", (b"token", b"left.1"))))
                self.assertEqual(owner.ctl("get", "k", "--print-value-only").stdout, "3\n")

    @harness.only_ours("grpc-proxy leasing while")
    def test_leasing_covers_writes_right_after_authentication_is_disabled(self):
        flags = ("--experimental-leasing-prefix=own/",)
        with harness.Member("--bcrypt-cost=4") as member:
            for command in ("put k 1", "user add root:secret", "user grant-role root root", "auth enable"):
                member.ctl(*command.split())
            with Proxy(member, *flags) as owner, Proxy(member, *flags) as writer, Connection(writer.url) as connection:
                writer.ctl("--user=root:secret", "put", "other", "1")  # It follows the proxy's first poll.
                writer.process.send_signal(signal.SIGSTOP)
                os.waitid(os.P_PID, writer.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
                member.ctl("--user=root:secret", "auth", "disable")
                wait_until("the proxy owns the key", lambda: owner.ctl("get", "k", "--print-value-only").stdout == "1\n" and
                           member.ctl("get", "own/k", "--keys-only").stdout)
                stream = connection.start("/etcdserverpb.KV/Put", field(1, b"k") + field(2, b"2"))
                writer.process.send_signal(signal.SIGCONT)
                self.assertTrue(connection.finish(stream))
                self.assertEqual(owner.ctl("get", "k", "--print-value-only").stdout, "2\n")

    @harness.only_ours("grpc-proxy leasing while")
    def test_leasing_leaves_writes_to_the_members_when_authentication_is_enabled(self):
        with harness.Member("--bcrypt-cost=4") as member:
            for command in ("user add root:secret", "user grant-role root root", "user add app:secret", "role add app",
                            "role grant-permission app readwrite k", "user grant-role app app", "auth enable"):
                member.ctl(*command.split())
            token = User(member, "app", "secret").token.encode()
            member.pause()
            with Proxy(member, "--experimental-leasing-prefix=own/") as proxy, Connection(proxy.url) as connection:
                # The proxy has no answer about authentication yet, so it tries own/k first, which this user may not read.
                stream = connection.start("/etcdserverpb.KV/Put", field(1, b"k") + field(2, b"1"), [(b"token", token)])
                proxy.get("/version")  # The proxy has one thread, so it has begun the put.
                member.resume()
                self.assertTrue(connection.finish(stream))
                self.assertEqual(member.ctl("--user=app:secret", "get", "k", "--print-value-only").stdout, "1\n")
                proxy.ctl("--user=app:secret", "put", "k", "2")
                self.assertEqual(member.ctl("--user=app:secret", "get", "k", "--print-value-only").stdout, "2\n")
                self.assertIn("permission denied", proxy.ctl("--user=app:secret", "put", "other", "1", check=False).stderr)

    @harness.only_ours("Uncommitted entries and queues")
    def test_leasing_more_keys_than_fit(self):
        with harness.Member() as member, Proxy(member, "--experimental-leasing-prefix=own/") as proxy:
            wait_until("the proxy owns what it reads", lambda: proxy.ctl("get", "x").returncode == 0 and
                       member.ctl("get", "own/x", "--keys-only").stdout)
            with Connection(proxy.url, window=1 << 28) as connection:
                for first in range(0, 10_200, 50):
                    streams = [connection.start("/etcdserverpb.KV/Range", field(1, b"%d" % i))
                               for i in range(first, first + 50)]
                    connection.finish(streams[-1])

            def owned():
                return int(member.ctl("get", "--prefix", "own/", "--count-only", "-w", "fields").stdout.split()[-1])
            wait_until("those read longest ago are given back", lambda: owned() <= 10_000)
            self.assertEqual(proxy.ctl("put", "1", "one").returncode, 0)
            self.assertEqual(proxy.ctl("get", "1", "--print-value-only").stdout, "one\n")

    def test_leasing_is_linearizable(self):
        """Clients of two proxies increment two keys with compare-and-swap transactions. No read is older than a previously
        completed write, and no increment is lost."""
        flags = ("--experimental-leasing-prefix=own/",)
        counted, newest, wrong, guard = {b"a": 0, b"b": 0}, {b"a": 0, b"b": 0}, [], threading.Lock()

        def call(connection, method, request):
            return dict(fields(connection.call("/etcdserverpb.KV/" + method, request)[5:]))

        def count(number, url):
            chance = random.Random(number)
            with Connection(url, window=1 << 28) as connection:
                for _ in range(150):
                    key = chance.choice([b"a", b"b"])
                    with guard:
                        oldest = newest[key]
                    pair = dict(fields(call(connection, "Range", field(1, key)).get(2, field(3, 0) + field(5, b"0"))))
                    if pair[3] < oldest:
                        wrong.append((key, pair, oldest))
                    if chance.random() > 0.2:
                        continue
                    put = field(2, field(1, key) + field(2, b"%d" % (int(pair[5]) + 1)))
                    done = call(connection, "Txn", field(1, field(2, 2) + field(3, key) + field(6, pair[3])) + field(2, put))
                    if done.get(2):
                        with guard:
                            counted[key] += 1
                            newest[key] = max(newest[key], dict(fields(done[1]))[3])
        with harness.Member() as member, Proxy(member, *flags) as first, Proxy(member, *flags) as second:
            wait_until("the proxies own what they read", lambda: all(
                proxy.ctl("get", key).returncode == 0 and member.ctl("get", "own/" + key, "--keys-only").stdout
                for proxy, key in ((first, "x"), (second, "y"))))
            with concurrent.futures.ThreadPoolExecutor(6) as clients:
                list(clients.map(count, range(6), [first.url, second.url] * 3))
            self.assertEqual(wrong, [])
            for key, steps in counted.items():
                self.assertEqual(member.ctl("get", key.decode(), "--print-value-only").stdout, f"{steps}\n")

    def test_pages(self):
        with harness.Member() as member, Proxy(member, "--enable-pprof") as proxy:
            self.assertEqual(proxy.get("/health"), (200, '{"health":"true","reason":""}'))
            self.assertEqual(proxy.get("/proxy/health"), (200, '{"health":"true","reason":""}'))
            self.assertIn("etcd_server_has_leader 1", proxy.get("/metrics")[1])
            self.assertIn("etcd_grpc_proxy_cache_hits_total", proxy.get("/proxy/metrics")[1])
            self.assertIn("goroutine", proxy.get("/debug/pprof/")[1])
            if harness.differs("Profiles under"):
                check_heap_profile(self, proxy.url, proxy.ctl)
            self.assertEqual(proxy.get("/version"), (404, "404 page not found\n"))
            member.kill()
            status, body = proxy.get("/health")
            self.assertEqual((status, json.loads(body)["health"]), (503, "false"))

    @harness.only_ours("grpc-proxy TLS settings")
    def test_renewed_certificates(self):
        """The proxy reloads its client certificate when it changes, since it outlives its certificates. None may name a
        user."""
        with tempfile.TemporaryDirectory(prefix="etcd-proxy-") as folder:
            old, new = certificates.Authority(folder, "old"), certificates.Authority(folder, "new")
            server = old.sign("server", "server", "IP:127.0.0.1")
            trusted, shown, key = (Path(folder, name) for name in ("trusted.crt", "shown.crt", "shown.key"))

            def install(authority, pair):
                trusted.write_bytes(authority.file.read_bytes())
                for target, source in zip((shown, key), pair):
                    target.write_bytes(source.read_bytes())
            install(old, old.sign("first", subject="/O=first"))
            flags = [f"--cert-file={server[0]}", f"--key-file={server[1]}", f"--trusted-ca-file={trusted}"]
            with harness.Member(*flags, client_url=f"https://127.0.0.1:{harness.free_port()}") as member:
                with Proxy(member, f"--cacert={old.file}", f"--cert={shown}", f"--key={key}") as proxy:
                    proxy.ctl("put", "a", "1")
                    install(new, new.sign("second", subject="/O=second"))
                    member.restart()
                    wait_until("the new certificate", lambda: proxy.ctl("put", "a", "2", check=False).returncode == 0)
                    install(new, new.sign("root", "root"))
                    member.restart()
                    wait_until("the one before it", lambda: proxy.ctl("put", "a", "3", check=False).returncode == 0)
                    self.assertIsNotNone(proxy.log.wait_for("cert has non empty Common Name (root)", SECONDS_MAX))

    @harness.only_ours("grpc-proxy TLS settings")
    def test_flags_that_do_not_fit(self):
        for flags, text in ((("--resolver-prefix=a",), "invalid resolver-ttl 0"),
                            (("--resolver-ttl=5",), 'invalid resolver-prefix ""'),
                            (("--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"), "is greater than max version"),
                            (("--auto-tls", "--self-signed-cert-validity=0"), "selfSignedCertValidity is invalid"),
                            (("--listen-cipher-suites=x",), 'unexpected TLS cipher suite "x"'),
                            (("--trusted-ca-file=a",), "KeyFile and CertFile are not presented")):
            done = harness.run_server("grpc-proxy", "start", *flags)
            self.assertEqual(done.returncode, 1)
            self.assertIn(text, done.stderr)


if __name__ == "__main__":
    harness.main()
