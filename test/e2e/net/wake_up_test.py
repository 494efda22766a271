#!/usr/bin/env python3
"""A member notices input and room on a connection however the bytes are cut, although nothing else arrives afterwards."""

import ctypes
import ctypes.util
import socket
import ssl
import struct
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
                self.wait_until_read()

    def wait_until_read(self):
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


class RekeyingTls(ManualTls):
    """A client of TLS 1.3 that sends at once. It calls OpenSSL itself, because Python's module cannot request key updates."""

    def __init__(self, connection):
        self.connection, self.library = connection, ctypes.CDLL(ctypes.util.find_library("ssl"))
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        connection.setblocking(True)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", REQUEST_SECONDS_MAX, 0))
        for name in "TLS_client_method", "SSL_CTX_new", "SSL_new":
            getattr(self.library, name).restype = ctypes.c_void_p
        context = self.library.SSL_CTX_new(ctypes.c_void_p(self.library.TLS_client_method()))
        self.tls = ctypes.c_void_p(self.library.SSL_new(ctypes.c_void_p(context)))
        self.library.SSL_set_alpn_protos(self.tls, b"\x02h2", 3)
        self.library.SSL_set_fd(self.tls, connection.fileno())
        assert self.library.SSL_connect(self.tls) == 1

    def request_key_update(self):
        requested = 1
        assert self.library.SSL_key_update(self.tls, requested) == 1 and self.library.SSL_do_handshake(self.tls) == 1

    def sendall(self, data):
        assert self.library.SSL_write(self.tls, data, len(data)) == len(data)

    def recv(self, size):
        buffer = ctypes.create_string_buffer(size)
        count = self.library.SSL_read(self.tls, buffer, size)
        return buffer.raw[:max(count, 0)]


@unittest.skipUnless(SOCKETS.exists(), "the kernel does not list its sockets")
class WithoutThreads(unittest.TestCase):
    NET_THREADS = 0

    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="etcd-e2e-")
        cls.addClassCleanup(folder.cleanup)
        certificate, key = certificates.Authority(folder.name).sign("member", "", LOCAL)
        cls.metrics_url = f"http://127.0.0.1:{harness.free_port()}"
        cls.member = TlsMember(f"--cert-file={certificate}", f"--key-file={key}", f"--net-threads={cls.NET_THREADS}",
                               f"--listen-metrics-urls={cls.metrics_url}")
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

    def half_close_with(self, target, method, body=b"", client=None):
        client = client or self.http()
        client.sendall(f"{method} {target} HTTP/1.1\r\nHost: [::1]\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
        client.add_close_notify()
        client.send()
        return client

    @harness.only_ours("A TLS half-close")
    def test_a_write_that_arrives_with_a_close_notify_is_answered(self):
        for target, method, body in (("/v3/kv/put", "POST", b'{"key": "aGFsZg=="}'), ("/kv/half", "PUT", b"v" * 2000),
                                     ("/kv/half?ttl=1m", "PUT", b"v"), ("/v3/kv/range", "POST", b'{"key": "aGFsZg=="}')):
            for is_first in True, False:
                with self.subTest(target=target, is_first=is_first):
                    client = self.http()
                    if not is_first:
                        client.sendall(REQUEST)
                        client.send()
                        self.assert_responses(client, 1)
                    self.half_close_with(target, method, body, client)
                    self.assertRegex(client.recv(1 << 16), b"^HTTP/1.1 200 ")
                    self.assert_closed(client)

    def wait_for_watchers(self, count):
        def has_them():
            page = harness.http_request(self.metrics_url, "/metrics")[2]
            return b"\netcd_debugging_mvcc_watcher_total %d\n" % count in page
        harness.wait_until(f"{count} watchers", has_them)

    def test_a_watch_ends_with_its_client(self):
        request = b'{"create_request": {"key": "YQ=="}}'
        if harness.differs("A TLS half-close"):
            client = self.half_close_with("/v3/watch", "POST", request)
            self.wait_for_watchers(1)
            client.close()
            self.wait_for_watchers(0)
        client = self.http()
        client.sendall(b"POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % len(request) + request)
        client.send()
        self.wait_for_watchers(1)
        client.add_close_notify()
        client.send()
        self.wait_for_watchers(0)

    def test_key_updates_while_the_socket_is_full(self):
        value = bytes(range(256)) * 60
        connection = Connection(self.member.client_url, window=1 << 30, seconds=REQUEST_SECONDS_MAX, wrap=RekeyingTls)
        self.addCleanup(connection.close)
        for number in range(10):
            connection.call(PUT, field(1, b"keys/%d" % number) + field(2, value))
        streams = {connection.start(RANGE, field(1, b"keys/") + field(2, b"keys0")): b"" for _ in range(80)}  # 12 MB
        connection.socket.wait_until_full()
        for _ in range(3):
            connection.socket.request_key_update()
            connection.socket.wait_until_read()
        streams[connection.start(RANGE, field(1, b"keys/") + field(2, b"keys0"))] = b""
        self.assert_ranges(connection, streams, value)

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
        self.assert_ranges(connection, streams, value)

    def assert_ranges(self, connection, streams, value):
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
