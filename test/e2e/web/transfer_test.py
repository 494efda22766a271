#!/usr/bin/env python3
"""The routes behind the console's import, export and snapshot, without a browser. etcdctl is the oracle."""

import base64
import collections
import concurrent.futures
import contextlib
import http.client
import json
import socket
import tempfile
import unittest
import urllib.parse
from pathlib import Path

import harness
from harness import wait_until
from harness.auth_client import User, enable, text
from harness.key_store import KeyStore

CONSOLE = {"X-Etcd-Console": "1"}
RECORDS = '{"key":"f/a","value":"größe"}\n{"key":"f/b","value_base64":"AP8="}\n'


def lines_of(pairs):
    return "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in pairs).encode()


class Page:
    """Makes the requests of transfer.js and import.js."""

    def __init__(self, member, login=None):
        self.member, self.headers = member, CONSOLE | (login.headers() if login else {})

    def ask(self, method, path, body=None, **query):
        status, _, answer = self.member.get(f"/ui/{path}?{urllib.parse.urlencode(query)}", method, body, self.headers)
        return status, json.loads(answer) if status == 200 else answer.decode().strip()

    def send_file(self, data, prefix="", **query):
        """The counts that are not 0, and the error."""
        done, line, piece, counts = 0, 1, 1000, collections.Counter()
        while done < len(data):
            last = json.dumps(done + piece >= len(data))
            _, answer = self.ask("POST", "import", data[done:done + piece], prefix=text(prefix), line=line, last=last, **query)
            counts += {effect: tally["count"] for effect, tally in answer["keys"].items()}
            done, line, piece = done + answer["bytes"], answer["line"], answer["next_bytes"]
            if "error" in answer:
                return dict(counts), answer["error"]
        return dict(counts), None

    def order(self, prefix=None):
        return self.ask("POST", "downloads", **({"file": "snapshot"} if prefix is None else
                                                {"file": "export", "prefix": base64.b64encode(prefix)}))

    def wait_for(self, order, state):
        return wait_until(state, lambda: (now := self.ask("GET", "downloads", id=order["id"])[1])["state"] == state and now)

    def ready(self, prefix=None):
        status, order = self.order(prefix)
        assert status == 200, order
        self.wait_for(order, "ready")
        return order

    def fetch(self, order, **options):
        return self.member.get("/ui/download?ticket=" + order["ticket"], **options)

    @contextlib.contextmanager
    def begin(self, order):
        """The response, whose body has not been read. The socket holds little of it."""
        with contextlib.closing(harness.http_connection(self.member.client_url, 60)) as connection:
            connection.connect()
            connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 << 10)
            connection.request("GET", "/ui/download?ticket=" + order["ticket"])
            with connection.getresponse() as response:
                yield response


class Case(unittest.TestCase):
    FLAGS = ()

    @classmethod
    def setUpClass(cls):
        cls.member = cls.enterClassContext(harness.Member("--bcrypt-cost=4", *cls.FLAGS))
        cls.page = Page(cls.member)
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))

    def exported(self, prefix=""):
        return self.member.ctl("export", prefix).stdout.encode()


