"""Appends entries to the WAL of a stopped member, in the forms that etcd 3.5 and older wrote."""

import struct

ENTRY, STATE = 2, 3
FIELDS = {"value": 4, "dir": 5, "prev_value": 6, "prev_index": 7, "prev_exist": 8, "expiration": 9, "recursive": 12, "time": 15}


def varint(number):
    return bytes([number & 127 | 128]) + varint(number >> 7) if number > 127 else bytes([number])


def encode(fields):
    """A protobuf message from {field number: int, str or bytes}."""
    out = b""
    for number, value in fields.items():
        value = value.encode() if isinstance(value, str) else value
        out += varint(number << 3 | 2) + varint(len(value)) + value if isinstance(value, bytes) else \
            varint(number << 3) + varint(int(value))
    return out


def decode(data):
    def take_varint():
        nonlocal data
        size = next(i for i, byte in enumerate(data) if byte < 128) + 1
        number, data = sum((byte & 127) << 7 * i for i, byte in enumerate(data[:size])), data[size:]
        return number

    fields = {}
    while data:
        tag, value = take_varint(), take_varint()
        if tag & 7 == 2:
            value, data = data[:value], data[value:]
        fields[tag >> 3] = value
    return fields


def crc32c(data, crc):
    crc ^= 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


def request(method, path="", **fields):
    return encode({1: 7, 2: method, 3: path, **{FIELDS[name]: value for name, value in fields.items()}})


def append(data_dir, *entries):
    """Appends `entries` after the last one and commits them."""
    with open(max((data_dir / "member/wal").glob("*.wal")), "r+b") as wal:
        last = {}
        while head := struct.unpack("<Q", wal.read(8))[0]:
            size = head & (1 << 56) - 1
            record = decode(wal.read(size + -size % 8)[:size])
            crc, last[record[1]] = record.get(2, 0), record.get(3)
        wal.seek(-8, 1)
        entry, state = decode(last[ENTRY]), decode(last[STATE])
        records = [(ENTRY, encode({1: 0, 2: entry[2], 3: entry[3] + 1 + i, 4: data})) for i, data in enumerate(entries)]
        for kind, data in records + [(STATE, encode({**state, 3: entry[3] + len(entries)}))]:
            crc = crc32c(data, crc)
            record = encode({1: kind, 2: crc, 3: data})
            padding = -len(record) % 8
            wal.write(struct.pack("<Q", len(record) | ((0x80 | padding) << 56 if padding else 0)) + record + bytes(padding))
