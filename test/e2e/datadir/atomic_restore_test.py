#!/usr/bin/env python3
"""A restore that fails, is killed or meets a member leaves the old data or the restored data, and never an empty cluster."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, preload
from harness.etcdutl import UTL, config_file_flag, utl
from harness.store_damage import DAMAGES, SMALL_LOG, WAITING, contents, fill, put, stop, wait_for_line

# Counts renames and removals of directories, from the first one whose path has FROM. Number AT raises SIGNAL, or fails without
# one. NO_EXCHANGE imitates NFS. Paths that contain DEVICE are on another device.
SHIM = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
static int fails(const char* path) {
  static int seen;
  if ((seen == 0 && !strstr(path, getenv("FROM"))) || ++seen != atoi(getenv("AT"))) return 0;
  if (getenv("SIGNAL")) return raise(atoi(getenv("SIGNAL")));
  return errno = EIO;
}
int renameat(int from_dir, const char* from, int to_dir, const char* to) {
  const char* device = getenv("DEVICE");
  if (device && !strstr(from, device) != !strstr(to, device)) { errno = EXDEV; return -1; }
  return fails(from) ? -1 : REAL(renameat)(from_dir, from, to_dir, to);
}
int renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) {
  if (getenv("NO_EXCHANGE")) { errno = EINVAL; return -1; }
  return fails(from) ? -1 : REAL(renameat2)(from_dir, from, to_dir, to, flags);
}
int unlinkat(int dir, const char* path, int flags) { return flags && fails(path) ? -1 : REAL(unlinkat)(dir, path, flags); }
"""
BARRIER = "ffffffffffffffff-ffffffffffffffff.wal"
SAVED, OLD = {b"key": b"saved"}, {b"key": b"old"}


def files_in(folder):
    return {path.relative_to(folder): path.stat().st_size for path in folder.rglob("*") if path.is_file()}


