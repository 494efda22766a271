"""Runs requests.cc, the load of the rows of requests, on a store that it has filled."""

import subprocess
import time
from typing import NamedTuple

import harness

SECONDS = 20.0  # A store commits every 5 s, so a shorter run leaves out much of its work.
SETTLE_SECONDS = 6  # for the commit of the fill


class Work(NamedTuple):
    kind: str
    connections: int
    streams: int
    value_bytes: int = 256


class Result(NamedTuple):
    requests: float
    seconds: float
    p50_ms: float
    p99_ms: float
    compactions: float

    @property
    def rate(self):
        return self.requests / self.seconds


def run(members, work, seconds, user=None, wrapper=()):
    """The connections go to `members` in turn. `user` is for members with TLS and authentication."""
    command = [*wrapper, harness.PROGRAMS / "bench_requests", work.kind, ",".join(member.client_url for member in members),
               work.connections, work.streams, seconds, work.value_bytes]
    if user:
        command += [user, *(flag.partition("=")[2] for flag in members[0].credentials.ctl_flags)]
    return Result(*map(float, subprocess.check_output(list(map(str, command)), text=True).split()))


def fill(member, value_bytes=256, user=None):
    run([member], Work("fill", 1, 4, value_bytes), 0, user)
    time.sleep(SETTLE_SECONDS)
