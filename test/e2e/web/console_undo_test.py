#!/usr/bin/env python3
"""The routes below /ui/undo/. The rules of an undo are in ctl/undo_test.py, and its pages in browser/undo_test.py."""

import concurrent.futures
import json
import re
import signal
import unittest
import urllib.parse
from pathlib import Path

import harness
from harness import auth_client, wait_until
from harness.key_store import KeyStore, delete_of, plain, put_of
from harness.memory_limit import LIMIT

CONSOLE = {"X-Etcd-Console": "1"}
APP = {f"/app/{number:03}": f"value {number}" for number in range(301)}


def sample(keys):
    return keys["count"], [plain(name) for name in keys["names"]]


class UndoRoutes(unittest.TestCase):
    def start(self, *flags):
        self.member = self.enterContext(harness.Member("--bcrypt-cost=4", *flags))
        self.store = KeyStore(self.member)

    def begin(self, route, user=None, **query):
        """The connection and the response, of which only the head has been read."""
        connection = harness.http_connection(self.member.client_url, 300)
        self.addCleanup(connection.close)
        connection.request("POST" if route == "apply" else "GET", f"/ui/undo/{route}?{urllib.parse.urlencode(query)}",
                           headers=CONSOLE | (user.headers() if user else {}))
        return connection, connection.getresponse()

    def lines(self, route, user=None, **query):
        _, response = self.begin(route, user, **query)
        body = response.read()
        self.assertEqual(response.status, 200, body)
        return [json.loads(line) for line in body.splitlines()]

    def report(self, route, user=None, **query):
        return self.lines(route, user, **query)[-1]

    def deletions(self, user=None, **query):
        return [(one["revision"], *sample(one["keys"])) for one in self.report("deletions", user, **query)["deletions"]]

    def start_slow_undo(self):
        """The revision of a deletion whose undo a write rate stretches over minutes."""
        self.start()
        self.store.put_all({f"/slow/{number:04}": "v" * 100 for number in range(5000)})
        revision = self.store.delete_prefix("/slow/")
        self.member.ctl("quota", "set", "/slow/", "--write-rate=2000")
        return revision

    def test_the_preview_writes_nothing_and_the_undo_spares_later_writes(self):
        self.start()
        self.store.put_all(APP)
        mistake = self.store.delete_prefix("/app/")
        latest = self.store.put("/app/000", "new")
        plan = self.report("preview", revision=mistake)
        self.assertEqual(sample(plan["create"]), (300, list(APP)[1:6]))
        self.assertEqual(sample(plan["written_since"]), (1, ["/app/000"]))
        self.assertEqual(self.store.revision(), latest)
        done = self.report("apply", revision=mistake)
        self.assertEqual((done["restored"], done["written_since"]["count"], done.get("error")), (300, 1, None))
        self.assertEqual(self.store.values(), APP | {"/app/000": "new"})
        again = self.report("apply", revision=mistake)
        self.assertEqual((again["restored"], again["unchanged"]), (0, 300))

    def test_a_transaction_is_undone_as_a_whole(self):
        self.start()
        self.store.put_all({"/a/old": "1", "/b/changed": "2"})
        mistake = self.store.txn(delete_of("/a/old"), put_of("/b/changed", "3"), put_of("/c/new", "1"))
        plan = self.report("preview", revision=mistake)
        self.assertEqual([sample(plan[name])[1] for name in ("create", "change", "delete")],
                         [["/a/old"], ["/b/changed"], ["/c/new"]])
        self.assertEqual(self.report("apply", revision=mistake)["removed"], 1)
        self.assertEqual(self.store.values(), {"/a/old": "1", "/b/changed": "2"})

    def test_a_key_loses_its_lease_only_on_request(self):
        self.start()
        live, ended = self.store.grant(), self.store.grant()
        self.store.txn(put_of("/l/live", "1", live), put_of("/l/ended", "2", ended))
        mistake = self.store.delete_prefix("/l/")
        self.store.revoke(ended)
        self.assertEqual(sample(self.report("apply", revision=mistake)["lease_ended"]), (1, ["/l/ended"]))
        self.assertEqual(self.store.pairs(), {"/l/live": ("1", live)})
        self.report("apply", revision=mistake, leased=1)
        self.assertEqual(self.store.pairs(), {"/l/live": ("1", live), "/l/ended": ("2", 0)})

    def test_the_list_has_the_deletions_of_a_folder_and_can_be_polled(self):
        self.start()
        long_key = "/app/" + "x" * 5000
        self.store.put_all(APP | {"/other": "v", long_key: "v"} | {f"/many/{number}": "v" for number in range(25)})
        one, unnamed = self.store.delete("/app/000"), self.store.delete(long_key)
        rest = self.store.delete_prefix("/app/")
        latest = self.store.delete("/other")
        self.assertEqual(self.deletions(prefix="/app/"),
                         [(rest, 300, list(APP)[1:6]), (unnamed, 1, []), (one, 1, ["/app/000"])])
        polled = self.report("deletions", prefix="/app/", after=rest)
        self.assertEqual((polled["deletions"], polled["revision"], polled["continue_before"]), ([], latest, 0))
        many = [self.store.delete(f"/many/{number}") for number in range(25)]
        self.assertEqual(self.report("deletions", after=latest)["continue_before"], many[5])
        self.assertEqual([row[0] for row in self.deletions(after=latest, before=many[5])], many[4::-1])
        self.store.compact(rest)
        compacted = self.report("deletions", prefix="/app/")
        self.assertEqual((compacted["deletions"], compacted["compacted"]), ([], rest))
        for route in ("preview", "apply"):
            self.assertIn("has been compacted", self.report(route, revision=rest)["error"])

    def test_a_search_selects_whole_revisions_by_a_key_or_by_the_author(self):
        self.start()
        self.store.put_all(APP | {"/lock": "v"})
        mistake = self.store.delete_prefix("/app/")
        root = auth_client.enable(self.member)
        routine = KeyStore(self.member, root).delete("/lock")
        self.assertEqual(self.deletions(root, search="APP/300"), [(mistake, 301, [*list(APP)[:4], "/app/300"])])
        self.assertEqual(self.deletions(root, search="root"), [(routine, 1, ["/lock"])])
        self.assertEqual(self.deletions(root, search="nothing"), [])

    def test_all_that_is_admitted_at_once_fits_in_a_small_memory_limit(self):
        self.start(f"--memory-limit-bytes={LIMIT}", "--max-txn-ops=5000")
        keys = 150_000
        self.store.put_all({f"/many/{number:06}": "v" for number in range(keys)}, per_txn=5000)
        mistake = self.store.delete_prefix("/many/")
        self.member.restart()
        with concurrent.futures.ThreadPoolExecutor(10) as pool:
            lists = [pool.submit(self.deletions) for _ in range(8)]
            previews = [pool.submit(self.report, "preview", revision=mistake) for _ in range(2)]
        self.assertEqual([one.result()[0][1] for one in lists], [keys] * 8)
        self.assertEqual([one.result()["create"]["count"] for one in previews], [keys] * 2)
        peak_kib = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{self.member.process.pid}/status").read_text())[1])
        self.assertLess(peak_kib << 10, LIMIT)

    def test_abandoned_searches_keep_no_places(self):
        self.start("--max-txn-ops=5000")
        self.store.put_all({f"/many/{number:06}": "v" for number in range(50_000)}, per_txn=5000)
        self.store.delete_prefix("/many/")
        _, awaited = self.begin("deletions", search="absent")
        for _ in range(12):
            connection, response = self.begin("deletions", search="absent")
            self.assertEqual(response.status, 200)
            response.close()
            connection.close()
        self.assertEqual(json.loads(awaited.read().splitlines()[-1])["deletions"], [])

    def test_odd_requests_are_refused(self):
        self.start()
        for method, path, headers, status in [
                ("POST", "apply?revision=2", {}, 403), ("GET", "apply?revision=2", CONSOLE, 405),
                ("GET", "other", CONSOLE, 404), ("POST", "apply", CONSOLE, 400), ("POST", "apply?revision=-3", CONSOLE, 400),
                ("GET", "preview?revision=" + "9" * 30, CONSOLE, 400), ("GET", "deletions?prefix=%zz", CONSOLE, 400)]:
            self.assertEqual(self.member.get("/ui/undo/" + path, method, headers=headers)[0], status, path)
        self.assertIn("future revision", self.report("apply", revision=2**63 - 1)["error"])
        self.assertEqual(self.deletions(after=2**63 - 1), [])

    def test_a_user_sees_and_restores_only_permitted_keys(self):
        self.start()
        self.store.put_all({"/p/hidden": "1", "/p/read": "2", "/p/write": "3"})
        mistake = self.store.delete_prefix("/p/")
        root = auth_client.enable(self.member)
        root.call("auth/role/add", name="some")
        root.grant("some", "READ", "/p/read")
        root.grant("some", "READWRITE", "/p/w", "/p/x")
        root.add_user("some", "some")
        user = auth_client.User(self.member, "some", "some")
        self.assertEqual(self.deletions(user, prefix="/p/"), [(mistake, 2, ["/p/read", "/p/write"])])
        self.assertEqual(self.deletions(user, prefix="/p/", search="write"), self.deletions(user, prefix="/p/"))
        self.assertEqual(self.begin("deletions", user, prefix="/p/h")[1].status, 403)
        self.assertTrue(self.report("deletions", user, prefix="/p/w")["covers_all"])
        plan = self.report("preview", user, revision=mistake)
        self.assertEqual((sample(plan["create"]), plan["covers_all"]), ((1, ["/p/write"]), False))
        done = self.report("apply", user, revision=mistake)
        self.assertEqual([sample(plan["denied"]), sample(done["denied"])], [(1, ["/p/read"])] * 2)
        self.assertEqual(KeyStore(self.member, root).values(), {"/p/write": "3"})

    def test_a_search_names_its_key_in_a_later_range_of_the_user(self):
        self.start()
        self.store.put_all({**{f"/p/a/{number}": "v" for number in range(7)}, "/p/b/needle": "v", "/p/a/z": "v"})
        self.store.delete_prefix("/p/")
        self.store.put_all({"/p/a/z": "v"})
        self.store.delete_prefix("/p/a/z")
        root = auth_client.enable(self.member)
        root.call("auth/role/add", name="some")
        root.grant("some", "READ", "/p/a/", "/p/a0")
        root.grant("some", "READ", "/p/b/", "/p/b0")
        root.add_user("some", "some")
        ((_, count, names),) = self.deletions(auth_client.User(self.member, "some", "some"), search="needle")
        self.assertEqual((count, names[-1]), (9, "/p/b/needle"))

    def test_a_failure_reports_what_is_done(self):
        self.start()
        self.store.put_all(APP)
        mistake = self.store.delete_prefix("/app/")
        self.member.ctl("quota", "set", "/app/", "--keys=200")
        failed = self.report("apply", revision=mistake)
        self.assertIn("quota exceeded", failed["error"])
        self.assertEqual(failed["restored"], len(self.store.values("/app/")))
        self.assertGreater(failed["restored"], 0)

    def test_undos_are_bounded_and_end_with_their_clients(self):
        revision = self.start_slow_undo()
        running = [self.begin("apply", revision=revision) for _ in range(2)]
        self.assertEqual([response.status for _, response in running], [200, 200])
        self.assertEqual(self.begin("preview", revision=revision)[1].status, 429)
        self.assertEqual(len(self.deletions()), 1)
        for connection, _ in running:
            connection.close()

        def are_both_places_free():
            attempts = [self.begin("apply", revision=revision) for _ in range(2)]
            for connection, _ in attempts:
                connection.close()
            return [response.status for _, response in attempts] == [200, 200]
        wait_until("the undos to end", are_both_places_free)
        self.assertLess(len(self.store.values("/slow/")), 5000)

    def test_a_stop_of_the_member_ends_the_undo(self):
        revision = self.start_slow_undo()
        _, response = self.begin("apply", revision=revision)
        while json.loads(response.readline())["keys"] == 0:
            pass
        self.assertEqual(self.member.stop(), -signal.SIGTERM)
        stopped = json.loads(response.read().splitlines()[-1])
        self.assertEqual(stopped["error"], "etcdserver: server stopped")
        self.member.start()
        self.assertEqual(len(self.store.values("/slow/")), stopped["restored"])

    def test_many_keys_and_large_values(self):
        self.start("--max-txn-ops=100")
        values = {f"/big/{number:06}": "v" for number in range(harness.sized(3000, 100_000))}
        self.store.put_all(values, per_txn=100)
        # The reads have grown to many keys when they reach these.
        large = {f"/big/large{number}": str(number % 10) * 1_000_000 for number in range(20)}
        self.store.put_all(large, per_txn=1)
        done = self.report("apply", revision=self.store.delete_prefix("/big/"))
        self.assertEqual((done["restored"], done.get("error")), (len(values) + len(large), None))
        self.assertTrue(self.store.values() == values | large)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="REST API and console")
