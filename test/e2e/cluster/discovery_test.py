#!/usr/bin/env python3
"""Cluster discovery through an etcd, the v2 keys API and SRV records: a discovery service that is unreachable, full or wrong,
and a restart with the same flags once there is data."""

import base64
import http.server
import json
import socket
import tempfile
import threading
import unittest
import urllib.parse

import harness
from harness import STEADY_5S, certificates, dns_server, wait_until

SIZE = "/_etcd/registry/{}/_config/size"
FORM = {"Content-Type": "application/x-www-form-urlencoded"}


def founder(name, *flags, **options):
    return harness.Member("--initial-cluster=", STEADY_5S, *flags, name=name, **options)


def start_all(members):
    for member in members:
        member.launch()
    for member in members:
        if not member.log.wait_for(harness.READY, harness.START_SECONDS_MAX):
            raise AssertionError(f"{member.name} did not become ready:\n{member.log.text()}")


class ForwardProxy(http.server.ThreadingHTTPServer):
    """Connects to `target`, whatever host a URL names."""

    def __init__(self, target):
        self.target, self.paths, self.users = target, [], []
        self.drops_next_put_response = False
        super().__init__(("127.0.0.1", harness.free_port()), ForwardHandler)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class ForwardHandler(http.server.BaseHTTPRequestHandler):
    def forward(self):
        self.server.paths.append(self.path)
        self.server.users.append(self.headers["Proxy-Authorization"])
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path = urllib.parse.urlsplit(self.path)._replace(scheme="", netloc="").geturl()
        code, _, answer = harness.http_request(self.server.target, path, self.command, body, FORM if body else None)
        if self.command == "PUT" and self.server.drops_next_put_response:
            self.server.drops_next_put_response = False
            return
        self.send_response(code)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    do_GET = do_PUT = do_DELETE = forward

    def log_message(self, *_):
        pass