class Import(Case):
    FLAGS = ("--max-txn-ops=50",)

    def setUp(self):
        self.member.ctl("del", "--prefix", "")

    def test_files_as_people_have_them_give_the_result_of_etcdctl(self):
        etcd_json = b'{"key":"Zi9h","create_revision":2,"mod_revision":2,"version":1,"value":"eA=="}\n'
        plain = RECORDS.encode()
        for name, data, encoding, expected in (
                ("plain", plain, "", None), ("no last newline", plain[:-1], "", None), ("empty", b"", "", None),
                ("mark", RECORDS.encode("utf-8-sig"), "", None), ("only a mark", "\r\n".encode("utf-8-sig"), "", None),
                ("CRLF and blank lines", plain.replace(b"\n", b"\r\n \r\n"), "", None),
                ("a key twice", lines_of([("f/a", "1"), ("f/b", "1"), ("f/a", "2")]), "", None),
                ("other fields", b'{"x":{"key":[1]},"key":"f/a","y":[{}],"value":"v"}', "", None),
                ("UTF-16", RECORDS.encode("utf-16"), "", "line 1: it is UTF-16"),
                ("Latin-1", RECORDS.encode("latin-1"), "", "line 1: it is not UTF-8"),
                ("CSV", b"key,value\nf/a,1\n", "", "line 1: it is not a JSON object"),
                ("cut", plain[:-5], "", "line 2: it is not a JSON object"),
                ("a whole response", b'{"header":{},"kvs":[%s]}' % etcd_json.strip(), "", "line 1: it is a whole response"),
                ("etcd's records", etcd_json, "", "line 1: key and value look like base64"),
                ("decoded", etcd_json, "base64", None), ("not decoded", etcd_json, "text", None)):
            with self.subTest(name):
                (self.folder / "file").write_bytes(data)
                done = self.member.ctl("import", f"--encoding={encoding}", str(self.folder / "file"), check=False)
                imported = self.exported()
                self.setUp()
                error = self.page.send_file(data, encoding=encoding)[1]
                self.assertEqual(self.exported(), b"")
                if expected:
                    self.assertIn(expected, error)
                    self.assertIn(error, done.stderr)
                else:
                    self.assertEqual((error, done.returncode), (None, 0))
                    self.page.send_file(data, encoding=encoding, write="true")
                    self.assertEqual(self.exported(), imported)
                    self.setUp()

    def test_files_that_only_etcdctl_can_read_are_named(self):
        self.member.ctl("snapshot", "save", str(self.folder / "snapshot"))
        self.assertIn("the file is a snapshot", self.page.send_file((self.folder / "snapshot").read_bytes())[1])
        self.assertIn("line 3: it is too long", self.page.send_file(RECORDS.encode() + b"x" * 9_000_000)[1])

    def test_the_check_counts_what_the_import_does(self):
        lease = self.member.ctl("lease", "grant", "600").stdout.split()[1]
        for arguments in (("f/same", "v"), ("f/other", "old"), ("f/expiring", "v", f"--lease={lease}")):
            self.member.ctl("put", *arguments)
        data = lines_of((key, "v") for key in ("f/same", "f/other", "f/expiring", "g", *(f"f/{n}" for n in range(1000))))
        data += b'{"key":"f/leased","value":"v","lease":"1f"}'
        counts = {"new": 1000, "overwritten": 1, "made_permanent": 1, "unchanged": 1, "outside": 1, "leased": 1}
        self.assertEqual(self.page.send_file(data, "f/"), (counts, None))
        self.assertEqual(self.page.send_file(data, "f/", write="true"), (counts, None))
        self.assertEqual(self.page.send_file(data, "f/", leased="true"), ({"new": 1, "unchanged": 1003, "outside": 1}, None))
        self.assertEqual(self.page.send_file(data + b"\n\n[", "f/")[1][:11], "line 1007: ")

    def test_no_write_after_the_check_is_overwritten_even_if_it_races(self):
        keys = [f"f/{number}" for number in range(1500)]
        checked_at = KeyStore(self.member).put("other")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            theirs = pool.submit(lambda store: [store.put(key, "theirs") for key in keys[::5]], KeyStore(self.member))
            counts, error = self.page.send_file(lines_of((key, "file") for key in keys), write="true", checked_at=checked_at)
            theirs.result()
        self.assertEqual((sum(counts.values()), error), (len(keys), None))
        stored = KeyStore(self.member).values("f/")
        self.assertEqual(stored, dict.fromkeys(keys, "file") | dict.fromkeys(keys[::5], "theirs"))

    def test_a_key_that_was_deleted_after_the_check_stays_deleted(self):
        store = KeyStore(self.member)
        checked_at = store.put("f/deleted")
        store.delete("f/deleted")
        done = self.page.send_file(lines_of([("f/deleted", "v"), ("f/new", "v")]), write="true", checked_at=checked_at)
        self.assertEqual((done, store.values()), (({"new": 1, "written_since": 1}, None), {"f/new": "v"}))

    def test_large_values(self):
        large = lines_of((f"f/{n}", "x" * 1_500_000) for n in range(2))
        self.assertEqual(self.page.send_file(large + RECORDS.encode(), write="true"), ({"new": 4}, None))
        small = lines_of((f"f/{n}", "") for n in range(3))  # whose present values are too large for one response
        self.assertEqual(self.page.send_file(small), ({"overwritten": 2, "new": 1}, None))
        too_large = lines_of([("f/a", "x" * 1_600_000)])
        self.assertEqual(self.page.send_file(too_large)[1], "line 1: etcdserver: request is too large")

    def test_a_stop_halfway_counts_what_was_written(self):
        self.member.ctl("quota", "set", "q/", "--keys=100")
        self.addCleanup(self.member.ctl, "quota", "remove", "q/")
        counts, error = self.page.send_file(lines_of((f"q/{n}", "v") for n in range(300)), write="true")
        self.assertIn("quota", error)
        self.assertEqual(counts, {"new": self.exported().count(b"\n")})


