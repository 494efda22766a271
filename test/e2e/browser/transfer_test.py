#!/usr/bin/python3
"""Import, export and the snapshot's download in a browser. web/transfer_test.py has the member's side."""

import json
import socket
import tempfile
from pathlib import Path

import harness
from harness.auth_client import text
from harness.browser import NARROW, BrowserTest, ConsoleTest, address
from harness.key_store import KeyStore

WRITING = "write=true"


def records(folder, count):
    return "".join(json.dumps({"key": f"{folder}{number:05}", "value": "v"}) + "\n" for number in range(count))


class Transfer(ConsoleTest):
    def open_folder(self, folder):
        self.open("keys/" + text(folder).rstrip("="))

    def exported(self, folder):
        return self.member.ctl("export", folder).stdout


class Import(Transfer):
    def choose(self, folder, content):
        file = Path(self.enterContext(tempfile.TemporaryDirectory()), "keys.jsonl")
        file.write_text(content)
        self.open_folder(folder)
        self.browser.click("Import")
        self.browser.find("input", "file").send_keys(str(file))
        self.browser.click("Check")

    def start_import(self, folder):
        """Of three pieces."""
        self.choose(folder, records(folder, 4200))
        self.browser.click("Import 4,200 keys")

    def test_the_records_of_etcdctl_get_are_refused_until_their_encoding_is_chosen(self):
        self.choose("", json.dumps({"key": text("get/a"), "create_revision": 2, "version": 1, "value": text("one")}))
        self.browser.wait_for("dialog .warning", "line 1: key and value look like base64")
        self.browser.screenshot("import-refused")
        self.assertEqual(self.exported(text("get/a")), "")
        self.browser.find("select", "encoding").send_keys("In base64")
        self.browser.click("Check")
        self.browser.wait_for("dialog dd", "get/a")
        self.browser.click("Import 1 key")
        self.browser.wait_for(".notice", "Imported 1 key.")
        self.assertEqual(self.exported("get/"), '{"key":"get/a","value":"one"}\n')

    def test_the_preview_names_the_keys_and_the_result_counts_the_write_of_a_second_client(self):
        self.member.ctl("put", "view/00000", "v")
        self.member.ctl("put", "view/00001", "old")
        odd = [{"key": "view/<b>\n" + "x" * 300, "value": "", "lease": "1f"}, {"key": "elsewhere", "value": ""}]
        self.choose("view/", records("view/", 10) + "\n".join(map(json.dumps, odd)))
        self.browser.wait_for("dialog", "Import 9 keys?")
        for part in ("New: 8 keys\nview/00002", "and 3 more", "Overwritten: 1 key\nview/00001", "already: 1 key\nview/00000",
                     "lease: 1 key\nview/<b>\\x0a", "outside this folder: 1 key\nelsewhere"):
            self.assertIn(part, self.browser.text("dialog"))
        self.browser.screenshot("import-preview")
        self.browser.set_size(NARROW)
        dialog = self.browser.find("dialog", within="body")
        self.assertLessEqual(dialog.get_property("scrollWidth"), dialog.get_property("clientWidth"))
        self.assertEqual(self.exported("view/").count("\n"), 2)
        self.member.ctl("put", "view/00002", "v")
        self.browser.click("Import 9 keys")
        self.browser.wait_for(".notice", "Imported 8 keys and skipped 4.")

    def test_a_lease_and_a_repeated_key_are_named_and_later_writes_stay(self):
        store = KeyStore(self.member)
        store.put("odd/00001", "leased", store.grant())
        store.put("odd/00002", "last")
        repeats = "".join(json.dumps({"key": f"odd/{number:05}", "value": "last"}) + "\n" for number in (0, 2))
        self.choose("odd/", records("odd/", 3000) + repeats)
        self.browser.wait_for("dialog", "Import 2,999 keys?")
        for part in ("New: 2,998 keys", "lose their lease: 1 key\nodd/00001", "already: 1 key\nodd/00002", "2 lines"):
            self.assertIn(part, self.browser.text("dialog"))
        store.put("odd/02999", "theirs")
        self.browser.click("Import 2,999 keys")
        self.browser.wait_for(".notice.bad", "2,998 keys and skipped 2. Changed since the preview, and left alone:odd/02999")
        stored = store.values("odd/")
        self.assertEqual([stored[f"odd/{number:05}"] for number in (0, 1, 2, 2999)], ["last", "v", "last", "theirs"])

    def test_an_error_in_the_last_line_is_found_before_any_write(self):
        self.choose("late/", records("late/", 2500) + "key,value\n")
        self.browser.wait_for("dialog .warning", "line 2501: it is not a JSON object")
        self.assertEqual(self.exported("late/"), "")

    def test_an_empty_file(self):
        self.choose("empty/", "")
        self.browser.wait_for("dialog", "The file has no records.")

    def test_a_stop_while_the_member_hangs_awaits_the_piece(self):
        with self.proxy.hang("line=2049&leased=false&" + WRITING):
            self.start_import("stop/")
            self.browser.wait_for("dialog", "2,048 keys, ")
            self.assertEqual(self.browser.driver.switch_to.active_element.tag_name, "dialog")  # Enter stops nothing.
            self.browser.screenshot("import-progress")
            self.browser.click("Stop")
        self.browser.wait_for(".notice.bad", "stopped at line 4097, after it wrote 4,096 keys. To continue")
        self.assertEqual(self.exported("stop/").count("\n"), 4096)

    def test_a_lost_answer_is_reported_and_a_restarted_member_takes_the_rest(self):
        with self.proxy.lose_answer("line=2049&leased=false&" + WRITING):
            self.start_import("lost/")
            self.browser.wait_for(".notice.bad", "after it wrote 2,048 keys. Some of the next keys may have been written too.")
        self.assertEqual(self.browser.all(".notice.bad", "data-error"), [None])  # Leaving the page does not remove it.
        self.choose("lost/", records("lost/", 4200))
        self.browser.wait_for("dialog", "Import 104 keys?")
        self.member.restart()
        self.browser.click("Import 104 keys")
        self.browser.wait_for(".notice", "Imported 104 keys and skipped 4,096.")


