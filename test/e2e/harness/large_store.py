"""Stores that take long to copy, and the members that copy them."""

import re
import subprocess
from pathlib import Path

import harness
from harness import wait_until
from harness.lagging_member import compacted_to

SHORT_LOG = ("--snapshot-count=2000", "--snapshot-catchup-entries=10")
SMALL_CACHES = "--memory-limit-bytes=67108864"  # nearly all rows are in tables, and nearly no block is cached


def fill(member, count, value_bytes, key_bytes=16):
    """Writes `count` different keys."""
    subprocess.run([harness.BIN / "etcd", "benchmark", f"--endpoints={member.client_url}", "--conns=4", "--clients=64", "put",
                    f"--total={count}", "--sequential-keys", f"--key-space-size={count}", f"--key-size={key_bytes}",
                    f"--val-size={value_bytes}"], check=True, capture_output=True, env=harness.clean_environment())


def shorten_log(leader, index):
    """Writes until the leader's log in memory begins after `index`. REQUIRES: SHORT_LOG."""
    def is_short():
        fill(leader, 1000, 1, key_bytes=12)
        return compacted_to(leader) > index
    wait_until(f"a log that begins after {index}", is_short, 120)


def memory_bytes(member, name):
    """A line of its /proc/PID/status, such as VmHWM."""
    return int(re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{member.process.pid}/status").read_text())[1]) << 10
