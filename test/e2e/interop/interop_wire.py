#!/usr/bin/python3
"""Compares the bytes on the wire with Go etcd's: frames, chunks, and every header and trailer of gRPC, the JSON gateway,
WebSocket and the v2 API. Hand-written clients depend on more than what the protocols promise.

Both servers get the same URLs, one after the other, so their ids and the sizes of their responses are equal.
Needs Debian's python3-hpack. Arguments choose cases by name.
"""

import contextlib
import difflib
import json
import os
import re
import shutil
import socket
import ssl
import sys
import tempfile
from pathlib import Path

import harness
import hpack
from harness import gateway_cases
from harness.certificates import Authority
from harness.gateway_cases import b64, key, steady
from harness.raw_grpc import (
    DATA,
    END_HEADERS,
    END_STREAM,
    HEADERS,
    RST_STREAM,
    Connection,
    field,
    frame,
    grpc,
    literal,
)
from harness.tls_client import LOCAL
from harness.watch_client import PUT, WATCH, create, put_op
from harness.websocket import WebSocket

REFERENCE = Path(os.environ["ETCD_REFERENCE"])
QUIET_SECONDS = 1  # an open stream is read until it has been silent this long
GO_TLS_FRAME_BYTES = 4096  # over TLS, Go cuts longer messages at the size of a buffer
RANGE = "/etcdserverpb.KV/Range"
SIZES = (10, 1300, 1500, 3000, 5000, 16_000, 20_000, 140_000, 1_000_000)
V2_INDEX = re.compile(r'(Index: |[iI]ndex":|/queue/)(\d+)')
# Requests that only one of the servers refuses for their form, or that they refuse in different words: the statuses of Go etcd
# and of this program. The row is "Malformed HTTP requests" in man/differences.md.
MALFORMED = {("gRPC with TLS", "get with {'te': 'Trailers'}"): ("400", "200"),
             ("gRPC with TLS", "get with {'grpc-timeout': '5s'}"): ("400", "400")}
# Go etcd serves an origin that --cors does not list. The row is "Requests of browsers while authentication is off".
UNLISTED_ORIGIN = ("gateway with CORS", "get with {'Origin': 'HTTP://Example.com'}")
# Go's Raft index grows with time while a v2 key has a TTL.
TIMES = re.compile(r'(Date: |X-Raft-Index: |"expiration":"|"startTime":"|"uptime":")[^\r"]*')


