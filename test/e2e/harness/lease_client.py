"""A LeaseKeepAlive stream by hand."""

import struct

from harness.raw_grpc import (
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    RST_STREAM,
    WINDOW_UPDATE,
    Connection,
    call_headers,
    field,
    frame,
    grpc,
)
from harness.watch_client import fields

KEEP_ALIVE = "/etcdserverpb.Lease/LeaseKeepAlive"


def number(value):
    return value & (1 << 64) - 1


class KeepAlive:
    """A LeaseKeepAlive stream on a connection of its own."""

    def __init__(self, url, metadata=()):
        self.connection = Connection(url, window=1 << 20)
        self.connection.send(frame(HEADERS, END_HEADERS, 1, call_headers(KEEP_ALIVE, metadata)))
        self.data = b""

    def send(self, *ids, end=False):
        body = b"".join(grpc(field(1, number(one))) for one in ids)
        self.connection.send(frame(DATA, END_STREAM if end else 0, 1, body))

    def read(self):
        """(id, ttl, revision) of the next answer; None at the end of the stream."""
        while len(self.data) < 5 or len(self.data) < 5 + struct.unpack(">I", self.data[1:5])[0]:
            got = self.connection.read_frame()
            if got is None or got[0] == RST_STREAM or got[2] == 1 and got[0] == HEADERS and got[1] & END_STREAM:
                return None
            if got[0] == DATA:
                self.data += got[3]
                self.connection.send(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", len(got[3]))))
        size = struct.unpack(">I", self.data[1:5])[0]
        message, self.data = fields(self.data[5:5 + size]), self.data[5 + size:]
        return message.get(2, [0])[0], message.get(3, [0])[0], fields(message[1][0]).get(3, [0])[0]

    def close(self):
        self.connection.close()
