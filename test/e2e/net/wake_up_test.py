#!/usr/bin/env python3
"""A member notices input and room on a connection however the bytes are cut, although nothing else arrives afterwards."""

import socket
import ssl
import tempfile
import unittest

import harness
from harness import certificates
from harness.raw_grpc import DATA, END_STREAM, HEADERS, Connection, field, frame
from harness.socket_queues import SOCKETS, socket_queues
from harness.tls_client import LOCAL, REQUEST_SECONDS_MAX, TlsMember, context_for

RANGE, PUT = "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put"
REQUEST = b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n"
RECORD_HEADER_BYTES = 5
UNKNOWN_FRAME = 0xF0  # a type that HTTP/2 receivers ignore


class ManualTls:
    """A TLS client whose caller decides which encrypted bytes leave together. The last handshake message waits for send()."""

    def __init__(self, connection, protocol):
        context = context_for(None)
        context.set_alpn_protocols([protocol])
        self.connection, self.input, self.output = connection, ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.input, self.output)
        while True:
            try:
                self.tls.do_handshake()
                return
            except ssl.SSLWantReadError:
                self.send()
                self.input.write(connection.recv(1 << 16))

    def sendall(self, data):
        """Encrypts it, in records of its own, and sends nothing."""
        self.tls.write(data)

    def add_close_notify(self):
        try:
            self.tls.unwrap()
        except ssl.SSLWantReadError:
            pass

    def send(self, *cuts):
        """Sends all that is encrypted, and waits at each of these offsets until the member has read that piece."""
        data = self.output.read()
        for begin, end in zip((0, *cuts), (*cuts, None)):
            self.connection.sendall(data[begin:end])
            if end is not None:
                harness.wait_until("a read by the member", lambda: not any(row.unread_bytes for row in self.member_queues()))

    def member_queues(self):
        return [row for row in socket_queues() if row.local_port == self.connection.getpeername()[1]]

    def wait_until_full(self):
        """Until the member's socket holds unsent bytes, and has taken no more since the last look."""
        looks = [0]

        def is_full():
            looks.append(sum(row.unsent_bytes for row in self.member_queues()))
            return looks[-1] == looks[-2] > 0
        harness.wait_until("a full socket", is_full)

    def recv(self, size):
        while True:
            try:
                return self.tls.read(size)
            except ssl.SSLWantReadError:
                if not (data := self.connection.recv(1 << 16)):
                    return b""
                self.input.write(data)

    def close(self):
        self.connection.close()


@unittest.skipUnless(SOCKETS.exists(), "the kernel does not list its sockets")
class WithoutThreads(unittest.TestCase):
    NET_THREADS = 0

    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="etcd-e2e-")
        cls.addClassCleanup(folder.cleanup)
        certificate, key = certificates.Authority(folder.name).sign("member", "", LOCAL)
        cls.member = TlsMember(f"--cert-file={certificate}", f"--key-file={key}", f"--net-threads={cls.NET_THREADS}")
        cls.addClassCleanup(cls.member.remove)
        cls.member.start()

    def grpc(self):
        connection = Connection(self.member.client_url, window=1 << 30, seconds=REQUEST_SECONDS_MAX,
                                wrap=lambda plain: ManualTls(plain, "h2"))
        self.addCleanup(connection.close)
        return connection

    def http(self):
        port = int(self.member.client_url.rsplit(":", 1)[1])
        client = ManualTls(socket.create_connection(("127.0.0.1", port), REQUEST_SECONDS_MAX), "http/1.1")
        self.addCleanup(client.close)
        return client

    def call(self, connection, path, message, *cuts):
        stream = connection.start(path, message)
        connection.socket.send(*cuts)
        return connection.finish(stream)

    def assert_responses(self, client, count):
        received = b""
        while received.count(b"etcdcluster") < count:
            piece = client.recv(1 << 16)
            self.assertTrue(piece, received)
            received += piece

    def assert_closed(self, client):
        """A member that has missed the end keeps the connection, and the read times out."""
        try:
            while client.connection.recv(1 << 16):
                pass
        except ConnectionResetError:
            pass
        self.assertTrue(self.member.runs())

    def test_a_request_that_arrives_with_the_handshake(self):
        self.assertTrue(self.call(self.grpc(), PUT, field(1, b"first") + field(2, b"value")))
        client = self.http()
        client.sendall(REQUEST)
        client.send()
        self.assert_responses(client, 1)

    def test_a_record_that_arrives_in_pieces(self):
        connection = self.grpc()
        self.call(connection, PUT, field(1, b"pieces") + field(2, b"value"))
        for cuts in [(1,), (RECORD_HEADER_BYTES,), (RECORD_HEADER_BYTES + 1,), (-1,), (2, 4, 30, -16, -1)]:
            with self.subTest(cuts=cuts):
                self.assertIn(b"value", self.call(connection, RANGE, field(1, b"pieces"), *cuts))

    def test_a_whole_record_is_served_while_the_next_is_incomplete(self):
        client = self.http()
        for kept_back in (1, len(REQUEST), len(REQUEST) + 20):
            with self.subTest(kept_back=kept_back):
                client.sendall(REQUEST)
                client.sendall(REQUEST)
                data = client.output.read()
                for piece in (data[:-kept_back], data[-kept_back:]):
                    client.connection.sendall(piece)
                    self.assert_responses(client, 1)

    def test_more_records_at_once_than_one_read_takes(self):
        connection = self.grpc()
        for count, size in ((700, 1), (4, 16000), (5, 16000), (30, 4093)):
            with self.subTest(count=count, size=size):
                self.call(connection, PUT, field(1, b"many") + field(2, b"value"))
                for _ in range(count):
                    connection.send(frame(UNKNOWN_FRAME, 0, 0, bytes(size)))
                self.assertIn(b"value", self.call(connection, RANGE, field(1, b"many")))

    def test_an_end_that_arrives_with_data(self):
        def close_notify(client):
            client.add_close_notify()
            client.send()

        def fin(client):
            client.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)  # The FIN shares the data's segment.
            client.send()
            client.connection.shutdown(socket.SHUT_WR)

        def bad_record(client):
            client.connection.sendall(client.output.read() + b"\x17\x03\x03\x00\x20" + bytes(0x20))

        for end in (close_notify, fin, bad_record):
            with self.subTest(end=end.__name__, protocol="grpc"):
                connection = self.grpc()
                self.call(connection, RANGE, field(1, b"absent"))
                connection.start(RANGE, field(1, b"absent"))
                end(connection.socket)
                self.assert_closed(connection.socket)
            with self.subTest(end=end.__name__, protocol="http"):
                client = self.http()
                client.sendall(REQUEST)
                end(client)
                self.assert_closed(client)

    def test_a_full_socket(self):
        connection, value = self.grpc(), bytes(range(256)) * 60
        connection.socket.connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        for number in range(10):
            self.call(connection, PUT, field(1, b"full/%d" % number) + field(2, value))
        streams = {connection.start(RANGE, field(1, b"full/") + field(2, b"full0")): b"" for _ in range(80)}  # 12 MB
        connection.socket.send()
        connection.socket.wait_until_full()
        streams[connection.start(RANGE, field(1, b"full/") + field(2, b"full0"))] = b""  # while the member cannot send
        connection.socket.send()
        while streams:
            kind, flags, stream, payload = connection.read_frame()
            if kind == DATA:
                streams[stream] += payload
            if kind == HEADERS and flags & END_STREAM:
                self.assertEqual(streams.pop(stream).count(value), 10)


class WithThreads(WithoutThreads):
    NET_THREADS = 2


if __name__ == "__main__":
    harness.main()
