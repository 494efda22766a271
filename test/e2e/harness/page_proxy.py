"""An HTTP/1.1 proxy between a browser and a member without TLS. Chosen requests fail, hang, are slow or lose their answer.

    with proxy.hang("kv/txn") as fault:      # until the block ends, or until fault.end()
        browser.click("Save")
        fault.wait()                         # for the first such request

A fault applies to the requests whose path contains `path` and whose body contains `body`; with `times`, only to so many.
"""

import contextlib
import http.client
import json
import socket
import socketserver
import threading

from harness import free_port, wait_until
from harness.splice import shut

# Browsers silently repeat a request whose connection just closes. This answer is a network error that they do not repeat.
NETWORK_ERROR = b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\nConnection: close\r\n\r\n"
UNAVAILABLE = 14


class Fault:
    """Waits `request_delay` seconds before the member gets a request and `answer_delay` before the browser gets the answer;
    None is until the fault ends. The browser gets `answer`, if there is one, in place of the member's."""

    def __init__(self, path="", body="", times=None, *, request_delay=0, is_delivered=True, answer_delay=0, answer=None):
        self.path, self.body, self.times = path, body.encode(), times
        self.request_delay, self.is_delivered = request_delay, is_delivered
        self.answer_delay, self.answer = answer_delay, answer
        self.hits = 0
        self.ended = threading.Event()

    def applies(self, path, body):
        return not self.ended.is_set() and self.hits != self.times and self.path in path and self.body in body

    def wait(self, hits=1):
        wait_until(f"{hits} requests for {self.path!r}", lambda: self.hits >= hits, 60)

    def end(self):
        """Held requests and answers go on."""
        self.ended.set()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.end()


class Exchange(socketserver.StreamRequestHandler):
    """One request; the connection closes after its answer."""

    def handle(self):
        with contextlib.suppress(OSError):
            if line := self.rfile.readline():
                self.serve(line)

    def serve(self, line):
        headers = http.client.parse_headers(self.rfile)
        body = self.rfile.read(int(headers.get("Content-Length", 0)))
        fault = self.server.record(line.split()[1].decode(), body)
        del headers["Connection"]
        headers["Connection"] = "close"
        if self.server.is_plain:
            headers.replace_header("Host", f"127.0.0.1:{self.server.member_address[1]}")
            for name in "Sec-Fetch-Site", "Sec-Fetch-Mode":
                del headers[name]
        head = "".join(f"{name}: {value}\r\n" for name, value in headers.items()).encode("latin-1")
        fault.ended.wait(fault.request_delay)
        if not (fault.is_delivered and self.deliver(line + head + b"\r\n" + body, fault)):
            self.wfile.write(fault.answer or NETWORK_ERROR)

    def deliver(self, request, fault):
        """Whether the browser got the member's answer."""
        with contextlib.suppress(ConnectionError), socket.create_connection(self.server.member_address) as member:
            member.sendall(request)
            threading.Thread(target=self.close_with_browser, args=(member,), daemon=True).start()
            data = member.recv(65536)
            fault.ended.wait(fault.answer_delay)
            if fault.answer or not data:
                return False
            with contextlib.suppress(OSError):
                while data:
                    self.wfile.write(data)
                    data = member.recv(65536)
            return True
        return False

    def close_with_browser(self, member):
        with contextlib.suppress(OSError):
            self.connection.recv(1)
        shut(member)


class PageProxy(socketserver.ThreadingTCPServer):
    """`with PageProxy(member) as proxy: browser.open(proxy)`. `requests` lists the (path, body) of each request so far.
    With `is_plain` it rewrites Host, as nginx does by default, and drops what browsers send only to secure origins."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def __init__(self, member, is_plain=False):
        super().__init__(("127.0.0.1", free_port()), Exchange)
        self.client_url = f"http://127.0.0.1:{self.server_address[1]}"
        self.member_address = ("127.0.0.1", int(member.client_url.rsplit(":", 1)[1]))
        self.is_plain = is_plain
        self.requests, self.faults, self.lock = [], [], threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        for fault in self.faults:
            fault.end()
        self.shutdown()
        self.server_close()

    def record(self, path, body):
        """The fault that applies to this request; a harmless one if none does."""
        with self.lock:
            self.requests.append((path, body))
            fault = next((fault for fault in self.faults if fault.applies(path, body)), Fault())
            fault.hits += 1
            return fault

    def add(self, fault):
        self.faults.append(fault)
        return fault

    def fail(self, path="", message="etcdserver: request timed out", code=UNAVAILABLE, status=503, **which):
        """The member does not get the request, and the browser gets this error in the gateway's form."""
        body = json.dumps({"code": code, "message": message}).encode()
        head = f"HTTP/1.1 {status} Error\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\nConnection: close"
        return self.add(Fault(path, is_delivered=False, answer=head.encode() + b"\r\n\r\n" + body, **which))

    def drop(self, path="", **which):
        """The member does not get the request, and the browser sees a network error."""
        return self.add(Fault(path, is_delivered=False, **which))

    def hang(self, path="", **which):
        """The member gets the request only when the fault ends."""
        return self.add(Fault(path, request_delay=None, **which))

    def hold_answer(self, path="", **which):
        """The member carries the request out at once, and the browser gets the answer when the fault ends."""
        return self.add(Fault(path, answer_delay=None, **which))

    def slow(self, path="", seconds=1, **which):
        return self.add(Fault(path, answer_delay=seconds, **which))

    def lose_answer(self, path="", **which):
        """The member carries the request out, and the browser sees a network error."""
        return self.add(Fault(path, answer=NETWORK_ERROR, **which))
