#!/usr/bin/env python3
"""The console at /ui/ without a browser: its files, their access checks, and the calls that its page makes."""

import base64
import json
import re
import tempfile
import time
import unittest

import harness
from harness.auth_client import text
from harness.certificates import Authority


class Console(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member("--enable-grpc-gateway=false", "--enable-rest=false").start()
        cls.addClassCleanup(cls.member.remove)

    def call(self, path, body, **headers):
        status, _, answer = self.member.get("/ui/v3/" + path, "POST", json.dumps(body), {"X-Etcd-Console": "1", **headers})
        return status, json.loads(answer) if answer.startswith(b"{") else answer

    def test_the_page_is_complete(self):
        status, headers, page = self.member.get("/ui/")
        self.assertEqual((status, headers["Content-Type"]), (200, "text/html; charset=utf-8"))
        todo, seen = ["main.js"] + re.findall(r'(?:href|src)="(\w+\.\w+)"', page.decode()), set()
        while todo:
            name = todo.pop()
            if name in seen:
                continue
            seen.add(name)
            status, headers, body = self.member.get("/ui/" + name)
            self.assertEqual(status, 200, name)
            self.assertEqual(self.member.get("/ui/" + name, headers={"If-None-Match": headers["ETag"]})[0], 304)
            todo += re.findall(r"'\./(\w+\.js)'", body.decode())
            self.assertEqual(set(re.findall(r"https?://[^/\s'\"`]+", body.decode())) - {"http://www.w3.org"}, set(), name)
            for sink in ("innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval("):
                self.assertNotIn(sink, body.decode())
        self.assertIn("console.css", seen)
        files = {path.name for path in (harness.TOP / "src/web/page").iterdir()}
        self.assertEqual(files - seen, {"index.html", "openapi.json"})
        self.assertEqual(self.member.get("/ui/nothing.js")[0], 404)
        self.assertEqual(self.member.get("/ui")[0], 307)

    def test_other_origins_may_not_frame_script_or_use_it(self):
        headers = self.member.get("/ui/")[1]
        policy = headers["Content-Security-Policy"]
        for rule in ("default-src 'none'", "script-src 'self'", "frame-ancestors 'none'", "trusted-types 'none'"):
            self.assertIn(rule, policy)
        self.assertEqual((headers["X-Frame-Options"], headers["X-Content-Type-Options"]), ("DENY", "nosniff"))
        put = {"key": text("stolen"), "value": text("x")}
        for headers in ({"Origin": "http://elsewhere.example"}, {"Sec-Fetch-Site": "cross-site"}, {"X-Etcd-Console": ""}):
            with self.subTest(headers):
                self.assertEqual(self.call("kv/put", put, **headers)[0], 403)
        self.assertNotIn("kvs", self.call("kv/range", {"key": text("stolen")})[1])
        self.assertEqual(self.call("kv/put", put, Origin=self.member.client_url)[0], 200)

    def test_the_api_calls_of_the_page(self):
        for number, value in enumerate(("one", "two", "three")):
            self.call("kv/put", {"key": text("past/key"), "value": text(value)})
            self.call("kv/put", {"key": text(f"past/deeper/{number}"), "value": text(value)})
        listed = self.call("browse/list", {"prefix": text("past/"), "delimiter": text("/")})[1]
        self.assertEqual([base64.b64decode(entry["name"]) for entry in listed["entries"]], [b"past/deeper/", b"past/key"])
        self.assertEqual((listed["entries"][0]["keys"], listed["keys"]), ("3", "4"))
        changes = self.call("browse/history", {"key": text("past/key")})[1]["changes"]
        self.assertEqual(len(changes), 3)
        old = self.call("kv/range", {"key": text("past/key"), "revision": changes[-1]["revision"]})[1]
        self.assertEqual(old["kvs"][0]["value"], text("one"))
        self.call("kv/deleterange", {"key": text("past/key")})
        self.assertTrue(self.call("browse/history", {"key": text("past/key"), "limit": 1})[1]["changes"][0]["deleted"])
        state = self.call("browse/members", {})[1]["members"][0]
        self.assertEqual((state["member"]["name"], state["status"]["leader"]), ("default", state["member"]["ID"]))
        caller_only = self.call("browse/members", {"caller_only": True})[1]
        self.assertEqual([list(state) for state in caller_only["members"]], [["member"]])
        self.assertEqual(caller_only["header"]["member_id"], state["member"]["ID"])


class Cluster(unittest.TestCase):
    def test_a_member_reports_the_state_of_all_members(self):
        with harness.Cluster() as cluster:
            cluster.put("a", "b")
            cluster.members[2].kill()

            def member_states():
                body = cluster.members[0].get("/v3/browse/members", "POST", "{}")[2]
                return {state["member"].get("name"): state for state in json.loads(body)["members"]}
            states = member_states()
            self.assertEqual(set(states), {"m0", "m1", "m2"})
            self.assertEqual(states["m0"]["status"]["version"], states["m1"]["status"]["version"])
            self.assertGreater(int(states["m1"]["status"]["raftAppliedIndex"]), 0)
            self.assertIn("connect", states["m2"]["error"])


class Certificates(unittest.TestCase):
    def test_expiry_dates_are_reported(self):
        with tempfile.TemporaryDirectory() as folder:
            authority = Authority(folder)
            pair = authority.sign("server", common_name="m1.example", names="IP:127.0.0.1", days=12)
            flags = [f"--cert-file={pair[0]}", f"--key-file={pair[1]}"]
            with harness.Member(*flags, credentials=harness.Credentials(authority.file, pair)) as member:
                reported = json.loads(member.get("/v3/browse/members", "POST", "{}")[2])["members"][0]["certificates"]
                self.assertEqual([(one["use"], one["name"]) for one in reported], [("clients", "m1.example")])
                self.assertAlmostEqual(int(reported[0]["not_after"]), time.time() + 12 * 86400, delta=600)

    def test_generated_certificates_are_reported(self):
        with harness.Member("--peer-auto-tls", peer_scheme="https") as member:
            reported = json.loads(member.get("/v3/browse/members", "POST", "{}")[2])["members"][0]["certificates"]
            self.assertEqual([one["use"] for one in reported], ["members"])
            self.assertAlmostEqual(int(reported[0]["not_after"]), time.time() + 365 * 86400, delta=2 * 86400)


class Disabled(unittest.TestCase):
    def test_it_can_be_switched_off(self):
        with harness.Member("--enable-console=false") as member:
            self.assertEqual([member.get(path)[0] for path in ("/ui/", "/ui/v3/kv/range", "/version")], [404, 404, 200])


if __name__ == "__main__":
    harness.main(only_ours="REST API and console")
