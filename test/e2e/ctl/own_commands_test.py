#!/usr/bin/env python3
"""The commands that etcd's etcdctl lacks, against one member: ours, or the one in ETCD_SERVER."""

import fcntl
import json
import os
import pty
import re
import select
import shutil
import signal
import struct
import subprocess
import tempfile
import termios
import time
import unittest

import harness
from harness.certificates import Authority

FAST = ["--heartbeat-interval=20", "--election-timeout=200"]


def without_stamps(text):
    """Go etcd has none, and stamps_test.py checks ours."""
    return re.sub(r"(  \(revision \d+)?, [\w ]+ \d\d:\d\d:\d\d, by .*", "", text)


class OwnCommands(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = harness.Member(*FAST).start()
        cls.addClassCleanup(cls.member.remove)
        pairs = {"/q/pods/a": "1", "/q/pods/b": "22", "/q/nodes/x": "333", "config": "4444", "e\x1b[31m/k": "5"}
        cls.member.ctl("txn", stdin="\n" + "".join(f"put {json.dumps(key)} {value}\n" for key, value in pairs.items()) + "\n\n")

    def run_ctl(self, *arguments, **options):
        return self.member.ctl(*arguments, **options).stdout

    def test_ls(self):
        self.assertLessEqual({"3 /q/", "1 config", "1 e\\x1b[31m/"},
                             {" ".join(line.split()) for line in self.run_ctl("ls").splitlines()})
        self.assertEqual(self.run_ctl("ls", "/q"), self.run_ctl("ls", "/q/"))
        self.assertEqual(json.loads(self.run_ctl("ls", "--size", "/q/", "-w", "json")), {
            "entries": [{"name": "/q/nodes/", "folder": True, "keys": 1, "bytes": 13},
                        {"name": "/q/pods/", "folder": True, "keys": 2, "bytes": 21}], "keys": 3, "bytes": 34})
        self.assertEqual(json.loads(self.run_ctl("ls", "none", "-w", "json")), {"entries": [], "keys": 0})
        refused = self.member.ctl("ls", "-w", "table", check=False)
        self.assertEqual((refused.returncode, refused.stderr), (4, "Error: table not supported as output format\n"))

    def test_full_disk(self):
        for argv in (["ls"], ["tree"], ["du"], ["export"], ["diff", "1"], ["history", "config"],
                     ["quota", "list", "-w", "json"]):
            with open("/dev/full", "w") as full:
                done = subprocess.run([harness.CTL, f"--endpoints={self.member.client_url}", *argv], stdout=full,
                                      stderr=subprocess.PIPE, text=True, env=harness.clean_environment())
            self.assertEqual((argv, done.returncode), (argv, 6))

    def test_import_keeps_the_lines_before_one_that_is_too_long(self):
        with harness.Member() as member:
            member.ctl("put", "first", "1")
            exported = member.ctl("export").stdout
            member.ctl("del", "first")
            done = member.ctl("import", stdin=exported + "x" * (65 << 20), check=False)
            self.assertIn("line 2: ", done.stderr)
            self.assertEqual(member.ctl("get", "first", "--print-value-only").stdout, "1\n")

    def test_an_input_that_cannot_be_read(self):
        folder = os.open("/", os.O_RDONLY)
        self.addCleanup(os.close, folder)
        for argv, code in (["import"], 6), (["txn"], 3), (["watch", "-i"], 3), (["put", "x"], 128):
            done = subprocess.run([harness.CTL, f"--endpoints={self.member.client_url}", *argv], stdin=folder,
                                  capture_output=True, env=harness.clean_environment())
            self.assertEqual((argv, done.returncode), (argv, code))

    def test_tree(self):
        self.assertEqual(self.run_ctl("tree", "/q"), "/q/nodes/  (1)\n└── x\n/q/pods/  (2)\n├── a\n└── b\n")
        self.assertEqual(self.run_ctl("tree", "--depth=1", "/q"), "/q/nodes/  (1)\n/q/pods/  (2)\n")
        entries = json.loads(self.run_ctl("tree", "/q/n", "-w", "json"))["entries"]
        self.assertEqual(entries, [{"name": "/q/nodes/", "folder": True, "keys": 1,
                                    "entries": [{"name": "x", "folder": False, "keys": 1}]}])

    def put_all(self, pairs):
        puts = "".join(f"put {key} {json.dumps(value)}\n" for key, value in pairs.items())
        self.member.ctl("txn", stdin=f"\n{puts}\n\n")
        return int(json.loads(self.run_ctl("get", "x", "-w", "json"))["header"]["revision"])

    def test_export_import(self):
        lease = self.run_ctl("lease", "grant", "600").split()[1]
        self.put_all({"ex/a": "é\n", "ex/b": "2"})
        self.run_ctl("put", "ex/leased", "3", f"--lease={lease}")
        lines = self.run_ctl("export", "ex/")
        self.assertEqual(self.run_ctl("export", "--prefix", "ex/"), lines)
        self.assertEqual(self.run_ctl("ls", "ex/", "--prefix"), self.run_ctl("ls", "ex/"))
        self.assertEqual([json.loads(line) for line in lines.splitlines()],
                         [{"key": "ex/a", "value": "é\n"}, {"key": "ex/b", "value": "2"},
                          {"key": "ex/leased", "value": "3", "lease": lease.lstrip("0")}])
        lines = lines.replace("ex/", "im/") + '{"key_base64":"aW0v/w==","value_base64":"AP8="}\n'
        many = "".join(f'{{"key":"im/n{number:04}","value":"{number}"}}\n' for number in range(3000))
        self.assertEqual(self.run_ctl("import", "--dry-run", stdin=lines),
                         "+ im/a\n    + é\n    + \n+ im/b\n    + 2\n+ im/\\xff\n    + 00ff\n"
                         "would import 3 keys, 1 with a lease left out\n")
        self.assertEqual(self.run_ctl("ls", "im/"), "")
        self.assertEqual(self.run_ctl("import", "--dry-run", "--prefix=im/b", stdin=lines),
                         "+ im/b\n    + 2\nwould import 1 keys\n")
        self.assertEqual(self.run_ctl("import", stdin=lines + many), "imported 3003 keys, 1 with a lease left out\n")
        self.assertEqual(self.run_ctl("import", "-w", "json", stdin=lines + many),
                         '{"imported":0,"unchanged":3003,"left_out":1}\n')
        again = self.run_ctl("export", "im/")
        self.assertEqual(sorted(again.splitlines()),
                         sorted(line for line in (lines + many).splitlines() if "lease" not in line))
        wrong = self.member.ctl("import", stdin='{"key":"im/ok","value":""}\n{"key":"im/x"}\n', check=False)
        self.assertEqual((wrong.returncode, wrong.stderr),
                         (1, 'Error: line 2: it needs "value" or "value_base64"; 1 key before that was imported\n'))
        self.assertIn("im/ok", self.run_ctl("get", "im/ok"))

    def test_pipes_that_stall(self):
        """The process at the other end of the pipe may take longer than --command-timeout."""
        command = [harness.CTL, f"--endpoints={self.member.client_url}", "--command-timeout=2s"]
        lines = [json.dumps({"key": f"slow/{i:03}", "value": "x" * 10_000}).encode() + b"\n" for i in range(300)]
        with subprocess.Popen([*command, "import"], stdin=subprocess.PIPE, env=harness.clean_environment()) as importing:
            importing.stdin.writelines(lines[:200])
            importing.stdin.flush()
            time.sleep(3)
            importing.stdin.writelines(lines[200:])
            importing.stdin.close()
            self.assertEqual(importing.wait(harness.COMMAND_SECONDS_MAX), 0)
        with subprocess.Popen([*command, "export", "slow/"], stdout=subprocess.PIPE,
                              env=harness.clean_environment()) as exporting:
            time.sleep(3)
            self.assertEqual(len(exporting.stdout.readlines()), len(lines))
            self.assertEqual(exporting.wait(harness.COMMAND_SECONDS_MAX), 0)
        self.run_ctl("del", "slow/", "--prefix")

    def test_import_of_a_snapshot(self):
        lease = self.run_ctl("lease", "grant", "600").split()[1]
        self.put_all({"snap/a": "1", "snap/b": "old", "snap/gone": "x", "snapped": "2"})
        self.run_ctl("put", "snap/b", "new")
        self.run_ctl("del", "snap/gone")
        self.run_ctl("put", "snap/leased", "3", f"--lease={lease}")
        file = str(self.member.root / "saved.db")
        self.run_ctl("snapshot", "save", file)
        self.run_ctl("del", "snap", "--prefix")
        self.assertEqual(self.run_ctl("import", "--prefix=snap/", "--dry-run", file),
                         "+ snap/a\n    + 1\n+ snap/b\n    + new\nwould import 2 keys, 1 with a lease left out\n")
        self.assertEqual(self.run_ctl("import", "--prefix=snap/", file), "imported 2 keys, 1 with a lease left out\n")
        self.assertEqual(self.run_ctl("get", "snap", "--prefix"), "snap/a\n1\nsnap/b\nnew\n")
        self.assertEqual(self.run_ctl("import", "--prefix=snap/", "--leased", file),
                         "imported 1 keys, 2 were there already\n")
        with open(file, "r+b") as damaged:
            damaged.seek(-100, os.SEEK_END)
            damaged.write(b"x")
        refused = self.member.ctl("import", file, check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("expected sha256", refused.stderr)

    def test_edit(self):
        lease = self.run_ctl("lease", "grant", "600").split()[1]
        self.run_ctl("put", "edited", "old", f"--lease={lease}")
        editor = {"VISUAL": "", "EDITOR": "sed -i s/old/new/"}
        self.assertRegex(self.run_ctl("edit", "edited", environment=editor), r"^changed, revision \d+\n$")
        pair = json.loads(self.run_ctl("get", "edited", "-w", "json"))["kvs"][0]
        self.assertEqual((pair["value"], f"{pair['lease']:016x}"), ("bmV3", lease.zfill(16)))
        self.assertEqual(self.run_ctl("edit", "edited", environment=editor), "not changed\n")
        # Another client writes first.
        script = self.member.root / "editor"
        put = f"{harness.CTL} --endpoints={self.member.client_url} put edited theirs"
        script.write_text(f"#!/bin/sh\n{put} && echo mine > $1\n")
        script.chmod(0o700)
        late = self.member.ctl("edit", "edited", environment={"VISUAL": str(script)}, check=False)
        self.assertEqual(late.returncode, 1)
        saved_path = late.stderr.split()[-1]
        with open(saved_path) as file:
            self.assertEqual(file.read(), "mine\n")
        shutil.rmtree(os.path.dirname(saved_path))
        self.assertEqual(self.run_ctl("get", "edited"), "edited\ntheirs\n")
        # An editor that saves and then dies.
        script.write_text("#!/bin/sh\necho hours > $1\nkill -9 $$\n")
        died = self.member.ctl("edit", "edited", environment={"VISUAL": str(script)}, check=False)
        saved_path = died.stderr.split()[-1]
        with open(saved_path) as file:
            self.assertEqual(file.read(), "hours\n")
        shutil.rmtree(os.path.dirname(saved_path))

    def test_edit_of_a_text_from_windows(self):
        """An editor that terminates the last line uses the same line ending as the other lines."""
        self.run_ctl("put", "lines", "a\r\nb")
        script = self.member.root / "windows-editor"
        script.write_text("#!/bin/sh\nprintf '\\r\\n' >> $1\n")
        script.chmod(0o700)
        self.assertEqual(self.run_ctl("edit", "lines", environment={"VISUAL": str(script)}), "not changed\n")

    def test_texts_from_windows(self):
        """A leading byte order mark is skipped; input that is not UTF-8 is reported as such."""
        mark = "\ufeff"
        self.assertIn("SUCCESS", self.run_ctl("txn", stdin=f'{mark}version("config") > "0"\r\n\r\n\r\n\r\n'))
        self.assertIn("imported 0 keys, 1 were", self.run_ctl("import", stdin=mark + '{"key":"config","value":"4444"}\r\n'))
        line = '{"key":"x","value":"\u00e9"}\n'
        for argv, encoding, complaint in ((["import"], "utf-16", "line 1: it is UTF-16 and must be UTF-8"),
                                          (["import"], "latin-1", "line 1: it is not UTF-8"),
                                          (["txn"], "utf-16", "the input is UTF-16 and must be UTF-8")):
            done = subprocess.run([harness.CTL, f"--endpoints={self.member.client_url}", *argv], input=line.encode(encoding),
                                  capture_output=True, env=harness.clean_environment())
            self.assertNotEqual(done.returncode, 0)
            self.assertIn(f"Error: {complaint}\n", done.stderr.decode())

    def test_lines_of_a_transaction(self):
        """A line copied from a web page ends with non-ASCII whitespace; a put without a value does not consume the next
        line."""
        self.run_ctl("txn", stdin="\u00a0\nput copied v\u00a0\n\n\u3000\n")
        self.assertEqual(self.run_ctl("get", "copied", "--print-value-only"), "v\n")
        refused = self.member.ctl("txn", stdin="\nput copied\nput other w\n\n\n", check=False)
        self.assertEqual((refused.returncode, refused.stderr),
                         (128, "Error: put command needs 1 argument and input from stdin or 2 arguments\n"))

    def test_typed_input_arrives_unchanged(self):
        """A value with a tab and non-ASCII letters, whatever the locale."""
        for language in ({}, {"LC_ALL": "C"}, {"LC_ALL": "C.UTF-8"}):
            screen, terminal = pty.openpty()
            with subprocess.Popen([harness.CTL, f"--endpoints={self.member.client_url}", "txn", "-i"], stdin=terminal,
                                  stdout=terminal, stderr=terminal, env=harness.clean_environment(language)) as typing:
                os.close(terminal)
                shown = b""
                for title, lines in ((b"compares:", "\n"), (b"success requests", 'put typed "a\tM\u00fcnchen \u20ac"\n\n'),
                                     (b"failure requests", "\n"), (b"SUCCESS", "")):
                    while title not in shown:
                        shown += os.read(screen, 4096)
                    os.write(screen, lines.encode())
                self.assertEqual(typing.wait(harness.COMMAND_SECONDS_MAX), 0)
            os.close(screen)
            self.assertEqual(self.run_ctl("get", "typed", "--print-value-only"), "a\tM\u00fcnchen \u20ac\n")

    def test_a_key_that_is_too_large_is_named(self):
        refused = self.member.ctl("import", stdin=json.dumps({"key": "long", "value": "x" * 3_000_000}), check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("Error: key long: rpc error: ", refused.stderr)

    def test_history_and_diff(self):
        first = self.put_all({"h/json": '{"a":1,"b":2}', "h/gone": "x", "h/same": "s"})
        self.run_ctl("put", "h/json", '{"a":1,"b":3}')
        self.run_ctl("del", "h/gone")
        self.run_ctl("put", "h/new", "n")
        last = self.put_all({"h/same": "s"})
        changes = ('- h/gone\n    - x\n~ h/json\n      {\n        "a": 1,\n    -   "b": 2\n    +   "b": 3\n      }\n'
                   "+ h/new\n    + n\n")
        self.assertEqual(without_stamps(self.run_ctl("diff", str(first), "h/")), changes)
        self.assertEqual(without_stamps(self.run_ctl("diff", str(first), str(last), "h/")), changes)
        gone = json.loads(self.run_ctl("diff", str(first), str(first + 2), "h/g", "-w", "json"))
        self.assertEqual((gone["key"], gone["before"], gone.get("after")), ("h/gone", "x", None))
        self.assertEqual(without_stamps(self.run_ctl("history", "h/gone")),
                         f"+ revision {first}, version 1\n    + x\n- revision {first + 2}, deleted\n    - x\n")
        self.run_ctl("compaction", str(first + 1))
        self.assertEqual([json.loads(line)["type"] for line in self.run_ctl("history", "h/gone", "-w", "json").splitlines()],
                         ["PUT", "DELETE"])
        compacted = self.member.ctl("diff", str(first), check=False)
        self.assertEqual((compacted.returncode, compacted.stderr.splitlines()[-1]),
                         (1, "Error: etcdserver: mvcc: required revision has been compacted"))

    def test_diff_of_more_changes_than_it_collects(self):
        with harness.Member(*FAST) as member:
            def write(values):
                member.ctl("import", stdin="".join(json.dumps({"key": k, "value": v}) + "\n" for k, v in values.items()))
                return member.status()["header"]["revision"]
            old = {f"k/{number:03}": f"{number}" * 20_000 for number in range(0, 300, 2)}
            new = {f"k/{number:03}": f"{number + number % 4}" * 20_000 for number in range(0, 310, 3)}
            first = write(old | {"l": "outside"})
            member.ctl("del", "", "--prefix")
            write(new)
            shown = [json.loads(line) for line in member.ctl("diff", first, "k/", "-w", "json").stdout.splitlines()]
            self.assertTrue([(line["key"], line.get("before"), line.get("after")) for line in shown] ==
                            [(key, old.get(key), new.get(key)) for key in sorted(old | new) if old.get(key) != new.get(key)])

    def test_export_of_small_values_that_are_followed_by_large_ones(self):
        with harness.Member(*FAST) as member:
            values = {f"{number:03}": "x" * (1 if number < 100 else 1_000_000) for number in range(120)}
            member.ctl("import", stdin="".join(json.dumps({"key": k, "value": v}) + "\n" for k, v in values.items()))
            done = member.ctl("export")
            self.assertTrue({record["key"]: record["value"] for record in map(json.loads, done.stdout.splitlines())} == values)
            self.assertNotIn("warn", done.stderr)

    def test_diff_of_what_a_user_may_read(self):
        with harness.Member("--bcrypt-cost=4", *FAST) as member:
            member.ctl("put", "/app/x", "1")
            for argv in (["user", "add", "root:r"], ["user", "add", "ann:a"], ["role", "add", "app"],
                         ["role", "grant-permission", "app", "read", "/app/", "--prefix"],
                         ["user", "grant-role", "ann", "app"], ["auth", "enable"]):
                member.ctl(*argv)
            member.ctl("--user=root:r", "put", "/app/x", "2")
            shown = member.ctl("--user=ann:a", "diff", "2", "/app/").stdout
            self.assertEqual(without_stamps(shown), "~ /app/x\n    - 1\n    + 2\n")

    def test_du(self):
        self.put_all({"/registry/pods/a/b": "12345", "/registry/pods/a/c": "1", "/registry/x.io/y/z": "1"})
        self.assertEqual(json.loads(self.run_ctl("du", "/registry", "-w", "json")), {
            "parts": [{"name": "/registry/pods/", "bytes": 42, "keys": 2, "versions": 2},
                      {"name": "/registry/x.io/y/", "bytes": 19, "keys": 1, "versions": 1}],
            "total": {"bytes": 61, "keys": 3, "versions": 3}})
        self.assertIn("42 B          2          2  /registry/pods/\n", self.run_ctl("du", "/registry"))

    @harness.only_ours("Additional commands")
    def test_top(self):
        def top():
            return json.loads(self.run_ctl("top", "/registry/top", "-w", "json"))

        def counted():
            self.run_ctl("get", "/registry/top/a/b")
            self.run_ctl("put", "/registry/top/a/b", "1")
            return sum(folder["reads"] > 0 and folder["writes"] > 0 for folder in top()["folders"]) == 1
        harness.wait_until("calls that top has counted", counted)
        report = top()
        self.assertEqual([folder["name"] for folder in report["folders"]] or ["/registry/top/a/"], ["/registry/top/a/"])
        self.assertLessEqual({call["key"] for call in report["slowest"]}, {"/registry/top/a/b"})
        self.assertRegex(self.run_ctl("top"), r"^  READS/S  WRITES/S +IN/S +OUT/S  CLIENTS  NAME\n")

    @harness.only_ours("Additional commands")
    def test_top_counts_a_member_once(self):
        with harness.Member(*FAST) as member:
            member.ctl("put", "once", "1")
            done = harness.ctl("top", "once", "-w", "json", endpoint=",".join([member.client_url] * 3))
            self.assertEqual([call["key"] for call in json.loads(done.stdout)["slowest"]], ["once"])

    @harness.only_ours("Additional commands")
    def test_top_continues_while_members_are_down(self):
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 40, 0, 0))
        with harness.Member(*FAST) as member:
            with subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", "top"], stdin=subprocess.DEVNULL,
                                  stdout=terminal, stderr=terminal, env=harness.clean_environment()) as process:
                os.close(terminal)

                def next_frame(begin):
                    """The lines of the next frame whose first line has this prefix."""
                    shown = b""
                    while b"(total)" not in shown.split(b"\x1b[H\x1b[J" + begin)[-1] or begin not in shown:
                        shown += os.read(screen, 4096)
                    return shown.split(b"\x1b[H\x1b[J")[-1].split(b"\r\n")

                self.assertEqual(next_frame(b"  READS/S")[0], b"  READS/S  WRITES/S  NAME")
                member.kill()
                self.assertLessEqual(max(map(len, next_frame(b"No member has answered for "))), 40)
                member.start()
                next_frame(b"  READS/S")
                process.send_signal(signal.SIGINT)
                self.assertEqual(process.wait(harness.COMMAND_SECONDS_MAX), 0)

    @unittest.skipIf(harness.differs("Additional commands"), "our server reports traffic")
    def test_top_of_go_etcd(self):
        refused = self.member.ctl("top", check=False)
        self.assertEqual((refused.returncode, refused.stderr), (1, f"Error: {self.member.client_url}: this server does not "
                                                                   "report traffic (Go etcd)\n"))

    def test_progress_is_shown_on_a_terminal(self):
        lines = "".join(f'{{"key":"progress/{number}","value":""}}\n' for number in range(1000))
        screen, stderr = pty.openpty()
        self.addCleanup(os.close, screen)
        with subprocess.Popen([harness.CTL, f"--endpoints={self.member.client_url}", "import"], stdin=subprocess.PIPE,
                              stdout=subprocess.DEVNULL, stderr=stderr, text=True) as process:
            os.close(stderr)
            while not select.select([screen], [], [], 0.05)[0]:
                process.stdin.write(lines)
                process.stdin.flush()
            process.stdin.close()
            shown = b""
            while not shown.endswith(b" keys\r\r\x1b[K"):  # at the end the line is erased
                shown += os.read(screen, 4096)
            self.assertRegex(shown, rb"^\r\x1b\[Kimporting \d+,000 keys\r")
            self.assertEqual(process.wait(harness.COMMAND_SECONDS_MAX), 0)

    def test_doctor(self):
        answer = self.member.ctl("doctor", "-w", "json", check=False)
        found = json.loads(answer.stdout)
        # A slow disk is not a failure of this test.
        self.assertEqual([finding for finding in found["findings"] if "slow disk" not in finding["what"]], [])
        self.assertEqual(answer.returncode, 1 if found["findings"] else 0)
        member = found["members"][0]
        self.assertEqual(member["endpoint"], self.member.client_url)
        self.assertLess(abs(member["clock_ahead_seconds"]), 2)
        self.assertGreater(member["wal_fsync_p99_seconds"], 0)

    def test_doctor_asks_a_member_at_its_own_address(self):
        member = harness.Member(*FAST)
        self.addCleanup(member.remove)
        member.flags.append(f"--advertise-client-urls={self.member.client_url},{member.client_url}")
        member.start()
        found = json.loads(member.ctl("doctor", "-w", "json", check=False).stdout)
        self.assertEqual(found["members"][0]["endpoint"], member.client_url)
        silent = f"http://127.0.0.1:{harness.free_port()}"
        member.flags[-1] = f"--advertise-client-urls={silent},{self.member.client_url}"
        member.restart()
        harness.wait_until("the silent address", lambda: "does not answer at " + silent in
                           member.ctl("doctor", check=False).stdout)
        member.flags[-1] = f"--advertise-client-urls={self.member.client_url}"
        member.restart()
        harness.wait_until("the other address", lambda: "another member answers at " + self.member.client_url in
                           member.ctl("doctor", check=False).stdout)

    def test_doctor_sees_certificates_and_members_that_are_gone(self):
        with tempfile.TemporaryDirectory() as folder:
            authority = Authority(folder)
            pair = authority.sign("server", names="IP:127.0.0.1")
            authority.backdate(*pair, days_ago=300, days_left=12)
            flags = [f"--cert-file={pair[0]}", f"--key-file={pair[1]}", *FAST]
            with harness.Member(*flags, credentials=harness.Credentials(authority.file, pair)) as member:
                answer = member.ctl("doctor", check=False)
                self.assertEqual(answer.returncode, 1)
                self.assertIn("default: its certificate ends in 11 days\n", answer.stdout)
                member.ctl("member", "add", "new", "--peer-urls=http://127.0.0.1:1")
                answer = member.ctl("doctor", "--command-timeout=2s", check=False)
                self.assertEqual(answer.returncode, 1)
                self.assertIn("cluster: 1 of 2 voters answer: it cannot write\n", answer.stdout)
                self.assertIn(" was added and has never started\n", answer.stdout)


if __name__ == "__main__":
    harness.main(only_ours="Additional commands")
