#!/usr/bin/env python3
"""Builds the Go client of go_client/ and the example of man/getting-started.md, and runs each against a member of ours."""

import re
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

import harness
from harness.downloads import fetch

BUILD = harness.PROGRAMS / "go_client"

shutil.copytree(Path(__file__).with_name("go_client"), BUILD, dirs_exist_ok=True)
try:
    fetch(["go", "get", "."], BUILD)
except unittest.SkipTest as reason:
    print(f"skipped all: {reason}\n0 passed, 0 failed, 1 skipped")
    sys.exit(0)
subprocess.run(["go", "build", "-mod=mod", "-o", "client", "."], cwd=BUILD, check=True)
with harness.Member() as member:
    example = re.search(r"```go\n(.*?)```", (harness.TOP / "man/getting-started.md").read_text(), re.DOTALL)[1]
    (BUILD / "example").mkdir(exist_ok=True)
    (BUILD / "example/main.go").write_text(example.replace("localhost:2379", member.client_url))
    subprocess.run(["go", "build", "-mod=mod", "-o", "example/run", "./example"], cwd=BUILD, check=True)
    printed = subprocess.check_output([BUILD / "example/run"], text=True, timeout=harness.COMMAND_SECONDS_MAX)
    assert printed == "green\n", printed
with harness.Member() as member:
    sys.exit(subprocess.run([BUILD / "client", member.client_url], timeout=harness.COMMAND_SECONDS_MAX).returncode)
