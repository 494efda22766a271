"""Certificates made with openssl, for tests of TLS."""

import subprocess
import time
from pathlib import Path


def openssl(*arguments, stdin=""):
    done = subprocess.run(["openssl", *map(str, arguments)], input=stdin, text=True, capture_output=True, check=False)
    if done.returncode != 0:
        raise AssertionError(f"openssl {arguments}: {done.stderr}")


def validity(days):
    """Options of `openssl x509`; below 0: expired. The releases that have -not_after refuse a negative -days."""
    if days < 0 and b"-not_after" in subprocess.check_output(["openssl", "x509", "-help"], stderr=subprocess.STDOUT):
        return "-not_before", "20000101000000Z", "-not_after", "20010101000000Z"
    return "-days", days


P256 = ("ecparam", "-name", "prime256v1", "-genkey", "-noout")
# Python requires these since 3.13, and the openssl commands add them by default only before OpenSSL 4.
KEY_IDENTIFIERS = "subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n"


def rsa(bits):
    return "genrsa", "-traditional", str(bits)


class Authority:
    """Signs certificates; all files are in one folder."""

    def __init__(self, folder, name="ca"):
        self.folder = Path(folder)
        self.name = name
        self.file = self.folder / f"{name}.crt"
        self.key = self.folder / f"{name}.key"
        self.serial = 1000
        openssl("ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", self.key)
        openssl("req", "-x509", "-new", "-key", self.key, "-days", "30", "-subj", f"/CN={name}", "-out", self.file,
                "-addext", "keyUsage=critical,digitalSignature,keyCertSign,cRLSign")  # Python 3.13 requires it.

    def intermediate(self, name, serial=77):
        """An authority that this one signed."""
        made = object.__new__(Authority)
        made.folder, made.name, made.serial = self.folder, name, 5000
        made.file, made.key = self.folder / f"{name}.crt", self.folder / f"{name}.key"
        request, extensions = self.folder / f"{name}.csr", self.folder / f"{name}.ext"
        extensions.write_text("basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign\n" + KEY_IDENTIFIERS)
        openssl(*P256, "-out", made.key)
        openssl("req", "-new", "-key", made.key, "-subj", f"/CN={name}", "-out", request)
        openssl("x509", "-req", "-in", request, "-CA", self.file, "-CAkey", self.key, "-set_serial", serial, "-days", "30",
                "-extfile", extensions, "-out", made.file)
        return made

    def sign(self, name, common_name="", names="", usage="serverAuth,clientAuth", days=30, subject=None, key_usage="",
             algorithm=P256, options=()):
        """The certificate's file and the key's; `days` below 0: it has expired. `algorithm`: the openssl arguments
        that make the key. `options`: more for `openssl x509`."""
        key, request, extensions, file = (self.folder / f"{name}.{end}" for end in ("key", "csr", "ext", "crt"))
        if algorithm[0] == "genrsa":
            openssl(*algorithm[:-1], "-out", key, algorithm[-1])
        else:
            openssl(*algorithm, "-out", key)
        openssl("req", "-new", "-key", key, "-subj", subject or f"/O=test/CN={common_name}", "-out", request)
        given = {"extendedKeyUsage": usage, "keyUsage": key_usage, "subjectAltName": names}
        lines = "".join(f"{name}={value}\n" for name, value in given.items() if value)
        extensions.write_text(f"[x]\n{KEY_IDENTIFIERS}{lines}")
        self.serial += 1
        openssl("x509", "-req", "-in", request, "-CA", self.file, "-CAkey", self.key, "-set_serial", self.serial,
                *validity(days), "-extfile", extensions, "-extensions", "x", "-out", file, *options)
        return file, key

    def backdate(self, file, key, days_ago, days_left):
        """Signs the certificate in `file` again, so that only a part of its life is left. `key` is its key."""
        index, config, request = (self.folder / f"backdate.{end}" for end in ("index", "cnf", "csr"))
        index.write_text("")
        config.write_text(f"[ca]\ndefault_ca=x\n[x]\ndatabase={index}\ndefault_md=sha256\nrand_serial=yes\npolicy=y\n"
                          f"new_certs_dir={self.folder}\ncopy_extensions=copyall\nx509_extensions=z\n"
                          f"[y]\ncommonName=optional\n[z]\n{KEY_IDENTIFIERS}")
        openssl("x509", "-x509toreq", "-copy_extensions", "copyall", "-in", file, "-key", key, "-out", request)
        start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + n * 86400)) for n in (-days_ago, days_left))
        signer = ("-selfsign",) if file == self.file else ("-cert", self.file)
        openssl("ca", "-batch", "-notext", "-preserveDN", "-config", config, *signer, "-keyfile", self.key, "-startdate", start,
                "-enddate", end, "-in", request, "-out", file)

    def revoke(self, *files):
        """A revocation list in DER that names these certificates."""
        index, config, crl = (self.folder / f"{self.name}.{end}" for end in ("index", "cnf", "crl"))
        index.write_text("")
        config.write_text(f"[ca]\ndefault_ca=x\n[x]\ndatabase={index}\ndefault_md=sha256\ndefault_crl_days=30\n"
                          "crl_extensions=y\n[y]\nauthorityKeyIdentifier=keyid:always\n")
        common = ("-config", config, "-cert", self.file, "-keyfile", self.key)
        for file in files:
            openssl("ca", *common, "-revoke", file)
        openssl("ca", *common, "-gencrl", "-out", f"{crl}.pem")
        openssl("crl", "-in", f"{crl}.pem", "-outform", "DER", "-out", crl)
        return crl
