#!/usr/bin/python3
"""The console's list of keys and its watch pane."""

import shutil

import harness
from harness.auth_client import User, text
from harness.browser import NARROW, ConsoleTest, address


class KeysTest(ConsoleTest):
    FLAGS = ("--max-txn-ops=5000", "--watch-progress-notify-interval=200ms")

    def setUp(self):
        super().setUp()
        self.client = User(self.member)

    def put_many(self, folder, count):
        for first in range(0, count, 5000):
            numbers = range(first, min(first + 5000, count))
            self.client.call("kv/txn", success=[{"request_put": {"key": text(f"{folder}{number:05}")}} for number in numbers])

    def delete(self, key):
        return int(self.client.call("kv/deleterange", key=text(key))["header"]["revision"])


class List(KeysTest):
    def scroll_to_row(self, count):
        def has_enough():
            self.browser.run("document.querySelector('.list .end')?.scrollIntoView()")
            return self.browser.run("return document.querySelectorAll('.rows a').length") > count + 50
        self.browser.wait_until(f"{count} rows", has_enough)
        self.browser.run("document.querySelectorAll('.rows a')[arguments[0]].scrollIntoView({ block: 'center' })", count)

    def top_of_row(self, number):
        return self.browser.run("return document.querySelectorAll('.rows a')[arguments[0]].getBoundingClientRect().top", number)

    def test_a_search_finds_what_is_written_later(self):
        self.put_many("many/", 20_100)  # more than one call scans
        self.open(address("keys", "many/"))
        self.browser.type("Search names", "needle ")
        self.browser.wait_until("the end of the search", lambda: self.browser.text(".list .end") == "0 keys found")
        self.client.put("many/00007needle")
        self.client.put("many/zneedle")
        self.browser.wait_for(".list .end", "2 keys found")
        self.assertEqual(self.browser.all(".rows .name"), ["00007needle", "zneedle"])

        self.browser.type("Search names", "")
        self.browser.click("Deleted", within=".tools")
        self.browser.wait_until("the end of the search", lambda: self.browser.text(".list .end") == "0 keys found")
        revision = self.delete("many/00003")
        self.browser.wait_for(".list .end", "1 key found")
        self.assertEqual(self.browser.all(".rows .name, .rows .about"), ["00003", f"deleted at revision {revision}"])
        self.browser.wait_for(".deletions", "many/00003")
        self.browser.screenshot("keys-deleted")

    def test_the_list_keeps_its_place(self):
        self.put_many("long/", 3000)
        self.open(address("keys", "long/"))
        self.scroll_to_row(700)
        top = self.top_of_row(700)
        self.browser.find(".rows .name", "00700").click()
        self.browser.wait_for(".key h1", "long/00700")
        self.assertEqual(self.top_of_row(700), top)
        self.assertEqual(self.browser.all(".rows [aria-current] .name"), ["00700"])
        self.client.put("long/00701x")
        self.browser.wait_for(".rows .name", "00701x")
        self.assertEqual(self.top_of_row(700), top)

        self.browser.click("long/", within=".crumbs")
        self.browser.set_size(NARROW)
        self.scroll_to_row(700)
        top = self.top_of_row(700)
        self.browser.find(".rows .name", "00700").click()
        self.browser.wait_for(".key h1", "long/00700")
        self.browser.click("‹ long/")
        self.browser.wait_for(".on-list")
        self.assertEqual(self.top_of_row(700), top)

    def test_a_flood_of_new_keys_is_loaded_only_on_demand(self):
        self.client.put("flood/z")
        self.open(address("keys", "flood/"))
        self.browser.wait_for(".list .end", "1 key in total")
        self.put_many("flood/", 3000)
        self.browser.wait_for(".list .end", "Loading more")
        self.assertEqual(self.browser.all(".rows .name"), [f"{number:05}" for number in range(400)])

    def test_the_list_and_the_page_agree_on_the_size(self):
        self.client.put("size/key", "hello world")
        self.open(address("key", "size/key"))
        for selector in (".rows .about", ".key .facts", ".history .about"):
            self.browser.wait_for(selector, "11\u00a0B")

    def test_the_list_follows_a_member_that_fails_hangs_and_restarts(self):
        self.client.put("faults/first")
        with self.proxy.fail("browse/list", "etcdserver: planted"):
            self.open(address("keys", "faults/"))
            self.browser.wait_for(".list .end", "planted")
        self.browser.wait_for(".list .end", "1 key in total")
        self.member.pause()
        self.browser.wait_for(".list .end", "does not answer")
        self.assertEqual(self.browser.all(".rows .name"), ["first"])
        self.member.kill()
        self.member.start()
        self.client.put("faults/second")
        self.browser.wait_for(".list .end", "2 keys in total")


