#!/usr/bin/python3
"""Deleting a folder, Undo in its notice, and the list of deletions."""

import shutil

import harness
from harness import auth_client
from harness.browser import BrowserTest, ConsoleTest, address
from harness.key_store import KeyStore, delete_of, put_of

ROW = ".deletions li[data-key]"


def row_of(revision):
    return f".deletions li[data-key='{revision}']"


class UndoCase(ConsoleTest):
    """Each test has a folder of its own, with a name that needs escapes in a URL."""

    def setUp(self):
        super().setUp()
        self.store = KeyStore(self.member)
        self.folder = f"/{self._testMethodName[5:30]} &ü+/"

    def fill(self, keys):
        values = {f"{self.folder}{number:06}": f"value {number}" for number in range(keys)}
        self.store.put_all(values)
        return values

    def ask_to_delete(self):
        self.open(address("keys", self.folder))
        self.browser.click("Delete folder")
        self.browser.wait_for("dialog h2", "Delete")

    def delete_folder(self):
        self.ask_to_delete()
        self.browser.click("Delete")
        self.browser.wait_for(".notice", "Deleted")

    def undo_from_notice(self):
        self.browser.click("Undo", within="#notices")

    def open_list(self):
        self.open(address("keys", self.folder))
        self.browser.click("Deleted")
        self.browser.wait_for(".deletions h1", "Deletions in")

    def wait_for_rows(self, revisions):
        self.browser.wait_until(f"the rows {revisions}", lambda: self.browser.all(ROW, "data-key") == list(map(str, revisions)))


