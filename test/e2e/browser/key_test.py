#!/usr/bin/python3
"""The console's page of one key: its versions, its editor, and the form for a new key."""

import base64
import datetime
import json
import random
import threading

import harness
from harness import stamps
from harness.auth_client import User, enable, text
from harness.browser import NARROW, ConsoleTest, address
from harness.raw_grpc import field

RECORD_COPIES = "navigator.clipboard.writeText = async (text) => { document.title = text; }"


class KeyTest(ConsoleTest):
    FLAGS = ("--bcrypt-cost=4",)

    def setUp(self):
        super().setUp()
        self.client = User(self.member)
        self.key = self.id().rpartition(".")[2] + "/key"

    def put(self, value, **more):
        """Returns the revision."""
        value = base64.b64encode(value if isinstance(value, bytes) else value.encode()).decode()
        return int(self.client.call("kv/put", key=text(self.key), value=value, **more)["header"]["revision"])

    def stored(self):
        pair = self.client.call("kv/range", key=text(self.key)).get("kvs", [{}])[0]
        return base64.b64decode(pair.get("value", "")), int(pair.get("lease", 0))

    def grant(self, lease):
        self.client.call("lease/grant", ID=lease, TTL=600)
        return lease

    def open_key(self):
        self.open(address("key", self.key))

    def click(self, *labels):
        for label in labels:
            self.browser.click(label, within=".detail")

    def facts(self):
        return dict(zip(self.browser.all(".key dt"), self.browser.all(".key dd")))

    def open_revision(self, revision):
        self.click(f"Revision {revision:,}")
        self.browser.wait_until("the old revision", lambda: self.facts().get("Revision") == f"{revision:,}")

    def review(self, value):
        self.browser.type("Value", value, within=".detail")
        self.click("Review changes")

    def wait_until_saved(self):
        self.browser.wait_for_no(".editor")


