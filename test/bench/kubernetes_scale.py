"""The largest Kubernetes cluster that a member holds under `benchmark kubernetes`, and its CPU time per write.

A member holds N nodes if nothing fails and the p99 of write latency and of watch delay are at most P99_MS_MAX. N doubles until
the member fails, and the last step is then halved twice. Each N gets a fresh member, pinned to one CPU. With
`--members 3` it gets three members with TLS instead, which share all CPUs with the load; CPU time is then that of all three."""

import contextlib
import re
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass

import harness
from secure_load import Security
from servers import Server, cell, cpu_ns, pinned, rss_kb, table

P99_MS_MAX = 50
BISECTIONS = 2
QUOTA_BYTES = 100 << 30
TARGET_NODES = 100_000


@dataclass
class Trial:
    nodes: int
    held: bool = False
    writes_per_second: float = None
    write_p99_ms: float = None
    watch_p99_ms: float = None
    cpu_us_per_write: float = None
    peak_mb: float = None
    restart_seconds: float = None


def add_options(parser):
    parser.add_argument("--nodes", type=int, default=2500, help="the first size of the Kubernetes cluster")
    parser.add_argument("--nodes-max", type=int, default=160_000, help="its largest size; a node takes 66 KB of disk or more")
    parser.add_argument("--pods-per-node", type=int, default=1, help="10 make 15 GB of live data at 100,000 nodes")
    parser.add_argument("--kubernetes-seconds", type=float, default=20, help="length of the load at each size")


@contextlib.contextmanager
def deployment(name, program, size):
    """(the members, the command of the load up to its subcommand, the Server if there is only one member)"""
    quota, benchmark = f"--quota-backend-bytes={QUOTA_BYTES}", str(harness.BIN / "benchmark")
    if size == 3:
        with tempfile.TemporaryDirectory(prefix="etcd-bench-") as folder:
            security = Security(folder)
            with harness.Cluster(quota, *security.flags, programs=[program] * 3, peer_scheme="https",
                                 credentials=security.credentials) as cluster:
                flags = [f"--endpoints={cluster.endpoints()}", "--conns=3", *security.credentials.ctl_flags]
                yield cluster.members, [benchmark, *flags], None
        return
    server = Server(name, program, flags=[quota])
    try:
        yield [server.start().member], pinned([benchmark, f"--endpoints={server.member.client_url}"]), server
    finally:
        server.member.remove()


@contextlib.contextmanager
def running_load(load, nodes, options):
    """Yields the benchmark's process once it has begun to measure, or has ended."""
    command = [*load, "kubernetes", f"--nodes={nodes}", f"--pods-per-node={options.pods_per_node}",
               f"--duration={options.kubernetes_seconds}s", "--timeout=10s"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as benchmark:
        any(line.startswith("Measuring") for line in benchmark.stdout)
        yield benchmark


def report_rows(report):
    """{operation: (count, errors, p99 in ms)}"""
    found = re.findall(r"^([a-z][a-z ]*?) +(\d+) +(\d+) +\S+ +(\S+) +\S+$", report, re.MULTILINE)
    return {name: (int(count), int(errors), float(p99)) for name, count, errors, p99 in found}


def measure(members, load, server, nodes, options):
    trial = Trial(nodes)
    with running_load(load, nodes, options) as benchmark:
        before = cpu_ns(members) if all(member.runs() for member in members) else 0
        rows = report_rows(benchmark.stdout.read())
    if not rows or not all(member.runs() for member in members):
        return trial
    used_ns = cpu_ns(members) - before
    writes, _, trial.write_p99_ms = rows["write"]
    trial.watch_p99_ms = rows["watch delay"][2]
    trial.held = max(trial.write_p99_ms, trial.watch_p99_ms) <= P99_MS_MAX and not any(row[1] for row in rows.values())
    trial.writes_per_second = writes / options.kubernetes_seconds
    trial.cpu_us_per_write = used_ns / max(writes, 1) / 1000
    trial.peak_mb = max(rss_kb(member, "VmHWM") for member in members) / 1024
    if trial.held and server:
        server.member.stop()
        began = time.monotonic()
        server.start()
        trial.restart_seconds = time.monotonic() - began
    return trial


def search(name, program, options):
    """{nodes: Trial}"""
    trials = {}

    def holds(nodes):
        with deployment(name, program, options.members) as parts:
            trials[nodes] = measure(*parts, nodes, options)
        print(f"  {name}: {trials[nodes]}", file=sys.stderr, flush=True)
        return trials[nodes].held

    held, nodes = None, options.nodes
    while holds(nodes):
        if nodes >= options.nodes_max:
            return trials
        held, nodes = nodes, min(2 * nodes, options.nodes_max)
    for _ in range(BISECTIONS if held else 0):
        middle = (held + nodes) // 2
        held, nodes = (middle, nodes) if holds(middle) else (held, middle)
    return trials


def run(programs, options):
    """Prints every trial, then the comparison."""
    results = {name: search(name, program, options) for name, program in programs.items()}
    table(["kubernetes", "nodes", "held", "writes/s", "write p99 ms", "watch p99 ms", "CPU us/write", "peak MB", "restart s"],
          [[name, str(nodes), "yes" if trial.held else "no", cell(trial.writes_per_second, 0), cell(trial.write_p99_ms),
            cell(trial.watch_p99_ms), cell(trial.cpu_us_per_write), cell(trial.peak_mb, 0), cell(trial.restart_seconds)]
           for name, trials in results.items() for nodes, trial in sorted(trials.items())])

    held = [{nodes: trial for nodes, trial in trials.items() if trial.held} for trials in results.values()]
    largest = [trials[max(trials)] if trials else None for trials in held]
    common = max(set.intersection(*map(set, held)), default=None)
    rows = [[f"largest N held, up to {options.nodes_max}", *(cell(trial and trial.nodes, 0) for trial in largest)],
            [f"CPUs for {TARGET_NODES} nodes, extrapolated from that N",
             *(cell(trial and trial.cpu_us_per_write * trial.writes_per_second / 1e6 * TARGET_NODES / trial.nodes, 2)
               for trial in largest)]]
    if common:
        rows.append([f"CPU us/write at {common} nodes", *(cell(trials[common].cpu_us_per_write) for trials in held)])
    table([f"kubernetes, p99 <= {P99_MS_MAX} ms", *programs], rows)
