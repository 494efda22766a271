#!/usr/bin/env python3
"""packaging/build/deps, with a table of its own, and with shell scripts in place of apt and sudo."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness

TABLE = """tool  g++     12    g++            c++
link  first   1.10  libfirst-dev   first
link  second  2.3   libsecond-dev  second  second.h SECOND_VERSION
libc  glibc   2.17  libc6-dev      glibc   features.h __GLIBC__ * 100 + __GLIBC_MINOR__
ci-tool  node  26  -  node
"""
PROGRAMS = "as cat cp cut dirname env grep id ld mktemp rm sed sort xargs pkgconf pkg-config".split()
PC = "Name: first\nDescription:\nVersion: {}\nCflags: -DFIRST\nLibs: -lfirst1\n"
COMPILER = shutil.which(os.environ.get("CXX", "g++").split()[-1])
HEADERS = {"second.h": "#define SECOND_VERSION 203\n",
           "nghttp2/nghttp2.h": "void nghttp2_option_set_stream_reset_rate_limit();\n",
           "leveldb/comparator.h": "namespace leveldb { struct Comparator { virtual ~Comparator(); }; }\n"}


class Deps(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        (self.folder / "build").mkdir()
        shutil.copy(harness.TOP / "packaging/build/deps", self.folder / "build")
        for path in filter(None, map(shutil.which, PROGRAMS)):
            (self.folder / Path(path).name).symlink_to(path)
        self.write({"dependencies.txt": TABLE, "calls": ""} | HEADERS)

    def write(self, files):
        for name, text in files.items():
            (self.folder / name).parent.mkdir(exist_ok=True)
            (self.folder / name).write_text(text)
            (self.folder / name).chmod(0o755)

    def offer(self, version, updated=True):
        """apt has this version of libfirst-dev, at once or after an update."""
        policy = f"libfirst-dev:\n  Installed: (none)\n  Candidate: 1:{version}-3\n"
        self.write({"sudo": '#!/bin/sh\nexec "$@"\n', "apt-cache": "#!/bin/sh\ncat lists\n", "mirror": policy,
                    "lists": policy if updated else "", "package": PC.format(version),
                    "apt-get": '#!/bin/sh\nshift 2; echo "$@" >> calls\n'
                               'if [ $1 = update ]; then cp mirror lists; else cp package first.pc; fi\n'})

    def deps(self, *arguments, code=0, **variables):
        environment = {"PATH": self.folder, "PKG_CONFIG_PATH": self.folder, "CXX": COMPILER,
                       "CXXFLAGS": "-I'no such' -I."} | variables
        done = subprocess.run(["build/deps", *arguments], cwd=self.folder, env=environment, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def apt_calls(self):
        return (self.folder / "calls").read_text().splitlines()

    def test_libraries_that_are_present_are_used_without_apt(self):
        self.offer("2.0")
        self.write({"first.pc": PC.format("1.10")})
        self.assertEqual((self.deps("install", "build"), self.apt_calls()), ("", []))
        self.assertEqual(self.deps("cflags").split(), ["-DFIRST"])
        self.assertCountEqual(self.deps("libs").split(), ["-lfirst1", "-lsecond", "-lresolv"])

    def test_only_the_missing_package_is_installed(self):
        self.offer("1.10", updated=False)
        self.deps("install", "build")
        self.assertEqual(self.apt_calls(), ["update", "install -y --no-install-recommends libfirst-dev"])

    def test_nothing_is_installed_if_a_package_is_too_old(self):
        self.offer("1.9")
        self.assertRegex(self.deps("install", "build", code=1), r"first +1.10 or later +apt has 1.9-3")
        self.assertEqual(self.apt_calls(), [])

    def test_without_apt_it_names_what_is_missing_and_both_ways_out(self):
        (self.folder / "second.h").unlink()
        self.assertRegex(self.deps("install", "build", code=1),
                         r"first .* not found\n +second .* not found\n.*\n.*Containerfile.*\n.*environment.yml")

    def test_a_wrong_compiler_or_flag_is_named_and_installs_nothing(self):
        self.offer("2.0")
        self.write({"old-g++": "#!/bin/sh\necho 11.4.0\n"})
        for name, value in ("CXX", "absent-g++"), ("CXX", "old-g++"), ("CXXFLAGS", "-mbogus"):
            self.assertIn(value, self.deps("install", "build", code=1, **{name: value}))
        self.assertEqual(self.apt_calls(), [])

    def test_protoc_must_match_its_library(self):
        self.write({"first.pc": PC.format("2"), "protobuf.pc": PC.format("35.1.0"),
                    "protoc": "#!/bin/sh\necho libprotoc 3.21.12\n", "new-protoc": "#!/bin/sh\necho libprotoc 35.1\n"})
        self.assertIn("Set PROTOC", self.deps("check", code=1))
        self.deps("check", PROTOC="new-protoc")

    def test_old_libraries_are_refused(self):
        self.write({"first.pc": PC.format("1.9.7"), "second.h": "#define SECOND_VERSION 202\n"})
        self.assertRegex(self.deps("check", code=1), r"first .* found 1.9.7\n +second +2.3 or later +found an older one")

    def test_another_c_library_is_refused_before_anything_is_installed(self):
        self.offer("2.0")
        self.write({"features.h": "", "getconf": "#!/bin/sh\nexit 1\n"})
        self.assertIn("needs glibc", self.deps("check", code=1))
        for compiler in COMPILER, "g++":  # The second one is not installed yet.
            self.assertIn("needs glibc", self.deps("install", "build", code=1, CXX=compiler))
        self.assertEqual(self.apt_calls(), [])

    def test_missing_headers_of_glibc_are_installed(self):
        self.write({"first.pc": PC.format("2"), "getconf": "#!/bin/sh\n", "sudo": '#!/bin/sh\nexec "$@"\n',
                    "apt-cache": "#!/bin/sh\nprintf 'libc6-dev:\\n  Candidate: 2.36-9\\n'\n",
                    "apt-get": '#!/bin/sh\nshift 2; echo "$@" >> calls; cp package features.h\n',
                    "package": "#define __GLIBC__ 2\n#define __GLIBC_MINOR__ 36\n"})
        self.assertRegex(self.deps("check", code=1, CXXFLAGS="-nostdinc -I."), "glibc +2.17 or later +not found")
        self.deps("install", "build", CXXFLAGS="-nostdinc -I.")
        self.assertEqual(self.apt_calls(), ["install -y --no-install-recommends libc6-dev"])

    def test_a_tool_that_debian_lacks_is_required_and_never_installed(self):
        self.offer("2.0")
        self.write({"node": "#!/bin/sh\necho v18.20.4\n"})
        self.assertRegex(self.deps("require", "node", code=1), "node +26 or later +found 18.20.4")
        self.write({"node": "#!/bin/sh\necho v26.1.0\n"})
        self.assertEqual((self.deps("require", "node"), self.apt_calls()), ("", []))

    def test_packing_stops_at_once_with_a_library_that_is_not_debians(self):
        self.write({"zlib.pc": PC.format("1.3")})
        environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
        for target in "deb", "dist", "release":
            # MAKE=false: without the check, no build begins.
            done = subprocess.run(["make", "-o", "deps", "MAKE=false", f"PKG_CONFIG_PATH={self.folder}", target],
                                  cwd=harness.TOP, env=environment, capture_output=True, text=True)
            self.assertRegex(done.stderr, r"(?s)not Debian's.*gcc:16 make deb dist")
            self.assertIn(str(self.folder), done.stderr)

    def test_nghttp2_must_have_the_limit_on_resets(self):
        self.write({"first.pc": PC.format("2"), "nghttp2/nghttp2.h": ""})
        for command in ["check"], ["install", "build"]:
            self.assertIn("nghttp2 1.57", self.deps(*command, code=1))

    def test_leveldb_must_have_rtti(self):
        self.write({"first.pc": PC.format("2"), "lib/libsecond.a": "!<arch>\n",
                    "first.cc": '#include "leveldb/comparator.h"\nleveldb::Comparator::~Comparator() {}\n'})
        for flag, code in ("-frtti", 0), ("-fno-rtti", 1):
            subprocess.run([COMPILER, flag, "-shared", "-fPIC", "-olib/libfirst1.so", "first.cc"], cwd=self.folder, check=True)
            said = self.deps("install", "build", code=code, LDFLAGS="-Llib")
        self.assertIn("LevelDB with RTTI", said)


if __name__ == "__main__":
    harness.main(only_ours="Manual and packages")