class Client:
    """Opens connections to a member, with TLS if `context` is given."""

    def __init__(self, member, context=None):
        self.member, self.context = member, context
        self.count_from = lambda text: text

    def wrap(self, protocol):
        if self.context is None:
            return None
        self.context.set_alpn_protocols([protocol])
        return lambda plain: self.context.wrap_socket(plain, server_hostname="localhost")

    def connect(self):
        plain = socket.create_connection(("127.0.0.1", int(self.member.client_url.rsplit(":", 1)[1])), timeout=10)
        return self.wrap("http/1.1")(plain) if self.context else plain

    def put(self, name, size):
        self.http("POST", "/v3/kv/put", key(name, value=b64("x" * size)))

    # --- gRPC

    def grpc(self, path, *messages, fields=None, is_open=False, meanwhile=None):
        """The frames of the call's stream."""
        fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "etcd", "content-type": "application/grpc",
                  "te": "trailers", **(fields or {})}
        block = b"".join(literal(name.encode(), value.encode()) for name, value in fields.items())
        with Connection(self.member.client_url, window=1 << 30, wrap=self.wrap("h2")) as connection:
            body = b"".join(map(grpc, messages))
            connection.send(frame(HEADERS, END_HEADERS, 1, block), frame(DATA, 0 if is_open else END_STREAM, 1, body))
            seen, decoder = [], hpack.Decoder()
            with contextlib.suppress(TimeoutError):
                while (got := connection.read_frame()) is not None:
                    kind, flags, stream, payload = got
                    if stream != 1 or kind not in (DATA, HEADERS, RST_STREAM):
                        continue
                    if kind == DATA and self.context and seen[-1][0] == DATA and seen[-1][2] >= GO_TLS_FRAME_BYTES:
                        seen[-1] = (kind, flags, seen[-1][2] + len(payload))
                    else:
                        seen.append((kind, flags, fields_of(decoder, payload) if kind == HEADERS else len(payload)))
                    if flags & END_STREAM or kind == RST_STREAM:
                        break
                    if kind == DATA and meanwhile:
                        meanwhile = meanwhile()
                    if is_open:
                        connection.socket.settimeout(QUIET_SECONDS)
            return seen

    # --- HTTP/1.1

    def http(self, method, path, body=None, headers=None, version="1.1", meanwhile=None):
        """The head's lines, and the body or its chunks."""
        body = body.encode() if isinstance(body, str) else body
        headers = {"Host": "etcd", **(headers or {}), **({} if body is None else {"Content-Length": len(body)})}
        head = f"{method} {path} HTTP/{version}\r\n" + "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        with self.connect() as connection, connection.makefile("rb") as stream:
            with contextlib.suppress(OSError):
                connection.sendall(head.encode() + b"\r\n" + (body or b""))
            if "watch" in path or "wait=" in path:
                connection.settimeout(QUIET_SECONDS)
            seen = []
            with contextlib.suppress(TimeoutError, ConnectionResetError):
                while (line := stream.readline()).strip():
                    seen.append(text_of(line))
                if meanwhile:
                    meanwhile()
                read_body(stream, "" if method == "HEAD" else "".join(seen), seen)
            seen = [self.count_from(part) if isinstance(part, str) else ("body", self.count_from(part[1])) for part in seen]
            return without_framing_of_whole_body(seen, method)

    # --- WebSocket

    def websocket(self, path, *messages, headers=(), meanwhile=None):
        """The lines of the handshake, and the frames up to the end or to silence."""
        with WebSocket(self.connect(), path, headers, key=b64("k" * 16)) as client:
            status, *fields = map(text_of, client.head.split(b"\r\n"))
            seen = [status, *sorted(fields)]
            client.socket.settimeout(QUIET_SECONDS)
            with contextlib.suppress(TimeoutError, AssertionError, OSError):
                for message in messages:
                    client.send(message)
                while b" 101 " in client.head:
                    first, payload = client.receive_frame()
                    seen.append((first, text_of(payload)))
                    if meanwhile:
                        meanwhile = meanwhile()
            return seen


def text_of(data):
    text = TIMES.sub(r"\1", steady(data.decode(errors="backslashreplace")))
    return text if len(text) < 300 else f"{text[:100]}...{text[-50:]} ({len(text)})"


def fields_of(decoder, block):
    return sorted((name, "" if name == "date" else value) for name, value in decoder.decode(block))


def read_body(stream, head, seen):
    if "Transfer-Encoding: chunked" in head:
        while size := int(stream.readline() or b"0", 16):
            seen.append(("body", stream.read(size + 2)[:-2].decode(errors="backslashreplace")))
        while (line := stream.readline()).strip():
            seen.append(text_of(line))
    elif length := re.search(r"Content-Length: (\d+)", head):
        body = stream.read(int(length[1]))
        # Go's protobuf adds blanks in some builds.
        seen[:] = [re.sub(r"(?<=Content-Length: )\d+", "", line) for line in seen]
        seen.append(("body", body.decode(errors="backslashreplace")))
    elif head and not re.match(r"HTTP/1.. (204|304)", head):
        seen.append(("body", stream.read().decode(errors="backslashreplace")))


