#!/usr/bin/env python3
"""The REST API as used with curl: values, folders, preconditions, TTLs, events, permissions, bad input."""

import base64
import http.client
import json
import re
import socket
import unittest

import harness
from harness.auth_client import User, enable
from harness.raw_grpc import DATA, END_HEADERS, END_STREAM, HEADERS, Connection, field, frame, http_headers
from harness.rest_client import Client

ORIGIN = "http://elsewhere.example:8080"


class Events:
    """A stream of server-sent events as (id, type, data); an id alone has neither type nor data."""

    def __init__(self, member, path, **headers):
        self.connection = http.client.HTTPConnection(member.client_url.split("//")[1], timeout=harness.COMMAND_SECONDS_MAX)
        self.connection.request("GET", path, headers={name.replace("_", "-"): value for name, value in headers.items()})
        self.response = self.connection.getresponse()
        self.status = self.response.status

    def next(self):
        """The next event that has data."""
        event = {}
        while True:
            line = self.response.readline().decode().rstrip("\n")
            if line:
                name, _, value = line.partition(": ")
                event[name] = value
            elif "data" in event:
                return event.get("id"), event.get("event"), json.loads(event["data"])
            elif not self.response.fp:
                return None

    def close(self):
        self.response.close()
        self.connection.close()


