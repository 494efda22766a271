#!/usr/bin/env python3
"""What scripts and operators do to a data directory of Go etcd: clean-up jobs, a start as root, a reset, member/snap/db."""

import json
import os
import shutil
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.etcdutl import utl
from harness.health_reports import doctor, findings
from harness.lineages import restore, wipe
from harness.store_damage import contents, put

NOBODY = 65534


def copied_revision(member):
    copy = shutil.copy(member.data_dir / "member/snap/db", member.root / "copy.db")
    return json.loads(utl("snapshot", "status", copy, "-w", "json").stdout)["revision"]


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
        member.data_dir.mkdir()
        os.chown(member.data_dir, NOBODY, NOBODY)
        self.assertTrue(put(member.start(), b"key", b"v" * 5000))
        member.stop()
        self.assertEqual(utl("defrag", "--data-dir", member.data_dir).returncode, 0)
        self.assertEqual({(path.stat().st_uid, path.stat().st_gid) for path in member.data_dir.rglob("*")}, {(NOBODY, NOBODY)})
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
        with Member("--db-file-interval=1h") as member:
            self.assertLess(copied_revision(member), 2)
            self.assertTrue(put(member, b"key", b"value"))
            self.assertEqual(contents(member.restart()), {b"key": b"value"})
            self.assertTrue(put(member, b"key", b"later"))
            member.stop()
            self.assertEqual(copied_revision(member), 3)

    def test_a_file_of_the_operator_is_kept(self):
        with Member("--db-file-interval=1h") as member, Member("--db-file-interval=1h") as other:
            for target in [member] * 9 + [other] * 3:
                self.assertTrue(put(target, b"key", b"value"))
            member.stop()
            aside = member.start().data_dir / "member/snap/db.outdated"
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
            self.assertNotIn("taking over", member.restart().log.text())
            self.assertEqual(contents(member), {b"key": b"value"})
            wipe(member)
            restore(member, member.root / "copy.db", flags=["--skip-hash-check"])
            self.assertEqual(contents(member.start()), {b"key": b"value"})


if __name__ == "__main__":
    harness.main(at_a_time=2)
