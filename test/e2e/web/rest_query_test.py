#!/usr/bin/env python3
"""The REST API's query parameters, long folders and the leases of ?ttl=."""

import json
import re
import unittest

import harness
from harness.rest_client import Client


class RestQuery(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = cls.enterClassContext(harness.Member())

    def setUp(self):
        self.client = Client(self.member)
        self.addCleanup(self.client.connection.close)
        self.client.request("DELETE", "/kv/?prefix=true")
        for key in ("user/1", "user/10"):
            self.client.put("/kv/" + key, "v")

    def keys(self):
        return self.client.get("/kv/?prefix&text")[2].decode().split()

    def test_false_means_false(self):
        self.assertEqual(self.client.get("/kv/user/1?prefix=false&watch=False&keys=0&key=false&text=false&limit=0")[2], b"v")
        self.assertIn("value", self.client.json("/kv/user/?prefix=1&keys=false&text=false", Accept="text/plain")["entries"][0])
        self.assertEqual(self.client.request("DELETE", "/kv/?prefix=false")[0], 400)
        self.assertEqual(self.client.request("DELETE", "/kv/user/?prefix=0")[0], 404)
        self.assertEqual(json.loads(self.client.request("DELETE", "/kv/user/1?prefix=false")[2])["deleted"], 1)
        self.assertEqual(self.keys(), ["user/10"])

    def test_a_malformed_query_changes_nothing(self):
        for query in ("prefix=no", "prefix=", "prefix=null", "prefix&prefix=false", "prefix=%zz", "prefix;x", "Prefix", "=1"):
            with self.subTest(query):
                self.assertEqual(self.client.request("DELETE", "/kv/user/1?" + query)[0], 400)
        for query in ("ttl=5%", "ttl=5s;x", "ttl=5s&ttl=1h", "&" * 300 + "tll=5s"):
            with self.subTest(query):
                self.assertEqual(self.client.put("/kv/new?" + query, "x")[0], 400)
        for path in ("user/1?limit=3", "user/1?keys", "user/1?after=a", "user/1?key&prefix", "user/?watch&limit=1"):
            with self.subTest(path):
                self.assertEqual(self.client.get("/kv/" + path)[0], 400)
        self.assertEqual(self.keys(), ["user/1", "user/10"])

    def test_a_long_folder_is_listed_completely(self):
        names = [f"many/{number:04}" for number in range(1100)]
        self.member.ctl("import", stdin="".join(json.dumps({"key": name, "value": ""}) + "\n" for name in names))
        self.assertEqual(self.client.get("/kv/many/?text")[2].decode().split(), names)
        listed, path = [], "/kv/many/?text&limit=500"
        while path:
            _, headers, body = self.client.get(path)
            listed += body.decode().split()
            path = headers["Link"] and re.fullmatch('<(.*)>; rel="next"', headers["Link"])[1]
        self.assertEqual(listed, names)

    def test_lease_ids_do_not_repeat(self):
        def put():
            self.assertEqual(self.client.put("/kv/session?ttl=100", "x" * 300_000)[0], 200)
            return self.client.get("/kv/session")[1]["X-Etcd-Lease"]
        first = put()
        self.assertEqual(put(), first)
        self.member.ctl("lease", "revoke", first)
        taken = self.member.get("/v3/lease/grant", "POST", json.dumps({"ID": int(first, 16), "TTL": 86400}))
        self.assertEqual(taken[0], 200)
        second = put()
        self.assertNotEqual(second, first)
        self.assertIn("TTL(100s)", self.member.ctl("lease", "timetolive", second).stdout)
        self.member.ctl("put", "session", "x", f"--lease={first}")  # a lease that a client manages is not adopted
        self.assertNotEqual(put(), first)

    def test_generators_can_use_the_openapi_document(self):
        operations = self.client.json("/openapi.json")["paths"]["/kv/{key}"]
        self.assertEqual(list(operations["put"]["requestBody"]["content"]), ["application/octet-stream"])


if __name__ == "__main__":
    harness.main(only_ours="REST API and console")
