#!/usr/bin/env python3
"""Seeded certificate layouts get Go's verdict: from a member as a client's chain, and every tenth from etcdctl as a server's.
SEED and CASES choose another sample."""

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
    context.load_cert_chain(chain)
    try:
        credentials = types.SimpleNamespace(context=context)
        return harness.http_request(member.client_url, "/version", credentials=credentials)[0] == 200
    except OSError:
        return False


class Chains(unittest.TestCase):
    def test_verdicts_equal_those_of_go(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        lines = subprocess.check_output(["go", "run", Path(__file__).with_name("chain_layouts.go"), folder,
                                         os.environ.get("SEED", "1"), os.environ.get("CASES", "1000")], text=True).splitlines()
        self.assertEqual({line.split()[1] for line in lines}, {"true", "false"})
        authority = certificates.Authority(folder)
        cert, key = authority.sign("server", "server", "IP:127.0.0.1")
        shown = shutil.copy(folder / "0.pem", folder / "shown")
        checks, shows = (
            self.enterContext(harness.Member(*flags, client_url=f"https://127.0.0.1:{harness.free_port()}"))
            for flags in ([f"--cert-file={cert}", f"--key-file={key}", f"--trusted-ca-file={authority.file}"],
                          [f"--cert-file={shown}", f"--key-file={shown}"]))
        for number, line in enumerate(lines):
            stem, as_client, as_server = line.split()[:3]
            with self.subTest(line):
                shutil.copy(f"{stem}.ca", authority.file)
                self.assertEqual(is_admitted(checks, f"{stem}.pem"), as_client == "true", checks.log.lines[-1])
                if number % 10 == 0:
                    shutil.copy(f"{stem}.pem", shown)
                    done = shows.ctl("get", "key", f"--cacert={stem}.ca", "--dial-timeout=1s", "--command-timeout=1s",
                                     check=False)
                    self.assertEqual("failed to verify" not in done.stderr, as_server == "true", done.stderr)


if __name__ == "__main__":
    harness.main()
