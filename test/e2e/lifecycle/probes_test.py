#!/usr/bin/env python3
"""/livez, /readyz and /health are answered before a member is ready, while its clients wait as they do in etcd."""

import json
import shutil
import tempfile
import unittest

import harness
from harness import Cluster, Member, http_request, wait_until
from harness.etcdutl import utl
from harness.faulty_disk import FaultyDisk
from harness.store_damage import store_of, wait_for_line

STARTING = "this member is starting"


def add_metrics_url(member):
    url = f"http://127.0.0.1:{harness.free_port()}"
    member.flags.append(f"--listen-metrics-urls={url}")
    return url


def is_live(url):
    try:
        return http_request(url, "/livez")[0] == 200
    except ConnectionError:  # The port is not bound yet, or is changing hands.
        return False


class Probes(unittest.TestCase):
    def check_starting(self, url):
        wait_until("/livez", lambda: is_live(url))
        status, _, body = http_request(url, "/readyz")
        self.assertEqual((status, STARTING in body.decode()), (503, True))
        status, _, body = http_request(url, "/health?serializable=true")
        self.assertEqual((status, json.loads(body)["health"]), (503, "false"))

    def send_read(self, member):
        connection = harness.http_connection(member.client_url, 90)
        self.addCleanup(connection.close)
        connection.request("POST", "/v3/kv/range", '{"key":"a2V5"}')
        return connection

    def check_read(self, connection):
        self.assertEqual(json.loads(connection.getresponse().read())["kvs"][0]["value"], "dmFsdWU=")

    def test_while_a_go_directory_is_imported(self):
        disk = FaultyDisk(self.enterContext(tempfile.TemporaryDirectory()))
        with Member() as member:
            member.ctl("put", "key", "value")
            member.stop()
            self.assertEqual(utl("migrate", "--data-dir", member.data_dir, "--target-version", "3.7").returncode, 0)
            shutil.rmtree(store_of(member))
            metrics_url = add_metrics_url(member)
            member.environment = disk.environment
            disk.stall()
            member.launch()
            self.check_starting(metrics_url)
            reads = [self.send_read(member) for _ in range(80)]
            self.check_starting(member.client_url)
            self.assertNotIn("took over the database", member.log.text())
            disk.slow_down()
            for read in reads:
                self.check_read(read)
            self.assertIn("took over the database", member.log.text())
            for url in (metrics_url, member.client_url):
                self.assertEqual(http_request(url, "/readyz")[0], 200)

    def test_while_there_is_no_quorum(self):
        with Cluster() as cluster:
            cluster.put("key", "value")
            for member in cluster.members:
                member.kill()
            member = cluster.members[0]
            metrics_url = add_metrics_url(member)
            wait_for_line(member.launch(), "serving metrics")
            read = self.send_read(member)
            self.check_starting(member.client_url)
            self.assertIn(b"etcd_server_has_leader 0", http_request(metrics_url, "/metrics")[2])
            cluster.start()
            self.check_read(read)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Probes during a start")