class Versions(KeyTest):
    def test_an_old_revision_is_described_copied_and_kept(self):
        old = self.put("old")
        self.put("the current value")
        self.open_key()
        self.open_revision(old)
        newest = self.put("a third value")
        self.browser.wait_for(".key .warning", f"(revision {newest})")
        self.assertEqual(self.facts(), {"Revision": str(old), "Created": str(old), "Version": "1", "Size": "3\u00a0B"})
        self.assertEqual(self.browser.all(".key pre"), ["old"])
        self.browser.screenshot("key-old")
        self.browser.run(RECORD_COPIES)
        self.click("Copy", "Download")
        self.assertEqual((self.browser.downloaded().read_bytes(), self.browser.driver.title), (b"old", "old"))
        self.click("Show the current value")
        self.browser.wait_for(".key pre", "a third value")

    def test_a_busy_key_is_rolled_back(self):
        old = self.put("good")
        self.put("bad")
        self.open_key()
        self.open_revision(old)
        stop = threading.Event()

        def touch():
            while not stop.wait(0.02):
                self.client.call("kv/put", key=text(self.key), ignore_value=True)
        writer = threading.Thread(target=touch)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(stop.set)
        self.click("Restore")
        self.browser.wait_for(".key .warning", "has changed")
        self.click("Save")
        self.browser.wait_for(".editor .warning", "Another client changed")
        self.assertEqual(self.stored(), (b"bad", 0))
        self.click("Overwrite")
        self.wait_until_saved()
        self.assertEqual(self.stored(), (b"good", 0))

    def test_a_restore_says_what_becomes_of_the_lease(self):
        self.put("leased", lease=self.grant(-5))
        self.open_key()
        self.browser.wait_for(".key .facts", "fffffffffffffffb, expires in")
        self.assertEqual(self.browser.all(".key .facts a", "href"), ["#/leases/fffffffffffffffb"])
        self.client.call("kv/deleterange", key=text(self.key))
        self.click("Restore")
        self.browser.wait_for(".editor select", "Attach the former lease fffffffffffffffb")
        self.assertEqual(self.browser.all(".editor .diff .line"), ["+leased"])
        self.browser.screenshot("key-restore")
        self.click("Save")
        self.wait_until_saved()
        self.assertEqual(self.stored(), (b"leased", -5))

        self.client.call("lease/revoke", ID=-5)
        self.click("Restore")
        self.browser.wait_for(".editor .warning", "has ended. The key will be permanent")
        self.put("other", lease=self.grant(7))
        self.click("Save")
        self.browser.wait_for(".editor .warning", "keeps its current lease 0000000000000007")
        self.put("third", lease=self.grant(8))
        self.click("Overwrite")
        self.browser.wait_for(".editor .warning", "keeps its current lease 0000000000000008")
        self.click("Overwrite")
        self.wait_until_saved()
        self.assertEqual(self.stored(), (b"leased", 8))

    def test_a_restore_goes_on_when_the_lease_ends_or_cannot_be_asked_for(self):
        self.put("leased", lease=self.grant(9))
        self.client.call("kv/deleterange", key=text(self.key))
        self.open_key()
        with self.proxy.fail("lease/timetolive", "etcdserver: planted"):
            self.click("Restore")
            self.browser.wait_for("#notices", "planted")
        self.click("Restore")
        self.browser.wait_for(".editor select", "Attach the former lease")
        self.client.call("lease/revoke", ID=9)
        self.click("Save")
        self.browser.wait_for(".editor .warning", "has ended. The key will be permanent")
        self.click("Save")
        self.wait_until_saved()
        self.assertEqual(self.stored(), (b"leased", 0))

    def test_a_compaction_takes_its_versions_off_a_history_that_is_in_use(self):
        old = self.put("old")
        self.put("between")
        newest = self.put("new")
        self.open_key()
        self.open_revision(old)
        self.client.call("kv/compaction", revision=newest)
        self.browser.wait_until("one version", lambda: self.browser.all(".history button") == [f"Revision {newest}"])
        self.assertEqual(self.browser.all(".key pre"), ["old"])

    def test_large_values_are_compared_and_restored(self):
        document = json.dumps([{"n": number} for number in range(63_000)]).encode()
        binaries = [random.Random(seed).randbytes(1_100_000) for seed in (1, 2)]
        for old, new in ((document, b"[]"), binaries):
            revision = self.put(old)
            self.put(new)
            self.browser.reset()
            self.open_key()
            self.click("Changes")
            self.browser.wait_for(".key .diff")
            self.open_revision(revision)
            self.click("Restore", "Save")
            self.wait_until_saved()
            self.assertTrue(self.stored() == (old, 0))

    def test_an_old_revision_comes_into_sight(self):
        old = self.put("old")
        for _ in range(15):
            self.put("line\n" * 100)
        self.open_key()
        self.open_revision(old)
        self.assertTrue(self.browser.is_in_sight(".key pre"))

    def test_the_history_and_the_list_say_who_wrote_and_when(self):
        self.put("v", lease=self.client.call("lease/grant", TTL=2)["ID"])
        self.open_key()
        self.browser.wait_for(".history .stamp", "lease ended")
        self.put("again")
        self.browser.wait_for(".rows .stamp", "by 127.0.0.1")
        self.browser.wait_until("three changes", lambda: len(self.browser.all(".history time")) == 3)
        shown = [datetime.datetime.fromisoformat(time) for time in self.browser.all(".history time", "datetime")]
        recorded = [datetime.datetime.fromisoformat(change["time"]) for change in stamps.history(self.member, self.key)]
        self.assertEqual(shown, recorded[::-1])
        self.browser.screenshot("key-stamps")

    def test_a_secret_stays_masked_in_a_restore(self):
        self.key = "/registry/secrets/default/restored"
        old = self.put('{"password": "hunter2"}')
        self.put('{"password": "swordfish"}')
        self.open_key()
        self.open_revision(old)
        self.click("Restore")
        self.browser.wait_for(".editor", "Reveal secret")
        self.assertNotRegex(self.browser.text(), "hunter2|swordfish")
        self.click("Reveal secret")
        self.browser.wait_for(".editor .diff", "hunter2")

    def test_a_kubernetes_object_is_copied_as_it_is_shown(self):
        self.put(b"k8s\0" + field(1, field(1, b"v1") + field(2, b"ConfigMap")) + field(2, field(1, field(1, b"settings"))))
        self.open_key()
        self.browser.wait_for(".key pre", "settings")
        self.browser.run(RECORD_COPIES)
        self.click("Copy")
        self.browser.wait_for("#notices", "Copied.")
        self.assertEqual(self.browser.driver.title.split(), self.browser.text(".key pre").split())

    def test_hexadecimal_rows_follow_the_width_of_the_window(self):
        self.put(bytes(range(64)))
        self.open_key()
        self.browser.wait_for("pre.hex", "000010")
        self.browser.set_size(NARROW)
        self.browser.wait_for("pre.hex", "000008")

    def test_a_large_binary_value_is_replaced_with_a_file(self):
        value = random.Random(3).randbytes(1_100_000)
        self.put(value)
        self.open_key()
        self.click("Edit")
        file = self.browser.home / "changed"
        file.write_bytes(b"\0" + value)
        self.browser.find("input", "New value").send_keys(str(file))
        self.click("Save")
        self.wait_until_saved()
        self.assertTrue(self.stored() == (b"\0" + value, 0))

    def test_changes_tells_a_failure_from_a_compaction(self):
        self.put("one")
        revision = self.put("two")
        self.open_key()
        self.browser.wait_for(".key pre", "two")
        with self.proxy.drop("kv/range"):
            self.click("Changes")
            self.browser.wait_for(".key .warning", "could not be read")
        self.click("Try again")
        self.browser.wait_for(".diff .removed", "one")
        self.client.call("kv/compaction", revision=revision)
        self.click("Text", "Changes")
        self.browser.wait_for(".key", "The previous version was compacted")

    def test_a_deletion_asks_again_after_a_write_and_can_be_undone(self):
        self.put("seen")
        self.open_key()
        self.click("Delete")
        self.browser.wait_for("dialog")
        self.put("unseen")
        self.browser.click("Delete")
        self.browser.click("Delete anyway")
        self.browser.wait_for(".key .warning", "The key was deleted")
        self.browser.click("Undo", within="#notices")
        self.browser.wait_until("the key", lambda: self.stored() == (b"unseen", 0))

    def test_the_page_follows_a_member_that_fails_hangs_and_restarts(self):
        self.put("before")
        with self.proxy.fail("browse/history", "etcdserver: planted"):
            self.open_key()
            self.browser.wait_for(".key .warning", "planted")
        self.browser.wait_for(".key pre", "before")
        with self.proxy.hang("browse/history"):
            self.browser.wait_for("#stale", "does not answer")
            self.member.restart()
        self.put("after")
        self.browser.wait_for(".key pre", "after")
        self.browser.wait_for("#stale[hidden]")


