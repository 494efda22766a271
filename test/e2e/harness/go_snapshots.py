"""A member of Go etcd, and a history of writes whose hash two servers can compare."""

import json
import os
from pathlib import Path

import harness
from harness import raw_grpc
from harness.maintenance_client import MAINTENANCE, messages

REFERENCE = Path(os.environ["ETCD_REFERENCE"])


def call(member, path, message=b""):
    with raw_grpc.Connection(member.client_url, window=1 << 20) as connection:
        (answer,) = messages(connection.call(path, message))
        return dict(raw_grpc.fields(answer))


def hash_kv(member):
    """(hash, revision), without what names the member."""
    answer = call(member, MAINTENANCE + "HashKV")
    return answer[2], answer.get(4)


def write_history(member):
    """Puts of several sizes, deletions, a lease, an alarm, and a compaction that is done when this returns."""
    with raw_grpc.Connection(member.client_url, window=1 << 20) as connection:
        def put(key, value, lease=0):
            message = raw_grpc.field(1, key.encode()) + raw_grpc.field(2, value)
            connection.call("/etcdserverpb.KV/Put", message + (raw_grpc.field(3, lease) if lease else b""))

        for i in range(3000):
            put(f"key/{i % 700:04}", b"v" * (i % 400))
        for i in range(20):
            put(f"big/{i}", bytes([i]) * 15_000)
        for i in range(50):
            connection.call("/etcdserverpb.KV/DeleteRange", raw_grpc.field(1, f"key/{i * 3:04}".encode()))
        lease = raw_grpc.field(1, 100_000) + raw_grpc.field(2, 4711)
        connection.call("/etcdserverpb.Lease/LeaseGrant", lease)
        put("leased", b"x", 4711)
    # Of the header: a hash tells its revision since 3.6.
    revision = json.loads(member.ctl("get", "none", "-w", "json").stdout)["header"]["revision"]
    member.ctl("compaction", "--physical", str(revision - 500))
    for i in range(30):
        member.ctl("put", f"after/{i}", "compaction")


class Real(harness.Member):
    """A member of real etcd."""

    def command(self):
        return [str(REFERENCE / "etcd")] + super().command()[1:]
