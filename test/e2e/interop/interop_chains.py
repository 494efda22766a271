#!/usr/bin/env python3
"""Seeded certificate layouts get Go's verdict: from a member as a client's chain, and some from etcdctl as a server's.
Only a layout that is marked as doubtful may be refused against Go. SEED and CASES choose another sample."""

import os
import shutil
import ssl
import subprocess
import tempfile
import types
import unittest
from pathlib import Path

import harness
from harness import certificates


def is_admitted(member, chain):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    try:
        context.load_cert_chain(chain)  # If OpenSSL cannot parse it here, it cannot in the member either.
        credentials = types.SimpleNamespace(context=context)
        return harness.http_request(member.client_url, "/version", credentials=credentials)[0] == 200
    except OSError:
        return False


class Chains(unittest.TestCase):
    def test_graphs(self):
        self.compare("graphs", 300)

    def test_names(self):
        self.compare("names", 400)

    def test_policies(self):
        self.compare("policies", 150)

    def test_fields(self):
        self.compare("fields", 200)

    def test_mutations(self):
        self.compare("mutations", 150)

    def test_a_revoked_leaf_with_the_serial_of_its_ca_beside_a_go_member(self):
        root = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        middle = root.intermediate("middle", serial=5001)
        crl = middle.revoke(middle.sign("first", "first")[0])
        cert, key = middle.sign("peer", "peer", "IP:127.0.0.1")
        root.file.write_text(root.file.read_text() + middle.file.read_text())
        with harness.Cluster(f"--peer-cert-file={cert}", f"--peer-key-file={key}", f"--peer-trusted-ca-file={root.file}",
                             f"--peer-crl-file={crl}", peer_scheme="https",
                             programs=[None, os.path.join(os.environ["ETCD_REFERENCE"], "etcd")]) as cluster:
            for member in cluster.members:
                cluster.put("key", "value", at=member)
                self.assertNotIn("revoked", member.log.text())

    def compare(self, family, count):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        command = ["go", "run", *sorted(Path(__file__).parent.glob("chain_*.go")), folder, os.environ.get("SEED", "1"),
                   os.environ.get("CASES", str(count)), family]
        lines = subprocess.check_output(command, text=True).splitlines()
        self.assertEqual({line.split()[1] for line in lines}, {"true", "false"})
        authority = certificates.Authority(folder)
        cert, key = authority.sign("server", "server", "IP:127.0.0.1")
        shown = folder / "shown"
        shown.write_text(cert.read_text() + key.read_text())
        checks, shows = (
            self.enterContext(harness.Member(*flags, client_url=f"https://127.0.0.1:{harness.free_port()}"))
            for flags in ([f"--cert-file={cert}", f"--key-file={key}", f"--trusted-ca-file={authority.file}"],
                          [f"--cert-file={shown}", f"--key-file={shown}"]))
        for number, line in enumerate(lines):
            stem, as_client, as_server = line.split()[:3]
            if "doubtful" in line and as_client == "true":
                continue
            with self.subTest(line):
                shutil.copy(f"{stem}.ca", authority.file)
                self.assertEqual(is_admitted(checks, f"{stem}.pem"), as_client == "true", checks.log.lines[-1])
                if family == "graphs" and number % 10 == 0:  # Only these leaves name the address.
                    shutil.copy(f"{stem}.pem", shown)
                    done = shows.ctl("get", "key", f"--cacert={stem}.ca", "--dial-timeout=1s", "--command-timeout=1s",
                                     check=False)
                    self.assertEqual("failed to verify" not in done.stderr, as_server == "true", done.stderr)


if __name__ == "__main__":
    harness.main()
