"""Three members with TLS under a light `benchmark kubernetes`, where writes arrive one at a time: CPU time and system calls.

Both are those of all three members for one write. The CPU time includes what the cluster would use anyway, such as heartbeats.
The calls are counted by `strace -c` in a run of their own, less those of the same cluster without load."""

import collections
import contextlib
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time

import kubernetes_scale
from servers import cell, cpu_ns, ratio, table

NODES = (250, 1000, 2000)
CALLS_SHOWN_MIN = 0.5  # for one write


@contextlib.contextmanager
def counted_calls(members):
    """Yields a Counter, which is filled at the end of the block."""
    calls = collections.Counter()
    with tempfile.NamedTemporaryFile("r") as summary:
        command = ["strace", "-f", "-c", "-U", "calls,name", "-o", summary.name,
                   *(f"--attach={member.process.pid}" for member in members)]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
            try:
                for _ in members:
                    line = tracer.stderr.readline()
                    assert "attached" in line, line
                yield calls
            finally:
                tracer.send_signal(signal.SIGINT)
                tracer.communicate()
        calls.update({name: int(count) for count, name in re.findall(r"^ *(\d+) (\w+)$", summary.read(), re.MULTILINE)})


def calls_per_write(name, program, options):
    """{system call or "total": count}"""
    with kubernetes_scale.deployment(name, program, 3) as (members, load, _):
        with kubernetes_scale.running_load(load, NODES[0], options) as benchmark, counted_calls(members) as loaded:
            began = time.monotonic()
            writes = kubernetes_scale.report_rows(benchmark.stdout.read())["write"][0]
            seconds = time.monotonic() - began
        with counted_calls(members) as idle:
            time.sleep(seconds)
    return {call: (count - idle[call]) / writes for call, count in loaded.items()}


def cpu_us_per_write(name, program, nodes, options):
    with kubernetes_scale.deployment(name, program, 3) as parts:
        trial = kubernetes_scale.measure(*parts, nodes, options)
    print(f"  {name}: {trial}", file=sys.stderr, flush=True)
    return trial.cpu_us_per_write


def idle_cpu_us_per_second(name, program, options):
    with kubernetes_scale.deployment(name, program, 3) as (members, _, _):
        time.sleep(options.kubernetes_seconds / 2)  # past the work of the start
        before = cpu_ns(members)
        time.sleep(options.kubernetes_seconds)
        return (cpu_ns(members) - before) / options.kubernetes_seconds / 1000


def run(programs, options):
    def row(title, figures):
        return [title, *(cell(figure, 0) for figure in figures.values()), ratio(figures["ours"], figures.get("etcd"))]

    rows = [row("idle, for one second", {name: idle_cpu_us_per_second(name, program, options)
                                         for name, program in programs.items()})]
    for nodes in NODES:
        rounds = [[cpu_us_per_write(name, program, nodes, options) for name, program in programs.items()]
                  for _ in range(options.rounds)]
        rows.append(row(f"{nodes} nodes, for one write", dict(zip(programs, map(statistics.median, zip(*rounds))))))
    table(["CPU us of three members", *programs, "ours / etcd"], rows)

    counts = [calls_per_write(name, program, options) for name, program in programs.items()]
    shown = {call for calls in counts for call, count in calls.items() if count >= CALLS_SHOWN_MIN}
    table([f"system calls for one write, {NODES[0]} nodes", *programs],
          [[call, *(cell(calls.get(call, 0)) for calls in counts)]
           for call in sorted(shown, key=lambda call: (-counts[0].get(call, 0), call))])
