#!/usr/bin/env python3
"""A planted secret is searched for in every file. After compact and defrag, only the WAL has a deleted value."""

import os
import shutil
import subprocess
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.etcdutl import utl
from harness.large_store import put_keys
from harness.lineages import restore
from harness.raw_grpc import Connection
from harness.small_disk import small_disk
from harness.store_damage import (DAMAGES, contents, copy_over, damage_value, doctor, fill, put, set_aside, stop, store_of,
                                  wait_for_line, wait_until_idle, wait_until_repaired)

SIZES = {"in a row": 0, "in a value file": 5000}  # of the padding
PATIENT = "--command-timeout=60s"


def new_secret():
    """Random, so that no compression hides it."""
    return os.urandom(16).hex().encode()


def files_with(folder, *secrets, skip=("wal",)):
    """Relative paths. The files directly in a folder named in `skip` are left out."""
    def has_secret(path):
        try:
            data = path.read_bytes()
        except FileNotFoundError:
            return False
        return any(secret in data for secret in secrets)
    return sorted(str(path.relative_to(folder)) for path in folder.rglob("*")
                  if path.parent.name not in skip and path.is_file() and has_secret(path))


def plant(member):
    """Returns the secrets. They are the values of keys below secret/, and the name of one."""
    secrets = [new_secret() for _ in range(len(SIZES) + 1)]
    for secret, (name, padding) in zip(secrets, SIZES.items(), strict=False):
        assert put(member, b"secret/" + name.encode(), secret + b"." * padding)
    assert put(member, b"secret/" + secrets[-1], b"")
    return secrets


def delete_and_compact(member, *login):
    member.ctl(*login, "del", "secret/", "--prefix")
    member.ctl(*login, "put", "later", "write")  # A compaction keeps the tombstones of its own revision, which have the names.
    member.ctl(*login, "compact", "--physical", member.status()["header"]["revision"], PATIENT)


def defrag_online(member):
    member.ctl("defrag", PATIENT)


def defrag_offline(member):
    member.stop()
    done = utl("defrag", "--data-dir", member.data_dir)
    assert done.returncode == 0, done.stderr
    return done.stderr


class ErasureCase(unittest.TestCase):
    def check_is_erased(self, member, secrets):
        self.assertEqual(files_with(member.data_dir, *secrets), [])


