"""Calls of the Maintenance service over raw_grpc."""

import struct

MAINTENANCE = "/etcdserverpb.Maintenance/"


def messages(data):
    """The gRPC messages in the bytes of a stream."""
    at = 0
    while at < len(data):
        size = struct.unpack(">I", data[at + 1:at + 5])[0]
        yield data[at + 5:at + 5 + size]
        at += 5 + size
