#!/usr/bin/env python3
"""A write that the member calls unprocessed, or whose client has gone, is never applied."""

import json
import signal
import socket
import struct
import time
import unittest

import harness
from harness import Cluster, Member
from harness.auth_client import User, text
from harness.raw_grpc import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HEADERS,
    PING,
    RST_STREAM,
    Connection,
    call_headers,
    field,
    frame,
    grpc,
    http_headers,
)
from harness.watch_client import DELETE, PUT, TXN, put_op, txn_of

CANCEL = struct.pack(">I", 8)


def request(stream, path, message):
    """The frames of a unary call."""
    body = grpc(message)
    frames = [frame(DATA, 0, stream, body[at:at + 16000]) for at in range(0, len(body), 16000)]
    return frame(HEADERS, END_HEADERS, stream, call_headers(path)) + b"".join(frames) + frame(DATA, END_STREAM, stream)


def next_frame(connection, kind):
    while (got := connection.read_frame())[0] != kind:
        pass
    return got


def last_stream_of_goaway(connection):
    return int.from_bytes(next_frame(connection, GOAWAY)[3][:4], "big")


def opened(member):
    """A connection that the member has accepted and answered."""
    connection = Connection(member.client_url)
    connection.call(PUT, put_op(b"first"))
    return connection


class Goaway(unittest.TestCase):
    def test_a_write_behind_the_last_ping_of_a_graceful_stop_runs_only_if_the_goaway_covers_it(self):
        with Member() as member, opened(member) as connection, opened(member) as slow:
            member.process.send_signal(signal.SIGTERM)
            self.assertEqual(last_stream_of_goaway(connection), 2 ** 31 - 1)
            ping = next_frame(connection, PING)  # after the first GOAWAY, or its answer would not show that this was seen
            connection.send(frame(PING, ACK, 0, ping[3]), request(3, PUT, put_op(b"late")))
            last = last_stream_of_goaway(connection)
            self.assertTrue(connection.closed_by_server())
            slow.call(PUT, put_op(b"after"))  # It has not answered its ping, so the member still serves it.
            slow.close()
            member.wait()
            self.assertEqual(User(member.start()).get("late"), "v" if last >= 3 else None)

    def test_a_write_behind_a_ping_too_many_runs_only_if_the_goaway_covers_it(self):
        with Member() as member, opened(member) as connection:
            connection.send(*[frame(PING, 0, 0, b"too many")] * 6, request(3, PUT, put_op(b"late")))
            last = last_stream_of_goaway(connection)
            self.assertTrue(connection.closed_by_server())
            User(member).put("after")
            if last < 3:
                self.assertIsNone(User(member).get("late"))


@harness.only_ours("A write whose client has gone")
class ClientIsGone(unittest.TestCase):
    """The requests reach a frozen follower, and their clients give up before it thaws."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(harness.STEADY_5S).__enter__()
        cls.addClassCleanup(cls.cluster.__exit__)

    def setUp(self):
        self.follower = self.cluster.followers()[0]
        self.user = User(self.follower)

    def assert_unchanged_by(self, send):
        before = int(self.user.put("kept")["header"]["revision"])
        self.follower.pause()
        try:
            send()
            time.sleep(0.002)  # The member looks for closed connections at most once a millisecond.
        finally:
            self.follower.resume()
        self.user.get("kept")
        self.assertEqual(int(self.user.put("kept")["header"]["revision"]), before + 1)

    def test_writes_on_a_closed_connection_are_dropped(self):
        for path, message in ((PUT, put_op(b"late")), (DELETE, field(1, b"kept")), (TXN, txn_of([(b"late", b"v")])),
                              ("/v3lockpb.Lock/Lock", field(1, b"lock")), ("/v3lockpb.Lock/Unlock", field(1, b"kept"))):
            with self.subTest(path), opened(self.follower) as connection:
                self.assert_unchanged_by(lambda: (connection.send(request(3, path, message)), connection.close()))

    def test_a_cancelled_write_is_dropped(self):
        with opened(self.follower) as connection:
            self.assert_unchanged_by(lambda: connection.send(request(3, PUT, put_op(b"late")), frame(RST_STREAM, 0, 3, CANCEL)))

    def test_a_cancelled_write_that_fills_a_batch_is_dropped(self):
        with opened(self.follower) as connection:
            frames = request(3, PUT, put_op(b"late", b"x" * 300_000))
            last = frames.rindex(frame(DATA, 0, 3, b"x" * 16000))
            for at in range(0, last, 30_000):  # The member returns credit between the pieces.
                connection.send(frames[at:min(at + 30_000, last)])
                self.user.get("kept")
            self.assert_unchanged_by(lambda: connection.send(frames[last:], frame(RST_STREAM, 0, 3, CANCEL)))

    def test_a_write_through_the_gateway_on_a_closed_connection_is_dropped(self):
        body = json.dumps({"key": text("late")})
        host, port = self.follower.client_url.split("//")[1].split(":")

        def send():
            with socket.create_connection((host, int(port))) as client:
                client.sendall(f"POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        self.assert_unchanged_by(send)

    def test_a_network_thread_hands_over_a_gateway_write_together_with_the_end_of_its_connection(self):
        body = json.dumps({"key": text("late")}).encode()
        http1 = b"POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
        http2 = frame(HEADERS, END_HEADERS, 3, http_headers(b"POST", "/v3/kv/put")) + frame(DATA, END_STREAM, 3, body)
        with Member("--net-threads=2") as self.follower:
            self.user = User(self.follower)
            host, port = self.follower.client_url.split("//")[1].split(":")
            with self.subTest("HTTP/1.1"):
                for _ in range(40):  # It is a race between two threads.
                    with socket.create_connection((host, int(port))) as client:
                        self.assert_unchanged_by(lambda: (client.sendall(http1), client.close()))
            with self.subTest("HTTP/2"):
                for _ in range(40):
                    with opened(self.follower) as connection:
                        self.assert_unchanged_by(lambda: (connection.send(http2), connection.close()))

    def test_a_write_that_waits_for_a_leader_is_dropped_when_its_client_goes(self):
        with Cluster(size=2) as cluster:
            leader, follower = cluster.leader(), cluster.followers()[0]
            with opened(follower) as connection:
                leader.kill()
                harness.wait_until("no leader", lambda: follower.status().get("leader", "0") == "0")
                connection.send(request(3, PUT, put_op(b"late")))
                harness.wait_until("a proposal", lambda: b"etcd_server_proposals_pending 1\n" in follower.get("/metrics")[2])
            cluster.start()
            cluster.put("after", "v", at=follower)
            self.assertIsNone(User(follower).get("late"))


if __name__ == "__main__":
    harness.main()
