#!/usr/bin/env python3
r"""Opens watchers of one range on one connection, says `ready` when all are made, then lets the kernel drop what comes.

usage: watch_reader.py URL STREAMS WATCHERS_PER_STREAM KEY RANGE_END START_REVISION [prev]

KEY and RANGE_END may have escapes as \0.
"""

import socket
import struct
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
from harness.raw_grpc import DATA, END_HEADERS, HEADERS, WINDOW_UPDATE, Connection, call_headers, frame, grpc  # noqa: E402
from harness.watch_client import WATCH, create  # noqa: E402

WINDOW, WINDOW_GIVEN = 2 ** 31 - 1, 2 ** 26


def unescaped(text):
    return text.encode().decode("unicode_escape").encode("latin-1")


def main():
    url, streams, each, key, end, start, *previous = sys.argv[1:]
    connection = Connection(url, window=WINDOW)
    request = grpc(create(unescaped(key), unescaped(end), revision=int(start), prev=bool(previous)))
    for stream in range(1, 2 * int(streams), 2):
        connection.send(frame(HEADERS, END_HEADERS, stream, call_headers(WATCH)), frame(DATA, 0, stream, request * int(each)))
    made = 0
    while made < int(streams) * int(each):
        kind, _, _, payload = connection.read_frame()
        while kind == DATA and payload:
            payload = payload[5 + int.from_bytes(payload[1:5], "big"):]
            made += 1
    print("ready", flush=True)
    room = bytearray(1 << 20)
    taken = 0
    # Not copied: server and reader have a CPU each, and a busy reader would be what is measured.
    while got := connection.socket.recv_into(room, 0, socket.MSG_TRUNC):
        taken += got
        if taken >= WINDOW_GIVEN:
            # What was taken has the heads of frames, too, which the window does not count.
            taken -= WINDOW_GIVEN
            connection.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_GIVEN * 99 // 100)))


if __name__ == "__main__":
    main()
