#!/usr/bin/env python3
"""Host names that resolve slowly or not at all delay nothing else, and the addresses that a member can listen on.

The tests run in mount and network namespaces of their own, with an empty hosts file and a DNS server on the loopback. That
server never answers for SILENT, and the system's resolver is set to wait longer for it than any test does."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from pathlib import Path

import harness
from harness import certificates, dns_server

SILENT = "pending.example.test"
UNSHARE = ["unshare", "--map-root-user", "--mount", "--net"]
IS_ISOLATED = "NAME_LOOKUP_TEST_ISOLATED" in os.environ
FILES = {"hosts": "", "nsswitch.conf": "hosts: files dns\n",
         "resolv.conf": "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n"}


class PartlySilentDns(dns_server.DnsServer):
    """Does not answer for SILENT or for reverse lookups."""

    def answer(self, query):
        answer = super().answer(query)
        name = self.asked[-1][0]
        return None if name == SILENT or name.endswith(".arpa") else answer


class FailingDomain(dns_server.DnsServer):
    """Answers for the names in failing.test with SERVFAIL."""

    def answer(self, query):
        answer = super().answer(query)
        return answer[:3] + b"\x82" + answer[4:] if self.asked[-1][0].endswith(".failing.test") else answer


class WithoutEdns(dns_server.DnsServer):
    """Answers a query that has an additional record with FORMERR."""

    def answer(self, query):
        answer = super().answer(query)
        return answer[:3] + b"\x81\x00\x01\x00\x00" + answer[8:] if query[11] else answer


@contextlib.contextmanager
def tcp_name_server(address, hosts, delay=0):
    """Answers each connection after `delay` seconds."""
    def serve(connection):
        with contextlib.suppress(OSError), connection, connection.makefile("rb") as queries:
            time.sleep(delay)
            while size := queries.read(2):
                answer = table.answer(queries.read(int.from_bytes(size)))
                connection.sendall(len(answer).to_bytes(2) + answer)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()

    with dns_server.DnsServer(hosts=hosts) as table, socket.create_server((address, 53)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        try:
            yield
        finally:
            listener.shutdown(socket.SHUT_RDWR)


def with_host(url, host):
    return url.replace("127.0.0.1", host)


def connect(server):
    return socket.create_connection(("127.0.0.1", int(server.client_url.rsplit(":", 1)[1])))


def lookup_threads(server):
    found = set()
    for task in Path(f"/proc/{server.process.pid}/task").iterdir():
        with contextlib.suppress(OSError):  # It has ended.
            if (task / "comm").read_text() == "etcd-lookup\n":
                found.add(task.name)
    return found


class Processes(unittest.TestCase):
    def managed(self, member):
        self.addCleanup(member.remove)
        return member

    def expect_ready(self, member, text=harness.READY):
        self.assertTrue(member.log.wait_for(text, harness.START_SECONDS_MAX), member.log.text())

    def proxy(self, ready, *arguments):
        proxy = self.managed(harness.Member())
        proxy.command = lambda: [harness.SERVER, *(argument.format(proxy.client_url[7:]) for argument in arguments)]
        self.expect_ready(proxy.launch(), ready)
        return proxy


class OldNameServer(Processes):
    def test_the_switch_of_go_turns_edns_off(self):
        with WithoutEdns(hosts={"etcd.example.test": ["127.0.0.1"]}) as dns, harness.Member() as member:
            harness.ctl("put", "key", "value", endpoint=member.client_url.replace("127.0.0.1", "etcd.example.test"),
                        environment={"ETCD_DNS_SERVERS": dns.address, "GODEBUG": "netedns0=0", "RES_OPTIONS": "edns0"})


@unittest.skipUnless(IS_ISOLATED, "needs mount and network namespaces")
class Names(Processes):
    dns = None

    def cluster(self, hosts, *flags, **options):
        """Not started. Each member advertises one of the host names."""
        cluster = harness.Cluster(*flags, size=len(hosts), **options)
        self.addCleanup(cluster.__exit__)
        listen = [f"--listen-peer-urls={member.peer_url}" for member in cluster.members]
        for member, host in zip(cluster.members, hosts):
            self.dns.hosts[host] = ["127.0.0.1"]
            member.peer_url = with_host(member.peer_url, host)
        for member, flag in zip(cluster.members, listen):
            member.flags = [f"--initial-cluster={cluster.initial()}", flag, *flags]
        return cluster

    def test_peers_reconnect_while_another_name_hangs(self):
        cluster = self.cluster(["a.example.test", "b.example.test", SILENT])
        a, b, _ = cluster.members
        for member in (a.launch(), b.launch()):
            self.expect_ready(member)
        b.restart()
        cluster.put("k", "v", at=a)
        self.assertEqual(b.ctl("get", "k").stdout, "k\nv\n")
        self.assertTrue(a.log.wait_for(f"lookup {SILENT}", harness.START_SECONDS_MAX), a.log.text())
        a.stop()  # The lookup that still runs does not keep the process.

    @harness.only_ours("Host names that do not")
    def test_a_member_joins_while_another_name_does_not_resolve(self):
        cluster = self.cluster(["c.example.test", "d.example.test", "gone.example.test"], "--strict-reconfig-check=false")
        cluster.start()
        cluster.members[2].stop()
        del self.dns.hosts["gone.example.test"]
        cluster.put("k", "v")
        joiner = cluster.add(learner=True)
        # One URL is spelled differently, and only that one needs a lookup.
        joiner.flags[0] = joiner.flags[0].replace("c.example.test", "127.0.0.1")
        joiner.start()
        self.assertNotIn("failed to resolve URL Host", joiner.log.text())
        harness.wait_until("the key", lambda: joiner.ctl("get", "k", "--consistency=s").stdout == "k\nv\n")

    @harness.only_ours("Host names that do not")
    def test_a_peer_certificate_matches_by_one_name_while_others_hang(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        authority = certificates.Authority(folder.name)
        certificate, key = authority.sign("peer", "peer", f"DNS:{SILENT},DNS:e.example.test,DNS:f.example.test")
        flags = [f"--peer-cert-file={certificate}", f"--peer-key-file={key}", f"--peer-trusted-ca-file={authority.file}"]
        cluster = self.cluster(["e.example.test", "f.example.test"], *flags, "--peer-client-cert-auth", peer_scheme="https")
        cluster.start()
        cluster.put("k", "v")
        self.assertNotIn("does not match any of DNSNames", cluster.members[0].log.text())

    def test_clients_use_the_endpoint_that_resolves(self):
        self.dns.hosts["g.example.test"] = ["127.0.0.1"]
        member = self.managed(harness.Member()).start()
        endpoints = ",".join(with_host(member.client_url, host) for host in (SILENT, "g.example.test"))
        harness.ctl("put", "k", "v", endpoint=endpoints)
        proxy = self.proxy("started gRPC proxy", "grpc-proxy", "start", f"--endpoints={endpoints}", "--listen-addr={}")
        self.assertEqual(proxy.ctl("get", "k").stdout, "k\nv\n")
        alone = harness.ctl("get", "k", "--dial-timeout=1s", "--command-timeout=1s", endpoint=f"{SILENT}:1", check=False)
        self.assertIn("deadline exceeded", alone.stderr)

    def test_srv_records_in_the_eighth_search_domain(self):
        member = self.managed(harness.Member()).start()
        self.dns.srv["_etcd-client._tcp.etcd.d7.test"] = [(1, 1, int(member.client_url.rsplit(":", 1)[1]), "localhost")]
        search = " ".join(f"d{i}.test" for i in range(8))
        subprocess.run([harness.CTL, "--discovery-srv=etcd", "put", "k", "v"], check=True, capture_output=True,
                       timeout=harness.COMMAND_SECONDS_MAX, env=harness.clean_environment({"LOCALDOMAIN": search}))

    @harness.only_ours("Host names that do not")
    def test_localhost_needs_no_hosts_file_and_no_dns(self):
        member = self.managed(harness.Member())
        member.client_url, member.peer_url = with_host(member.client_url, "localhost"), with_host(member.peer_url, "localhost")
        member.start().ctl("put", "k", "v")
        gateway = self.proxy("ready to proxy", "gateway", "start", f"--endpoints={member.client_url}", "--listen-addr={}")
        self.assertEqual(gateway.ctl("get", "k").stdout, "k\nv\n")
        self.assertEqual([name for name, _ in self.dns.asked if name.startswith("localhost")], [])


@unittest.skipUnless(IS_ISOLATED, "needs mount and network namespaces")
class Gateway(Processes):
    def gateway(self, member, text, path="/etc/resolv.conf"):
        """It has a file of its own at `path`, which this returns too."""
        file = member.root / Path(path).name
        file.write_text(text)
        gateway = self.managed(harness.Member())
        gateway.command = lambda: ["unshare", "--mount", "sh", "-c", f'mount --bind "$0" {path} && exec "$@"', file,
                                   harness.SERVER, "gateway", "start", f"--listen-addr={gateway.client_url[7:]}",
                                   f"--endpoints={with_host(member.client_url, 'backend')}"]
        self.expect_ready(gateway.launch(), "ready to proxy")
        return gateway, file

    def test_the_name_server_moves(self):
        member, hosts = self.managed(harness.Member()).start(), {"backend": ["127.0.0.1"]}
        with dns_server.DnsServer(hosts=hosts, listen=("127.0.0.2", 53)):
            gateway, file = self.gateway(member, "nameserver 127.0.0.2\n")
        with dns_server.DnsServer(hosts=hosts, listen=("127.0.0.33", 53)):
            file.write_text("nameserver 127.0.0.33\n")
            gateway.ctl("put", "k", "v")

    def test_the_hosts_file_changes(self):
        member = self.managed(harness.Member()).start()
        gateway, file = self.gateway(member, "127.0.0.1 backend\n", "/etc/hosts")
        gateway.ctl("put", "k", "v")
        file.write_text("127.0.0.77 backend\n")
        with socket.create_server(("127.0.0.77", int(member.client_url.rsplit(":", 1)[1]))) as moved, connect(gateway):
            moved.settimeout(harness.COMMAND_SECONDS_MAX)
            moved.accept()[0].close()

    def test_lookups_share_a_thread_that_ends_when_it_is_idle(self):
        member = self.managed(harness.Member()).start()
        gateway, _ = self.gateway(member, "127.0.0.1 backend\n", "/etc/hosts")

        def threads_after_a_request():
            self.assertEqual(harness.http_request(gateway.client_url, "/version")[0], 200)
            return lookup_threads(gateway)
        # A pause of the machine may end the thread between two requests.
        harness.wait_until("a thread that outlasts ten lookups",
                           lambda: set.intersection(*(threads_after_a_request() for _ in range(10))), 20)
        harness.wait_until("the end of the thread", lambda: not lookup_threads(gateway))

    def test_a_hanging_lookup_does_not_delay_the_stop(self):
        member = self.managed(harness.Member()).start()
        with dns_server.DnsServer(hosts={"backend": ["127.0.0.1"]}, listen=("127.0.0.7", 53)):
            gateway, file = self.gateway(member, "nameserver 127.0.0.7\n")
        with socket.socket(type=socket.SOCK_DGRAM) as silent:
            silent.bind(("127.0.0.8", 53))
            silent.settimeout(harness.COMMAND_SECONDS_MAX)
            file.write_text("nameserver 127.0.0.8\noptions timeout:30 attempts:5\n")
            with connect(gateway):
                silent.recv(512)
                gateway.process.terminate()
                self.assertEqual(gateway.process.wait(harness.COMMAND_SECONDS_MAX), -signal.SIGTERM)

    def test_the_first_name_server_falls_silent(self):
        member, hosts = self.managed(harness.Member()).start(), {"backend": ["127.0.0.1"]}
        with dns_server.DnsServer(hosts=hosts, listen=("127.0.0.6", 53)), socket.socket(type=socket.SOCK_DGRAM) as silent:
            gateway, file = self.gateway(member, "nameserver 127.0.0.6\n")
            silent.bind(("127.0.0.5", 53))
            file.write_text("nameserver 127.0.0.5\nnameserver 127.0.0.6\n")
            gateway.ctl("put", "k", "v", "--dial-timeout=20s", "--command-timeout=20s")

    def test_a_name_server_accepts_tcp_and_never_answers(self):
        member = self.managed(harness.Member()).start()
        with tcp_name_server("127.0.0.10", {"backend": ["127.0.0.1"]}), socket.create_server(("127.0.0.11", 53)) as silent:
            sound = "nameserver 127.0.0.10\noptions use-vc\n"
            gateway, file = self.gateway(member, sound)
            file.write_text("nameserver 127.0.0.11\noptions use-vc timeout:1 attempts:1\n")
            silent.settimeout(harness.COMMAND_SECONDS_MAX)
            for _ in range(5):  # more than the threads that one name gets
                with connect(gateway):
                    self.addCleanup(silent.accept()[0].close)
                    time.sleep(1.1)
            file.write_text(sound)
            harness.wait_until("an answer", lambda: gateway.ctl("put", "k", "v", check=False).returncode == 0, 20)

    def test_a_silent_tcp_server_is_skipped_and_a_slow_one_is_not(self):
        member = self.managed(harness.Member()).start()
        with tcp_name_server("127.0.0.12", {"backend": ["127.0.0.1"]}), socket.create_server(("127.0.0.13", 53)):
            self.gateway(member, "nameserver 127.0.0.13\nnameserver 127.0.0.12\noptions use-vc timeout:2\n")
        with tcp_name_server("127.0.0.14", {"backend": ["127.0.0.1"]}, delay=1.5):
            self.gateway(member, "nameserver 127.0.0.14\noptions use-vc timeout:20 attempts:1\n")

    def test_a_search_domain_fails(self):
        member = self.managed(harness.Member()).start()
        with FailingDomain(hosts={"backend.sound.test": ["127.0.0.1"]}, listen=("127.0.0.4", 53)):
            gateway, _ = self.gateway(member, "nameserver 127.0.0.4\nsearch failing.test sound.test\n")
            gateway.ctl("put", "k", "v")


class Wildcards(Processes):
    @harness.only_ours("Listening on both")
    def test_a_member_listens_on_both_wildcard_addresses(self):
        with socket.socket(socket.AF_INET6) as probe:
            try:
                probe.bind(("::1", 0))
            except OSError:
                self.skipTest("needs IPv6")
        member = self.managed(harness.Member())
        urls = {"client": member.client_url, "peer": member.peer_url, "metrics": f"http://127.0.0.1:{harness.free_port()}"}
        member.flags = [f"--listen-{kind}-urls={with_host(url, '0.0.0.0')},{with_host(url, '[::]')}"
                        for kind, url in urls.items()]
        member.start()
        for host in ("127.0.0.1", "[::1]"):
            for kind, path in (("client", "/version"), ("peer", "/members"), ("metrics", "/metrics")):
                self.assertEqual(harness.http_request(with_host(urls[kind], host), path)[0], 200, (host, kind))


def run_isolated():
    with tempfile.TemporaryDirectory() as folder:
        tempfile.tempdir = folder
        harness.leave_network()  # brings the loopback up
        for name, text in FILES.items():
            Path(folder, name).write_text(text)
            subprocess.run(["mount", "--bind", Path(folder, name), f"/etc/{name}"], check=True)
        with PartlySilentDns(listen=("127.0.0.1", 53)) as Names.dns:
            harness.main(at_a_time=3)


if __name__ == "__main__":
    if IS_ISOLATED:
        run_isolated()
    elif subprocess.run([*UNSHARE, "true"], check=False).returncode == 0:
        os.execvpe(UNSHARE[0], [*UNSHARE, sys.executable, *sys.argv], {**os.environ, "NAME_LOOKUP_TEST_ISOLATED": "1"})
    else:
        harness.main()