class Restores(unittest.TestCase):
    def setUp(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        self.shim, self.saved = folder / "shim.so", folder / "saved.db"
        with Member() as member:
            put(member, b"key", b"saved")
            member.ctl("snapshot", "save", self.saved)

    def fault(self, at, number):
        # The .snap file is the last that a restore builds.
        environment = preload.build(self.shim, SHIM) | {"FROM": ".snap", "AT": str(at)}
        return environment | ({"SIGNAL": str(int(number))} if number else {})

    def restore(self, member, *arguments, **options):
        return utl("restore", config_file_flag(member, member.root), self.saved, *arguments, **options)


class InterruptedSwap(Restores):
    def run_other_program(self, member, log):
        """Acts as a program that knows nothing of restores. Returns what it serves, and then writes; None if it refuses."""
        if (member.data_dir / "member").is_file():
            return None
        if (log / BARRIER).is_dir():
            (member.data_dir / "member/snap").mkdir(parents=True, exist_ok=True)
            (member.data_dir / "member/snap/db").touch()
            return None
        unknown = [path for path in member.data_dir.iterdir() if path.name != "member"]
        for path in unknown:
            path.rename(member.root / path.name)
        found = contents(member.start())
        put(member, b"later", b"1")
        member.kill()
        for path in unknown:
            (member.root / path.name).rename(path)
        return found

    def check_each_step(self, number, has_wal_dir=False, can_exchange=True):
        member = Member()
        log = member.root / "wal" if has_wal_dir else member.data_dir / "member/wal"
        if has_wal_dir:
            member.flags.append(f"--wal-dir={log}")
        folders = [member.data_dir] + [log] * has_wal_dir
        with member:
            put(member, b"key", b"old")
            member.kill()
            for folder in folders:
                folder.rename(f"{folder}.original")
            outcomes, done = [], None
            while done is None or done.returncode != 0:
                for folder in folders:
                    shutil.rmtree(folder, ignore_errors=True)
                    subprocess.run(["cp", "-a", "--sparse=always", f"{folder}.original", folder], check=True)
                fault = self.fault(len(outcomes) + 1, number) | ({} if can_exchange else {"NO_EXCHANGE": "1"})
                done = self.restore(member, environment=fault)
                found = self.run_other_program(member, log)
                outcomes.append(contents(member.start()))
                member.kill()
                if found is not None:
                    self.assertEqual(outcomes[-1], found | {b"later": b"1"})
                    outcomes[-1] = found
                self.assertIn(outcomes[-1], [OLD] if "the old data stays" in done.stderr else [OLD, SAVED])
                if outcomes[-1] == SAVED:
                    self.check_old_data_is_kept(member, log)
            old = outcomes.count(OLD)
            self.assertEqual(outcomes, [OLD] * old + [SAVED] * (len(outcomes) - old))
            self.assertTrue(1 < old < len(outcomes), outcomes)
            self.assertEqual(sorted(os.listdir(member.data_dir)), ["member", "member.set-aside-1"])
            original = Path(f"{member.data_dir}.original/member")
            self.assertEqual(files_in(member.data_dir / "member.set-aside-1"), files_in(original))

    def check_old_data_is_kept(self, member, log):
        self.assertTrue((member.data_dir / "member.set-aside-1/store/CURRENT").exists())
        segments = [*member.data_dir.glob("member.set-aside-1/wal/*.wal"), *log.glob("*.wal.set-aside-1")]
        self.assertEqual(len(segments), 1)

    def test_killed_in_an_empty_directory(self):
        member = Member()
        self.addCleanup(member.remove)
        outcomes, done = [], None
        while done is None or done.returncode != 0:
            shutil.rmtree(member.data_dir, ignore_errors=True)
            done = self.restore(member, environment=self.fault(len(outcomes) + 1, signal.SIGKILL))
            outcomes.append(self.run_other_program(member, member.data_dir / "member/wal"))
            self.assertIn(outcomes[-1], [None, SAVED])
        self.assertEqual((outcomes[0], outcomes[-1]), (None, SAVED))

    def test_killed(self):
        self.check_each_step(signal.SIGKILL)

    def test_killed_with_a_wal_directory(self):
        self.check_each_step(signal.SIGKILL, has_wal_dir=True)

    def test_killed_without_an_exchange(self):
        self.check_each_step(signal.SIGKILL, can_exchange=False)

    def test_failing(self):
        self.check_each_step(None)

    def test_failing_without_an_exchange(self):
        self.check_each_step(None, can_exchange=False)


class AtomicRestore(Restores):
    def test_a_flag_that_is_refused_late_changes_nothing(self):
        with Member() as member:
            put(member, b"key", b"old")
            member.stop()
            self.assertIn("leaves no revisions", self.restore(member, f"--bump-revision={2 ** 63}").stderr)
            self.assertEqual(os.listdir(member.data_dir), ["member"])
            self.assertEqual(contents(member.start()), OLD)

    def test_a_killed_restore_into_an_empty_directory_does_not_start_empty(self):
        member = Member()
        self.addCleanup(member.remove)
        self.assertEqual(self.restore(member, environment=self.fault(1, signal.SIGKILL)).returncode, -signal.SIGKILL)
        self.assertEqual(member.launch().wait(), 1)
        self.assertIn("has not finished; run it again", member.log.lines[-1])
        self.assertEqual(self.restore(member).returncode, 0)
        self.assertEqual(contents(member.start()), SAVED)

    def test_a_restore_that_is_killed_while_it_reads_its_source_does_not_start_empty(self):
        member = Member()
        self.addCleanup(member.remove)
        with subprocess.Popen([UTL, "restore", config_file_flag(member, member.root), "-"], env=harness.clean_environment(),
                              stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as restore:
            harness.wait_until("the copy", (member.data_dir / "member.replayed").exists)
            restore.kill()
        self.assertEqual(member.launch().wait(), 1)
        self.assertIn("has not finished; run it again", member.log.lines[-1])
        self.assertEqual(self.restore(member, environment=self.fault(0, None) | {"NO_EXCHANGE": "1"}).returncode, 0)
        self.assertEqual(os.listdir(member.data_dir), ["member"])
        self.assertEqual(contents(member.start()), SAVED)

    def test_auto_joins_a_running_cluster_despite_a_killed_restore(self):
        with Cluster("--initial-cluster-state=auto") as cluster:
            cluster.put("key", "old")
            member = cluster.followers()[0]
            member.kill()
            shutil.rmtree(member.data_dir)
            self.assertEqual(self.restore(member, environment=self.fault(1, signal.SIGKILL)).returncode, -signal.SIGKILL)
            member.launch()
            harness.wait_until("the cluster's data", lambda: contents(member) == OLD, 90)

    def test_auto_founds_no_empty_cluster_beside_a_killed_restore(self):
        member = Member("--initial-cluster-state=auto")
        self.addCleanup(member.remove)
        self.assertEqual(self.restore(member, environment=self.fault(1, signal.SIGKILL)).returncode, -signal.SIGKILL)
        wait_for_line(member.launch(), "has not finished; run it again")
        self.assertEqual(self.restore(member).returncode, 0)
        wait_for_line(member, harness.READY)
        self.assertEqual(contents(member), SAVED)

    def test_a_link_to_another_device_needs_no_exchange(self):
        for name in ("member", "member/wal"):
            with self.subTest(name), tempfile.TemporaryDirectory(prefix="etcd-e2e-") as device, Member() as member:
                put(member, b"key", b"old")
                member.stop()
                link = member.data_dir / name
                link.symlink_to(shutil.move(link, device))
                old = files_in(Path(device))
                done = self.restore(member, environment=self.fault(0, None) | {"NO_EXCHANGE": "1", "DEVICE": f"{link}/"})
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertEqual(contents(member.start()), SAVED)
                member.stop()
                self.assertEqual(files_in(Path(device)), old)
                shutil.rmtree(member.data_dir / "member")
                (member.data_dir / "member.set-aside-1").rename(member.data_dir / "member")
                self.assertEqual(contents(member.start()), OLD)

    def test_a_start_waits_for_a_restore(self):
        for state in ("new", "auto"):
            with Member(f"--initial-cluster-state={state}") as member:
                member.stop()
                with subprocess.Popen([UTL, "restore", config_file_flag(member, member.root), self.saved],
                                      env=harness.clean_environment(self.fault(1, signal.SIGSTOP)),
                                      stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as restore:
                    try:
                        os.waitid(os.P_PID, restore.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
                        wait_for_line(member.launch(), "waiting for a restore to end")
                    finally:
                        restore.send_signal(signal.SIGCONT)
                self.assertEqual(restore.returncode, 0)
                wait_for_line(member, harness.READY)
                self.assertEqual(contents(member), SAVED)

    def test_a_member_that_waits_for_a_repair_keeps_a_restore_out(self):
        with Cluster("--initial-cluster-state=auto", *SMALL_LOG) as cluster:
            fill(cluster)
            for member in cluster.members:
                stop(member)
            DAMAGES["no CURRENT"](member)
            wait_for_line(member.launch(), WAITING)
            self.assertIn("is running", self.restore(member).stderr)
            self.assertEqual(os.listdir(member.data_dir), ["member"])

    def test_the_flag_chooses_the_revision(self):
        with Member() as member:
            for bump in (500, 0):
                member.stop()
                done = self.restore(member, f"--bump-revision={bump}")
                self.assertEqual("stays below revisions" in done.stderr, bump == 0, done.stderr)
                self.assertEqual(member.start().status()["header"]["revision"], str(2 + bump))

    def test_snapshot_restore_leaves_a_database_for_go_etcd(self):
        member = Member()
        self.addCleanup(member.remove)
        done = utl("snapshot", "restore", self.saved, f"--data-dir={member.data_dir}", "--bump-revision=10", "--mark-compacted",
                   f"--initial-cluster=default={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}")
        self.assertEqual(done.returncode, 0, done.stderr)
        shutil.rmtree(member.data_dir / "member/store")
        answer = json.loads(member.start().ctl("get", "key", "-w", "json").stdout)
        self.assertEqual((answer["header"]["revision"], contents(member)), (12, SAVED))

    def test_restore_leaves_a_database_for_go_etcd(self):
        with Member() as member:
            member.stop()
            self.assertEqual(self.restore(member).returncode, 0)
            shutil.rmtree(member.data_dir / "member/store")
            self.assertEqual(contents(member.start()), SAVED)


if __name__ == "__main__":
    harness.main(at_a_time=3)
