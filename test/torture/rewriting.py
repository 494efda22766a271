#!/usr/bin/env python3
"""Continuously overwrites large values on one member, compacts every 10 s and kills it occasionally. Checks that every
acknowledged write survives and that disk space is reclaimed.

usage: test/torture/rewriting.py [--server PROGRAM] [--gb N] [--seconds N] [--kills N] [--keys N] [--size BYTES] [--seed N]
       or make rewriting SECONDS=3600 KILLS=20 ARGS="--gb 30"

Writes GB evenly over SECONDS, or as fast as possible. After each kill all keys are read: each must hold a complete value, the
last one acknowledged or one sent after it. Prints one line per run of the member and the final disk usage; exits with 1 on a
failure. The latency includes these slow clients: use `make bench` to measure it.
"""

import argparse
import random
import struct
import sys
import threading
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
from harness import disk_figures  # noqa: E402
import harness  # noqa: E402
from harness.raw_grpc import Connection, field, fields  # noqa: E402

KV = "/etcdserverpb.KV/"
CLIENTS = 8
PAGE = 200
COMPACTION_SECONDS = 10
REST_SECONDS = 10  # from the last compaction until disk usage is measured
FINDINGS_MAX = 20
NUMBER = struct.Struct(">Q")


class Values:
    """Value number n of any key: n followed by noise derived from n, so that a fragment of another value is detected."""

    def __init__(self, size, seed):
        self.size = size
        self.noise = random.Random(seed).randbytes(1 << 20) + bytes(size)

    def make(self, number):
        at = number * 7919 % (1 << 20)
        return NUMBER.pack(number) + self.noise[at:at + self.size - NUMBER.size]

    def number_of(self, value):
        """None if this test did not write the value."""
        number = NUMBER.unpack_from(value)[0] if len(value) == self.size else 0
        return number if value == self.make(number) else None