class Notice(UndoCase):
    def test_one_click_brings_a_folder_back(self):
        values = self.fill(301)
        self.ask_to_delete()
        self.assertRegex(self.browser.text("dialog"), r"(?s)Delete 301 keys\?.*000000.*and 296 more")
        self.browser.screenshot("delete-folder")
        self.browser.click("Delete 301 keys")
        self.browser.wait_for(".notice", "Deleted 301 keys.")
        self.assertEqual(self.store.values(self.folder), {})
        self.undo_from_notice()
        self.browser.wait_for(".notice", "Restored 301 keys.")
        self.assertEqual(self.store.values(self.folder), values)

    def test_a_key_that_was_created_after_the_count_needs_another_choice(self):
        self.fill(2)
        self.ask_to_delete()
        self.store.put(self.folder + "late")
        self.browser.click("Delete 2 keys")
        self.browser.wait_for("dialog", "Nothing was deleted")
        self.assertEqual(len(self.store.values(self.folder)), 3)
        self.store.put(self.folder + "later")
        self.browser.click("Delete anyway")
        self.browser.wait_for(".notice", "Deleted 4 keys.")

    def test_a_busy_key_does_not_keep_its_folder(self):
        busy, _ = self.fill(2)
        self.ask_to_delete()
        self.store.put(busy, "again")
        self.browser.click("Delete 2 keys")
        self.browser.wait_for(".notice", "Deleted 2 keys.")

    def test_no_undo_is_offered_for_the_deletion_of_another_client(self):
        self.fill(2)
        self.ask_to_delete()
        self.store.delete_prefix(self.folder)
        self.browser.click("Delete 2 keys")
        self.browser.wait_for(".notice.bad", "Another client has deleted")
        self.assertEqual(self.browser.all(".notice .offer"), [])

    def test_later_writes_stay_and_no_key_becomes_permanent_unasked(self):
        live, ended = self.store.grant(), self.store.grant()
        kept, lock, taken = (self.folder + name for name in ("kept", "lock", "taken"))
        self.store.txn(put_of(kept, "1", live), put_of(lock, "2", ended), put_of(taken, "old"))
        self.delete_folder()
        self.store.revoke(ended)
        self.store.put(taken, "new")
        self.undo_from_notice()
        self.browser.wait_for("dialog", "Restored 1 key.")
        self.assertRegex(self.browser.text("dialog"), r"(?s)again since:.*/taken.*lease has ended:.*/lock.*never expires")
        self.assertEqual(self.store.pairs(self.folder), {kept: ("1", live), taken: ("new", 0)})
        self.browser.screenshot("undo-skipped")
        self.browser.click("Restore without a lease")
        self.browser.wait_for("dialog", "now permanent")
        self.assertEqual(self.store.pairs(self.folder), {kept: ("1", live), lock: ("2", 0), taken: ("new", 0)})

    def test_a_compacted_revision(self):
        self.fill(2)
        self.delete_folder()
        self.store.compact(self.store.revision())
        self.undo_from_notice()
        self.browser.wait_for("dialog", "have been compacted")
        self.assertIn("Nothing was changed.", self.browser.text("dialog"))
        self.assertEqual(self.browser.all("dialog button"), ["Close"])

    def test_a_partly_done_undo_can_be_finished(self):
        values = self.fill(301)
        self.delete_folder()
        self.member.ctl("quota", "set", self.folder, "--keys=200")
        self.undo_from_notice()
        self.browser.wait_for("dialog", "quota exceeded")
        self.assertIn(f"partly done: at least {len(self.store.values(self.folder))} keys", self.browser.text("dialog"))
        self.browser.screenshot("undo-failed")
        with self.proxy.fail("undo/apply", "etcdserver: invalid auth token", status=401):
            self.browser.click("Try again")
            self.browser.wait_for("dialog", "Log in again. The undo is partly done")
        self.member.ctl("quota", "set", self.folder, "--keys=400")
        self.browser.click("Try again")
        self.browser.wait_for(".notice", "Restored")
        self.assertEqual(self.store.values(self.folder), values)

    def test_lost_answers(self):
        values = self.fill(3)
        self.ask_to_delete()
        with self.proxy.lose_answer("kv/txn"):
            self.browser.click("Delete 3 keys")
            self.browser.wait_for(".notice.bad", "may have been deleted")
        self.store.put_all(values)
        self.delete_folder()
        with self.proxy.lose_answer("undo/apply", answer_delay=None):
            self.undo_from_notice()
            harness.wait_until("the undo", lambda: self.store.values(self.folder) == values)
        self.browser.wait_for("dialog", "Some or all keys may be back.")
        self.browser.click("Try again")
        self.browser.wait_for(".notice", "3 keys are as before already.")

    def test_a_running_undo_shows_progress_and_survives_a_stop_and_a_restart(self):
        values = self.fill(3000)
        self.delete_folder()
        self.member.ctl("quota", "set", self.folder, "--write-rate=500")
        self.undo_from_notice()
        harness.wait_until("the first keys", lambda: self.store.values(self.folder))
        self.browser.click("Stop")
        self.browser.wait_for(".notice.bad", "was stopped")
        self.browser.click("Review")
        self.browser.wait_for("dialog", "are as before already")
        self.browser.click("Undo")
        self.browser.wait_for("dialog p", " of 3,000 keys")
        self.browser.screenshot("undo-running")
        self.member.kill()
        self.browser.wait_for("dialog", "may be back")
        self.member.start()
        self.member.ctl("quota", "set", self.folder, "--write-rate=1GB")
        self.browser.click("Try again")
        self.browser.wait_for(".notice", "Restored")
        self.assertEqual(self.store.values(self.folder), values)

    def test_many_keys(self):
        keys = len(self.fill(harness.sized(2000, 100_000)))
        self.delete_folder()
        self.undo_from_notice()
        self.browser.wait_for(".notice", f"Restored {keys:,} keys.", seconds=600)


