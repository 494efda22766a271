#!/usr/bin/env python3
"""The README's ways to build, each on a bare Debian from debootstrap. Each ends with a member that answers a put and a get.

usage: builds.py [user | root | newest | conda | container]...   needs root and the default ports; nothing named: all

Each gets the sources of HEAD, so what is not committed does not count. The output of the commands goes to build/fresh/NAME.log.
MIRROR=url names another Debian mirror, and KEEP=1 leaves the systems below build/fresh.
"""

import contextlib
import json
import os
import re
import shlex
import shutil
import ssl
import subprocess
import time
import unittest
from pathlib import Path

import harness
from harness import bare_debian, container_image

RELEASE = "forky"  # the first Debian with GCC 16
SECONDS_MAX = 3900  # what CI has for the test command
# For the largest process. Of the README's 1.5 GiB, the rest is for make, the compiler's driver and the kernel's page tables.
BUILD_MIB_MAX = 1490
MEASURED = "/usr/bin/time --format=%M"
IMAGE_FILES = ["etc/ssl/certs/ca-certificates.crt", "usr/local/bin/etcd", "usr/local/bin/etcdctl", "usr/local/bin/etcdutl",
               "usr/share/doc/etcd-cpp/LICENSE", "usr/share/doc/etcd-cpp/NOTICE", "usr/share/doc/etcd-cpp/THIRD-PARTY-LICENSES"]


def readme_commands(name):
    """The lines of the README's block after the line <!-- NAME -->."""
    return re.search(rf"<!-- {name} -->\s*```sh\n(.*?)```", (harness.TOP / "README.md").read_text(), re.DOTALL)[1].splitlines()


(RUN,), (TEST,) = readme_commands("run"), readme_commands("test")


