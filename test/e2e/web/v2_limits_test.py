#!/usr/bin/env python3
"""The v2 API takes what etcd 3.5 takes: large values, many keys, long paths and patient waits. interop_limits.py has the waits
that last minutes."""

import concurrent.futures
import contextlib
import json
import unittest

import harness

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
MB = 1_000_000


class V2Limits(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(harness.Member("--enable-v2", program=harness.server_with_v2()))

    def put(self, path, value):
        status, _, body = self.member.get(f"/v2/keys/{path}", "PUT", f"value={value}", FORM)
        self.assertIn(status, (200, 201), body[:200])

    def value(self, path):
        return json.loads(self.member.get(f"/v2/keys/{path}")[2])["node"]["value"]

    def wait(self, query):
        """The response of a wait that the member has registered."""
        connection = harness.http_connection(self.member.client_url, harness.COMMAND_SECONDS_MAX)
        self.enterContext(contextlib.closing(connection)).request("GET", f"/v2/keys/{query}")
        return connection.getresponse()

    def test_large_values_survive_a_restart(self):
        sizes = {"a": 3 * MB, "b": 9 * MB, "c": 6 * MB}
        for key, size in sizes.items():
            self.put(f"{key}?noValueOnSuccess=true", key * size)
        self.member.restart()
        self.put("last", "1")
        for key, size in sizes.items():
            self.assertTrue(self.value(key) == key * size, key)

    @harness.only_ours("An HTTP/1.1 request line")
    def test_long_and_deep_paths(self):
        for path in ("k" * 30_000, "/".join("d" * 200)):
            self.put(path, "1")
            self.assertEqual(self.value(path), "1")

    @harness.only_ours("An HTTP/1.1 request line")
    def test_a_swap_compares_a_long_value_behind_many_parameters(self):
        self.put("key", "a" * 200_000)
        query = "key?" + "x=1&" * 300 + "prevValue="
        self.assertEqual(self.member.get(f"/v2/keys/{query}b", "PUT", "value=wrong", FORM)[0], 412)
        self.put(query + "a" * 200_000, "new")
        self.assertEqual(self.value("key"), "new")

    def test_a_ttl_of_centuries(self):
        ttl = 150 * 365 * 24 * 3600
        node = json.loads(self.member.get("/v2/keys/key", "PUT", f"ttl={ttl}", FORM)[2])["node"]
        self.assertGreater(node["ttl"], ttl - 3600)

    def test_a_wait_outlasts_the_history(self):
        waiting = self.wait("key?wait=true")
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda i: self.put("other", i), range(1010)))
        self.put("key", "at last")
        self.assertIn(b'"value":"at last"', waiting.read())

    def test_a_stream_waits_for_its_reader(self):
        stream = self.wait("key?wait=true&stream=true")
        letters = "abcdefghij"
        for letter in letters:
            self.put("key?noValueOnSuccess=true", letter * MB)
        self.assertEqual([json.loads(stream.readline())["node"]["value"][0] for _ in letters], list(letters))
        history = json.loads(self.member.get("/v2/keys/key")[2])["node"]["modifiedIndex"] - len(letters) + 1
        self.assertEqual(json.load(self.wait(f"key?wait=true&waitIndex={history}"))["node"]["value"][0], "a")


if __name__ == "__main__":
    harness.main(at_a_time=2)
