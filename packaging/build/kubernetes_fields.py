#!/usr/bin/env python3
"""Prints src/web/page/kubernetes_fields.js: the numbers, names and types of the fields of stored Kubernetes objects.

usage: packaging/build/kubernetes_fields.py VERSION > src/web/page/kubernetes_fields.js

VERSION is that of the Go module k8s.io/api, such as v0.38.0 for Kubernetes 1.38.0. It needs Go, which downloads the module.
"""

import json
import re
import subprocess
import sys
import textwrap
from pathlib import Path

HEAD = """\
// The fields of the objects that Kubernetes stores, by API version and message, as of k8s.io/api {version}.
// packaging/build/kubernetes_fields.py writes this file, and kubernetes.js explains its notation.

/** @type {{Record<string, Record<string, string>>}} */
export const kFields = {{"""
# An API that has just become stable is stored in its beta version for one more release.
STORED_BETAS = ("admissionregistration/v1beta1", "certificates/v1beta1", "resource/v1beta2", "storage/v1beta1",
                "storagemigration/v1beta1")
FIELD = re.compile(r"^  (optional |repeated |map<string, )([\w.]+)>? (\w+) = (\d+);", re.M)
# The types that kubernetes.js reads by itself.
BUILT_IN = {"string": "", "bytes": "", "bool": "bool", "int32": "int", "int64": "int", "Time": "time", "MicroTime": "microtime",
            "Quantity": "wrapped", "RawExtension": "wrapped", "FieldsV1": "wrapped", "IntOrString": "int_or_string",
            "ExtraValue": "strings"}


def download(module: str, version: str) -> Path:
    printed = subprocess.run(["go", "mod", "download", "-json", f"{module}@{version}"], check=True, capture_output=True).stdout
    return Path(json.loads(printed)["Dir"])


class Package:
    """One version of one API group. Types come from its .proto file, and the names that users know from its Go structures."""

    def __init__(self, folder: Path):
        proto = (folder / "generated.proto").read_text()
        source = "".join(path.read_text() for path in sorted(folder.glob("*.go")))
        self.name = re.findall(r"^package (.*);", proto, re.M)[0]
        group = re.findall(r'^const GroupName = "(.*)"', source, re.M)[0]
        self.api_version = "meta" if group == "meta.k8s.io" else f"{group}/{folder.name}".lstrip("/")
        self.messages: dict[str, str] = dict(re.findall(r"^message (\w+) \{\n(.*?)^\}", proto, re.M | re.S))
        self.structures: dict[str, str] = dict(re.findall(r"^type (\w+) struct \{\n(.*?)^\}", source, re.M | re.S))

    def stored_kinds(self) -> list[str]:
        return [name for name, text in self.messages.items()
                if (name + "List" in self.messages or name == "RangeAllocation") and "ObjectMeta metadata" in text]

    def json_name(self, message: str, number: str) -> tuple[str, bool]:
        """The name, which is empty for an inlined field, and whether a zero in it only means that it is not set."""
        line = re.search(rf'^\t\w.*json:"([^"]*)".*protobuf:"\w+,{number}[,"].*', self.structures[message], re.M)
        if line is None:
            raise LookupError(f"{self.name}.{message} has no Go field with the number {number}")
        return line[1].split(",")[0], "omitempty" in line[1] and "*" not in line[0].split("`")[0]


def describe(packages: dict[str, Package], package: Package, message: str, table: dict[str, dict[str, str]]) -> None:
    """Adds a message to the table, with all that it refers to."""
    if message in table.setdefault(package.api_version, {}):
        return
    table[package.api_version][message] = ""
    words = []
    for label, full_type, _, number in sorted(FIELD.findall(package.messages[message]), key=lambda field: int(field[3])):
        owner_name, _, name = full_type.lstrip(".").rpartition(".")
        kind = BUILT_IN.get(name)
        if kind is None:
            owner = packages[owner_name] if owner_name else package
            describe(packages, owner, name, table)
            kind = name if owner is package else f"{owner.api_version}.{name}"
        json_name, omits_zero = package.json_name(message, number)
        mark = {"repeated ": "[]", "map<string, ": "{}"}.get(label, "?" if omits_zero and name in BUILT_IN else "")
        words.append(f"{number}:{json_name}{mark}:{kind}".rstrip(":"))
    table[package.api_version][message] = " ".join(words)


def main(version: str) -> None:
    api = download("k8s.io/api", version)
    stored = [Package(folder) for folder in sorted([*api.glob("*/v[0-9]"), *(api / name for name in STORED_BETAS)])]
    meta = Package(download("k8s.io/apimachinery", version) / "pkg/apis/meta/v1")
    packages = {package.name: package for package in [meta, *stored]}
    table: dict[str, dict[str, str]] = {}
    for package in stored:
        for kind in package.stored_kinds():
            describe(packages, package, kind, table)
    print(HEAD.format(version=version))
    for api_version, messages in sorted(table.items()):
        print(f"  '{api_version}': {{")
        for message, fields in sorted(messages.items()):
            print(textwrap.fill(f"{message}: `{fields}`,", 128, initial_indent=" " * 4, subsequent_indent=" " * 6,
                                break_long_words=False, break_on_hyphens=False))
        print("  },")
    print("};")


if __name__ == "__main__":
    main(sys.argv[1])
