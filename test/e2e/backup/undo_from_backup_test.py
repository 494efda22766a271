#!/usr/bin/env python3
"""`etcdctl undo` and `restore` of revisions that the cluster has compacted. ctl/undo_model_test.py draws more such cases."""

import tempfile
import unittest

import harness
from harness.backup_load import backup_lag
from harness.key_store import KeyStore

APP = {f"/app/{number:03}": str(number) * 1000 for number in range(300)}
APP |= {f"/app/large{number}": str(number) * 1_500_000 for number in range(4)}  # more than a page


class Compacted(unittest.TestCase):
    def setUp(self):
        self.url = f"file://{self.enterContext(tempfile.TemporaryDirectory())}"

    def start(self, *flags):
        self.member = self.enterContext(harness.Member(*flags))
        self.store = KeyStore(self.member)

    def wait_for_backup(self):
        harness.wait_until("it is in the backup", lambda: backup_lag(self.member) == 0)

    def test_later_writes_are_found_in_the_backup_and_in_the_history(self):
        self.start(f"--backup-url={self.url}")
        self.wait_for_backup()
        self.store.put_all(APP, per_txn=1)
        mistake = self.store.delete_prefix("/app/")
        self.store.put("/app/000")
        self.store.compact(self.store.delete("/app/000"))
        for _ in range(300):  # The replay gets turns in which it could run that compaction.
            self.store.put("/other")
        self.store.compact(self.store.put("/app/001"))
        self.store.delete("/app/001")
        done = self.member.ctl("undo", str(mistake))
        self.assertIn(f"using the backup at {self.url}", done.stderr)
        self.assertEqual(done.stdout, "skipped /app/000: it was written since\nskipped /app/001: it was written since\n"
                                      "Restored 302 keys. Skipped 2 that were written since.\n")
        self.assertTrue(self.store.values("/app/") == dict(list(APP.items())[2:]))

        self.assertIn("using the backup", self.member.ctl("restore", f"--revision={mistake - 1}", "--prefix=/app/").stderr)
        self.assertTrue(self.store.values("/app/") == APP)

    def test_the_backup_is_not_read_while_the_history_has_the_revision(self):
        self.start(f"--backup-url={self.url}")
        self.store.put("key")
        self.assertEqual(self.member.ctl("undo", str(self.store.delete("key"))).stderr, "")
        self.assertEqual(self.member.ctl("restore", "--revision=3", "key").stderr, "")
        self.assertEqual(self.store.values(), {})

    def test_a_backup_that_lacks_a_revision_changes_nothing(self):
        self.start()
        self.store.put_all({"early": "v", "late": "v"})
        early = self.store.delete("early")
        self.member.stop()
        self.member.flags = [f"--backup-url={self.url}"]
        self.member.start()
        self.wait_for_backup()
        late = self.store.delete("late")
        self.wait_for_backup()
        self.store.compact(late)
        self.assertRegex(self.member.ctl("undo", f"{early}-{late}", check=False).stderr,
                         f"nothing was changed: .* up to {late} are compacted, and the backup begins at revision {early}")

        self.member.stop()
        self.member.flags = []
        self.member.start()
        self.store.put("late")
        end = self.store.delete("late")
        self.store.compact(end)
        self.assertRegex(self.member.ctl("undo", str(late), f"--from={self.url}", check=False).stderr,
                         f"nothing was changed: .* revision {end} is not in the backup")
        self.assertEqual(self.store.revision(), end)


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Continuous backup")
