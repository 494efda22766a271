"""A gRPC client that obeys the server's flow control, and sends a frame of each request in turn, as grpc-go does."""

import contextlib
import socket
import struct
import time
import unittest

from harness.raw_grpc import (ACK, DATA, END_HEADERS, END_STREAM, HEADERS, INITIAL_WINDOW_SIZE, PING, RST_STREAM, SETTINGS,
                              WINDOW_UPDATE, Connection, frame)

FRAME_BYTES_MAX = 16384
# A member may close a connection that has been silent for 5 s, and a client reacts within two rounds.
ROUND_SECONDS_MAX = 2


def send_some(connection, outbox):
    with contextlib.suppress(BlockingIOError):
        del outbox[:connection.send(outbox[:1 << 17])]


def complete_together(clients, seconds=600):
    """Calls step() of each client in rounds, until all have returned True. Skips the test if a connection was closed after this
    process had been held up for so long that its clients really had stalled."""
    times = [time.monotonic()]
    try:
        while clients := [client for client in clients if not client.step()]:
            time.sleep(0.002)
            times.append(time.monotonic())
            assert times[-1] < times[0] + seconds, f"{len(clients)} clients are not done"
    except ConnectionError as error:
        times.append(time.monotonic())
        longest = max(after - before for before, after in zip(times, times[1:]))
        if longest > ROUND_SECONDS_MAX:
            raise unittest.SkipTest(f"the clients did not run for {longest:.0f} s") from error
        raise


class Post:
    """One request over HTTP/1.1, for complete_together()."""

    def __init__(self, url, path, body):
        host, port = url.split("//")[1].rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)))
        self.socket.setblocking(False)
        self.outbox = bytearray(f"POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
        self.response = b""

    def close(self):
        self.socket.close()

    def step(self):
        send_some(self.socket, self.outbox)
        with contextlib.suppress(BlockingIOError):
            if not (piece := self.socket.recv(4096)):
                raise ConnectionError("the server closed the connection")
            self.response += piece
        return b"\r\n" in self.response


class Uploader(Connection):
    def __init__(self, url, seconds=120, wrap=None):
        super().__init__(url, 1 << 30, seconds, wrap)
        self.first_window, self.windows = 65535, {0: 65535}
        self.unsent, self.unended, self.responses, self.open_streams = {}, set(), {}, set()
        self.outbox = bytearray()
        self.ping()

    def send(self, *frames):
        if self.socket.getblocking():
            super().send(*frames)
        else:
            self.outbox += b"".join(frames)

    def begin(self, headers, body, ends=True):
        """Opens a stream, whose body send_allowed() sends."""
        stream = self.next_stream
        self.next_stream += 2
        self.send(frame(HEADERS, END_HEADERS, stream, headers))
        self.windows[stream], self.unsent[stream], self.responses[stream] = self.first_window, memoryview(body), b""
        self.open_streams.add(stream)
        if not ends:
            self.unended.add(stream)
        return stream

    def send_allowed(self):
        while ready := [stream for stream in self.unsent if min(self.windows[0], self.windows[stream]) > 0]:
            for stream in ready:
                size = min(FRAME_BYTES_MAX, self.windows[0], self.windows[stream], len(self.unsent[stream]))
                if size == 0:
                    break
                piece, self.unsent[stream] = self.unsent[stream][:size], self.unsent[stream][size:]
                self.windows[0] -= size
                self.windows[stream] -= size
                is_last = not self.unsent[stream]
                self.send(frame(DATA, END_STREAM if is_last and stream not in self.unended else 0, stream, bytes(piece)))
                if is_last:
                    del self.unsent[stream]

    def receive(self):
        """Handles one frame and returns its kind."""
        got = self.read_frame()
        if got is None:
            raise ConnectionError("the server closed the connection")
        kind, flags, stream, payload = got
        if kind == SETTINGS and not flags & ACK:
            window = dict(struct.iter_unpack(">HI", payload)).get(INITIAL_WINDOW_SIZE, self.first_window)
            for one in self.open_streams:
                self.windows[one] += window - self.first_window
            self.first_window = window
            self.send(frame(SETTINGS, ACK, 0))
        elif kind == WINDOW_UPDATE:
            self.windows[stream] += int.from_bytes(payload, "big")
        elif kind == DATA:
            self.responses[stream] += payload
        if kind == RST_STREAM or kind in (HEADERS, DATA) and flags & END_STREAM:
            self.open_streams.discard(stream)
            self.unsent.pop(stream, None)
        return kind

    def ping(self):
        """Handles all frames up to the acknowledgement."""
        self.send(frame(PING, 0, 0, bytes(8)))
        while self.receive() != PING:
            pass

    def send_all(self):
        self.send_allowed()
        while self.unsent:
            self.receive()
            self.send_allowed()

    def complete(self):
        """Finishes all calls, and returns how many of them failed."""
        self.send_all()
        while self.open_streams:
            self.receive()
        return self.failures()

    def failures(self):
        return list(self.responses.values()).count(b"")

    def step(self):
        """Does what is possible without waiting, and returns whether all calls have ended. The socket stays non-blocking."""
        self.socket.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while True:
                self.receive()
        self.send_allowed()
        send_some(self.socket, self.outbox)
        return not self.open_streams
