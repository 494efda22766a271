#!/usr/bin/env python3
"""What the client shows a person: errors, waits, the status summary, doctor's releases and certificates, and keys after Tab."""

import contextlib
import json
import os
import re
import subprocess
import tempfile
import unittest

import harness
from harness.certificates import Authority
from harness.grpc_proxy import Proxy
from harness.terminal import Terminal, run_on_terminal

PATIENT = "--command-timeout=60s"


def shown(endpoint, *arguments, **options):
    return run_on_terminal(harness.SERVER, "ctl", f"--endpoints={endpoint}", "--dial-timeout=30s", *arguments, **options)


def release():
    return re.search(r"C\+\+ release: (\d+)", harness.run_server("--version").stdout)[1]


class StoredText(unittest.TestCase):
    RAW, ESCAPED = "\x1b[2J\u009b", r"\x1b[2J\u009b"

    def setUp(self):
        self.member = self.enterContext(harness.Member(name="m" + self.RAW))
        self.lease = self.member.ctl("lease", "grant", "3600").stdout.split()[1]
        self.key, self.value = "k\n" + self.RAW, "v\\\t\n" + self.RAW
        for line in (["put", self.key, self.value, "--lease", self.lease], ["user", "add", "u" + self.RAW, "--no-password"],
                     ["role", "add", "r" + self.RAW], ["user", "add", "u", "--no-password"],
                     ["user", "grant-role", "u", "r" + self.RAW],
                     ["role", "grant-permission", "r" + self.RAW, "read", self.key, "--prefix"]):
            self.member.ctl(*line)

    def test_control_characters_are_escaped(self):
        url = self.member.client_url
        self.assertEqual(shown(url, "get", "k", "--prefix", PATIENT).stdout, f"k\\n{self.ESCAPED}\nv\\\t\n{self.ESCAPED}\n")
        for line in (f"lease timetolive {self.lease} --keys", "user list", "user get u", "user get u --detail", "role list",
                     "member list", "member list -w table", "member list -w json", "member list -w protobuf",
                     "user list -w json", "get k --prefix -w fields", "export", f"user get u{self.RAW} --detail",
                     f"role add other{self.RAW}"):
            with self.subTest(line):
                text = shown(url, *line.split(), PATIENT).stdout
                self.assertIn(r"[2J\u009b", text)
                self.assertNotRegex(text, "\x1b\\[2J|\u009b")
        with Terminal(harness.SERVER, "ctl", f"--endpoints={url}", "watch", "k", "--prefix", "--rev=1") as terminal:
            self.assertNotIn("\x1b", terminal.read_until(f"\t\n{self.ESCAPED}\n"))

    def test_windows_line_ends(self):
        for value, expected in (("a\r\nb\r\n", "a\nb\n"), ("a\r\nb\r", "a\nb"), ("a\r", r"a\x0d"),
                                ("a\rb\r\r\nc", "a\\x0db\\x0d\nc")):
            self.member.ctl("put", "windows", value)
            self.assertEqual(shown(self.member.client_url, "get", "windows", PATIENT).stdout, f"windows\n{expected}\n")

    def test_scripts_get_the_bytes(self):
        line = f"--endpoints={self.member.client_url}", "--dial-timeout=30s", PATIENT, "get", "k", "--prefix"
        for text in (harness.run_server("ctl", *line).stdout, run_on_terminal(harness.CTL, *line).stdout,
                     run_on_terminal(harness.SERVER, "ctl", *line, "-w", "simple").stdout):
            self.assertEqual(text, f"{self.key}\n{self.value}\n")


