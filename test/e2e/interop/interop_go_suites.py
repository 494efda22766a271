#!/usr/bin/env python3
"""The etcd test suites of Dapr and Cilium, unmodified, against one of our members. Go fetches them from its module registry and
compiles only the packages that they need, into build/go_suites. A suite that the registry does not serve is skipped."""

import json
import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path

import harness
from harness.downloads import fetch

BUILD = harness.TOP / "build/go_suites"
CILIUM = "github.com/cilium/cilium"
CILIUM_VERSION = "v1.20.6"


def go(*arguments, cwd):
    return subprocess.run(["go", *arguments], cwd=cwd, check=True, stdout=subprocess.PIPE, text=True).stdout


class GoSuites(unittest.TestCase):
    def setUp(self):
        BUILD.mkdir(parents=True, exist_ok=True)
        self.member = self.enterContext(harness.Member())

    def check_suite(self, program, required_test, cwd=BUILD, **environment):
        """Runs a Go test program. `required_test` shows that the tests that need a server were not skipped."""
        done = subprocess.run([program, "-test.v", "-test.timeout=20m"], cwd=cwd, env={**os.environ, **environment},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertEqual(done.returncode, 0, done.stdout)
        passed = re.findall(r"--- PASS: (\S+)", done.stdout)
        self.assertIn(required_test, passed)
        print(f"{program.name}: {len(passed)} tests passed")

    def test_dapr(self):
        source, program = BUILD / "dapr", BUILD / "dapr.test"
        shutil.copytree(Path(__file__).parent / "clients/dapr", source, dirs_exist_ok=True)
        fetch(["go", "get", "-t", "."], source)
        go("test", "-mod=mod", "-vet=off", "-c", "-o", program, cwd=source)
        self.check_suite(program, "TestV2/transaction-order", ENDPOINTS=self.member.client_url)

    def test_cilium(self):
        source = json.loads(fetch(["go", "mod", "download", "-json", f"{CILIUM}@{CILIUM_VERSION}"], BUILD))["Dir"]
        fetch(["go", "list", "-mod=readonly", "-deps", "-test", "./pkg/kvstore"], source)
        program = BUILD / "cilium.test"
        address = f"-ldflags=-X {CILIUM}/pkg/kvstore.etcdDummyAddress={self.member.client_url}"
        go("test", "-mod=readonly", "-vet=off", address, "-c", "-o", program, "./pkg/kvstore", cwd=source)
        self.check_suite(program, "TestListAndWatch", cwd=Path(source, "pkg/kvstore"), INTEGRATION_TESTS="true")


if __name__ == "__main__":
    harness.main()
