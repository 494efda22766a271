#!/usr/bin/env python3
"""`etcdctl undo` takes a set of changes. undo_model_test.py draws random sets; interop_undo.py runs AnyServer on Go etcd."""

import re
import tempfile
from pathlib import Path

import harness
from harness import auth_client, wait_until
from harness.backup_load import backup_lag
from harness.key_store import KeyStore
from harness.stamps import lines_of, moment

UndoCase = harness.cases_of("ctl/undo_test.py").UndoCase
ROOT = "--user=root:root"


class AnyServer(UndoCase):
    def test_deleted_keys_get_the_value_that_was_deleted(self):
        self.start()
        self.store.put_all({"a": "1", "balance": "100"})
        first = self.store.delete("a")
        self.store.put_all({"balance": "250", "order": "new"})
        self.store.delete("balance")
        self.assertEqual(self.undo(f"{first}-{self.store.delete('order')}", "--deleted").stdout, "Restored 3 keys.\n")
        self.assertEqual(self.store.values(), {"a": "1", "balance": "250", "order": "new"})

    def test_a_list_of_revisions_spares_the_writes_between_them(self):
        self.start()
        self.store.put_all({"limit": "good", "shared": "good"})
        first = self.store.put_all({"limit": "bad", "shared": "bad"})
        self.store.put_all({"other": "new", "shared": "theirs"})
        second = self.store.put_all({"limit": "worse", "shared": "worse"})
        preview = self.undo(f"{second},{first}", "--dry-run").stdout
        self.assertEqual(self.undo(second, first, "--dry-run").stdout, preview)
        self.assertEqual(self.undo(second, first).stdout,
                         "skipped an earlier change of shared: a write that was not chosen followed it\n"
                         "Restored 2 keys. Skipped earlier changes of 1 key.\n")
        self.assertEqual(self.store.values(), {"limit": "good", "other": "new", "shared": "theirs"})

    def test_a_released_lock_is_taken_again_only_on_request(self):
        self.start()
        session = self.store.grant()
        self.store.put("lock/1", "", session)
        first = self.store.put("wrong")
        release = self.store.delete("lock/1")
        self.assertEqual(self.undo(f"{first}-{release}").stdout.splitlines()[0],
                         "skipped lock/1: it was deleted, and had a lease that still lives")
        self.assertEqual(self.store.pairs(), {})
        self.assertEqual(self.undo(release, "--dry-run").stdout, "+ lock/1\nWould restore 1 key.\n")
        self.undo(f"{first}-{release}", "--leased")
        self.assertEqual(self.store.pairs(), {"lock/1": ("", session)})

    def test_a_lock_stays_with_its_next_holder(self):
        self.start()
        self.store.put("leader", "a", self.store.grant())
        release = self.store.delete("leader")
        taken = self.store.put("leader", "b", self.store.grant())
        self.assertIn("skipped leader", self.undo(f"{release}-{taken}").stdout)
        self.assertEqual(self.store.values(), {"leader": "b"})