class Rest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member("--max-request-bytes=200000").start()
        cls.addClassCleanup(cls.member.remove)

    def setUp(self):
        self.client = Client(self.member)
        self.addCleanup(self.client.connection.close)
        self.assertEqual(self.client.request("DELETE", "/kv/?prefix")[0], 200)

    def test_a_value_round_trips(self):
        status, headers, body = self.client.put("/kv/app/name", "Anna\n")
        self.assertEqual(status, 200)
        revision = json.loads(body)["revision"]
        self.assertEqual(headers["ETag"], f'"{revision}"')
        self.assertEqual(self.member.ctl("get", "app/name", "--print-value-only").stdout, "Anna\n\n")
        status, headers, body = self.client.get("/kv/app/name")
        self.assertEqual((status, body, headers["ETag"]), (200, b"Anna\n", f'"{revision}"'))
        self.assertEqual((headers["Content-Type"], headers["X-Etcd-Version"]), ("text/plain; charset=utf-8", "1"))
        self.assertEqual(self.client.request("HEAD", "/kv/app/name")[1]["Content-Length"], "5")
        self.assertEqual(self.client.get("/kv/app/name", If_None_Match=f'"{revision}"')[0], 304)
        self.client.put("/kv/app/name", b"\x00\xff")
        status, headers, body = self.client.get("/kv/app/name?serializable")
        self.assertEqual((body, headers["Content-Type"]), (b"\x00\xff", "application/octet-stream"))
        self.assertEqual(self.client.get(f"/kv/app/name?rev={revision}")[2], b"Anna\n")
        self.assertEqual(self.client.request("DELETE", "/kv/app/name")[0], 200)
        for method in ("GET", "DELETE"):
            status, headers, body = self.client.request(method, "/kv/app/name")
            self.assertEqual((status, json.loads(body)), (404, {"code": 5, "message": "etcdserver: key not found"}))

    def test_http2_without_tls(self):
        with Connection(self.member.client_url) as connection:
            def request(method, path, body=b""):
                stream, connection.next_stream = connection.next_stream, connection.next_stream + 2
                connection.send(frame(HEADERS, END_HEADERS, stream, http_headers(method, path)),
                                frame(DATA, END_STREAM, stream, body))
                return connection.finish(stream)

            request(b"PUT", "/kv/two/a", b"a value")
            self.assertEqual(request(b"GET", "/kv/two/a"), b"a value")
            self.assertIn(b"a value", connection.call("/etcdserverpb.KV/Range", field(1, b"two/a")))

    def test_conditions_are_compare_and_swap(self):
        first = self.client.put("/kv/lock", "mine", If_None_Match="*")
        self.assertEqual(first[0], 200)
        status, headers, body = self.client.put("/kv/lock", "yours", If_None_Match="*")
        self.assertEqual((status, headers["ETag"]), (412, first[1]["ETag"]))
        self.assertIn("the key is at revision", json.loads(body)["message"])
        second = self.client.put("/kv/lock", "still mine", If_Match=first[1]["ETag"])
        self.assertEqual(second[0], 200)
        for method in ("PUT", "DELETE", "GET"):
            with self.subTest(method):
                self.assertEqual(self.client.request(method, "/kv/lock", If_Match=first[1]["ETag"])[0], 412)
        self.assertEqual(self.client.get("/kv/lock")[2], b"still mine")
        self.assertEqual(self.client.put("/kv/none", "x", If_Match="*")[0], 412)
        self.assertEqual(self.client.request("DELETE", "/kv/lock", If_Match=second[1]["ETag"])[0], 200)
        for condition in ("*", '"7"'):
            self.assertEqual(self.client.request("DELETE", "/kv/lock", If_None_Match=condition)[0], 404)
        for nonsense in ("abc", '"', '"7", "8"', "", "-1", '"99999999999999999999"'):
            with self.subTest(nonsense):
                self.assertEqual(self.client.put("/kv/lock", "x", If_Match=nonsense)[0], 400)

    def test_folders(self):
        for key in ("app/a", "app/deep/1", "app/deep/2", "app/z", "/registry/pods/x", "top"):
            self.client.put("/kv/" + key, "value of " + key)
        top = self.client.json("/kv/")
        self.assertEqual([(e.get("folder") or e["key"], e.get("keys")) for e in top["entries"]],
                         [("/", 1), ("app/", 4), ("top", None)])
        self.assertEqual((top["more"], top["count"]), (False, 6))
        self.assertEqual(self.client.get("/kv/app/?text")[2], b"app/a\napp/deep/\napp/z\n")
        self.assertEqual(self.client.get("/kv//registry/", Accept="text/plain")[2], b"/registry/pods/\n")
        self.assertEqual(self.client.get("/kv//registry/pods/x")[2], b"value of /registry/pods/x")
        pages, after = [], ""
        while True:
            page = self.client.json(f"/kv/app/?limit=1&after={after}")
            pages += [entry.get("folder") or entry["key"] for entry in page["entries"]]
            if not page["more"]:
                break
            after = pages[-1]
        self.assertEqual(pages, ["app/a", "app/deep/", "app/z"])
        pairs = self.client.json("/kv/app/d?prefix")["entries"]
        self.assertEqual([(pair["key"], pair["value"]) for pair in pairs],
                         [(key, "value of " + key) for key in ("app/deep/1", "app/deep/2")])
        self.assertNotIn("value", self.client.json("/kv/app/?prefix&keys&limit=1")["entries"][0])

    def test_a_big_list_is_complete(self):
        for number in range(20):
            self.client.put(f"/kv/big/{number:02}", "v" * 20_000)
        answer = self.client.json("/kv/big/?prefix")
        self.assertEqual((answer["count"], len(answer["entries"])), (20, 20))
        self.assertEqual({len(entry["value"]) for entry in answer["entries"]}, {20_000})

    def test_names_with_special_characters(self):
        names = {"a/../b": "/kv/a/../b", "a\0b": "/kv/a%00b", "//": "/kv///", "<script>": "/kv/%3Cscript%3E",
                 "a?b": "/kv/a%3Fb"}
        for name, path in names.items():
            with self.subTest(name):
                self.assertEqual(self.client.put(path, name)[0], 200)
                self.assertEqual(self.client.get(path + ("?key" if path.endswith("/") else ""))[2], name.encode())
        self.assertEqual(self.client.put("/kv/%FF%FE", b"\xff")[0], 200)
        entry = self.client.json("/kv/%FF?prefix")["entries"][0]
        self.assertEqual((entry["key_base64"], entry["value_base64"]), ("//4=", "/w=="))
        listed = self.client.get("/kv/?prefix&text")[2].decode().splitlines()
        self.assertEqual(len(listed), 6)
        for line in listed:
            self.assertEqual(self.client.get(f"/kv/{line}?key")[0], 200, line)

    def test_bad_input_gets_the_right_status_code(self):
        message = "etcdserver: key is not provided"
        status, headers, body = self.client.put("/kv/", "x")
        self.assertEqual((status, json.loads(body)["message"], headers["Content-Type"]), (400, message, "application/json"))
        for size in (250_000, 4_000_000):  # above the request limit, and above the HTTP limit
            status, headers, body = Client(self.member).put("/kv/a", "x" * size)
            self.assertEqual((status, json.loads(body), headers["Content-Type"]),
                             (413, {"code": 3, "message": "etcdserver: request is too large"}, "application/json"))
        self.assertEqual(self.client.request("POST", "/kv/a", "x")[0], 405)
        for path in ("/kv/a?tll=30s", "/kv/a?ttl=", "/kv/a?ttl=0", "/kv/a?ttl=-5s", "/kv/a?ttl=soon"):
            with self.subTest(path):
                self.assertEqual(self.client.put(path, "x")[0], 400)
        for path in ("/kv/a?rev=x", "/kv/a?rev=-1", "/kv/a?rev=999999", "/kv/?limit=many", "/kv/a?watch&rev=x"):
            with self.subTest(path):
                self.assertEqual(self.client.get(path)[0], 400)
        self.assertEqual(Client(self.member).get("/kv/" + "n" * 1_100_000)[0], 431)
        self.assertEqual(Client(self.member).get("/kv/%zz")[0], 400)

    def test_a_time_to_live(self):
        self.assertEqual(self.client.put("/kv/session?ttl=1m", "a")[0], 200)
        lease = self.client.get("/kv/session")[1]["X-Etcd-Lease"]
        self.client.put("/kv/session?ttl=1m", "b")
        self.assertEqual(self.client.get("/kv/session")[1]["X-Etcd-Lease"], lease)
        self.assertEqual(len(self.member.ctl("lease", "list").stdout.split()), 4)  # found 1 leases, and its id
        self.assertEqual(self.client.put("/kv/session?ttl=1m", "c", If_None_Match="*")[0], 412)
        self.assertEqual(self.client.put("/kv/session?ttl=2m", "c", If_None_Match="*")[0], 412)
        self.assertEqual([int(one, 16) for one in self.member.ctl("lease", "list").stdout.split()[3:]], [int(lease, 16)])
        self.member.ctl("lease", "revoke", lease)
        self.assertEqual(self.client.get("/kv/session")[0], 404)
        self.assertEqual(self.client.put("/kv/session?ttl=1m", "d", If_None_Match="*")[0], 200)
        self.client.put("/kv/session", "for ever")
        self.assertIsNone(self.client.get("/kv/session")[1]["X-Etcd-Lease"])

    def test_events(self):
        events = Events(self.member, "/kv/app/?watch")
        self.assertEqual((events.status, events.response.headers["Content-Type"]), (200, "text/event-stream"))
        self.client.put("/kv/app/a", "1\n2")
        self.client.put("/kv/other", "x")
        self.client.request("DELETE", "/kv/app/a")
        event_id, kind, data = events.next()
        self.assertEqual((kind, data["key"], data["value"], int(event_id)), ("put", "app/a", "1\n2", data["mod_revision"]))
        self.assertEqual(events.next()[1:], ("delete", {"key": "app/a", "mod_revision": int(event_id) + 2}))
        events.close()
        # Two keys of one transaction: only the last one advances the client's resume position.
        self.member.ctl("txn", stdin='\nput app/x 1\nput app/y 1\n\n\n')
        events = Events(self.member, "/kv/app/?watch", Last_Event_ID=str(int(event_id) + 2))
        first, second = events.next(), events.next()
        self.assertEqual((first[0], first[2]["key"], int(second[0])), (None, "app/x", second[2]["mod_revision"]))
        events.close()

    def test_events_report_compacted_history(self):
        revision = json.loads(self.client.put("/kv/a", "1")[2])["revision"]
        self.client.put("/kv/a", "2")
        self.client.put("/kv/a", "3")
        self.member.ctl("compact", str(revision + 1))
        self.assertEqual(Events(self.member, "/kv/a?watch", Last_Event_ID=str(revision - 1)).status, 410)
        self.assertEqual(self.client.get(f"/kv/a?rev={revision}")[0], 410)
        self.assertEqual(Events(self.member, "/kv/a?watch", Last_Event_ID=str(revision)).next()[2]["value"], "2")

    def test_pages_of_other_origins_are_refused(self):
        ours = self.member.client_url
        for headers in ({"Origin": ORIGIN}, {"Origin": "null"}, {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Mode": "no-cors"}):
            with self.subTest(headers):
                for method in ("GET", "PUT", "DELETE", "OPTIONS"):
                    status, returned, _ = self.client.request(method, "/kv/a", "x" if method == "PUT" else None, **headers)
                    self.assertEqual((status, returned["Access-Control-Allow-Origin"]), (403, None))
        self.assertEqual(self.client.put("/kv/a", "x", Origin=ours)[0], 200)
        guards = self.client.get("/kv/a")[1]
        self.assertEqual(guards["X-Content-Type-Options"], "nosniff")
        self.assertEqual(guards["Cross-Origin-Resource-Policy"], "same-origin")
        self.assertEqual(self.client.get("/kv/a", Sec_Fetch_Site="cross-site", Sec_Fetch_Mode="navigate")[0], 200)

    def test_the_openapi_document_has_every_query_parameter(self):
        described = self.client.json("/openapi.json")["paths"]["/kv/{key}"]
        code = (harness.TOP / "src/web/rest/rest.cc").read_text()
        table = re.findall(r'\{"(\w+)", +"([A-Z ]+)"(?:, true)?\}', code)
        self.assertGreaterEqual(len(table), 10)
        for name, methods in table:
            for method in set(methods.split()) - {"HEAD"}:
                parameters = [p["name"] for p in described[method.lower()]["parameters"] if p["in"] == "query"]
                self.assertIn(name, parameters)

    def test_an_unread_watch_does_not_block_other_clients(self):
        with socket.create_connection(("127.0.0.1", int(self.member.client_url.rsplit(":", 1)[1]))) as idle:
            idle.sendall(b"GET /kv/busy/?watch HTTP/1.1\r\nHost: localhost\r\n\r\n")
            self.assertIn(b"200 OK", idle.recv(4096))
            for number in range(100):
                self.client.put(f"/kv/busy/{number % 5}", "v" * 100_000)
            self.assertEqual(self.client.json("/kv/busy/")["count"], 5)


class Switches(unittest.TestCase):
    def test_it_can_be_switched_off(self):
        with harness.Member("--enable-rest=false") as member:
            self.assertEqual([member.get(path)[0] for path in ("/kv/a", "/openapi.json", "/version")], [404, 404, 200])

    def test_named_origins_and_hosts(self):
        with harness.Member(f"--cors={ORIGIN}", "--host-whitelist=127.0.0.1") as member:
            client = Client(member)
            status, headers, _ = client.request("OPTIONS", "/kv/a", Origin=ORIGIN, Access_Control_Request_Method="PUT")
            self.assertEqual((status, headers["Access-Control-Allow-Origin"]), (204, ORIGIN))
            self.assertIn("if-match", headers["Access-Control-Allow-Headers"])
            self.assertEqual(client.put("/kv/a", "x", Origin=ORIGIN)[0], 200)
            self.assertEqual(client.put("/kv/a", "x", Origin="http://other.example")[0], 403)
            self.assertEqual(client.get("/kv/a", Host="rebound.example")[0], 421)

    def test_origins_match_as_browsers_send_them(self):
        with harness.Member("--cors=https://a.example,https://B.example:443,http://[::1],http://c.example:443") as member:
            for origin, is_allowed in (("https://a.example", True), ("https://b.example", True), ("http://[::1]", True),
                                       ("http://c.example:443", True), ("http://c.example", False),
                                       ("http://a.example", False), ("https://a.example:8443", False)):
                self.assertEqual(Client(member).put("/kv/a", "x", Origin=origin)[0], 200 if is_allowed else 403, origin)
                headers = member.get("/version", headers={"Origin": origin})[1]
                self.assertEqual(headers.get("Access-Control-Allow-Origin"), origin if is_allowed else None)

    def test_permissions(self):
        with harness.Member("--bcrypt-cost=4") as member:
            client = Client(member)
            for key in ("app/a", "app/sub/b", "secret/c", "top"):
                client.put("/kv/" + key, "v")
            root = enable(member)
            root.call("auth/role/add", name="app")
            root.grant("app", "READWRITE", "app/", "app0")
            root.add_user("anna", "app", password="a")
            token = "Bearer " + User(member, "anna", "a").token
            status, headers, body = client.get("/kv/app/a")
            self.assertEqual((status, json.loads(body)["message"]), (401, "etcdserver: user name is empty"))
            self.assertEqual(client.get("/kv/app/a", Authorization="Bearer wrong")[0], 401)
            self.assertEqual(client.get("/kv/app/a", Authorization=token)[2], b"v")
            for password, expected in (("a", 200), ("b", 401), ("a", 200)):
                basic = "Basic " + base64.b64encode(b"anna:" + password.encode()).decode()
                self.assertEqual(client.get("/kv/app/a", Authorization=basic)[0], expected, password)
            self.assertEqual(client.put("/kv/app/a?ttl=1m", "w", Authorization=token)[0], 200)
            for method, path in (("GET", "/kv/top"), ("PUT", "/kv/top"), ("DELETE", "/kv/top"), ("GET", "/kv/?prefix"),
                                 ("GET", "/kv/?watch"), ("GET", "/kv/secret/?watch"), ("PUT", "/kv/top?ttl=1m")):
                with self.subTest(path=path, method=method):
                    status, _, body = client.request(method, path, Authorization=token)
                    self.assertEqual((status, json.loads(body)["message"]), (403, "etcdserver: permission denied"))
            # A list shows and counts only the keys that its reader may see.
            listed = client.json("/kv/", Authorization=token)
            self.assertEqual((listed["entries"], listed["count"]), ([{"folder": "app/", "keys": 2}], 2))
            self.assertEqual(client.json("/kv/secret/", Authorization=token)["entries"], [])


class EntriesOfPutsWithATtl(unittest.TestCase):
    def test_a_refused_put_costs_no_lease(self):
        with harness.Member("--bcrypt-cost=4", "--max-request-bytes=2000") as member:
            client = Client(member)

            def put(path, value="v", **headers):
                """The HTTP status, and the number of new entries in the log."""
                def applied():
                    page = member.get("/metrics")[2]
                    return int(re.search(rb"\netcd_server_proposals_applied_total (\d+)", page)[1])
                before = applied()
                return client.put(f"/kv/{path}?ttl=1h", value, **headers)[0], applied() - before
            member.ctl("quota", "set", "full/", "--keys=1")
            self.assertEqual(put("full/1"), (200, 2))
            self.assertEqual(put("full/1"), (200, 1))
            self.assertEqual(put("full/2"), (429, 0))
            self.assertEqual(put("full/2", If_None_Match="*"), (429, 0))
            self.assertEqual(put("large", "v" * 1990), (413, 0))
            self.assertEqual(put("absent", If_Match="*"), (412, 1))
            root = enable(member)
            root.call("auth/role/add", name="app")
            root.grant("app", "READ", "read/", "read0")
            root.grant("app", "WRITE", "write/", "write0")
            root.add_user("anna", "app", password="a")
            token = "Bearer " + User(member, "anna", "a").token
            self.assertEqual(put("read/1", Authorization=token), (403, 1))
            self.assertEqual(put("write/1", Authorization=token), (200, 2))
            self.assertEqual(len(root.call("lease/leases")["leases"]), 2)


if __name__ == "__main__":
    harness.main(only_ours="REST API and console")
