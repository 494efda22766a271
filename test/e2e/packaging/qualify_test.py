#!/usr/bin/env python3
"""test/qualify, with small shell commands as its parts, in a repository of its own."""

import contextlib
import io
import re
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness

qualify = harness.load_script(harness.TOP / "test/qualify")
GOOD = "echo 'skipped a.b: needs root'; echo 3 passed, 0 failed, 1 skipped"


class Qualify(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        subprocess.run("git init -q && echo build > .gitignore && git add . && "
                       "git -c user.name=test -c user.email=test@localhost commit -qm first",
                       shell=True, cwd=self.top, check=True)

    def qualify(self, commands, *arguments, needs=()):
        """The exit code, the parts that ran, and the cells of each row of the table except its time."""
        parts = [qualify.Part(name, f"echo {name} >> build/ran; {command}", needs) for name, command in commands.items()]
        ran = self.top / "build/ran"
        ran.unlink(missing_ok=True)
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            code = qualify.main(list(arguments), parts, self.top)
        rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in printed.getvalue().splitlines()[-len(parts):]]
        return code, ran.read_text().split() if ran.exists() else [], {row[0]: row[1:5] + row[6:] for row in rows}

    def test_the_table(self):
        commands = {"good": GOOD, "bad": "echo 2 passed, 1 failed; false", "crash": "echo 2 passed, 0 failed; exit 3",
                    "ships": "[ $SHIP = 1 ]"}
        self.assertEqual(self.qualify(commands), (1, list(commands), {
            "good": ["passed", "3", "0", "1", "needs root"], "bad": ["failed", "2", "1", "0", ""],
            "crash": ["failed", "2", "1", "0", "exit code 3"], "ships": ["passed", "1", "0", "0", ""]}))

    def test_the_reason_of_a_subtest_follows_its_parameters(self):
        row = qualify.judge("skipped a.b (trust={'flags': ('x',)}): needs root (or sudo): ask\n1 passed, 0 failed", 0, 1)
        self.assertEqual(row.notes, "needs root (or sudo): ask")

    def test_a_row_names_only_the_most_frequent_reasons(self):
        reasons = [f"rare {i}" for i in range(qualify.REASONS_MAX + 2)] + ["usual"] * 2
        notes = qualify.judge("".join(f"skipped a.b: {reason}\n" for reason in reasons), 0, 1).notes.split("; ")
        self.assertEqual((notes[0], notes[qualify.REASONS_MAX:]), ("usual", ["3 more reasons in the log"]))

    def test_a_missing_program_is_the_reason_for_a_skip(self):
        self.assertEqual(self.qualify({"good": GOOD}, needs=("sh", "no-such-program")),
                         (1, [], {"good": ["skipped", "", "", "", "needs no-such-program"]}))

    def test_an_interrupted_run_resumes(self):
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        commands = {"first": GOOD, "second": "[ -e build/once ] || { touch build/once; kill -INT $PPID; }", "third": GOOD}
        code, ran, rows = self.qualify(commands)
        self.assertEqual((code, ran, rows["second"][0]), (1, ["first", "second"], "not run"))
        self.assertEqual(self.qualify(commands)[:2], (0, ["second", "third"]))
        self.assertEqual(self.qualify(commands)[:2], (0, []))

    def test_a_failed_part_runs_again_only_if_it_is_named(self):
        commands = {"good": GOOD, "bad": "false"}
        self.assertEqual(self.qualify(commands, "good")[:2], (0, ["good"]))
        self.assertEqual(self.qualify(commands, "--table")[:2], (1, []))
        self.assertEqual(self.qualify(commands)[:2], (1, ["bad"]))
        self.assertEqual(self.qualify(commands)[:2], (1, []))
        self.assertEqual(self.qualify(commands, "bad")[:2], (1, ["bad"]))

    def test_a_result_counts_only_for_its_sources(self):
        self.qualify({"good": GOOD})
        for file, text in ((".gitignore", "build\nother\n"), ("new.cc", "one"), ("new.cc", "two")):
            (self.top / file).write_text(text)
            self.assertEqual(self.qualify({"good": GOOD})[:2], (0, ["good"]))
        self.assertEqual(self.qualify({"edits": "echo three > new.cc"})[2]["edits"][0], "not run")

    def test_the_real_parts_name_targets_that_exist(self):
        rules = "".join(path.read_text() for path in harness.TOP.glob("*/rules.mk"))
        for part in qualify.PARTS:
            for target in re.findall(r"make (?:\w+=\S+ )*(\S+)", part.command):
                self.assertRegex(rules, f"(?m)^{target}:")


if __name__ == "__main__":
    harness.main()
