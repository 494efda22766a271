#!/usr/bin/env python3
"""Flags that select the cluster: SRV records for etcdctl, discovery flags for a member. They never lead to another
cluster."""

import subprocess
import tempfile
import unittest

import harness
from harness import certificates, dns_server

PLAIN, SECURE = "_etcd-client._tcp.example.test", "_etcd-client-ssl._tcp.example.test"


def ctl(dns, *arguments, endpoint=None, **environment):
    """etcdctl on the machine that uses this DNS; a member at the default address represents the wrong cluster."""
    flags = [f"--endpoints={endpoint}"] if endpoint else []
    return subprocess.run([harness.CTL, *flags, *arguments], capture_output=True, text=True, check=False,
                          timeout=harness.COMMAND_SECONDS_MAX,
                          env=harness.clean_environment({"ETCD_DNS_SERVERS": dns.address, **environment}))


class RefusingDns(dns_server.DnsServer):
    def answer(self, query):
        answer = super().answer(query)
        return answer[:3] + b"\x85" + answer[4:] if self.asked[-1][0].endswith(".refused.test") else answer


class Srv(unittest.TestCase):
    def test_the_search_goes_on_until_a_name_has_records(self):
        with harness.Member() as member, RefusingDns() as dns:
            dns.srv[PLAIN] = [(1, 1, int(member.client_url.rsplit(":", 1)[1]), "localhost")]
            dns.aliases["wild.test"] = "parked.test"
            for domain, search, dots in (("example.test", "wild.test", 5), ("example", "wild.test test", 1),
                                         ("example", "refused.test test.", 5), ("example.test.", "wild.test", 5),
                                         ("example.test", ".", 5)):
                with self.subTest(domain=domain, search=search):
                    done = ctl(dns, f"--discovery-srv={domain}", "put", "k", "v", LOCALDOMAIN=search,
                               RES_OPTIONS=f"ndots:{dots}")
                    self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_long_answers_need_no_tcp(self):
        targets = [f"etcd-{i}.etcd-headless.infrastructure.svc.cluster.example.test" for i in range(7)]
        with harness.Member() as member, dns_server.DnsServer(hosts={target: ["127.0.0.1"] for target in targets}) as dns:
            port = int(member.client_url.rsplit(":", 1)[1])
            dns.srv[PLAIN] = [(1, 1, port, target) for target in targets]
            dns.hosts["many.test"] = ["127.0.0.1"] * 40
            for flag in ("--discovery-srv=example.test", f"--endpoints=many.test:{port}"):
                with self.subTest(flag):
                    done = ctl(dns, flag, "put", "k", "v")
                    self.assertEqual((done.returncode, done.stderr), (0, ""))

    def test_etcdctl_uses_the_cluster_of_the_domain(self):
        with harness.Member() as intended, harness.Member() as other:
            port = int(intended.client_url.rsplit(":", 1)[1])
            with dns_server.DnsServer({PLAIN: [(1, 1, port, "localhost")]}) as dns:
                done = ctl(dns, "--discovery-srv=example.test", "put", "k", "flag")
                self.assertEqual((done.returncode, done.stdout, done.stderr), (0, "OK\n", ""))
                self.assertEqual(intended.ctl("get", "k", "--print-value-only").stdout, "flag\n")
                # The records win over --endpoints, as in etcdctl.
                done = ctl(dns, "--discovery-srv=example.test", "put", "k", "both", endpoint=other.client_url)
                self.assertEqual(done.returncode, 0)
                done = ctl(dns, "put", "k", "variable", ETCDCTL_DISCOVERY_SRV="example.test")
                self.assertEqual(done.returncode, 0)
                self.assertEqual(intended.ctl("get", "k", "--print-value-only").stdout, "variable\n")
                self.assertEqual(other.ctl("get", "k").stdout, "")
                # No secure endpoint is found, so only the given endpoints are used.
                arguments = ("--discovery-srv=example.test", "--insecure-discovery=false", "put", "k", "secure")
                done = ctl(dns, *arguments)
                self.assertEqual(done.returncode, 1)
                self.assertEqual(done.stderr, f'ignoring discovered insecure endpoint "http://localhost.:{port}"\n'
                                              "Error: no endpoints found by the SRV records of example.test\n")
                self.assertEqual(intended.ctl("get", "k", "--print-value-only").stdout, "variable\n")
            with dns_server.DnsServer({PLAIN.replace("client", "client-blue"): [(1, 1, port, "localhost")]}) as dns:
                done = ctl(dns, "--discovery-srv=example.test", "--discovery-srv-name=blue", "put", "k", "named")
                self.assertEqual(done.returncode, 0)
                self.assertEqual(intended.ctl("get", "k", "--print-value-only").stdout, "named\n")

    def test_names_in_certificates(self):
        """A certificate for the domain is valid for every member. One for the member's own name needs a CA file, since SRV
        records can be forged."""
        with tempfile.TemporaryDirectory() as folder:
            authority = certificates.Authority(folder)
            ca_flag = {"arguments": (f"--cacert={authority.file}",)}
            system_ca = {"environment": {"SSL_CERT_FILE": str(authority.file)}}
            for name, trust, code in (("example.test", ca_flag, 0), ("example.test", system_ca, 0), ("localhost", ca_flag, 0),
                                      ("localhost", system_ca, 1), ("other.test", ca_flag, 1)):
                pair = authority.sign(name, names=f"DNS:{name}")
                url = f"https://127.0.0.1:{harness.free_port()}"
                with self.subTest(name=name, trust=trust), harness.Member(f"--cert-file={pair[0]}", f"--key-file={pair[1]}",
                                                                          client_url=url):
                    with dns_server.DnsServer({SECURE: [(1, 1, int(url.rsplit(":", 1)[1]), "localhost")]}) as dns:
                        done = ctl(dns, "--discovery-srv=example.test", "--insecure-discovery=false",
                                   f"--command-timeout={1 if code else 20}s", *trust.get("arguments", ()), "put", "k", "v",
                                   **trust.get("environment", {}))
                    self.assertEqual(done.returncode, code, done.stderr)

    def test_etcdctl_uses_no_other_endpoint(self):
        with dns_server.DnsServer() as dns:
            where = f"on {dns.address}: no such host"
            done = ctl(dns, "--discovery-srv=example.test", "put", "k", "v")
            self.assertEqual((done.returncode, done.stderr),
                             (1, f"Error: dns lookup errors: lookup {SECURE} {where} and lookup {PLAIN} {where}\n"))
            done = ctl(dns, "--discovery-srv-name=blue", "put", "k", "v")
            self.assertEqual(done.returncode, 128)
            self.assertIn("--discovery-srv-name needs the domain", done.stderr)
            done = ctl(dns, "put", "k", "v", ETCDCTL_ENDPOINTS='"10.0.0.1:2379')
            self.assertEqual(done.returncode, 1)
            self.assertIn('for ETCDCTL_ENDPOINTS: parse error on line 1', done.stderr)

    def test_gateway_uses_no_other_endpoint(self):
        with dns_server.DnsServer({PLAIN: [(1, 1, 1, "host.test")]}, {"host.test": ["127.0.0.1"]}) as dns:
            done = harness.run_server("gateway", "start", "--discovery-srv=example.test",
                                      environment={"ETCD_DNS_SERVERS": dns.address})
        self.assertEqual((done.returncode, done.stdout), (1, "no endpoints found\n"))

    def test_member_that_has_a_cluster_needs_no_discovery(self):
        with harness.Member() as member:
            member.ctl("put", "k", "v")
            for flags in (["--discovery-srv=example.test"], ["--discovery-token=t", "--discovery-endpoints=http://127.0.0.1:1"],
                          ["--discovery=http://127.0.0.1:1/t"]):
                member.stop()
                member.flags = ["--initial-cluster=", *flags]
                member.start()
                self.assertEqual(member.ctl("get", "k", "--print-value-only").stdout, "v\n")
                if harness.differs("Metrics and logs"):
                    self.assertTrue(member.log.wait_for("discovery token is ignored", 1))


if __name__ == "__main__":
    harness.main()
