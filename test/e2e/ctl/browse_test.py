#!/usr/bin/env python3
"""Search, space usage and traffic, and the etcdctl commands du, top and edit."""

import base64
import json
import os
import pty
import subprocess
import termios
import unittest

import harness
from harness.auth_client import text


class Browse(unittest.TestCase):
    def setUp(self):
        self.member = harness.Member("--bcrypt-cost=4", "--max-txn-ops=30000").start()
        self.addCleanup(self.member.remove)
        self.headers = {}

    def call(self, path, **body):
        return json.loads(self.member.get("/v3/" + path, "POST", json.dumps(body), self.headers)[2])

    def put(self, *keys, value="v"):
        answer = self.call("kv/txn", success=[{"request_put": {"key": text(key), "value": text(value)}} for key in keys])
        return answer["header"]["revision"]

    def search(self, contains, prefix="", **more):
        """The names found, and every position at which a call stopped."""
        names, stops = [], []
        while True:
            page = self.call("browse/list", prefix=text(prefix), delimiter=text("/"), contains=text(contains),
                             after=text(stops[-1] if stops else ""), **more)
            names += [base64.b64decode(entry["name"]).decode() for entry in page.get("entries", [])]
            if not page.get("more"):
                return names, stops
            stops.append(base64.b64decode(page["last_scanned"]).decode())

    def enable_auth(self, *commands):
        for command in ("user add root:pw", "user grant-role root root", *commands, "auth enable"):
            self.member.ctl(*command.split())

    def test_search_finds_substrings_in_bounded_steps(self):
        self.put("a/Needle/1", "a/x/needle", "needle/x", *(f"m/{number:04}{'.' * 1000}" for number in range(1100)), "z/NEEDLES")
        names, stops = self.search("needle")
        self.assertEqual((names, len(stops)), (["a/Needle/1", "a/x/needle", "needle/x", "z/NEEDLES"], 1))
        self.assertEqual(self.search("needle", "a/", limit=1)[0], ["a/Needle/1", "a/x/needle"])
        self.assertEqual(self.search("needle", "needle/")[0], [])
        self.assertIn("longer than 256 bytes", self.call("browse/list", contains=text("x" * 257))["message"])

    def test_sizes_are_those_of_the_values(self):
        sizes = [0, 1, 11, 126, 127, 128, 129, 16382, 16383, 16384, 16385]  # around the steps of a varint
        for size in sizes:
            self.put(f"s/{size:05}", "one", value="v" * size)
        entries = self.call("browse/list", prefix=text("s/"))["entries"]
        self.assertEqual([int(entry.get("size", 0)) for entry in entries], sizes)
        self.call("kv/deleterange", key=text("one"))
        self.call("lease/grant", ID=-5, TTL=600)
        for _ in range(2):
            self.call("kv/put", key=text("one"), value=text("leased"), lease=-5)
        changes = self.call("browse/history", key=text("one"))["changes"]
        self.assertEqual([int(change.get("size", 0)) for change in changes], [6, 0, 0, *reversed(sizes)])

    def test_search_reveals_only_readable_keys(self):
        self.put("a/1", "b/1", "c/1", "c/2", "d/1")
        self.enable_auth("user add u:pw", "role add r", "role grant-permission r read a/1",
                         "role grant-permission r --prefix read c/", "user grant-role u r")
        self.headers = {"Authorization": self.call("auth/authenticate", name="u", password="pw")["token"]}
        self.assertEqual(self.search("/", limit=1), (["a/1", "c/1", "c/2"], ["a/1", "c/1"]))
        self.assertIn("permission denied", self.call("browse/members", compare_data=True)["message"])

    def test_deleted_keys_are_listed_until_they_are_compacted(self):
        self.put("gone", "kept")
        revision = self.call("kv/deleterange", key=text("gone"))["header"]["revision"]
        self.assertEqual((self.search("", deleted=True)[0], self.search("e")[0]), (["gone"], ["kept"]))
        self.call("kv/compaction", revision=revision)
        self.assertEqual(self.search("", deleted=True)[0], [])

    def test_du_shows_history(self):
        def usage():
            return {part["name"]: (part["keys"], part.get("history_bytes", 0) // 10_000)
                    for part in json.loads(self.member.ctl("du", "-w", "json").stdout)["parts"]}
        for _ in range(4):
            self.put("hot/key", value="x" * 10_000)
        self.put("cold/key", "deleted/key", value="x" * 20_000)
        self.member.ctl("del", "deleted/key")
        self.assertEqual(usage(), {"hot/": (1, 3), "cold/": (1, 0), "deleted/": (0, 2)})
        self.assertRegex(self.member.ctl("du").stdout, r"VERSIONS +HISTORY +NAME\n +10 kB +1 +4 +30 kB +hot/\n")
        self.member.ctl("compact", "--physical", self.put("last"))
        self.assertEqual(usage(), {"hot/": (1, 0), "cold/": (1, 0), "": (1, 0)})

    def test_top_does_not_list_its_own_calls(self):
        self.enable_auth()
        for _ in range(2):
            slowest = json.loads(self.member.ctl("top", "-w", "json", "--user=root:pw").stdout)["slowest"]
        methods = [call["method"] for call in slowest]
        self.assertNotIn("/browsepb.Browse/Traffic", methods)
        self.assertEqual(methods.count("/etcdserverpb.Auth/Authenticate"), 1)  # the first run's

    def test_top_quits_on_q_and_restores_the_terminal(self):
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        self.addCleanup(os.close, terminal)
        before = termios.tcgetattr(terminal)
        with subprocess.Popen([harness.CTL, f"--endpoints={self.member.client_url}", "top"], stdin=terminal, stdout=terminal,
                              env=harness.clean_environment()) as process:
            try:
                shown = b""
                while b"(total)" not in shown:
                    shown += os.read(screen, 4096)
                os.write(screen, b"xq")
                self.assertEqual(process.wait(harness.COMMAND_SECONDS_MAX), 0)
            finally:
                process.kill()
        self.assertEqual(termios.tcgetattr(terminal), before)

    def test_edit_prefers_visual(self):
        for visual, expected in (("sed -i s/v/visual/", "visual\n"), (" ", "editor\n")):
            self.put("key")
            self.member.ctl("edit", "key", environment={"VISUAL": visual, "EDITOR": "sed -i s/v/editor/"})
            self.assertEqual(self.member.ctl("get", "key", "--print-value-only").stdout, expected)

    def test_the_root_redirects_browsers_to_the_console(self):
        status, headers, _ = self.member.get("/", headers={"Accept": "text/html,application/xhtml+xml,*/*;q=0.8"})
        self.assertEqual((status, headers["Location"]), (307, "/ui/"))
        self.assertEqual(self.member.get("/", headers={"Accept": "*/*"})[0], 404)
        self.assertEqual(self.member.get("/health/report", headers={"Origin": "http://elsewhere.example"})[0], 403)


if __name__ == "__main__":
    harness.main(only_ours="Additional commands")
