#!/usr/bin/env python3
"""`etcdctl undo`, `restore` from the history, and what `del` says about them. interop_undo.py runs AnyServer on Go etcd."""

import json
import re
import shlex
import signal
import subprocess
import threading
import unittest

import harness
from harness import auth_client
from harness.faulty_relay import INTERNAL_ERROR, FaultyRelay
from harness.key_store import KeyStore, delete_of, put_of
from harness.raw_grpc import field
from harness.terminal import Terminal, run_on_terminal

APP = {f"/app/{number:03}": f"secret {number}" for number in range(300)}


def watch_from(revision):
    """Bytes of the request for such a watch."""
    return field(2, b"\0") + field(3, revision)


class UndoCase(unittest.TestCase):
    program = None

    def start(self, *flags):
        self.member = self.enterContext(harness.Member(*flags, program=self.program))
        self.store = KeyStore(self.member)

    def undo(self, *arguments, at=None, code=0):
        done = harness.ctl("undo", *map(str, arguments), endpoint=(at or self.member).client_url, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def listed(self, *arguments):
        """The rows without their time and author."""
        rows = [re.split("  +", line) for line in self.undo(*arguments).stdout.splitlines()[1:]]
        return [" ".join(row[:1] + row[3:]) for row in rows]

    def before_request(self, marker, action):
        """A relay that calls `action` once, just before it passes on a request that contains `marker`."""
        relay, pending = self.enterContext(FaultyRelay(self.member)), [action]
        relay.on_request_data = lambda link, stream, payload: marker in payload and pending and pending.pop()()
        self.addCleanup(lambda: self.assertEqual(pending, []))
        return relay


class AnyServer(UndoCase):
    def test_a_deleted_prefix_comes_back_and_later_writes_stay(self):
        self.start()
        self.store.put_all({**APP, "/app/status": "old", "/app/gone": "old"})
        mistake = self.store.delete_prefix("/app/")
        later = {"/app/status": "new", "/app/created": "new"}
        self.store.put_all({**later, "/app/gone": "new"})
        before = self.store.delete("/app/gone")

        preview = self.undo(mistake, "--dry-run").stdout
        self.assertEqual([line for line in preview.splitlines() if line.startswith("+")], [f"+ {key}" for key in APP])
        self.assertTrue(preview.endswith("Would restore 300 keys. Would skip 2 that were written since.\n"), preview)
        self.assertNotIn("secret", preview)
        self.assertIn("+ /app/007\n    + secret 7\n", self.undo(mistake, "--dry-run", "--values").stdout)
        self.assertEqual(self.store.revision(), before)

        done = self.undo(mistake)
        self.assertEqual((done.stdout, done.stderr), ("skipped /app/gone: it was written since\n"
                                                      "skipped /app/status: it was written since\n"
                                                      "Restored 300 keys. Skipped 2 that were written since.\n", ""))
        self.assertEqual(self.store.values(), APP | later)

        after = self.store.delete("/app/000")  # on purpose
        self.assertIn("Nothing to change. 299 keys are as before already. Skipped 3", self.undo(mistake).stdout)
        self.assertEqual(self.store.revision(), after)

    def test_a_transaction_is_reverted_by_one_transaction(self):
        self.start()
        self.store.put_all({"changed": "old", "deleted": "old", "other": "old"})
        mistake = self.store.txn(put_of("changed", "new"), delete_of("deleted"), put_of("created", "new"))
        self.assertEqual(self.undo(mistake, "--dry-run").stdout.splitlines()[:3], ["- created", "~ changed", "+ deleted"])
        self.assertEqual(json.loads(self.undo(mistake, "-w", "json").stdout),
                         {"restored": 2, "removed": 1, "unchanged": 0, "skipped": 0})
        self.assertEqual(self.store.values(), {"changed": "old", "deleted": "old", "other": "old"})
        self.assertEqual(self.store.revision(), mistake + 1)
        self.undo(mistake + 1)
        self.assertEqual(self.store.values(), {"changed": "new", "created": "new", "other": "old"})

    def test_a_range_of_revisions_is_narrowed_by_prefix_and_to_deleted_keys(self):
        self.start()
        first = self.store.put_all({"/a/1": "old", "/a/2": "old", "/b/1": "old"}) + 1
        self.store.put("/a/1", "marked")
        self.store.delete("/a/1")
        self.store.put("/a/2", "new")
        self.store.put("/a/brief")
        self.store.delete("/a/brief")
        revisions = f"{first}-{self.store.delete('/b/1')}"
        self.assertEqual(self.undo(revisions, "--prefix=/a/", "--deleted").stdout, "Restored 2 keys.\n")
        self.assertEqual(self.store.values(), {"/a/1": "marked", "/a/2": "new", "/a/brief": "v"})
        self.assertEqual(self.undo(revisions, "--prefix=/c/").stdout, "No key to undo.\n")
        self.undo(revisions, self.store.revision())
        self.assertEqual(self.store.values(), {"/a/1": "old", "/a/2": "old", "/b/1": "old"})

    def test_the_list(self):
        self.start()
        self.assertEqual(self.undo().stdout, "No such change was found.\n")
        self.store.put_all({"/app/a": "secret", "/app/b": "secret", "/jobs/17": "1"})
        self.store.put("/jobs/17", "2")
        self.store.delete_prefix("/app/")
        self.store.txn(put_of("/x/\x1b[2J1", "v"), put_of("/x/\x1b[2J2", "v"), delete_of("/jobs/17"))
        self.assertRegex(self.undo().stdout, "^REVISION +TIME +AUTHOR +CHANGE +KEYS\n")
        self.assertEqual(self.listed("--before=5"),
                         ["4 deleted 2 keys /app/...", "3 changed 1 key /jobs/17", "2 created 3 keys /..."])
        self.assertEqual(self.listed("--limit=1"), ["5 deleted 1 key, created 2 keys /..."])
        self.assertEqual(self.listed("--prefix=/x/"), ["5 created 2 keys /x/\\x1b[2J..."])
        self.assertLessEqual({"revision": 4, "deleted": 2, "changed": 0, "created": 0, "prefix": "/app/"}.items(),
                             json.loads(self.undo("--prefix=/app/", "--deleted", "-w", "json").stdout).items())
        for _ in range(30):
            last = self.store.put("/busy")
        self.assertEqual([int(row.split()[0]) for row in self.listed()], list(range(last, last - 20, -1)))
        self.assertIn(f"--before {last - 19}\n", self.undo().stderr)
        self.assertEqual(self.listed("--deleted"), ["5 deleted 1 key /jobs/17", "4 deleted 2 keys /app/..."])
        self.store.compact(4)
        self.assertEqual(self.listed("--deleted"), ["5 deleted 1 key /jobs/17"])
        self.assertIn("up to 4 are compacted", self.undo("--deleted").stderr)
        self.assertEqual(self.store.revision(), last)

    def test_a_write_that_races_with_the_undo_stays(self):
        self.start()
        self.store.put_all(APP | {"/app/000-changed": "old"})
        first = self.store.delete_prefix("/app/")
        last = self.store.put("/app/000-changed", "mistake")

        def race():
            self.store.put_all({"/app/000-changed": "raced", "/app/001": "raced", "/app/002": "raced"})
            self.store.delete("/app/002")  # No comparison can see this.
        shown = self.undo(f"{first}-{last}", at=self.before_request(b"secret 0", race)).stdout
        self.assertEqual(shown.splitlines(), [*(f"skipped /app/{name}: it was written since"
                                                for name in ("000-changed", "001", "002")),
                                              "Restored 298 keys. Skipped 3 that were written since."])
        expected = APP | {"/app/000-changed": "raced", "/app/001": "raced"}
        del expected["/app/002"]
        self.assertEqual(self.store.values(), expected)

    def test_leases(self):
        self.start()
        living, ended, ending = self.store.grant(), self.store.grant(), self.store.grant()
        self.store.txn(put_of("living", "v", living), put_of("ended", "v", ended), put_of("ending", "marker", ending),
                       put_of("plain", "v"))
        mistake = self.store.delete_prefix("")
        self.store.revoke(ended)
        shown = self.undo(mistake, at=self.before_request(b"marker", lambda: self.store.revoke(ending))).stdout
        self.assertEqual(shown, "skipped ended: its lease has ended\nskipped ending: its lease has ended\nRestored 2 keys. "
                                "Skipped 2 whose leases have ended; --leased restores them without one.\n")
        self.assertEqual(self.store.pairs(), {"living": ("v", living), "plain": ("v", 0)})
        self.undo(mistake, "--leased")
        self.assertEqual(self.store.pairs(),
                         {"living": ("v", living), "plain": ("v", 0), "ended": ("v", 0), "ending": ("marker", 0)})
        self.undo(self.store.put("living", "v"))
        self.assertEqual(self.store.pairs("living"), {"living": ("v", living)})

    def test_the_same_command_finishes_an_interrupted_undo(self):
        self.start()
        self.store.put_all(APP)
        for number, code in (signal.SIGINT, 5), (signal.SIGKILL, -9), (None, 1):  # None: the connection breaks
            with self.subTest(signal=number):
                mistake, reached, signalled = self.store.delete_prefix("/app/"), threading.Event(), threading.Event()
                relay = self.before_request(b"secret 20", lambda reached=reached, signalled=signalled: (
                    reached.set(), signalled.wait(harness.COMMAND_SECONDS_MAX)))
                command = [harness.CTL, f"--endpoints={relay.client_url}", "undo", str(mistake), "--max-txn-ops=2"]
                with subprocess.Popen(command, env=harness.clean_environment(), stderr=subprocess.PIPE, text=True) as undo:
                    self.assertTrue(reached.wait(harness.COMMAND_SECONDS_MAX))
                    undo.send_signal(number) if number else (relay.cut(), relay.heal())
                    signalled.set()
                    errors = undo.stderr.read()
                self.assertEqual(undo.returncode, code, errors)
                if number == signal.SIGINT:
                    self.assertRegex(errors, r"interrupted; \d+ keys are back already; the same command finishes the job")
                self.assertLess(len(self.store.values()), len(APP))
                self.assertNotIn("Skipped", self.undo(mistake).stdout)
                self.assertEqual(self.store.values(), APP)

    def test_a_member_that_restarts_and_forgets_the_token_does_not_end_it(self):
        self.start("--bcrypt-cost=4")
        self.store.put_all(APP)
        mistake = self.store.delete_prefix("/app/")
        auth_client.enable(self.member)
        relay = self.before_request(watch_from(mistake), self.member.restart)
        self.assertEqual(self.undo(mistake, "--user=root:root", at=relay).stdout, "Restored 300 keys.\n")

    def test_a_raced_put_is_withdrawn_although_the_connection_breaks(self):
        self.start()
        self.store.put("key", "marker")
        mistake = self.store.delete("key")
        relay = self.enterContext(FaultyRelay(self.member))
        steps = [(b"marker", lambda: (self.store.put("key"), self.store.delete("key"))),
                 (field(1, b"key") + field(3, mistake + 1), lambda: (relay.cut(), relay.heal()))]
        relay.on_request_data = lambda link, stream, payload: steps and steps[0][0] in payload and steps.pop(0)[1]()
        self.assertIn("skipped key: it was written since", self.undo(mistake, at=relay).stdout)
        self.assertEqual((steps, self.store.values()), ([], {}))

    def test_successive_mistakes_are_undone_by_a_range_that_includes_the_earlier_undo(self):
        self.start()
        self.store.put("key", "good")
        first, second = self.store.put("key", "bad"), self.store.put("key", "worse")
        self.undo(second)
        self.assertIn("written since", self.undo(first).stdout)
        self.undo(f"{first}-{second + 1}")
        self.assertEqual(self.store.values(), {"key": "good"})

    def test_a_revision_that_is_compacted_or_in_the_future_changes_nothing(self):
        self.start()
        self.store.put_all({"a": "1", "b": "1"})
        self.store.delete("a")
        self.store.compact(3)
        self.store.delete("b")
        for revisions in "3", "3-4":
            self.assertIn("nothing was changed: revisions up to 3 are compacted, and this needs --from, the URL of a backup",
                          self.undo(revisions, code=1).stderr)
        self.assertIn("no revision 5 yet: the cluster is at revision 4", self.undo("4-5", code=1).stderr)
        self.assertIn("the history has only revisions 3 to 4",
                      self.member.ctl("restore", "--revision=2", "a", check=False).stderr)
        self.assertEqual(self.store.revision(), 4)
        self.undo(4)
        self.assertEqual(self.store.values(), {"b": "1"})

    def test_a_compaction_in_the_middle_is_reported(self):
        self.start()
        self.store.put_all(APP)
        mistake = self.store.delete_prefix("/app/")
        relay = self.before_request(b"/app/299", lambda: self.store.compact(mistake))
        self.assertIn("compacted meanwhile", self.undo(mistake, at=relay, code=1).stderr)
        self.assertLess(self.store.values().items(), APP.items())

    def test_only_the_permissions_for_those_keys_are_needed(self):
        self.start("--bcrypt-cost=4")
        root = auth_client.enable(self.member)
        self.store = KeyStore(self.member, root)
        root.call("auth/role/add", name="app")
        root.grant("app", "READWRITE", "/app/", "/app0")
        root.grant("app", "READWRITE", "/app/a", "/app/c")
        root.grant("app", "READWRITE", "/one")
        root.grant("app", "READ", "/shared/", "/shared0")
        root.add_user("app", "app")
        self.store.put_all({key: "v" for key in ("/app/a", "/app/z", "/one", "/one2", "/private", "/shared/a")})
        mistake = self.store.delete_prefix("/")
        self.assertEqual(self.listed("--user=app:app", "--deleted"), [f"{mistake} deleted 4 keys /..."])
        self.assertIn("permission denied", self.undo("--user=app:app", mistake, "--prefix=/private", code=1).stderr)
        done = self.undo("--user=app:app", mistake, "--prefix=/app/")
        self.assertEqual((done.stdout, done.stderr), ("Restored 2 keys.\n", ""))
        done = self.undo("--user=app:app", mistake, code=1)
        self.assertIn("skipped /shared/a: permission denied\n", done.stdout)
        self.assertIn("only the keys that user app may read", done.stderr)
        self.assertEqual(list(self.store.values()), ["/app/a", "/app/z", "/one"])
        self.store.delete("/one")
        self.member.ctl("--user=app:app", "restore", f"--revision={mistake - 1}", "/one")
        self.assertIn("/one", self.store.values())

    def test_large_values(self):
        self.start()
        values = {f"/big/{number}": str(number) * 1_570_000 for number in range(3)} | {"/big/small": "v"}
        self.store.put_all(values, per_txn=1)
        self.assertEqual(self.undo(self.store.delete_prefix("/big/")).stdout, "Restored 4 keys.\n")
        self.undo(self.store.put("/big/1", "x" * 1_570_000))
        self.assertTrue(self.store.values() == values)

    def test_transactions_shrink_to_the_limits_of_the_cluster(self):
        self.start("--max-txn-ops=10", "--max-request-bytes=20000")
        values = APP | {f"/app/long{number}": "v" * 9000 for number in range(8)}
        self.store.put_all(APP, per_txn=10)
        self.store.put_all({key: values[key] for key in values.keys() - APP.keys()}, per_txn=1)
        no_room = "/app/" + "k" * 12000
        self.store.put(no_room)
        done = self.undo(self.store.delete_prefix("/app/"), code=1)
        self.assertIn(f"skipped {no_room}: with a comparison, it exceeds the size of a request", done.stdout)
        self.assertIn("refused to write 1 key", done.stderr)
        self.assertEqual(self.store.values(), values)

    def test_restore_reads_the_history_and_skips_a_busy_key(self):
        self.start()
        lease = self.store.grant()
        good = self.store.put_all(APP)
        self.store.delete_prefix("/app/")
        self.store.txn(put_of("/app/new", "v"), put_of("/app/session", "v", lease), put_of("/other", "v"))
        relay = self.before_request(b"secret 0", lambda: self.store.put("/app/001", "busy"))
        done = harness.ctl("restore", f"--revision={good}", "--prefix=/app/", endpoint=relay.client_url, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertEqual(done.stdout.splitlines()[-1], f"changed 300 keys to what they were at revision {good}, "
                                                       "1 with a lease left alone, 1 written meanwhile and left alone")
        self.assertCountEqual(done.stderr.splitlines(),
                              ["skipped /app/001: it was written since", "skipped /app/session: it had or has a lease",
                               "Error: a client has changed 1 key meanwhile; run the command again to overwrite that too"])
        self.assertEqual(self.store.values(), APP | {"/app/001": "busy", "/app/session": "v", "/other": "v"})
        self.member.ctl("restore", f"--revision={good}", "--prefix=/app/")
        self.assertEqual(self.store.values("/app/0"), {key: APP[key] for key in APP if key < "/app/1"})


class OurServer(UndoCase):
    def test_keys_that_do_not_fit_in_memory_at_once(self):
        self.start()
        keys = [f"{number:03}".ljust(120_000, "k") for number in range(300)]  # 36 MB; a window has 32 MiB
        self.member.ctl("import", stdin="".join(json.dumps({"key": key, "value": "v"}) + "\n" for key in keys))
        mistake = self.store.delete_prefix("")
        self.store.put(keys[-1])
        self.store.delete(keys[-1])
        self.assertTrue(self.undo(mistake).stdout.endswith("\nRestored 299 keys. Skipped 1 that was written since.\n"))
        self.assertEqual(self.member.ctl("del", "", "--prefix", "--dry-run").stdout, "299\n")

    def test_large_values_after_small_ones_are_not_received_at_once(self):
        self.start()
        self.store.put_all({f"/a/{number:02}": "v" for number in range(20)})
        good = self.store.put_all({f"/b/{number:02}": "v" * 1_400_000 for number in range(16)}, per_txn=1)
        mistake = self.store.delete_prefix("/")
        for command, shown in ((["restore", f"--revision={good}", "--prefix=/", "--dry-run"], "would change 36 keys"),
                               (["undo", str(mistake)], "Restored 36 keys")):
            with self.subTest(command[0]):
                done = self.member.ctl(*command, "--debug")
                self.assertIn(shown, done.stdout[-100:])
                self.assertRegex(done.stderr, rf"larger than max \(\d+ vs. {16 << 20}\)")

    def test_a_watch_that_breaks_within_a_revision_counts_each_key_once(self):
        self.start()
        self.store.put_all({f"{number:02}".ljust(100_000, "k"): "v" for number in range(60)}, per_txn=10)
        mistake = self.store.delete_prefix("")
        relay, sizes = self.enterContext(FaultyRelay(self.member)), []

        def cut_after_a_fragment(link, stream, payload):
            sizes.append(len(payload))
            if sum(sizes) - len(payload) < 5_000_000 <= sum(sizes):
                link.reset_stream(stream, INTERNAL_ERROR)
        relay.on_response_data = cut_after_a_fragment
        self.assertRegex(self.undo("--limit=1", at=relay).stdout, f"\n{mistake} .* deleted 60 keys ")
        self.assertGreater(sum(sizes), 10_000_000)

    def test_the_list_searches_100000_revisions_at_a_time(self):
        self.start()
        self.store.put("key")
        deleted = self.store.delete("key")
        subprocess.run([harness.BIN / "benchmark", f"--endpoints={self.member.client_url}", "put", "--total=100000",
                        "--clients=200"], env=harness.clean_environment(), capture_output=True, check=True)
        self.assertEqual(self.store.revision(), deleted + 100_000)
        done = self.undo("--prefix=key")
        self.assertEqual((done.stdout, done.stderr),
                         ("No such change was found.\n", f"For older revisions, use --before {deleted + 1}\n"))
        self.assertEqual(self.listed("--prefix=key", f"--before={deleted + 1}"), ["3 deleted 1 key key", "2 created 1 key key"])

    def test_a_quota_of_keys_or_bytes(self):
        self.start()
        self.store.put_all(APP)
        self.member.ctl("quota", "set", "/app/", "--keys=300")
        first = self.store.delete_prefix("/app/")
        revisions = f"{first}-{self.store.put_all({key + '-renamed': 'v' for key in APP})}"
        self.assertEqual(self.undo(revisions).stdout, "Restored 300 keys. Removed 300 keys that had been created.\n")
        self.assertEqual(self.store.values(), APP)

        mistake = self.store.delete_prefix("/app/")
        self.member.ctl("quota", "set", "/app/", "--keys=200")
        self.assertRegex(self.undo(mistake, code=1).stderr, 'quota exceeded for prefix "/app/".* keys are back already; '
                         "raise the quota and run the same command again. Do not compact")
        self.member.ctl("quota", "set", "/app/", "--keys=300")
        self.undo(mistake)
        self.assertEqual(self.store.values(), APP)
        self.member.ctl("quota", "set", "/app/", "--bytes=1")
        self.assertIn("Nothing to change.", self.undo(mistake).stdout)

    def test_a_write_rate_only_slows_it_down_and_the_progress_is_shown(self):
        self.start()
        values = {key: "v" * 1000 for key in APP}
        self.store.put_all(values)
        mistake = self.store.delete_prefix("/app/")
        self.member.ctl("quota", "set", "/app/", "--write-rate=100kB/s")
        done = run_on_terminal(harness.SERVER, "ctl", f"--endpoints={self.member.client_url}", "undo", str(mistake))
        self.assertRegex(done.stdout, r"undoing \d+ keys(?s:.*)Restored 300 keys\.\n$")
        self.assertEqual(self.store.values(), values)

    def test_the_progress_line_is_erased_before_a_key_is_named(self):
        self.start()
        self.store.put_all(APP)
        mistake = self.store.delete_prefix("/app/")
        relay = self.enterContext(FaultyRelay(self.member))
        relay.add_latency(watch_from(mistake), 1.1)  # The line appears after a second.
        shown = run_on_terminal(harness.CTL, f"--endpoints={relay.client_url}", "undo", str(mistake), "--dry-run").stdout
        self.assertRegex(shown, r"comparing 0 keys\r\r\x1b\[K\+ /app/000\n")

    def test_a_full_store_keeps_its_history(self):
        self.start("--quota-backend-bytes=2500000")
        self.store.put_all({f"/big/{number}": "v" * 500_000 for number in range(3)}, per_txn=1)
        self.assertRegex(self.undo(self.store.delete_prefix("/big/"), code=1).stderr, "space exceeded.*raise the quota")

    def test_del_on_a_terminal_says_how_to_take_it_back(self):
        self.start("--bcrypt-cost=4")
        endpoint = f"--endpoints={self.member.client_url}"

        def typed(*words, program=(harness.SERVER, "ctl"), **options):
            return run_on_terminal(*program, *words, **options).stdout
        self.store.put_all({"/app/a": "1", "/app/b": "2", "/other": "3"})
        self.assertEqual(typed(endpoint, "del", "/app/", "--prefix", "--dry-run"), "Would delete 2 keys.\n")
        self.assertEqual(self.member.ctl("del", "/app/b", "/z", "--dry-run", "--prev-kv").stdout, "2\n/app/b\n2\n/other\n3\n")
        self.assertEqual(json.loads(self.member.ctl("del", "/other", "--dry-run", "-w", "json").stdout)["deleted"], 1)
        self.assertEqual(typed(endpoint, "del", "/none"), "Deleted 0 keys.\n")
        self.assertEqual(self.store.revision(), 2)

        shown = typed(endpoint, "del", "/app/", "--prefix")
        self.assertEqual(shown, f"Deleted 2 keys at revision 3. To take that back: etcd ctl undo 3 {endpoint}\n")
        self.assertEqual(typed(*shlex.split(shown.split("etcd ctl")[1])), "Restored 2 keys.\n")
        self.assertEqual(typed("del", "/other", "--prev-kv", environment={"ETCDCTL_ENDPOINTS": self.member.client_url}),
                         "/other\n3\nDeleted 1 key at revision 5. To take that back: etcd ctl undo 5\n")

        self.assertEqual(typed(endpoint, "del", "/app/a", program=[harness.CTL]), "1\n")
        self.undo(6)
        with Terminal(harness.SERVER, "ctl", endpoint, "del", "/app/a", stdout=subprocess.PIPE) as piped:
            self.assertEqual((piped.process.communicate()[0], piped.read_until()), (b"1\n", ""))
        auth_client.enable(self.member)
        self.assertTrue(typed(endpoint, "--user=root:root", "del", "/app/b").endswith(f"{endpoint} --user=root\n"))

    def test_through_all_members_of_a_cluster(self):
        with harness.Cluster() as cluster:
            store = KeyStore(cluster.leader())
            store.put_all(APP)
            mistake = store.delete_prefix("/app/")
            store.put("/app/000")
            store.delete("/app/000")
            cluster.followers()[0].kill()
            endpoints = ",".join(member.client_url for member in cluster.members)
            self.assertIn("Restored 299 keys. Skipped 1", harness.ctl("undo", str(mistake), endpoint=endpoints).stdout)
            self.assertEqual(store.values(), dict(list(APP.items())[1:]))

    def test_a_watch_that_stays_silent_ends_the_command(self):
        self.start()
        self.store.put("key")
        mistake = self.store.delete("key")
        relay = self.enterContext(FaultyRelay(self.member))
        relay.delay_response(watch_from(mistake))
        self.assertIn("no progress in time", self.undo(mistake, "--command-timeout=2s", at=relay, code=1).stderr)
        self.assertEqual(self.store.revision(), mistake)

    def test_wrong_arguments_change_nothing(self):
        self.start()
        self.store.put("key")
        for arguments in (["0"], ["two"], ["2-"], ["3-2"], ["2..3"], ["9" * 30], ["--limit=0"], ["2", "--before=3"],
                          ["2", "--prefix", "--dry-run"]):
            with self.subTest(arguments):
                self.undo(*arguments, code=128)
        self.assertEqual(self.undo(1).stdout, "No key to undo.\n")
        self.assertEqual(self.store.revision(), 2)


if __name__ == "__main__":
    harness.main(at_a_time=2)