class List(UndoCase):
    def test_a_revision_is_previewed_and_undone_in_its_folder(self):
        values = self.fill(8)
        outside, changed, created = self.folder[:-1] + "-outside", self.folder + "changed", self.folder + "created"
        self.store.put_all({outside: "old", changed: "old"})
        revision = self.store.txn(*map(delete_of, [*values, outside]), put_of(changed, "new"), put_of(created, "new"))
        self.open_list()
        self.browser.wait_for(row_of(revision), "deleted 8 keys")
        self.assertRegex(self.browser.text(row_of(revision) + " .stamp"), r"\d\d:\d\d:\d\d by 127.0.0.1")
        self.browser.screenshot("deletions")
        self.browser.watch_new_buttons()
        self.browser.click("Undo", within=row_of(revision))
        self.browser.wait_for("dialog", "Brings back 8 keys")
        self.assertRegex(self.browser.text("dialog"), r"(?s)Resets the value of 1 key:.*/changed.*Deletes 1 key:.*/created")
        self.assertIn("This covers only " + self.folder, self.browser.text("dialog"))
        self.assertIn(("Undo", True), self.browser.new_buttons())
        self.browser.screenshot("undo-preview")
        self.assertEqual(self.store.revision(), revision)
        self.browser.click("Undo")
        self.browser.wait_for(".notice", "Restored 9 keys. Deleted 1 key")
        self.assertEqual(self.store.values(self.folder[:-1]), values | {changed: "old"})

    def test_a_search_finds_a_mistake_behind_routine_deletions(self):
        values = self.fill(9)
        mistake = self.store.delete_prefix(self.folder)
        for _ in range(45):
            self.store.put(self.folder + "lock")
            self.store.delete(self.folder + "lock")
        self.open_list()
        self.browser.type("Search deletions", "/000008 ")
        self.wait_for_rows([mistake])
        self.assertRegex(self.browser.text(row_of(mistake)), r"(?s)deleted 9 keys.*/000008")
        self.browser.click("Undo", within=row_of(mistake))
        self.browser.click("Undo", within="dialog")
        self.browser.wait_for(".notice", "Restored 9 keys.")
        self.assertEqual(self.store.values(self.folder), values)

    def test_no_row_slides_under_the_pointer(self):
        first, second = self.fill(2)
        old = self.store.delete(first)
        self.open_list()
        self.browser.point_at(row_of(old) + " button")
        new = self.store.delete(second)
        self.browser.wait_for(".deletions", "Show newer deletions")
        self.assertEqual(self.browser.all(ROW + ":hover", "data-key"), [str(old)])
        self.browser.click("Show newer deletions")
        self.wait_for_rows([new, old])

    def test_it_follows_another_client_and_searches_only_new_revisions(self):
        keys = list(self.fill(25))
        first = [self.store.delete(key) for key in keys[:15]]
        self.open_list()
        self.wait_for_rows(first[::-1])
        focused = self.browser.find("button", "Undo", within=row_of(first[-1]))
        self.browser.run("arguments[0].focus()", focused)
        newest = (first + [self.store.delete(key) for key in keys[15:]])[::-1]
        self.wait_for_rows(newest[:20])
        self.assertEqual(self.browser.driver.switch_to.active_element, focused)
        self.assertEqual(sum("undo/deletions" in path and "after=0" in path for path, _ in self.proxy.requests), 1)
        self.browser.click("Older")
        self.wait_for_rows(newest[20:])
        self.browser.click("Newest")
        self.wait_for_rows(newest[:20])
        self.store.compact(newest[2])
        self.wait_for_rows(newest[:2])
        self.assertIn(f"Revisions up to {newest[2]} are compacted", self.browser.text(".deletions"))

    def test_a_failing_a_hanging_and_a_restarted_member(self):
        first, second = self.fill(2)
        revisions = [self.store.delete(first)]
        with self.proxy.fail("undo/deletions"):
            self.open_list()
            self.browser.wait_for(".deletions .warning", "did not answer in time")
        self.wait_for_rows(revisions)
        with self.proxy.hang("undo/deletions"):
            self.browser.wait_for("#stale", "What is shown is")
        self.member.restart()
        self.wait_for_rows([self.store.delete(second), *revisions])
        self.browser.wait_for_no("#stale", "What is shown is")
        with self.proxy.drop("undo/preview"):
            self.browser.click("Undo", within=row_of(revisions[0]))
            self.browser.wait_for("dialog", "does not answer")
        self.browser.click("Try again")
        self.browser.wait_for("dialog", "Brings back 1 key")

    def test_the_keys_of_an_ended_lease_need_a_choice(self):
        lease, key = self.store.grant(), self.folder + "lock"
        self.store.put(key, "holder", lease)
        revision = self.store.revoke(lease)
        self.open_list()
        self.browser.click("Undo", within=row_of(revision))
        self.browser.wait_for("dialog", "The lease has ended")
        self.assertEqual(self.browser.all("dialog button"), ["Restore without a lease", "Close"])
        self.browser.click("Restore without a lease")
        self.browser.wait_for(".notice", "now permanent")
        self.assertEqual(self.store.pairs(self.folder), {key: ("holder", 0)})


