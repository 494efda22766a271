"""Unusual but legal protobuf encodings of requests, and the entries that a member logs for them."""

from pathlib import Path

from harness import raw_grpc
from harness.raw_grpc import field, fields, varint

KV, LEASE = "/etcdserverpb.KV/", "/etcdserverpb.Lease/"
ENTRY_RECORD, ENTRY_HEADER = 2, 100


def padded(number, size):
    """A varint of at least `size` bytes."""
    out = bytearray(varint(number))
    while len(out) < size:
        out[-1] |= 0x80
        out.append(0)
    return bytes(out)


def encode_randomly(rng, items, prefix_bytes_max=10):
    """A random encoding of [(number, value)]. A value is an integer, bytes, or such a list."""
    def one(number, value):
        size = rng.choice((1, 1, 2, prefix_bytes_max))
        if isinstance(value, int):
            return padded(number << 3, size) + padded(value, rng.choice((1, 3, 10)))
        payload = value if isinstance(value, bytes) else encode_randomly(rng, value, prefix_bytes_max)
        return padded(number << 3 | 2, size) + padded(len(payload), size) + payload

    by_number = {}
    for number, value in items:
        is_repeated = not isinstance(value, list) and rng.random() < 0.3
        overwritten = one(number, 9 if isinstance(value, int) else b"z") if is_repeated else b""
        by_number[number] = by_number.get(number, b"") + overwritten + one(number, value)
    parts = list(by_number.values())
    if rng.random() < 0.4:
        parts.append(padded(900 << 3, 3) + padded(5, 2) + field(77, b"unknown"))
    rng.shuffle(parts)
    return b"".join(parts)


def random_request(rng):
    """(path, message) of a valid write."""
    keys = [bytes([letter]) for letter in b"abcdefgh"]
    rng.shuffle(keys)

    def put():
        return [(1, keys.pop()), (2, rng.choice((b"", b"v"))), (3, 0), (4, rng.choice((0, 1, 7)))]

    def delete():
        return [(1, keys.pop()), (2, b""), (3, rng.choice((0, 2)))]

    def txn(depth):
        compare = [(1, rng.randrange(4)), (2, 0), (3, b"a"), (4, rng.randrange(2)), (64, rng.choice((b"", b"c")))]
        last = [(4, txn(depth - 1))] if depth else [(1, [(1, b"a"), (2, b""), (3, 0)])]
        return [(1, compare), (2, [(2, put())]), (2, last), (3, [(3, delete())])]

    kind = rng.randrange(5)
    if kind == 0:
        return LEASE + "LeaseGrant", encode_randomly(rng, [(1, 600), (2, rng.randrange(1, 1 << 62))], prefix_bytes_max=5)
    path, items = {1: ("Put", put), 2: ("DeleteRange", delete)}.get(kind, ("Txn", lambda: txn(rng.randrange(3))))
    return KV + path, encode_randomly(rng, items())


def send_all(member, requests):
    with raw_grpc.Connection(member.client_url, window=1 << 24) as connection:
        for path, message in requests:
            assert connection.call(path, message), f"{path} {message.hex()} failed"


def logged_requests(member):
    """(field of InternalRaftRequest, bytes) of each client request in the member's WAL."""
    found = []
    for path in sorted(Path(member.data_dir, "member", "wal").glob("*.wal")):
        with open(path, "rb") as file:
            while frame := int.from_bytes(file.read(8), "little"):
                record = dict(fields(file.read(frame & (1 << 56) - 1)))
                file.read(frame >> 56 & 7)
                entry = dict(fields(record.get(3, b""))) if record.get(1) == ENTRY_RECORD else {}
                if not entry.get(1):  # a normal entry
                    found += [(number, body) for number, body in fields(entry.get(4, b"")) if 2 < number < ENTRY_HEADER]
    return found
