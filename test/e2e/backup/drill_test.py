#!/usr/bin/env python3
"""A cluster from `etcdutl init` with an encrypted backup: a drill of that backup, and a further member."""

import secrets
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import wait_until
from harness.etcdutl import UTL, utl
from harness.initialized import InitializedCluster, InitializedMember

CTL = str(Path(harness.CTL).absolute())


class EncryptedBackup(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(InitializedCluster("127.0.0.1"))
        self.first = self.cluster.members[0]
        self.backup, self.scratch = (Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-"))) for _ in range(2))
        self.key = self.cluster.folder / "members/m1/backup.key"
        self.key.write_text(secrets.token_hex(32) + "\n")
        with open(self.cluster.folder / "cluster.yml", "a") as description:
            description.write(f"  backup-url: file://{self.backup}\n  backup-key-file: backup.key\n")
        self.cluster.init()
        self.first.stop()
        self.assertTrue(self.cluster.launch(self.first).log.wait_for(harness.READY, harness.START_SECONDS_MAX))

    def drill_line(self, *arguments):
        """In the shell of an administrator, whose variables name the real cluster."""
        return ["bash", "-c", '. "$1" && exec "${@:2}"', "bash", self.cluster.folder / "clients/root/etcdctl.env", "env",
                f"TMPDIR={self.scratch}", UTL, "backup", "drill", f"file://{self.backup}", f"--backup-key-file={self.key}",
                *arguments]

    def drill(self, *arguments):
        return subprocess.run(self.drill_line(*arguments), capture_output=True, text=True, timeout=harness.COMMAND_SECONDS_MAX,
                              env=harness.clean_environment())

    def test_a_drill_reads_the_keys_and_changes_nothing(self):
        wait_until("a full copy from before the puts", lambda: self.drill().returncode == 0)
        for value in ("old", "new"):
            self.cluster.ctl("put", "/app/a", value)
        wait_until("the backup has the put", lambda: self.drill("--", CTL, "get", "/app/a").stdout == "/app/a\nnew\n")
        self.assertEqual(self.drill("--revision=2", "--", CTL, "get", "/app/a").stdout, "/app/a\nold\n")
        self.assertEqual(self.drill("--", CTL, "del", "/app/a").stdout, "1\n")
        self.assertEqual(self.cluster.ctl("get", "/app/a").stdout, "/app/a\nnew\n")

        self.first.stop()
        before = {path: path.read_bytes() for path in self.backup.rglob("*") if path.is_file()}
        done = self.drill("--", "sh", "-c", f"{CTL} put b 1 && {CTL} member list && stat -c %a $TMPDIR/*")
        self.assertRegex(done.stdout, r"^OK\n\w+, started, drill, unix://\S+, unix://\S+, false\n700\n$")
        self.assertEqual((done.returncode, done.stderr), (0, "A copy serves revision 3 with 1 key\n"))
        self.assertEqual({path: path.read_bytes() for path in self.backup.rglob("*") if path.is_file()}, before)

        for arguments, error in ((("--", "false"), "exit status 1"), (("--revision=99",), "99")):
            done = self.drill(*arguments)
            self.assertEqual(done.returncode, 1)
            self.assertIn(error, done.stderr)
        # Ctrl-C signals the process group.
        line = self.drill_line("--", "sh", "-c", f"kill -{signal.SIGINT.value} 0")
        done = subprocess.run(line, capture_output=True, start_new_session=True, timeout=harness.COMMAND_SECONDS_MAX)
        self.assertGreater(done.returncode, 0)
        # A scheduler signals only the drill. The pipe closes once the script's subprocess has ended too.
        line = self.drill_line("--", "sh", "-c", "echo started; sleep 600; true")
        with subprocess.Popen(line, stdout=subprocess.PIPE) as drill:
            drill.stdout.readline()
            drill.terminate()
            drill.communicate(timeout=harness.COMMAND_SECONDS_MAX)
        self.assertGreater(drill.returncode, 0)
        self.assertEqual(list(self.scratch.iterdir()), [])

        parent = self.scratch
        for name in ("long" * 30, "a,b"):
            self.scratch = parent / name
            self.scratch.mkdir()
            self.assertIn("set TMPDIR to another folder", self.drill().stderr)

    def test_a_new_member_gets_the_key_and_joins_only_with_its_files(self):
        member = InitializedMember("m2", "127.0.0.1")
        self.cluster.members.append(member)
        self.cluster.init("member", member.argument)
        self.assertEqual((self.cluster.folder / "members/m2/backup.key").read_text(), self.key.read_text())

        for setting, missing in (("", "backup.key"),
                                 (f"auth-token: jwt,sign-method=HS256,priv-key={self.scratch}/jwt.key", "jwt.key"),
                                 (f"audit-log-outputs: [{self.key}/audit.log]", "audit.log")):
            self.cluster.copy(member)
            (member.root / missing).unlink(missing_ok=True)
            with open(member.root / "etcd.yml", "a") as file:
                file.write(setting + "\n")
            self.assertEqual(member.launch().wait(), 1)
            self.assertIn(missing, member.log.text())
            self.assertEqual(len(self.cluster.ctl("member", "list").stdout.splitlines()), 1)

        self.cluster.launch(member)
        self.assertTrue(member.log.wait_for(harness.READY, 3 * harness.START_SECONDS_MAX), member.log.text())


class Keys(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        self.init("m1=10.0.0.1", "m2=10.0.0.2")

    def init(self, *arguments, setting=""):
        if setting:
            with open(self.folder / "cluster.yml", "a") as description:
                description.write(f"  {setting}\n")
        return utl("init", *arguments, "--dir", self.folder)

    def test_a_key_is_neither_overwritten_nor_guessed(self):
        self.assertIn("lacks the backup key", self.init(setting="backup-url: file:///b\n  backup-key-file: backup.key").stderr)
        for name in ("m1", "m2"):
            (self.folder / "members" / name / "backup.key").write_text(name)
        self.assertIn("files differ", self.init("member", "m3=10.0.0.3").stderr)
        self.assertEqual([path.read_text() for path in sorted(self.folder.glob("members/*/backup.key"))], ["m1", "m2"])

    def test_a_key_outside_the_folder_is_named(self):
        self.assertEqual(self.init(setting="backup-url: file:///b\n  backup-key-file: /keys/backup.key").stderr, "")
        self.assertIn("copy /keys/backup.key to that machine", self.init("member", "m3=10.0.0.3").stderr)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Continuous backup")
