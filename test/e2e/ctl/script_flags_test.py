#!/usr/bin/env python3
"""put --ttl, -w jsonl and import --prune."""

import json
import re
import shlex
import subprocess
import unittest

import harness
from harness import auth_client, wait_until
from harness.rest_client import Client
from harness.stamps import lines_of
from harness.terminal import run_on_terminal


def records(**values):
    return "".join(json.dumps({"key": "app/" + key, "value": value}) + "\n" for key, value in values.items())


class Case(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(harness.Member("--bcrypt-cost=4"))
        self.ctl = self.member.ctl

    def keys(self):
        return {line["key"]: line["value"] for line in lines_of(self.ctl("get", "", "--prefix", "-w", "jsonl"))}

    def leases(self, *flags):
        return self.ctl("lease", "list", *flags).stdout.split()[3:]

    def background(self, *arguments):
        process = self.enterContext(subprocess.Popen(
            [harness.CTL, f"--endpoints={self.member.client_url}", *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, text=True, env=harness.clean_environment()))
        self.addCleanup(process.kill)
        return process


class TimeToLive(Case):
    def test_the_key_expires(self):
        self.assertEqual(self.ctl("put", "--ttl=2", "key", "v").stdout, "OK\n")
        wait_until("it has expired", lambda: self.keys() == {})

    def test_a_refresh_renews_the_lease_and_so_does_rest(self):
        self.ctl("put", "--ttl=5m", "key", "1")
        first = self.leases()
        self.ctl("put", "--ttl=300", "key", "2")
        Client(self.member).put("/kv/key?ttl=5m", b"3")
        self.assertEqual((self.leases(), len(first)), (first, 1))
        self.assertIn("granted with TTL(300s)", self.ctl("lease", "timetolive", first[0]).stdout)
        self.ctl("put", "--ttl=6m", "key", "4")
        self.ctl("lease", "revoke", first[0])
        self.assertEqual(self.keys(), {"key": "4"})

    def test_the_lease_of_a_client_is_not_taken_over(self):
        lease = self.ctl("lease", "grant", "300").stdout.split()[1]
        self.ctl("put", "key", "1", f"--lease={lease}")
        self.ctl("put", "key", "2", "--ttl=300")
        self.ctl("lease", "revoke", lease)
        self.assertEqual(self.keys(), {"key": "2"})

    def test_a_refused_write_does_not_renew_the_old_value(self):
        def renewals():
            return re.search(rb'grpc_server_started_total\{grpc_method="LeaseKeepAlive".*', self.member.get("/metrics")[2])[0]
        self.ctl("put", "--ttl=5m", "key", "old")
        before = renewals()
        self.assertIn("too large", self.ctl("put", "--ttl=5m", "key", stdin="x" * 1_700_000, check=False).stderr)
        self.assertEqual(renewals(), before)
        self.ctl("put", "--ttl=5m", "key", "new")
        self.assertNotEqual(renewals(), before)

    def test_a_transaction_refuses_the_flags_that_it_would_ignore(self):
        self.ctl("put", "key", "old")
        for line in ("put key new --ttl=5", "del key --dry-run", "get key --at=1m"):
            done = self.ctl("txn", stdin=f"\n{line}\n\n\n", check=False)
            self.assertEqual((done.returncode, self.keys()), (3, {"key": "old"}), line)

    def test_a_refusal_leaves_no_lease(self):
        for flags in (["--ttl=0"], ["--ttl="], ["--ttl=soon"], ["--ttl=5", "--lease=1"], ["--ttl=5", "--ignore-lease"]):
            done = self.ctl("put", "key", "v", *flags, check=False)
            self.assertEqual((done.returncode, done.stderr[:12]), (128, "Error: --ttl"), flags)
        root = auth_client.enable(self.member)
        root.call("auth/role/add", name="writer")
        root.grant("writer", "WRITE", "mine")
        root.add_user("ann", "writer")
        self.assertIn("permission denied", self.ctl("put", "key", "v", "--ttl=5m", "--user=ann:ann", check=False).stderr)
        self.assertEqual(self.leases("--user=root:root"), [])
        self.assertEqual(self.ctl("put", "mine", "v", "--ttl=5m", "--user=ann:ann").stderr, "")


class JsonLines(Case):
    def test_get_prints_what_export_does(self):
        self.ctl("import", stdin=records(a="two\nlines \x1b", b="") + '{"key":"app/c","value_base64":"/w=="}\n')
        self.ctl("put", "app/d", "v", "--ttl=5m")
        printed = self.ctl("get", "app/", "--prefix", "-w", "jsonl").stdout
        self.assertEqual((printed, printed.count("\n")), (self.ctl("export", "app/").stdout, 4))
        names = self.ctl("get", "app/a", "--keys-only", "-w", "jsonl").stdout
        self.assertEqual(names, '{"key":"app/a"}\n')
        self.assertNotEqual(self.ctl("import", stdin=names, check=False).returncode, 0)

    def test_watch_prints_a_line_for_each_event(self):
        self.ctl("put", "key", "1")
        self.ctl("put", "key", "2")
        self.ctl("del", "key")
        watch = self.background("watch", "key", "--rev=2", "--prev-kv", "-w", "jsonl")
        self.assertEqual([json.loads(watch.stdout.readline()) for _ in range(3)], [
            {"key": "key", "value": "1", "revision": 2}, {"key": "key", "value": "2", "previous": "1", "revision": 3},
            {"key": "key", "deleted": True, "previous": "2", "revision": 4}])


class Prune(Case):
    PRUNE = ("import", "--prefix=app/", "--prune")

    def setUp(self):
        super().setUp()
        self.ctl("import", stdin=records(same="1", changed="1", stale="1") + '{"key":"apple","value":"1"}\n')
        self.before, self.file = self.keys(), records(new="2", changed="0", same="1") + records(changed="2")

    def test_the_prefix_becomes_the_file_and_the_printed_command_undoes_it(self):
        shown = lines_of(self.ctl(*self.PRUNE, "--dry-run", "-w", "json", stdin=self.file))
        self.assertEqual(([line["key"] for line in shown], self.keys()), (["app/changed", "app/new", "app/stale"], self.before))
        path = self.member.root / "app.jsonl"
        path.write_text(self.file + '{"key":"other","value":"1"}\n')
        done = run_on_terminal(harness.SERVER, "ctl", f"--endpoints={self.member.client_url}", *self.PRUNE,
                               "--max-txn-ops=1", path)
        self.assertIn("imported 2 keys and deleted 1, 1 unchanged\nTo take that back: etcd ctl undo 3-5 --", done.stdout)
        self.assertEqual(self.keys(), {"app/changed": "2", "app/new": "2", "app/same": "1", "apple": "1"})
        self.assertEqual(self.ctl(*self.PRUNE, path).stdout, "imported 0 keys and deleted 0, 3 unchanged\n")
        run_on_terminal(harness.SERVER, *shlex.split(done.stdout.split("back: etcd ")[1]))
        self.assertEqual(self.keys(), self.before)

    def test_a_doubtful_input_changes_nothing(self):
        for flags, text, error in ((self.PRUNE, self.file + '{"key":"app/cut', "line 5: .*; nothing was changed"),
                                   (self.PRUNE, "", "has no key that starts with"),
                                   (self.PRUNE, '{"key":"/app/a","value":"1"}\n', "has no key that starts with"),
                                   (("import", "--prune"), self.file, "--prune needs --prefix")):
            done = self.ctl(*flags, stdin=text, check=False)
            self.assertRegex(done.stderr, error)
            self.assertEqual((done.returncode != 0, self.keys()), (True, self.before))

    def test_keys_with_a_lease_stay(self):
        self.ctl("put", "app/lock", "held", "--ttl=5m")
        self.assertIn("skipped app/lock: it had or has a lease", self.ctl(*self.PRUNE, stdin=self.file).stderr)
        self.assertIn("app/lock", self.keys())
        self.ctl(*self.PRUNE, "--leased", stdin=self.file)
        self.assertNotIn("app/lock", self.keys())

    def test_leased_takes_the_lease_from_an_equal_value(self):
        self.ctl("put", "app/same", "1", "--ttl=5m")
        self.ctl(*self.PRUNE, "--leased", stdin=self.file)
        self.ctl("lease", "revoke", *self.leases())
        self.assertIn("app/same", self.keys())

    def test_restore_takes_a_later_lease_from_an_equal_value(self):
        self.ctl("put", "app/same", "1", "--ttl=5m")
        self.ctl("put", "app/same", "1", "--ttl=6m")
        self.ctl("restore", "--revision=3", "--prefix=app/", "--leased")
        self.assertNotIn("lease", self.ctl("get", "app/same", "-w", "jsonl").stdout)

    def test_writes_that_race_with_it_stay(self):
        importing = self.background(*self.PRUNE)
        importing.stdin.write("\n" * 3_000_000)  # Once the pipe has taken this, the command is reading its input.
        importing.stdin.flush()
        self.ctl("put", "app/stale", "raced")
        self.ctl("put", "app/created", "raced")
        self.ctl("del", "app/changed")
        _, error = importing.communicate(self.file)
        self.assertEqual(importing.returncode, 1)
        self.assertIn("a client has changed 2 keys meanwhile", error)
        self.assertEqual(self.keys(),
                         {"app/created": "raced", "app/new": "2", "app/same": "1", "app/stale": "raced", "apple": "1"})

    def test_a_snapshot_and_many_pages(self):
        many = {f"{number:05}": str(number) for number in range(5000)}
        self.ctl(*self.PRUNE, stdin=records(**many))
        snapshot = self.member.root / "saved.db"
        self.ctl("snapshot", "save", snapshot)
        self.ctl(*self.PRUNE, stdin=self.file)
        self.assertEqual(len(self.keys()), 4)
        self.ctl(*self.PRUNE, snapshot)
        self.assertEqual(self.keys(), {"apple": "1"} | {"app/" + key: value for key, value in many.items()})


if __name__ == "__main__":
    harness.main(only_ours="Additional gRPC services")
