#!/usr/bin/env python3
"""Who is trusted: revocations, the system's CAs, name constraints, keys and signatures, and resumed sessions."""

import ctypes
import os
import shutil
import socket
import ssl
import struct
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import harness
from harness import certificates
from harness.certificates import openssl
from harness.s3_mock import Bucket
from harness.store_damage import wait_for_line
from harness.tls_client import LOCAL, REQUEST_SECONDS_MAX, TlsMember, context_for

VERSIONS = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
IS_CA = "basicConstraints=critical,CA:TRUE"


def visit(member, context, session=None):
    """Returns "full", "resumed" or "refused", and the new session."""
    with socket.create_connection(("127.0.0.1", int(member.client_url.rsplit(":", 1)[1])), REQUEST_SECONDS_MAX) as plain:
        try:
            with context.wrap_socket(plain, session=session) as tls:
                tls.sendall(b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n")
                if tls.recv(4096).startswith(b"HTTP/1.1 200 "):
                    return "resumed" if tls.session_reused else "full", tls.session
        except (ssl.SSLError, ConnectionError):
            pass
    return "refused", None


def admits(member, *pairs):
    return [visit(member, context_for(None, pair))[0] == "full" for pair in pairs]


class Trust(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = certificates.Authority(self.folder)
        self.server = self.root.sign("server", "server", LOCAL)
        self.middle = self.root.intermediate("middle", serial=5001)  # as the first leaf that it signs
        self.both = self.join("both", self.root.file, self.middle.file)

    def join(self, name, *files):
        (self.folder / name).write_bytes(b"".join(Path(file).read_bytes() for file in files))
        return self.folder / name

    def with_middle(self, pair):
        return self.join(f"{pair[0].stem}.chain", pair[0], self.middle.file), pair[1]

    def member(self, trusted="", crl=""):
        return self.enterContext(TlsMember(f"--cert-file={self.server[0]}", f"--key-file={self.server[1]}",
                                           f"--trusted-ca-file={trusted}", f"--client-crl-file={crl}"))

    def authority(self, name, *extensions, key=()):
        """A root with only these extensions. `key`: the options of `openssl genpkey`."""
        made = certificates.Authority(self.folder, name)
        if key:
            openssl("genpkey", *key, "-out", made.key)
        openssl("req", "-x509", "-config", "/dev/null", "-key", made.key, "-subj", f"/CN={name}", "-out", made.file,
                *(word for extension in extensions for word in ("-addext", extension)))
        return made

    def test_members_serve_when_a_revoked_leaf_has_the_serial_of_their_ca(self):
        crl = self.middle.revoke(self.middle.sign("first", "first")[0])
        cert, key = self.middle.sign("peer", "peer", LOCAL)
        with harness.Cluster(f"--peer-cert-file={cert}", f"--peer-key-file={key}", f"--peer-trusted-ca-file={self.both}",
                             f"--peer-crl-file={crl}", size=2, peer_scheme="https") as cluster:
            cluster.put("key", "value")

    def test_revoked_leaf(self):
        first, second = (self.middle.sign(name, name) for name in ("first", "second"))
        other = certificates.Authority(self.folder, "other")
        other.serial = 5000
        member = self.member(self.join("all", self.both, other.file), self.middle.revoke(first[0]))
        self.assertEqual(admits(member, first, other.sign("same_serial", "a"), second, self.with_middle(second)),
                         [False, False, True, harness.differs("CAs in revocation lists")])

    def test_revoked_ca(self):
        self.middle.serial += 1
        leaf = self.middle.sign("leaf", "leaf")
        member = self.member(self.both, self.root.revoke(self.middle.file))
        self.assertEqual(admits(member, self.server, self.with_middle(self.server), self.with_middle(leaf), leaf),
                         [True, False, False, not harness.differs("CAs in revocation lists")])

    def test_a_root_with_the_serial_of_its_revoked_leaf(self):
        leaf = self.root.sign("leaf", "leaf")
        openssl("x509", "-in", self.root.file, "-key", self.root.key, "-set_serial", self.root.serial, "-out", self.both)
        self.assertEqual(admits(self.member(self.both, self.root.revoke(leaf[0])), leaf, self.server), [False, True])

    @harness.only_ours("A revocation file")
    def test_several_lists_in_a_file(self):
        first, second = (self.middle.sign(name, name) for name in ("first", "second"))
        lists = self.join("lists", f"{self.root.revoke(self.server[0])}.pem", f"{self.middle.revoke(first[0])}.pem")
        self.assertEqual(admits(self.member(self.both, lists), self.server, first, second), [False, False, True])

    @harness.only_ours("A revocation file")
    def test_a_list_counts_for_its_own_ca_in_any_order(self):
        innocent, revoked = (self.middle.sign(name, name) for name in ("innocent", "revoked"))
        of_root, of_middle = self.root.revoke(self.root.intermediate("twin", serial=7001).file), self.middle.revoke(revoked[0])
        self.middle.serial = 7000
        namesake = self.middle.sign("namesake", "namesake")
        for files in (f"{of_root}.pem", f"{of_middle}.pem"), (f"{of_middle}.pem", f"{of_root}.pem"):
            member = self.member(self.both, self.join("lists", *files))
            self.assertEqual(admits(member, innocent, namesake, revoked), [True, True, False], files)

    @harness.only_ours("A revocation file")
    def test_an_incomplete_list_undoes_no_revocation(self):
        leaf = self.middle.sign("leaf", "leaf")
        first, last = self.root.revoke(), self.middle.revoke(leaf[0])
        lists = self.join("lists", f"{first}.pem", f"{last}.pem")
        member = self.member(self.both, lists)
        cut_boundary = lists.read_bytes()[:lists.read_bytes().rindex(b"GIN X509 CRL")]
        cut_certificate = self.join("annotated", f"{first}.pem", self.middle.file).read_bytes()[:-40]
        cut_start = self.join("headless", f"{first}.pem").read_bytes() + Path(f"{last}.pem").read_bytes()[40:]
        cut_der = Path(first).read_bytes() + Path(last).read_bytes()[:5]
        for broken in (cut_boundary, cut_certificate, lists.read_bytes()[:-40], cut_start, cut_der,
                       self.join("der", first, last).read_bytes()[:-40], self.join("mixed", f"{first}.pem", last).read_bytes()):
            lists.write_bytes(broken)
            self.assertEqual(admits(member, leaf, self.server), [False, True])

    @harness.only_ours("A revocation file")
    def test_headings_and_certificates_beside_a_list(self):
        leaf = self.middle.sign("leaf", "leaf")
        der = self.middle.revoke(leaf[0])
        pem = Path(f"{der}.pem")
        (self.folder / "heading").write_text("------Backend CA------\r\n")
        for files in ("heading", pem), (pem, "middle.crt"):
            member = self.member(self.both, self.join("lists", *(self.folder / file for file in files)))
            self.assertEqual(admits(member, leaf, self.server), [False, True], files)

    @harness.only_ours("A revocation file")
    def test_comments_and_pasted_certificates_beside_a_list(self):
        leaf = self.middle.sign("leaf", "leaf")
        pem, certificate = Path(f"{self.middle.revoke(leaf[0])}.pem").read_bytes(), self.middle.file.read_bytes()
        rows = {"an old list, commented out": b"#" + pem.replace(b"\n", b"\n#") + b"\n" + pem,
                "an indented certificate": pem + b"  " + certificate.replace(b"\n", b"\n  "),
                "no line end between certificates": pem + certificate.rstrip() + certificate,
                "comments in Japanese": "# 10か月\n30まで\n".encode() + pem,
                "a doubled END line": pem + b"-----END X509 CRL-----\n",
                "a doubled END line behind a note": pem + b"the old end:\n-----END X509 CRL-----\n" + certificate,
                "UTF-16": pem.decode().encode("utf-16") * 2,
                "a C string": pem.rstrip() + b"\0"}
        for name, content in rows.items():
            with self.subTest(name):
                (self.folder / "lists").write_bytes(content)
                self.assertEqual(admits(self.member(self.both, self.folder / "lists"), leaf, self.server), [False, True])

    @harness.only_ours("A revocation file")
    def test_other_formats_are_refused_with_the_remedy(self):
        der = Path(self.middle.revoke())
        one, pem = der.read_bytes(), Path(f"{der}.pem").read_bytes()
        wide = pem.decode().encode("utf-16")
        mixed = "# 10か月\n".encode("shift_jis") + pem, wide + pem, wide + b"\n" + wide
        for content in one + one, one + pem, pem + one, *mixed:
            (self.folder / "lists").write_bytes(content)
            member = TlsMember(f"--cert-file={self.server[0]}", f"--key-file={self.server[1]}",
                               f"--trusted-ca-file={self.both}", f"--client-crl-file={self.folder / 'lists'}")
            self.addCleanup(member.remove)
            self.assertEqual(member.launch().wait(), 1)
            self.assertIn("one list in DER, or PEM in UTF-8", member.log.text())

    def test_the_qualifiers_of_a_policy_are_not_read(self):
        rows = {"a notice that openssl writes for BMP:Legal":
                ("301e301c 06032b0508 30153013 06082b06010505070202 3007 1e05 4c6567616c", True),
                "a statement's URL in UTF-8": ("301b3019 06032b0508 30123010 06082b06010505070201 0c0468747470", True),
                "a repeated policy": ("300e 3005 06032b0508 3005 06032b0508", False),
                "an incomplete OID": ("3007 3005 06032b0588", False)}
        member = self.member(self.root.file)
        for name, (der, is_valid) in rows.items():
            (self.folder / "policy.ext").write_text(f"[x]\n2.5.29.32=DER:{der.replace(' ', '')}\n")
            pair = self.root.sign("leaf", "leaf", options=("-extfile", self.folder / "policy.ext"))
            self.assertEqual(admits(member, pair), [is_valid], name)

    def test_a_broken_ca_file_does_not_delay_a_revocation(self):
        leaf = self.root.sign("leaf", "leaf")
        member = self.member(self.both, self.root.revoke())
        self.assertEqual(admits(member, leaf), [True])
        self.both.unlink()
        self.root.revoke(leaf[0])
        self.assertEqual(admits(member, leaf, self.server), [False, True])

    @harness.only_ours("A certificate file without")
    def test_a_client_completes_its_chain_for_a_server_that_needs_it(self):
        cert, key = self.middle.sign("leaf", "leaf")
        self.member(self.root.file).ctl("get", "key", f"--cacert={self.both}", f"--cert={cert}", f"--key={key}")

    @harness.only_ours("A certificate file without")
    def test_a_client_whose_ca_was_renewed_under_its_old_name(self):
        member = self.member(self.both)
        old = self.join("old", self.middle.file)
        # With a random serial number, the client need not even know the old certificate.
        for serial, known in (5002, [old]), (0x7a5c9e31d4b86f02a7, []):
            renewed = self.root.intermediate("middle", serial=serial)
            cert, key = renewed.sign("leaf", "leaf")
            trusted = self.join("renewed", self.root.file, *known, renewed.file)
            member.ctl("get", "key", f"--cacert={trusted}", f"--cert={cert}", f"--key={key}")

    @unittest.skipUnless((harness.BIN / "benchmark").exists(), "needs the benchmark program")
    def test_the_system_cas_are_read_once(self):
        member, system = self.member(), self.join("system", self.root.file)
        libc, in_open, in_close_nowrite = ctypes.CDLL(None), 0x20, 0x10
        events = self.enterContext(open(libc.inotify_init1(os.O_NONBLOCK), "rb", buffering=0))
        # Watching both keeps the kernel from merging equal events.
        self.assertGreater(libc.inotify_add_watch(events.fileno(), bytes(system), in_open | in_close_nowrite), 0)
        subprocess.run([harness.BIN / "benchmark", f"--endpoints={member.client_url}", "--conns=3", "--clients=3", "put",
                        "--total=6"], check=True, capture_output=True, timeout=harness.COMMAND_SECONDS_MAX,
                       env=harness.clean_environment({"SSL_CERT_FILE": str(system), "SSL_CERT_DIR": "/nonexistent"}))
        self.assertEqual([mask for _, mask, _, _ in struct.iter_unpack("iIII", events.read(4096))], [in_open, in_close_nowrite])

    @harness.only_ours("JWT key and trusted CA files")
    def test_peers_notice_a_new_system_ca(self):
        other = certificates.Authority(self.folder, "other")
        system, renewed = self.join("system", self.root.file), other.sign("renewed", "renewed", LOCAL)
        cluster = harness.Cluster(f"--peer-cert-file={self.server[0]}", f"--peer-key-file={self.server[1]}",
                                  "--peer-client-cert-auth", size=2, peer_scheme="https")
        for member in cluster.members:
            member.environment = {"SSL_CERT_FILE": str(system), "SSL_CERT_DIR": "/nonexistent"}
        with cluster:
            cluster.put("before", "1")
            self.join("system", self.root.file, other.file)
            for source, target in zip(renewed, self.server):
                shutil.copy(source, target)
            cluster.members[0].restart()
            cluster.put("after", "2")

    @harness.only_ours("JWT key and trusted CA files")
    def test_a_port_follows_a_file_among_the_system_cas(self):
        other = certificates.Authority(self.folder, "other")
        stranger, system = other.sign("stranger", "stranger"), self.folder / "system"
        system.mkdir()
        (system / "ca.pem").symlink_to(self.join("installed", self.root.file))
        member = TlsMember(f"--cert-file={self.server[0]}", f"--key-file={self.server[1]}", "--client-cert-auth")
        member.environment = {"SSL_CERT_FILE": "/nonexistent", "SSL_CERT_DIR": str(system)}
        with member:
            self.assertEqual(admits(member, self.server, stranger), [True, False])
            context = context_for(None, self.server)
            session = visit(member, context)[1]
            time.sleep(1.5)  # The member looks at the files again, and must keep its ticket keys.
            self.assertEqual(visit(member, context, session)[0], "resumed")
            self.join("installed", other.file)
            harness.wait_until("the new CA", lambda: admits(member, self.server, stranger) == [False, True])

    @harness.only_ours("Continuous backup")
    def test_a_first_start_notices_the_new_ca_of_its_bucket(self):
        system = self.join("system", certificates.Authority(self.folder, "other").file)
        bucket = self.enterContext(Bucket(certificate=self.server))
        member = harness.Member("--initial-cluster-state=auto", f"--backup-url={bucket.url}")
        member.environment = {**bucket.environment, "SSL_CERT_FILE": str(system), "SSL_CERT_DIR": "/nonexistent"}
        self.addCleanup(member.remove)
        wait_for_line(member.launch(), "unknown authority")
        self.join("system", self.root.file)
        wait_for_line(member, harness.READY)

    def test_system_cas_count_only_as_plain_blocks(self):
        member = self.member()
        for number, marks in enumerate(([], ["-addreject", "anyExtendedKeyUsage"], ["-addtrust", "emailProtection"])):
            system = self.folder / f"system{number}"
            system.mkdir()
            openssl("x509", "-in", self.root.file, *marks, "-out", system / "ca.pem")
            openssl("rehash", system)
            for file, folder in (system / "ca.pem", "/nonexistent"), ("/nonexistent", system):
                with self.subTest(marks=marks, file=file):
                    done = member.ctl("get", "key", f"--command-timeout={1 if marks else 20}s", check=False,
                                      environment={"SSL_CERT_FILE": str(file), "SSL_CERT_DIR": str(folder)})
                    self.assertEqual(done.returncode != 0, bool(marks), done.stderr)

    def test_no_spelling_evades_an_exclusion(self):
        excluded = ",".join(f"excluded;{kind}:prod.test" for kind in ("DNS", "URI", "email"))
        ca = self.authority("limited", IS_CA, f"nameConstraints={excluded}")
        member = self.member(ca.file)
        good = ["DNS:aprod.test", "URI:spiffe://dev.test/a:b", "email:x@dev.test"]
        bad = ["DNS:a.prod.test.", "DNS:A.Prod.test", "DNS:*.test", "URI:spiffe://prod.test/a:b", "URI:a://u@prod.test",
               "URI:a://prod.test?b", "URI:a://10.0.0.1", "URI:urn:a", "email:x@prod.test.", "email:prod.test"]
        self.assertEqual([name for name in good + bad if all(admits(member, ca.sign("leaf", "leaf", name)))], good)

    def test_keys_and_signatures(self):
        rsa, pss, short, curve = (self.authority(key[0] + key[-1][-4:], IS_CA, key=("-algorithm", *key)) for key in (
            ["RSA"], ["RSA-PSS"], ["RSA", "-pkeyopt", "rsa_keygen_bits:1016"],
            ["EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-pkeyopt", "ec_param_enc:explicit"]))
        unmarked = self.authority("unmarked", "keyUsage=keyCertSign")
        member = self.member(self.join("all", self.root.file, rsa.file, pss.file, short.file, unmarked.file))
        padding = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:"
        any_pss = harness.differs("RSA-PSS signatures")
        for ca, options, expected in ((rsa, padding + "digest", True), (rsa, padding + "max", any_pss), (pss, "", any_pss),
                                      (rsa, padding + "max -sha1", False), (rsa, "-sha224", False), (short, "", False),
                                      (unmarked, "", False)):
            with self.subTest(ca=ca.name, options=options):
                context = context_for(None)
                context.set_ciphers("DEFAULT:@SECLEVEL=0")
                context.load_cert_chain(*ca.sign("leaf", "leaf", options=options.split()))
                self.assertEqual(visit(member, context)[0] == "full", expected)
        self.assertEqual(admits(member, (self.join("chain", self.server[0], curve.file), self.server[1])), [False])

    def resumed_sessions(self, member, pair):
        """A context and a session for each version of TLS."""
        sessions = []
        for version in VERSIONS:
            context, session = context_for(None, pair, version), None
            for expected in "full", "resumed", "resumed":
                verdict, session = visit(member, context, session)
                self.assertEqual(verdict, expected)
            sessions.append((context, session))
        return sessions

    def test_no_resumption_after_a_ca_has_expired(self):
        leaf, member, seconds = self.middle.sign("leaf", "leaf"), self.member(self.root.file), 8
        self.root.backdate(self.middle.file, self.middle.key, 1, seconds / 86400)
        expired = time.time() + seconds + 1
        sessions = self.resumed_sessions(member, self.with_middle(leaf))
        harness.wait_until("the CA to expire", lambda: time.time() > expired)
        self.assertEqual([visit(member, *session)[0] for session in sessions], ["refused"] * 2)

    @harness.only_ours("JWT key and trusted CA files")
    def test_no_resumption_after_a_ca_was_removed(self):
        member = self.member(self.both)
        sessions = self.resumed_sessions(member, self.server)
        shutil.copy(self.middle.file, self.both)
        self.assertEqual([visit(member, *session)[0] for session in sessions], ["refused"] * 2)


if __name__ == "__main__":
    harness.main(at_a_time=3)
