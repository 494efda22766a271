#!/usr/bin/env python3
"""Members inside another program (embed_client.cc), and the flags for test fixtures. ROUNDS=n changes the number of starts.
In a sanitizer build, the host's exit code also reports leaked memory."""

import contextlib
import http.client
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, wait_until
from harness.heap_profile import check_heap_profile
from harness.store_damage import REPAIRED, contents, damage_value, put, text

ANY_PORT = "http://127.0.0.1:0"
ANY_CLIENT_PORT = [f"--listen-client-urls={ANY_PORT}", f"--advertise-client-urls={ANY_PORT}"]


class Host:
    def __init__(self, test, *members):
        words = [word for flags in members for word in ("--", *flags)][1:]
        self.process = subprocess.Popen([harness.PROGRAMS / "embed_client", *words], stdin=subprocess.PIPE, bufsize=0,
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=harness.clean_environment())
        self.answers, self.log = harness.Output(self.process.stdout), harness.Output(self.process.stderr)
        test.addCleanup(self.process.wait)
        test.addCleanup(self.process.kill)

    def ask(self, command):
        count = len(self.answers.lines)
        self.process.stdin.write(command.encode() + b"\n")
        answer = self.answers.wait_for("", 150, count)
        assert answer, f"no answer to {command}:\n{self.log.text()[-6000:]}"
        return answer.split()

    def start(self):
        word, *urls = self.ask("start")
        assert word == "ready", f"{urls}\n{self.log.text()[-6000:]}"
        return urls

    def threads(self):
        return len(os.listdir(f"/proc/{self.process.pid}/task"))

    def end(self):
        self.process.stdin.close()
        assert self.process.wait(harness.STOP_SECONDS_MAX) == 0, self.log.text()[-12000:]


def post(url, path, body):
    status, _, answer = harness.http_request(url, path, "POST", json.dumps(body))
    return json.loads(answer) if status == 200 else None


def leave_open(url, path, body):
    """A request whose response is never read."""
    connection = harness.http_connection(url, harness.COMMAND_SECONDS_MAX)
    connection.request("POST", path, json.dumps(body))
    return connection


def calls_in_flight(url, lock, keys):
    """A watch, a lock that waits, and a snapshot that is not read."""
    wait_until("a lock", lambda: post(url, "/v3/lock/lock", {"name": text(lock)}))
    calls = [leave_open(url, "/v3/watch", {"create_request": keys}), leave_open(url, "/v3/lock/lock", {"name": text(lock)}),
             leave_open(url, "/v3/maintenance/snapshot", {})]
    calls[0].getresponse()
    return calls


