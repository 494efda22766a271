#!/usr/bin/env python3
"""SRV discovery with DNS answers that are incomplete or misleading: no minority founds a cluster."""

import struct
import unittest

import harness
from harness import dns_server

PLAIN, SECURE = "_etcd-server._tcp.example.test", "_etcd-server-ssl._tcp.example.test"
RETRYING = "SRV discovery is incomplete; retrying"
SERVER_FAILURE = 2


class FailingDns(dns_server.DnsServer):
    """Answers queries for the TLS service with SERVFAIL while `fails` is set."""
    fails = True

    def answer(self, query):
        answer = super().answer(query)
        failed = self.fails and self.asked[-1][0] == SECURE
        return answer[:2] + struct.pack(">H", 0x8580 | SERVER_FAILURE) + answer[4:] if failed else answer


class IncompleteAnswers(unittest.TestCase):
    def founder(self, dns, **environment):
        member = harness.Member("--initial-cluster=", "--discovery-srv=example.test", name="a",
                                environment={"ETCD_DNS_SERVERS": dns.address, **environment})
        self.addCleanup(member.remove)
        dns.srv[PLAIN] = [(1, 1, int(member.peer_url.rsplit(":", 1)[1]), "127.0.0.1")]
        return member

    def test_an_unresolved_target_is_waited_for_and_then_refused(self):
        with dns_server.DnsServer() as dns:
            member = self.founder(dns)
            dns.srv[PLAIN] += [(1, 1, 1, "b.example.test"), (1, 1, 1, "c.example.test")]
            self.assertEqual(member.launch().wait(120), 1)
            self.assertIn(RETRYING, member.log.text())
            self.assertRegex(member.log.lines[-1], "still incomplete.*c.example.test")
            self.assertFalse((member.data_dir / "member/wal").exists())

    def test_a_stale_record_is_skipped_if_most_resolve(self):
        with dns_server.DnsServer() as dns:
            members = [self.founder(dns), self.founder(dns)]
            members[1].name = "b"
            dns.srv[PLAIN] = [(1, 1, int(member.peer_url.rsplit(":", 1)[1]), "127.0.0.1") for member in members]
            dns.srv[PLAIN].append((1, 1, 1, "stale.example.test"))
            for member in [member.launch() for member in members]:
                self.assertTrue(member.log.wait_for(harness.READY, 120), member.log.text())
            self.assertEqual(len(members[0].ctl("member", "list").stdout.splitlines()), 2)

    def test_a_joining_member_does_not_wait_for_a_stale_record(self):
        with dns_server.DnsServer() as dns, harness.Member() as first:
            member = self.founder(dns)
            member.flags.append("--initial-cluster-state=existing")
            dns.srv[PLAIN] += [(1, 1, int(first.peer_url.rsplit(":", 1)[1]), "127.0.0.1"), (1, 1, 1, "stale.example.test")]
            first.ctl("member", "add", "a", f"--peer-urls={member.peer_url}", "--learner")
            self.assertNotIn(RETRYING, member.start().log.text())

    def test_a_failed_query_is_repeated(self):
        with FailingDns() as dns:
            member = self.founder(dns).launch()
            self.assertTrue(member.log.wait_for(RETRYING, harness.START_SECONDS_MAX), member.log.text())
            dns.fails = False
            self.assertTrue(member.log.wait_for(harness.READY, harness.START_SECONDS_MAX), member.log.text())

    def test_members_with_and_without_tls_stay_distinct(self):
        with dns_server.DnsServer({SECURE: [(1, 1, harness.free_port(), "127.0.0.1")]}) as dns:
            member = self.founder(dns)
            dns.srv[PLAIN].append((1, 1, harness.free_port(), "127.0.0.1"))
            self.assertTrue(member.launch().log.wait_for("starting local member", harness.START_SECONDS_MAX))
            nodes = [line["node"] for line in member.log_objects() if "node" in line]
            self.assertEqual(len({node.split("=")[0] for node in nodes}), 3, nodes)

    def test_a_target_gets_no_search_domain(self):
        hosts = {"a.example.test": ["127.0.0.1"], "a.example.test.wild.test": ["127.0.0.9"]}
        with dns_server.DnsServer(hosts=hosts) as dns:
            member = self.founder(dns, LOCALDOMAIN="wild.test", RES_OPTIONS="ndots:5")
            dns.srv[PLAIN] = [(*dns.srv[PLAIN][0][:3], "a.example.test")]
            member.start()
            self.assertNotIn("a.example.test.wild.test", [name for name, _ in dns.asked])


if __name__ == "__main__":
    harness.main(at_a_time=4)
