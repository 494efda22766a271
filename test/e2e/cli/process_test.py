#!/usr/bin/env python3
"""The server as a process: its files and their modes, signals, exit codes, flags that are wrong, logs that are JSON."""

import fcntl
import json
import os
import shutil
import signal
import socket
import stat
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import raw_grpc, stack_names


def wait_for_signal_handlers(member):
    """Go etcd installs them after it is ready and before this line. An earlier SIGTERM kills it without a shutdown."""
    assert member.log.wait_for("notifying init daemon", 10), member.log.text()


class Life(unittest.TestCase):
    def test_data_directory_is_private_and_locked(self):
        with harness.Member() as member:
            for path in (member.data_dir / name for name in (".", "member", "member/wal", "member/snap")):
                self.assertEqual(stat.S_IMODE(path.stat().st_mode), 0o700, path)
            second = harness.Member(data_dir=member.data_dir)
            try:
                second.launch()
                # etcd waits for the lock of its database for ever and says so after ten seconds; whoever gives up exits 1.
                told = second.log.wait_for("lock", 10 + harness.START_SECONDS_MAX)
                self.assertIsNotNone(told, second.log.text())
                self.assertIsNone(second.log.wait_for(harness.READY, 0))
                self.assertIn(second.process.poll(), (None, 1))
            finally:
                second.remove()
            self.assertEqual(member.ctl("put", "a", "b").stdout, "OK\n")

    @harness.only_ours("Store")
    def test_no_file_gets_the_number_of_a_closed_input_or_output(self):
        with harness.Member() as member:
            closed = ["sh", "-c", 'exec "$0" "$@" <&-', harness.CTL, f"--endpoints={member.client_url}", "txn"]
            done = subprocess.run(closed, capture_output=True, text=True)
            self.assertEqual((done.returncode, done.stderr), (3, "Error: EOF\n"))
            member.stop()
            migrate = ["utl", "migrate", f"--data-dir={member.data_dir}", "--target-version=3.6"]
            subprocess.run(["sh", "-c", 'exec "$0" "$@" 2>&-', harness.SERVER, *migrate], check=True)
            self.assertEqual((member.data_dir / "member/store/LOCK").read_bytes(), b"")  # and not what was logged

    @harness.only_ours("Program files")
    def test_a_normal_build_has_no_failpoints(self):
        program = open(harness.SERVER, "rb").read()
        for name in (b"GOFAIL", b"raftBeforeSave", b"beforeApplyOneEntryNormal", b"failpoint panic"):
            self.assertNotIn(name, program)

    def test_sigterm_and_sigint_end_it_gracefully(self):
        for number in (signal.SIGTERM, signal.SIGINT):
            with self.subTest(number), harness.Member() as member:
                member.ctl("put", "a", "b")
                wait_for_signal_handlers(member)
                self.assertEqual(member.stop(number), -number)
                self.assertIn("received signal; shutting down", member.log.text())
                self.assertIn("closed etcd server", member.log.text())

    def test_stray_signals_change_nothing(self):
        with harness.Member() as member:
            for number in (signal.SIGUSR1, signal.SIGUSR2, signal.SIGPIPE, signal.SIGALRM, signal.SIGPWR, signal.SIGRTMAX):
                member.process.send_signal(number)
            self.assertEqual(member.ctl("put", "a", "b" * 100000).stdout, "OK\n")
            # A pipe that nobody reads ends a program as ever.
            reader = subprocess.Popen([harness.CTL, f"--endpoints={member.client_url}", "get", "a"], stdout=subprocess.PIPE,
                                      env=harness.clean_environment())
            reader.stdout.close()
            self.assertEqual(reader.wait(harness.COMMAND_SECONDS_MAX), -signal.SIGPIPE)

    def test_sigquit_tells_the_stacks(self):
        with harness.Member() as member:
            member.process.send_signal(signal.SIGQUIT)
            self.assertEqual(member.wait(), 2)
            self.assertIn("SIGQUIT: quit", member.log.text())
            if harness.differs("Metrics and logs"):
                # A thread that does no I/O: one that is inside a slow fsync cannot tell its stack in time.
                self.assertRegex(member.log.text(), r"(?m)^thread \d+ etcd-side\n.*\[0x")

    @harness.only_ours("Metrics and logs")
    def test_stacks_have_names_after_an_upgrade_has_replaced_the_program(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        with harness.Member(program=Path(shutil.copy(harness.SERVER, folder))) as member:
            Path(shutil.copy(shutil.which("true"), folder)).replace(folder / "etcd")
            member.stop(signal.SIGQUIT)
            self.assertIn(stack_names.FUNCTION, member.log.text())

    def test_log_lines_are_json_in_the_order_tools_wait_for(self):
        with harness.Member() as member:
            # READY does not wait for it.
            self.assertIsNotNone(member.log.wait_for("set initial cluster version", 10), member.log.text())
            wait_for_signal_handlers(member)
            member.stop()
            objects = member.log_objects()
        for line in objects:
            self.assertEqual(list(line)[:2], ["level", "ts"], line)
            self.assertRegex(line["ts"], r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}(Z|[+-]\d{4})$")
            self.assertIn("caller", line)
        messages = [line["msg"] for line in objects]
        wanted = ["Running: ", "starting an etcd server", "published local member to cluster through raft",
                  "closing etcd server", "closed etcd server"]
        self.assertEqual([text for text in messages if text in wanted], wanted)
        for text in (harness.READY, "serving peer traffic", "now serving peer/client/metrics", "set initial cluster version",
                     "serving client traffic insecurely; this is strongly discouraged!"):
            self.assertIn(text, messages)
        self.assertTrue(any("elected leader" in text for text in messages), messages)
        start = objects[messages.index("starting an etcd server")]
        self.assertEqual(start["initial-cluster"], f"default={member.peer_url}")

    def test_a_restart_tells_who_the_members_are(self):
        with harness.Member() as member:
            self.assertIsNotNone(member.log.wait_for("set initial cluster version", 10), member.log.text())
            member.ctl("put", "key", "value")  # Go etcd logs that line before it has stored the version.
            member.stop()
            member.start()
            told = {line["msg"]: line for line in member.log_objects()}
        self.assertEqual(told["recovered/added member from store"]["recovered-remote-peer-urls"], [member.peer_url])
        self.assertEqual(told["set cluster version from store"]["cluster-version"], "3.7")

    def test_a_load_of_writes_is_not_told_line_by_line(self):
        with harness.Member() as member:
            before = len(member.log_objects())
            with raw_grpc.Connection(member.client_url, window=1 << 20) as connection:
                message = raw_grpc.field(1, b"key") + raw_grpc.field(2, b"v" * 16000)
                for _ in range(10):
                    waiting = {connection.start("/etcdserverpb.KV/Put", message) for _ in range(20)}
                    while waiting:
                        _, flags, stream, _ = connection.read_frame()
                        if flags & raw_grpc.END_STREAM:
                            waiting.discard(stream)
            told = [line for line in member.log_objects()[before:] if line.get("logger") == "raft"]
            self.assertEqual(told, [])

    def test_port_in_use(self):
        with harness.Member() as member:
            second = harness.Member(client_url=member.client_url)
            try:
                self.assertEqual(second.launch().wait(), 1)
                self.assertIn("bind: address already in use", second.log.text())
            finally:
                second.remove()

    def test_it_tells_systemd_when_it_is_ready(self):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified:
            with harness.Member() as member:
                member.kill()
                path = str(member.root / "notify")
                notified.bind(path)
                notified.settimeout(harness.START_SECONDS_MAX)
                member.environment["NOTIFY_SOCKET"] = path
                member.start()
                while (message := notified.recv(64)) != b"READY=1":
                    self.assertRegex(message, b"^EXTEND_TIMEOUT_USEC=")

    @harness.only_ours("Probes during a start")
    def test_a_long_opening_extends_the_start_timeout(self):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notified, harness.Member() as member:
            member.kill()
            member.environment["NOTIFY_SOCKET"] = str(member.root / "notify")
            notified.bind(member.environment["NOTIFY_SOCKET"])
            notified.settimeout(harness.START_SECONDS_MAX)
            with open(member.data_dir / "member/store/LOCK", "r+b") as lock:
                fcntl.lockf(lock, fcntl.LOCK_EX)  # The opening lasts as long as this.
                member.launch()
                for _ in range(2):
                    self.assertEqual(notified.recv(64), b"EXTEND_TIMEOUT_USEC=90000000")
            while notified.recv(64) != b"READY=1":
                pass


class Flags(unittest.TestCase):
    def refused(self, code, text, *flags, environment=None):
        done = harness.run_server(*flags, environment=environment)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertIn(text, (done.stdout + done.stderr).replace('\\"', '"'))

    def test_version(self):
        done = harness.run_server("--version")
        self.assertEqual((done.returncode, done.stdout.splitlines()[0]), (0, "etcd Version: 3.7.5"))

    def test_help_names_the_flags(self):
        done = harness.run_server("--help")
        self.assertEqual(done.returncode, 0)
        for flag in ("--name", "--data-dir", "--listen-client-urls", "--initial-cluster", "--quota-backend-bytes"):
            self.assertIn(flag, done.stdout + done.stderr)

    def test_unknown_flag(self):
        self.refused(2, "flag provided but not defined: -no-such-flag", "--no-such-flag")

    def test_value_of_the_wrong_type(self):
        self.refused(2, "invalid value", "--max-txn-ops=many")

    def test_positional_argument(self):
        self.refused(1, "\"nonsense\" is not a valid flag", "nonsense")

    def test_listen_url_without_a_host(self):
        self.refused(1, "expected IP in URL for binding", "--listen-client-urls=http://:2379",
                     "--advertise-client-urls=http://example.com:2379")

    def test_advertise_must_go_with_listen(self):
        self.refused(1, "--advertise-client-urls is required when --listen-client-urls is set explicitly",
                     "--listen-client-urls=http://127.0.0.1:21470")

    def test_timing(self):
        self.refused(1, "--election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[500ms]",
                     "--heartbeat-interval=500")

    def test_name_must_be_in_the_initial_cluster(self):
        self.refused(1, "couldn't find local name", "--name=a", "--initial-cluster=b=http://localhost:2380")

    @harness.only_ours("A flag that is also set")
    def test_a_flag_overrides_its_variable(self):
        done = harness.run_server("--name=a", "--initial-cluster=b=http://localhost:2380", environment={"ETCD_NAME": "b"})
        self.assertIn("shadowed by corresponding flag", done.stdout + done.stderr)
        self.assertIn("couldn't find local name", done.stdout + done.stderr)

    def test_config_file_is_missing(self):
        self.refused(1, "no such file or directory", "--config-file=/nonexistent/etcd.yml")

    def test_data_directory_cannot_be_made(self):
        self.refused(1, "cannot access data directory", "--data-dir=/proc/nonexistent/data")


class Modes(unittest.TestCase):
    @harness.only_ours("Program files")
    def test_every_name_is_the_same_program(self):
        for name in ("etcdctl", "benchmark"):
            link = harness.BIN / name
            self.assertEqual(os.path.realpath(link), os.path.realpath(harness.BIN / "etcd"))
        as_link = subprocess.run([harness.BIN / "etcdctl", "version"], capture_output=True, check=True).stdout
        as_word = subprocess.run([harness.BIN / "etcd", "ctl", "version"], capture_output=True, check=True).stdout
        self.assertEqual(as_link, as_word)

    @harness.only_ours("The first election")
    def test_an_empty_member_is_ready_without_an_election_timeout(self):
        # The timeout is longer than the harness waits for a start. `make bench` measures the time.
        with harness.Member("--heartbeat-interval=10000", "--election-timeout=50000") as member:
            self.assertEqual(member.ctl("put", "a", "b").stdout, "OK\n")


if __name__ == "__main__":
    harness.main()
