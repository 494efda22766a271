"""Reads the command blocks of man/*.md, and runs them with loopback ports and temporary directories for the example addresses
and paths. The line before a block is `<!-- test: NAME -->` or `<!-- not run: REASON -->`. A `text` block right after it
shows its output."""

import datetime
import json
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import wait_until

EXAMPLE_TIME = "2026-12-18T03:00:00Z"
PROGRAMS = {"etcd": harness.SERVER, "etcdctl": harness.CTL, "etcdutl": str(harness.BIN / "etcdutl")}
# (page, the line before the block, its text)
BLOCKS = [(page.name, marker, text) for page in sorted((harness.TOP / "man").glob("*.md"))
          for marker, text in re.findall(r"^(.*)\n *```(?:sh|ini)\n((?s:.*?))```", page.read_text(), re.MULTILINE)]
OUTPUTS = {name: text for page in (harness.TOP / "man").glob("*.md")
           for name, text in re.findall(r"<!-- test: (\S+) -->\n```sh\n[^`]*```\n\n```text\n([^`]*)```", page.read_text())}


def block(name):
    """The commands or settings of the block with this name, one per item."""
    (text,) = [text for _, marker, text in BLOCKS if marker == f"<!-- test: {name} -->"]
    return text.replace("\\\n", " ").strip().splitlines()