class Builds(unittest.TestCase):
    def install_system(self, release):
        name = self.id().rpartition(".test_")[2]
        self.root = bare_debian.machine(name, release)
        self.log = bare_debian.BASE / f"{name}.log"
        self.log.write_text("")
        if not os.environ.get("KEEP"):
            self.addCleanup(bare_debian.remove, self.root)

    @contextlib.contextmanager
    def started(self, command):
        """Yields the process, and a function that returns its output so far."""
        began, offset = time.monotonic(), self.log.stat().st_size
        with open(self.log, "ab") as log, bare_debian.inside(self.root, command, log) as process:
            try:
                yield process, lambda: self.log.read_bytes()[offset:].decode(errors="replace")
            finally:
                process.kill()
        print(f"\n  {time.monotonic() - began:5.0f} s  {command}", end=" ", flush=True)

    def shell(self, command, code=0):
        with self.started(command) as (process, output):
            self.assertEqual(process.wait(SECONDS_MAX), code, f"{command}; {self.log} ends with:\n{output()[-5000:]}")
            return output()

    def check_member(self, command, program="build/bin/etcd"):
        with self.started(command) as (process, output):
            harness.wait_until("a member", lambda: process.poll() is not None or harness.READY in output(), SECONDS_MAX)
            self.assertIsNone(process.poll(), output()[-5000:])
            self.shell(f"({program} ctl put greeting hello && {program} ctl get greeting) > /tmp/answers")
        self.assertEqual((self.root / "tmp/answers").read_text(), "OK\ngreeting\nhello\n")

    def check_tests(self, command):
        total = self.shell(command).splitlines()[-1]
        self.assertRegex(total, r"^[1-9]\d* passed, 0 failed, \d+ skipped$")
        print(f"-> {total}", end=" ")

    def check_memory(self):
        """Checks the figure that MEASURED wrote to /peak."""
        mebibytes = int((self.root / "peak").read_text()) // 1024
        print(f"-> {mebibytes} MiB", end=" ")
        with self.subTest("the build's memory"):
            self.assertLessEqual(mebibytes, BUILD_MIB_MAX, "divide the largest unity group; see GROUPS_module in the Makefile")

    def test_user(self):
        """As a user with sudo, from a tarball."""
        self.install_system(RELEASE)
        self.shell("apt-get update && apt-get install -y sudo time && apt-get purge -y git && "
                   "rm -r .git /var/lib/apt/lists/* && "
                   "useradd -m builder && echo 'builder ALL=NOPASSWD: ALL' > /etc/sudoers.d/builder && chown -R builder .")
        self.check_member(f"runuser -u builder -- {RUN}")
        self.assertTrue((self.root / "etcd/default.etcd/member").is_dir())
        self.shell(f"{MEASURED} -o /peak runuser -u builder -- sh -c 'make deps-test && make test-programs'")
        self.check_memory()
        self.check_tests(f"runuser -u builder -- {TEST}")

    def test_root(self):
        """As root, from a shallow clone, with the test command first."""
        self.install_system(RELEASE)
        self.check_tests(TEST)
        self.check_member(RUN)
        self.shell("make release && cd build/release && sha256sum --check SHA256SUMS")
        self.check_tests("make SHIP=1 test-packages")

    def test_newest(self):
        """With the highest version of each library in Debian unstable and experimental. Each is asked for by its number, so
        that no other package can hold it back, as nghttp2 holds back OpenSSL in a conda environment."""
        self.install_system("sid")
        (self.root / "etc/apt/sources.list").write_text(
            "".join(f"deb {bare_debian.MIRROR} {suite} main\n" for suite in ("sid", "experimental")))
        self.shell("apt-get update")
        newest = {}
        offers = self.shell("apt-cache madison $(packaging/build/deps packages 'tool +protoc|link|header|test')")
        for line in offers.splitlines():
            package, version, _ = map(str.strip, line.split("|"))
            newest.setdefault(package, f"{package}={version}")  # The highest comes first.
        self.shell(f"apt-get install -y --no-install-recommends -t experimental {' '.join(newest.values())}")
        # Abseil has no stable ABI, so a program links only with the release that protobuf was built with.
        abseil = re.search(r"libabsl_\w+\.so\.(\d+)", self.shell("ldd /usr/lib/*/libprotobuf.so"))[1]
        self.shell(f"apt-get install -y --allow-downgrades 'libabsl-dev={abseil}.*'")
        self.check_tests(TEST)
        self.check_member(RUN)

    def test_conda(self):
        """On a system without apt, a compiler or libraries."""
        self.install_system("bookworm")
        (self.root / "usr/bin/apt-get").unlink()
        create, run = readme_commands("conda")
        self.assertIn(create, self.shell(RUN, code=2))
        shutil.copy(shutil.which("micromamba"), self.root / "usr/local/bin")
        shutil.copy(ssl.get_default_verify_paths().cafile, self.root / "etc/ssl/certs/ca-certificates.crt")  # for a proxy
        self.shell(create)
        self.assertIn("gcc:16 make deb dist", self.shell(run.replace(RUN, "make deb"), code=2))
        self.check_member(run)
        self.check_tests(run.replace(RUN, TEST))

    def test_container(self):
        """With buildah in place of Docker, the bare system as the base image, and the files as Podman on Windows sends them."""
        self.install_system(RELEASE)
        self.shell("git ls-files -z | xargs -0 rm && git -c core.autocrlf=true -c core.symlinks=false checkout . && "
                   "find . -type f -exec chmod 666 {} +")
        storage = self.root / "var/lib/containers"

        def buildah(*words, stdout=subprocess.PIPE, **options):
            command = [*MEASURED.split(), "-o", self.root / "peak",
                       "buildah", f"--root={storage}", f"--runroot={storage}/run", "--storage-driver=vfs", *words]
            return (subprocess.run(command, text=True, check=True, stdout=stdout, **options).stdout or "").strip()

        base = buildah("from", "scratch")
        buildah("add", base, bare_debian.BASE / RELEASE, "/")
        buildah("commit", "--quiet", "--rm", base, "localhost/base")
        docker, build, *arguments = shlex.split(readme_commands("container")[0])
        self.assertEqual(docker, "docker")
        image = arguments[arguments.index("-t") + 1]
        with open(self.log, "ab") as log:
            buildah(build, "--isolation=chroot", "--pull-never", "--build-arg=BASE=localhost/base",
                    *arguments, cwd=self.root / "etcd", stdout=log, stderr=log)
        self.check_memory()

        config = json.loads(buildah("inspect", "--type=image", image))["Docker"]["config"]
        self.assertEqual(dict(setting.split("=", 1) for setting in config["Env"]), container_image.ENVIRONMENT)
        files = Path(buildah("mount", buildah("from", "--pull-never", image)))
        self.assertEqual(sorted(str(path.relative_to(files)) for path in files.rglob("*") if not path.is_dir()), IMAGE_FILES)
        user, group = config["User"].split(":")
        in_image = (f"env -i {shlex.join(config['Env'])} /usr/bin/unshare --root=/{files.relative_to(self.root)} "
                    f"--wd={config['WorkingDir']} --setuid={user} --setgid={group}")
        self.check_member(f"{in_image} {shlex.join(config['Cmd'])}", f"{in_image} etcd")


if __name__ == "__main__":
    harness.main()
