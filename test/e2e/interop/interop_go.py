#!/usr/bin/env python3
"""Builds the Go client of go_client/ and the examples of the manual, and runs each against a member of ours."""

import re
import shutil
import subprocess
import sys
import tempfile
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
examples = {name: (code, shown) for name, code, shown in re.findall(
    r"<!-- example: (\w+) -->\n```go\n(.*?)```\n\n```text\n(.*?)```", (harness.TOP / "man/clients.md").read_text(), re.DOTALL)}
assert set(examples) == {"election", "discovery", "tls"}, set(examples)


def run_example(name, address, folder=None):
    code, shown = examples[name]
    (BUILD / "example/main.go").write_text(re.sub(r"(localhost|10\.0\.0\.\d):2379", address, code))
    subprocess.run(["go", "build", "-mod=mod", "-o", "example/run", "./example"], cwd=BUILD, check=True)
    output = subprocess.check_output([(BUILD / "example/run").absolute()], cwd=folder, text=True,
                                     timeout=harness.COMMAND_SECONDS_MAX)
    assert output == shown, output


with harness.Member() as member:
    for name in ("election", "discovery"):
        run_example(name, member.client_url)
with tempfile.TemporaryDirectory() as scratch:
    address = f"127.0.0.1:{harness.free_port()}"
    for words in ([f"m1={address}:{harness.free_port()}:{harness.free_port()}"], ["client", "app"]):
        subprocess.run([harness.BIN / "etcdutl", "init", *words, "--dir", f"{scratch}/cluster"], check=True,
                       capture_output=True)
    with subprocess.Popen([harness.SERVER, "--config-file", f"{scratch}/cluster/members/m1/etcd.yml"], stderr=subprocess.PIPE,
                          env=harness.clean_environment()) as server:
        try:
            log = harness.Output(server.stderr)
            assert log.wait_for(harness.READY, harness.START_SECONDS_MAX), log.text()
            run_example("tls", address, f"{scratch}/cluster/clients/app")
        finally:
            server.kill()
with harness.Member() as member:
    sys.exit(subprocess.run([BUILD / "client", member.client_url], timeout=harness.COMMAND_SECONDS_MAX).returncode)
