"""A polite client beside a heavy neighbour: the polite client's latency and refusals, the members' peak memory and longest loop
turn, and the neighbour's own throughput.

The polite client sends 100 puts and 100 gets a second on a fixed schedule and watches its key, on one connection. Its latency
runs from the time a request was due. The neighbour is h2load, which repeats one request on ten connections and sends a refused
one again at once. A single member is pinned to one CPU. Three members are not pinned, and each client uses another follower."""

import contextlib
import math
import os
import re
import select
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Callable

import harness
import loop_turns
from harness.raw_grpc import ACK, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, PING, RST_STREAM, SETTINGS
from harness.raw_grpc import Connection, call_headers, field, frame, grpc
from servers import Server, cell, pinned, table

PUT, RANGE, TXN = (f"/etcdserverpb.KV/{method}" for method in ("Put", "Range", "Txn"))
POLITE_KEY = b"\xffpolite"  # above every key of `benchmark put`
POLITE_PER_SECOND = 100
NEIGHBOUR_CONNECTIONS = 10
RAMP_SECONDS = 1  # of the neighbour alone, so that its queues are full
ANSWER_SECONDS_MAX = 10  # after the load; a polite request that is still unanswered then counts as refused
# Go etcd can use all of the machine's memory under some neighbours. A member above this is killed.
MEMORY_KB_MAX = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 1024 // 2
MB = 1000 * 1000
LEASE_ID = 7

FILLED = field(1, b"\0") + field(2, b"\xff")
SORTED = FILLED + field(3, 1) + field(5, 1) + field(6, 4)  # limit 1, ascending by value
SMALL_PUT = field(1, b"\xfenoisy") + field(2, b"v" * 16)


def fill(keys, value_bytes):
    def put_keys(url, _scratch):
        clients = 500 if value_bytes < MB else 4
        subprocess.run([harness.BIN / "benchmark", f"--endpoints={url}", f"--clients={clients}", "put", "--sequential-keys",
                        f"--key-space-size={keys}", f"--total={keys}", f"--val-size={value_bytes}"],
                       check=True, capture_output=True)
    return put_keys


def fill_lease(url, scratch):
    with Connection(url) as connection:
        connection.call("/etcdserverpb.Lease/LeaseGrant", field(1, 3600) + field(2, LEASE_ID))
    value = os.urandom(MB)
    for key in range(400):
        message = field(1, b"leased/%d" % key) + field(2, value) + field(3, LEASE_ID)
        subprocess.run(h2load(url, PUT, message, scratch, "-n", "1"), check=True, capture_output=True)


@dataclass
class Neighbour:
    name: str  # for --neighbour
    title: str
    path: str = None
    message: bytes = b""
    in_flight: int = 0  # 0: one request
    prepare: Callable = None


NEIGHBOURS = [
    Neighbour("none", "none"),
    Neighbour("puts", "10,000 small puts in flight", PUT, SMALL_PUT, 10_000),
    Neighbour("big-puts", "300 puts of 1 MB in flight", PUT, field(1, b"\xfenoisy") + field(2, os.urandom(MB)), 300),
    Neighbour("lists", "5,000 lists of 100 keys in flight", RANGE, FILLED, 5000, fill(100, 256)),
    Neighbour("sorts", "100 ranges over 300,000 keys, sorted by value, limit 1", RANGE, SORTED, 100, fill(300_000, 16)),
    Neighbour("txns", "10 transactions that put and run such a range", TXN,
              field(2, field(2, SMALL_PUT)) + field(2, field(1, SORTED)), 10, fill(300_000, 16)),
    Neighbour("revoke", "revoking a lease with 400 keys of 1 MB", "/etcdserverpb.Lease/LeaseRevoke", field(1, LEASE_ID), 0,
              fill_lease),
    Neighbour("keys-only", "keys-only range of 300 keys of 1.4 MB", RANGE, FILLED + field(8, 1), 0, fill(300, 1_400_000)),
    Neighbour("delete", "delete of 300 keys of 1.4 MB", "/etcdserverpb.KV/DeleteRange", FILLED, 0, fill(300, 1_400_000)),
]


