"""Helpers for tests whose clients stop reading."""

import base64
import json
import re
import struct

from harness.raw_grpc import HEADERS, WINDOW_UPDATE, frame

MB = 1024 * 1024


def metric(member, name):
    return float(re.search(rf"^{re.escape(name)} (\S+)$", member.get("/metrics")[2].decode(), re.M)[1])


def anonymous_bytes(process):
    """0 once the process has ended."""
    try:
        with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
            found = re.search(r"RssAnon:\s+(\d+)", status.read())
    except (FileNotFoundError, ProcessLookupError):
        return 0
    return 1024 * int(found[1]) if found else 0


def text(data):
    return base64.b64encode(data).decode()


def put_values(member, prefix, count, size):
    """Puts `count` different values of `size` bytes, with keys in their order, and returns them."""
    values = [(b"%07d," % i * (size // 8 + 1))[:size] for i in range(count)]
    for i, value in enumerate(values):
        body = json.dumps({"key": text(prefix + b"%05d" % i), "value": text(value)})
        assert member.get("/v3/kv/put", "POST", body)[0] == 200
    return values


def open_window(connection, stream, size=1 << 29):
    """Stream 0 is the connection's window."""
    connection.send(frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", size)))


def wait_for_headers(connection, count=1):
    while count > 0:
        count -= connection.read_frame()[0] == HEADERS


def grpc_messages(data):
    messages, at = [], 0
    while at < len(data):
        end = at + 5 + int.from_bytes(data[at + 1:at + 5], "big")
        assert end <= len(data), "the last message is incomplete"
        messages.append(data[at + 5:end])
        at = end
    return messages
