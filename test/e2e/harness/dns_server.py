"""A DNS server for tests, on a UDP port of the loopback: SRV records and addresses from a table, no such name otherwise."""

import ipaddress
import socket
import struct
import threading

A, CNAME, AAAA, SRV, OPT = 1, 5, 28, 33, 41
NO_SUCH_NAME = 3
TRUNCATED = 0x0200
PLAIN_UDP_BYTES = 512


def encode_name(name):
    return b"".join(bytes([len(label)]) + label.encode() for label in name.rstrip(".").split(".")) + b"\0"


class DnsServer:
    """`srv`: name -> [(priority, weight, port, target)]; `hosts`: name -> [address]; `aliases`: domain -> the target of its
    wildcard CNAME, which has no records. All may change while it serves."""

    def __init__(self, srv=None, hosts=None, listen=("127.0.0.1", 0)):
        self.srv = srv or {}
        self.hosts = hosts or {}
        self.aliases = {}
        self.asked = []
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(listen)
        self.address = "%s:%d" % self.socket.getsockname()
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as waker:
            waker.sendto(b"", self.socket.getsockname())
        self.thread.join()
        self.socket.close()

    def serve(self):
        while True:
            query, sender = self.socket.recvfrom(4096)
            if not query:
                return
            if answer := self.answer(query):
                self.socket.sendto(answer, sender)

    def answer(self, query):
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        name, kind = ".".join(labels), struct.unpack(">H", query[at + 1:at + 3])[0]
        self.asked.append((name, kind))
        records = []
        if kind == SRV:
            for priority, weight, port, target in self.srv.get(name, []):
                records.append(struct.pack(">HHH", priority, weight, port) + encode_name(target))
        else:
            for address in map(ipaddress.ip_address, self.hosts.get(name, [])):
                if (kind == A and address.version == 4) or (kind == AAAA and address.version == 6):
                    records.append(address.packed)
        known = name in self.srv or name in self.hosts
        for domain, target in self.aliases.items():
            if not known and name.endswith("." + domain):
                known, kind, records = True, CNAME, [encode_name(target)]
        flags = 0x8580 | (0 if known else NO_SUCH_NAME)
        question, extension = query[12:at + 5], query[at + 5:]
        body = b"".join(b"\xc0\x0c" + struct.pack(">HHIH", kind, 1, 0, len(data)) + data for data in records)
        has_edns = extension.startswith(struct.pack(">BH", 0, OPT))
        if 12 + len(question) + len(body) > (struct.unpack(">H", extension[3:5])[0] if has_edns else PLAIN_UDP_BYTES):
            flags, records, body = flags | TRUNCATED, [], b""
        return query[:2] + struct.pack(">HHHHH", flags, 1, len(records), 0, 0) + question + body
