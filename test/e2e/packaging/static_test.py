#!/usr/bin/env python3
"""The static program of the tarball and the image: it has the allocator of the other builds, and it loads no library.

A library that a host's configuration names is replaced by a trap, which ends the process that loads it."""

import json
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

import harness
from harness.certificates import Authority
from harness.stack_names import check_stack_names

STATIC = (harness.BIN if harness.is_static() else harness.BIN.parent / "static/bin").absolute() / "etcd"
TRAP = "#include <unistd.h>\n__attribute__((constructor)) static void trap(void) { _exit(99); }\n"
UNSHARE = ["unshare", "--map-root-user", "--mount", "--net"]
MAY_UNSHARE = subprocess.run([*UNSHARE, "true"], capture_output=True).returncode == 0


def versions_in_sbom():
    text = subprocess.check_output([harness.TOP / "packaging/release/libraries", "sbom", STATIC.parents[1] / "inputs", "1-2"])
    return {entry["name"]: entry["version"] for entry in json.loads(text)["components"] if entry["type"] == "library"}


@unittest.skipUnless(STATIC.exists(), "needs `make static`")
class Static(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        self.environment = {"LD_LIBRARY_PATH": str(self.folder)}

    def set_trap(self, library):
        subprocess.run(["cc", "-shared", "-fPIC", "-o", self.folder / library, "-xc", "-"], input=TRAP, text=True, check=True)

    def look_up(self, sources, name):
        """The error of a proxy that listens on `name`. The hosts file names one foreign address; there is no network."""
        files = {"nsswitch.conf": sources, "hosts": "2001:db8::1 listed.example.test\n", "resolv.conf": ""}
        for file, text in files.items():
            (self.folder / file).write_text(text)
        mounts = "".join(f"mount --bind {file} /etc/{file} && " for file in files)
        command = [STATIC, "grpc-proxy", "start", f"--listen-addr={name}:23790"]
        done = subprocess.run([*UNSHARE, "sh", "-c", mounts + 'exec "$@"', "sh", *command], cwd=self.folder, text=True,
                              capture_output=True, env=harness.clean_environment(self.environment),
                              timeout=harness.COMMAND_SECONDS_MAX)
        self.assertEqual(done.returncode, 1, done.stderr)
        return done.stderr

    @unittest.skipIf("MI_MALLOC_VERSION 30" in Path("/usr/include/mimalloc.h").read_text(), "mimalloc 3.0 is not used")
    def test_malloc_is_mimalloc(self):
        symbols = subprocess.run(["nm", "--defined-only", STATIC], capture_output=True, text=True, check=True).stdout
        addresses = {line.split()[2]: line.split()[0] for line in symbols.splitlines()}
        for name in ("malloc", "free"):
            self.assertEqual(addresses[name], addresses.get(f"mi_{name}"), name)

    @unittest.skipUnless(MAY_UNSHARE, "needs mount and network namespaces")
    def test_host_names_need_no_nss_module(self):
        self.set_trap("libnss_myhostname.so.2")
        for sources in ("hosts: files dns myhostname\n", "hosts:\tmyhostname [!UNAVAIL=return] files # dns\n", ""):
            with self.subTest(sources):
                self.assertIn("no such host", self.look_up(sources, "unknown.example.test"))
                self.assertRegex(self.look_up(sources, "listed.example.test"), "cannot assign requested address|not supported")

    @unittest.skipUnless(MAY_UNSHARE, "needs mount and network namespaces")
    def test_the_hosts_file_is_not_read_if_nsswitch_conf_leaves_it_out(self):
        self.assertIn("no such host", self.look_up("passwd: files\nhosts: dns # files\n", "listed.example.test"))

    def test_the_sbom_names_the_libraries_inside(self):
        versions = versions_in_sbom()
        direct = subprocess.check_output([harness.TOP / "packaging/build/deps", "packages", "link|header"], text=True).split()
        left_out = set() if b"mimalloc: " in STATIC.read_bytes() else {"libmimalloc-dev"}
        self.assertEqual({*direct, "libc6-dev", "libbsd-dev"} - set(versions), left_out)
        self.assertTrue(versions["libssl-dev"].split("-")[0].encode() + b"\0" in STATIC.read_bytes())

    def test_the_tarball_and_the_image_have_the_licence_of_each_library_in_the_sbom(self):
        """A small program stands in for ours, which takes long to compress."""
        (self.folder / "static").symlink_to(STATIC.parents[1])
        subprocess.check_output(["packaging/release/dist", self.folder, "1-2", "/bin/true", "0"], cwd=harness.TOP)
        (tarball,) = self.folder.glob("*.tar.gz")
        name = tarball.name.removesuffix(".tar.gz")
        with tarfile.open(tarball) as archive:
            texts, readme, context = (archive.extractfile(f"{name}/{file}").read()
                                      for file in ("THIRD-PARTY-LICENSES", "README.md", ".dockerignore"))
        self.assertIn(b"GCC RUNTIME LIBRARY EXCEPTION", texts)
        for package in versions_in_sbom().keys() - {"gcc"}:
            self.assertTrue(Path("/usr/share/doc", package, "copyright").read_bytes().strip() in texts, package)
        self.assertIn(b"STATIC_LDFLAGS", readme)
        self.assertIn(b"!THIRD-PARTY-LICENSES\n", context)
        subprocess.check_call([harness.TOP / "packaging/image", name, "etcd:1", "0", "image.tar"], cwd=self.folder)
        with tarfile.open(self.folder / "image.tar") as image:
            (path,) = json.load(image.extractfile("manifest.json"))[0]["Layers"]
            with tarfile.open(fileobj=image.extractfile(path)) as layer:
                self.assertTrue(layer.extractfile("usr/share/doc/etcd-cpp/THIRD-PARTY-LICENSES").read() == texts)

    def test_stacks_have_function_names(self):
        check_stack_names(self, STATIC)

    def test_a_cpu_profile_is_refused(self):
        self.set_trap("libprofiler.so.0")
        with harness.Member("--enable-pprof", program=STATIC, environment=self.environment) as member:
            status, _, body = member.get("/debug/pprof/profile?seconds=1")
            self.assertEqual(status, 500)
            self.assertIn(b"libprofiler", body)

    def test_tls_needs_no_provider_that_the_host_configures(self):
        self.set_trap("provider.so")
        config = self.folder / "openssl.cnf"
        config.write_text("openssl_conf = init\n[init]\nproviders = providers\n[providers]\nother = other\n"
                          f"[other]\nmodule = {self.folder}/provider.so\nactivate = 1\n")
        authority = Authority(self.folder)
        certificate, key = authority.sign("member", "member", "IP:127.0.0.1")
        credentials = harness.Credentials(authority.file, (certificate, key))
        with harness.Member(f"--cert-file={certificate}", f"--key-file={key}", program=STATIC, credentials=credentials,
                            environment={"OPENSSL_CONF": str(config)}) as member:
            member.ctl("put", "key", "value")
            self.assertEqual(member.ctl("get", "key").stdout, "key\nvalue\n")


if __name__ == "__main__":
    harness.main(only_ours="Program files")
