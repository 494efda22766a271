#!/usr/bin/env python3
"""What `etcd server start` and `etcd gateway start` print on a terminal, and when they keep etcd's formats."""

import json
import re
import shlex
import signal
import socket
import subprocess
import unittest

import harness
from harness import certificates, dns_server
from harness.backup_load import backup_lag
from harness.lineages import restore
from harness.s3_mock import Bucket
from harness.store_damage import wait_for_line
from harness.terminal import Terminal, run_on_terminal

START = [harness.SERVER, "server", "start"]
GATEWAY = [harness.SERVER, "gateway", "start"]
BRIEF = "--log-format=brief"
LAST_LINE = "put greeting hello\n"


def release():
    return subprocess.check_output([harness.SERVER, "--version"], text=True).split()[-1]


class Server(unittest.TestCase):
    def member(self, *flags, **options):
        member = harness.Member(*flags, **options)
        self.addCleanup(member.remove)
        return member

    def start(self, member, **options):
        return self.enterContext(Terminal(*START, *member.command()[1:], cwd=member.root, **options))

    def try_first_command(self, member, terminal, **files):
        words = shlex.split(re.search("Try it (.*)", terminal.read_until(LAST_LINE))[1])
        command = [files.get(word, word) for word in words] + ["--dial-timeout=30s", "--command-timeout=60s"]
        self.assertEqual(subprocess.check_output(command, cwd=member.root, env=harness.clean_environment()), b"OK\n")

    def test_start_stop_and_restart(self):
        member = self.member()
        for state in ("new", "existing"):
            terminal = self.start(member)
            self.try_first_command(member, terminal)
            terminal.process.send_signal(signal.SIGINT)
            text = terminal.read_until()
            terminal.process.wait()
            for part in (f"release {release()}, {state} data directory {member.data_dir}\n", f"{member.client_url}/ui/",
                         f"default is the leader and {harness.READY}\n", member.peer_url, "shutting down"):
                self.assertIn(part, text)
            self.assertNotIn("recommended", text)
            self.assertLess(text.count("\n") - text.count(" warning: "), 24, text)  # A slow machine adds warnings.

    def test_the_first_command_fits_the_listener(self):
        for url, flags in (("unix://socket:1", []), ("http://127.0.0.1:0", []), ("https://127.0.0.1:0", ["--auto-tls"])):
            with self.subTest(url):
                member = self.member(*flags, client_url=url)
                self.try_first_command(member, self.start(member))

    def test_the_first_command_names_the_host_of_the_certificate(self):
        port = harness.free_port()
        member = self.member(f"--advertise-client-urls=https://localhost:{port}", client_url=f"https://127.0.0.1:{port}")
        authority = certificates.Authority(member.root)
        cert, key = authority.sign("member", "member", "DNS:localhost")
        member.flags += [f"--cert-file={cert}", f"--key-file={key}", f"--trusted-ca-file={authority.file}"]
        self.try_first_command(member, self.start(member), CA_FILE=authority.file, CERT_FILE=cert, KEY_FILE=key)

    def test_explicit_settings_and_the_old_spelling_keep_json(self):
        file, invalid = self.member().root / "etcd.yml", "--heartbeat-interval=0"
        file.write_text("log-format: json\nheartbeat-interval: 0\n")
        for command, environment in (([harness.SERVER, invalid], {}), ([*START, invalid, "--log-format=json"], {}),
                                     ([*START, invalid, "--log-outputs=stderr"], {}), ([*START, f"--config-file={file}"], {}),
                                     ([*START, invalid], {"ETCD_LOG_FORMAT": "json"})):
            with self.subTest(command):
                lines = run_on_terminal(*command, environment=environment).stdout.splitlines()
                self.assertEqual([json.loads(line) for line in lines][-1]["msg"], "failed to verify flags")
        self.assertRegex(run_on_terminal(*START, invalid).stdout, r"\A\S+ error: failed to verify flags: --heartbeat.*\n\Z")

    def test_ignored_settings_do_not_choose_the_format(self):
        file = self.member().root / "etcd.yml"
        file.write_text("heartbeat-interval: 0\n")
        done = run_on_terminal(*START, f"--config-file={file}", "--log-format=brief",
                               environment={"ETCD_LOG_OUTPUTS": "stderr"})
        self.assertIn(" error: failed to verify flags: ", done.stdout)

    def test_a_failed_start_names_the_cause_once(self):
        for url in "client_url", "peer_url":
            member = self.member()
            with socket.create_server(("127.0.0.1", int(getattr(member, url).split(":")[-1]))):
                terminal = self.start(member)
                self.assertRegex(terminal.read_until(), r"error: .*address already in use\n\Z")
            self.assertEqual((terminal.process.wait(), terminal.text().count("already in use")), (1, 1))

    def test_slow_and_refused_requests(self):
        member = self.member("--warning-unary-request-duration=1ns")
        terminal = self.start(member)
        terminal.read_until(LAST_LINE)
        member.ctl("put", "a", "1", "--lease=1", "--dial-timeout=30s", "--command-timeout=60s", check=False)
        terminal.read_until("warning: failed to apply request: lease not found\n")
        terminal.read_until("warning: slow request: /etcdserverpb.KV/Put from 127.0.0.1:")

    def test_control_characters_do_not_reach_the_terminal(self):
        text = self.start(self.member(name="a\x1b[2Jb"), environment={"ETCD_TYPO": "\x1b[2J"}).read_until(LAST_LINE)
        self.assertIn(r"a\x1b[2Jb is the leader", text)
        self.assertRegex(text, "warning: .*ETCD_TYPO")
        self.assertNotIn("\x1b", text)

    def test_a_member_waits_for_its_peer_and_loses_it(self):
        cluster = harness.Cluster(size=2)
        self.addCleanup(cluster.__exit__)
        terminal = self.start(cluster.members[0])
        terminal.read_until("waiting for a majority")
        cluster.members[1].start()
        terminal.read_until(LAST_LINE)
        cluster.members[1].kill()
        terminal.read_until("No leader")
        cluster.members[1].start()
        self.assertNotRegex(terminal.read_until(" is the leader in term "), "TCP streaming|became inactive|status: EOF")

    def test_a_forced_cluster_names_the_members_that_it_drops(self):
        with harness.Cluster() as cluster:
            first, dropped = cluster.members[0], [member.status()["header"]["member_id"] for member in cluster.members[1:]]
            for member in cluster.members:
                member.kill()
            first.flags.append("--force-new-cluster")
            with Terminal(*START, *first.command()[1:]) as terminal:
                text = terminal.read_until(LAST_LINE)
        self.assertIn("continues alone, and removes " + " ".join(f"{id:x}" for id in sorted(map(int, dropped))) + "\n", text)

    def test_a_restored_member_does_not_speak_of_go_etcd(self):
        old, member = self.member().start(), self.member(BRIEF)
        old.ctl("put", "a", "1")
        old.ctl("snapshot", "save", old.root / "saved.db")
        restore(member, old.root / "saved.db")
        self.assertEqual(member.start().ctl("get", "a").stdout, "a\n1\n")
        self.assertNotIn("Go etcd", member.log.text())

    def test_a_backup_fails_and_recovers_twice(self):
        bucket = self.enterContext(Bucket())
        member = self.member(f"--backup-url={bucket.url}", BRIEF, environment=bucket.environment).start()
        harness.wait_until("the backup has begun", lambda: backup_lag(member) == 0)
        for _ in range(2):
            start = len(member.log.lines)
            bucket.failure_mode = "full"
            member.ctl("put", "a", "1")
            wait_for_line(member, "warning: cannot write the backup", start)
            bucket.failure_mode = None
            wait_for_line(member, "the backup is written again", start)

    def test_a_peer_hangs_and_continues(self):
        cluster = harness.Cluster(size=2)
        member, peer = cluster.members
        member.flags.append(BRIEF)
        with cluster:
            wait_for_line(peer, '"stream-writer-type":"stream Message"')  # A member can be ready before its streams are open.
            member.ctl("put", "a", "1")
            peer.pause()
            wait_for_line(member, "warning: lost TCP streaming connection")
            peer.resume()
            wait_for_line(member, " is open again")

    def test_a_leader_that_was_frozen_names_its_successor(self):
        with harness.Cluster(BRIEF) as cluster:
            frozen, (follower, _) = cluster.leader(), cluster.followers()
            frozen.pause()
            harness.wait_until("a successor", lambda: follower.ctl("put", "a", "1", check=False).returncode == 0)
            start = len(frozen.log.lines)
            frozen.resume()
            self.assertTrue(frozen.log.wait_for(" is the leader in term ", 60, start))
            frozen.ctl("put", "a", "2", "--command-timeout=60s")
            logs = "\n".join(member.log.text() for member in cluster.members)
            named = set(re.findall(r"(\S+) is the leader in term (\d+)", logs))
            self.assertEqual(len(named), len({term for _, term in named}), named)

    def test_an_alarm_and_the_probes_that_it_fails_end(self):
        member = self.member(BRIEF).start()
        alarm = {"alarm": "NOSPACE", "memberID": member.status()["header"]["member_id"]}
        for _ in range(2):
            for action, lines in (("ACTIVATE", ["alarm raised", "/health error"]),
                                  ("DEACTIVATE", ["alarm disarmed", "/health succeeds again"])):
                start = len(member.log.lines)
                member.get("/v3/maintenance/alarm", "POST", json.dumps({"action": action, **alarm}))
                member.get("/health")
                for line in lines:
                    wait_for_line(member, line, start)

    def test_a_transfer_by_priority_gives_its_reason(self):
        cluster = harness.Cluster(BRIEF, size=2)
        unwilling, other = cluster.members
        unwilling.flags.append("--leader-priority=0")
        with cluster:
            harness.wait_until("the other leads", lambda: cluster.leader() is other, 90)
            other.ctl("move-leader", f'{int(unwilling.status()["header"]["member_id"]):x}', check=False)
            wait_for_line(unwilling, "transferring the leadership to a member with a higher priority")

    def test_an_automatic_start_says_what_it_waits_for(self):
        cluster = harness.Cluster("--initial-cluster-state=auto")
        self.addCleanup(cluster.__exit__)
        self.start(cluster.members[0]).read_until("waiting to start: ")

    def test_the_release_in_the_json_log_the_metrics_and_the_state_of_each_member(self):
        with harness.Cluster(size=2) as cluster:
            member, number = cluster.members[0], int(release())
            self.assertEqual([line["release"] for line in member.log_objects() if "etcd-version" in line], [number])
            self.assertIn(f'\netcd_server_release{{release="{number}"}} 1\n', member.get("/metrics")[2].decode())
            harness.wait_until("both releases", lambda: [number, number] == [
                state.get("release") for state in json.loads(member.get("/v3/browse/members", "POST", "{}")[2])["members"]])