class Watch(KeysTest):
    def watch(self, folder):
        self.open(address("watch", folder))
        self.browser.wait_for(".detail", "Waiting for changes")

    def test_a_cut_is_marked_and_spares_characters(self):
        self.watch("cut/")
        self.client.put("cut/amount", "x" * 71 + "amount=1234567890")
        self.client.put("cut/japanese", "日本語" * 40)
        self.browser.wait_for(".detail", "2 changes")
        japanese, amount = self.browser.all(".events .value")
        self.assertRegex(amount, "^x+…x*amount=1234567890$")
        self.assertRegex(japanese, "^[日本語]+…[日本語]+$")
        self.browser.screenshot("keys-watch")

    def test_a_refused_watch_can_be_started_again(self):
        with self.proxy.fail("v3/watch", "etcdserver: permission denied", code=7, status=403):
            self.open(address("watch", "refused/"))
            self.browser.wait_for(".detail .warning", "has stopped")
        self.browser.click("Start again")
        self.browser.wait_for(".detail", "Waiting for changes")
        self.client.put("refused/key")
        self.browser.wait_for(".detail", "1 change")
        self.assertEqual(self.browser.all(".events .tag"), ["created", "gap"])

    def test_a_hung_member_is_reported_and_nothing_is_missed(self):
        self.watch("hung/")
        self.member.pause()
        self.browser.wait_for("#stale", "does not answer")
        self.member.resume()
        self.client.put("hung/key")
        self.browser.wait_for("#stale[hidden]")
        self.browser.wait_for(".detail", "1 change")
        self.assertEqual(self.browser.all(".events .tag"), ["created"])

    def test_a_quiet_folder_has_no_gap_after_a_compaction_and_a_restart(self):
        self.watch("quiet/")
        self.client.put("other")
        self.client.call("kv/compaction", revision=self.client.put("other")["header"]["revision"])
        # Each progress notification redraws the status, and so removes the mark. The first may be older than the puts.
        for _ in range(2):
            self.browser.run("document.querySelector('.watch [role=status] p').id = 'mark'")
            self.browser.wait_for_no("#mark")
        self.member.restart()
        self.client.put("quiet/key")
        self.browser.wait_for(".detail", "1 change")
        self.assertEqual(self.browser.all(".events .tag"), ["created"])

    def test_it_goes_on_when_the_member_returns_with_older_data(self):
        self.watch("older/")
        for _ in range(3):
            self.client.put("older/lost")
        self.browser.wait_for(".detail", "3 changes")
        self.member.kill()
        shutil.rmtree(self.member.data_dir)
        self.member.start()
        self.browser.wait_for(".events", "older revision")
        self.browser.wait_for(".detail .warning", "may have been missed")
        self.client.put("older/new")
        self.browser.wait_for(".events", "new")

    def test_it_resumes_after_a_restart_and_reports_a_gap(self):
        self.watch("resume/")
        with self.proxy.drop("v3/watch"):
            self.member.restart()
            self.browser.wait_for(".detail .warning", "will resume")
            self.client.put("resume/meanwhile")
        self.browser.wait_for(".events", "meanwhile")
        self.assertEqual(self.browser.all(".detail .warning"), [])

        with self.proxy.drop("v3/watch"):
            self.member.restart()
            self.client.put("resume/missed")
            self.client.call("kv/compaction", revision=self.client.put("other")["header"]["revision"])
        self.browser.wait_for(".detail .warning", "may have been missed")
        self.delete("resume/meanwhile")
        self.browser.wait_for(".events", "deleted")
        self.assertEqual(self.browser.all(".events .tag"), ["deleted", "gap", "created"])


if __name__ == "__main__":
    harness.main()
