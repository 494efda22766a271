"""Durations of the core loop's iterations during a benchmark step; new input waits for the current iteration to end.

Our server has two histograms of them, one of wall time and one of the loop thread's CPU time. An iteration that is long only
in wall time was descheduled by other processes or by the host. Real etcd has no such metric and shows a dash."""

import re
import time
from collections import Counter

LONG_SECONDS = 0.005  # the goal for 999 of 1000 turns
HISTOGRAMS = ("etcd_debugging_core_loop_turn_duration_seconds", "etcd_debugging_core_loop_turn_cpu_seconds")
TITLES = ("turns' p99.9, share above 5 ms", "... as far as they ran")


class LoopTurns:
    """Measures a bench.Server during the `with` blocks, as one step until figures() is called."""

    def __init__(self, server):
        self.server, self.counts, self.seconds = server, [Counter() for _ in HISTOGRAMS], 0
        self.began = self.pid = self.before = None

    def read(self):
        """For each histogram {upper bound: turns up to it}."""
        text = self.server.member.get("/metrics")[2].decode() if self.server.member.runs() else ""
        return [{float(bound): float(count)
                 for bound, count in re.findall(rf'^{name}_bucket{{le="([^"]+)"}} (\S+)$', text, re.MULTILINE)}
                for name in HISTOGRAMS]

    def __enter__(self):
        self.before, self.began = self.read(), time.monotonic()
        self.pid = self.server.pid if self.server.member.runs() else None
        return self

    def __exit__(self, *_):
        self.seconds += time.monotonic() - self.began
        same = self.server.member.runs() and self.pid == self.server.pid  # A restarted member counts from zero.
        for counts, before, now in zip(self.counts, self.before, self.read()):
            counts.update({bound: count - (before[bound] if same else 0) for bound, count in now.items()})

    def figures(self):
        """Returns the current step's figure for each of TITLES, and starts the next step."""
        counts, seconds = self.counts, self.seconds
        self.counts, self.seconds = [Counter() for _ in HISTOGRAMS], 0
        return [figure(turns, seconds) for turns in counts]


def figure(turns, seconds):
    """From turn counts by bucket: the bucket of the p99.9, and the total time of long turns, each counted at its upper
    bound."""
    bounds = sorted(turns)
    total = turns[bounds[-1]] if bounds else 0
    if total == 0:
        return "-"
    slowest = next(bound for bound in bounds if turns[bound] >= 0.999 * total)
    # Each bound is twice the one below.
    long = sum((turns[bound] - turns[below]) * 2 * below for below, bound in zip(bounds, bounds[1:]) if below >= LONG_SECONDS)
    return f"{slowest * 1000:.3g} ms, {100 * min(1, long / seconds):.2g} %"
