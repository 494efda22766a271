"""The bytes that the kernel holds in IPv4 TCP sockets. See proc_net(5) for the format."""

from pathlib import Path
from typing import NamedTuple

SOCKETS = Path("/proc/net/tcp")


class Queues(NamedTuple):
    local_port: int
    unsent_bytes: int
    unread_bytes: int


def socket_queues() -> list[Queues]:
    """Empty if the kernel does not list its sockets."""
    found = []
    for line in SOCKETS.read_text().splitlines()[1:] if SOCKETS.exists() else []:
        _, local_address, _, _, queues, _ = line.split(maxsplit=5)
        unsent, unread = queues.split(":")
        found.append(Queues(int(local_address.partition(":")[2], 16), int(unsent, 16), int(unread, 16)))
    return found
