"""A gRPC client that obeys the server's flow control, and sends a frame of each request in turn, as grpc-go does."""

import struct

from harness.raw_grpc import (ACK, DATA, END_HEADERS, END_STREAM, HEADERS, INITIAL_WINDOW_SIZE, PING, RST_STREAM, SETTINGS,
                              WINDOW_UPDATE, Connection, frame)

FRAME_BYTES_MAX = 16384


class Uploader(Connection):
    def __init__(self, url):
        super().__init__(url, window=1 << 30, seconds=120)
        self.first_window, self.windows = 65535, {0: 65535}
        self.unsent, self.unended, self.responses, self.open_streams = {}, set(), {}, set()
        self.ping()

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
        return list(self.responses.values()).count(b"")
