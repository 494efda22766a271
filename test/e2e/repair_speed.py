#!/usr/bin/env python3
"""Measures how long a member needs to repair its store, and counts the requests that fail at the others meanwhile. Not a test.

usage: test/e2e/repair_speed.py [MEGABYTES [VALUE_BYTES]]      1000 and 10000 by default
"""

import os
import subprocess
import sys
import threading
import time

import harness
from store_damage import DAMAGES, put, stop, wait_until_repaired


def main(megabytes=1000, value_bytes=10_000):
    with harness.Cluster("--quota-backend-bytes=8000000000") as cluster:
        total = megabytes * 1_000_000 // value_bytes
        subprocess.run([harness.SERVER, "benchmark", f"--endpoints={cluster.leader().client_url}", "--conns=4", "--clients=64",
                        "put", "--sequential-keys", f"--key-space-size={total}", f"--total={total}",
                        f"--val-size={value_bytes}"], check=True, capture_output=True)
        member = cluster.followers()[0]
        stop(member)
        DAMAGES["no CURRENT"](member)
        others, results, ended = cluster.alive(), [], threading.Event()

        def write():
            while not ended.wait(0.01):
                results.extend(put(other, b"load", os.urandom(100)) for other in others)

        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        began = time.monotonic()
        member.launch()
        repair = wait_until_repaired(member)
        took = time.monotonic() - began
        ended.set()
        writer.join()
        print(f"{megabytes} MB: ready after {took:.1f} s, of which the repair took {repair['took']}; "
              f"{results.count(False)} of {len(results)} puts at the others failed")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