class Downloads(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.member.ctl("import", stdin=RECORDS + lines_of((f"f/n/{n}", "\x1b\u202e<") for n in range(2500)).decode())
        lease = cls.member.ctl("lease", "grant", "3600").stdout.split()[1]
        cls.member.ctl("put", "f/leased", "v", f"--lease={lease}")
        for number in range(12):  # more than the sockets hold
            cls.member.get(f"/kv/large/{number}", "PUT", b"\xff" * 1_000_000)

    def test_an_export_has_the_bytes_of_etcdctl_at_the_time_of_its_order(self):
        for prefix in ("f/", "", "nothing/"):
            expected = self.exported(prefix)
            order = self.page.ready(prefix.encode())
            self.member.ctl("put", "f/z", "later" + prefix)
            status, headers, body = self.page.fetch(order)
            self.assertEqual((status, headers["Content-Length"], headers["Cache-Control"]), (200, str(len(body)), "no-store"))
            self.assertTrue(body == expected, prefix)
            self.assertEqual(self.page.wait_for(order, "sent")["keys"], expected.count(b"\n"))

    def test_a_snapshot_has_the_bytes_of_etcdctl(self):
        _, headers, body = self.page.fetch(self.page.ready())
        self.member.ctl("snapshot", "save", str(self.folder / "snapshot"))
        self.assertTrue(body == (self.folder / "snapshot").read_bytes())
        self.assertIn(f"etcd-snapshot-{self.member.status()['header']['revision']}.db", headers["Content-Disposition"])

    def test_a_folder_name_stays_text(self):
        for prefix, name in ((b'../a"\r\nSet-Cookie: b;/', "a-Set-Cookie-b"), (b"\xff\0/", "export"),
                             ("größe/\u202eexe".encode(), "gr%C3%B6%C3%9Fe-exe"), (b"x" * 5000, "x" * 95)):
            headers = self.page.fetch(self.page.ready(prefix))[1]
            self.assertEqual(headers["Content-Disposition"], f"attachment; filename*=UTF-8''etcd-{name}.jsonl")

    def test_a_ticket_works_once_and_only_the_console_gets_one(self):
        for headers in ({}, CONSOLE | {"Origin": "http://elsewhere.example"}, CONSOLE | {"Sec-Fetch-Site": "cross-site"}):
            for path in ("/ui/downloads?file=snapshot", "/ui/import?write=true"):
                self.assertEqual(self.member.get(path, "POST", RECORDS.encode(), headers)[0], 403)
        order = self.page.ready(b"f/a")
        self.assertEqual([self.page.fetch({"ticket": wrong})[0] for wrong in ("", order["id"])], [403, 403])
        self.assertEqual(self.page.fetch(order, method="HEAD")[0], 405)
        self.assertEqual([self.page.fetch(order)[0] for _ in range(2)], [200, 403])

    def test_a_failure_midway_breaks_the_response(self):
        order = self.page.ready(b"large/")
        with self.page.begin(order) as response:
            self.member.ctl("compact", str(User(self.member).put("other")["header"]["revision"]))
            self.assertRaises((http.client.IncompleteRead, ConnectionError), response.read)
        progress = self.page.wait_for(order, "failed")
        self.assertIn("compacted", progress["error"])
        self.assertLess(progress["sent"], progress["size"])

    def test_a_canceled_download_frees_the_member(self):
        for _ in range(9):  # more than a user, or all snapshots, may have at once
            order = self.page.ready()
            with self.page.begin(order):
                pass
            self.page.wait_for(order, "canceled")

    def test_the_member_stops_with_downloads_in_each_state(self):
        waiting = self.page.ready()
        with self.page.begin(self.page.ready()) as response:
            self.page.order(b"")
            self.member.stop()
            self.assertIn(self.member.process.returncode, (0, -15))
            self.member.start()
            self.assertRaises((http.client.IncompleteRead, ConnectionError), response.read)
        self.assertEqual(self.page.fetch(waiting)[0], 403)


class Refusals(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.root = enable(cls.member)
        cls.root.put("f/a", "größe")
        for name in ("READ", "WRITE"):
            cls.root.call("auth/role/add", name=name)
            cls.root.grant(name, name, "f/", "f0")
            cls.root.add_user(name, name)
        cls.reader, cls.writer = (Page(cls.member, User(cls.member, name, name)) for name in ("READ", "WRITE"))

    def test_an_import_has_the_permissions_of_its_user(self):
        data = RECORDS.encode()
        self.assertEqual(self.page.ask("POST", "import", data)[0], 401)
        for write in ("false", "true"):
            self.assertEqual(self.reader.send_file(data, write=write), ({}, "line 2: you may not write its key"))
        self.assertIsNone(self.root.get("f/b"))
        self.assertEqual(self.writer.send_file(data), ({"unreadable": 2}, None))  # It must not learn that f/a is equal.
        self.assertEqual(self.writer.send_file(lines_of([("f/c", "v")]), write="true"), ({"unreadable": 1}, None))
        self.assertEqual(self.root.get("f/c"), "v")

    def test_a_download_has_the_permissions_of_its_user(self):
        self.assertEqual(self.page.order(b"f/")[0], 401)
        for page, prefix in ((self.reader, None), (self.reader, b""), (self.writer, b"f/")):
            self.assertEqual(page.order(prefix), (403, "etcdserver: permission denied"))
        order = self.reader.ready(b"f/")
        self.root.revoke("READ", "f/", "f0")
        self.addCleanup(self.root.grant, "READ", "READ", "f/", "f0")
        self.assertRaises((http.client.HTTPException, ConnectionError), self.reader.fetch, order)
        self.assertIn("permission denied", self.reader.wait_for(order, "failed")["error"])

    def test_a_logout_ends_the_tickets_of_its_login(self):
        page = Page(self.member, User(self.member, "root", "root"))
        orders = page.ready(), page.ready(b"")
        page.ask("POST", "logout")
        for order in orders:
            self.assertRaises((http.client.HTTPException, ConnectionError), page.fetch, order)
            self.assertIn("invalid auth token", page.wait_for(order, "failed")["error"])

    def test_unused_tickets_block_only_their_user_and_expire(self):
        orders = [self.reader.ready(b"f/") for _ in range(4)]
        self.assertEqual(self.reader.order(b"f/")[0], 429)
        root = Page(self.member, self.root)
        self.assertEqual(root.fetch(root.ready())[0], 200)
        self.reader.wait_for(orders[-1], "expired")
        self.assertEqual(self.reader.fetch(orders[-1])[0], 403)
        self.assertEqual(self.reader.fetch(self.reader.ready(b"f/"))[0], 200)


class WithoutQuorum(unittest.TestCase):
    def test_downloads_have_the_copy_of_the_member(self):
        with harness.Cluster(size=2) as cluster:
            page = Page(cluster.followers()[0])
            page.send_file(RECORDS.encode(), write="true")
            earlier = page.ready(b"")
            cluster.leader().kill()
            wait_until("no leader", lambda: "leader" not in page.member.status())
            later = page.ready(b"")
            self.assertEqual((earlier["is_local"], later["is_local"]), (False, True))
            self.assertEqual([page.fetch(order)[2].decode() for order in (earlier, later)], [RECORDS] * 2)
            self.assertEqual(page.send_file(RECORDS.encode()), ({}, "etcdserver: no leader"))
            self.assertEqual(page.fetch(page.ready())[0], 200)


if __name__ == "__main__":
    harness.main(only_ours="REST API and console")