class Embedded(unittest.TestCase):
    def cluster(self, *flags):
        cluster = Cluster("--unsafe-no-fsync", *flags)
        self.addCleanup(cluster.__exit__)
        return cluster

    def test_three_members_start_and_stop_without_a_leak(self):
        cluster = self.cluster("--heartbeat-interval=20", "--election-timeout=400", "--enable-rest", "--enable-v2")
        host = Host(self, *([*member.command()[1:], *ANY_CLIENT_PORT, f"--net-threads={i}"]
                            for i, member in enumerate(cluster.members)))
        descriptor_counts = []
        for number in range(int(os.environ.get("ROUNDS", harness.sized(10, 50)))):
            urls = host.start()
            url = urls[number % 3]
            wait_until("a put", lambda: post(url, "/v3/kv/put", {"key": text(b"key%d" % number)}))
            everything = {"key": text(b"key"), "range_end": text(b"kez")}
            self.assertEqual(wait_until("a read", lambda: post(urls[0], "/v3/kv/range", everything))["count"], str(number + 1))
            # A stop waits a second for clients that keep their connections, so only some rounds have them.
            calls = calls_in_flight(url, b"lock%d" % number, everything) if number % 4 == 1 else []
            _, _, descriptors, _, handlers = host.ask("stop together" if number % 10 == 9 else "stop")
            for call in calls:
                call.close()
            self.assertEqual(handlers, "default")
            descriptor_counts.append(int(descriptors))
            # LevelDB starts one thread for the whole process, and a sanitizer may have one. The kernel still lists a thread
            # for a moment after it was joined.
            wait_until("the end of the threads", lambda: host.threads() <= 2 + harness.SANITIZED)
        self.assertEqual(len(set(descriptor_counts)), 1, descriptor_counts)
        host.end()
        self.assertEqual([line for line in host.log.lines if line.startswith("{")], [], "these bypassed the log handler")

    def test_a_member_repairs_itself_inside_its_host(self):
        cluster = self.cluster()
        embedded, *others = cluster.members
        host = Host(self, embedded.command()[1:])
        for member in others:
            member.launch()
        host.start()
        data = {b"long": b"<5>" * 1000}
        wait_until("a put", lambda: put(embedded, b"long", data[b"long"]))
        cluster.put("short", "value", at=embedded)
        data[b"short"] = b"value"
        _, _, descriptors, *_ = host.ask("stop")
        (embedded.data_dir / "member/snap/db").unlink(missing_ok=True)
        damage_value(embedded, data[b"long"])
        host.ask("launch")
        wait_until("the data", lambda: contents(embedded) == data, 60)
        self.assertTrue(host.log.wait_for(REPAIRED, harness.START_SECONDS_MAX), host.log.text()[-6000:])
        self.assertEqual(host.ask("stop")[2], descriptors)
        host.end()

    def test_a_member_serves_a_heap_profile(self):
        member = Member("--enable-pprof")
        self.addCleanup(member.remove)
        host = Host(self, member.command()[1:])
        host.start()
        check_heap_profile(self, member.client_url, member.ctl)
        self.assertEqual(host.ask("stop")[0], "stopped")
        host.end()

    def test_a_member_stops_while_it_waits(self):
        for flags, line in (((), "starting etcd server"), (("--initial-cluster-state=auto",), "waiting to start")):
            member = self.cluster(*flags).members[0]
            host = Host(self, member.command()[1:])
            host.ask("launch")
            self.assertTrue(host.log.wait_for(line, harness.START_SECONDS_MAX))
            self.assertEqual(host.ask("stop")[0], "stopped")
            with socket.create_server(("127.0.0.1", int(member.peer_url.rsplit(":", 1)[1]))):
                host.end()

    def test_a_failed_start_is_reported_and_the_host_lives(self):
        with Member() as running:
            for flags, error in ((["--no-such-flag"], "flag provided but not defined"), (["--election-timeout=1"], "election"),
                                 (["--config-file=/nonexistent"], "no such file"), (["--help"], "start no member"),
                                 (running.command()[1:], "address already in use")):
                host = Host(self, flags)
                self.assertRegex(" ".join(host.ask("start")), f"^failed .*{error}")
                self.assertEqual(host.ask("end"), ["ended", "failed"])
                host.end()

    def test_all_urls_and_a_stop_from_the_log_handler(self):
        member = Member(*ANY_CLIENT_PORT, *(f"--listen-{kind}-urls={ANY_PORT}" for kind in ("client-http", "peer", "metrics")))
        self.addCleanup(member.remove)
        host = Host(self, member.command()[1:])
        host.start()
        _, client_http, peer, metrics = host.ask("urls")
        self.assertEqual(harness.http_request(peer, "/members")[0], 200)
        self.assertEqual(harness.http_request(metrics, "/readyz")[0], 200)
        port = harness.free_port()
        host.ask("stop at added member")
        with contextlib.suppress(OSError, http.client.HTTPException):  # The member may close before it answers.
            post(client_http, "/v3/cluster/member/add", {"peerURLs": [f"http://127.0.0.1:{port}"], "isLearner": True})
        self.assertEqual(host.ask("end"), ["ended", "stopped"])
        host.end()

    def test_a_removal_is_told_from_a_stop(self):
        cluster = self.cluster()
        embedded, *others = cluster.members
        host = Host(self, embedded.command()[1:])
        for member in others:
            member.launch()
        host.start()
        wait_until("the others", lambda: all(member.status() for member in others))
        cluster.take_out(embedded)
        self.assertEqual(host.ask("end"), ["ended", "removed"])
        host.end()

    def test_configuration_file(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "etcd.yml").write_text(f"data-dir: {folder}/data\nlisten-peer-urls: {ANY_PORT}\n"
                                         f"listen-client-urls: {ANY_PORT}\nadvertise-client-urls: {ANY_PORT}\n")
        host = Host(self, ["--config-file", folder / "etcd.yml"])
        (url,) = host.start()
        self.assertEqual(post(url, "/v3/cluster/member/list", {})["members"][0]["clientURLs"], [url])
        host.end()


