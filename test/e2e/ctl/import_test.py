#!/usr/bin/env python3
"""etcdctl import: etcd's own JSON, repeated imports, small request limits and write-only users."""

import json
import unittest

import harness
from harness.faulty_relay import INTERNAL_ERROR, FaultyRelay, shut


def records(pairs):
    return "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in pairs)


def contents(member, *flags):
    return {record["key"]: record["value"] for record in map(json.loads, member.ctl("export", *flags).stdout.splitlines())}


class Import(unittest.TestCase):
    def test_the_json_of_get_is_refused_or_decoded(self):
        with harness.Member() as member:
            pairs = {"app/empty": "", "app/name": "true"}
            member.ctl("import", stdin=records(pairs.items()))
            response = member.ctl("get", "--prefix", "app/", "-w", "json").stdout
            lines = "".join(json.dumps(pair) + "\n" for pair in json.loads(response)["kvs"])
            member.ctl("del", "--prefix", "app/")
            for text in (lines, response):
                self.assertIn("--encoding=base64", member.ctl("import", stdin=text, check=False).stderr)
            self.assertEqual(contents(member), {})
            member.ctl("import", "--encoding=base64", stdin=lines)
            self.assertEqual(contents(member), pairs)

    def test_only_changed_keys_are_written(self):
        with harness.Member() as member:
            pairs = {f"k{number:03}": "v" for number in range(400)}
            member.ctl("import", stdin=records(pairs.items()))
            member.ctl("put", "k000", "changed")
            member.ctl("put", "k200", "v", "--lease=" + member.ctl("lease", "grant", "600").stdout.split()[1])
            self.assertEqual(member.ctl("import", stdin=records(pairs.items())).stdout,
                             "imported 2 keys, 398 were there already\n")
            stored = json.loads(member.ctl("get", "--prefix", "k", "-w", "json").stdout)["kvs"]
            self.assertEqual((sum(pair["version"] > 1 for pair in stored), any("lease" in pair for pair in stored)), (2, False))
            member.ctl("import", stdin=records([("k001", "other"), ("k001", "v")]))  # the last record wins
            self.assertEqual(contents(member), pairs)

    def test_a_write_that_arrives_after_its_retry_changes_nothing(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            member.ctl("put", "k", "earlier")
            deliver = relay.delay_request(b"imported")
            harness.ctl("import", "--command-timeout=30s", endpoint=relay.client_url, stdin=records([("k", "imported")]))
            self.assertEqual(contents(member), {"k": "imported"})
            member.ctl("put", "k", "later")
            deliver()
            self.assertEqual(contents(member), {"k": "later"})

    def test_a_late_write_does_not_bring_back_a_deleted_key(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            for name in "after a written key", "after an unchanged key":
                with self.subTest(name):
                    deliver = relay.delay_request(b"imported")
                    harness.ctl("import", "--command-timeout=30s", "--max-txn-ops=1", endpoint=relay.client_url,
                                stdin=records([("a", "first"), ("k", "imported")]))
                    self.assertEqual(contents(member), {"a": "first", "k": "imported"})
                    member.ctl("del", "k")
                    deliver()
                    self.assertEqual(contents(member), {"a": "first"})

    def assert_not_repeated(self, relay, *flags):
        deliver = relay.delay_request(b"imported")
        done = harness.ctl("import", "--command-timeout=30s", *flags, endpoint=relay.client_url, check=False,
                           stdin=records([("k", "imported")]))
        self.assertEqual(done.returncode, 1)
        self.assertIn("key k got no response and may still be applied", done.stderr)
        return deliver

    def test_an_unanswered_write_to_an_empty_destination_is_not_repeated(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            deliver = self.assert_not_repeated(relay)
            self.assertEqual(contents(member), {})
            deliver()
            self.assertEqual(contents(member), {"k": "imported"})

    def test_a_first_write_that_loses_only_its_response(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            def lose_response(link, stream, payload):
                if b"imported" in payload and link is relay.links[0]:
                    link.responses.hold()
                    relay.on_response_end = lambda answered, _: answered is link and shut(link.client)
            relay.on_request_data = lose_response
            harness.ctl("import", "--command-timeout=30s", endpoint=relay.client_url, stdin=records([("k", "imported")]))
            self.assertEqual(json.loads(member.ctl("get", "k", "-w", "json").stdout)["kvs"][0]["version"], 1)

    def test_a_read_whose_stream_is_reset(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            relay.on_request_data = lambda link, stream, payload: stream == 1 and link.reset_stream(stream, INTERNAL_ERROR)
            harness.ctl("import", "--command-timeout=30s", endpoint=relay.client_url, stdin=records([("k", "imported")]))
            self.assertEqual(contents(member), {"k": "imported"})

    def test_a_key_that_changes_between_the_read_and_the_write(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            values = ["second", "first"]
            relay.on_request_data = lambda link, stream, payload: (
                b"imported" in payload and values and member.ctl("put", "k", values.pop()))
            harness.ctl("import", "--command-timeout=30s", endpoint=relay.client_url, stdin=records([("k", "imported")]))
            self.assertEqual(contents(member), {"k": "imported"})

    def test_small_limits_and_a_user_who_may_only_write(self):
        with harness.Member("--max-request-bytes=262144", "--max-txn-ops=50", "--bcrypt-cost=4") as member:
            pairs = {f"large/{number:02}": "x" * 100_000 for number in range(15)}
            pairs |= {f"small/{number:03}": "x" for number in range(200)}
            member.ctl("import", stdin=records(pairs.items()))
            self.assertEqual(contents(member), pairs)
            for command in ("user add root:p", "user grant-role root root", "user add writer:p", "role add writer",
                            "role grant-permission writer write --from-key a", "user grant-role writer writer", "auth enable"):
                member.ctl(*command.split())
            pairs = {key: value.replace("x", "y") for key, value in pairs.items()}
            member.ctl("--user=writer:p", "import", stdin=records(pairs.items()))
            self.assertEqual(contents(member, "--user=root:p"), pairs)
            self.assertIn("permission denied", member.ctl("--user=writer:p", "import", "--dry-run", check=False,
                                                          stdin=records([("k", "v")])).stderr)
            with FaultyRelay(member) as relay:
                self.assert_not_repeated(relay, "--user=writer:p")


if __name__ == "__main__":
    harness.main(at_a_time=3)
