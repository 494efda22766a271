"""Small file systems, for tests of full disks."""

import os
import subprocess


def small_disk(test, directory, size):
    """Mounts a tmpfs until `test` ends, or skips the test."""
    directory.mkdir(parents=True)
    mount = ["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "tmpfs", directory]
    if os.geteuid() != 0 or subprocess.run(mount, stderr=subprocess.DEVNULL).returncode != 0:
        test.skipTest("may not mount a tmpfs")
    test.addCleanup(subprocess.run, ["umount", "-l", directory])


def add_on_small_disk(test, cluster, size):
    """A learner that is not started yet. Its log is on another disk."""
    joiner = cluster.add(learner=True, ask=cluster.members[0])
    joiner.flags.append(f"--wal-dir={joiner.root / 'wal'}")
    small_disk(test, joiner.data_dir, size)
    return joiner
