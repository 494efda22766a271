#!/usr/bin/env python3
"""The verdict of test/soak, on made-up samples."""

import unittest

import harness

growth = harness.load_script(harness.TOP / "test/soak/growth.py")


def sawtooth(at):
    return at % 130 * 1000


def still_growing(**curves):
    samples = [{name: curve(at) for name, curve in curves.items()} for at in range(720)]
    return growth.still_growing(samples, dict.fromkeys(curves, 50))


class Verdict(unittest.TestCase):
    def test_a_slow_leak_fails_even_under_a_large_sawtooth(self):
        self.assertEqual(still_growing(plain=lambda at: at, flat=lambda at: 7, hidden=lambda at: sawtooth(at) + at),
                         ["plain", "hidden"])

    def test_bounded_figures_pass(self):
        self.assertEqual(still_growing(buffer=sawtooth, cache=lambda at: min(at, 350) * 1000,
                                       burst=lambda at: 9000 * (at > 700), shrinking=lambda at: -at), [])


if __name__ == "__main__":
    harness.main()
