"""Fetches other people's programs and suites. What a registry does not serve is skipped, with its error as the reason."""

import os
import shutil
import subprocess
import unittest

SECONDS_MAX = 1800


def fetch(command, cwd=None, environment=None):
    """Runs a command that only downloads, and returns its output. A compile step must not run here: its errors are failures."""
    words = [str(word) for word in command]
    if not shutil.which(words[0]):
        raise unittest.SkipTest(f"cannot be fetched: {words[0]} is not installed")
    done = subprocess.run(words, cwd=cwd, env={**os.environ, **(environment or {})}, stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=SECONDS_MAX, check=False)
    if done.returncode != 0:
        error = " ".join((done.stderr or done.stdout).split())
        raise unittest.SkipTest(f"cannot be fetched: {' '.join(words[:3])}: {error[-300:]}")
    return done.stdout


def from_conda_forge(prefix, *packages):
    fetch(["micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", *packages])
