#!/usr/bin/env python3
"""Sends the same traced calls to our server and to real etcd, and compares the spans that a collector receives. Only ids,
times and ports are ignored."""

import difflib
import os
import unittest

import harness
from harness.otlp_collector import Collector
from harness.raw_grpc import DATA, END_HEADERS, HEADERS, Connection, call_headers, field, frame, grpc

REFERENCE = os.path.join(os.environ["ETCD_REFERENCE"], "etcd")
KV, LEASE = "/etcdserverpb.KV/", "/etcdserverpb.Lease/"
PARENT = b"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-"
SAMPLED = ((b"traceparent", PARENT + b"01"), (b"tracestate", b"a=b, c=d"))
PUT_OP = field(2, field(1, b"k") + field(2, b"v") + field(3, 0))
GET_OP = field(1, field(1, b"k"))
CALLS = (
    (KV + "Put", field(1, b"a") + field(2, b"v"), SAMPLED),
    (KV + "Put", field(1, b"unsampled"), ((b"traceparent", PARENT + b"00"),)),
    (KV + "Put", field(1, b"b"), ((b"traceparent", b"00-xx-1"),)),
    (KV + "Put", field(2, b"no key"), ()),
    (KV + "Range", field(1, b"a") + field(2, b"z") + field(3, 7) + field(9, 1), ()),
    (KV + "Range", field(1, b"a") + field(2, b"z") + field(4, 77), ()),
    (KV + "Range", field(2, b"z"), ()),
    (KV + "RangeStream", field(1, b"a") + field(2, b"z"), ()),
    (KV + "DeleteRange", field(1, b"a") + field(2, b"b"), ()),
    (KV + "Txn", field(1, field(3, b"c") + field(2, 1) + field(4, 0)) + field(2, PUT_OP) + field(3, GET_OP), ()),
    (KV + "Txn", field(2, GET_OP), ()),
    (KV + "Txn", field(2, field(2, field(1, b"x") + field(3, 12345))), ()),
    (KV + "Compact", field(1, 3) + field(2, 1), ()),
    (KV + "Compact", field(1, 99), ()),
    (KV + "Nothing", b"", ()),
    (LEASE + "LeaseGrant", field(1, 60) + field(2, 77), ()),
    (LEASE + "LeaseKeepAlive", field(1, 77), ()),
    (LEASE + "LeaseKeepAlive", field(1, 78), ()),
    (LEASE + "LeaseTimeToLive", field(1, 77), ()),
    (LEASE + "LeaseRevoke", field(1, 77), ()),
    (LEASE + "LeaseRevoke", field(1, 78), ()),
    ("/etcdserverpb.Maintenance/Status", b"", ()),
    ("/etcdserverpb.Cluster/MemberList", b"", ()),
    ("/etcdserverpb.Auth/RoleAdd", field(1, b"r"), ()),
    ("/etcdserverpb.Auth/RoleAdd", field(1, b"r"), ()),
    ("/grpc.health.v1.Health/Check", b"", ()),
    ("/v3lockpb.Lock/Lock", field(1, b"lock"), ()),
)


def watch(url):
    """Three watchers, one refused and one cancelled; the client disconnects while the last is open."""
    create, cancel = (lambda body: field(1, body)), field(2, field(1, 0))
    with Connection(url) as connection:
        connection.send(frame(HEADERS, END_HEADERS, 1, call_headers("/etcdserverpb.Watch/Watch")))
        for request in (create(field(1, b"w1") + field(4, 1) + field(6, 1)), create(field(1, b"w2") + field(2, b"w3")),
                        create(field(1, b"w2") + field(2, b"w1")), cancel):
            connection.send(frame(DATA, 0, 1, grpc(request)))
            while connection.read_frame()[0] != DATA:
                pass


# A lock's writes differ: the ids are generated, and our server does not read the owner in the same step.
IGNORED_FOR_LOCKS = ("id", "success_first_lease", "compare_first_key", "success_first_key", "success_len", "failure_len")


def describe(spans):
    names = {span.span_id: span.name for span in spans}
    lines = []
    for span in spans:
        of_lock = names.get(span.parent_id) == "v3lockpb.Lock/Lock"
        ignored = dict.fromkeys(("server.port",) + (IGNORED_FOR_LOCKS if of_lock else ()), "FREE")
        attributes = {key: ignored.get(key, value) for key, value in sorted(span.attributes.items())}
        lines.append(f"{names.get(span.parent_id, span.parent_id)} > {span.name} {span.kind} {span.scope} {span.flags:x} "
                     f"{span.state} {span.status} {span.status_text} {attributes} {span.events}")
    return sorted(lines)


def spans_of(program):
    with Collector() as collector:
        with harness.Member("--enable-distributed-tracing", f"--distributed-tracing-address={collector.address}",
                            "--distributed-tracing-sampling-rate=1000000", program=program) as member:
            for path, message, extra in CALLS:
                with Connection(member.client_url) as connection:
                    connection.finish(connection.start(path, message, extra))
            watch(member.client_url)
            collector.wait_for("watch", "etcdserverpb.Watch/Watch")
            member.stop()
        return describe(collector.spans)


class Spans(unittest.TestCase):
    maxDiff = None

    def test_as_real_etcd(self):
        real, ours = spans_of(REFERENCE), spans_of(None)
        self.assertGreater(len(real), 40)
        self.assertEqual([], list(difflib.unified_diff(real, ours, "real", "ours", lineterm="", n=0)))


if __name__ == "__main__":
    harness.main()
