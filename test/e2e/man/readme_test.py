#!/usr/bin/env python3
"""Checks the README, the manual and the contributor guides: make targets, links, paths, and the README's put and get."""

import os
import re
import shlex
import subprocess
import unittest

import harness

README = (harness.TOP / "README.md").read_text()
MAN = harness.TOP / "man"
GUIDES = [harness.TOP / name for name in ("README.md", "src/README.md", "test/README.md", "test/sim/README.md")]
PAGES = {path: path.read_text() for path in GUIDES + sorted(MAN.glob("*.md"))}


def blocks(text):
    return re.findall(r"```sh\n(.*?)```", text, re.DOTALL)


def links(text):
    """The (file, anchor) of each link within the tree."""
    text = re.sub(r"```.*?```", "", text, flags=re.DOTALL)
    return re.findall(r"\]\(([^)#:]*)(?:#([^)]*))?\)", text)


def anchors(text):
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in re.findall(r"^#+ (.*)", text, re.MULTILINE)}


class Readme(unittest.TestCase):
    def test_every_make_command_is_a_target(self):
        environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
        text = "\n".join(PAGES.values())
        commands = re.findall(r"`((?:[A-Z]+=\S+ )*make [^`]*)`", text.replace("\n", " ")) + \
            [line for block in blocks(text) for line in block.splitlines() if line.startswith("make ")]
        targets = {word.replace("unit-MOD", "unit-base").replace("script-MOD", "script-raft")
                   for command in commands for word in shlex.split(command) if "=" not in word} - {"make"}
        self.assertGreater(len(targets), 10)
        for target in sorted(targets):
            with self.subTest(target):
                asked = subprocess.run(["make", "-C", harness.TOP, "-n", "-q", target], env=environment, text=True,
                                       capture_output=True)
                self.assertNotIn("No rule to make target", asked.stderr)

    def test_links(self):
        for page, text in PAGES.items():
            for file, anchor in links(text):
                with self.subTest(page=str(page), file=file, anchor=anchor):
                    target = (page.parent / file).resolve() if file else page
                    self.assertTrue(target.exists())
                    if anchor:
                        self.assertIn(anchor, anchors(target.read_text()))
                    if page.parent == MAN:
                        self.assertEqual(target.parent, MAN, "the manual is installed without the rest of the tree")

    def test_paths_exist(self):
        for page, text in PAGES.items():
            for path in re.findall(r"`((?:[a-z_0-9]+/)+[a-z_0-9]+\.(?:cc|h|py|md))`", text):
                folders = (harness.TOP / "src", harness.TOP, page.parent)
                self.assertTrue(any((folder / path).exists() for folder in folders), f"{page}: {path}")

    def test_both_indexes_list_every_page_of_the_manual(self):
        for page in MAN.glob("*.md"):
            if page.name != "README.md":
                self.assertIn(f"](man/{page.name})", README)
                self.assertIn(f"]({page.name})", PAGES[MAN / "README.md"])

    def test_every_folder_of_src_is_in_the_guide(self):
        for folder in (harness.TOP / "src").iterdir():
            if folder.is_dir():
                self.assertIn(f"`src/{folder.name}`", PAGES[harness.TOP / "src/README.md"])

    def test_the_manual_has_every_alert(self):
        rules = re.findall(r"- alert: (\w+)", (harness.TOP / "packaging/monitoring/alerts.yml").read_text())
        self.assertEqual(sorted(re.findall(r"^\| `(Etcd\w+)`", PAGES[MAN / "monitoring.md"], re.MULTILINE)), sorted(rules))

    def test_put_and_get_as_written(self):
        block = next(block for block in blocks(README) if "etcdctl" in block)
        with harness.Member() as member:
            printed = ""
            for line in block.strip().splitlines():
                words = line.split()
                self.assertEqual(words[0], "build/bin/etcdctl")
                printed += member.ctl(*words[1:]).stdout
        self.assertEqual(printed, "OK\ngreeting\nhello\n")


if __name__ == "__main__":
    harness.main(only_ours="Manual and packages")
