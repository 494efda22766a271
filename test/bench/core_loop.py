"""Core-loop time per request when a network thread serves the connections, and the throughput at which that loop saturates.

The core loop is the main thread, so its time is that thread's CPU time. The server is not pinned: it needs two CPUs."""

import statistics
from pathlib import Path

import request_load
from servers import Server, cell, ratio, table

CONNECTIONS, STREAMS = 10, 50
ROWS = {"serializable get": "serializable-get", "put 256 B": "put", "txn": "txn"}


def core_ns(server):
    tasks = sorted(Path(f"/proc/{server.pid}/task").iterdir(), key=lambda task: int(task.name))
    core = next((task for task in tasks if (task / "comm").read_text() == "etcd-core\n"), tasks[0])
    return int((core / "schedstat").read_text().split()[0])


def round_us(name, program, kind, seconds):
    server = Server(name, program, flags=["--net-threads=1"], pin=False)
    try:
        request_load.fill(server.start().member)
        before = core_ns(server)
        done = request_load.run([server.member], request_load.Work(kind, CONNECTIONS, STREAMS), seconds)
        return (core_ns(server) - before) / done.requests / 1000
    finally:
        server.member.remove()


def run(programs, options):
    """Prints the table. The servers take turns."""
    rows = []
    for title, kind in ROWS.items():
        rounds = [[round_us(*server, kind, options.seconds) for server in programs.items()] for _ in range(options.rounds)]
        times = dict(zip(programs, map(statistics.median, zip(*rounds))))
        ours, baseline = times["ours"], times.get("baseline")
        rows.append([title, cell(ours, 2), cell(1e6 / ours, 0), cell(baseline, 2), ratio(ours, baseline)])
    table([f"core loop, {CONNECTIONS}x{STREAMS}", "us/req", "ceiling req/s", "baseline us/req", "ratio"], rows)