class Errors(unittest.TestCase):
    def test_no_server(self):
        endpoint = f"127.0.0.1:{harness.free_port()}"
        for line in "get a", "endpoint status", "doctor":
            done = shown(endpoint, *line.split())
            self.assertEqual((done.returncode, done.stdout), (1, f"Error: nothing listens at {endpoint}\n"))

    def test_a_refusal_is_one_line_unless_a_format_is_chosen(self):
        with harness.Member() as member:
            url, line = member.client_url, ("lease", "revoke", "1", PATIENT)
            self.assertRegex(shown(url, *line).stdout, rf"\AError: .*lease not found.* \(connected to {url}\)\n\Z")
            for text in (shown(url, *line, "-w", "simple").stdout,
                         shown(url, *line, environment={"ETCDCTL_WRITE_OUT": "json"}).stdout,
                         run_on_terminal(harness.CTL, f"--endpoints={url}", *line).stdout,
                         harness.run_server("ctl", f"--endpoints={url}", *line).stderr):
                self.assertIn('{"level":"warn"', text)

    def test_no_json_log(self):
        with harness.Member() as member:
            saved = shown(member.client_url, "snapshot", "save", member.root / "db", environment={"ETCDCTL_NOPE": "1"}).stdout
            self.assertRegex(saved, "warning: .*ETCDCTL_NOPE")
            self.assertIn("Snapshot saved at ", saved)
            self.assertNotIn("{", saved)

    def test_a_local_failure_names_no_endpoint(self):
        with harness.Member() as member:
            self.assertIn("Error: exit status 1\n", shown(member.client_url, "lock", "a", "false").stdout)

    def test_waiting_commands_name_the_endpoint_in_a_pipe(self):
        with harness.Member() as member, contextlib.ExitStack() as stack:
            def start(line):
                process = subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", *line.split()], cwd=member.root,
                                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=harness.clean_environment())
                stack.callback(process.wait)
                stack.callback(process.kill)
                return harness.Output(process.stdout)
            member.ctl("put", "a", "1")
            connected = start("watch a --rev=1")
            self.assertTrue(connected.wait_for("PUT", harness.COMMAND_SECONDS_MAX))
            member.kill()
            lines = "watch a", "lock a", "elect a b", "elect -l a", "snapshot save db", "lease keep-alive --once 1", "user list"
            for output in connected, *map(start, lines):
                self.assertTrue(output.wait_for(f"{member.client_url}; still trying", harness.COMMAND_SECONDS_MAX))

    def test_a_lease_is_not_called_expired_without_a_server(self):
        done = shown(f"127.0.0.1:{harness.free_port()}", "lease", "keep-alive", "1", "--dial-timeout=1s")
        self.assertEqual(done.returncode, 2)
        self.assertNotIn("expired", done.stdout)


