"""A trace collector on 127.0.0.1 for tests: a minimal OTLP over gRPC server that keeps every span and can simulate failures.

    with Collector() as collector: ... collector.address, collector.wait_for("put"), collector.mode = "reject"
"""

import base64
import gzip
import socket
import struct
import threading

import harness
from harness.raw_grpc import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    PING,
    PREFACE,
    SETTINGS,
    WINDOW_UPDATE,
    fields,
    frame,
    grpc,
    literal,
)

WINDOW = 1 << 24
# mode: the grpc-status of every response; "silent": no response
GRPC_STATUS = {"accept": b"0", "unavailable": b"14", "reject": b"3", "throttle": b"8"}
# A google.rpc.Status with a RetryInfo of one second.
RETRY_INFO = b"\x1a\x30\x0a\x28type.googleapis.com/google.rpc.RetryInfo\x12\x04\x0a\x02\x08\x01"
KINDS = {1: "internal", 2: "server", 3: "client"}


def value_of(message):
    """An AnyValue: string, bool or integer."""
    for number, value in fields(message):
        if number == 1:
            return value.decode()
        if number == 2:
            return bool(value)
        return value - (1 << 64) if value >> 63 else value
    return None


def attributes_of(messages):
    return {pair[1].decode(): value_of(pair.get(2, b"")) for pair in map(dict, map(fields, messages))}


def all_of(message, field_number):
    return [value for number, value in fields(message) if number == field_number]


class Span:
    """The span as received, with the resource attributes of its batch."""

    def __init__(self, message, scope, resource):
        one = dict(fields(message))
        status = dict(fields(one.get(15, b"")))
        self.scope, self.resource = scope, resource
        self.trace_id, self.span_id, self.parent_id = (one.get(n, b"").hex() for n in (1, 2, 4))
        self.state, self.flags = one.get(3, b"").decode(), one.get(16, 0)
        self.name, self.kind = one[5].decode(), KINDS.get(one.get(6))
        self.start, self.end = one[7], one[8]
        self.attributes = attributes_of(all_of(message, 9))
        self.events = [(dict(fields(event))[2].decode(), attributes_of(all_of(event, 3))) for event in all_of(message, 11)]
        self.status, self.status_text = status.get(3, 0), status.get(2, b"").decode()


def spans_of(request):
    for origin in all_of(request, 1):
        resource = attributes_of(all_of(dict(fields(origin)).get(1, b""), 1))
        for group in all_of(origin, 2):
            scope = dict(fields(dict(fields(group)).get(1, b""))).get(1, b"").decode()
            for message in all_of(group, 2):
                yield Span(message, scope, resource)


class Collector:
    def __init__(self, port=None, tls=None):
        """`tls`: a server's ssl.SSLContext."""
        self.tls, self.compressed = tls, 0
        self.mode = "accept"
        self.spans, self.requests = [], 0
        self.changed = threading.Condition()
        self.listener = socket.create_server(("127.0.0.1", port or harness.free_port()))
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        self.connections = []
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            self.connections.append(connection)
            threading.Thread(target=self.serve, args=(connection,), daemon=True).start()

    def serve(self, connection):
        try:
            if self.tls:
                connection = self.tls.wrap_socket(connection, server_side=True)
                self.connections.append(connection)
            with connection, connection.makefile("rb") as stream:
                self.handle_frames(connection, stream)
        except OSError:
            pass

    def handle_frames(self, connection, stream):
        if stream.read(len(PREFACE)) != PREFACE:
            return
        connection.sendall(frame(SETTINGS, 0, 0, struct.pack(">HI", 4, WINDOW)) +
                           frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW)))
        bodies = {}
        while len(head := stream.read(9)) == 9:
            size, kind, flags, number = int.from_bytes(head[:3], "big"), head[3], head[4], int.from_bytes(head[5:], "big")
            payload = stream.read(size)
            if kind in (SETTINGS, PING) and not flags & ACK:
                connection.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            if kind != DATA:
                continue
            bodies[number] = bodies.get(number, b"") + payload
            if payload:
                connection.sendall(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", len(payload))))
            if flags & END_STREAM:
                body = bodies.pop(number)
                self.compressed += body[0]
                self.answer(connection, number, gzip.decompress(body[5:]) if body[0] else body[5:])

    def answer(self, connection, number, request):
        with self.changed:
            self.requests += 1
            mode = self.mode
            if mode == "accept":
                self.spans += spans_of(request)
            self.changed.notify_all()
        if mode == "silent":
            return
        begin = b"\x88" + literal(b"content-type", b"application/grpc")
        end = literal(b"grpc-status", GRPC_STATUS[mode])
        if mode == "throttle":
            end += literal(b"grpc-status-details-bin", base64.b64encode(RETRY_INFO).rstrip(b"="))
        connection.sendall(frame(HEADERS, END_HEADERS, number, begin) + frame(DATA, 0, number, grpc(b"")) +
                           frame(HEADERS, END_HEADERS | END_STREAM, number, end))

    def wait_for(self, *names, seconds=30):
        """Waits for a span of each name; returns all spans so far."""
        with self.changed:
            if not self.changed.wait_for(lambda: {span.name for span in self.spans} >= set(names), seconds * harness.PATIENCE):
                raise AssertionError(f"no span of {names}, only {[span.name for span in self.spans]}")
            return list(self.spans)

    def wait_for_requests(self, count, seconds=30):
        with self.changed:
            if not self.changed.wait_for(lambda: self.requests >= count, seconds * harness.PATIENCE):
                raise AssertionError(f"{self.requests} requests, not {count}")

    def close(self):
        self.listener.close()
        for connection in self.connections:
            try:
                connection.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
