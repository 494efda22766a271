#!/usr/bin/env python3
"""The rule of twin tests: a test that tells the two servers apart names its row in man/differences.md, and a twin run skips a
test only for what Go etcd really lacks. `interop/run` runs the twins themselves."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import harness
from harness import twins

ROWS = twins.rows_of((harness.TOP / "man/differences.md").read_text())
NEW_TEST = """import unittest
import harness

class New(unittest.TestCase):
    {mark}
    def test_it(self):
        with harness.Member({flags}) as member:
            {body}

harness.main()
"""
PASSED, FAILED, SKIPPED = "1 passed, 0 failed, 0 skipped", "0 passed, 1 failed, 0 skipped", "0 passed, 0 failed, 1 skipped"


def twin_of(body, flags="", mark=""):
    """The total of a twin run of a new test."""
    with tempfile.NamedTemporaryFile("w", suffix="_test.py") as file:
        file.write(NEW_TEST.format(mark=mark, flags=flags, body=body))
        file.flush()
        environment = {"ETCD_BIN": str(twins.REFERENCE), "ETCD_TWIN_OF": str(harness.BIN),
                       "PYTHONPATH": str(harness.TOP / "test/e2e")}
        done = subprocess.run([sys.executable, file.name], env=os.environ | environment, stdout=subprocess.PIPE, text=True,
                              check=False)
    return done.stdout.splitlines()[-1]


class Rule(unittest.TestCase):
    def test_every_difference_in_a_test_names_its_row(self):
        files = sorted(Path(harness.TOP, "test/e2e").glob("*/*_test.py"))
        self.assertTrue(files)
        found = [f"{file}:{line}: {text}" for file in files for line, text in twins.violations(file.read_text(), ROWS)]
        self.assertFalse(found, "\n" + "\n".join(found))

    def test_the_rule_finds_violations(self):
        rows = {"Store", "Store files", "Watch catch-up"}
        for source, count in (('differs("Store")', 0), ('only_ours("Watch")', 0), ('main(only_ours="Store f")', 0),
                              ('differs("Sto")', 1), ('only_ours("Leases")', 1), ("differs(ROW)", 1), ('differs("")', 1),
                              ("harness.is_ours()", 1)):
            with self.subTest(source):
                self.assertEqual(len(list(twins.violations(source, rows))), count)

    def test_a_new_test_is_a_twin_unless_it_uses_an_addition_or_names_a_row(self):
        difference = 'self.assertIn("etcd_server_repairs_total", member.get("/metrics")[2].decode())'
        for expected, test in (
                (PASSED, {"body": 'member.ctl("put", "ls", "1")', "flags": '"--snapshot-count=5"'}),
                (PASSED, {"body": 'self.assertTrue(member.ctl("get", "--unknown-to-both", check=False).returncode)'}),
                (FAILED, {"body": difference}),
                (SKIPPED, {"body": difference, "mark": '@harness.only_ours("Metrics and logs")'}),
                (SKIPPED, {"body": "pass", "flags": '"--net-threads=1"'}),
                (SKIPPED, {"body": "pass", "flags": 'environment={"ETCD_NET_THREADS": "1"}'}),
                (SKIPPED, {"body": 'member.ctl("ls")'}),
                (SKIPPED, {"body": 'member.ctl("member", "replace", "old", "new")'}),
                (SKIPPED, {"body": 'member.get("/kv/key")'}),
                (SKIPPED, {"body": 'open(member.data_dir / "member/store/CURRENT")'})):
            with self.subTest(**test):
                self.assertEqual(twin_of(**test), expected)


if __name__ == "__main__":
    harness.main()
