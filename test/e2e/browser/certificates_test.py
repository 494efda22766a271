#!/usr/bin/python3
"""The console against three members with client certificates and authentication."""

import base64
import json
import os
import tempfile
import unittest
from pathlib import Path

import harness
from harness import wait_until
from harness.auth_client import User, enable
from harness.browser import NARROW, WAIT_SECONDS, Browser
from harness.certificates import Authority

# Keys below odd/, and how the list shows them.
ODD_KEYS = {
    b"plain name": "plain name",
    b"trailing ": r"trailing\x20",
    b" leading": r"\x20leading",
    b"two  spaces": r"two\x20\x20spaces",
    b"line\nfeed\x1b[31m": r"line\x0afeed\x1b[31m",
    "invoice\u202egpj.exe".encode(): r"invoice\u202egpj.exe",
    "arabic\u061c nbsp\u00a0tag\U000e0041".encode(): r"arabic\u061c nbsp\xa0tag\u{e0041}",
    "größe 日本".encode(): "größe 日本",
    b"binary\xff ": r"binary\xff\x20",
    b"<img src=x onerror=alert(1)>": "<img src=x onerror=alert(1)>",
    b"long" + b"x" * 100_000 + b"end ": "long" + "x" * 72 + "…" + "x" * 20 + r"end\x20",
}


class SecureCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.authority = Authority(folder)
        cls.pairs = {name: cls.authority.sign(name or "nameless", name, "IP:127.0.0.1") for name in ("root", "m0", "")}
        flags = [f"--{side}{name}={value}" for side in ("", "peer-") for name, value in (
            ("cert-file", cls.pairs["m0"][0]), ("key-file", cls.pairs["m0"][1]), ("trusted-ca-file", cls.authority.file),
            ("client-cert-auth", "true"))]
        cls.cluster = cls.enterClassContext(harness.Cluster(
            *flags, "--bcrypt-cost=4", f"--backup-url=file://{folder}/backup", harness.STEADY_3S, peer_scheme="https",
            credentials=harness.Credentials(cls.authority.file, cls.pairs["root"])))
        cls.member = cls.cluster.followers()[0]
        enable(cls.member)
        cls.root = User(cls.member)  # by its certificate
        for key in ODD_KEYS:
            cls.root.call("kv/put", key=base64.b64encode(b"odd/" + key).decode())

    def browser(self, common_name):
        browser = self.enterContext(Browser(self.authority, self.pairs[common_name]))
        self.addCleanup(lambda: self.assertEqual(browser.errors(), []))
        return browser

    def test_the_certificate_of_a_user_logs_in(self):
        self.root.add_user("ann")
        browser = self.browser("root")
        browser.open(self.member)
        browser.wait_for("#session", "rootcertificate")
        browser.wait_for("button", "Download snapshot")
        browser.wait_for(".facts", "Restorable")
        browser.screenshot("overview")
        browser.click("Log in")
        browser.log_in("ann", "ann")
        browser.wait_for("#session", "annLog out")
        self.assertNotIn("Download snapshot", browser.all("button"))
        browser.click("Log out")
        browser.click("Continue with the certificate")
        browser.wait_for("#session", "rootcertificate")

    def test_other_certificates_lead_to_the_login_form(self):
        for common_name in ("m0", ""):
            browser = self.browser(common_name)
            browser.open(self.member)
            if common_name:
                browser.wait_for(".login", "names m0, who has no role")
                browser.screenshot("login")
                browser.click("Continue with the certificate")
                for card in ("Store", "Space by folder", "Load on this member"):
                    browser.wait_for(".card", card + "You do not have permission")
                browser.click("History")
                browser.wait_for("main", "You do not have the permission")
                self.assertNotIn("Loading", browser.all("main")[0])
                browser.click("Log in")
            browser.log_in("root", "wrong")
            browser.wait_for(".login", "Wrong user name or password")
            browser.log_in("root", "root")
            browser.wait_for("#session", "rootLog out")

    def test_another_origin_cannot_use_the_certificate(self):
        browser = self.browser("root")
        other = next(member for member in self.cluster.members if member is not self.member)
        browser.driver.get(other.client_url + "/version")  # a page without a content security policy
        put = json.dumps({"key": base64.b64encode(b"forged").decode()})

        def send_put(url):
            return browser.driver.execute_async_script(
                "fetch(arguments[0], {method: 'POST', mode: 'no-cors', credentials: 'include', body: arguments[1]})"
                ".then(() => 'answered', () => 'failed').then(arguments[2])", url, put)

        def is_written():
            return "kvs" in self.root.call("kv/range", **json.loads(put))
        self.assertEqual(send_put(self.member.client_url + "/v3/kv/put"), "answered")
        send_put(self.member.client_url + "/ui/v3/kv/put")
        self.assertFalse(is_written())
        send_put(other.client_url + "/v3/kv/put")
        self.assertTrue(is_written())

    def test_odd_keys_are_visible_and_stay_text(self):
        browser = self.browser("root")
        browser.open(self.member, "keys/")
        browser.click("odd/")
        browser.wait_for(".rows", "trailing")
        self.assertEqual(browser.all(".rows .name"), [ODD_KEYS[key] for key in sorted(ODD_KEYS)])
        self.assertEqual(browser.all("main img"), [])
        browser.click("longxxx")
        browser.wait_for(".whole pre", "x" * 100_000)
        self.assertLess(len(browser.all(".key h1")[0]), 120)
        self.assertFalse(browser.overflows())
        browser.screenshot("keys")

    def test_the_history_shows_all_members_and_a_failed_leader(self):
        browser = self.browser("root")
        leader = self.cluster.leader()
        serving = self.cluster.followers()[0]
        color = f"color{leader.name[1:]}"
        browser.open(serving, "history/300")

        def has_all_lines():
            for member in self.cluster.members:
                User(member).put("load")
                User(member).get("load")
            lines = browser.all(".series", "d")
            return len(lines) == 10 * 3 and all(line.count("L") >= 2 for line in lines)
        wait_until("a line of each member in each chart", has_all_lines, WAIT_SECONDS)
        self.assertNotIn("NaN", "".join(browser.all(".series", "d")))
        self.assertRegex(browser.all(".charts .time")[0], r"^\d\d:\d\d$")
        self.assertEqual(len(set(browser.all(".charts .time", "x"))), 5)  # All charts have the same axis.
        browser.wait_for(".log li", f"{leader.name} is the leader in term")

        leader.kill()
        self.addCleanup(self.cluster.start)
        browser.wait_for(f".legend .{color}", "down")
        browser.wait_for(".log li", f"{leader.name} is unreachable")
        browser.wait_for(".log li", f"{self.cluster.leader().name} is the leader in term")
        browser.screenshot("history-down")
        leader.start()
        wait_until("a gap", lambda: browser.all(f".bar.{color}", "d")[0].count("M") == 2, WAIT_SECONDS)
        self.assertEqual(browser.all(f".bar.color{serving.name[1:]}", "d")[0].count("M"), 1)
        self.assertGreaterEqual(len(browser.all(".mark.election")), 2)
        browser.screenshot("history")

        browser.click("24 h")
        browser.wait_for(".forms [aria-current]", "24 h")
        browser.wait_for(".log li", "started")
        browser.set_size(NARROW)
        wait_until("narrow charts", lambda: int(browser.all(".plot svg", "viewBox")[0].split()[2]) < 500)
        self.assertFalse(browser.overflows())


class MixedCluster(unittest.TestCase):
    def test_a_go_member_is_shown_as_such(self):
        go_etcd = Path(os.environ.get("ETCD_REFERENCE", "build/reference/bin"), "etcd").absolute()
        if not go_etcd.exists():
            self.skipTest("needs Go etcd: make reference")
        with harness.Cluster(programs=[None, None, go_etcd]) as cluster, Browser() as browser:
            browser.open(cluster.members[0], "history/")
            browser.wait_for(".legend .color2", "Go etcd")
            browser.wait_for(".chart", "No member reports a backup")
            self.assertEqual(browser.errors(), [])


if __name__ == "__main__":
    harness.main()