class Run:
    def __init__(self, options):
        self.options = options
        self.values = Values(options.size, options.seed)
        self.total = int(options.gb * 1e9 / options.size)
        self.sent = [0] * options.keys          # the newest value's number that may have arrived
        self.acknowledged = [0] * options.keys
        self.revision = 1
        self.puts = 0
        self.times = []
        self.connections = [None] * CLIENTS
        self.serving = threading.Event()
        self.finished = threading.Event()
        self.began = time.monotonic()
        self.failures = 0
        self.written_before = disk_figures.written_bytes()
        self.member = harness.Member("--quota-backend-bytes=8000000000", program=options.server)

    @staticmethod
    def key(number):
        return b"key/%09d" % number

    def write(self, client):
        """Puts this client's share of the keys, every CLIENTS-th one, in random order."""
        rng = random.Random(self.options.seed * CLIENTS + client)
        for done in range(client, self.total, CLIENTS):
            due = self.began + self.options.seconds * done / self.total
            if self.finished.wait(max(0, due - time.monotonic())):
                return
            key = rng.randrange(client, self.options.keys, CLIENTS)
            self.sent[key] += 1
            request = field(1, self.key(key)) + field(2, self.values.make(self.sent[key]))
            if not self.put(client, request):
                return
            self.acknowledged[key] = self.sent[key]

    def put(self, client, request):
        """Retries until it is acknowledged; False if the run ends first."""
        while not self.finished.is_set():
            self.serving.wait(1)
            began = time.monotonic()
            try:
                if self.connections[client] is None:
                    self.connections[client] = Connection(self.member.client_url, window=1 << 20)
                answer = self.connections[client].call(KV + "Put", request)
            except (OSError, AssertionError):
                self.connections[client] = None
                continue
            self.times.append(time.monotonic() - began)
            header = next(value for number, value in fields(answer[5:]) if number == 1)
            self.revision = max(self.revision, next(value for number, value in fields(header) if number == 3))
            self.puts += 1
            return True
        return False

    def compact(self):
        while not self.finished.wait(COMPACTION_SECONDS):
            try:
                with Connection(self.member.client_url) as connection:
                    connection.call(KV + "Compact", field(1, self.revision))
            except (OSError, AssertionError):
                pass  # The member is down.

    def record_failure(self, finding):
        self.failures += 1
        if self.failures <= FINDINGS_MAX:
            print(f"WRONG: {finding}", flush=True)

    def check(self):
        """Reads all keys while writers continue, so acknowledged writes are looked up before the read and sent ones after
        it."""
        seen = 0
        with Connection(self.member.client_url, window=1 << 30, seconds=120) as connection:
            for first in range(0, self.options.keys, PAGE):
                numbers = range(first, min(first + PAGE, self.options.keys))
                acknowledged_before = self.acknowledged[first:first + PAGE]
                answer = connection.call(KV + "Range", field(1, self.key(first)) + field(2, self.key(first + PAGE)))
                rows = [dict(fields(value)) for number, value in fields(answer[5:]) if number == 2]
                found = {row[1]: self.values.number_of(row[5]) for row in rows}
                seen += len(found)
                for number, acknowledged in zip(numbers, acknowledged_before):
                    got = found.get(self.key(number), 0)
                    if got is None:
                        self.record_failure(f"{self.key(number).decode()} has a value that nobody put")
                    elif not acknowledged <= got <= self.sent[number]:
                        self.record_failure(f"{self.key(number).decode()} has value {got}, acknowledged was {acknowledged}")
        return seen

    def report(self, what):
        """Records the figures of this run of the member before it stops."""
        pid = self.member.process.pid
        peak = next(line.split()[1] for line in Path(f"/proc/{pid}/status").read_text().splitlines() if "VmHWM" in line)
        times, self.times = sorted(self.times) or [0], []
        print(f"{time.monotonic() - self.began:5.0f} s: {self.puts * self.options.size / 1e9:.2f} GB put, {what}; store "
              f"{disk_figures.store_bytes(self.member) / 1e9:.2f} GB, RSS at most {int(peak) / 1024:.0f} MB, put p99.9 "
              f"{times[len(times) * 999 // 1000] * 1000:.0f} ms, slowest {times[-1] * 1000:.0f} ms", flush=True)

    def start(self):
        began = time.monotonic()
        self.member.start()
        took = time.monotonic() - began
        self.serving.set()
        print(f"        serves after {took:.2f} s; {self.check()} keys looked at", flush=True)

    def write_and_kill(self):
        """Starts and kills the member until all data is written."""
        writers = [threading.Thread(target=self.write, args=(client,)) for client in range(CLIENTS)]
        for thread in (*writers, threading.Thread(target=self.compact)):
            thread.start()
        rng = random.Random(self.options.seed)
        for kill in range(1, self.options.kills + 1):
            until = self.total * (kill - rng.random() / 2) / (self.options.kills + 1)
            while self.puts < until:
                time.sleep(0.01)
            self.report("killed")
            self.serving.clear()
            self.member.kill()
            self.start()
        for thread in writers:
            thread.join()
        self.finished.set()

    def compact_and_measure(self):
        """Compacts everything and prints the disk usage, which must shrink without a defragmentation."""
        began = time.monotonic()
        self.member.ctl("compact", str(self.revision), "--physical", "--command-timeout=600s", seconds=600)
        took = time.monotonic() - began
        time.sleep(REST_SECONDS)
        self.report(f"compacted in {took:.1f} s")
        self.member.stop()
        self.start()
        written = disk_figures.written_bytes() - self.written_before
        live = sum(1 for number in self.acknowledged if number) * self.options.size
        print(f"{live / 1e9:.2f} GB live; {written / max(1, self.puts) / self.options.size:.2f} bytes written to the disks "
              f"for each byte put; {self.failures} wrong", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--server", help="the program (default: ETCD_BIN's)")
    parser.add_argument("--gb", type=float, default=2)
    parser.add_argument("--seconds", type=float, default=0, help="spread the puts over so long")
    parser.add_argument("--kills", type=int, default=5)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--size", type=int, default=10_240, help="bytes of a value, at most 16000")
    parser.add_argument("--seed", type=int, default=1)
    run = Run(parser.parse_args())
    try:
        run.start()
        run.write_and_kill()
        run.compact_and_measure()
    finally:
        run.finished.set()
        run.member.remove()
    sys.exit(run.failures > 0)


if __name__ == "__main__":
    main()
