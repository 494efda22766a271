#!/usr/bin/env python3
"""etcdutl on the files of a stopped member: check, defrag, hashkv, migrate; what is damaged is named, nothing is changed by
looking, and a member that runs is left alone."""

import hashlib
import json
import os
import select
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness.etcdutl import UTL, utl
from harness.faulty_disk import SLOW_TABLES, FaultyDisk
from harness.large_store import fill


def contents(folder):
    return {path: hashlib.sha256(path.read_bytes()).hexdigest() for path in Path(folder).rglob("*") if path.is_file()}


def read_to_end(terminal, enough=None):
    shown = b""
    try:
        while not (enough and enough in shown) and (piece := os.read(terminal, 1 << 16)):
            shown += piece
    except OSError:  # how a terminal ends on Linux
        pass
    return shown


class StoppedMember(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        cls.member = harness.Member()
        cls.member.start()
        for i in range(20):
            cls.member.ctl("put", f"k{i % 9}", f"value {i} " * 30)
        cls.member.ctl("del", "k3")
        cls.member.ctl("compaction", "8")
        cls.member.ctl("snapshot", "save", str(cls.root / "saved.db"))
        cls.hash = json.loads(cls.member.ctl("endpoint", "hashkv", "-w", "json").stdout)[0]["HashKV"]
        cls.member.stop()
        # A table, so that there are blocks.
        done = utl("defrag", "--data-dir", str(cls.member.data_dir), cwd=cls.root)
        assert done.returncode == 0, done.stderr

    @classmethod
    def tearDownClass(cls):
        cls.member.remove()
        shutil.rmtree(cls.root, ignore_errors=True)

    def setUp(self):
        self.dir = Path(tempfile.mkdtemp(prefix="utl-", dir=self.root))
        self.data = self.dir / "data"
        shutil.copytree(self.member.data_dir, self.data)

    def utl(self, *arguments, code=0):
        done = utl(*arguments, cwd=self.dir)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def flip(self, pattern, marker):
        """Flips a bit of `marker` in the file: of bytes that are in use."""
        path = next(path for path in sorted(self.data.glob(pattern)) if marker in path.read_bytes())
        data = bytearray(path.read_bytes())
        data[data.index(marker)] ^= 4
        path.write_bytes(bytes(data))
        return path

    def test_a_sound_directory(self):
        before = contents(self.data)
        done = self.utl("check", "data")
        self.assertTrue(done.stdout.endswith("ok\n"), done.stdout)
        self.assertIn("revision 22", done.stdout)
        self.assertEqual(contents(self.data), before)

    @harness.only_ours("Additional commands")
    def test_sound_files_of_a_member_that_must_not_run(self):
        self.assertIn("next start: it runs\n", self.utl("check", "data").stdout)
        (self.data / "member/EXCLUDED").write_text("copy\nanother member runs on this data\n")
        self.assertIn("next start: it exits: another member runs on this data", self.utl("check", "data", code=1).stdout)

    def test_damage_is_named(self):
        for pattern, marker in (("member/wal/*.wal", b"value 12"), ("member/store/*.ldb", b"value 19")):
            path = self.flip(pattern, marker)
            before = contents(self.data)
            done = self.utl("check", "data", code=1)
            self.assertIn("problem: ", done.stdout)
            self.assertRegex(done.stdout, rf"{path.name} at offset \d+")
            self.assertIn("found", done.stderr)
            self.assertEqual(contents(self.data), before)

    @harness.only_ours("A damaged log or store")
    def test_a_member_does_not_start_on_damage(self):
        for pattern, marker in (("member/wal/*.wal", b"value 12"), ("member/store/*.ldb", b"value 19")):
            shutil.rmtree(self.data)
            shutil.copytree(self.member.data_dir, self.data)
            path = self.flip(pattern, marker)
            other = harness.Member("--self-repair=false", data_dir=self.data).launch()
            self.assertNotEqual(other.wait(), 0)
            self.assertRegex(other.log.text(), rf"{path.name} at offset \d+")
            other.remove()

    @harness.only_ours("Store")
    def test_files_that_are_missing(self):
        for pattern in ("member/store/*.ldb", "member/wal/*.wal"):
            shutil.rmtree(self.data)
            shutil.copytree(self.member.data_dir, self.data)
            next(self.data.glob(pattern)).unlink()
            self.assertIn("problem: ", self.utl("check", "data", code=1).stdout)
        self.assertIn("no such file or directory", self.utl("check", "nowhere", code=1).stderr)
        self.assertEqual(self.utl("check", code=128).stderr, "Error: check requires exactly one argument\n")

    @harness.only_ours("Store")
    def test_hash(self):
        expected = f"{self.hash['hash']}, {self.hash['hash_revision']}, {self.hash['compact_revision']}\n"
        for path in (str(self.root / "saved.db"), "data", "data/member/snap/db"):
            self.assertEqual(self.utl("hashkv", path).stdout, expected)
        # What the manual of etcd has people copy.
        (self.dir / "data/member/snap/db").unlink()
        for command in (["hashkv"], ["snapshot", "status"], ["snapshot", "restore", "--data-dir=made"]):
            self.assertIn("`etcdutl snapshot save FILE --data-dir data` makes a snapshot of it",
                          self.utl(*command, "data/member/snap/db", code=1).stderr)
        earlier = json.loads(self.utl("hashkv", "data", "--rev", "15", "-w", "json").stdout)
        self.assertEqual((earlier["hashRevision"], earlier["compactRevision"]), (15, 8))
        for revision, text in ((1000, "a future revision"), (5, "has been compacted")):
            done = self.utl("hashkv", "data", "--rev", str(revision), code=1)
            self.assertEqual(done.stderr, f"Error: mvcc: required revision {'is ' if revision > 100 else ''}{text}\n")

    def test_defrag_keeps_everything(self):
        self.utl("defrag", "--data-dir", "data")
        of_old = subprocess.run([harness.CTL, "defrag", "--data-dir", "data"], cwd=self.dir, capture_output=True, text=True)
        self.assertEqual(of_old.returncode, 0, of_old.stderr)
        self.assertIn(f"{self.hash['hash']}, 22, 8", self.utl("hashkv", "data").stdout)
        done = self.utl("defrag", "--data-dir", "nowhere", code=1)
        self.assertEqual(done.stderr, "Error: Failed to defragment etcd data[nowhere] "
                                      "(stat nowhere/member/snap/db: no such file or directory)\n")

    def test_migrate(self):
        self.utl("migrate", "--data-dir", "data", "--target-version", "3.5")
        self.assertIn("storage version up-to-date",
                      self.utl("migrate", "--data-dir", "data", "--target-version", "3.5").stderr)
        done = self.utl("migrate", "--data-dir", "data", "--target-version", "3.7")
        self.assertEqual(done.stderr.count("updated storage version"), 2)
        self.assertIn(f"{self.hash['hash']}, 22, 8", self.utl("hashkv", "data/member/snap/db").stdout)  # for an etcd in Go
        far = self.utl("migrate", "--data-dir", "data", "--target-version", "3.8", code=1)
        self.assertIn('Error: cannot create migration plan: version "3.8.0" is not supported\n', far.stderr)
        forced = self.utl("migrate", "--data-dir", "data", "--target-version", "3.8", "--force")
        self.assertIn("forcefully set storage version", forced.stderr)

    @harness.only_ours("Store")
    def test_migrate_after_a_crash_before_the_first_commit(self):
        with harness.Member("--backend-batch-interval=1h", "--db-file-interval=0") as member:
            member.ctl("put", "a", "b")
            member.kill()
            migrate = ("migrate", "--data-dir", member.data_dir, "--target-version", "3.7")
            self.assertIn("start the member again", self.utl(*migrate, code=1).stderr)
            member.start().stop()
            self.utl(*migrate)
            self.assertEqual(member.start().ctl("get", "a").stdout, "a\nb\n")

    @harness.only_ours("Store")
    def test_the_way_back_to_an_older_etcd(self):
        with harness.Member() as member:
            member.ctl("downgrade", "enable", "3.6")
            member.ctl("put", "a", "b")
            self.assertTrue(member.log.wait_for("The server is ready to downgrade", harness.START_SECONDS_MAX))
            member.stop()
            self.assertIn("left the store as a database", member.log.text())
            stored = self.utl("bbolt", "get", member.data_dir / "member/snap/db", "meta", "storageVersion")
            self.assertIn("3.6.0", stored.stdout)
            member.start()
            self.assertEqual(member.ctl("get", "a", "--print-value-only").stdout, "b\n")

    def test_a_snapshot_of_a_stopped_member(self):
        done = self.utl("snapshot", "save", "out.db", "--data-dir", "data")
        self.assertEqual(done.stdout, "Snapshot saved at out.db\n")
        self.assertEqual(done.stderr, "")
        self.assertIn(f"{self.hash['hash']}, 22, 8", self.utl("hashkv", "out.db").stdout)
        self.utl("snapshot", "restore", "out.db", "--data-dir", "restored")
        self.assertIn(f"{self.hash['hash']}, 22, 8", self.utl("hashkv", "restored").stdout)
        self.assertIn("required flag", self.utl("snapshot", "save", "out.db", code=1).stderr)

    @harness.only_ours("Store")
    def test_a_killed_member_is_read_with_its_log(self):
        for has_committed in False, True:
            wal = self.dir / f"wal-{has_committed}"
            flags = [f"--wal-dir={wal}"] if has_committed else []
            with self.subTest(has_committed), harness.Member("--backend-batch-interval=1h", *flags) as member:
                member.ctl("put", "long", "v" * 5000)
                if has_committed:
                    member.restart()
                lease = member.ctl("lease", "grant", "600").stdout.split()[1]
                for command in "put a 1", "put a 2", "compaction 4", f"put long --ignore-value --lease={lease}", "del a":
                    member.ctl(*command.split())
                expected = f"{member.hash()[0]}, 6, 4\n"
                member.kill()
                before = contents(member.data_dir) | contents(wal)
                self.assertEqual(self.utl("hashkv", member.data_dir, *flags).stdout, expected)
                self.utl("snapshot", "save", "out.db", "--data-dir", member.data_dir, *flags)
                self.assertEqual(self.utl("hashkv", "out.db").stdout, expected)
                self.assertIn(lease, self.utl("bbolt", "keys", "--format=hex", "out.db", "lease").stdout)
                self.assertIn("together: revision 6\n", self.utl("check", member.data_dir, *flags).stdout)
                self.assertNotEqual(self.utl("hashkv", member.data_dir, "--without-log").stdout, expected)
                self.assertEqual(contents(member.data_dir) | contents(wal), before)

    def test_a_log_that_cannot_be_read_is_not_left_out_silently(self):
        save = "snapshot", "save", "out.db", "--data-dir", "data"
        self.flip("member/wal/*.wal", b"value 12")
        self.assertIn("etcdutl salvage", self.utl(*save, code=1).stderr)
        self.assertIn("there is no log in nowhere", self.utl(*save, "--wal-dir=nowhere", code=1).stderr)
        self.assertFalse((self.dir / "out.db").exists())
        self.utl(*save, "--without-log")
        shutil.rmtree(self.data / "member/wal")
        (self.dir / "out.db").unlink()
        for command in save, ("hashkv", "data"):
            self.assertRegex(self.utl(*command, code=1).stderr, "there is no log in data/member/wal.*--wal-dir")
        self.assertFalse((self.dir / "out.db").exists())
        self.utl("check", "data", code=1)
        self.utl("salvage", "--data-dir", "data", "salvaged.db", code=2)
        self.utl(*save, "--without-log")

    def test_bbolt(self):
        path = str(self.root / "saved.db")
        self.assertEqual(self.utl("bbolt", "check", path).stdout, "OK\n")
        self.assertEqual(self.utl("bbolt", "buckets", path).stdout.split(),
                         "alarm auth authRoles authUsers cluster key lease members members_removed meta stamps".split())
        keys = self.utl("bbolt", "keys", path, "meta").stdout.split()
        self.assertEqual(keys, sorted(keys))
        self.assertIn("storageVersion", keys)
        self.assertEqual(self.utl("bbolt", "get", path, "meta", "storageVersion").stdout, "3.7.0\n")
        self.assertEqual(self.utl("bbolt", "get", path, "meta", "73746f7261676556657273696f6e", "--parse-format=hex",
                                  "--format=hex").stdout, "332e372e30\n")
        rows = self.utl("bbolt", "keys", path, "key").stdout.split()
        self.assertIn(f"\tNumber of keys/value pairs: {len(rows)}\n", self.utl("bbolt", "stats", path, "key").stdout)
        for arguments, text in ((["get", path, "meta", "none"], 'Error key not found for key: "none" hex: "6e6f6e65"'),
                                (["keys", path, "none"], "bucket not found"),
                                (["keys", path, "meta", "-f", "x"], "formatBytes: unsupported format: x"),
                                (["check", "none"], "source database file \"none\" doesn't exist"),
                                (["check", "data/member/store"], "is a folder")):
            self.assertIn(f"Error: {text}" if text != "is a folder" else text, self.utl("bbolt", *arguments, code=1).stderr)
        damaged = bytearray((self.root / "saved.db").read_bytes())
        damaged[2 * 4096:3 * 4096] = bytes(4096)
        (self.dir / "damaged.db").write_bytes(bytes(damaged))
        done = self.utl("bbolt", "check", "damaged.db", code=1)
        self.assertIn("1 errors found\n", done.stdout)
        self.assertEqual(done.stderr, "Error: invalid value\n")

    @harness.only_ours("Store")
    def test_who_waits_for_a_database_does_not_go_on_with_the_old_one(self):
        """A server in Go opens its database, then waits for the lock: a rewritten database is another file."""
        database = self.dir / "go/member/snap/db"
        database.parent.mkdir(parents=True)
        shutil.copy(self.root / "saved.db", database)
        magic = bytes.fromhex("edda0ced")  # of a meta page, behind its header
        with open(database, "rb") as waits:
            self.assertEqual(waits.read()[16:20], magic)
            os.link(database, self.dir / "backup")
            self.utl("defrag", "--data-dir", "go")
            waits.seek(0)
            self.assertEqual(waits.read()[16:20], magic, "the file has a name still")
        with open(database, "rb") as waits:
            self.utl("defrag", "--data-dir", "go")
            self.assertEqual(waits.read(4096), bytes(4096))
        self.assertEqual(self.utl("bbolt", "check", str(database)).stdout, "OK\n")
        self.assertEqual(self.utl("bbolt", "check", "backup").stdout, "OK\n")

    @harness.only_ours("Progress of etcdutl")
    def test_progress_is_shown_on_a_terminal_only(self):
        for doing, command in (("defragmenting", ["defrag", "--data-dir", "data"]), ("checking", ["check", "data"]),
                               ("saving", ["snapshot", "save", "out.db", "--data-dir", "data"]),
                               ("restoring", ["snapshot", "restore", "out.db", "--data-dir", "restored"])):
            terminal, theirs = os.openpty()
            done = subprocess.run([UTL, *command], stdout=subprocess.DEVNULL, stderr=theirs, cwd=self.dir, timeout=60,
                                  env=harness.clean_environment())
            os.close(theirs)
            shown = read_to_end(terminal).decode()
            os.close(terminal)
            self.assertEqual(done.returncode, 0, shown)
            self.assertRegex(shown, rf"{doing} \d+ %")
            shutil.rmtree(self.dir / "restored", ignore_errors=True)
            self.assertNotIn(" %", self.utl(*command).stderr)

    @harness.only_ours("Progress of etcdutl")
    def test_long_reads_show_their_bytes(self):
        disk = FaultyDisk(self.dir)
        with harness.Member() as member:
            fill(member, 200, 900)
            member.ctl("snapshot", "save", str(self.dir / "slow.ldb"))  # The suffix makes it slow.
            member.stop()
            self.utl("defrag", "--data-dir", str(member.data_dir))
            disk.set_reads(SLOW_TABLES)
            for command in (["hashkv", "slow.ldb"], ["snapshot", "status", "slow.ldb"], ["check", member.data_dir],
                            ["rehearse", "slow.ldb", "slow.ldb", member.data_dir / "member/wal"]):
                terminal, theirs = os.openpty()
                self.addCleanup(os.close, terminal)
                with subprocess.Popen([UTL, *command], stdout=subprocess.DEVNULL, stderr=theirs, cwd=self.dir,
                                      env=harness.clean_environment({**disk.environment, "TMPDIR": str(self.dir)})) as process:
                    os.close(theirs)
                    shown = read_to_end(terminal, b" MB read")
                    process.kill()
                self.assertIn(b" MB read", shown, command)

    @harness.only_ours("Progress of etcdutl")
    def test_phases_without_a_percentage_show_their_time(self):
        disk = FaultyDisk(self.dir)
        with harness.Member() as member:
            member.ctl("snapshot", "save", str(self.dir / "stalled.db"))
            member.stop()
            for command in (["snapshot", "restore", "stalled.db"], ["defrag", "--data-dir", member.data_dir]):
                terminal, theirs = os.openpty()
                self.addCleanup(os.close, terminal)
                disk.stall()
                with subprocess.Popen([UTL, *command], stdout=subprocess.DEVNULL, stderr=theirs, cwd=self.dir,
                                      env=harness.clean_environment(disk.environment)) as process:
                    os.close(theirs)
                    shown = b""
                    while b" s\r" not in shown and select.select([terminal], [], [], 30)[0]:
                        shown += os.read(terminal, 4096)
                    disk.slow_down()
                    read_to_end(terminal)
                self.assertRegex(shown, rb"ing (\d+ %, )?\d+ s\r")
                self.assertEqual(process.returncode, 0)

    @harness.only_ours("etcdutl on a data directory")
    def test_a_running_member_is_left_alone(self):
        with harness.Member() as running:
            for command in (["defrag", "--data-dir", str(running.data_dir)], ["hashkv", str(running.data_dir)],
                            ["check", str(running.data_dir)]):
                done = self.utl("--timeout", "100ms", *command, code=1)
                self.assertRegex(done.stderr, "timeout: .* running member, stop it first")
            running.ctl("put", "still", "here")


if __name__ == "__main__":
    harness.main()