class OneMember(ErasureCase):
    def check_defragmentation(self, prepare, *flags):
        """`prepare` gets the member, which runs before and after it, and the secrets."""
        for defragment in defrag_online, defrag_offline:
            with self.subTest(defragment.__name__), Member(*flags) as member:
                self.assertTrue(put(member, b"before", b"b" * 100_000))
                secrets = plant(member)
                self.assertTrue(put(member, b"after", b"a" * 100_000))
                prepare(member, secrets)
                delete_and_compact(member)
                expected = contents(member)
                self.assertNotEqual(files_with(member.data_dir, *secrets), [])
                defragment(member)
                self.check_is_erased(member, secrets)
                self.assertEqual(contents(member.restart()), expected)
                self.check_is_erased(member, secrets)

    def test_recent_writes(self):
        def commit(member, secrets):
            member.ctl("compact", "--physical", "1")
        self.check_defragmentation(commit)

    def test_tables_and_value_files_that_are_mostly_live(self):
        self.check_defragmentation(lambda member, secrets: defrag_online(member))

    def test_the_database_that_a_restore_leaves(self):
        def restore_snapshot(member, secrets):
            member.ctl("snapshot", "save", member.root / "saved.db")
            member.stop()
            shutil.rmtree(member.data_dir)
            done = utl("snapshot", "restore", member.root / "saved.db", f"--data-dir={member.data_dir}",
                       f"--initial-cluster=default={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}")
            self.assertEqual(done.returncode, 0, done.stderr)
            member.start()
        self.check_defragmentation(restore_snapshot)

    @harness.only_ours("Copies of the store")
    def test_the_database_file_and_the_one_for_the_way_back(self):
        def restart(member, secrets):
            member.stop()
            self.assertIn("member/snap/db", files_with(member.data_dir, *secrets))
            member.start()
        for flags in [], ["--db-file-interval=1h"], ["--db-file-interval=0", "--hold-cluster-version"]:
            self.check_defragmentation(restart, *flags)

    @harness.only_ours("Copies of the store")
    def test_the_store_from_before_a_rebuild(self):
        def rebuild(member, secrets):
            member.stop()
            shutil.rmtree(member.data_dir / "member/snap")
            self.assertNotEqual(files_with(member.start().data_dir / "member/store.purged", *secrets), [])
        self.check_defragmentation(rebuild)

    @harness.only_ours("Copies of the store")
    def test_the_saved_index(self):
        def save_index(member, secrets):
            for batch in range(2):
                member.ctl("txn", stdin="\n" + "".join(f"put k{batch}-{i} v\n" for i in range(5100)) + "\n\n")
            member.stop()
            self.assertIn("member/index-00000001", files_with(member.data_dir, secrets[-1]))
            member.start()
        self.check_defragmentation(save_index, "--max-txn-ops=6000")

    @harness.only_ours("Copies of the store")
    def test_a_snapshot_that_is_being_sent_keeps_old_files_until_it_ends(self):
        with Member() as member:
            secrets = plant(member)
            for i in range(8):
                self.assertTrue(put(member, b"large%d" % i, b"l" * 1_000_000))
            defrag_online(member)
            with Connection(member.client_url) as reader:
                reader.start("/etcdserverpb.Maintenance/Snapshot", b"")
                wait_for_line(member, "sending database snapshot")
                delete_and_compact(member)
                failed = member.ctl("defrag", PATIENT, check=False)
                self.assertEqual((failed.returncode, "a long read keeps files" in failed.stderr), (1, True), failed.stderr)
                self.assertNotEqual(files_with(member.data_dir, *secrets), [])
            wait_until("the old files to go", lambda: not files_with(member.data_dir, *secrets))
            defrag_online(member)

    @harness.only_ours("A copy at member/snap/db")
    def test_a_restored_copy_of_the_database_file_before_its_first_start(self):
        with Member() as member:
            secrets = plant(member)
            delete_and_compact(member)
            expected = contents(member), member.hash()
            member.stop()
            copy = shutil.copy(member.data_dir / "member/snap/db", member.root)
            shutil.rmtree(member.data_dir)
            restore(member, copy, flags=["--skip-hash-check"])
            self.assertNotEqual(files_with(store_of(member), *secrets), [])
            self.assertEqual(utl("defrag", "--data-dir", member.data_dir).returncode, 0)
            self.check_is_erased(member, secrets)
            self.assertEqual((contents(member.start()), member.hash()), expected)

    @harness.only_ours("A copy at member/snap/db")
    def test_the_database_file_of_a_member_whose_log_is_not_named(self):
        member = Member()
        member.flags.append(f"--wal-dir={member.root / 'wal'}")
        with member:
            secrets = plant(member)
            delete_and_compact(member)
            expected = contents(member)
            defrag_offline(member)
            self.check_is_erased(member, secrets)
            self.assertEqual(contents(member.start()), expected)

    @harness.only_ours("Copies of the store")
    def test_a_value_file_that_is_repaired_after_the_defragmentation_has_passed_it(self):
        with Member() as member:
            live = os.urandom(3000)
            self.assertTrue(put(member, b"live", live))
            secrets = plant(member)
            put_keys(member, 3000)
            delete_and_compact(member)
            wait_until_idle(member)
            with Connection(member.client_url) as reader:  # holds up the end of the defragmentation
                reader.start("/etcdserverpb.Maintenance/Snapshot", b"")
                wait_for_line(member, "sending database snapshot")
                wait_until_idle(member)
                damage_value(member, live)
                defrag = subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", "defrag", PATIENT],
                                          stderr=subprocess.PIPE, text=True)
                wait_until("the repair", (member.data_dir / "member/repairs.json").exists)
                wait_until("the finding to end", lambda: ("damaged", member.name) not in doctor(member))
            self.assertRegex(defrag.communicate()[1], "the store is damaged|damaged value")
            defrag_online(member)
            self.check_is_erased(member, secrets)

    def test_a_slow_compaction_that_begins_meanwhile_is_no_long_read(self):
        with Member("--compaction-batch-limit=100", "--compaction-sleep-interval=100ms") as member:
            for _ in range(2):
                put_keys(member, 2000)
            for i in range(20):
                self.assertTrue(put(member, b"large%d" % i, os.urandom(1_000_000)))
            revision = member.status()["header"]["revision"]
            with subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", "defrag", PATIENT]) as defrag:
                wait_for_line(member, "starting defragment")
                member.ctl("compact", revision)
            self.assertEqual(defrag.returncode, 0)

    @harness.only_ours("A copy at member/snap/db")
    def test_a_disk_without_room_for_a_second_database_file(self):
        member = Member()
        self.addCleanup(member.remove)
        small_disk(self, member.data_dir, "256m")
        member.start()
        secrets = plant(member)
        for i in range(20):
            self.assertTrue(put(member, b"large%d" % i, os.urandom(1_000_000)))
        wait_until("the secret in the file", lambda: "member/snap/db" in files_with(member.data_dir, *secrets))
        delete_and_compact(member)
        defrag_online(member)
        self.check_is_erased(member, secrets)


