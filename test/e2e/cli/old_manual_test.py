#!/usr/bin/env python3
"""Usage from the etcd 3.2 manual that current etcd rejects."""

import concurrent.futures
import json
import re
import signal
import subprocess
import tempfile
import unittest

import harness
from harness import certificates


class Proxy(harness.Member):
    """It needs only a listen address, as it has nothing to advertise."""

    def command(self):
        return [word for word in super().command() if not word.startswith("--advertise-client-urls")]


class OldManual(unittest.TestCase):
    def test_flags(self):
        """A flag overrides its variable; the retention flag's old name works."""
        with harness.Member("--auto-compaction=1", environment={"ETCD_NAME": "other", "ETCD_SNAPSHOT_COUNT": "9"}) as member:
            started = next(line for line in member.log_objects() if line["msg"] == "starting an etcd server")
            self.assertEqual((started["name"], started["snapshot-count"]), ("default", 9))
            self.assertEqual(started["auto-compaction-retention"], "1h0m0s")
            self.assertIn("unused: shadowed by corresponding flag", member.log.text())
            done = member.ctl("put", "a", "b", environment={"ETCDCTL_ENDPOINTS": "127.0.0.1:1"})
            self.assertEqual(done.stdout, "OK\n")

    @harness.only_ours("Removed features")
    def test_member_commands(self):
        with harness.Member() as member:
            added = member.ctl("member", "add", "infra3", "http://127.0.0.1:1", "--learner").stdout
            self.assertIn('ETCD_NAME="infra3"', added)
            member_id = added.split()[1]
            self.assertIn("updated in cluster", member.ctl("member", "update", member_id, "http://127.0.0.1:2").stdout)
            self.assertIn("http://127.0.0.1:2", member.ctl("member", "list").stdout)

    def test_load_on_the_leader(self):
        with harness.Cluster("--election-timeout=5000") as cluster:  # the leader outlasts a stall
            leader = cluster.leader()
            command = [harness.BIN / "benchmark", f"--endpoints={cluster.endpoints()}", "--target-leader", "--conns=1",
                       "--clients=1", "put", "--key-size=8", "--sequential-keys", "--total=50", "--val-size=256"]
            done = subprocess.run(command, capture_output=True, text=True, timeout=harness.COMMAND_SECONDS_MAX,
                                  env=harness.clean_environment())
            self.assertIn("Requests/sec", done.stdout, done.stderr)
            for member in cluster.members:
                metrics = member.get("/metrics")[2].decode()
                taken = re.search(r'^grpc_server_started_total\{grpc_method="Put".* (\d+)$', metrics, re.MULTILINE)
                self.assertEqual(int(taken[1]) if taken else 0, 50 if member is leader else 0, member.name)

    def test_proxy(self):
        """--proxy on: not a member, but a proxy that follows membership changes."""
        with harness.Member("--enable-v2") as member:
            proxy = Proxy("--proxy=on", "--proxy-refresh-interval=50", f"--initial-cluster=default={member.peer_url}")
            self.addCleanup(proxy.remove)

            def start(ready="ready to proxy client requests"):
                proxy.launch()
                self.assertTrue(proxy.log.wait_for(ready, harness.START_SECONDS_MAX), proxy.log.text())

            start()
            self.assertEqual(proxy.ctl("put", "a", "b").stdout, "OK\n")
            self.assertEqual(member.ctl("get", "a", "--print-value-only").stdout, "b\n")
            self.assertEqual(proxy.get("/v2/keys/x", "PUT", "value=1",
                                       {"Content-Type": "application/x-www-form-urlencoded"})[0], 201)
            self.assertEqual(proxy.stop(), -signal.SIGTERM)
            # From then on it uses the member list that it learned, as in 3.2.
            proxy.flags[2] = "--initial-cluster=default=http://127.0.0.1:1"
            member.client_url = f"http://127.0.0.1:{harness.free_port()}"
            start()
            member.restart()
            self.assertTrue(proxy.log.wait_for("the member list changed", harness.START_SECONDS_MAX), proxy.log.text())
            self.assertEqual(proxy.ctl("get", "a", "--print-value-only").stdout, "b\n")
            proxy.stop()
            proxy.flags.append("--listen-client-urls=https://127.0.0.1:0")
            start("no member serves clients with https URLs")
            self.assertEqual(proxy.wait(), 1)

    def test_read_only_proxy(self):
        """--proxy readonly: reads pass and writes get 501. It may start before the members."""
        form = {"Content-Type": "application/x-www-form-urlencoded"}
        member = harness.Member("--enable-v2")
        proxy = harness.Member("--proxy=readonly", "--proxy-failure-wait=50", f"--initial-cluster=default={member.peer_url}")
        self.addCleanup(member.remove)
        self.addCleanup(proxy.remove)
        proxy.launch()
        self.assertTrue(proxy.log.wait_for("waiting for the cluster", harness.START_SECONDS_MAX), proxy.log.text())
        member.start()
        self.assertTrue(proxy.log.wait_for("ready to proxy client requests", harness.START_SECONDS_MAX), proxy.log.text())
        self.assertEqual(member.get("/v2/keys/x", "PUT", "value=1", form)[0], 201)
        code, headers, body = proxy.get("/v2/keys/x")
        self.assertEqual((code, json.loads(body)["node"]["value"]), (200, "1"))
        self.assertEqual(headers["X-Etcd-Index"], member.get("/v2/keys/x")[1]["X-Etcd-Index"])
        for method in ["PUT", "POST", "DELETE", "HEAD"]:
            self.assertEqual(proxy.get("/v2/keys/x", method, "value=2", form)[0], 501, method)
        self.assertEqual(proxy.get("/v3/kv/put", "POST", '{"key":"eA=="}')[0], 501)
        self.assertEqual(json.loads(proxy.get("/v2/config/local/proxy")[2]), {"endpoints": [member.client_url]})
        self.assertNotEqual(proxy.ctl("put", "a", "b", "--command-timeout=3s", check=False).returncode, 0)
        # A long poll is answered when the change happens; a chunked response arrives complete.
        with concurrent.futures.ThreadPoolExecutor() as pool:
            change = pool.submit(proxy.get, "/v2/keys/x?wait=true&waitIndex=99", seconds=harness.START_SECONDS_MAX)
            while not change.done():
                member.get("/v2/keys/x", "PUT", "value=" + "v" * 200000, form)
            self.assertEqual(json.loads(change.result()[2])["node"]["value"], "v" * 200000)
        member.kill()
        self.assertEqual(proxy.get("/v2/keys/x")[0], 502)
        member.start()
        self.assertEqual(proxy.get("/v2/keys/x")[0], 200)
        self.assertEqual(proxy.stop(), -signal.SIGTERM)

    def test_read_only_proxy_of_members_with_tls(self):
        """Clients cannot read as the user named in the proxy's own certificate."""
        with tempfile.TemporaryDirectory() as folder:
            authority = certificates.Authority(folder)
            names = "IP:127.0.0.1,DNS:localhost"
            own, named = (authority.sign(name or "own", common_name=name, names=names) for name in ("", "user"))

            def tls(pair, prefix=""):
                return [f"--{prefix}cert-file={pair[0]}", f"--{prefix}key-file={pair[1]}",
                        f"--{prefix}trusted-ca-file={authority.file}"]
            with harness.Member("--enable-v2", "--client-cert-auth", *tls(own), *tls(own, "peer-"), peer_scheme="https",
                                credentials=harness.Credentials(authority.file, own)) as member:
                for pair, code in ((own, 200), (named, 502)):
                    proxy = harness.Member("--proxy=readonly", f"--initial-cluster=default={member.peer_url}",
                                           *tls(pair, "peer-"), peer_scheme="https")
                    self.addCleanup(proxy.remove)
                    proxy.launch()
                    ready = proxy.log.wait_for("ready to proxy client requests", harness.START_SECONDS_MAX)
                    self.assertTrue(ready, proxy.log.text())
                    self.assertEqual(proxy.get("/v2/keys/")[0], code, proxy.log.text())


if __name__ == "__main__":
    harness.main(at_a_time=2)