def add_options(parser):
    parser.add_argument("--neighbour", action="append", choices=[neighbour.name for neighbour in NEIGHBOURS],
                        help="only this neighbour; may be repeated")
    parser.add_argument("--members", type=int, choices=(1, 3),
                        help="only this cluster size beside the neighbours; 3: also for kubernetes")
    parser.add_argument("--load-seconds", type=float, default=20, help="time beside each neighbour")


def h2load(url, path, message, scratch, *options):
    body = Path(scratch, "request")
    body.write_bytes(grpc(message))
    # At a lower priority: the polite client must not wait for the neighbour's generator, with which it shares a CPU.
    return pinned(["nice", "-n", "5", "h2load", *options, "-d", str(body), "-H", "content-type: application/grpc",
                   "-H", "te: trailers", url + path])


class PoliteClient:
    def __init__(self, url):
        self.connection = Connection(url, window=1 << 30)
        self.connection.send(frame(HEADERS, END_HEADERS, 1, call_headers("/etcdserverpb.Watch/Watch")),
                             frame(DATA, 0, 1, grpc(field(1, field(1, POLITE_KEY)))))
        self.connection.next_stream = 3
        self.pending = {}  # stream: (path, due)
        self.answered = set()  # streams that had a message; a refusal has only trailers
        self.latencies_ms = {PUT: [], RANGE: []}
        self.refused = 0
        self.watching = True

    def run(self, seconds, every_round):
        requests = [(PUT, field(1, POLITE_KEY) + field(2, b"v" * 256)), (RANGE, field(1, POLITE_KEY))]
        began, count = time.monotonic(), int(2 * POLITE_PER_SECOND * seconds)
        for number in range(count):
            due = began + number / (2 * POLITE_PER_SECOND)
            self.receive(due, until_idle=False)
            path, message = requests[number % 2]
            self.pending[self.connection.start(path, message)] = path, due
            every_round()

    def finish(self):
        self.receive(time.monotonic() + ANSWER_SECONDS_MAX, until_idle=True)
        self.refused += len(self.pending)

    def receive(self, deadline, until_idle):
        while self.pending or not until_idle:
            left = max(0, deadline - time.monotonic())
            if not self.connection.buffer and not select.select([self.connection.socket], [], [], left)[0]:
                return
            received = self.connection.read_frame()
            if received is None or received[0] == GOAWAY:
                raise ConnectionError("the member closed the polite client's connection")
            self.on_frame(*received)

    def on_frame(self, kind, flags, stream, payload):
        if kind in (PING, SETTINGS) and not flags & ACK:
            self.connection.send(frame(kind, ACK, 0, payload if kind == PING else b""))
        if kind == DATA and payload:
            self.answered.add(stream)
        if not (kind == RST_STREAM or kind == HEADERS and flags & END_STREAM):
            return
        if stream == 1:
            self.watching = False
        elif stream in self.pending:
            path, due = self.pending.pop(stream)
            if stream in self.answered:
                self.latencies_ms[path].append((time.monotonic() - due) * 1000)
            else:
                self.refused += 1

    def p99(self, path):
        times = sorted(self.latencies_ms[path])
        return times[math.ceil(len(times) * 0.99) - 1] if times else None


def memory_kb(member, name):
    found = re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{member.process.pid}/status").read_text())
    return int(found[1]) if found else 0


def metrics(member):
    return member.get("/metrics")[2].decode()


def successes(member, path):
    method = path.rsplit("/", 1)[1]
    found = re.search(rf'^grpc_server_handled_total{{grpc_code="OK",grpc_method="{method}",.*}} (\S+)$', metrics(member), re.M)
    return float(found[1]) if found else 0


def turn_buckets(member):
    pattern = rf'^{loop_turns.HISTOGRAMS[1]}_bucket{{le="([^"]+)"}} (\S+)$'
    return {float(bound): float(count) for bound, count in re.findall(pattern, metrics(member), re.M)}


