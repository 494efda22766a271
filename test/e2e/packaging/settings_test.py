#!/usr/bin/env python3
"""The program agrees with the files that ship with it: its names, its release number and the sample settings."""

import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness


class Shipped(unittest.TestCase):
    def test_renamed_copies(self):
        """The program is in the name, whatever stands around it."""
        with tempfile.TemporaryDirectory(prefix="etcd-renamed-") as folder:
            for name, said in (("etcdctl-3.7.5", "etcdctl version: "), ("my_etcdutl", "etcdutl version: ")):
                os.symlink(harness.BIN / "etcd", Path(folder, name))
                shown = subprocess.run([Path(folder, name), "version"], capture_output=True, text=True, check=True).stdout
                self.assertTrue(shown.startswith(said), shown)
            os.symlink(harness.BIN / "etcd", Path(folder, "etcd-3.7.5"))
            shown = subprocess.run([Path(folder, "etcd-3.7.5"), "--version"], capture_output=True, text=True, check=True).stdout
            self.assertTrue(shown.startswith("etcd Version: "), shown)

    def test_programs_deployments_and_the_manual_name_one_release(self):
        *etcd_lines, line = harness.run_server("--version").stdout.splitlines()
        self.assertEqual([text.split(":")[0] for text in etcd_lines], ["etcd Version", "Git SHA", "Go Version", "Go OS/Arch"])
        self.assertRegex(line, r"^C\+\+ release: \d+$")
        for program in ("etcdctl", "etcdutl"):
            self.assertEqual(subprocess.check_output([harness.BIN / program, "version"], text=True).splitlines()[2:], [line])
        tag = f"{etcd_lines[0].split()[-1]}-{line.split()[-1]}"
        for file in ("packaging/compose.yaml", "packaging/kubeadm/etcd.yaml", "packaging/helm/etcd/Chart.yaml",
                     "man/bitnami.md", "man/kubernetes.md"):
            named = re.findall(r'(?:/etcd:|appVersion: ")(\d[\d.-]*)', (harness.TOP / file).read_text())
            self.assertEqual(set(named), {tag}, file)
        self.assertIn(f"`{tag}`", (harness.TOP / "man/operations.md").read_text())

    def test_settings_name_every_flag(self):
        said = subprocess.run([harness.BIN / "etcd", "--help"], capture_output=True, text=True)
        described = (said.stdout + said.stderr).split("\nMember:")[1].split("\nUnsafe")[0]
        flags = re.findall(r"^  --([a-z0-9-]+)", described, re.MULTILINE)
        self.assertGreater(len(flags), 100)
        settings = (harness.TOP / "packaging/service/etcd.default").read_text()
        variables = {f"ETCD_{flag.upper().replace('-', '_')}" for flag in flags} - {"ETCD_MAX_SNAPSHOTS", "ETCD_V2_DEPRECATION"}
        self.assertEqual(variables - set(re.findall(r"^#(ETCD_[A-Z0-9_]+)=", settings, re.MULTILINE)), set())

    def test_make_settings_adds_a_missing_flag_and_changes_nothing_else(self):
        with tempfile.TemporaryDirectory(prefix="etcd-settings-") as folder:
            complete = {name: (harness.TOP / "packaging/service" / name).read_text()
                        for name in ("etcd.default", "etcd.conf.yml")}
            for name, text in complete.items():
                shortened, count = re.subn(r"\n# .*\n#(ETCD_SNAPSHOT_COUNT=|snapshot-count:).*\n", "", text)
                self.assertEqual(count, 1)
                Path(folder, name).write_text(shortened)
            subprocess.run([harness.TOP / "packaging/service/settings", harness.BIN / "etcd", folder], check=True)
            self.assertEqual({name: Path(folder, name).read_text() for name in complete}, complete)

    def test_settings_of_the_file_are_taken_as_they_stand(self):
        lines = (harness.TOP / "packaging/service/etcd.conf.yml").read_text()
        with tempfile.TemporaryDirectory(prefix="etcd-settings-") as folder:
            file = Path(folder, "etcd.conf.yml")
            # One that does not fit ends it after all were read.
            file.write_text(re.sub(r"^( *)#([\w-]+:)", r"\1\2", lines, flags=re.MULTILINE) + "\nheartbeat-interval: 0\n")
            done = harness.run_server(f"--config-file={file}")
        self.assertIn("--heartbeat-interval must be >0", done.stderr)
        self.assertNotIn("unknown key", done.stderr)


if __name__ == "__main__":
    harness.main(only_ours="Manual and packages")