class Discovery(unittest.TestCase):
    def managed(self, *members):
        for member in members:
            self.addCleanup(member.remove)
        return members

    def expect_refusal(self, member, error):
        member.launch()
        self.assertEqual(member.wait(), 1, member.log.text())
        self.assertIn(f"failed to join discovery cluster ({error})", member.log.text())
        self.assertIn("do not reuse discovery token; generate a new one to bootstrap a cluster", member.log.text())

    def check_cluster(self, members, latecomer, error):
        start_all(members)
        members[0].ctl("put", "k", "v")
        for member in members:
            self.assertEqual(member.ctl("get", "k", "--print-value-only").stdout, "v\n")
        self.assertEqual(len(members[0].ctl("member", "list").stdout.splitlines()), len(members))
        self.expect_refusal(latecomer, error)

    def test_bootstrap_through_v3_discovery(self):
        with harness.Member() as service:
            flags = ["--discovery-token=abc", f"--discovery-endpoints={service.client_url}"]
            early, = self.managed(founder("lonely", *flags))
            self.expect_refusal(early, "discovery: size key not found")
            service.ctl("put", SIZE.format("abc"), "3")
            members = self.managed(*(founder(name, *flags) for name in "abc"))
            late, = self.managed(founder("late", *flags))
            self.check_cluster(members, late, "discovery: cluster is full")
            registered = service.ctl("get", "--prefix", "/_etcd/registry/abc/members/", "--print-value-only").stdout.split()
            self.assertEqual(sorted(registered), [f"{member.name}={member.peer_url}" for member in members])
        # With existing data, the same flags work without contacting the service, which is gone.
        members[1].stop()
        members[1].start()
        self.assertTrue(members[1].log.wait_for("discovery token is ignored since cluster already initialized", 1))
        wait_until("the member to catch up", lambda: members[1].ctl("get", "k", check=False).stdout == "k\nv\n")

    def test_bootstrap_through_v2_discovery(self):
        with harness.Member("--enable-v2") as service:
            path = "/v2/keys/discovery/6c007a14875d53d9bf0ef5a6fc0257c817f0fb83"
            url = f"--discovery={service.client_url}{path}"
            early, = self.managed(founder("lonely", url))
            self.expect_refusal(early, "discovery: size key not found")
            code, headers, body = service.get(path + "/_config/size", "PUT", "value=2", FORM)
            self.assertEqual((code, headers["X-Etcd-Index"]), (201, "1"))
            self.assertEqual(json.loads(body)["node"]["value"], "2")
            members = self.managed(founder("a", url), founder("b", url))
            late, = self.managed(founder("late", url))
            self.check_cluster(members, late, "discovery: cluster is full")
            # As 3.2 does by default, a member that registers too late serves clients as a proxy, also after a restart.
            proxy, = self.managed(founder("proxy", url, "--discovery-fallback=proxy"))
            for _ in range(2):
                proxy.launch()
                ready = proxy.log.wait_for("ready to proxy client requests", harness.START_SECONDS_MAX)
                self.assertTrue(ready, proxy.log.text())
                self.assertEqual(proxy.ctl("get", "k", "--print-value-only").stdout, "v\n")
                proxy.stop()
            self.assertEqual([service.get(f"/new?size={size}")[0] for size in ("", "0", "00", "100", "x")], [400] * 5)
            code, _, token = service.get("/new?size=1")
            self.assertTrue(token.decode().startswith(f"{service.client_url}/v2/keys/discovery/"), token)
            alone, = self.managed(founder("alone", f"--discovery={token.decode()}"))
            alone.start()
            self.assertEqual(service.ctl("get", "--prefix", "").stdout, "")  # invisible to v3 clients

    def test_a_lost_response_is_not_a_duplicate_id(self):
        with harness.Member("--enable-v2") as service, ForwardProxy(service.client_url) as proxy:
            service.get("/v2/keys/t/_config/size", "PUT", "value=1", FORM)
            proxy.drops_next_put_response = True
            member, = self.managed(founder("a", f"--discovery=http://127.0.0.1:{proxy.server_port}/v2/keys/t"))
            member.start().ctl("put", "k", "v")
            self.assertFalse(proxy.drops_next_put_response)

    @harness.only_ours("Key files that are pipes")
    def test_a_size_written_with_echo(self):
        with harness.Member() as service:
            service.ctl("put", SIZE.format("t"), stdin="1\n")
            member, = self.managed(founder("a", "--discovery-token=t", f"--discovery-endpoints={service.client_url}"))
            member.start().ctl("put", "k", "v")

    def test_the_service_is_reached_through_a_proxy(self):
        with harness.Member("--enable-v2") as service, ForwardProxy(service.client_url) as proxy:
            service.get("/v2/keys/t/_config/size", "PUT", "value=1", FORM)
            member, = self.managed(founder("a", "--discovery=http://service.invalid/v2/keys/t",
                                           f"--discovery-proxy=http://user:p%40ss@127.0.0.1:{proxy.server_port}"))
            member.start()
            self.assertIn("http://service.invalid/v2/keys/t/_config/size", proxy.paths)
            self.assertEqual(set(proxy.users), {"Basic " + base64.b64encode(b"user:p@ss").decode()})

    def test_bootstrap_through_srv_records(self):
        members = self.managed(*(founder(name, "--discovery-srv=example.test", "--discovery-srv-name=blue") for name in "ab"))
        for member in members:
            member.peer_url = member.peer_url.replace("127.0.0.1", "localhost")
            member.flags.append(f"--listen-peer-urls={member.peer_url.replace('localhost', '127.0.0.1')}")
        records = [(1, 1, int(member.peer_url.rsplit(":", 1)[1]), "localhost") for member in members]
        with dns_server.DnsServer({"_etcd-server-blue._tcp.example.test": records}) as dns:
            for member in members:
                member.environment["ETCD_DNS_SERVERS"] = dns.address
            start_all(members)
            self.assertEqual(len(members[0].ctl("member", "list").stdout.splitlines()), 2)
            unknown, = self.managed(founder("c", "--discovery-srv=example.test", environment={"ETCD_DNS_SERVERS": dns.address}))
            unknown.launch()
            self.assertEqual(unknown.wait(), 1)
            self.assertIn("error querying DNS SRV records for _etcd-server lookup _etcd-server._tcp.example.test on "
                          f"{dns.address}: no such host", unknown.log.text())

    def test_srv_records_of_members_with_tls(self):
        """Without a CA file they trust the system's CAs, and any peer with a certificate for the domain."""
        with tempfile.TemporaryDirectory() as folder:
            authority = certificates.Authority(folder)
            for domain, good in (("example.test", True), ("other.test", False)):
                certificate, key = authority.sign(domain, names=f"DNS:{domain}")
                members = self.managed(*(founder(name, "--discovery-srv=example.test", f"--peer-cert-file={certificate}",
                                                 f"--peer-key-file={key}", peer_scheme="https",
                                                 environment={"SSL_CERT_FILE": str(authority.file)}) for name in "ab"))
                records = [(1, 1, int(member.peer_url.rsplit(":", 1)[1]), "localhost") for member in members]
                with dns_server.DnsServer({"_etcd-server-ssl._tcp.example.test": records}) as dns:
                    for member in members:
                        member.flags.append(f"--listen-peer-urls={member.peer_url}")
                        member.peer_url = member.peer_url.replace("127.0.0.1", "localhost")
                        member.environment["ETCD_DNS_SERVERS"] = dns.address
                    if good:
                        start_all(members)
                        self.assertEqual(members[0].ctl("member", "list").stdout.count("https://localhost"), 2)
                        continue
                    # Failed probes are logged once in 30 s, so the first one must reach the peer.
                    self.assertTrue(members[1].launch().log.wait_for("serving peer traffic", harness.START_SECONDS_MAX))
                    members[0].launch()
                    self.assertTrue(members[0].log.wait_for("not example.test", harness.START_SECONDS_MAX),
                                    members[0].log.text())

    def test_srv_host_names_match_an_advertised_ip_address(self):
        """The IP form: the records have names, the member announces its address."""
        member, = self.managed(founder("infra0", "--discovery-srv=example.test"))
        port = int(member.peer_url.rsplit(":", 1)[1])
        with dns_server.DnsServer({"_etcd-server._tcp.example.test": [(1, 1, port, "infra0.example.test")]},
                                  {"infra0.example.test": ["127.0.0.1"]}) as dns:
            member.environment["ETCD_DNS_SERVERS"] = dns.address
            member.start()
            self.assertIn(f"http://infra0.example.test:{port}", member.ctl("member", "list").stdout)

    def test_an_unreachable_service_is_retried(self):
        with harness.Member("--enable-v2") as service:
            service.get("/v2/keys/t/_config/size", "PUT", "value=1", FORM)  # first, because a missing size is a final error
            service.stop()
            waiting, = self.managed(founder("a", f"--discovery={service.client_url}/v2/keys/t"))
            waiting.launch()
            self.assertTrue(waiting.log.wait_for("retry connecting to discovery service", harness.START_SECONDS_MAX))
            service.start()
            self.assertTrue(waiting.log.wait_for(harness.READY, harness.START_SECONDS_MAX), waiting.log.text())