class Fixture(unittest.TestCase):
    def test_ready_file_has_the_chosen_ports(self):
        member = Member(*ANY_CLIENT_PORT, f"--listen-peer-urls={ANY_PORT}", f"--listen-metrics-urls={ANY_PORT}")
        self.addCleanup(member.remove)
        ready = member.root / "ready.json"
        ready.write_text("from an earlier run")
        member.flags.append(f"--ready-file={ready}")
        member.start()
        urls = json.loads(wait_until("the file", lambda: ready.exists() and ready.read_text()))
        self.assertEqual(harness.http_request(urls["metrics_urls"][0], "/readyz")[0], 200)
        self.assertEqual(harness.http_request(urls["peer_urls"][0], "/version")[0], 200)
        self.assertEqual(post(urls["client_urls"][0], "/v3/cluster/member/list", {})["members"][0]["clientURLs"],
                         urls["client_urls"])

    def test_both_client_flags_take_port_zero(self):
        member = Member(*ANY_CLIENT_PORT, f"--listen-client-http-urls={ANY_PORT}", "--ready-file=ready.json")
        with member:
            ready = member.root / "ready.json"
            urls = json.loads(wait_until("the file", lambda: ready.exists() and ready.read_text()))
            harness.ctl("put", "key", "value", endpoint=urls["client_urls"][0])
            self.assertEqual(post(urls["client_http_urls"][0], "/v3/kv/range", {"key": text(b"key")})["count"], "1")

    def test_a_failed_start_removes_only_the_ready_file_of_a_dead_member(self):
        with Member("--ready-file=ready.json") as member:
            ready = member.root / "ready.json"
            line = wait_until("the file", lambda: ready.exists() and ready.read_text())
            second = subprocess.run(member.command(), cwd=member.root, capture_output=True, text=True,
                                    env=harness.clean_environment(), timeout=harness.START_SECONDS_MAX)
            self.assertIn("address already in use", second.stderr)
            self.assertEqual(ready.read_text(), line)
            member.kill()
            with socket.create_server(("127.0.0.1", int(member.peer_url.rsplit(":", 1)[1]))):
                self.assertEqual(member.launch().wait(), 1)
            self.assertFalse(ready.exists())

    def test_a_ready_file_that_cannot_be_written_ends_the_start(self):
        for path in ("/dev/fd/77", "/dev/fd/x", "/nonexistent/ready.json", "."):
            member = Member(f"--ready-file={path}")
            self.addCleanup(member.remove)
            self.assertEqual(member.launch().wait(), 1, path)
            self.assertIn("cannot write --ready-file", member.log.lines[-1])

    def test_a_pipe_that_has_lost_its_reader(self):
        reader, writer = os.pipe()
        os.close(reader)
        self.addCleanup(os.close, writer)
        for path, stream in ((f"/dev/fd/{writer}", "stdin"), ("-", "stdout"), ("/dev/stderr", "stderr")):
            member = Member(f"--ready-file={path}", "--log-outputs=log")
            self.addCleanup(member.remove)
            done = subprocess.run(member.command(), cwd=member.root, pass_fds=[writer], env=harness.clean_environment(),
                                  timeout=harness.START_SECONDS_MAX, **{stream: writer})
            self.assertEqual(done.returncode, 1, path)
            self.assertIn("cannot write --ready-file", (member.root / "log").read_text())

    def test_a_named_pipe_may_get_its_reader_late_or_never(self):
        member = Member("--ready-file=pipe")
        os.mkfifo(member.root / "pipe")
        with member:
            member.ctl("put", "key", "value")
            self.assertEqual(member.stop(), -signal.SIGTERM)
            member.start().ctl("put", "key", "value")
            line = subprocess.check_output(["cat", member.root / "pipe"], timeout=harness.COMMAND_SECONDS_MAX)
            self.assertEqual(json.loads(line)["client_urls"], [member.client_url])

    def test_the_recipe_of_the_manual(self):
        recipe = re.search(r"```python\n(.*?)```", (harness.TOP / "man/embedding.md").read_text(), re.DOTALL)[1]
        use = "import urllib.request\nwith etcd() as url:\n    print(urllib.request.urlopen(url + '/health').read().decode())\n"
        done = subprocess.run([sys.executable, "-c", recipe + use], capture_output=True, text=True,
                              env=harness.clean_environment({"TEST_ASSET_ETCD": harness.SERVER, "no_proxy": "*"}),
                              timeout=harness.COMMAND_SECONDS_MAX)
        self.assertIn('"health":"true"', done.stdout, done.stderr)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Embedding")