@harness.only_ours("Copies of the store")
class OldData(ErasureCase):
    def test_the_store_from_before_a_repair_goes_once_all_voters_agree(self):
        with Cluster() as cluster:
            sound, absent, repaired = cluster.members
            secrets = plant(sound)
            fill(cluster, 2)
            stop(absent)
            stop(repaired)
            DAMAGES["no CURRENT"](repaired)
            wait_until_repaired(repaired.launch())
            delete_and_compact(repaired)
            self.assertIn("store.set-aside-1", defrag_offline(repaired))
            defrag_online(repaired.start())
            wait_for_line(repaired, "keeping an old copy")
            self.assertEqual(set_aside(repaired), ["store.set-aside-1"])
            absent.start()
            wait_until("the old store to go", lambda: not set_aside(repaired), 60)
            cluster.wait_for_equal_hashes()
            for member in cluster.members:
                shutil.copytree(store_of(sound), member.data_dir / "member/store.set-aside-7")
            defrags = [subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", "defrag", PATIENT])
                       for member in cluster.members]
            self.assertEqual([defrag.wait() for defrag in defrags], [0, 0, 0])
            for member in cluster.members:
                wait_until("no secret", lambda: not files_with(member.data_dir, *secrets))

    def test_a_displaced_store_goes_if_the_log_has_continued_it(self):
        with Member() as member:
            secrets = plant(member)
            member.stop()
            shutil.copytree(store_of(member), member.data_dir / "member/store.displaced.set-aside-1")
            delete_and_compact(member.start())
            defrag_online(member)
            self.check_is_erased(member, secrets)

    def test_a_store_that_had_diverged_stays(self):
        with Cluster() as cluster:
            member = cluster.members[0]
            secret = new_secret()
            cluster.put("key", "value", member)
            member.stop()
            subprocess.run([harness.PROGRAMS / "alter_store_client", store_of(member), "key", secret], check=True,
                           capture_output=True)
            wait_until_repaired(member.launch())
            cluster.wait_for_equal_hashes()
            copy_over(store_of(cluster.members[1]), member.data_dir / "member/store.set-aside-2")
            defrag_online(member)
            wait_until("the own copy to go", lambda: "store.set-aside-2" not in set_aside(member), 60)
            self.assertIn("store.set-aside-1", doctor(member)["old_data", member.name]["what"])
            defrag_offline(member)
            self.assertEqual(set_aside(member), ["store.set-aside-1"])
            self.assertNotEqual(files_with(member.data_dir, secret), [])

    def test_the_database_of_an_earlier_cluster_with_the_same_ids_stays(self):
        for writes in 0, 10:  # The store ends before its revisions, or has others.
            with self.subTest(writes=writes), Member("--hold-cluster-version") as member:
                secrets = plant(member)
                member.stop()
                database = (member.data_dir / "member/snap/db").rename(member.root / "db")
                shutil.rmtree(member.data_dir)
                member.flags.clear()
                member.start()
                for i in range(10):
                    member.ctl(*(("put", f"key{i}", "value") if i < writes else ("del", "absent")))
                member.stop()
                database.rename(member.data_dir / "member/snap/db")
                self.assertIn("another history", defrag_offline(member))
                defrag_online(member.start())
                delete_and_compact(member)
                defrag_online(member)
                self.assertEqual(files_with(member.data_dir, *secrets), ["member/snap/db.set-aside-1"])
                self.assertIn(("old_data", "default"), doctor(member))

    def test_data_of_another_history_stays_and_is_listed(self):
        with Member() as member, Member("--hold-cluster-version") as other:
            secrets = plant(other)
            other.stop()
            member.stop()
            kept = ["member.set-aside-1", "member/snap/db.set-aside-1", "member/store.displaced.set-aside-1",
                    "member/store.set-aside-1.mine"]
            copy_over(other.data_dir / "member", member.data_dir / kept[0])
            (member.data_dir / "member/snap/db").unlink(missing_ok=True)
            shutil.copy(other.data_dir / "member/snap/db", member.data_dir / kept[1])
            for path in kept[2:]:
                copy_over(store_of(other), member.data_dir / path)
            before = files_with(member.data_dir, *secrets)
            said = defrag_offline(member)
            defrag_online(member.start())
            self.assertEqual(files_with(member.data_dir, *secrets), before)
            report = member.ctl("doctor", check=False).stdout
            for path in kept:
                self.assertIn(path, said)
                self.assertRegex(report, rf"keeps [\d.]+ [kM]B of old data in {member.data_dir / path}\b")
            self.assertIn(("old_data", "default"), doctor(member))


