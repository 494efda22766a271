#!/usr/bin/python3
"""Checks the files of `make release` with sha256sum, Helm, skopeo and umoci, and runs a member from the image. Needs root.

  RELEASE  their directory (default: build/release)
"""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from helm import EVERYTHING, of_kind, render, require

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
from harness import container_image  # noqa: E402
from harness.stack_names import check_stack_names  # noqa: E402
import harness  # noqa: E402

RELEASE = Path(os.environ.get("RELEASE", harness.TOP / "build/release")).resolve()


def run(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def released(pattern):
    (file,) = RELEASE.glob(pattern)
    return file


class Release(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.archive = released("etcd-v*.oci.tar")
        (statefulset,) = of_kind("StatefulSet", render({}))
        self.name = statefulset["spec"]["template"]["spec"]["containers"][0]["image"]

    def test_each_file_has_its_checksum(self):
        checked = run("sha256sum", "--check", "SHA256SUMS", cwd=RELEASE).splitlines()
        patterns = "*.deb", "*.tar.gz", "*.tgz", "etcd-v*.oci.tar", "etcd-root-v*.oci.tar", "*.cdx.json"
        self.assertCountEqual(checked, [f"{released(pattern).name}: OK" for pattern in patterns])

    def test_the_chart_package_renders_like_the_chart(self):
        self.assertEqual(render(EVERYTHING, chart=released("*.tgz")), render(EVERYTHING))

    def test_the_image_reads_in_both_formats_under_the_name_in_the_chart(self):
        for source in (f"oci-archive:{self.archive}", f"docker-archive:{self.archive}:{self.name}"):
            run("skopeo", "--insecure-policy", "copy", source, f"dir:{self.folder}/copy")  # verifies the digests
            config = json.loads(run("skopeo", "inspect", "--config", "--raw", source))["config"]
            self.assertEqual(dict(setting.split("=", 1) for setting in config["Env"]), container_image.ENVIRONMENT)

    def test_the_second_image_runs_as_root(self):
        source = f"docker-archive:{released('etcd-root-v*.oci.tar')}:{self.name}-root"
        self.assertEqual(json.loads(run("skopeo", "inspect", "--config", "--raw", source))["config"]["User"], "0:0")

    def test_the_static_etcdutl_looks_up_the_owner_of_a_data_directory(self):
        """A static program crashes if nsswitch.conf makes it load systemd's module."""
        run("tar", "-C", self.folder, "--strip-components=1", "--wildcards", "-xf", released("*.tar.gz"), "*/etcdutl")
        config = self.folder / "member.yml"
        config.write_text(json.dumps({"data-dir": str(self.folder / "data"), "initial-cluster-state": "auto"}))
        (self.folder / "data").mkdir()
        for owner in (1, container_image.USER):  # with and without an entry in /etc/passwd
            for folder in (self.folder, self.folder / "data"):
                os.chown(folder, owner, owner)
            done = subprocess.run([self.folder / "etcdutl", "restore", f"--config-file={config}", self.folder / "missing.db"],
                                  capture_output=True, text=True)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn("missing.db", done.stderr)

    def test_the_stacks_of_the_tarball_and_the_package_have_function_names(self):
        run("tar", "-C", self.folder, "--strip-components=1", "-xf", released("*.tar.gz"))
        run("dpkg-deb", "--extract", released("*.deb"), self.folder / "deb")
        for program in ("etcd", "deb/usr/bin/etcd"):
            with self.subTest(program):
                check_stack_names(self, self.folder / program)

    def test_a_member_runs_from_the_unpacked_image(self):
        run("tar", "-C", self.folder, "-xf", self.archive)
        run("umoci", "unpack", "--image", f"{self.folder}:{self.name.rpartition(':')[2]}", self.folder / "bundle")
        process = json.loads((self.folder / "bundle/config.json").read_text())["process"]
        root = self.folder / "bundle/rootfs"
        self.assertEqual((process["user"]["uid"], (root / "tmp").stat().st_uid), (container_image.USER,) * 2)
        self.assertIn("BEGIN CERTIFICATE", (root / "etc/ssl/certs/ca-certificates.crt").read_text())
        self.assertIn("The etcd Authors", (root / "usr/share/doc/etcd-cpp/NOTICE").read_text())
        url = f"http://127.0.0.1:{harness.free_port()}"
        environment = dict(setting.split("=", 1) for setting in process["env"]) | {
            "ETCD_LISTEN_CLIENT_URLS": url, "ETCD_ADVERTISE_CLIENT_URLS": url, "ETCDCTL_ENDPOINTS": url,
            "ETCD_LISTEN_PEER_URLS": f"http://127.0.0.1:{harness.free_port()}"}
        inside = ["/usr/bin/unshare", f"--root={root}", f"--wd={process['cwd']}", f"--setuid={process['user']['uid']}",
                  f"--setgid={process['user']['gid']}"]
        with open(self.folder / "log", "w") as log:
            member = subprocess.Popen(inside + process["args"], env=environment, stderr=log)
        self.addCleanup(member.wait)
        self.addCleanup(member.kill)

        def is_healthy():
            self.assertIsNone(member.poll(), (self.folder / "log").read_text())
            done = subprocess.run([*inside, "etcdctl", "endpoint", "health"], env=environment, capture_output=True)
            return done.returncode == 0
        harness.wait_until("a healthy member", is_healthy, 60)
        run(*inside, "etcdctl", "put", "key", "value", env=environment)
        self.assertEqual(run(*inside, "etcdctl", "get", "key", env=environment), "key\nvalue\n")


if __name__ == "__main__":
    require("helm", "kubernetes-helm")
    if os.geteuid() != 0:
        sys.exit("this test needs root, to unpack and enter the image")
    harness.main()
