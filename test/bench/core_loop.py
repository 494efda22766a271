"""Core-loop time per request when a network thread serves the connections, and the throughput at which that loop saturates.

The core loop is the main thread, so its time is that thread's CPU time. The server is not pinned: it needs two CPUs."""

import statistics
from pathlib import Path

from harness.raw_grpc import field
from servers import Server, cell, ratio, table

CONNECTIONS, STREAMS = 10, 50
WARM_UP_REQUESTS = 5000


def core_ns(server):
    tasks = sorted(Path(f"/proc/{server.pid}/task").iterdir(), key=lambda task: int(task.name))
    core = next((task for task in tasks if (task / "comm").read_text() == "etcd-core\n"), tasks[0])
    return int((core / "schedstat").read_text().split()[0])


def median_us(servers, load, options, path, message):
    """The servers take turns, with the same number of requests."""
    rate = min(load.run(server, path, message, CONNECTIONS, STREAMS, WARM_UP_REQUESTS) for server in servers)
    count = max(WARM_UP_REQUESTS, int(rate * options.seconds))
    samples = {server.name: [] for server in servers}
    for _ in range(options.rounds):
        for server in servers:
            before = core_ns(server)
            load.run(server, path, message, CONNECTIONS, STREAMS, count)
            samples[server.name].append((core_ns(server) - before) / count / 1000)
    return {name: statistics.median(values) for name, values in samples.items()}


def run(programs, load, options, requests):
    """`requests`: (title, method of KV, message). Prints the table."""
    servers = [Server(name, program, flags=["--net-threads=1"], pin=False) for name, program in programs.items()]
    rows = []
    try:
        for server in servers:
            load.run(server.start(), "/etcdserverpb.KV/Put", field(1, b"bench/range") + field(2, b"v" * 256), 1, 1, 1)
        for title, method, message in requests:
            times = median_us(servers, load, options, f"/etcdserverpb.KV/{method}", message)
            ours, baseline = times["ours"], times.get("baseline")
            rows.append([title, cell(ours, 2), cell(1e6 / ours, 0), cell(baseline, 2), ratio(ours, baseline)])
    finally:
        for server in servers:
            server.member.remove()
    table([f"core loop, {CONNECTIONS}x{STREAMS}", "us/req", "ceiling req/s", "baseline us/req", "ratio"], rows)
