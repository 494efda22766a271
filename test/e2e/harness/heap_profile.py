"""Checks that a program samples its allocations."""

import unittest

import harness

# One in 512 KiB is sampled, so ten such values all go unsampled less than once in 10^8 runs.
VALUES, VALUE_BYTES = 10, 1_000_000


def check_heap_profile(test: unittest.TestCase, url: str, ctl) -> None:
    """`ctl` runs etcdctl against the program that listens at `url`."""
    def page():
        return harness.http_request(url, "/debug/pprof/heap")[2]
    test.assertRegex(page(), rb"^heap profile: \d+")
    if harness.SANITIZED:  # The sanitizers bring their own operator new.
        return
    for _ in range(VALUES):
        ctl("put", "large", stdin="v" * VALUE_BYTES)
    test.assertRegex(page(), rb"(?m)^\d+: \d+ \[\d+: \d{7,}\] @( 0x[0-9a-f]+){2,}$")