def without_framing_of_whole_body(seen, method):
    """Go sends a body above 2 KiB as one chunk instead of announcing its length, and a long event's line end as another."""
    head = [line for line in seen if isinstance(line, str)]
    body = [part[1] for part in seen if not isinstance(part, str) and part[1] != "\n"]
    if len(body) == 1 or method == "HEAD":
        head = [line for line in head if not line.startswith(("Content-Length:", "Transfer-Encoding:"))]
    if head and head[0].startswith("HTTP/1.1 400") and "Connection: close\r\n" in head:  # "Malformed HTTP requests"
        head = [line for line in head if not line.startswith("Date:")]
    # Go runs the checks of /readyz in random order.
    return head[:1] + sorted(head[1:]) + [text_of("\n".join(sorted(part.splitlines())).encode()) for part in body]


def grpc_cases(client):
    for size in SIZES:
        client.put("k", size)
        yield f"get of {size}", client.grpc(RANGE, field(1, b"k"))
    yield "put", client.grpc(PUT, put_op(b"k"))
    yield "error", client.grpc(RANGE, b"")
    yield "empty response", client.grpc("/etcdserverpb.Maintenance/Defragment", b"")
    yield "unknown method", client.grpc("/etcdserverpb.KV/range", b"")
    yield "health", client.grpc("/grpc.health.v1.Health/Check", b"")
    yield "stream without requests", client.grpc("/etcdserverpb.Lease/LeaseKeepAlive")
    yield "keep-alives", client.grpc("/etcdserverpb.Lease/LeaseKeepAlive", *[field(1, 7)] * 5)
    yield "watches", client.grpc(WATCH, *[create(b"w")] * 3, is_open=True)
    yield "event", client.grpc(WATCH, create(b"w"), is_open=True, meanwhile=lambda: client.put("w", 100))
    yield "long event", client.grpc(WATCH, create(b"w"), is_open=True, meanwhile=lambda: client.put("w", 40_000))
    yield "range stream", client.grpc("/etcdserverpb.KV/RangeStream", field(1, b"k"))
    for fields in ({"content-type": "application/grpc+proto"}, {"content-type": "application/grpc+PROTO"},
                   {"content-type": "application/grpc;charset=utf-8"}, {"content-type": "Application/GRPC"},
                   {"grpc-encoding": "identity"}, {"grpc-encoding": "GZIP"}, {"grpc-accept-encoding": "gzip"},
                   {"grpc-timeout": "5S"}, {"grpc-timeout": "5s"}, {"te": "Trailers"}, {"hasleader": "True"},
                   {"origin": "http://example.com"}):
        yield f"get with {fields}", client.grpc(RANGE, field(1, b"k"), fields=fields)


def gateway_cases_on_the_wire(client):
    for size in SIZES:
        client.put("k", size)
        yield f"get of {size}", client.http("POST", "/v3/kv/range", key("k"))
        yield f"get of {size} with HTTP/1.0", client.http("POST", "/v3/kv/range", key("k"), version="1.0")
        yield f"event of {size}", client.http("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("w")}}),
                                              meanwhile=lambda: client.put("w", size))
    for i in range(3):
        client.put(f"many/{i}", 700_000)
    everything = {"key": b64("many/"), "range_end": b64("many0")}
    yield "long range", client.http("POST", "/v3/kv/range", json.dumps(everything))
    yield "long transaction", client.http("POST", "/v3/kv/txn", json.dumps({"success": [{"request_range": everything}]}))
    for headers in ({"connection": "CLOSE"}, {"Connection": "Keep-Alive"}, {"te": "TRAILERS"}, {"Accept-Encoding": "GZIP"},
                    {"grpc-metadata-HASLEADER": "true"}, {"Origin": "HTTP://Example.com"}, {"Expect": "100-Continue"},
                    {"Transfer-Encoding": "identity"}, {"Content-Type": "Application/JSON; Charset=UTF-8"}):
        yield f"get with {headers}", client.http("POST", "/v3/kv/range", key("none"), headers)
    for method, path in (("post", "/v3/kv/range"), ("PROPFIND", "/version"), ("OPTIONS", "/v3/watch"), ("GET", "/version"),
                         ("GET", "/Version"), ("POST", "/v3/kv/range"), ("POST", "/v3/election/observe"),
                         ("POST", "/v3/lease/keepalive"),
                         ("GET", "/health?serializable=True"), ("GET", "/readyz?verbose"), ("OPTIONS", "*")):
        yield f"{method} {path}", client.http(method, path, headers={"Origin": "http://example.com:8080"})


