#!/usr/bin/env python3
"""The manual pages and the programs agree: each flag of --help stands in the page, and the page names no other.
The defaults agree too."""

import re
import subprocess
import unittest

import harness

MAN = harness.TOP / "man"
# Shown by the help of real etcd, which does not accept them.
LISTED_ONLY = {"--discovery", "--discovery-proxy"}
# The page names them; a help need not.
HELP_ITSELF = {"--help", "--version", "--config-file", "--ready-file"}
# Flags that real etcd does not have: left out when the page is held against it.
OURS = harness.own_flags()


def plain(page):
    """Text of a page without its markup."""
    text = (MAN / page).read_text().replace("\\-", "-")
    return re.sub(r"\\f[BIPR]", "", re.sub(r'^\.\\".*$', "", text, flags=re.MULTILINE))


def tags(text):
    """The flags that have an entry: those of the lines after .TP."""
    found = set()
    for line in re.findall(r"^\.TP\n(.*)$", text, re.MULTILINE):
        found |= set(re.findall(r"--[a-z][a-z0-9-]*", line))
    return found


def listed(text):
    """The flags that a help text lists, one a line, perhaps after a short form."""
    return set(re.findall(r"^\s+(?:-\w, )?(--[a-z][a-z0-9-]*)", text, re.MULTILINE))


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, env=harness.clean_environment())
    return done.stdout + done.stderr


def described_flags():
    return tags(plain("etcd.1")) - (set() if harness.differs("Help texts") else OURS)


def entries(text):
    """The description of each flag that has an entry of its own."""
    found = re.findall(r"^\.TP\n(.*)\n((?:(?!\.(?:TP|SS|SH)\b).*\n)*)", text, re.MULTILINE)
    return {flags[0]: " ".join(body.split()) for tag, body in found if len(flags := re.findall(r"--[a-z][a-z0-9-]*", tag)) == 1}


def stated_default(description):
    found = re.search(r"Default: (\{.*\}|\S+?)(?=[.,;]?(?: |$))", description)
    return found and found[1]


def canonical(value):
    """One spelling for a value: a duration becomes milliseconds, and all ways to write "not set" become "0"."""
    if re.fullmatch(r"(\d+(ms|s|m|h))+", value):
        units = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000}
        return str(sum(int(count) * units[unit] for count, unit in re.findall(r"(\d+)(ms|s|m|h)", value)))
    return {"": "0", "none": "0", "no": "0", "all": "0", "false": "0", "math.MaxUint32": "4294967295"}.get(value, value)


def numbers(text):
    return set(re.findall(r"\d+", text))


class Defaults(unittest.TestCase):
    @harness.only_ours("Help texts")
    def test_etcd(self):
        """The help is printed from the flag table. Where 0 or no value selects a default, it gives that in parentheses."""
        page = entries(plain("etcd.1"))
        table = re.findall(r"^  (--[a-z0-9-]+)(?: (.*))?\n((?:    .*\n)+)", run(harness.SERVER, "--help"), re.MULTILINE)
        self.assertGreater(len(table), 100)
        explained_in_words = {"--data-dir", "--enable-console", "--log-format"}
        for flag, shown, help_text in table:
            with self.subTest(flag):
                if shown and flag not in explained_in_words:
                    self.assertEqual(canonical(stated_default(page[flag]) or ""), canonical(shown.strip("'")))
                for remark in re.findall(r"\((?:default|0:)([^)]*)\)", help_text):
                    self.assertLessEqual(numbers(remark), numbers(page[flag]), f"the help says: {remark}")

    def check_stated(self, page, *command):
        """Each default that the page states is that of the help, which omits zero values."""
        help_text = run(*command)
        for flag, description in entries(page).items():
            shown = re.search(rf"^ +(?:-\w, )?{flag}(?:=(\S*):| .*\(default \"?\[?(.*?)\]?\"?\)$)", help_text, re.MULTILINE)
            if shown and (stated := stated_default(description)):
                self.compared += 1
                with self.subTest(command=command[1:], flag=flag):
                    self.assertEqual(canonical(stated), canonical((shown[1] or shown[2] or "").strip("'[]")))

    @harness.only_ours("Help texts")
    def test_other_programs(self):
        self.compared = 0
        for mode in ("gateway", "grpc-proxy"):
            self.check_stated(plain(f"etcd-{mode}.1"), harness.SERVER, mode, "start", "--help")
        for name in ("etcdctl", "etcdutl", "benchmark"):
            for title, text in re.findall(r"^\.S[SH] (.*)\n((?:(?!\.S[SH] ).*\n)*)", plain(f"{name}.1"), re.MULTILINE):
                if title == "GLOBAL FLAGS":
                    self.check_stated(text, harness.BIN / name, "options" if name == "etcdctl" else "--help")
                elif title[0].islower() and "Default:" in text:
                    self.check_stated(text, harness.BIN / name, *re.match(r"[a-z -]+", title)[0].split(), "--help")
        self.assertGreater(self.compared, 40)


