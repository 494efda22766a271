#!/usr/bin/env python3
"""Checks the README, the manual and the contributor guides: make targets, links, paths, and the README's tour of the modes."""

import os
import re
import shlex
import subprocess
import unittest

import harness
from harness.terminal import Terminal

README = (harness.TOP / "README.md").read_text()
MAN = harness.TOP / "man"
GUIDES = [harness.TOP / name for name in ("README.md", "src/README.md", "test/README.md", "test/sim/README.md")]
PAGES = {path: path.read_text() for path in GUIDES + sorted(MAN.glob("*.md"))}
SOURCE_PAGES = {path: path.read_text() for path in sorted(harness.TOP.glob("src/*/**/*.md"))}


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
        targets = {re.sub(r"^(unit|script)-(MOD|mvcc)$", r"\1", word) for command in commands
                   for word in shlex.split(command) if "=" not in word and not word.startswith("-")} - {"make"}
        self.assertGreater(len(targets), 10)
        listed = subprocess.check_output(["make", "-C", harness.TOP, "help"], env=environment, text=True)
        self.assertEqual(targets - set(re.findall(r"^  ([a-z]\S*)", listed, re.MULTILINE)), set())

    def test_links(self):
        for page, text in (PAGES | SOURCE_PAGES).items():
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

    def test_the_index_lists_every_page_of_the_manual(self):
        for page in MAN.glob("*.md"):
            if page.name != "README.md":
                self.assertIn(f"]({page.name})", PAGES[MAN / "README.md"])

    def test_the_readme_of_a_folder_links_to_its_other_pages(self):
        for page in SOURCE_PAGES:
            if page.name != "README.md":
                self.assertIn(f"]({page.name})", SOURCE_PAGES[page.with_name("README.md")])

    def test_every_folder_of_src_is_in_the_guide(self):
        for folder in (harness.TOP / "src").iterdir():
            if folder.is_dir():
                self.assertIn(f"`src/{folder.name}`", PAGES[harness.TOP / "src/README.md"])

    def test_the_manual_has_every_alert(self):
        rules = re.findall(r"- alert: (\w+)", (harness.TOP / "packaging/monitoring/alerts.yml").read_text())
        self.assertEqual(sorted(re.findall(r"^\| `(Etcd\w+)`", PAGES[MAN / "monitoring.md"], re.MULTILINE)), sorted(rules))

    def start(self, command, **options):
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return harness.Output(process.stdout)

    def test_the_tour_of_the_modes(self):
        """As written, but on free ports. procfile_test.py has its last step."""
        member = harness.Member()
        self.addCleanup(member.remove)
        tour = re.search(r"```console\n(.*?)\$ kill ", README, re.DOTALL)[1]
        tour = tour.replace(":23790", f":{harness.free_port()}").replace("127.0.0.1:2379", member.client_url.split("//")[1])
        for example, actual in (("http://localhost:2379", member.client_url), ("http://localhost:2380", member.peer_url),
                                ("default.etcd", str(member.data_dir)), ("Try it   etcd ctl", "Try it   ...etcd ctl ...")):
            tour = tour.replace(example, actual)
        options = {"cwd": member.root, "environment": {"ETCDCTL_ENDPOINTS": member.client_url}}
        for line, shown in re.findall(r"^\$ etcd (.*)\n([^$]*)", re.sub(r"(?m)^\d\d:\d\d:\d\d", "", tour), re.MULTILINE):
            words = shlex.split(line, comments=True)
            flags = member.command()[1:] if words[0] == "server" else []
            terminal = self.enterContext(Terminal(harness.SERVER, *(word for word in words if word != "&"), *flags, **options))
            for part in re.split(r"\n *|\.\.\.|today [\d:]+", shown):
                terminal.read_until(part)
            if words[-1] != "&":
                text = terminal.read_until()
                self.assertEqual(terminal.process.wait(), 0, text)
                self.assertNotIn('"level":', text)
        with harness.Member(data_dir=member.root / "restored.etcd") as restored:
            self.assertEqual(restored.ctl("get", "greeting").stdout, "greeting\nhello\n")

    def test_make_run_asks_for_the_brief_log_unless_a_format_is_set(self):
        """Runs the last command of the recipe, without the build."""
        for variables, expected in (({}, f"is the leader and {harness.READY}"), ({"ETCD_LOG_FORMAT": "json"}, '"msg":')):
            member = harness.Member()
            self.addCleanup(member.remove)
            environment = harness.clean_environment({"MAKEFLAGS": "", **variables})
            recipe = subprocess.check_output(["make", "-sn", "-o", "deps", "run", "MAKE=true"], cwd=harness.TOP,
                                             env=environment, text=True)
            words = recipe.split("/bin/etcd ")[-1].replace("\\\n", "").split()
            output = self.start([harness.SERVER, *words, *member.command()[1:]], env=environment)
            self.assertIn(expected, output.wait_for(harness.READY, harness.START_SECONDS_MAX))


if __name__ == "__main__":
    harness.main(only_ours="Manual and packages")
