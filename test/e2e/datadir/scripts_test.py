#!/usr/bin/env python3
"""What scripts and operators do to a data directory of Go etcd: clean-up jobs, a start as root, a reset, member/snap/db."""

import json
import os
import shutil
import unittest

import harness
from harness import Cluster, Member, seccomp, wait_until
from harness.database_file import wait_for_bytes
from harness.etcdutl import config_file_flag, utl
from harness.health_reports import doctor, findings
from harness.lineages import restore, wipe
from harness.store_damage import contents, put

NOBODY = 65534


def copied_revision(member):
    copy = shutil.copy(member.data_dir / "member/snap/db", member.root / "copy.db")
    return json.loads(utl("snapshot", "status", copy, "-w", "json").stdout)["revision"]


def give_away(folder):
    for path in (folder, *folder.rglob("*")):
        os.chown(path, NOBODY, NOBODY)


def owners(folder):
    return {(path.stat().st_uid, path.stat().st_gid) for path in folder.rglob("*")}


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class AnotherUsersFolder(unittest.TestCase):
    def setUp(self):
        self.member = Member("--peer-auto-tls", peer_scheme="https")
        self.addCleanup(self.member.remove)
        self.folder = self.member.root
        give_away(self.folder)

    def succeeds(self, *arguments):
        done = utl(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_new_members_logs_and_snapshots_belong_to_root(self):
        self.member.flags += [f"--log-outputs=stderr,{self.folder}/log", f"--wal-dir={self.folder}/wal"]
        self.member.start().ctl("snapshot", "save", f"{self.folder}/saved.db")
        self.succeeds("snapshot", "restore", self.folder / "saved.db", "--data-dir", self.folder / "below/restored")
        self.assertEqual(owners(self.folder), {(0, 0)})

    @harness.only_ours("Files that root creates")
    def test_copies_of_that_users_member_belong_to_root(self):
        self.member.start().stop()
        copies = self.folder / "copies"
        copies.mkdir()
        give_away(self.folder)
        self.succeeds("snapshot", "save", copies / "saved.db", "--data-dir", self.member.data_dir)
        self.succeeds("salvage", copies / "salvaged.db", "--data-dir", self.member.data_dir)
        other = Member(data_dir=copies / "restored")
        self.addCleanup(other.remove)
        self.succeeds("restore", config_file_flag(other, other.root), copies / "saved.db")
        self.assertEqual((owners(copies), owners(self.member.data_dir)), ({(0, 0)}, {(NOBODY, NOBODY)}))

    @harness.only_ours("Files that root creates")
    def test_what_that_user_has_prepared_gives_no_data_away(self):
        (self.member.data_dir / "member").mkdir(parents=True)
        for name in "online.db.part", "offline.db.part":
            (self.folder / name).touch()
        give_away(self.folder)
        self.member.start().ctl("snapshot", "save", f"{self.folder}/online.db")
        self.member.stop()
        self.succeeds("snapshot", "save", self.folder / "offline.db", "--data-dir", self.member.data_dir)
        self.assertEqual([path.stat().st_uid for path in self.folder.glob("*.db")], [0, 0])
        self.assertEqual(owners(self.member.data_dir / "member"), {(0, 0)})

    def test_a_rotated_log_keeps_its_owner(self):
        logs = self.folder / "logs"
        logs.mkdir()
        (logs / "etcd.log").write_text("\n" * (1 << 20))
        give_away(logs)
        self.member.flags += [f"--log-outputs=stderr,{logs}/etcd.log", "--enable-log-rotation",
                              '--log-rotation-config-json={"maxsize":1,"compress":true}']
        self.member.start()
        wait_until("the compressed log", lambda: sorted(path.suffix for path in logs.iterdir()) == [".gz", ".log"])
        self.assertEqual(owners(logs), {(NOBODY, NOBODY)})

    def test_a_filter_that_kills_for_chown(self):
        self.member.start().stop()
        give_away(self.folder)
        self.member.limits = seccomp.killing("fchown")
        self.assertTrue(put(self.member.start(), b"key", b"value"))

    @harness.only_ours("Files that root creates")
    def test_a_forced_start_under_a_filter_that_allows_chown(self):
        self.assertTrue(put(self.member.start(), b"key", b"value"))
        self.member.stop()
        give_away(self.folder)
        self.member.flags.append("--force-new-cluster")
        for forbidden in "wait4", "setpriority":
            with self.subTest(forbidden):
                self.member.limits = seccomp.killing(forbidden)
                self.assertEqual(contents(self.member.start()), {b"key": b"value"})
                self.member.stop()
                self.assertEqual(owners(self.folder), {(NOBODY, NOBODY)})

    def test_a_rotated_log_keeps_its_owner_under_a_filter(self):
        self.member.limits = seccomp.killing("setpriority")
        self.test_a_rotated_log_keeps_its_owner()


class Scripts(unittest.TestCase):
    def test_a_clean_up_job_takes_nothing_that_is_needed(self):
        with Member("--snapshot-count=2") as member:
            for number in range(5):
                self.assertTrue(put(member, b"key", b"%d" % number))
            for pattern in ("*log*", "*LOG*", "*tmp", "*.old", "*.bak", "*.journal"):
                for path in member.data_dir.rglob(pattern):
                    path.unlink()
            member.stop()
            self.assertEqual(contents(member.start()), {b"key": b"4"})

    @harness.only_ours("Files that root creates")
    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_creates_files_for_the_owner_and_follows_no_link(self):
        member = Member("--peer-auto-tls", peer_scheme="https")
        self.addCleanup(member.remove)
        member.flags += [f"--log-outputs=stderr,{member.root}/log", f"--wal-dir={member.root}/wal"]
        member.start().stop()
        shutil.rmtree(member.data_dir / "fixtures")
        (member.root / "log").unlink()
        give_away(member.root)
        self.assertTrue(put(member.start(), b"key", b"v" * 5000))
        member.stop()
        for command in (["hashkv", f"--wal-dir={member.root}/wal"], ["defrag", "--data-dir"],
                        ["migrate", "--target-version=3.7", f"--wal-dir={member.root}/wal", "--data-dir"]):
            self.assertEqual(utl(*command, member.data_dir).returncode, 0, command)
            self.assertEqual(owners(member.root), {(NOBODY, NOBODY)}, command)
        victim = member.root / "victim"
        victim.write_text("untouched")
        (member.data_dir / "member/snap/.touch.tmp").symlink_to(victim)
        member.launch()
        wait_until("the start or its end", lambda: not member.runs() or harness.READY in member.log.text())
        self.assertEqual((victim.read_text(), victim.stat().st_uid), ("untouched", 0))

    def test_a_member_joins_again_after_its_wal_and_snap_were_deleted(self):
        with Cluster("--strict-reconfig-check=false") as cluster:
            cluster.put("key", "value")
            member = cluster.members[2]
            member.stop()
            cluster.ctl("member", "remove", cluster.id_of(member))
            for name in ("wal", "snap"):
                shutil.rmtree(member.data_dir / "member" / name)
            cluster.ctl("member", "add", member.name, f"--peer-urls={member.peer_url}")
            member.flags.append("--initial-cluster-state=existing")
            self.assertEqual(contents(member.start()), {b"key": b"value"})
            self.assertEqual(len(list(member.data_dir.glob("member/store.*set-aside-*"))), harness.differs("Store"))


@harness.only_ours("A copy at member/snap/db")
class DatabaseFile(unittest.TestCase):
    def test_it_exists_from_the_first_start_and_is_current_after_a_stop(self):
        with Member() as member:
            self.assertLess(copied_revision(member), 2)
            self.assertTrue(put(member, b"key", b"value"))
            self.assertEqual(contents(member.restart()), {b"key": b"value"})
            self.assertTrue(put(member, b"key", b"later"))
            member.stop()
            self.assertEqual(copied_revision(member), 3)

    def test_a_file_of_the_operator_is_kept(self):
        with Member() as member, Member() as other:
            for target in [member] * 9 + [other] * 3:
                self.assertTrue(put(target, b"key", b"value"))
            member.stop()
            aside = member.start().data_dir / "member/snap/db.set-aside-1"
            self.assertFalse(aside.exists())
            member.stop()
            other.stop()
            copied = shutil.copy(other.data_dir / "member/snap/db", aside.with_name("db")).read_bytes()
            self.assertEqual(copied_revision(member.start()), 10)
            self.assertTrue(aside.read_bytes() == copied)

    def test_it_does_not_keep_salvage_from_the_store(self):
        with Member("--db-file-interval=1h") as member:
            self.assertTrue(put(member, b"key", b"value"))
            member.kill()
            (member.data_dir / "member/store/CURRENT").unlink()
            self.assertIn("Saved 1 key", utl("salvage", "--data-dir", member.data_dir, member.root / "saved.db").stdout)

    def test_doctor_reports_a_copy_that_cannot_be_written(self):
        with Member("--db-file-interval=100ms") as member:
            failing, database = ("backup_failing", member.name), member.data_dir / "member/snap/db"
            member.pause()
            database.unlink()
            database.mkdir()
            member.resume()
            self.assertTrue(put(member, b"key", b"value"))
            wait_until("the finding", lambda: failing in findings(doctor(member)))
            database.rmdir()
            wait_until("its end", lambda: failing not in findings(doctor(member)))
            self.assertEqual(copied_revision(member), 2)

    def test_the_remedy_for_a_directory_with_only_the_copy(self):
        with Member("--db-file-interval=1h") as member:
            self.assertTrue(put(member, b"key", b"value"))
            member.stop()
            for name in "store", "wal":
                shutil.rmtree(member.data_dir / "member" / name)
            remedy = f"etcdutl snapshot restore --skip-hash-check {member.data_dir}/member/snap/db"
            self.assertIn(remedy, utl("salvage", "--data-dir", member.data_dir, member.root / "saved.db").stderr)
            self.assertTrue(member.launch().log.wait_for(remedy, 30))
            member.kill()
            member.data_dir = member.root / "restored"
            utl(*remedy.split()[1:], "--data-dir", member.data_dir)
            self.assertEqual(contents(member.start()), {b"key": b"value"})

    def test_a_negative_interval_is_refused(self):
        self.assertIn("--db-file-interval must not be negative", harness.run_server("--db-file-interval=-1s").stderr)

    def test_it_follows_the_writes_and_is_never_taken_over(self):
        with Member("--db-file-interval=100ms") as member:
            self.assertTrue(put(member, b"key", b"value"))
            wait_until("the copy", lambda: copied_revision(member) == 2)
            database = member.data_dir / "member/snap/db"
            database.write_bytes(b"damaged")
            wait_for_bytes(member, b"value")  # without a write
            self.assertNotIn("taking over", member.restart().log.text())
            self.assertEqual(contents(member), {b"key": b"value"})
            wipe(member)
            restore(member, member.root / "copy.db", flags=["--skip-hash-check"])
            self.assertEqual(contents(member.start()), {b"key": b"value"})


if __name__ == "__main__":
    harness.main(at_a_time=2)
