"""Members in different zones: a relay delays everything that they send to each other. Clients connect directly."""

import collections
import math
import select
import socket
import threading
import time

import harness

READ_BYTES = 1 << 20


class Link:
    """One direction of a relayed connection."""

    def __init__(self, source, sink, is_request, opens_at):
        self.source, self.sink, self.is_request = source, sink, is_request
        self.opens_at = opens_at  # earlier bytes would have waited for the TCP handshake
        self.is_stalled = False
        self.used_at = time.monotonic()  # in either direction
        self.in_transit = collections.deque()  # (arrival time, bytes); empty bytes end the connection


class Relay:
    """Forwards TCP connections on loopback, on one thread. Each direction takes half of `round_trip_ms`, and a new connection
    takes one round trip more. Bandwidth is not limited."""

    def __init__(self, round_trip_ms):
        self.delay = round_trip_ms / 2000
        self.accepted = 0
        self.on_request_bytes = lambda data: True  # sees what the dialling side sends; False drops it
        self.stalls_at = lambda data: False  # True: nothing passes in that direction of the connection any more
        self.idle_seconds = math.inf  # a connection that carries nothing for so long is closed
        self.listeners, self.links = {}, {}  # by file descriptor
        self.busy = set()  # links with bytes in transit
        self.poll = select.epoll()
        self.running = True
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def put_before(self, member):
        """The relay takes over the member's peer URL, and the member listens elsewhere. Call it before the member starts."""
        scheme, _, port = member.peer_url.split(":")
        hidden_port = harness.free_port()
        listener = socket.create_server(("127.0.0.1", int(port)), backlog=1024)
        self.listeners[listener.fileno()] = listener, hidden_port
        self.poll.register(listener, select.EPOLLIN)
        member.flags.append(f"--listen-peer-urls={scheme}://127.0.0.1:{hidden_port}")

    def close(self):
        self.running = False
        self.thread.join()
        for one in [link.source for link in self.links.values()] + [listener for listener, _ in self.listeners.values()]:
            one.close()
        self.poll.close()

    def run(self):
        while self.running:
            wait = min((link.in_transit[0][0] - time.monotonic() for link in self.busy), default=0.05)
            # select() waits with a resolution of microseconds, and epoll with one of milliseconds.
            if self.poll.fileno() < 1024:
                select.select([self.poll], [], [], max(wait, 0))
                wait = 0
            for descriptor, _ in self.poll.poll(max(wait, 0)):
                if descriptor in self.listeners:
                    self.accept(*self.listeners[descriptor])
                elif descriptor in self.links:
                    self.receive(self.links[descriptor])
            for link in list(self.busy):
                self.deliver(link)
            if self.idle_seconds < math.inf:
                self.close_idle()

    def close_idle(self):
        for link in [link for link in self.links.values() if link.is_request]:
            if time.monotonic() - link.used_at > self.idle_seconds:
                self.disconnect(link)

    def accept(self, listener, hidden_port):
        client, _ = listener.accept()
        try:
            server = socket.create_connection(("127.0.0.1", hidden_port), timeout=1)
        except OSError:
            client.close()
            return
        self.accepted += 1
        for source, sink in ((client, server), (server, client)):
            source.setblocking(False)
            source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.links[source.fileno()] = Link(source, sink, source is client, time.monotonic() + 2 * self.delay)
            self.poll.register(source, select.EPOLLIN)

    def receive(self, link):
        try:
            data = link.source.recv(READ_BYTES)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        link.used_at = self.links[link.sink.fileno()].used_at = time.monotonic()
        if not data:
            self.poll.unregister(link.source)
        elif link.is_request and not self.on_request_bytes(data):
            return
        link.is_stalled = link.is_stalled or self.stalls_at(data)
        if link.is_stalled:
            return
        link.in_transit.append((max(time.monotonic(), link.opens_at) + self.delay, data))
        self.busy.add(link)

    def deliver(self, link):
        now = time.monotonic()
        while link.in_transit and link.in_transit[0][0] <= now:
            _, data = link.in_transit.popleft()
            if not data:
                self.disconnect(link)
                return
            try:
                sent = link.sink.send(data)
            except BlockingIOError:
                sent = 0
            except OSError:
                continue  # The other direction ends the connection, after what it still carries.
            if sent < len(data):
                link.in_transit.appendleft((now + 0.001, data[sent:]))
        if not link.in_transit:
            self.busy.discard(link)

    def disconnect(self, link):
        for end in (link.source, link.sink):
            closed = self.links.pop(end.fileno())
            closed.in_transit.clear()
            self.busy.discard(closed)
            end.close()


class ZoneCluster(harness.Cluster):
    """A cluster whose founding members are `round_trip_ms` apart."""

    def __init__(self, round_trip_ms, *flags, **options):
        super().__init__(*flags, **options)
        self.relay = Relay(round_trip_ms)
        for member in self.members:
            self.relay.put_before(member)

    def __exit__(self, *_):
        super().__exit__()
        self.relay.close()
