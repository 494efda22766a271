"""Measures a member's disk usage and the bytes written to the machine's disks."""

import os
from pathlib import Path

SECTOR_BYTES, SECTORS_WRITTEN = 512, 6  # of /sys/block/NAME/stat, whatever the disk's own sectors are


def folder_bytes(path):
    """Disk usage of the files below a directory; files may appear and vanish meanwhile."""
    total = 0
    for folder, _, names in os.walk(path):
        for name in names:
            try:
                total += os.stat(os.path.join(folder, name)).st_blocks * SECTOR_BYTES
            except FileNotFoundError:
                pass
    return total


def store_bytes(member):
    """Disk usage of the store of an end-to-end test's member, without its WAL."""
    files = member.data_dir / "member"
    return folder_bytes(files) - folder_bytes(files / "wal")


def written_bytes():
    """Bytes written to all disks of this machine since boot. The difference of two calls includes other processes' writes. A
    process's own `write_bytes` counts a whole folio, up to megabytes, when ten kilobytes of it are written."""
    os.sync()
    stats = (Path("/sys/block", disk.parent.name, "stat").read_text() for disk in Path("/sys/block").glob("*/device"))
    return sum(int(stat.split()[SECTORS_WRITTEN]) for stat in stats) * SECTOR_BYTES


def device_written_bytes(path):
    """The same for the device that holds `path`."""
    os.sync()
    device = path.stat().st_dev
    figures = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    return int(figures[SECTORS_WRITTEN]) * SECTOR_BYTES
