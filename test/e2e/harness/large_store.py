"""Stores that take long to copy, and the members that copy them."""

import re
import subprocess
import tempfile
from pathlib import Path

import harness
from harness import wait_until
from harness.faulty_disk import FaultyDisk
from harness.lagging_member import compacted_to
from harness.raw_grpc import Connection
from harness.watch_client import TXN, txn_of
from harness.zones import Relay

SHORT_LOG = ("--snapshot-count=2000", "--snapshot-catchup-entries=10")
SMALL_CACHES = "--memory-limit-bytes=67108864"  # nearly all rows are in tables, and nearly no block is cached


def fill(member, count, value_bytes, key_bytes=16):
    """Writes `count` different keys."""
    subprocess.run([harness.BIN / "etcd", "benchmark", f"--endpoints={member.client_url}", "--conns=4", "--clients=64", "put",
                    f"--total={count}", "--sequential-keys", f"--key-space-size={count}", f"--key-size={key_bytes}",
                    f"--val-size={value_bytes}"], check=True, capture_output=True, env=harness.clean_environment())


def put_keys(member, count, key_bytes=64):
    """Writes `count` small keys with few requests. Each transaction fits into one HTTP/2 frame."""
    step = max(10_000 // (key_bytes + 36), 1)
    with Connection(member.client_url, window=1 << 30, seconds=120) as client:
        for start in range(0, count, step):
            assert client.call(TXN, txn_of([(b"%0*d" % (key_bytes, i), b"v" * 32) for i in range(start, start + step)]))


def overwrite(members, writers, value_bytes, count, check_members, seconds):
    """Puts to 20 keys, and returns the benchmark's report. `check_members` raises if one was killed, because the benchmark
    would wait for it forever."""
    def has_ended():
        check_members()
        return load.poll() is not None

    command = [harness.BIN / "benchmark", "--endpoints=" + ",".join(member.client_url for member in members), "put",
               f"--conns={writers}", f"--clients={writers}", f"--total={count}", "--key-space-size=20",
               f"--val-size={value_bytes}"]
    with tempfile.TemporaryFile("w+") as output, subprocess.Popen(command, stdout=output, stderr=subprocess.DEVNULL) as load:
        try:
            wait_until("the load has ended", has_ended, seconds)
        finally:
            load.kill()
        output.seek(0)
        return output.read()


def shorten_log(leader, index):
    """Writes until the leader's log in memory begins after `index`. REQUIRES: SHORT_LOG."""
    def is_short():
        fill(leader, 1000, 1, key_bytes=12)
        return compacted_to(leader) > index
    wait_until(f"a log that begins after {index}", is_short, 120)


def add_behind_proxy(cluster, leader):
    """A learner that is not started yet, its faulty disk, and the relay before its peer port, which the caller closes."""
    joiner = cluster.add(learner=True, ask=leader)
    disk = FaultyDisk(joiner.root)
    joiner.environment = disk.environment
    proxy = Relay(0)
    proxy.put_before(joiner)
    return joiner, disk, proxy


def have_same_data(*members):
    """Also for learners, which compute no hash."""
    everything = ("get", "", "--prefix", "--consistency=s", "--command-timeout=60s")
    return len({member.ctl(*everything).stdout for member in members}) == 1


def memory_bytes(member, name):
    """A line of its /proc/PID/status, such as VmHWM."""
    return int(re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{member.process.pid}/status").read_text())[1]) << 10