class SuccessfulUse(unittest.TestCase):
    def test_commands_and_routes_log_no_warning(self):
        with harness.Member("--warning-apply-duration=1h", "--bcrypt-cost=4") as member:
            start = len(member.log_objects())
            for line in ("put a/b 1", "get a/b", "ls", "tree", "du", "top --once", "history a/b", "diff 1", "export",
                         "quota set a/ --keys 9", "quota list", "quota remove a/", "lock l true"):
                member.ctl(*line.split())
            for path, headers in (("t?ttl=1m", {}), ("t?ttl=1m", {}), ("t?ttl=2m", {}), ("u?ttl=1m", {"If-None-Match": "*"})):
                self.assertEqual(member.get("/kv/" + path, "PUT", "v", headers)[0], 200)
            for line in ("enable --create-root", "disable", "enable --create-root"):
                member.ctl("auth", *line.split(), "--user=root:secret")
            member.stop()
            for line in member.log_objects()[start:]:  # On a busy machine, anything may be slow.
                is_slow = line["msg"] in ("request stats", "slow fdatasync") and "Traffic" not in line.get("response type", "")
                self.assertTrue(line["level"] == "info" or is_slow, line)


class Gateway(unittest.TestCase):
    def test_addresses_and_a_lost_member(self):
        port, absent = harness.free_port(), f"127.0.0.1:{harness.free_port()}"
        with Terminal(*GATEWAY, f"--listen-addr=127.0.0.1:{port}", f"--endpoints={absent}") as terminal:
            self.assertRegex(terminal.read_until(f"ready to proxy client requests (endpoints={absent})\n"),
                             rf"\A.*listens on 127.0.0.1:{port}\n.*\n\Z")
            with socket.create_connection(("127.0.0.1", port)):
                terminal.read_until("warning: deactivated endpoint: ")

    def test_a_member_that_fails_twice_is_reported_each_time(self):
        port, backend = harness.free_port(), harness.free_port()
        with Terminal(*GATEWAY, f"--listen-addr=127.0.0.1:{port}", f"--endpoints=127.0.0.1:{backend}") as terminal:
            terminal.read_until("ready to proxy")
            for _ in range(2):
                terminal.shown = b""
                with socket.create_connection(("127.0.0.1", port)):
                    terminal.read_until("warning: deactivated endpoint: ")
                with socket.create_server(("127.0.0.1", backend)):
                    terminal.read_until(" activated (address=")

    def test_an_explicit_format(self):
        for name, expected in (("json", '"level":"info"'), ("console", "\tinfo\t"), ("x", "must be json, console or brief")):
            self.assertIn(expected, run_on_terminal(*GATEWAY, "--endpoints=", f"--log-format={name}").stdout)

    def test_discovery_of_members_without_tls_names_the_flag(self):
        records = {"_etcd-client._tcp.example.test": [(1, 1, harness.free_port(), "host.test")]}
        with dns_server.DnsServer(records, {"host.test": ["127.0.0.1"]}) as dns:
            for flags in ([], ["--log-format=json"]):
                done = run_on_terminal(*GATEWAY, "--discovery-srv=example.test", *flags,
                                       environment={"ETCD_DNS_SERVERS": dns.address})
                self.assertEqual(done.returncode, 1)
                self.assertRegex(done.stdout, r"add --insecure-discovery.*\nno endpoints found\n\Z")


if __name__ == "__main__":
    harness.main(only_ours="Brief log format")