@harness.only_ours("Continuous backup")
class Everywhere(unittest.TestCase):
    def test_no_file_has_a_password_and_no_log_a_value(self):
        member = Member("--log-level=debug", "--bcrypt-cost=4", "--warning-apply-duration=1ns",
                        "--warning-unary-request-duration=1ns")
        member.flags += [f"--backup-url=file://{member.root / 'backup'}", f"--audit-log-outputs={member.root / 'audit.log'}"]
        with member:
            wait_for_line(member, "has a new full copy")
            first, changed, wrong = passwords = [new_secret() for _ in range(3)]
            for command in (f"user add root:{first.decode()}", "user grant-role root root"):
                member.ctl(*command.split())
            values = plant(member)[:-1]
            member.ctl("auth", "enable")
            member.ctl(f"--user=root:{first.decode()}", "user", "passwd", "root", "--interactive=false", stdin=changed.decode())
            self.assertNotEqual(member.ctl(f"--user=root:{wrong.decode()}", "get", "key", check=False).returncode, 0)
            login = f"--user=root:{changed.decode()}"
            member.ctl(login, "get", "secret/", "--prefix")
            member.ctl(login, "snapshot", "save", member.root / "before.db")
            member.ctl(login, "auth", "disable")
            delete_and_compact(member)
            defrag_online(member)
            member.ctl("snapshot", "save", member.root / "after.db")
            wait_until("the puts in the backup", lambda: files_with(member.root / "backup", *values))
            member.stop()
            (member.root / "server.log").write_text(member.log.text())
            self.assertIn("secret/", (member.root / "audit.log").read_text())
            self.assertEqual(files_with(member.root, *passwords, skip=()), [])
            # A backup can restore the time before the deletion.
            holders = {path.split("/")[0] for path in files_with(member.root, *values)}
            self.assertEqual(holders, {"backup", "before.db"})


if __name__ == "__main__":
    harness.main(at_a_time=3)
