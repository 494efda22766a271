#!/usr/bin/env python3
"""What the page of a website can do to a member through its visitor's browser. Requests have the headers of browsers."""

import base64
import json
import re
import shlex
import socket
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Member
from harness.grpc_proxy import Proxy
from harness.websocket import WebSocket

SITE = "http://site.example"
CROSS_SITE = {"Origin": SITE, "Content-Type": "text/plain"}  # a form, or a fetch without a preflight
# Also what Node's fetch sends through a TCP gateway.
REBOUND_GET = {"Host": "site.example:2379", "Accept-Language": "*"}
REBOUND = {**REBOUND_GET, "Origin": "http://site.example:2379"}
KEY = json.dumps({"key": base64.b64encode(b"k").decode()})


def delete(member, headers, root="v3"):
    return member.get(f"/{root}/kv/deleterange", "POST", KEY, headers)[0]


def handshake(member, headers):
    with socket.create_connection(("127.0.0.1", int(member.client_url.rsplit(":", 1)[1]))) as connection:
        lines = [f"{name}: {value}" for name, value in {"Host": "localhost", **headers}.items()]
        return int(WebSocket(connection, "/v3/watch", lines).head.split()[1])


class Defaults(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.metrics_url = f"http://127.0.0.1:{harness.free_port()}"
        cls.member = cls.enterClassContext(Member("--enable-v2", "--enable-pprof", f"--listen-metrics-urls={cls.metrics_url}",
                                                  "--advertise-client-urls=http://Own.example:2379"))
        cls.member.ctl("put", "k", "secret")

    def tearDown(self):
        self.assertEqual(self.member.ctl("get", "k").stdout, "k\nsecret\n")

    def test_another_origin_is_refused(self):
        for origin in SITE, "null", "http://127.0.0.1:1":
            for root in "v3", "v3beta", "v3alpha":
                self.assertEqual(delete(self.member, {**CROSS_SITE, "Origin": origin}, root), 403)
        for method, path in (("OPTIONS", "/v3/kv/range"), ("POST", "/v2/keys/a?value=1"), ("GET", "/v2/members"),
                             ("GET", "/metrics"), ("GET", "/debug/vars"), ("GET", "/debug/pprof/cmdline")):
            for marks in CROSS_SITE, {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}:
                status, headers, _ = self.member.get(path, method, headers=marks)
                self.assertEqual((status, headers.get("Access-Control-Allow-Origin")), (403, None), path)
        self.assertEqual(handshake(self.member, {"Origin": SITE}), 403)

    def test_a_rebound_name_is_refused(self):
        self.assertEqual(delete(self.member, REBOUND), 421)
        self.assertEqual(self.member.get("/kv/k", "DELETE", headers=REBOUND)[0], 421)
        self.assertEqual(handshake(self.member, REBOUND), 421)
        self.assertEqual(self.member.get("/v2/keys/k", "PUT", headers=REBOUND)[0], 421)
        for path in "/kv/k", "/ui/history", "/debug/requests", "/new":
            for host in "site.example", "localhost.site.example", "127.0.0.1.site.example", "notlocalhost":
                self.assertEqual(self.member.get(path, headers={"Host": host, "X-Etcd-Console": "1"})[0], 421, path)

    def test_the_consoles_files_are_served_to_anyone_and_its_calls_name_the_remedy(self):
        for headers, status, remedy in (CROSS_SITE, 403, f'add "{SITE}" to --cors'), (REBOUND, 421, "--host-whitelist"):
            for path in "/ui/", "/ui/main.js":
                self.assertEqual(self.member.get(path, headers=headers)[0], 200, path)
            answer = self.member.get("/ui/v3/kv/range", "POST", KEY, headers | {"X-Etcd-Console": "1"})
            self.assertEqual(answer[0], status)
            self.assertIn(remedy, answer[2].decode())

    def test_the_peer_port_the_metrics_port_and_the_grpc_proxy_refuse_both(self):
        with Proxy(self.member) as proxy:
            for url, path in (self.member.peer_url, "/members"), (self.metrics_url, "/metrics"), (proxy.url, "/metrics"):
                statuses = [harness.http_request(url, path, headers=headers)[0]
                            for headers in (CROSS_SITE, REBOUND, REBOUND_GET)]
                self.assertEqual(statuses, [403, 421, 200], url)

    def test_our_own_peer_routes_are_not_found_under_a_foreign_name(self):
        for path in "/members/state", "/members/history", "/members/fitness", "/members/link-move":
            self.assertEqual(harness.http_request(self.member.peer_url, path, headers=REBOUND_GET)[0], 404, path)
        self.assertEqual(harness.http_request(self.member.peer_url, "/members/state")[0], 200)

    def test_the_members_own_pages_work_under_its_names(self):
        for host in "localhost:2379", "LOCALHOST.", "etcd.localhost:1", "127.0.0.1:2379", "[::1]:2379", "own.example:2379":
            headers = {"Host": host, "Sec-Fetch-Site": "same-origin"}
            self.assertEqual(self.member.get("/kv/k", headers=headers)[0], 200, host)
            headers |= {"Origin": f"http://{host}", "X-Etcd-Console": "1", "Content-Type": "application/json"}
            for path in "/ui/v3/kv/range", "/v3/kv/range":
                self.assertEqual(self.member.get(path, "POST", KEY, headers)[0], 200, host)
            self.assertEqual(handshake(self.member, headers), 101)
        link = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
        self.assertEqual(self.member.get("/kv/k", headers=link)[0], 200)

    def test_a_page_of_the_same_origin_works_through_a_proxy_that_rewrites_the_host(self):
        for site, status in ("same-origin", 200), ("same-site", 403), ("cross-site", 403):
            headers = {"Origin": "https://app.example", "Sec-Fetch-Site": site}
            self.assertEqual(self.member.get("/v3/kv/range", "POST", KEY, headers)[0], status, site)
        self.assertEqual(delete(self.member, {**REBOUND, "Sec-Fetch-Site": "same-origin"}), 421)

    def test_other_clients_and_probes_may_use_any_name(self):
        alias = {"Host": "alias.example"}
        self.assertEqual(self.member.get("/v3/kv/range", "POST", KEY, alias)[0], 200)
        self.assertEqual(handshake(self.member, alias), 101)
        for path in "/version", "/metrics", "/health/report", "/v2/keys/", "/v2/members", "/debug/vars", "/debug/pprof/cmdline":
            self.assertEqual(self.member.get(path, headers=REBOUND_GET)[0], 200, path)
        for path in "/health", "/livez", "/readyz":
            self.assertEqual(self.member.get(path, headers={**REBOUND_GET, "Origin": SITE})[0], 200, path)


class Waiting(unittest.TestCase):
    def test_the_peer_port_of_a_member_that_waits_refuses_both(self):
        cluster = harness.Cluster("--initial-cluster-state=auto")
        self.addCleanup(cluster.__exit__)
        member = cluster.members[0].launch()
        self.assertTrue(member.log.wait_for("waiting to start", harness.START_SECONDS_MAX))
        statuses = [harness.http_request(member.peer_url, "/members/auto", headers=headers)[0]
                    for headers in (CROSS_SITE, REBOUND, REBOUND_GET)]
        self.assertEqual(statuses, [403, 421, 200])


class Choices(unittest.TestCase):
    def test_cors_admits_the_origins_that_it_names(self):
        with Member(f"--cors={SITE}") as member:
            self.assertEqual([delete(member, {"Origin": origin}) for origin in (SITE, "http://other.example")], [200, 403])
        with Member("--cors=*") as member:
            self.assertEqual([delete(member, CROSS_SITE), handshake(member, CROSS_SITE), delete(member, REBOUND)],
                             [200, 101, 421])

    def test_a_whitelist_admits_the_hosts_that_it_names(self):
        for hosts in "*", "site.example":
            with Member(f"--host-whitelist={hosts}") as member:
                self.assertEqual(delete(member, REBOUND), 200)

    def test_the_proposed_whitelist_keeps_the_names_that_worked(self):
        with Member("--advertise-client-urls=http://own.example:2379") as member:
            page = member.get("/kv/?prefix", headers=REBOUND_GET)[2].decode()
            member.flags += shlex.split(re.search(r"(?m)^  etcd (.*)", page)[1])
            member.restart()
            for host in "site.example", "own.example", "localhost", "127.0.0.1", "[::1]":
                self.assertEqual(member.get("/kv/?prefix", headers={"Host": f"{host}:2379"})[0], 200, host)
            self.assertEqual(member.get("/ui/main.js", headers={"Host": "other.example"})[0], 200)
            status, _, page = member.get("/version", headers={"Host": "other.example"})
            self.assertEqual(status, 421)
            self.assertIn(b'add "other.example" to the names in --host-whitelist', page)

    def test_the_manuals_whitelist_has_the_containers_name(self):
        for file in "README.md", "man/kubernetes.md", "packaging/Containerfile":
            (command,) = re.findall(r"docker run .*ETCD_HOST_WHITELIST=.*", (harness.TOP / file).read_text())
            hosts = re.search(r"ETCD_HOST_WHITELIST=(\S+)", command)[1].split(",")
            self.assertEqual(hosts, ["localhost", "127.0.0.1", *re.findall(r"--name (\S+)", command)], file)

    def test_blank_keys_of_a_configuration_file_are_no_choice(self):
        member = Member()
        self.addCleanup(member.remove)
        settings = "".join(f"{flag[2:].replace('=', ': ', 1)}\n" for flag in member.command()[1:])
        file = Path(self.enterContext(tempfile.TemporaryDirectory()), "etcd.yml")
        file.write_text(settings + "cors:\nhost-whitelist: ''\n")
        member.flags = [f"--config-file={file}"]
        self.assertEqual([delete(member.start(), CROSS_SITE), delete(member, REBOUND)], [403, 421])

    def test_with_authentication_the_login_decides(self):
        with Member("--bcrypt-cost=4") as member:
            member.ctl("--user=root:secret", "auth", "enable", "--create-root")
            for headers in CROSS_SITE, REBOUND:
                self.assertEqual(delete(member, headers), 400)
                _, _, body = member.get("/v3/auth/authenticate", "POST", '{"name": "root", "password": "secret"}', headers)
                self.assertEqual(delete(member, {**headers, "Authorization": json.loads(body)["token"]}), 200)


if __name__ == "__main__":
    harness.main(only_ours="Requests of browsers while authentication is off")
