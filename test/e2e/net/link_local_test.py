#!/usr/bin/env python3
"""Members at a link-local IPv6 address, in a network namespace that only this process and its children use."""

import os
import shutil
import subprocess
import unittest

import harness


class LinkLocal(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        before = os.readlink("/proc/self/ns/net")
        if os.geteuid() != 0 or shutil.which("ip") is None:
            raise unittest.SkipTest("needs root and iproute2")
        harness.leave_network()
        if os.readlink("/proc/self/ns/net") == before:
            raise unittest.SkipTest("may not create a network namespace")
        if subprocess.run(["ip", "address", "add", "fe80::1/64", "dev", "lo", "nodad"], capture_output=True).returncode != 0:
            raise unittest.SkipTest("needs IPv6")

    def test_the_zone_of_an_advertised_url(self):
        port = harness.free_port()
        url = f"http://[fe80::1%25lo]:{port}"
        with harness.Member(f"--listen-client-urls=http://[::]:{port}", client_url=url) as member:
            member.ctl("put", "key", "value")
            self.assertEqual(member.ctl("get", "key").stdout, "key\nvalue\n")
            health = harness.ctl("endpoint", "health", "--cluster", endpoint=f"127.0.0.1:{port}")
            self.assertIn(f"{url} is healthy", health.stdout + health.stderr)


if __name__ == "__main__":
    harness.main()