def longest_turn_ms(before, after):
    """The upper bound of the histogram bucket of the longest turn, in CPU time. Go etcd has no such metric."""
    turns = {bound: count - before[bound] for bound, count in after.items()}
    return min(bound for bound, count in turns.items() if count == turns[math.inf]) * 1000 if turns else None


@contextlib.contextmanager
def members_of(name, program, size):
    """(all members, the polite client's, the neighbour's)"""
    if size == 1:
        server = Server(name, program)
        try:
            yield [server.start().member], server.member, server.member
        finally:
            server.member.remove()
    else:
        with harness.Cluster("--quota-backend-bytes=8589934592", programs=[program] * size) as cluster:
            yield cluster.members, *cluster.followers()


def measure(members, polite_member, noisy_member, neighbour, scratch, seconds):
    """The cells of one row."""
    def enforce_memory_limit():
        if sum(memory_kb(member, "VmRSS") for member in members) > MEMORY_KB_MAX:
            raise MemoryError(f"stopped at {MEMORY_KB_MAX // 1024} MB")

    if neighbour.prepare:
        neighbour.prepare(noisy_member.client_url, scratch)
    for member in members:
        Path(f"/proc/{member.process.pid}/clear_refs").write_text("5")  # resets the peak
    idle_kb = max(memory_kb(member, "VmRSS") for member in members)
    turns, succeeded = turn_buckets(noisy_member), successes(noisy_member, neighbour.path or PUT)
    polite = PoliteClient(polite_member.client_url)
    shape = ["-n", "1"]
    if neighbour.in_flight:
        shape = ["-D", f"{round((seconds + RAMP_SECONDS) * 1000)}ms", "-c", str(NEIGHBOUR_CONNECTIONS),
                 "-m", str(neighbour.in_flight // NEIGHBOUR_CONNECTIONS)]
    command = ["true"]
    if neighbour.path:
        command = h2load(noisy_member.client_url, neighbour.path, neighbour.message, scratch, *shape)
    with polite.connection, subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as noisy:
        try:
            time.sleep(RAMP_SECONDS if neighbour.in_flight else 0)
            polite.run(seconds, enforce_memory_limit)
            polite.finish()
            output = noisy.communicate(timeout=harness.COMMAND_SECONDS_MAX)[0]
        finally:
            noisy.kill()

    succeeded = successes(noisy_member, neighbour.path or PUT) - succeeded
    if polite_member is noisy_member:
        succeeded -= len(polite.latencies_ms.get(neighbour.path, ()))
    if neighbour.in_flight:
        own = f"{succeeded / (seconds + RAMP_SECONDS):.1f}/s"
    elif neighbour.path:
        own = "took " + re.search(r"finished in (\S+),", output)[1] if succeeded > 0 else "failed"
    else:
        own = "-"
    peak_kb = max(memory_kb(member, "VmHWM") for member in members)
    return [cell(polite.p99(PUT)), cell(polite.p99(RANGE)), str(polite.refused) + ("" if polite.watching else ", watch ended"),
            f"{peak_kb / 1024:.0f} (+{max(0, peak_kb - idle_kb) / 1024:.0f})",
            cell(longest_turn_ms(turns, turn_buckets(noisy_member))), own]


def run(programs, load, options):
    """Prints a table for each cluster size."""
    header = ["server", "polite put p99 ms", "get p99 ms", "refused", "peak MB", "longest turn <= ms", "the neighbour's own"]
    for size in [options.members] if options.members else [1, 3]:
        rows = []
        for neighbour in NEIGHBOURS:
            if options.neighbour and neighbour.name not in options.neighbour:
                continue
            for name, program in programs.items():
                with members_of(name, program, size) as members:
                    try:
                        cells = measure(*members, neighbour, load.scratch, options.load_seconds)
                    except (OSError, MemoryError, subprocess.TimeoutExpired) as error:
                        cells = [f"failed: {error}"] + ["-"] * (len(header) - 2)
                rows.append([neighbour.title, name, *cells])
                print(f"  {' | '.join(rows[-1])}", file=sys.stderr, flush=True)
        table([f"neighbour, {size} member{'s' if size > 1 else ''}", *header], rows)
