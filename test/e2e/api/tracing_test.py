#!/usr/bin/env python3
"""Distributed tracing: the spans that a collector receives for client calls, and that a faulty collector does no harm."""

import json
import ssl
import tempfile
import unittest

import harness
from harness import certificates
from harness.otlp_collector import Collector
from harness.raw_grpc import Connection, field

TRACE, CALLER = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
PUT = "/etcdserverpb.KV/Put"


def traced(flags):
    return ((b"traceparent", f"00-{TRACE}-{CALLER}-{flags}".encode()),)


class Tracing(unittest.TestCase):
    def start(self, address, rate=1000000, **variables):
        member = harness.Member("--enable-distributed-tracing", f"--distributed-tracing-address={address}",
                                f"--distributed-tracing-sampling-rate={rate}", "--distributed-tracing-instance-id=one",
                                environment={"OTEL_RESOURCE_ATTRIBUTES": "zone=a%20b,service.name=other", **variables})
        self.addCleanup(member.remove)
        return member.start()

    def test_traces_of_callers_are_continued_and_values_are_not_exported(self):
        with Collector() as collector:
            member = self.start(collector.address, rate=0)
            self.assertNotIn("no effect", member.log.text())
            with Connection(member.client_url) as connection:
                for key, extra in ((b"sampled", traced("01")), (b"unsampled", traced("00")), (b"unknown", ())):
                    connection.finish(connection.start(PUT, field(1, key) + field(2, b"the value"), extra))
            body = json.dumps({"key": "anNvbg=="})  # json
            member.get("/v3/kv/put", "POST", body, headers={"Grpc-Metadata-Traceparent": traced("01")[0][1].decode()})
            self.assertEqual(member.stop(), -15)
            spans = collector.wait_for("put")
        calls = [span for span in spans if span.kind == "server"]
        self.assertEqual([span.attributes.get("key") for span in spans if span not in calls], ["sampled", "json"])
        self.assertEqual({span.trace_id for span in spans}, {TRACE})
        self.assertEqual([(span.name, span.parent_id) for span in calls], 2 * [("etcdserverpb.KV/Put", CALLER)])
        self.assertEqual([span.parent_id for span in spans if span not in calls], [span.span_id for span in calls])
        address, port = member.client_url.split("//")[1].split(":")
        for span in calls:
            self.assertEqual(span.attributes, {
                "rpc.method": "etcdserverpb.KV/Put", "rpc.system.name": "grpc", "rpc.response.status_code": "OK",
                "server.address": address, "server.port": int(port)})
        self.assertEqual(spans[0].resource, {"service.name": "etcd", "service.instance.id": "one", "zone": "a b"})
        self.assertNotIn("the value", str([vars(span) for span in spans]))

    def test_spans_are_sent_again_after_the_collector_has_asked_for_a_pause(self):
        with Collector() as collector:
            collector.mode = "throttle"
            self.start(collector.address, OTEL_BSP_SCHEDULE_DELAY="10").ctl("put", "key", "value")
            collector.wait_for_requests(1)
            collector.mode = "accept"
            collector.wait_for("put", "etcdserverpb.KV/Put")

    def test_standard_variables_set_tls_compression_and_limits(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-otel-")))
        certificate, key = map(str, authority.sign("both", "both", "IP:127.0.0.1"))
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(authority.file))
        tls.verify_mode = ssl.CERT_REQUIRED
        tls.load_cert_chain(certificate, key)
        tls.set_alpn_protocols(["h2"])
        with Collector(tls=tls) as collector:
            member = self.start(collector.address, OTEL_EXPORTER_OTLP_CERTIFICATE=str(authority.file),
                                OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE=certificate, OTEL_EXPORTER_OTLP_CLIENT_KEY=key,
                                OTEL_EXPORTER_OTLP_COMPRESSION="gzip", OTEL_BSP_SCHEDULE_DELAY="3600000",
                                OTEL_BSP_MAX_EXPORT_BATCH_SIZE="1", OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT="2",
                                OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT="1", OTEL_EXPORTER_OTLP_HEADERS="a secret")
            member.ctl("put", "\u00e4bc", "v")
            spans = {span.name: span for span in collector.wait_for("put", PUT[1:])}
            self.assertEqual(spans["put"].attributes, {"key": "\u00e4b"})
            self.assertEqual(spans[PUT[1:]].attributes, {"rpc.method": "et"})
            self.assertGreaterEqual(collector.compressed, 2)
            if harness.differs("Metrics and logs"):
                self.assertIn('"variable":"OTEL_EXPORTER_OTLP_HEADERS"', member.log.text())
                self.assertNotIn("a secret", member.log.text())

    @harness.only_ours("Unreadable TLS files for tracing")
    def test_unreadable_tls_files_disable_tracing_instead_of_tls(self):
        with Collector() as collector:
            member = self.start(collector.address, OTEL_EXPORTER_OTLP_CERTIFICATE="/nonexistent/ca.crt")
            member.ctl("put", "a", "b")
            member.stop()
            self.assertRegex(member.log.text(), "distributed tracing is disabled.*open /nonexistent/ca.crt")
            self.assertEqual(collector.connections, [])

    def test_an_unreachable_or_silent_collector_delays_neither_calls_nor_shutdown(self):
        with Collector() as collector:
            collector.mode = "silent"
            for address in (collector.address, f"127.0.0.1:{harness.free_port()}"):
                member = self.start(address)
                member.ctl("put", "a", "b")
                self.assertEqual(member.stop(), -15)
                if harness.differs("Metrics and logs"):
                    self.assertIn("dropped trace spans", member.log.text())


if __name__ == "__main__":
    harness.main(at_a_time=2)
