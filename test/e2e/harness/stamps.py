"""The times and authors that etcdctl shows."""

import datetime
import json
import time

from harness import preload

SHIFTED_CLOCK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

int clock_gettime(clockid_t clock, struct timespec* now) {
  static int (*real)(clockid_t, struct timespec*);
  if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
  const int result = real(clock, now);
  if (clock == CLOCK_REALTIME) now->tv_sec += atol(getenv("CLOCK_SHIFT_SECONDS"));
  return result;
}
"""


def shifted_clock(folder, seconds):
    """The environment of a program whose clock is wrong."""
    return preload.build(folder / "shifted_clock.so", SHIFTED_CLOCK) | {"CLOCK_SHIFT_SECONDS": str(seconds)}


def moment():
    """A time in RFC 3339 that is after all writes so far, and before all later ones. Stamps count milliseconds."""
    time.sleep(0.002)
    now = datetime.datetime.now(datetime.UTC)
    time.sleep(0.002)
    return now.isoformat(timespec="milliseconds")


def lines_of(done):
    return [json.loads(line) for line in done.stdout.splitlines()]


def history(member, key, *flags):
    return lines_of(member.ctl("history", key, "-w", "json", *flags))


def authors(member, key, *flags):
    return [change.get("author") for change in history(member, key, *flags)]