class Host:
    """The machine 10.0.0.N of the manual."""

    def __init__(self, scratch):
        self.folder = Path(tempfile.mkdtemp(dir=scratch))
        self.peer, self.client, self.local = (f"127.0.0.1:{harness.free_port()}" for _ in range(3))
        self.process = self.log = None

    def stop(self):
        self.process.terminate()
        self.process.wait(harness.STOP_SECONDS_MAX)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class ManualCase(unittest.TestCase):
    def setUp(self):
        self.scratch = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.scratch, ignore_errors=True)
        self.values = {}  # real values for examples, such as EXAMPLE_TIME
        self.proxy = Host(self.scratch)  # its client address stands for 127.0.0.1:23790
        self.addCleanup(self.proxy.kill)
        self.hosts = {}
        self.add_hosts(1, 2, 3, 4)

    def add_hosts(self, *numbers):
        for number in numbers:
            self.hosts[number] = Host(self.scratch)
            self.addCleanup(self.hosts[number].kill)

    # --- running the manual's text ---

    def localize(self, text, number=1):
        """Adapts a command or setting to host `number`. The manual shows m1; the list of all members stays as it is."""
        host = self.hosts[number]
        parts = re.split(r"((?:--initial-cluster |ETCD_INITIAL_CLUSTER=)\S+)", text)
        parts[::2] = [re.sub(r"\bm1\b", f"m{number}", part).replace("10.0.0.1:", f"10.0.0.{number}:") for part in parts[::2]]
        text = "".join(parts).replace("127.0.0.1:23790", self.proxy.client)
        text = re.sub(r"(127\.0\.0\.1|localhost):2379\b", host.local, text)
        text = re.sub(r"10\.0\.0\.(\d+):2380", lambda found: self.hosts[int(found[1])].peer, text)
        text = re.sub(r"10\.0\.0\.(\d+):2379", lambda found: self.hosts[int(found[1])].client, text)
        paths = {"/var/lib/etcd": host.folder / "data", "/var/log/etcd": host.folder, "/etc/etcd": self.scratch,
                 "/backups/etcd": self.scratch / "backup", "DATA-DIR": host.folder / "data"}
        for example, value in {**paths, **self.values}.items():
            text = text.replace(example, str(value))
        self.assertNotRegex(text, r"10\.0\.0\.|:23(79|80)\b", "an example address is left")
        return text

    def attempt(self, command, number=1, stdin=""):
        """Runs a command in a shell without a terminal. The default endpoint of etcdctl is that of the host."""
        functions = "".join(f'{name}() {{ {shlex.quote(path)} "$@"; }}; ' for name, path in PROGRAMS.items())
        environment = {"no_proxy": "*"}
        if "--endpoints" not in command:
            environment["ETCDCTL_ENDPOINTS"] = self.hosts[number].local
        return subprocess.run(["bash", "-e", "-o", "pipefail", "-c", functions + self.localize(command, number)], input=stdin,
                              capture_output=True, text=True, cwd=self.scratch, timeout=harness.COMMAND_SECONDS_MAX,
                              env=harness.clean_environment(environment), start_new_session=True)

    def shell(self, command, number=1, stdin=""):
        done = self.attempt(command, number, stdin)
        self.assertEqual(done.returncode, 0, f"{command}\n{done.stdout}{done.stderr}")
        return done.stdout

    def run_all(self, commands, number=1):
        return [self.shell(command, number) for command in commands]

    def check_output(self, name, *printed):
        """Compares with the output that the manual shows. Numbers, IDs, days and spacing may differ; `...` is any text."""
        def normalized(text):
            text = re.sub(r"[A-Z]\w\w \d+( \d{4})?(?= \d\d:)", "today", text)
            return " ".join(re.sub(r"[0-9a-f]*\d[0-9a-f]*", "0", text).split())
        parts = [re.escape(normalized(part)) for part in self.localize(OUTPUTS[name]).split("...")]
        self.assertRegex(normalized("".join(printed)), f"^{'.*'.join(parts)}$", "".join(printed))

    def run_shown(self, name):
        printed = self.run_all(block(name))
        self.check_output(name, *printed)
        return printed

    def run_logged(self, name, number=1):
        """For a command of which the manual shows a log line."""
        (command,) = block(name)
        self.check_output(name, self.shell(f"{command} 2>&1", number))

    def once_accepted(self, command):
        """For a command that the cluster refuses until its members are connected or have caught up."""
        return wait_until(command, lambda: (done := self.attempt(command)).returncode == 0 and done.stdout)

    def launch(self, number, command, settings=()):
        host = self.hosts[number]
        program, *flags = shlex.split(self.localize(command, number))
        variables = dict(shlex.split(self.localize(line, number))[0].split("=", 1) for line in settings)
        host.process = subprocess.Popen([PROGRAMS[program], *flags], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, cwd=host.folder, env=harness.clean_environment(variables))
        host.log = harness.Output(host.process.stdout)

    def start(self, numbers, command, settings=()):
        for number in numbers:
            self.launch(number, command, settings)
        for number in numbers:
            log = self.hosts[number].log
            self.assertTrue(log.wait_for(harness.READY, harness.START_SECONDS_MAX), log.text())

    def start_proxy(self, command):
        program, *flags = shlex.split(self.localize(command))
        self.proxy.process = subprocess.Popen([PROGRAMS[program], *flags], stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                              cwd=self.proxy.folder, env=harness.clean_environment())

    def start_cluster(self, numbers=(1, 2, 3), settings=()):
        self.start(numbers, *block("start"), settings)

    def start_alone(self, settings=()):
        self.start([1], re.sub(r",m2=\S+", "", *block("start")), settings)

    def put(self, key, value="value"):
        self.once_accepted(f"etcdctl put {key} {value}")

    def get(self, key, number=1):
        return self.shell(f"etcdctl --endpoints http://10.0.0.1:2379 get {key} --print-value-only", number).strip()

    def set_example_time(self):
        self.values[EXAMPLE_TIME] = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")

    def wait_for_backup(self):
        revision = json.loads(self.shell("etcdctl get any -w json"))["header"]["revision"]
        self.once_accepted(f"etcdctl restore --from file:///backups/etcd --revision {revision} --prefix / --dry-run")

    def check_status(self, commands, members=3):
        (table,) = self.run_all(commands)
        self.assertEqual(table.count(" http://127.0.0.1:"), members, table)

    def restore_cluster(self):
        """Replaces all machines by new ones that are restored from saved.db."""
        for host in self.hosts.values():
            host.kill()
        self.add_hosts(1, 2, 3)
        for number in (1, 2, 3):
            self.run_logged("restore", number)
        self.start_cluster()