class V2Api(unittest.TestCase):
    """As used by curl and the v2 clients."""

    def test_members(self):
        """The members API that the manual of 3.2 points to."""
        with harness.Member("--enable-v2") as member:
            def call(method, below="", urls=None, kind="application/json"):
                body = None if urls is None else json.dumps({"peerURLs": urls})
                code, _, text = member.get("/v2/members" + below, method, body, {"Content-Type": kind})
                return code, json.loads(text) if text else None
            self.assertEqual(call("POST", urls=["http://127.0.0.1:1"], kind="text/plain")[0], 415)
            for wrong in (["nowhere"], [5], [], "x"):
                self.assertEqual(call("POST", urls=wrong)[0], 400, wrong)
            self.assertEqual(call("DELETE", "/77")[0], 404)
            self.assertEqual(call("POST", urls=[member.peer_url])[0], 409)
            # An existing member is not added again: with a second voter there would be no leader.
            own = call("GET")[1]["members"][0]
            self.assertEqual(call("PUT", "/" + own["id"], ["http://127.0.0.1:2"]), (204, None))
            self.assertEqual(call("GET")[1]["members"], [own | {"peerURLs": ["http://127.0.0.1:2"]}])
            code, added = call("POST", urls=["http://127.0.0.1:1"])
            self.assertEqual((code, added["peerURLs"]), (201, ["http://127.0.0.1:1"]))
            self.assertIn(added["id"], member.ctl("member", "list", "--consistency=s").stdout)

    def test_v2_commands(self):
        """ETCDCTL_API=2, as the manual of 3.2 has it."""
        with harness.Member("--enable-v2") as member:
            def v2_ctl(*words, code=0, **options):
                done = member.ctl(*words, check=False, environment={"ETCDCTL_API": "2"}, **options)
                self.assertEqual(done.returncode, code, done.stderr)
                return done.stdout if code == 0 else done.stderr

            self.assertEqual(v2_ctl("set", "/foo", "bar"), "bar\n")
            self.assertEqual(v2_ctl("get", "foo"), "bar\n")
            self.assertIn('"action":"get"', v2_ctl("get", "foo", "--output=json"))
            self.assertEqual(v2_ctl("mk", "/foo", "x", code=4), "Error:  105: Key already exists (/foo) [1]\n")
            self.assertEqual(v2_ctl("mkdir", "/dir"), "")
            self.assertEqual(v2_ctl("set", "/dir/a", stdin="from stdin"), "from stdin\n")
            self.assertEqual(v2_ctl("set", "/dir/a", "b", "--swap-with-value=x", code=4),
                             "Error:  101: Compare failed ([x != from stdin]) [3]\n")
            self.assertEqual(v2_ctl("ls", "-p", "--recursive"), "/dir/\n/dir/a\n/foo\n")
            self.assertEqual(v2_ctl("update", "/dir/a", "c"), "c\n")
            self.assertEqual(v2_ctl("watch", "/dir", "--recursive", "--after-index=3"), "[update] /dir/a\nc\n")
            self.assertEqual(v2_ctl("rmdir", "/dir", code=4), "Error:  108: Directory not empty (/dir) [4]\n")
            self.assertEqual(v2_ctl("rm", "/foo"), "PrevNode.Value: bar\n")
            self.assertEqual(v2_ctl("rm", "--recursive", "/dir"), "")
            self.assertEqual(v2_ctl("get", "/none", code=4), "Error:  100: Key not found (/none) [6]\n")
            self.assertEqual(v2_ctl("member", "list").count("started"), 1)
            self.assertRegex(v2_ctl("cluster-health"), "member [0-9a-f]+ is healthy: got healthy result from "
                                                       f"{member.client_url}\ncluster is healthy\n")

    def test_health_of_a_member_with_an_ipv6_address(self):
        """The page must be requested as [::1]:port; without brackets, host and port are ambiguous."""
        url = f"http://[::1]:{harness.free_port()}"
        try:
            socket.create_server(("::1", 0), family=socket.AF_INET6).close()
        except OSError:
            self.skipTest("no IPv6 here")
        with harness.Member("--host-whitelist=::1", client_url=url) as member:
            done = member.ctl("cluster-health", environment={"ETCDCTL_API": "2"}, check=False)
            self.assertTrue(done.stdout.endswith(f"got healthy result from {url}\ncluster is healthy\n"), done.stdout)

    def test_etcdctl_api_2_without_the_v2_api(self):
        """If no member serves the v2 API, ETCDCTL_API=2 has no effect, as in etcdctl since 3.6."""
        with harness.Member() as member:
            api_v2 = {"ETCDCTL_API": "2"}
            member.ctl("put", "a", "b", environment=api_v2)
            self.assertEqual(member.ctl("get", "a", environment=api_v2).stdout, "a\nb\n")
            self.assertIn("--enable-v2", member.ctl("set", "a", "b", environment=api_v2, check=False).stderr)

    def call(self, member, method, path, **form):
        body = urllib.parse.urlencode(form) if form else None
        code, headers, answer = member.get("/v2/keys" + path, method, body, FORM if form else None)
        return code, headers, json.loads(answer)

    def test_keys_are_replicated_and_outlive_restarts(self):
        with harness.Cluster("--enable-v2", STEADY_5S) as cluster:
            first, second, _ = cluster.members
            code, headers, answer = self.call(first, "PUT", "/foo", value="bar")
            node = {"key": "/foo", "value": "bar", "modifiedIndex": 1, "createdIndex": 1}
            self.assertEqual(answer, {"action": "set", "node": node})
            self.assertEqual((code, headers["X-Etcd-Index"], headers["Content-Type"]), (201, "1", "application/json"))
            self.assertEqual(self.call(second, "GET", "/foo?quorum=true")[2]["node"]["value"], "bar")
            self.assertEqual(self.call(second, "PUT", "/foo?prevValue=no", value="x")[0], 412)
            self.assertEqual(self.call(second, "DELETE", "/none")[2],
                             {"errorCode": 100, "message": "Key not found", "cause": "/none", "index": 1})
            self.call(second, "PUT", "/short", value="x", ttl=1)
            waited = first.get("/v2/keys/short?wait=true&waitIndex=3")[2]
            self.assertEqual(json.loads(waited)["action"], "expire")
            second.restart()
            self.assertEqual(self.call(second, "GET", "/foo?quorum=true")[2]["node"]["value"], "bar")
            waited = second.get("/v2/keys/?wait=true&recursive=true&waitIndex=2")[2]
            self.assertEqual(json.loads(waited)["node"]["key"], "/short")
            first.ctl("put", "k", "v")
            cluster.wait_for_equal_hashes()
            self.assertEqual(first.ctl("get", "--prefix", "").stdout, "k\nv\n")


if __name__ == "__main__":
    harness.main(at_a_time=2)