class Man(unittest.TestCase):
    def test_etcd(self):
        shown = listed(run(harness.SERVER, "--help")) - (set() if harness.differs("Help texts") else LISTED_ONLY)
        described = described_flags()
        self.assertGreater(len(shown), 100)
        self.assertEqual(sorted(shown - described), [], "missing in the page")
        self.assertEqual(sorted(described - shown - HELP_ITSELF), [], "only in the page")

    def test_each_flag_of_the_page_is_accepted(self):
        # An unknown flag is told as such before anything else; here the value is what is wrong, or nothing is.
        for flag in sorted(described_flags()):
            with self.subTest(flag):
                self.assertNotIn("flag provided but not defined", run(harness.SERVER, flag + "=", "--version"))

    def check_described(self, shown, described):
        """The pages also describe what Go etcd's programs lack."""
        self.assertEqual(sorted(shown), sorted(described if harness.differs("Additional commands") else described & shown))

    def test_etcdctl(self):
        page = plain("etcdctl.1")
        sections = dict(re.findall(r"^\.S[SH] (.*)\n((?:(?!\.S[SH] ).*\n)*)", page, re.MULTILINE))
        self.assertEqual(sorted(tags(sections.pop("GLOBAL FLAGS"))), sorted(listed(run(harness.CTL, "options"))))
        commands = {}
        for title, text in sections.items():
            if title[0].islower():  # "put [flags] key [value]"
                commands[re.sub(r" (\[|key|revision|ttl|id|file|bash|name|prefix).*", "", title)] = tags(text)
        for name in ("endpoint health", "endpoint status", "endpoint hashkv"):
            commands[name].add("--cluster")
        overview = run(harness.CTL, "--help")
        for name, described in commands.items():
            if not harness.differs("Additional commands") and f"\n  {name.split()[0]} " not in overview:
                continue
            with self.subTest(name):
                self.assertIn(name.split()[0], overview)
                self.check_described(listed(run(harness.CTL, *name.split(), "--help")) - {"--help"}, described)

    @harness.only_ours("Program files")
    def test_benchmark(self):
        program = harness.CTL.removesuffix("etcdctl") + "benchmark"
        page = plain("benchmark.1")
        sections = dict(re.findall(r"^\.S[SH] (.*)\n((?:(?!\.S[SH] ).*\n)*)", page, re.MULTILINE))
        overall = tags(sections.pop("GLOBAL FLAGS"))
        self.assertEqual(sorted(overall), sorted(listed(run(program, "--help")) - {"--help"}))
        described = {title.split()[0]: tags(text) for title, text in sections.items() if title[0].islower()}
        names = re.findall(r"^  ([a-z][a-z-]*) ", run(program, "--help").split("Available Commands")[1], re.MULTILINE)
        self.assertEqual(sorted(described), sorted(set(names) - {"help", "completion"}))
        for name, flags in described.items():
            with self.subTest(name):
                words = ["mvcc", "put"] if name == "mvcc" else [name]
                local = run(program, *words, "--help").split("Global Flags")[0]
                self.assertEqual(sorted(listed(local) - {"--help"}), sorted(flags))

    def test_gateway(self):
        shown = listed(run(harness.SERVER, "gateway", "start", "--help")) - {"--help"}
        self.check_described(shown, tags(plain("etcd-gateway.1")))

    def test_grpc_proxy(self):
        shown = listed(run(harness.SERVER, "grpc-proxy", "start", "--help")) - {"--help"}
        self.assertEqual(sorted(shown), sorted(tags(plain("etcd-grpc-proxy.1"))))

    def test_etcdutl(self):
        program = harness.CTL.removesuffix("etcdctl") + "etcdutl"
        sections = dict(re.findall(r"^\.S[SH] (.*)\n((?:(?!\.S[SH] ).*\n)*)", plain("etcdutl.1"), re.MULTILINE))
        overall = tags(sections.pop("GLOBAL FLAGS"))
        commands = {re.sub(r"( [A-Z]+)+$", "", title): tags(text) for title, text in sections.items() if title[0].islower()}
        names = re.findall(r"^  ([a-z][a-z-]*) ", run(program, "--help").split("Available Commands")[1], re.MULTILINE)
        self.check_described(set(names) - {"help"} | {"check"}, {name.split()[0] for name in commands})
        for name, described in commands.items():
            if (name in ("completion", "version") or name.split()[0] not in names) and not harness.differs("Help texts"):
                continue
            with self.subTest(name):
                shown, handed_down = run(program, *name.split(), "--help").split("Global Flags")
                self.check_described(listed(shown) - {"--help"}, described)
                self.assertEqual(sorted(listed(handed_down)), sorted(overall))

    @harness.only_ours("Help texts")
    def test_each_command_stands_in_the_page(self):
        commands = run(harness.CTL, "--help").split("Key-value commands")[1]
        names = re.findall(r"^  ([a-z][a-z-]*) ", commands, re.MULTILINE)
        self.assertIn("put", names)
        page = plain("etcdctl.1")
        for name in names:
            with self.subTest(name):
                self.assertIsNotNone(re.search(rf"(?m)^\.SS {re.escape(name)}\b", page))


if __name__ == "__main__":
    harness.main()
