#!/usr/bin/env python3
"""packaging/release/libraries, on a sysroot with made-up packages, and with a shell script in place of apt-cache."""

import json
import os
import platform
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness

HEADER_ONLY = subprocess.check_output([harness.TOP / "packaging/build/deps", "packages", "header"], text=True).split()


class Libraries(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        for name in HEADER_ONLY:
            self.install(name, "asio")

    def append(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        with open(self.root / path, "a") as file:
            file.write(text)

    def install(self, name, source, version="1.0-1", notice="", fields=""):
        self.append("var/lib/dpkg/status", f"Package: {name}\nStatus: install ok installed\nArchitecture: arm64\n"
                                           f"Source: {source}\nVersion: {version}\n{fields}\n")
        self.append(f"var/lib/dpkg/info/{name}.list", f"/usr/lib/{name}.a\n")
        self.append(f"usr/share/doc/{name}/copyright", f"Copyright the authors of {name}\n{notice}")

    def link(self, name, *details, **options):
        self.install(name, *details, **options)
        self.append("inputs", f"({self.root}/usr/lib/{name}.a)member.o\n")

    def libraries(self, *arguments, code=0):
        done = subprocess.run([harness.TOP / "packaging/release/libraries", *arguments], capture_output=True, text=True,
                              cwd=self.root, env={"SYSROOT": self.root, "PATH": f"{self.root}:{os.environ['PATH']}"})
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def check_refused(self, reason):
        self.assertRegex(self.libraries("licences", "inputs", code=1), reason)
        self.assertRegex(self.libraries("sbom", "inputs", "1-2", code=1), reason)

    def offer(self, versions, origin="file:/mirror stable/main arm64 Packages"):
        self.append("policy", "".join(f"{name}:\n  Installed: (none)\n  Candidate: {version}\n        500 {origin}\n"
                                      for name, version in versions.items()))
        self.append("apt-cache", "#!/bin/sh\nexec cat policy\n")
        (self.root / "apt-cache").chmod(0o755)

    def test_the_sbom_has_licences_and_what_trivy_needs(self):
        self.link("zlib1g-dev", "zlib (1:1.2-rc1-3)", "1:1.2-rc1-3+b1")
        self.link("libc6-dev-arm64-cross", "cross-toolchain-base (66)", fields="Built-Using: linux (= 6-1), glibc (= 2.36-8)\n")
        document = json.loads(self.libraries("sbom", "inputs", "1-2"))
        system, *libraries = document["components"]
        self.assertEqual((system["type"], system["name"]), ("operating-system", platform.freedesktop_os_release()["ID"]))
        entries = {entry["bom-ref"]: entry for entry in libraries}
        self.assertCountEqual(entries, ["zlib1g-dev", "libc6-dev-arm64-cross", "ca-certificates", *HEADER_ONLY])
        self.assertIn({"ref": system["bom-ref"], "dependsOn": list(entries)}, document["dependencies"])
        for name, licence, source in (
                ("zlib1g-dev", "Zlib", {"Name": "zlib", "Epoch": "1", "Version": "1.2-rc1", "Release": "3"}),
                ("libc6-dev-arm64-cross", "LGPL-2.1-or-later", {"Name": "glibc", "Version": "2.36", "Release": "8"})):
            self.assertEqual(entries[name]["licenses"], [{"license": {"id": licence}}])
            self.assertEqual(entries[name]["properties"],
                             [{"name": f"aquasecurity:trivy:Src{key}", "value": value} for key, value in source.items()])

    def test_texts_that_a_copyright_file_only_refers_to_are_included_once(self):
        self.link("libc6-dev", "glibc", notice="See `/usr/share/common-licenses/GPL' or /usr/share/common-licenses/GPL-3.")
        self.link("libcrypt-dev", "libxcrypt", notice="See /usr/share/common-licenses/ .")
        texts = self.libraries("licences", "inputs")
        for name in ("libc6-dev", "libcrypt-dev", *HEADER_ONLY):
            self.assertEqual(texts.count(f"Copyright the authors of {name}\n"), 1, name)
        for file in ("/usr/share/common-licenses/GPL-3", "/usr/share/common-licenses/LGPL-2.1",
                     harness.TOP / "packaging/release/texts/BSD-2-Clause"):
            self.assertEqual(texts.count(Path(file).read_text().strip()), 1, file)

    def test_the_runtime_of_a_compiler_from_no_package_has_its_licence(self):
        self.append("inputs", "(vendor/libstdc++.a)member.o\n")
        self.assertIn("GCC RUNTIME LIBRARY EXCEPTION", self.libraries("licences", "inputs"))
        version = subprocess.check_output(["g++", "-dumpfullversion"], text=True).strip()
        self.assertIn(f'"pkg:generic/gcc@{version}"', self.libraries("sbom", "inputs", "1-2"))

    def test_a_library_without_a_row_is_refused(self):
        self.link("libnew-dev", "zlib-new", fields="Built-Using: glibc (= 2.36-8)\n")
        self.check_refused("libnew-dev has no known licence. Add zlib-new to .*licences.txt")

    def test_a_library_from_no_package_is_refused(self):
        self.link("zlib1g-dev", "zlib")
        self.append("inputs", "(vendor/libown.a)member.o\n")
        self.check_refused("licences are unknown: .*/vendor/libown.a")

    def test_inputs_without_a_library_are_refused(self):
        self.append("inputs", "main.o\n")
        self.check_refused("names no library")

    def test_a_missing_text_is_refused(self):
        self.link("zlib1g-dev", "zlib", notice="See /usr/share/common-licenses/Absent-1.0.")
        self.assertRegex(self.libraries("licences", "inputs", code=1), "zlib1g-dev .*/Absent-1.0 is missing")
        (self.root / "usr/share/doc/zlib1g-dev/copyright").unlink()
        self.assertRegex(self.libraries("licences", "inputs", code=1), "zlib1g-dev/copyright is missing")

    def test_only_our_outdated_libraries_are_named(self):
        self.install("libssl-dev", "openssl", "3.0.9-1")
        self.install("zlib1g-dev", "zlib", "1:1.2-1")
        self.install("libpng-dev", "libpng")
        self.offer({"zlib1g-dev": "1.3-1", "libpng-dev": "2.0-1", "libasio-dev": "1.0-1"})
        self.assertEqual(self.libraries("outdated"), "")
        self.offer({"libssl-dev": "3.0.10-1"})
        self.assertRegex(self.libraries("outdated"), r":\n +libssl-dev +3.0.9-1 +apt has 3.0.10-1\nTo upgrade")

    def test_missing_package_lists_do_not_pass_for_up_to_date(self):
        self.offer({"libasio-dev": "1.0-1"}, origin="/var/lib/dpkg/status")
        self.assertIn("apt-get update", self.libraries("outdated"))


if __name__ == "__main__":
    harness.main(only_ours="Manual and packages")