def recorded_cases(client):
    for case in gateway_cases.cases():
        if case[1] != "/v3/kv/range" or case[3] or len(case[2] or "") < 3:  # The documents differ only in their bodies.
            yield gateway_cases.name(case), client.http(*case)


def websocket_cases(client):
    """Only streams, because Go etcd never answers a unary call here."""
    watch = json.dumps({"create_request": {"key": b64("w")}})
    for size in SIZES:
        yield f"event of {size}", client.websocket("/v3/watch", watch, meanwhile=lambda: client.put("w", size))
    yield "keep-alives", client.websocket("/v3/lease/keepalive", '{"ID":7}', '{"ID":8}')
    yield "stream that fails", client.websocket("/v3/watch", '{"create_request":{"key":"dw==","start_revision":-1}}')
    yield "stream that ends", client.websocket("/v3/lease/keepalive", '{"ID":7}', "x")
    yield "no route", client.websocket("/v3/nothing", "{}")
    for headers in (["Upgrade: WebSocket"], ["Connection: keep-alive, UPGRADE"], ["Sec-WebSocket-Protocol: Bearer, token"],
                    ["Sec-WebSocket-Protocol: bearer, token"], ["Sec-WebSocket-Protocol: chat"], ["Origin: http://example.com"],
                    ["Sec-WebSocket-Extensions: permessage-deflate"], ["Sec-WebSocket-Version: 8"]):
        yield f"handshake with {headers}", client.websocket("/v3/watch", watch, headers=headers)


def v2_cases(client):
    """With indexes that count from the start: see "Indexes of the v2 API" in man/differences.md."""
    first = int(re.search(r"X-Etcd-Index: (\d+)", "".join(client.http("GET", "/v2/keys/")))[1])
    client.count_from = lambda text: V2_INDEX.sub(lambda found: found[1] + str(max(0, int(found[2]) - first)), text)
    form = {"Content-Type": "application/x-www-form-urlencoded"}

    def put(name, body="value=v", headers=None):
        return client.http("PUT", f"/v2/keys/{name}", body, headers or form)
    for size in SIZES:
        yield f"set of {size}", put("k", "value=" + "x" * size)
        yield f"get of {size}", client.http("GET", "/v2/keys/k")
        yield f"wait for {size}", client.http("GET", f"/v2/keys/w{size}?wait=true",
                                              meanwhile=lambda: put(f"w{size}", "value=" + "x" * size))
    yield "stream", client.http("GET", "/v2/keys/s?wait=true&stream=true", meanwhile=lambda: [put("s") for _ in range(3)])
    yield "wait in the past", client.http("GET", "/v2/keys/s?wait=true&waitIndex=1")
    for query in ("dir=True", "dir=TRUE", "dir=t", "dir=yes", "prevExist=False", "PrevExist=true", "ttl=100", "refresh=1"):
        yield f"set with {query}", put(f"case/{query.replace('=', '_')}?{query}", "")
    yield "form type in capitals", put("capitals", headers={"Content-Type": "Application/X-WWW-Form-Urlencoded; charset=UTF-8"})
    yield "no form type", put("plain", headers={"Content-Type": "text/plain"})
    yield "set without the value", put("quiet?noValueOnSuccess=true")
    yield "delete without the value", client.http("DELETE", "/v2/keys/quiet?noValueOnSuccess=true")
    yield "failed comparison", put("plain?prevValue=other")
    for kind in ("text/plain", "Application/JSON; charset=UTF-8"):
        yield f"member as {kind}", client.http("PUT", "/v2/members/1", '{"peerURLs":["http://a:1"]}', {"Content-Type": kind})
    for method, path in (("GET", "/v2/keys/none"), ("HEAD", "/v2/keys/s"), ("POST", "/v2/keys/queue"), ("DELETE", "/v2/keys/s"),
                         ("PATCH", "/v2/keys/s"), ("OPTIONS", "/v2/keys/s"), ("GET", "/v2/keys/case?recursive=T&sorted=1"),
                         ("GET", "/v2/Keys/s"), ("GET", "/v2/keys/k?quorum=maybe"), ("GET", "/v2/members"),
                         ("GET", "/v2/members/leader"), ("PATCH", "/v2/members"), ("DELETE", "/v2/members/1"),
                         ("HEAD", "/v2/members"), ("DELETE", "/v2/members"), ("DELETE", "/v2/members/x"),
                         ("GET", "/v2/members/x"), ("PUT", "/v2/machines"),
                         ("GET", "/v2/machines"), ("POST", "/v2/stats/self"), ("GET", "/v2/")):
        yield f"{method} {path}", client.http(method, path, headers={"Origin": "http://example.com:8080"})