class OtherHistory(BrowserTest):
    def test_an_old_notice_undoes_no_other_write_with_its_revision(self):
        for name, write in (
                ("a put", [put_of("/p/a", "new"), put_of("/p/c", "new")]),
                ("another folder", [delete_of("/q/a"), delete_of("/q/b")]),
                ("fewer keys", [delete_of("/p/a")])):
            with self.subTest(name), harness.Member() as member:
                store, values = KeyStore(member), dict.fromkeys(("/p/a", "/p/b", "/q/a", "/q/b"), "old")
                store.put_all(values)
                self.browser.open(member, address("keys", "/p/"))
                self.browser.click("Delete folder")
                self.browser.click("Delete 2 keys")
                self.browser.wait_for(".notice", "Deleted")
                deletion = store.revision()
                member.stop()
                shutil.rmtree(member.data_dir)
                member.start()
                store = KeyStore(member)
                store.put_all(values)
                self.assertEqual(store.txn(*write), deletion)
                self.browser.click("Undo", within="#notices")
                self.browser.wait_for("dialog", "is not this deletion")
                self.assertEqual((self.browser.all("dialog button"), store.revision()), (["Close"], deletion))

    def test_an_old_preview_is_shown_anew_if_its_revision_is_another_write(self):
        member = self.enterContext(harness.Member())
        values = dict.fromkeys(("/p/a", "/q/a"), "old")
        KeyStore(member).put_all(values)
        revision = KeyStore(member).delete("/p/a")
        self.browser.open(member, address("keys", ""))
        self.browser.click("Deleted")
        self.browser.click("Undo", within=row_of(revision))
        self.browser.wait_for("dialog", "Brings back 1 key:/p/a")
        for write, plan in ((delete_of("/q/a"), "Brings back 1 key:/q/a"), (put_of("/p/new", "new"), "Deletes 1 key:/p/new")):
            member.stop()
            shutil.rmtree(member.data_dir)
            member.start()
            store = KeyStore(member)
            store.put_all(values)
            self.assertEqual(store.txn(write), revision)
            self.browser.click("Undo", within="dialog.undo")
            self.browser.wait_for("dialog", plan)
            self.assertEqual(store.revision(), revision)
            self.assertIn("differs from the last preview", self.browser.text("dialog"))
        self.browser.click("Undo", within="dialog.undo")
        self.browser.wait_for(".notice", "Deleted 1 key")
        self.assertEqual(store.values(), values)


class Permissions(BrowserTest):
    def test_the_dialog_names_the_keys_that_the_user_may_not_write(self):
        member = self.enterContext(harness.Member("--bcrypt-cost=4"))
        store = KeyStore(member)
        store.put_all({"/p/hidden": "1", "/p/read": "2", "/p/write": "3"})
        revision = store.delete_prefix("/p/")
        root = auth_client.enable(member)
        root.call("auth/role/add", name="some")
        root.grant("some", "READ", "/p/read")
        root.grant("some", "READWRITE", "/p/write")
        root.add_user("some", "some")
        self.browser.open(member, address("keys", "/p/"))
        self.browser.log_in("some", "some")
        self.browser.click("Deleted")
        self.browser.click("Undo", within=row_of(revision))
        self.browser.wait_for("dialog", "Skips 1 key. No permission to write:/p/read")
        self.assertIn("only the keys that you may read", self.browser.text("dialog"))
        self.browser.click("Undo")
        self.browser.wait_for("dialog", "Restored 1 key.Skipped 1 key. No permission to write:/p/read")
        self.assertNotIn("hidden", self.browser.text())
        self.assertEqual(KeyStore(member, root).values(), {"/p/write": "3"})

    def test_an_undo_goes_on_after_a_new_login(self):
        member = self.enterContext(harness.Member("--bcrypt-cost=4"))
        KeyStore(member).put("/p/key")
        revision = KeyStore(member).delete_prefix("/p/")
        auth_client.enable(member)
        self.browser.open(member, address("keys", "/p/"))
        self.browser.log_in("root", "root")
        self.browser.click("Deleted")
        self.browser.click("Undo", within=row_of(revision))
        self.browser.wait_for("dialog", "Brings back 1 key")
        member.restart()
        self.browser.log_in("root", "root")
        self.browser.click("Undo", within="dialog.undo")
        self.browser.wait_for(".notice", "Restored 1 key.")


if __name__ == "__main__":
    harness.main(only_ours="REST API and console")
