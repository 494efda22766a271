#!/usr/bin/env python3
"""`make install` puts everything where a system looks for it, `make deb` makes a package of the same."""

import os
import re
import stat
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness.stack_names import check_stack_names

OUT = harness.BIN.parent


def make(*words, wrapper=()):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
    as_built = (OUT / "linked-as").read_text().strip()  # Other tests are running this program, so it must not be rebuilt.
    done = subprocess.run([*wrapper, "make", "-C", harness.TOP, f"OUT={OUT}", as_built, *words], env=environment,
                          capture_output=True, text=True)
    if done.returncode != 0:
        raise AssertionError(done.stdout + done.stderr)


@unittest.skipUnless((OUT / "linked-as").exists(), "the programs are not from a build folder of ours")
class Install(unittest.TestCase):
    def test_install_and_uninstall(self):
        with tempfile.TemporaryDirectory(prefix="etcd-install-") as root:
            make("install", f"DESTDIR={root}", "PREFIX=/opt/etcd")
            prefix = Path(root, "opt/etcd")
            for name in ("etcdctl", "benchmark"):
                self.assertEqual(os.readlink(prefix / "bin" / name), "etcd")
            version = subprocess.run([prefix / "bin/etcdctl", "version"], capture_output=True, text=True, check=True).stdout
            self.assertIn("3.7.5", version)
            check_stack_names(self, prefix / "bin/etcd")
            for page in ("etcd.1", "etcd-gateway.1", "etcd-grpc-proxy.1", "etcdctl.1", "benchmark.1"):
                self.assertEqual((prefix / "share/man/man1" / page).read_text(), (harness.TOP / "man" / page).read_text())
            for page in (harness.TOP / "man").glob("*.md"):
                self.assertEqual((prefix / "share/doc/etcd-cpp" / page.name).read_text(), page.read_text())
            unit = (prefix / "lib/systemd/system/etcd.service").read_text()
            self.assertIn("ExecStart=/opt/etcd/bin/etcd $DAEMON_ARGS\n", unit)
            self.assertNotRegex(unit, "@[A-Za-z_]+@")
            self.assertIn("u etcd ", (prefix / "lib/sysusers.d/etcd.conf").read_text())
            make("uninstall", f"DESTDIR={root}", "PREFIX=/opt/etcd")
            self.assertEqual([path for path in prefix.rglob("*") if not path.is_dir()], [])

    def test_the_example_of_the_manual_builds_with_the_library(self):
        example = re.search(r"```cpp\n(.*?)```", (harness.TOP / "man/embedding.md").read_text(), re.DOTALL)[1]
        with tempfile.TemporaryDirectory(prefix="etcd-install-") as root:
            make("install-library", f"PREFIX={root}/prefix")
            Path(root, "example.cc").write_text(example)
            subprocess.run("c++ -std=c++17 -Wall -Werror example.cc $(pkg-config --cflags --libs etcd)", shell=True, cwd=root,
                           env={**os.environ, "PKG_CONFIG_PATH": f"{root}/prefix/lib/pkgconfig"}, check=True)
            with subprocess.Popen(["./a.out"], cwd=root, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as host:
                url = host.stdout.readline().strip()
                harness.ctl("put", "key", "value", endpoint=url)
                self.assertEqual(harness.ctl("get", "key", endpoint=url).stdout, "key\nvalue\n")
            self.assertEqual(host.returncode, 0)
            make("uninstall", f"PREFIX={root}/prefix")
            self.assertEqual([path for path in Path(root, "prefix").rglob("*") if not path.is_dir()], [])

    def test_the_program_is_hardened(self):
        elf = subprocess.run(["readelf", "--wide", "--segments", "--dynamic", "--dyn-syms", harness.BIN / "etcd"],
                             capture_output=True, text=True, check=True).stdout
        for mark in (r"GNU_RELRO", r"Flags:.* NOW", r"Flags:.* PIE", r"GNU_STACK .* RW  ", r"__stack_chk_fail",
                     r"__glibcxx_assert_fail"):
            self.assertRegex(elf, mark)
        if not harness.SANITIZED:
            self.assertRegex(elf, r"__\w+printf_chk")

    def test_everything_that_ships_is_compiled_with_o2(self):
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "SHIP"))}
        for target in ("install", "install-library", "deb-package", "dist-tarball"):
            with self.subTest(target), tempfile.TemporaryDirectory(prefix="etcd-install-") as out:
                planned = subprocess.run(["make", "-C", harness.TOP, "-n", "COUNTING=1", "DEV=", "SAN=", f"OUT={out}", target],
                                         env=environment, capture_output=True, text=True, check=True).stdout
                levels = [re.findall(r" -O\w+", line)[-1] for line in re.findall(r".* -c -o .*\.cc", planned)]
                self.assertGreater(len(levels), 20)
                self.assertEqual(set(levels), {" -O2"})

    def test_package(self):
        make("deb", wrapper=["fakeroot"] if shutil.which("fakeroot") else [])
        packages = sorted(OUT.glob("etcd_*.deb"))
        self.assertEqual(len(packages), 1)
        listed = subprocess.run(["dpkg-deb", "--contents", packages[0]], capture_output=True, text=True, check=True).stdout
        for path in ("./usr/bin/etcd", "./usr/bin/etcdctl -> etcd", "./usr/share/man/man1/etcd.1.gz",
                     "./lib/systemd/system/etcd.service", "./usr/share/bash-completion/completions/etcdctl",
                     "./usr/share/zsh/vendor-completions/_etcdctl", "./usr/share/fish/vendor_completions.d/etcdutl.fish",
                     "./usr/share/etcd/prometheus.yml", "./usr/share/etcd/alerts.yml", "./usr/share/etcd/dashboard.json",
                     "./etc/etcd/etcd.conf.yml", "./usr/share/doc/etcd-cpp/operations.md", "./usr/share/doc/etcd-cpp/NOTICE"):
            self.assertIn(path, listed)
        needs = subprocess.run(["dpkg-deb", "--field", packages[0], "Depends"], capture_output=True, text=True,
                               check=True).stdout
        for package in ("libc6", "libprotobuf32", "libsnappy1v5", "libssl3", "libnghttp2", "libleveldb", "libyaml",
                        "libdeflate"):
            self.assertIn(package, needs)
        self.assertRegex(needs, r"libnghttp2-14 \(>= ")
        self.assertNotRegex(needs, r"libc6-|lib32|libx32|-cross", "a library of another architecture")
        with tempfile.TemporaryDirectory(prefix="etcd-install-") as root:
            subprocess.run(["dpkg-deb", "--extract", packages[0], root], check=True)
            for file in ("THIRD-PARTY-LICENSES", "copyright"):
                texts = Path(root, "usr/share/doc/etcd-cpp", file).read_bytes()
                self.assertIn(b"GCC RUNTIME LIBRARY EXCEPTION", texts)
                for package in ("libasio-dev", "libcli11-dev", "libc6", "libssl-dev"):
                    self.assertTrue(Path("/usr/share/doc", package, "copyright").read_bytes().strip() in texts, package)
            program = Path(root, "usr/bin/etcd")
            self.assertEqual(stat.S_IMODE(program.stat().st_mode), 0o755)
            self.assertIn(f"libstdc++.so.6 => {root}/", subprocess.check_output(["ldd", program], text=True))
            version = subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
            self.assertIn("etcd Version: 3.7.5", version)
        self.assertEqual(subprocess.check_output(["dpkg-deb", "--field", packages[0], "Version"], text=True),
                         f"3.7.5-{version.split()[-1]}\n")


if __name__ == "__main__":
    harness.main(only_ours="Manual and packages")
