#!/usr/bin/env python3
"""etcd grpc-proxy with authentication, raised size limits, and a learner among its endpoints."""

import re
import time
import unittest

import harness
from harness.auth_client import enable
from harness.grpc_proxy import Proxy


class Setups(unittest.TestCase):
    def test_member_list_with_authentication(self):
        flags = ("--resolver-prefix=proxies", "--resolver-ttl=60")
        with harness.Member() as member, Proxy(member, *flags) as first, Proxy(member, *flags) as second:
            for proxy in (first, second):
                self.assertTrue(proxy.log.wait_for("registered session", 20))
            enable(member)
            both = [proxy.url.split("//")[1] for proxy in (first, second)]
            self.assertIn(both[0], first.ctl("member", "list").stdout)
            listed = first.ctl("--user=root:root", "member", "list").stdout
            self.assertTrue(all(address in listed for address in both), listed)

    def test_a_refused_registration_leaves_no_lease(self):
        flags = ("--resolver-prefix=" + "p" * 2000, "--resolver-ttl=600")
        with harness.Member("--max-request-bytes=1000") as member, Proxy(member, *flags) as proxy:
            harness.wait_until("three attempts", lambda: proxy.log.text().count("failed to create a session") >= 3)
            self.assertRegex(member.ctl("lease", "list").stdout, "^found [01] leases")  # The next attempt may have begun.

    def test_it_serves_without_anonymous_polls_while_all_clients_log_in(self):
        with harness.Member() as member:
            enable(member)
            with Proxy(member) as proxy:
                proxy.ctl("--user=root:root", "put", "k", "v")
                time.sleep(2.5)  # Two more polls would be due.
                self.assertEqual(proxy.ctl("--user=root:root", "get", "k").stdout, "k\nv\n")
                polls = re.search(rb'^grpc_server_started_total{grpc_method="Txn".* (\d+)$', member.get("/metrics")[2], re.M)
                self.assertLessEqual(int(polls[1]), 1)

    @harness.only_ours("grpc-proxy request size")
    def test_a_put_larger_than_4_mib(self):
        with harness.Member("--max-request-bytes=10485760") as member:
            with Proxy(member, "--max-send-bytes=10485760", "--max-recv-bytes=10485760") as proxy:
                proxy.ctl("--max-request-bytes=10485760", "--command-timeout=60s", "put", "big", stdin="x" * 5_000_000)
                self.assertEqual(len(proxy.ctl("--command-timeout=60s", "get", "big", "--print-value-only").stdout), 5_000_001)

    @harness.only_ours("grpc-proxy with a learner")
    def test_a_learner_among_the_endpoints(self):
        with harness.Cluster(size=1) as cluster:
            voter = cluster.members[0]
            learner = cluster.add(learner=True).start()
            with Proxy(learner, f"--endpoints={voter.client_url}") as proxy:
                for i in range(6):
                    proxy.ctl("put", "a", str(i))
                    proxy.ctl("lock", "l", "true")
                # After its promotion the member is used: it is the only endpoint left.
                number = f"{int(learner.status()['header']['member_id']):x}"
                harness.wait_until("promotion", lambda: voter.ctl("member", "promote", number, check=False).returncode == 0)
                harness.wait_until("the promotion is applied", lambda: (now := learner.status()) and not now.get("isLearner"))
                voter.kill()
                harness.wait_until("a read", lambda: proxy.ctl("get", "a", "--consistency=s", "--command-timeout=1s",
                                                               check=False).stdout == "a\n5\n")


if __name__ == "__main__":
    harness.main()
