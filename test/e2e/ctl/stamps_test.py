#!/usr/bin/env python3
"""The time and the author of a write: visibility, persistence and --at. undo_sets_test.py chooses changes by them."""

import datetime
import json
import shutil
import tempfile
import unittest
from pathlib import Path

import harness
from harness import auth_client, certificates, lagging_member, store_damage, wait_until
from harness.backup_load import backup_lag
from harness.etcdutl import utl
from harness.faulty_disk import FaultyDisk
from harness.key_store import KeyStore
from harness.rest_client import Client
from harness.stamps import authors, history, lines_of, moment, shifted_clock

ROOT, ANN = "--user=root:root", "--user=ann:ann"
TODAY = r"(today|\w{3} \d+( \d+)?) \d\d:\d\d:\d\d"  # A test may run at midnight.


def value_at(member, key, time, *flags):
    return member.ctl("get", key, f"--at={time}", "--print-value-only", *flags).stdout.strip()


def refusal(member, *arguments):
    done = member.ctl(*arguments, check=False)
    assert done.returncode != 0 and not done.stdout, done.stdout
    return done.stderr


def add_ann(member):
    root = auth_client.enable(member)
    root.call("auth/role/add", name="app")
    root.grant("app", "READWRITE", "/app/", "/app0")
    root.add_user("ann", "app")
    return root


