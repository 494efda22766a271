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
from harness import Cluster, Member
from harness.etcdutl import UTL, config_file_flag, utl
from harness.store_damage import DAMAGES, SMALL_LOG, WAITING, contents, fill, put, stop, wait_for_line

# The rename number AT from the first one whose path has FROM raises SIGNAL, or fails without one.
SHIM = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
int renameat(int from_dir, const char* from, int to_dir, const char* to) {
  static int seen;
  if ((seen > 0 || strstr(from, getenv("FROM"))) && ++seen == atoi(getenv("AT"))) {
    if (!getenv("SIGNAL")) { errno = EIO; return -1; }
    raise(atoi(getenv("SIGNAL")));
  }
  return ((int (*)(int, const char*, int, const char*))dlsym(RTLD_NEXT, "renameat"))(from_dir, from, to_dir, to);
}
"""
SAVED, OLD = {b"key": b"saved"}, {b"key": b"old"}


class AtomicRestore(unittest.TestCase):
    def setUp(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        self.shim, self.saved = folder / "shim.so", folder / "saved.db"
        with Member() as member:
            put(member, b"key", b"saved")
            member.ctl("snapshot", "save", self.saved)

    def fault(self, at, number):
        if not self.shim.exists():
            subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-o", self.shim, "-", "-ldl"], input=SHIM, text=True, check=True)
        # The .snap file is the last that a restore builds.
        environment = {"LD_PRELOAD": str(self.shim), "ASAN_OPTIONS": "verify_asan_link_order=0", "FROM": ".snap", "AT": str(at)}
        return environment | ({"SIGNAL": str(int(number))} if number else {})

    def restore(self, member, *arguments, **options):
        return utl("restore", config_file_flag(member, member.root), self.saved, *arguments, **options)

    def check_each_rename(self, number, has_wal_dir):
        member = Member()
        if has_wal_dir:
            member.flags.append(f"--wal-dir={member.root}/wal")
        with member:
            outcomes, done = [], None
            while done is None or done.returncode != 0:
                put(member, b"key", b"old")
                member.kill()
                done = self.restore(member, environment=self.fault(len(outcomes) + 1, number))
                outcomes.append(contents(member.start()))
                if "the old data stays" in done.stderr:
                    self.assertEqual(outcomes[-1], OLD)
            old = outcomes.count(OLD)
            self.assertEqual(outcomes, [OLD] * old + [SAVED] * (len(outcomes) - old))
            self.assertTrue(1 < old < len(outcomes) - 1, outcomes)
            self.assertEqual(len(list(member.data_dir.glob("member.set-aside-*/store/CURRENT"))), len(outcomes) - old)

    def test_killed(self):
        self.check_each_rename(signal.SIGKILL, False)

    def test_killed_with_a_wal_directory(self):
        self.check_each_rename(signal.SIGKILL, True)

    def test_failing(self):
        self.check_each_rename(None, False)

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
