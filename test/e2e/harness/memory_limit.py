"""A memory limit for a member. By default it is a flag. If CGROUP names a directory of the memory controller (v1 or v2) in
which tests may create groups, the member runs in a group of its own, and the kernel enforces it."""

import os
import tempfile
from pathlib import Path

from harness.stalled_clients import MB

LIMIT = 128 * MB
CODE_BYTES = 12 * MB  # of the limit, for the pages of the program
CGROUP = os.environ.get("CGROUP")


def limit_memory(test, member, limit_bytes=LIMIT):
    """Call it before the cleanup of `member` is added to `test`."""
    if CGROUP is None:
        member.flags.append(f"--memory-limit-bytes={limit_bytes}")
        return
    group = Path(tempfile.mkdtemp(prefix="etcd-e2e-", dir=CGROUP))
    test.addCleanup(group.rmdir)
    setting = "memory.max" if (group / "memory.max").exists() else "memory.limit_in_bytes"
    (group / setting).write_text(str(limit_bytes))
    member.limits = lambda: (group / "cgroup.procs").write_text("0")