class Authors(unittest.TestCase):
    def test_without_authentication_it_is_the_address_on_every_way_in(self):
        with harness.Member() as member:
            began = datetime.datetime.fromisoformat(moment())
            member.ctl("put", "key", "grpc")
            KeyStore(member).put("key", "gateway")
            Client(member).put("/kv/key", b"rest")
            member.ctl("del", "key")
            ended = datetime.datetime.fromisoformat(moment())
            changes = history(member, "key")
            self.assertEqual([(change["author"], change["author_kind"]) for change in changes], [("127.0.0.1", "address")] * 4)
            times = [began, *(datetime.datetime.fromisoformat(change["time"]) for change in changes), ended]
            self.assertEqual(times, sorted(times))
            self.assertRegex(member.ctl("history", "key").stdout, rf"^\+ revision 2, version 1, {TODAY}, by 127.0.0.1\n")

            member.ctl("lock", "lock", "true")
            self.assertEqual({line["author"] for line in lines_of(member.ctl("undo", "--prefix=lock", "-w", "json"))},
                             {"127.0.0.1"})

    def test_a_certificate_names_the_author_and_its_name_stays_text(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        server, name = authority.sign("server", "", "IP:127.0.0.1"), "deploy\x1b[2J"
        with harness.Member(f"--cert-file={server[0]}", f"--key-file={server[1]}", f"--trusted-ca-file={authority.file}",
                            "--client-cert-auth",
                            credentials=harness.Credentials(authority.file, authority.sign("client", name))) as member:
            member.ctl("put", "key", "v")
            self.assertEqual([(change["author"], change["author_kind"]) for change in history(member, "key")],
                             [(name, "certificate")])
            for command in (["history", "key"], ["undo"], ["ls", "-l"], ["diff", "1"]):
                self.assertIn("deploy\\x1b[2J", member.ctl(*command).stdout)
            self.assertEqual(member.get("/kv/key")[1]["X-Etcd-Author"], "deploy%1B%5B2J")

    def test_an_expiry_says_that_a_lease_ended_and_a_revoke_names_its_user(self):
        with harness.Member("--bcrypt-cost=4", "--heartbeat-interval=50", "--election-timeout=500") as member:
            store = KeyStore(member, add_ann(member))
            lease = store.grant()
            store.put("key", lease=lease)
            store.revoke(lease)
            store.put("key", lease=int(store.call("lease/grant", TTL=2)["ID"]))
            wait_until("the lease has ended", lambda: not store.values("key"))
            self.assertEqual(authors(member, "key", ROOT), ["root", "root", "root", "lease ended"])
            self.assertRegex(member.ctl("history", "key", ROOT).stdout, rf"deleted, {TODAY}, lease ended\n")

    def test_a_reader_sees_users_and_only_root_sees_addresses(self):
        with harness.Member("--bcrypt-cost=4") as member:
            member.ctl("put", "/app/old", "v")
            root = add_ann(member)
            root.put("/app/new")
            root.put("/secret")
            ann = auth_client.User(member, "ann", "ann")
            self.assertEqual((authors(member, "/app/old", ROOT), authors(member, "/app/old", ANN)), (["127.0.0.1"], [None]))
            self.assertEqual(authors(member, "/app/new", ANN), ["root"])
            shown = [member.ctl(*command, ANN, *form).stdout for form in ([], ["-w", "json"])
                     for command in (["history", "/app/old"], ["undo"], ["ls", "-l", "/app/"], ["diff", "1", "/app/"])]
            shown += [str(member.get(path, headers=ann.headers())) for path in ("/kv//app/old", "/kv//app/")]
            self.assertEqual([text for text in shown if "127.0.0.1" in text or "secret" in text], [])
            self.assertIn("(hidden address)", shown[0])
            guessed = member.ctl("undo", "--by=127.0.0.1", ANN)
            self.assertEqual(guessed.stdout, "No key to undo.\n")
            self.assertIn("1 change was left out", guessed.stderr)
            self.assertIn("permission denied", refusal(member, "history", "/secret", ANN))
            self.assertIn("user name is empty", refusal(member, "get", "/app/new", "--at=now"))

    def test_diff_ls_and_the_rest_api_show_the_last_change(self):
        with harness.Member() as member:
            store = KeyStore(member)
            store.put_all({"app/changed": "old", "app/gone": "old", "app/folder/key": "v"})
            changed, gone = store.put("app/changed", "new"), store.delete("app/gone")
            stamp = {name: history(member, "app/changed")[-1][name] for name in ("time", "author", "author_kind")}
            differences = lines_of(member.ctl("diff", "2", "-w", "json"))
            self.assertEqual(differences[0],
                             {"key": "app/changed", "before": "old", "after": "new", "revision": changed} | stamp)
            self.assertEqual((differences[1]["revision"], differences[1]["time"]),
                             (gone, history(member, "app/gone")[-1]["time"]))
            self.assertEqual(json.loads(member.ctl("ls", "-l", "app/", "-w", "json").stdout)["entries"],
                             [{"name": "app/changed", "folder": False, "keys": 1, "revision": changed} | stamp,
                              {"name": "app/folder/", "folder": True, "keys": 1}])
            self.assertRegex(member.ctl("ls", "-l", "app/").stdout, rf"1 +{changed}  {TODAY} +127.0.0.1 +app/changed\n")
            headers = member.get("/kv/app/changed")[1]
            self.assertEqual((headers["X-Etcd-Time"], headers["X-Etcd-Author"]), (stamp["time"], "127.0.0.1"))
            self.assertLessEqual(stamp.items(), json.loads(member.get("/kv/app/")[2])["entries"][0].items())
            store.put_all({f"long/{number:020000}": "" for number in range(110)}, per_txn=10)
            self.assertEqual({entry.get("author") for entry in json.loads(member.get("/kv/long/")[2])["entries"]},
                             {"127.0.0.1"})


class Lifetime(unittest.TestCase):
    def test_all_members_agree_after_a_kill_a_repair_and_a_snapshot(self):
        with harness.Cluster(*lagging_member.FLAGS) as cluster:
            for number in range(70):  # more than one row
                KeyStore(cluster.members[number % 3]).put("key", str(number))
            expected = history(cluster.leader(), "key")
            self.assertEqual({change["author"] for change in expected}, {"127.0.0.1"})
            killed, repaired = cluster.followers()
            killed.kill()
            killed.start()
            store_damage.stop(repaired)
            shutil.rmtree(store_damage.store_of(repaired))
            repaired.start()
            writer = lagging_member.Writer(cluster.leader())
            away = lagging_member.left_behind(cluster, writer, lagging_member.BULK_BYTES, writer.bulk,
                                              lambda: writer.put(b"key", b"missed"))
            store_damage.wait_for_line(away, "applied snapshot")
            KeyStore(away).put("key", "later")
            answers = [history(member, "key") for member in cluster.members]
            self.assertEqual(answers, [[*expected, *answers[0][-2:]]] * 3)
            self.assertTrue(all("time" in change for change in answers[0]))

    def test_a_snapshot_and_the_backup_restore_them(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        with harness.Member(f"--backup-url=file://{folder}/backup") as member:
            wait_until("the backup has begun", lambda: backup_lag(member) == 0)
            for number in range(70):
                KeyStore(member).put("key", str(number))
            expected = history(member, "key")
            member.ctl("snapshot", "save", str(folder / "saved.db"))
            saved = moment()
            wait_until("it is in the backup", lambda: backup_lag(member) == 0)
        for source in ([folder / "saved.db"], [f"--from=file://{folder}/backup", "--bump-revision=0"]):
            restored = harness.Member()
            done = utl("snapshot", "restore", *source, f"--data-dir={restored.data_dir}",
                       f"--initial-cluster=default={restored.peer_url}", f"--initial-advertise-peer-urls={restored.peer_url}")
            self.assertEqual(done.returncode, 0, done.stderr)
            with restored:
                self.assertEqual(history(restored, "key"), expected)
                self.assertEqual([value_at(restored, "key", time) for time in (expected[-1]["time"], "now")], ["69", "69"])
                self.assertIn("began at revision 71", refusal(restored, "get", "key", f"--at={saved}"))

    def test_the_author_of_a_value_outlasts_a_compaction_and_a_defragmentation_erases_the_others(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        server = authority.sign("server", "", "IP:127.0.0.1")
        kept, erased = "Kq7vXw2ZpL9", "Rj4mYc8TbN3"
        writers = {name: harness.Credentials(authority.file, authority.sign(name, name)) for name in (kept, erased)}
        with harness.Member(f"--cert-file={server[0]}", f"--key-file={server[1]}", f"--trusted-ca-file={authority.file}",
                            "--client-cert-auth", credentials=writers[erased]) as member:
            for _ in range(70):
                KeyStore(member).put("busy")
            member.credentials = writers[kept]
            KeyStore(member).put("key")
            before = history(member, "key")
            member.restart()
            KeyStore(member).compact(KeyStore(member).put("busy"))
            member.ctl("defrag")

            def files_with(name):
                return [path for path in member.data_dir.rglob("*")
                        if path.is_file() and path.parent.name != "wal" and name.encode() in path.read_bytes()]
            member.stop()
            self.assertEqual((bool(files_with(kept)), files_with(erased)), (True, []))
            self.assertEqual(history(member.start(), "key"), before)


class At(unittest.TestCase):
    def write(self, member):
        store = KeyStore(member)
        store.put_all({"/app/a": "1", "/app/b": "1"})
        first = moment()
        store.put("/app/a", "2")
        store.delete("/app/b")
        second = moment()
        store.put("/app/a", "3")
        return first, second

    def check_commands(self, member, first, second, source):
        self.assertEqual([value_at(member, "/app/a", time) for time in (first, second)], ["1", "2"])
        read = member.ctl("get", "/app/", "--prefix", "--keys-only", "--order=DESCEND", "--limit=1", f"--at={first}")
        self.assertEqual((read.stdout, read.stderr), ("/app/b\n\n", source))
        self.assertEqual(lines_of(member.ctl("export", f"--at={second}")), [{"key": "/app/a", "value": "2"}])
        for times, value in (([first], "3"), ([first, second], "2")):
            differences = lines_of(member.ctl("diff", *(f"--at={time}" for time in times), "/app/", "-w", "json"))
            self.assertEqual([(line["key"], line["before"], line.get("after")) for line in differences],
                             [("/app/a", "1", value), ("/app/b", "1", None)])
            self.assertEqual(differences[0]["author"], "127.0.0.1")
        member.ctl("restore", "--prefix=/app/", f"--at={first}")
        self.assertEqual(KeyStore(member).values(), {"/app/a": "1", "/app/b": "1"})

    def test_from_the_history(self):
        with harness.Member() as member:
            self.check_commands(member, *self.write(member), source="")

    def test_from_the_backup(self):
        url = f"file://{self.enterContext(tempfile.TemporaryDirectory())}"
        with harness.Member(f"--backup-url={url}") as member:
            store = KeyStore(member)

            def backed_up():
                wait_until("it is in the backup", lambda: backup_lag(member) == 0)
                return moment()
            backed_up()
            store.put_all({"/app/a": "1", "/app/b": "1"})
            first = backed_up()
            store.put("/app/a", "2")
            store.delete("/app/b")
            second = backed_up()
            self.assertEqual(member.ctl("get", "/app/a", f"--at={first}").stderr, "")
            store.compact(store.put("/app/a", "3"))
            self.check_commands(member, first, second, source=f"using the backup at {url}\n")

    def test_the_backup_places_the_time_of_each_write_as_the_history_did(self):
        with harness.Member(f"--backup-url=file://{self.enterContext(tempfile.TemporaryDirectory())}") as member:
            store = KeyStore(member)
            wait_until("the backup has begun", lambda: backup_lag(member) == 0)
            for number in range(4):
                moment()
                store.put("key", str(number))
            changes = history(member, "key")
            moment()
            store.compact(store.put("key", "last"))
            self.assertEqual([value_at(member, "key", change["time"]) for change in changes], ["0", "1", "2", "3"])

    def test_the_backup_is_awaited_for_a_write_that_was_applied_long_after_its_time(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        disk, url = FaultyDisk(folder), f"file://{folder}/backup"
        with harness.Member(f"--backup-url={url}", environment=disk.environment) as member:
            store = KeyStore(member)
            wait_until("the backup has begun", lambda: backup_lag(member) == 0)
            disk.slow_down(600)
            store.put("key", "early")
            store.put("key", "late")  # It arrives before the mark of the first, and is applied after that mark's chunk began.
            self.assertEqual(value_at(member, "key", history(member, "key")[-1]["time"], f"--from={url}"), "late")
            disk.slow_down()

    def test_spellings(self):
        with harness.Member() as member:
            first, _ = self.write(member)
            self.assertEqual([value_at(member, "/app/a", time) for time in ("now", "0s", "10m", "-2d")], ["3", "3", "", ""])
            # A zone in which it is about noon, so that the day does not change during the test.
            then = datetime.datetime.fromisoformat(first)
            local = then + datetime.timedelta(hours=12 - then.hour)
            zone = {"TZ": f"TEST{then.hour - 12:+}"}
            for text, value in ((f"{local:%H:%M:%S.%f}", "1\n"), ("9:05", "")):
                read = member.ctl("get", "/app/a", "--print-value-only", "--at", text, environment=zone)
                self.assertEqual(read.stdout, value)
            self.assertIn(f"today {local:%H}:", member.ctl("history", "/app/a", environment=zone).stdout)
            self.assertIn("is in the future", member.ctl("get", "a", "--at=14:05", environment=zone, check=False).stderr)
            for wrong in ("", "14", "25:00", "14:05 pm", "2027-01-05 14:05", "yesterday"):
                self.assertIn("--at ", refusal(member, "get", "a", f"--at={wrong}"))
            self.assertIn("exclude each other", refusal(member, "export", "--at=10m", "--rev=2"))
            self.assertIn("need --at", refusal(member, "get", "a", "--from=file:///backup"))

    def test_a_time_that_cannot_be_placed_is_refused(self):
        with harness.Member() as member:
            first, second = self.write(member)
            self.assertIn("before the cluster's first write", refusal(member, "restore", "--prefix=/app/", "--at=2d"))
            KeyStore(member).compact(4)
            for command in (["get", "/app/a"], ["export"], ["diff"], ["restore", "/app/a"]):
                self.assertIn("compacted up to revision 4", refusal(member, *command, f"--at={first}"))
            self.assertEqual(value_at(member, "/app/a", second), "2")

    def test_a_restored_cluster_reads_the_time_before_its_restore_from_the_backup(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        with harness.Member(f"--backup-url=file://{folder}") as member:
            store = KeyStore(member)
            wait_until("the backup has begun", lambda: backup_lag(member) == 0)
            revision = store.put("key", "kept")
            store.put("key", "dropped")
            wait_until("it is in the backup", lambda: backup_lag(member) == 0)
            before_restore = moment()
            store.put("key", "dropped too")
            store_damage.stop(member)
            shutil.rmtree(member.data_dir)
            done = utl("snapshot", "restore", f"--from=file://{folder}", f"--revision={revision}",
                       f"--data-dir={member.data_dir}", f"--initial-cluster=default={member.peer_url}",
                       f"--initial-advertise-peer-urls={member.peer_url}")
            self.assertEqual(done.returncode, 0, done.stderr)
            KeyStore(member.start()).put("key", "new")
            self.assertEqual((value_at(member, "key", before_restore), value_at(member, "key", "now")), ("dropped", "new"))


class Clocks(unittest.TestCase):
    def check_wrong_clock(self, seconds):
        cluster = harness.Cluster()
        wrong = cluster.members[2]
        wrong.environment = shifted_clock(wrong.root, seconds)
        with cluster:
            right = KeyStore(cluster.members[0])
            right.put("key", "before")
            self.assertEqual(value_at(wrong, "key", moment()), "before")
            KeyStore(wrong).put("key", "through the wrong clock")
            between = moment()
            self.assertIn("clocks differ", refusal(wrong, "get", "key", f"--at={between}"))
            right.put("key", "after")
            answers = [history(member, "key") for member in cluster.members]
            self.assertEqual(answers, answers[:1] * 3)
            times = [datetime.datetime.fromisoformat(change["time"]) for change in answers[0]]
            self.assertEqual(round((times[1] - times[0]).total_seconds() / 3600), seconds // 3600)
            for member in cluster.members:
                self.assertIn("clocks differ", refusal(member, "get", "key", f"--at={between}"))
                self.assertIn("clocks differ", refusal(member, "undo", "--since=10m", "--apply"))
            self.assertIn("Would remove 1 key", wrong.ctl("undo", "--by=127.0.0.1").stdout)
            cluster.wait_for_equal_hashes()

    def test_a_member_that_is_an_hour_ahead(self):
        self.check_wrong_clock(3600)

    def test_a_member_that_is_an_hour_behind(self):
        self.check_wrong_clock(-3600)


if __name__ == "__main__":
    harness.main(at_a_time=2)