def transcripts(cases, reference, flags, context):
    """{case: transcript} of Go etcd and of this program."""
    member = harness.Member("--cors=*", "--host-whitelist=*", *flags,
                            client_url=f"{'https' if context else 'http'}://127.0.0.1:{harness.free_port()}")
    try:
        for member.program in REFERENCE / reference, harness.SERVER:
            yield dict(cases(Client(member.start(), context)))
            member.kill()
            shutil.rmtree(member.data_dir)
    finally:
        member.remove()


def difference(theirs, ours):
    lines = difflib.unified_diff(list(map(str, theirs)), list(map(str, ours)), n=0, lineterm="")
    return "\n".join(f"  {'etcd' if line[0] == '-' else 'ours'} {line[1:]}" for line in list(lines)[2:] if line[0] != "@")


def is_as_expected(case, theirs, ours):
    if case in MALFORMED:
        return tuple(dict(frames[0][2])[":status"] for frames in (theirs, ours)) == MALFORMED[case]
    if case == UNLISTED_ORIGIN:
        return "200 OK" in str(theirs) and "403 Forbidden" in str(ours)
    return ours == theirs


def main():
    passed = failed = 0
    with tempfile.TemporaryDirectory() as folder:
        authority = Authority(folder)
        certificate, private_key = authority.sign("server", "server", LOCAL)
        tls = [f"--cert-file={certificate}", f"--key-file={private_key}"]
        context = ssl.create_default_context(cafile=str(authority.file))
        for title, *setting in (("gRPC", grpc_cases, "etcd", [], None),
                                ("gRPC with TLS", grpc_cases, "etcd", tls, context),
                                ("gateway", gateway_cases_on_the_wire, "etcd", [], None),
                                ("gateway with TLS", gateway_cases_on_the_wire, "etcd", tls, context),
                                ("gateway with CORS", gateway_cases_on_the_wire, "etcd",
                                 ["--cors=http://example.com:8080"], None),
                                ("recorded", recorded_cases, "etcd", [], None),
                                ("WebSocket", websocket_cases, "etcd", [], None),
                                ("v2", v2_cases, "etcd-3.5.37", ["--enable-v2"], None)):
            if sys.argv[1:] and title not in sys.argv[1:]:
                continue
            theirs, ours = transcripts(*setting)
            for name, expected in theirs.items():
                if is_as_expected((title, name), expected, ours[name]):
                    passed += 1
                else:
                    failed += 1
                    print(f"{title}: {name}\n{difference(expected, ours[name])}")
    print(f"{passed} passed, {failed} failed")
    return failed > 0


if __name__ == "__main__":
    sys.exit(main())
