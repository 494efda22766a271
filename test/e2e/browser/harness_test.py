#!/usr/bin/python3
"""The other tests of this folder can fail: the harness sees errors of scripts, and its faults reach the page."""

import harness
from harness.browser import NARROW, ConsoleTest

ADD_SCRIPT = "document.head.append(Object.assign(document.createElement('script'), { text: arguments[0] }))"
START_PUT = """
const body = JSON.stringify({ key: btoa(arguments[0]) });
document.title = 'waiting';
fetch('/v3/kv/put', { method: 'POST', body }).then((answer) => answer.status, () => 'network error')
  .then((result) => { document.title = result; });
"""


class Harness(ConsoleTest):
    def setUp(self):
        super().setUp()
        self.browser.driver.get(self.proxy.client_url + "/version")  # a page without a content security policy

    def version_of(self, key):
        return self.member.ctl("get", key, "-w", "fields").stdout.partition('"Version" : ')[2][:1]

    def test_errors_of_scripts_are_seen(self):
        for fault in ("throw new Error('planted')", "Promise.reject(new Error('planted'))"):
            self.browser.run(ADD_SCRIPT, fault)
            self.browser.wait_until(fault, lambda: "planted" in str(self.browser.take_errors()))

    def test_a_violation_of_the_policy_is_seen(self):
        self.open()
        self.browser.run("document.body.setAttribute('style', 'color: red')")
        self.browser.wait_until("the violation", lambda: "style-src" in str(self.browser.take_errors()))

    def test_failed_requests(self):
        for key, result, version in (("fail", "503", ""), ("drop", "network error", ""), ("lose_answer", "network error", "1")):
            with self.subTest(key), getattr(self.proxy, key)("kv/put", times=1):
                self.browser.run(START_PUT, key)
                self.browser.wait_for("title", result)
                self.assertEqual(self.version_of(key), version)

    def test_held_requests(self):
        for key, version in (("hang", ""), ("hold_answer", "1")):
            with getattr(self.proxy, key)("kv/put") as fault:
                self.browser.run(START_PUT, key)
                fault.wait()
                harness.wait_until("the write", lambda: self.version_of(key) == version)
                self.assertEqual(self.browser.all("title"), ["waiting"])
            self.browser.wait_for("title", "200")
            self.assertEqual(self.version_of(key), "1")

    def test_downloads_and_looks(self):
        self.browser.run("Object.assign(document.createElement('a'), {href: '/version', download: 'version.json'}).click()")
        self.assertIn("etcdserver", self.browser.downloaded("version*").read_text())
        self.browser.set_size(NARROW)
        self.browser.set_color_scheme("dark")
        self.browser.set_color_scheme("light")


if __name__ == "__main__":
    harness.main()