class Members(unittest.TestCase):
    def test_status_summary(self):
        with harness.Cluster(harness.STEADY_3S) as cluster:
            endpoints, ours = cluster.endpoints(), rf"C\+\+ {release()}"
            self.assertRegex(cluster.ctl("doctor", PATIENT, check=False).stdout, f"release {ours}: m., m., m.\n")
            self.assertIn("RAFT APPLIED INDEX", shown(endpoints, "endpoint", "status", "-w", "table", PATIENT).stdout)
            full, down = cluster.followers()
            alarm = {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": full.status()["header"]["member_id"]}
            self.assertEqual(full.get("/v3/maintenance/alarm", "POST", json.dumps(alarm))[0], 200)
            down.kill()
            done = shown(endpoints, "endpoint", "status", PATIENT)
            *rows, error = done.stdout.splitlines()
            self.assertEqual(done.returncode, 1)
            self.assertLessEqual(max(map(len, rows)), 80)
            self.assertRegex(done.stdout, rf"\n{full.name} +(follower|leader) +{ours} +[\d.]+ k?B +\d+ +NOSPACE")
            self.assertEqual(done.stdout.count("NOSPACE"), 1)
            self.assertRegex(done.stdout, rf"\n{down.name} +unreachable ")
            self.assertEqual(error, f"Error: {down.name}: nothing listens at {down.client_url}")

    def test_without_a_quorum(self):
        with harness.Member() as member:
            member.ctl("member", "add", "absent", f"--peer-urls=http://127.0.0.1:{harness.free_port()}", PATIENT)
            self.assertRegex(shown(member.client_url, "endpoint", "status", "--cluster", PATIENT).stdout,
                             r"\ndefault +(leader|follower) .*\n[0-9a-f]+ +unstarted ")
            with Terminal(harness.CTL, f"--endpoints={member.client_url}", "lock", "a") as lock:
                lock.read_until(f"{member.client_url}; still trying")

    def test_a_login_without_a_quorum(self):
        with harness.Cluster("--bcrypt-cost=4", size=2) as cluster:
            member = cluster.members[0]
            member.ctl("user", "add", "root:secret")
            member.ctl("auth", "enable", PATIENT)
            cluster.members[1].kill()
            for line in "get a", "put a 1", "member list":
                done = shown(member.client_url, "--user=root:secret", "--dial-timeout=2s", *line.split())
                self.assertIn(f"; the cluster may lack a quorum (connected to {member.client_url})", done.stdout)

    def test_a_learner_with_a_login(self):
        with harness.Cluster("--bcrypt-cost=4", size=1) as cluster:
            voter, learner = cluster.members[0], cluster.add(learner=True)
            learner.start()
            voter.ctl("user", "add", "root:secret")
            voter.ctl("auth", "enable", PATIENT)
            done = shown(voter.client_url, "endpoint", "status", "--cluster", "--user=root:secret", PATIENT)
            self.assertRegex(done.stdout, rf"\n{learner.name} +learner ")

    def test_doctor_does_not_take_a_proxy_for_a_member(self):
        with harness.Member() as member, Proxy(member) as proxy:
            self.assertRegex(shown(proxy.url, "doctor", PATIENT).stdout, r"\AError: .*gRPC proxy\n\Z")
            self.assertIn("1 of 1 voter", shown(f"{proxy.url},{member.client_url}", "doctor", PATIENT).stdout)

    def test_doctor_names_a_certificate_that_prevents_the_connection(self):
        with tempfile.TemporaryDirectory() as folder:
            authority = Authority(folder)
            good, expired, early = (authority.sign(name, name, names="IP:127.0.0.1") for name in ("good", "expired", "early"))
            authority.backdate(*expired, days_ago=9, days_left=-2)
            authority.backdate(*early, days_ago=-2, days_left=90)
            for server, client, what in ((expired, good, "or its CA, has expired"), (good, expired, '"expired" has expired'),
                                         (good, early, '"early" is not valid yet')):
                flags = f"--cert-file={server[0]}", f"--key-file={server[1]}", f"--trusted-ca-file={authority.file}"
                with harness.Member(*flags, credentials=harness.Credentials(authority.file, client)) as member:
                    done = member.ctl("doctor", "--dial-timeout=30s", PATIENT, check=False)
                    self.assertEqual(done.returncode, 1)
                    self.assertRegex(done.stdout, f"{what}.*\n    .*replace the ")


def offered(member, *words):
    flags = f"--endpoints={member.client_url}", "--dial-timeout=30s"
    return harness.run_server("__complete", "ctl", *flags, *words).stdout.splitlines()


class Tab(unittest.TestCase):
    def test_levels(self):
        with harness.Member() as member:
            keys = ["a/b/c", "a/d", "a/\x1b[2J", "a/\nx", "a/$(x)", "--prefix", "many/z", *(f"many/k{n}" for n in range(2000))]
            member.ctl("import", stdin="".join(json.dumps({"key": key, "value": "."}) + "\n" for key in keys))
            self.assertEqual(offered(member, PATIENT, "get", ""), ["a/", "many/", ":6"])
            self.assertRegex(member.get("/metrics")[2].decode(), r'started_total{grpc_method="Range".*} [1-4]?\d\n')
            for line in ("put", "del x", "watch --prefix", "ls", "edit", "diff 2", "quota set", "restore --prefix",
                         "role grant-permission r read"):
                self.assertEqual(offered(member, PATIENT, *line.split(), "a/"), ["a/b/", "a/d", ":6"], line)
            for line in "put k", "watch k --", "snapshot save", "get --endpionts=x":
                self.assertEqual(offered(member, PATIENT, *line.split(), "a/"), [":0"], line)
            many = offered(member, PATIENT, "get", "many/")[:-1]
            self.assertLess(len(many), 500)
            self.assertEqual(os.path.commonprefix(many), "many/")
            self.assertEqual(offered(member, "--user=root", "get", ""), [":4"])
            member.pause()
            self.assertEqual(offered(member, "get", ""), [":4"])

    def test_bash_inserts_keys_as_text(self):
        with harness.Member() as member:
            member.ctl("put", "a b:c=d@e/$(touch x)`touch x`;'\"!!\\*é/f", "found")
            variables = {"PATH": f"{harness.BIN.absolute()}:{os.environ['PATH']}", "URL": member.client_url, "TERM": "dumb",
                         "ETCDCTL_DIAL_TIMEOUT": "30s", "HISTFILE": "", "INPUTRC": "/dev/null"}
            with Terminal("bash", "--norc", environment=variables, cwd=member.root) as bash:
                bash.type("source <(etcd completion bash)\n")
                for number, begun in enumerate(("a", "'a ", '"a b:', r"a\ b:c=d@"), 1):
                    bash.type(f"etcd ctl --endpoints=$URL {PATIENT} get {begun}\t\t\t; echo end$(({number}))\n")
                    self.assertEqual(bash.read_until(f"end{number}").count("\nfound\n"), number, bash.text())
            self.assertFalse((member.root / "x").exists())


if __name__ == "__main__":
    harness.main(at_a_time=3, only_ours="Additional commands")