class Editing(KeyTest):
    def edit(self, value):
        self.put("first")
        self.open_key()
        self.click("Edit")
        self.review(value)

    def lose_a_save(self):
        with self.proxy.lose_answer("kv/txn"):
            self.click("Save")
            self.browser.wait_for("#notices", "may still take effect")

    def test_a_button_that_writes_takes_no_click_that_is_on_its_way(self):
        self.open()
        self.browser.watch_new_buttons()
        self.edit("mine")
        self.put("theirs")
        self.click("Save", "Overwrite", "Delete")
        self.browser.click("Delete", within="dialog")
        self.browser.wait_for(".notice", "Undo")
        writing = {one for one in self.browser.new_buttons() if one[0] in ("Save", "Overwrite", "Undo")}
        self.assertEqual(writing, {("Save", True), ("Overwrite", True), ("Undo", True)})

    def test_the_write_of_another_client_does_not_move_the_buttons(self):
        self.edit("mine")
        save = self.browser.find("button", "Save", within=".detail")
        place = save.rect
        self.put("theirs")
        self.browser.wait_for(".key .warning", "has changed")
        self.assertEqual(save.rect, place)

    def test_a_save_is_repeated_after_a_lost_answer(self):
        self.edit("mine")
        self.lose_a_save()
        self.click("Save")
        self.wait_until_saved()
        self.assertEqual((self.stored(), self.facts()["Version"]), ((b"mine", 0), "2"))

    def test_editing_goes_on_after_a_lost_answer(self):
        self.edit("mine")
        self.lose_a_save()
        self.browser.wait_for(".key", "Your last Save has taken effect")
        self.click("Keep editing")
        self.review("mine again")
        self.click("Save")
        self.wait_until_saved()
        self.assertEqual(self.stored(), (b"mine again", 0))

    def test_another_client_is_noticed_after_a_lost_answer(self):
        self.edit("mine")
        self.lose_a_save()
        self.put("theirs")
        self.click("Save")
        self.browser.wait_for(".editor .warning", "Another client changed")
        self.assertEqual(self.stored(), (b"theirs", 0))
        self.browser.screenshot("key-conflict")

    def test_a_conflict_that_could_not_be_shown_is_not_overwritten(self):
        self.put("first", lease=self.grant(1))
        self.open_key()
        self.click("Edit")
        self.review("mine")
        self.put("theirs")
        with self.proxy.fail("lease/timetolive", "etcdserver: planted"):
            self.click("Save")
            self.browser.wait_for("#notices", "planted")
        self.click("Save")
        self.browser.wait_for(".editor .warning", "Another client changed")
        self.assertEqual(self.stored(), (b"theirs", 0))

    def test_the_end_of_the_lease_is_not_blamed_on_another_client(self):
        self.put("first", lease=self.grant(2))
        self.open_key()
        self.click("Edit")
        self.review("mine")
        self.client.call("lease/revoke", ID=2)
        self.click("Save")
        self.browser.wait_for(".editor .warning", "has ended. The key will be permanent")
        self.assertNotIn("Another client", self.browser.text(".editor"))

    def test_a_late_overwrite_does_not_replace_a_later_save(self):
        self.edit("abandoned")
        self.put("theirs")
        self.click("Save")
        self.browser.wait_for(".editor .warning", "Another client changed")
        with self.proxy.drop("kv/txn"):
            self.click("Overwrite")
            self.browser.wait_for("#notices", "may still take effect")
        late = [body for path, body in self.proxy.requests if path.endswith("kv/txn")][-1]
        self.click("Keep editing")
        self.review("final")
        self.click("Save")
        self.wait_until_saved()
        self.client.call("kv/txn", **json.loads(late))
        self.assertEqual(self.stored(), (b"final", 0))

    def test_a_slow_save_keeps_later_typing(self):
        self.edit("second")
        with self.proxy.hang("kv/txn"):
            self.click("Save", "Keep editing")
            self.browser.type("Value", "third", within=".detail")
        self.browser.wait_for("#notices", "Saved")
        self.assertEqual(self.stored(), (b"second", 0))
        self.click("Review changes", "Save")
        self.wait_until_saved()
        self.assertEqual(self.stored(), (b"third", 0))

    def test_discard_says_that_a_sent_write_may_happen(self):
        self.edit("second")
        self.click("Cancel")
        self.browser.wait_for("dialog", "Discard")
        self.assertNotIn("may still", self.browser.text("dialog"))
        self.browser.click("Cancel")
        with self.proxy.hang("kv/txn"):
            self.click("Save", "Cancel")
            self.browser.wait_for("dialog", "may still take effect")
            self.browser.click("Discard")
            self.click("Edit")
            self.browser.type("Value", "another draft", within=".detail")
        self.browser.wait_for("#notices", "Saved")
        self.assertEqual(self.browser.find("textarea").get_property("value"), "another draft")

    def test_a_new_key_with_a_lease_survives_a_lost_answer(self):
        self.open(address("new", ""))
        for label, typed in (("key", self.key), ("value", "new"), ("ttl", "600")):
            self.browser.type(label, typed, within=".detail")
        self.lose_a_save()
        self.assertEqual(self.stored()[0], b"new")
        self.click("Save")
        self.browser.wait_for(".key .facts", "expires in")


class Permissions(KeyTest):
    def test_buttons_follow_the_permissions_in_place(self):
        old = self.put("old")
        self.put("new")
        enable(self.member)
        root = User(self.member, "root", "root")
        root.call("auth/role/add", name="staff")
        root.grant("staff", "READ", "a", "z")
        root.add_user("ann", "staff")
        self.open_key()
        self.browser.log_in("ann", "ann")
        self.open_revision(old)
        self.assertEqual({"Restore", "New key"} & set(self.browser.all("main a, main button")), set())
        root.grant("staff", "READWRITE", "a", "z")
        self.browser.wait_for(".key button", "Restore")
        self.browser.wait_for(".list a", "New key")
        self.assertEqual(self.browser.all(".key pre"), ["old"])
        root.revoke("staff", "a", "z")
        self.browser.wait_for(".key .warning", "permission")
        self.assertEqual(self.browser.all(".key pre"), [])


if __name__ == "__main__":
    harness.main()
