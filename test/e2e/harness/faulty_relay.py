"""An HTTP/2 relay in front of a member. It does what load balancers and bad networks do: resets streams, limits the requests of
a connection, and delays or cuts connections."""

import itertools
import socket
import struct
import threading

from harness.raw_grpc import DATA, END_STREAM, GOAWAY, HEADERS, PREFACE, RST_STREAM, frame
from harness.splice import shut

INTERNAL_ERROR, CANCEL = 2, 8


class Direction:
    """Frames on their way to `sink`. They are kept back while `held` is a list."""

    def __init__(self, sink):
        self.sink, self.held, self.lock = sink, None, threading.Lock()

    def send(self, data):
        with self.lock:
            if self.held is not None:
                self.held.append(data)
                return
            try:
                self.sink(data)
            except OSError:
                pass

    def hold(self):
        with self.lock:
            self.held = self.held or []

    def release(self):
        with self.lock:
            held, self.held = self.held or [], None
            self.sink(b"".join(held))


class Link:
    """One client's connection."""

    def __init__(self, relay, client, server):
        self.relay, self.client, self.server = relay, client, server
        self.requests, self.responses = Direction(server.sendall), Direction(client.sendall)
        self.streams = []
        self.delayed = {}  # stream: the Direction of its responses
        self.is_full = False
        for one in client, server:
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def pump(self, source, handle, preface=b""):
        try:
            with source.makefile("rb") as reader:
                if preface:
                    self.requests.send(reader.read(len(preface)))
                while len(head := reader.read(9)) == 9:
                    whole = head + reader.read(int.from_bytes(head[:3], "big"))
                    handle(head[3], int.from_bytes(head[5:], "big"), whole)
        except OSError:
            pass
        shut(self.client)
        if self.requests.held is None:  # Held requests can still arrive after their client has gone.
            shut(self.server)

    def on_request(self, kind, stream, whole):
        if self.is_full and stream > self.streams[-1]:
            return
        if kind == HEADERS:
            self.streams.append(stream)
            if len(self.streams) == self.relay.requests_max:
                self.is_full = True
                self.responses.send(frame(GOAWAY, 0, 0, struct.pack(">II", stream, 0)))
        if kind == DATA:
            self.relay.on_request_data(self, stream, whole[9:])
        self.requests.send(whole)

    def on_response(self, kind, stream, whole):
        self.delayed.get(stream, self.responses).send(whole)
        if kind == DATA:
            self.relay.on_response_data(self, stream, whole[9:])
        if kind == HEADERS and whole[4] & END_STREAM:
            self.relay.on_response_end(self, stream)

    def reset_stream(self, stream, code):
        for direction in self.requests, self.responses:
            direction.send(frame(RST_STREAM, 0, stream, struct.pack(">I", code)))

    def reset_streams(self, code):
        for stream in list(self.streams):
            self.reset_stream(stream, code)


class FaultyRelay:
    """Stands for `member` wherever a client_url is expected. The hooks get the Link, stream and payload of a DATA frame: a
    request before it is passed on, a response afterwards."""

    def __init__(self, member, requests_max=None, handshake_seconds=0):
        self.target = ("127.0.0.1", int(member.client_url.rsplit(":", 1)[1]))
        self.requests_max, self.handshake_seconds = requests_max, handshake_seconds
        self.on_request_data = self.on_response_data = lambda link, stream, payload: None
        self.on_response_end = lambda link, stream: None
        self.links = []
        self.refuses = False
        self.refused = 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.client_url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.closed = threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client):
        with client, socket.socket() as server:
            if self.closed.wait(self.handshake_seconds) or self.refuses or server.connect_ex(self.target) != 0:
                self.refused += 1
                return
            link = Link(self, client, server)
            self.links.append(link)
            threading.Thread(target=link.pump, args=(client, link.on_request, PREFACE), daemon=True).start()
            link.pump(server, link.on_response)

    def reset_streams(self, code=INTERNAL_ERROR):
        for link in list(self.links):
            link.reset_streams(code)

    def cut(self):
        """Ends all connections, and refuses new ones until heal()."""
        self.refuses = True
        for link in list(self.links):
            shut(link.client)
            shut(link.server)

    def heal(self):
        self.refuses = False

    def delay_request(self, marker, skip=0):
        """Keeps back the next request that contains `marker`, after `skip` such, and disconnects its client. Returns a function
        that delivers the request and waits for the response."""
        caught, answered, seen = [], threading.Event(), itertools.count()

        def catch(link, stream, payload):
            if marker in payload and next(seen) == skip:
                link.requests.hold()
                caught.append((link, stream))
                shut(link.client)

        def deliver():
            self.on_response_end = lambda link, stream: (link, stream) == caught[0] and answered.set()
            caught[0][0].requests.release()
            assert answered.wait(60), "the late request got no response"
        self.on_request_data = catch
        return deliver

    def add_latency(self, marker, seconds):
        """Each request that contains `marker` arrives `seconds` late, and nothing on its connection overtakes it. Returns an
        event that the first such request sets."""
        caught = threading.Event()

        def catch(link, stream, payload):
            if marker in payload:
                caught.set()
                self.closed.wait(seconds)
        self.on_request_data = catch
        return caught

    def delay_response(self, marker):
        """Keeps back the response to the next request that contains `marker`, while other streams go on. Returns a function
        that delivers it. REQUIRES: the connection has carried responses, so that this one adds nothing to the HPACK table."""
        caught = []

        def catch(link, stream, payload):
            if marker in payload and not caught:
                link.delayed[stream] = Direction(link.responses.send)
                link.delayed[stream].hold()
                caught.append(link.delayed[stream])
        self.on_request_data = catch
        return lambda: caught[0].release()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.closed.set()
        shut(self.listener)
        self.listener.close()
        self.cut()
