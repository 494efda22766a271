#!/usr/bin/env python3
"""Measures the speed of self-repair on three members. Not a test.

usage: PYTHONPATH=test/e2e test/e2e/lifecycle/repair_speed.py [heal|wipe|replace|log|scrub] [MEGABYTES [VALUE_BYTES]]
       heal, 1000 and 10000 by default

  heal     a follower's store is damaged: the time until it serves again
  wipe     a follower with --initial-cluster-state auto loses its volume: the time until it has all data, and until it votes
  replace  a follower is dead: the time that `etcdctl member replace` takes
  log      a bit flips in an applied entry of a follower's log: the time until it serves again, beside a start on sound files
  scrub    puts per second while all members scrub without a break, and with the scrub off, in alternating rounds

The first three also count the puts that fail at the other members meanwhile.
"""

import contextlib
import os
import re
import shutil
import statistics
import subprocess
import sys
import threading
import time

import harness
from harness.store_damage import DAMAGES, metric, put, stop, wait_for_line, wait_until_repaired, wal_of

CONNECTED_SECONDS_MIN = 5  # before that, members refuse membership changes
SCRUB_ROUNDS = int(os.environ.get("ROUNDS", 6))
SCRUB_PUTS = int(os.environ.get("PUTS", 200_000))  # in each round


def benchmark_puts(cluster, total, value_bytes, *flags):
    """Returns the puts per second."""
    done = subprocess.run([harness.SERVER, "benchmark", f"--endpoints={cluster.leader().client_url}", "--conns=4",
                           "--clients=64", "put", f"--total={total}", f"--val-size={value_bytes}", *flags], check=True,
                          capture_output=True, text=True)
    return float(re.search(r"Requests/sec:\s*([\d.]+)", done.stdout)[1])


@contextlib.contextmanager
def puts_at(members):
    """Writes to each of `members` until the block ends, and prints how many puts failed."""
    results, ended = [], threading.Event()

    def try_put(member):
        try:
            return put(member, b"load", os.urandom(100))
        except (OSError, harness.http.client.HTTPException):
            return False

    def write():
        while not ended.wait(0.01):
            results.extend(map(try_put, members))

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    try:
        yield
    finally:
        ended.set()
        writer.join()
    print(f"{results.count(False)} of {len(results)} puts at the others failed")


def heal(cluster):
    member = cluster.followers()[0]
    stop(member)
    DAMAGES["no CURRENT"](member)
    with puts_at(cluster.alive()):
        began = time.monotonic()
        repair = wait_until_repaired(member.launch())
        print(f"ready after {time.monotonic() - began:.1f} s, of which the repair took {repair['took']}")


def lose_a_follower(cluster):
    member = cluster.followers()[0]
    member.kill()
    shutil.rmtree(member.data_dir)
    return member


def wipe(cluster):
    member = lose_a_follower(cluster)
    with puts_at(cluster.alive()):
        began = time.monotonic()
        wait_for_line(member.launch(), harness.READY)
        ready = time.monotonic() - began
        wait_for_line(member, "promoted this member to a voter")
        print(f"has all data after {ready:.1f} s, and votes after {time.monotonic() - began:.1f} s")


def replace(cluster):
    member = lose_a_follower(cluster)
    others = cluster.alive()
    with puts_at(others):
        began = time.monotonic()
        command = subprocess.Popen([harness.CTL, f"--endpoints={others[0].client_url}", "member", "replace", member.name,
                                    member.name, f"--peer-urls={member.peer_url}"], stdout=subprocess.PIPE,
                                   stderr=subprocess.STDOUT, env=harness.clean_environment())
        try:
            output = harness.Output(command.stdout)
            assert output.wait_for("ETCD_INITIAL_CLUSTER=", harness.COMMAND_SECONDS_MAX), output.text()
            added = time.monotonic() - began
            member.flags.append("--initial-cluster-state=existing")
            member.launch()
            assert command.wait(300) == 0, output.text()
        finally:
            command.kill()
        print(f"added after {added:.1f} s, and votes after {time.monotonic() - began:.1f} s")


def log(cluster):
    member = cluster.followers()[0]

    def seconds_to_start():
        began = time.monotonic()
        member.start()
        return time.monotonic() - began

    member.stop()
    sound = seconds_to_start()
    member.stop()
    segments = sorted(wal_of(member).glob("*.wal"))
    megabytes = sum(segment.stat().st_size for segment in segments) / 1e6
    with open(segments[-1], "r+b") as file:
        flipped = os.pread(file.fileno(), 1, 1 << 20)[0] ^ 1
        os.pwrite(file.fileno(), bytes([flipped]), 1 << 20)
    damaged = seconds_to_start()
    assert '"repaired the log"' in member.log.text(), "the start did not need the damaged segment"
    print(f"{megabytes:.0f} MB of log: ready after {damaged:.2f} s with the repair, and {sound:.2f} s on sound files")


def scrub(cluster):
    rates = {"0": [], "1s": []}
    for number in range(2 * SCRUB_ROUNDS):
        interval = ("0", "1s", "1s", "0")[number % 4]  # the store grows, which must not favour one side
        for member in cluster.members:
            member.stop()
            member.environment = {"ETCD_SCRUB_INTERVAL": interval}
        cluster.start()
        cluster.wait_for_equal_hashes(300)  # also outlasts the check of all values that follows a start
        rates[interval].append(benchmark_puts(cluster, SCRUB_PUTS, 256, "--key-space-size=10000", "--key-size=16"))
        read = sum(metric(member, "etcd_server_scrub_read_bytes_total") for member in cluster.members)
        print(f"--scrub-interval={interval}: {rates[interval][-1]:.0f} puts/s, {read / 1e6:.0f} MB scrubbed", flush=True)
    off, on = statistics.median(rates["0"]), statistics.median(rates["1s"])
    print(f"median {off:.0f} puts/s without the scrub, {on:.0f} with it: it costs {100 * (1 - on / off):.1f} %")


MEASUREMENTS = {"heal": heal, "wipe": wipe, "replace": replace, "log": log, "scrub": scrub}


def main(name="heal", megabytes=1000, value_bytes=10_000):
    flags = ["--initial-cluster-state=auto"] if name == "wipe" else []
    with harness.Cluster("--quota-backend-bytes=8000000000", *flags) as cluster:
        total = int(megabytes) * 1_000_000 // int(value_bytes)
        benchmark_puts(cluster, total, value_bytes, "--sequential-keys", f"--key-space-size={total}")
        cluster.wait_for_equal_hashes(300)
        time.sleep(CONNECTED_SECONDS_MIN)
        print(f"{name}, {megabytes} MB:", flush=True)
        MEASUREMENTS[name](cluster)


if __name__ == "__main__":
    if sys.argv[1:] and sys.argv[1] not in MEASUREMENTS:
        sys.exit(__doc__)
    main(*sys.argv[1:])
