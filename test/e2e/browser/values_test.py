#!/usr/bin/python3
"""Large and odd values on a key's page."""

import base64
import json
import random

import harness
from harness.auth_client import User
from harness.browser import NARROW, ConsoleTest

LARGE_BYTES = harness.sized(1_100_000, 10_000_000)
NODES_MAX = 5000


def field(number, content):
    return bytes([number * 8 + 2, len(content)]) + content


class Values(ConsoleTest):
    FLAGS = ("--max-request-bytes=10485760",)

    def open_key(self, key, *versions):
        """Writes the versions, and returns their revisions."""
        answers = [User(self.member).call("kv/put", key=base64.b64encode(key).decode(), value=base64.b64encode(value).decode())
                   for value in versions]
        self.open("key/" + base64.urlsafe_b64encode(key).decode().rstrip("="))
        return [answer["header"]["revision"] for answer in answers]

    def assert_page_is_small(self):
        self.assertLess(self.browser.run("return document.querySelectorAll('*').length"), NODES_MAX)
        self.assertLess(self.browser.run("return document.body.textContent.length"), 500_000)

    def restore(self, key, old, new):
        revision, _ = self.open_key(key, old, new)
        self.browser.click(f"Revision {revision}")
        self.browser.click("Restore")
        self.browser.wait_for(".diff .removed")
        self.browser.wait_for(".diff .added")
        rows = len(self.browser.all(".diff .line"))
        self.browser.click("Show more changes")
        self.assertEqual(len(self.browser.all(".diff .line")), 2 * rows)
        self.assert_page_is_small()
        self.browser.click("Save")
        self.browser.wait_for(".notice", "Saved")
        stored = User(self.member).call("kv/range", key=base64.b64encode(key).decode())["kvs"][0]["value"]
        self.assertTrue(base64.b64decode(stored) == old)

    def test_large_json_is_restored(self):
        self.restore(b"json", json.dumps(list(range(LARGE_BYTES // 9))).encode(), b'{"a": 1}')

    def test_a_large_binary_value_is_restored(self):
        self.restore(b"binary", *(random.Random(seed).randbytes(LARGE_BYTES) for seed in (1, 2)))

    def test_a_value_too_large_for_the_editor_is_shown_in_parts_and_replaced_from_a_file(self):
        self.open_key(b"file", bytes(LARGE_BYTES - 4) + b"\xca\xfe\xf0\x0d")
        self.browser.click("Previous part")
        self.browser.wait_for("pre", "f0 0d")
        self.assert_page_is_small()
        self.browser.click("Edit")
        file = self.browser.home / "value"
        file.write_bytes(b"\xff" * LARGE_BYTES)
        self.browser.find("input", "New value").send_keys(str(file))
        self.browser.wait_for(".diff .added", "ff ff")
        self.browser.click("Save")
        self.browser.wait_for(".notice", "Saved")
        stored = User(self.member).call("kv/range", key=base64.b64encode(b"file").decode())["kvs"][0]["value"]
        self.assertTrue(base64.b64decode(stored) == file.read_bytes())

    def test_a_change_in_one_long_line_and_deep_nesting(self):
        half = LARGE_BYTES // 2
        self.open_key(b"deep", *(b"[" * half + word + b"]" * half for word in (b'"old"', b'"new"')))
        self.browser.click("Changes")
        self.browser.wait_for(".diff .added", "new")
        self.assert_page_is_small()
        self.browser.screenshot("value-long-line")
        self.browser.click("JSON")
        self.browser.wait_for("pre", "[\n  [\n")

    def test_a_kubernetes_event_and_its_hex_rows_on_a_phone(self):
        self.browser.set_size(NARROW)
        event = field(1, field(1, b"web-0.18a2")) + field(3, b"BackOff") + field(4, b"Back-off restarting failed container")
        self.open_key(b"event", b"k8s\0" + field(1, field(1, b"v1") + field(2, b"Event")) + field(2, event))
        self.browser.click("Kubernetes")
        self.browser.wait_for("pre", "reason: BackOff")
        self.browser.screenshot("value-kubernetes")
        self.browser.click("Hex")
        self.browser.wait_for("pre", "6b 38 73 00")
        self.browser.screenshot("value-hex")
        self.assertFalse(self.browser.overflows())
        self.assertEqual(self.browser.run("""
            const pre = document.querySelector('main pre');
            const range = new Range();
            range.selectNodeContents(pre);
            const lines = new Set([...range.getClientRects()].map((box) => Math.round(box.top)));
            return [pre.scrollWidth - pre.clientWidth, lines.size - pre.textContent.split('\\n').length];"""), [0, 0])


if __name__ == "__main__":
    harness.main()
