"""What the benchmarks share: a server under measurement, h2load as the load, and markdown tables."""

import ctypes
import os
import re
import subprocess
import time
from pathlib import Path

import harness
from harness.raw_grpc import grpc

CPUS = sorted(os.sched_getaffinity(0))
SERVER_CPU, LOAD_CPU = CPUS[0], CPUS[-1]


def cpu_ns(members):
    """The CPU time of their processes, including threads that have ended."""
    def of_process(pid):
        clock = ctypes.c_int()
        assert ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
        return time.clock_gettime_ns(clock.value)
    return sum(of_process(member.process.pid) for member in members)


def read_bytes(member):
    return int(re.search(r"rchar: (\d+)", Path(f"/proc/{member.process.pid}/io").read_text())[1])


def wait_for_quiet(member):
    """A member checks its files after a start."""
    def is_quiet():
        cpu, read = cpu_ns([member]), read_bytes(member)
        time.sleep(3)
        return cpu_ns([member]) - cpu < 60e6 and read_bytes(member) - read < 100_000
    harness.wait_until("an idle member", is_quiet, 600)


def rss_kb(member, name="VmRSS"):
    return int(re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{member.process.pid}/status").read_text())[1])


class Server:
    def __init__(self, name, program, environment=None, flags=(), pin=True):
        self.name = name
        harness.SERVER = str(program)
        self.program = str(program)
        self.member = harness.Member("--log-level=warn", "--quota-backend-bytes=8589934592", *flags,
                                     limits=self.pin if pin else None, environment=environment)
        self.member.data_dir = self.member.root / "data"

    @staticmethod
    def pin():
        os.sched_setaffinity(0, {SERVER_CPU})

    def start(self):
        harness.SERVER = self.program
        self.member.launch()
        deadline = time.monotonic() + harness.START_SECONDS_MAX
        # At log level warn there is no ready line: ready is when the health page says so.
        while time.monotonic() < deadline:
            try:
                if harness.http_request(self.member.client_url, "/health")[0] == 200:
                    return self
            except OSError:
                time.sleep(0.002)
        raise AssertionError(self.member.log.text())

    @property
    def pid(self):
        return self.member.process.pid

    def cpu_ns(self):
        return cpu_ns([self.member])

    def rss_kb(self, name="VmRSS"):
        return rss_kb(self.member, name)

    def memory_kb(self):
        """(RSS, its anonymous part). The rest of RSS is mostly mapped files, which the kernel can drop."""
        return self.rss_kb(), self.rss_kb("RssAnon")

    def memory_above(self, before, divisor, unit):
        return "; ".join(f"{(now - then) / divisor:.1f}" for now, then in zip(self.memory_kb(), before)) + f" {unit}"

    def reset_peak(self):
        Path(f"/proc/{self.pid}/clear_refs").write_text("5")

    def metric(self, name):
        text = self.member.get("/metrics")[2].decode()
        return float(re.search(rf"^{name} (\S+)$", text, re.MULTILINE)[1])


def pinned(command):
    return ["taskset", "-c", str(LOAD_CPU), *command]


class Load:
    """h2load with one request in a file."""

    def __init__(self, scratch):
        self.scratch = Path(scratch)

    def run(self, server, path, message, connections, streams, count, window_bits=None):
        """Requests a second. Fails if not every request was answered with HTTP 200."""
        body = self.scratch / "request"
        body.write_bytes(grpc(message))
        command = ["h2load", "-n", str(count), "-c", str(connections), "-m", str(streams), "-d", str(body),
                   "-H", "content-type: application/grpc", "-H", "te: trailers", f"{server.member.client_url}{path}"]
        if window_bits:
            command[1:1] = ["-w", str(window_bits), "-W", str(window_bits)]
        done = subprocess.run(pinned(command), capture_output=True, text=True)
        succeeded = re.search(r"(\d+) succeeded, 0 failed", done.stdout)
        if not succeeded or int(succeeded[1]) != count:
            raise AssertionError(f"{server.name} {path}: {done.stdout}{done.stderr}")
        return float(re.search(r"finished in .*?, ([\d.]+) req/s", done.stdout)[1])


def table(header, rows):
    print("| " + " | ".join(header) + " |")
    print("|" + "---|" * len(header))
    for row in rows:
        print("| " + " | ".join(row) + " |")
    print(flush=True)


def cell(number, digits=1):
    return "-" if number is None else f"{number:.{digits}f}"


def ratio(ours, theirs):
    return f"{ours / theirs:.2f}" if ours is not None and theirs else "-"