class ByStamp(UndoCase):
    def start_with_deploy(self, *flags):
        self.start("--bcrypt-cost=4", *flags)
        if flags:
            wait_until("the backup has begun", lambda: backup_lag(self.member) == 0)
        root = auth_client.enable(self.member)
        root.add_user("deploy", "root")
        self.store = KeyStore(self.member, root)
        self.deploy = KeyStore(self.member, auth_client.User(self.member, "deploy", "deploy"))

    def check_deployment(self, before_undo):
        self.deploy.put_all({"limit": "100", "shared": "old"})
        since = moment()
        self.deploy.put_all({"limit": "10", "shared": "bad", "extra": "bad"})
        self.store.put_all({"other": "theirs", "shared": "theirs"})
        self.deploy.put("limit", "1")
        until = moment()
        last = self.deploy.put("later", "good")
        before_undo(last)
        choice = ("--by=deploy", f"--since={since}", f"--until={until}", ROOT)
        preview = self.undo(*choice)
        self.assertEqual(preview.stdout.splitlines()[:3], ["- extra", "~ limit", "skipped shared: it was written since"])
        self.assertIn("add --apply", preview.stderr)
        self.assertEqual(self.store.revision(), last)
        self.undo(*choice, "--apply")
        self.assertEqual(self.store.values(), {"limit": "100", "shared": "theirs", "other": "theirs", "later": "good"})
        self.assertIn("Nothing to change", self.undo(*choice, "--apply").stdout)

    def test_an_author_and_a_period_are_shown_first_and_then_applied(self):
        self.start_with_deploy()
        self.check_deployment(lambda last: None)

    def test_a_period_that_is_compacted_is_read_from_the_backup(self):
        self.start_with_deploy(f"--backup-url=file://{self.enterContext(tempfile.TemporaryDirectory())}")
        self.check_deployment(self.store.compact)

    def test_without_a_backup_a_compacted_period_is_refused_and_an_author_alone_says_what_it_covers(self):
        self.start_with_deploy()
        since = moment()
        self.deploy.put("first")
        self.store.compact(self.store.put("other"))
        last = self.deploy.put("second")
        self.assertIn("nothing was changed", self.undo(f"--since={since}", "--apply", ROOT, code=1).stderr)
        done = self.undo("--by=deploy", ROOT)
        self.assertEqual(done.stdout.splitlines()[:-1], ["- second"])
        self.assertIn(f"revisions up to {last - 1} are compacted", done.stderr)
        self.assertEqual(self.store.revision(), last)

    def test_an_undo_that_fails_names_fixed_times_for_its_repetition(self):
        self.start()
        self.store.put_all({f"q/{number:03}": "v" * 1000 for number in range(300)})
        self.member.ctl("quota", "set", "q/", "--bytes=500000")
        self.store.delete_prefix("q/")
        choice = ("--deleted", "--since=1h", "--apply")
        advice = self.undo(*choice, code=1).stderr
        self.assertNotRegex(advice, "same command|frees")
        period = re.search(r"with (--since \S+ --until \S+) again", advice)[1].split()
        self.member.ctl("quota", "remove", "q/")
        self.undo(*choice, *period)
        self.assertEqual(len(self.store.values()), 300)

    def test_a_time_and_an_author_can_be_copied_from_the_list(self):
        self.start("--heartbeat-interval=50", "--election-timeout=500")
        self.store.put("key", lease=int(self.store.call("lease/grant", TTL=2)["ID"]))
        wait_until("the lease has ended", lambda: not self.store.values())
        newest = lines_of(self.undo("--limit=1", "-w", "json"))[0]
        second = newest["time"].split(".")[0] + "Z"
        self.undo(f"--by={newest['author']}", f"--since={second}", f"--until={second}", "--leased", "--apply")
        self.assertEqual(self.store.values(), {"key": "v"})

    def test_wrong_choices_change_nothing(self):
        self.start()
        last = self.store.put("key")
        for arguments in (["--apply"], ["--by="], ["--by", "--apply"], ["--since=soon"], ["--since=1m", "--until=2m"],
                          ["--since=2999-01-01T00:00:00Z"], ["--since=1m", "--apply", "--dry-run"], ["--by=a", "--limit=1"],
                          ["2,"], ["2", "3-2"]):
            with self.subTest(arguments):
                self.undo(*arguments, code=128)
        self.assertEqual(self.store.revision(), last)

    def test_more_keys_than_one_window_among_changes_that_are_not_chosen(self):
        self.start()
        keys = [f"/{number:05}/{'x' * 8000}" for number in range(4500)]
        self.store.put_all(dict.fromkeys(keys, "old"), per_txn=100)
        first = self.store.put(keys[-1], "newer")
        self.store.put(keys[0], "newer")
        last = self.store.delete_prefix("/")
        self.assertEqual(self.undo(f"{first}-{last}", "--deleted").stdout, "Restored 4500 keys.\n")
        self.assertEqual([self.store.values(key)[key] for key in (keys[0], keys[-2], keys[-1])], ["newer", "old", "newer"])


class Advice(UndoCase):
    def test_the_list_finds_a_compacted_delete_in_the_backup(self):
        url = f"file://{self.enterContext(tempfile.TemporaryDirectory())}"
        self.start(f"--backup-url={url}")
        wait_until("the backup has begun", lambda: backup_lag(self.member) == 0)
        self.store.put_all({"/maps/a": "1", "/maps/b": "2"})
        compacted = self.store.delete("/maps/a")
        self.store.compact(self.store.put("/other"))
        live = self.store.delete("/maps/b")
        for flags in ([], [f"--from={url}"]):
            listed = lines_of(self.undo("--deleted", "--prefix=/maps/", "-w", "json", *flags))
            self.assertEqual([(line["revision"], line["author"]) for line in listed],
                             [(live, "127.0.0.1"), (compacted, "127.0.0.1")])
        plain = self.undo().stderr
        self.assertNotIn("using the backup", plain)
        self.assertIn(f"--before {live}", plain)
        self.assertEqual([line["revision"] for line in lines_of(self.undo(f"--before={live}", "-w", "json"))], [4, 3, 2])
        self.assertIn("What came before is compacted", self.member.ctl("history", "/maps/a").stderr)
        self.undo(compacted)
        self.assertEqual(self.store.values("/maps/"), {"/maps/a": "1"})

    def test_a_snapshot_file_leads_to_import(self):
        self.start()
        path = Path(self.enterContext(tempfile.TemporaryDirectory())) / "night.db"
        self.store.put("key")
        self.member.ctl("snapshot", "save", str(path))
        self.store.compact(self.store.delete("key"))
        for arguments in ([3, f"--from={path}"], [3, f"--from=file://{path}"], ["--deleted", f"--from={path}"]):
            self.assertIn(f"etcdctl import {path} --prefix", self.undo(*arguments, code=1).stderr)
        self.assertIn("etcdctl import FILE --prefix", self.undo(3, code=1).stderr)

    def test_a_failed_import_says_what_it_has_written(self):
        self.start()
        done = self.member.ctl("import", stdin='{"key":"a","value":"1"}\nwrong\n', check=False)
        self.assertRegex(done.stderr, "line 2.*; 1 key before that was imported\n")
        self.assertEqual(self.store.values(), {"a": "1"})


if __name__ == "__main__":
    harness.main(at_a_time=2)