class Downloads(Transfer):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.member.ctl("import", stdin=records("größe/", 3) + '{"key":"größe/odd","value":"\\u202e\\b"}')
        cls.member.get("/kv/large/a", "PUT", b"x" * 1_000_000)

    def test_an_export_is_the_file_of_etcdctl(self):
        self.open_folder("größe/")
        self.browser.click("Export")
        self.browser.wait_for(".notice", "Exported 4 keys")
        self.assertEqual(self.browser.downloaded("etcd-größe.jsonl").read_text(), self.exported("größe/"))

    def test_a_snapshot_does_not_pass_through_the_page(self):
        self.open()
        with self.proxy.hang("download?ticket"):
            self.browser.click("Download snapshot")
            self.browser.wait_for(".notice", "Downloading the snapshot: 0\u00a0B of ")
            self.browser.screenshot("snapshot-progress")
        self.browser.wait_for(".notice", "Snapshot downloaded")
        saved = Path(self.enterContext(tempfile.TemporaryDirectory()), "snapshot")
        self.member.ctl("snapshot", "save", str(saved))
        self.assertTrue(self.browser.downloaded("etcd-snapshot-*.db").read_bytes() == saved.read_bytes())
        self.assertEqual([path for path, _ in self.proxy.requests if "maintenance/snapshot" in path], [])

    def test_a_refusal_appears_on_the_page(self):
        self.open_folder("large/")
        with self.proxy.fail("downloads", "etcdserver: no leader"):
            self.browser.click("Export")
            self.browser.wait_for(".notice.bad", "The download of the export failed. This member cannot reach a quorum.")
        self.assertEqual(list(self.browser.downloads.iterdir()), [])

    def test_a_member_that_hangs_is_reported(self):
        self.open_folder("large/")
        with self.proxy.hang("downloads?id"):
            self.browser.click("Export")
            self.browser.wait_for(".notice.bad", "The download of the export failed. The member did not answer in time.")
        self.assertEqual(self.browser.all(".notice.busy"), [])

    def assert_nothing_is_saved(self):
        """The browser has dealt with the failed download once it has saved a later one."""
        self.open_folder("größe/")
        self.browser.click("Export")
        later = self.browser.downloads / "etcd-größe.jsonl"
        self.browser.wait_until("the later file", lambda: later.exists() and later.stat().st_size)
        complete = [file for file in self.browser.downloads.iterdir()
                    if file.suffix not in (".crdownload", ".part") and not file.name.startswith(".") and file.stat().st_size]
        self.assertEqual(complete, [later])

    def test_a_compaction_by_a_second_client_fails_the_download(self):
        self.open_folder("large/")
        with self.proxy.hang("download?ticket") as fault:
            self.browser.click("Export")
            fault.wait()
            put = json.loads(self.member.ctl("put", "other", "v", "-w", "json").stdout)
            self.member.ctl("compact", str(put["header"]["revision"]))
        self.browser.wait_for(".notice.bad", "The download of the export failed. That revision has been compacted.")
        self.assert_nothing_is_saved()

    def test_a_download_that_is_cut_leaves_no_shorter_file(self):
        self.open_folder("large/")
        with self.proxy.hang("download?ticket", times=1) as fault:
            self.browser.click("Export")
            fault.wait()
            path = next(path for path, _ in self.proxy.requests if "download?ticket" in path)
            with socket.create_connection(self.proxy.member_address) as member:
                # Like nginx by default, this asks with HTTP/1.0, which has no chunks, and answers with HTTP/1.1.
                member.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
                fault.answer = member.makefile("rb").read(500_000).replace(b"HTTP/1.0", b"HTTP/1.1", 1)
        self.assert_nothing_is_saved()

    def test_a_restart_ends_the_download(self):
        self.open_folder("large/")
        with self.proxy.hang("download?ticket") as fault:
            self.browser.click("Export")
            fault.wait()
            self.member.restart()
        self.browser.wait_for(".notice.bad", "may have failed: see the browser's list of downloads")
        self.assert_nothing_is_saved()


class WithoutQuorum(BrowserTest):
    def test_an_export_warns_that_it_may_be_old(self):
        cluster = self.enterContext(harness.Cluster(size=2))
        member = cluster.followers()[0]
        member.ctl("put", "f/a", "v")
        self.browser.open(member, address("keys", "f/"))
        cluster.leader().kill()
        harness.wait_until("no leader", lambda: "leader" not in member.status())
        self.browser.click("Export")
        self.browser.wait_for(".notice.bad", "may lack the latest writes")
        self.assertEqual(self.browser.downloaded("etcd-f.jsonl").read_text(), '{"key":"f/a","value":"v"}\n')


if __name__ == "__main__":
    harness.main()
