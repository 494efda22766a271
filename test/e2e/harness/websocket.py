"""A WebSocket client (RFC 6455) that shows each frame."""

import base64
import json
import os
import struct


class WebSocket:
    def __init__(self, connection, path, headers=(), key=None):
        """Takes over a connected socket. `headers` are lines, and replace the usual ones of the same name."""
        self.socket = connection
        fields = {"Host": "x", "Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
                  "Sec-WebSocket-Key": key or base64.b64encode(os.urandom(16)).decode(),
                  **dict(line.split(": ", 1) for line in headers)}
        lines = [f"GET {path} HTTP/1.1", *(f"{name}: {value}" for name, value in fields.items()), "", ""]
        self.socket.sendall("\r\n".join(lines).encode())
        self.data = b""
        while b"\r\n\r\n" not in self.data:
            self.data += self.socket.recv(4096) or self.fail()
        self.head, self.data = self.data.split(b"\r\n\r\n", 1)

    def fail(self):
        raise AssertionError("closed")

    def send(self, payload, opcode=1, fin=True, mask=b"abcd"):
        payload = payload.encode() if isinstance(payload, str) else payload
        head = bytes([(0x80 if fin else 0) | opcode])
        marked = 0x80 if mask else 0
        if len(payload) < 126:
            head += bytes([marked | len(payload)])
        elif len(payload) < 65536:
            head += bytes([marked | 126]) + struct.pack(">H", len(payload))
        else:
            head += bytes([marked | 127]) + struct.pack(">Q", len(payload))
        masked = bytes(byte ^ mask[i % 4] for i, byte in enumerate(payload)) if mask else payload
        self.socket.sendall(head + mask + masked)

    def take(self, size):
        while len(self.data) < size:
            self.data += self.socket.recv(65536) or self.fail()
        taken, self.data = self.data[:size], self.data[size:]
        return taken

    def receive_frame(self):
        """The first byte of the next frame, which has the FIN bit and the opcode, and its payload."""
        first, second = self.take(2)
        size = second & 127
        if size == 126:
            size = struct.unpack(">H", self.take(2))[0]
        elif size == 127:
            size = struct.unpack(">Q", self.take(8))[0]
        return first, self.take(size)

    def receive(self):
        """Opcode and payload of the next frame, which must be a whole message."""
        first, payload = self.receive_frame()
        assert first & 0x80, "a fragment"
        return first & 15, payload

    def json(self):
        opcode, payload = self.receive()
        assert opcode == 1, (opcode, payload)
        return json.loads(payload)

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
