"""Libraries that replace functions of the C library in a program under test."""

import functools
import os
import subprocess
import unittest
from pathlib import Path

import harness


@functools.cache
def compile_once(library: Path, source: str) -> None:
    subprocess.run([os.environ.get("CC", "cc"), "-O2", "-shared", "-fPIC", "-o", library, "-xc", "-", "-ldl"], input=source,
                   text=True, check=True)


def build(library: Path, source: str) -> dict[str, str]:
    """Compiles the C text to `library`, and returns the environment that loads it. Skips if nothing can."""
    if harness.is_ours() and harness.is_static():
        raise unittest.SkipTest("the static program loads no preloaded library")
    compile_once(library, source)
    # AddressSanitizer refuses a library that is loaded before its own.
    return {"LD_PRELOAD": str(library), "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
