"""Finds out what the threads of some processes wait for, by sampling /proc. Unlike strace, this does not slow them down."""

import contextlib
import os
import time
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Wait:
    thread: str
    cause: str  # the kernel function and the kind of file
    began: float
    seconds: float = 0
    schedstat: str = ""  # changes when the thread runs


def cause_of(task):
    """Needs the permission to trace the thread."""
    function = (task / "wchan").read_text()
    call = (task / "syscall").read_text().split()
    with contextlib.suppress(OSError, IndexError):  # The first argument need not be a descriptor.
        file = Path(os.readlink(task / "fd" / str(int(call[1], 16))))
        return f"{function}, {file.suffix or file.name}"
    return function


class DiskWaits:
    """A wait is one uninterruptible sleep of a thread. A system call such as fdatasync can have several."""

    def __init__(self, pids):
        self.tasks = {task: os.open(task / "stat", os.O_RDONLY) for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()}
        self.current, self.waits = {}, []

    def sample(self):
        now = time.monotonic()
        for task, stat in self.tasks.items():
            with contextlib.suppress(ProcessLookupError, FileNotFoundError):  # The thread has ended.
                name, _, rest = os.pread(stat, 64, 0).decode().partition("(")[2].rpartition(") ")
                if not rest.startswith("D"):
                    continue
                schedstat, wait = (task / "schedstat").read_text(), self.current.get(task)
                if wait and wait.schedstat == schedstat:
                    if wait.seconds == 0:  # Most waits end before their second sample, and are not worth the further reads.
                        wait.cause = cause_of(task)
                        self.waits.append(wait)
                    wait.seconds = now - wait.began
                else:
                    self.current[task] = Wait(name, "", now, schedstat=schedstat)

    def close(self):
        for stat in self.tasks.values():
            os.close(stat)
