#!/usr/bin/env python3
"""Runs etcd's own acceptance tests against our programs. Each test has a network namespace, because they use fixed ports.

usage: acceptance.py [TEST...]     needs root and Go; `make test-acceptance` builds the programs and calls it

  ETCD_FAILPOINTS_BIN  the programs with failpoints (default: build/failpoints/bin)
  ETCD_REFERENCE       Go etcd's programs, from build_reference; the tests are compiled beside that folder
"""

import concurrent.futures
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import harness

MODULE = "go.etcd.io/etcd/tests/v3@v3.7.5"
REFERENCE = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin")).absolute()
FAILPOINTS_BIN = Path(os.environ.get("ETCD_FAILPOINTS_BIN", harness.TOP / "build/failpoints/bin")).absolute()
COMPILED, SOURCES = REFERENCE.parent / "test", REFERENCE.parent / "tests"
SECONDS_MAX = 600  # of one test

BBOLT = "edits or reads the bbolt database; test/README.md names its equivalent"
NO_SNAPSHOT = "expects a snapshot where a connected follower gets entries; test/README.md names its equivalent"
LEFT_OUT = {
    "TestBreakConsistentIndexNewerThanSnapshot": BBOLT,
    "TestCompactHashCheckDetectCorruption": BBOLT,
    "TestCompactHashCheckDetectCorruptionWithFeatureGate": BBOLT,
    "TestEtcdCorruptHash": BBOLT,
    "TestEtctlutlMigrate": BBOLT,
    "TestForceNewCluster_BackendConsistentIndexAheadOfWAL": BBOLT,
    "TestForceNewCluster_MemberCount": BBOLT,
    "TestPeriodicCheckDetectsCorruption": BBOLT,
    "TestRestoreCompactionRevBump": BBOLT,
    "TestRecoverSnapshotBackend": NO_SNAPSHOT,
    "TestSnapDBDirSyncErrorRecovery": NO_SNAPSHOT,
    "TestSnapDBReceiveCrashWindow": NO_SNAPSHOT,
    "TestNoMetricsMissing": "expects the metrics of Go's runtime",
    "TestV2DeprecationNotYet": "expects a refusal of --v2-deprecation=not-yet, which we accept; see man/differences.md",
    "TestAuthority": "reads the debug output of Go's HTTP/2 library",
}
SUBTESTS_LEFT_OUT = "^TestHTTPLivezReadyzHandler$/corrupt"  # for the same reason as BBOLT
WITH_FAILPOINTS = re.compile(r"Test(DefragNoSpace|FailoverOnDefrag|Issue20271|LeaseRevoke(_\w+|DuringRenew)"
                             r"|Reproduce(17780|19406)|ResumeCompactionOnTombstone)")
# Some tests need an address other than the loopback's, and one of them finds it by the default route. It leads nowhere.
NETWORK = """ip link set lo up; ip link add near type veth peer name far; ip address add 192.0.2.1/24 dev near
  ip link set near up; ip link set far up; [ "$0" != TestEtcdPeerLocalAddr ] || ip route add default dev near; exec "$@" """


def compile_tests():
    if all(path.exists() for path in (COMPILED / "common", COMPILED / "e2e", SOURCES)):
        return
    with tempfile.TemporaryDirectory(prefix="etcd-acceptance-") as module:
        def go(*arguments):
            return subprocess.run(["go", *arguments], cwd=module, env=os.environ | {"GOFLAGS": "-mod=mod", "CGO_ENABLED": "0"},
                                  stdout=subprocess.PIPE, text=True, check=True).stdout.strip()
        path = MODULE.partition("@")[0]
        go("mod", "init", "acceptance")
        go("get", MODULE)
        go("test", "-c", "-tags=e2e", "-o", COMPILED / "common", f"{path}/common")
        go("test", "-c", "-o", COMPILED / "e2e", f"{path}/e2e")
        SOURCES.unlink(missing_ok=True)
        SOURCES.symlink_to(go("list", "-m", "-f", "{{.Dir}}", path))


def run(package, test, *flags):
    """The output of a test program, in the surroundings that it expects in etcd's source tree."""
    with tempfile.TemporaryDirectory(prefix="etcd-acceptance-") as name:
        top = Path(name)
        for folder in (top / "bin", top / "tests" / package):
            folder.mkdir(parents=True)
        programs = FAILPOINTS_BIN if WITH_FAILPOINTS.fullmatch(test) else harness.BIN.absolute()
        for program in ("etcd", "etcdctl", "etcdutl"):
            (top / "bin" / program).symlink_to(programs / program)
        (top / "bin/etcd-last-release").symlink_to(REFERENCE / "etcd-last-release")
        (top / "tests/fixtures").symlink_to(SOURCES / "fixtures")
        (top / "etcd.conf.yml.sample").symlink_to(harness.TOP / "packaging/service/etcd.conf.yml")
        # The PID namespace ends the members that a failed test leaves behind.
        command = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child", "sh", "-ec", NETWORK, test,
                   COMPILED / package, f"--bin-dir={top}/bin", f"-test.timeout={SECONDS_MAX}s", *flags]
        environment = harness.clean_environment({"E2E_TEST_MINIMAL": "true", "ETCD_VERIFY": "all", "TMPDIR": name})
        return subprocess.run(command, cwd=top / "tests" / package, env=environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace").stdout


def verdict_of(package, test):
    output = "" if test in LEFT_OUT else run(package, test, "-test.v", f"-test.run=^{test}$", f"-test.skip={SUBTESTS_LEFT_OUT}")
    if test in LEFT_OUT or re.search(rf"^--- SKIP: {test} ", output, re.MULTILINE):
        print(f"skipped {test}: {LEFT_OUT.get(test, 'the test skips itself')}", flush=True)
        return "skipped"
    if re.search(rf"^--- PASS: {test} ", output, re.MULTILINE):
        print(f"ok   {test}", flush=True)
        return "passed"
    print(f"{output[-20_000:]}\nFAIL {test}", flush=True)
    return "failed"


def main():
    compile_tests()
    tests = [(package, test) for package in ("common", "e2e")
             for test in re.findall(r"^Test\w+$", run(package, "", "-test.list=^Test"), re.MULTILINE)
             if test in sys.argv[1:] or len(sys.argv) == 1]
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        verdicts = list(pool.map(lambda test: verdict_of(*test), tests))
    print(", ".join(f"{verdicts.count(verdict)} {verdict}" for verdict in ("passed", "failed", "skipped")))
    return 1 if "failed" in verdicts or "passed" not in verdicts else 0


if __name__ == "__main__":
    sys.exit(main())
