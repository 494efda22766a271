"""Small file systems, for tests of full disks."""

import os
import shutil
import subprocess


def small_disk(test, directory, size):
    """Mounts a tmpfs until `test` ends, or skips the test."""
    directory.mkdir(parents=True)
    mount = ["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "tmpfs", directory]
    if os.geteuid() != 0 or subprocess.run(mount, stderr=subprocess.DEVNULL).returncode != 0:
        test.skipTest("may not mount a tmpfs")
    test.addCleanup(subprocess.run, ["umount", "-l", directory])


def loop_disk(test, directory, size_bytes, make):
    """The same with a real file system, which the command `make` creates in a file beside `directory`."""
    image = directory.with_suffix(".image")
    if os.geteuid() != 0 or not shutil.which(make[0]):
        test.skipTest(f"needs root and {make[0]}")
    directory.mkdir(parents=True)
    with open(image, "wb") as file:
        file.truncate(size_bytes)
    subprocess.run([*make, image], check=True, capture_output=True)
    if subprocess.run(["mount", "-o", "loop", image, directory], stderr=subprocess.DEVNULL).returncode != 0:
        test.skipTest("may not mount a loop device")
    test.addCleanup(subprocess.run, ["umount", "-l", directory])  # That also detaches the device.


def add_on_small_disk(test, cluster, size):
    """A learner that is not started yet. Its log is on another disk."""
    joiner = cluster.add(learner=True, ask=cluster.members[0])
    joiner.flags.append(f"--wal-dir={joiner.root / 'wal'}")
    small_disk(test, joiner.data_dir, size)
    return joiner
