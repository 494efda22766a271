#!/usr/bin/env python3
"""Clients that take seconds or minutes, against our server and Go etcd. The cases run at the same time."""

import contextlib
import json
import time
import unittest

import harness
from harness import twins

LONG_SECONDS = 330


class Ours(unittest.TestCase):
    PROGRAM = WITH_V2 = harness.SERVER

    def connect(self, member):
        return self.enterContext(contextlib.closing(harness.http_connection(member.client_url, harness.COMMAND_SECONDS_MAX)))

    def test_a_v2_wait_has_no_time_limit(self):
        member = self.enterContext(harness.Member("--enable-v2", program=self.WITH_V2))
        connection = self.connect(member)
        connection.request("GET", "/v2/keys/key?wait=true")
        waiting = connection.getresponse()
        time.sleep(LONG_SECONDS)
        member.get("/v2/keys/key?value=late", "PUT")
        self.assertIn(b'"value":"late"', waiting.read())

    def test_an_idle_connection_stays_open(self):
        connection = self.connect(self.enterContext(harness.Member(program=self.PROGRAM)))
        for pause in (0, LONG_SECONDS):
            time.sleep(pause)
            connection.request("POST", "/v3/kv/put", '{"key":"YQ=="}')
            self.assertIn("header", json.load(connection.getresponse()))

    def test_a_slow_body_is_read_to_its_end(self):
        connection, body = self.connect(self.enterContext(harness.Member(program=self.PROGRAM))), b'{"key":"YQ=="}'

        def slowly():
            for at in range(len(body)):
                time.sleep(LONG_SECONDS / len(body))
                yield body[at:at + 1]
        connection.request("POST", "/v3/kv/put", slowly(), {"Content-Length": str(len(body))})
        self.assertIn("header", json.load(connection.getresponse()))

    def test_a_stop_waits_for_a_request_in_progress(self):
        member, body = self.enterContext(harness.Member(program=self.PROGRAM)), b'{"key":"YQ=="}'

        def late():
            time.sleep(1)  # for the member to read the head
            member.process.terminate()
            time.sleep(4)
            yield body
        connection = self.connect(member)
        connection.request("POST", "/version", late(), {"Content-Length": str(len(body))})
        self.assertEqual(connection.getresponse().status, 405)


class GoEtcd(Ours):
    PROGRAM, WITH_V2 = str(twins.REFERENCE / "etcd"), str(twins.REFERENCE / twins.LAST_WITH_V2)


if __name__ == "__main__":
    harness.main(at_a_time=8)
