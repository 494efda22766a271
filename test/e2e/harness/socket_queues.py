"""The bytes that the kernel holds in IPv4 TCP sockets. See proc_net(5) for the format."""

import re
from pathlib import Path
from typing import NamedTuple

SOCKETS = Path("/proc/net/tcp")
# The local port, the remote address, the state, and queues that are not both empty.
ROW = re.compile(r":(\w{4}) \w{8}:\w{4} \w\w (?!0{8}:0{8})(\w{8}):(\w{8})")


class Queues(NamedTuple):
    local_port: int
    unsent_bytes: int
    unread_bytes: int


def socket_queues() -> list[Queues]:
    """Of the sockets that hold any bytes. Empty if the kernel does not list its sockets."""
    rows = ROW.findall(SOCKETS.read_text()) if SOCKETS.exists() else []
    return [Queues(*(int(number, 16) for number in row)) for row in rows]
