#!/usr/bin/env python3
"""The console's view of Kubernetes objects, against the Go module k8s.io/api. That has an object of each kind with every field
set, in protobuf and in JSON. Needs Go and Node."""

import base64
import json
import re
import subprocess
import unittest
from pathlib import Path

import harness
from harness import downloads

PAGE = harness.TOP / "src/web/page"
TABLE = (PAGE / "kubernetes_fields.js").read_text()
VERSION = re.search(r"k8s.io/api (v[\d.]*\d)", TABLE)[1]
READ = f"""
import {{ readFileSync }} from 'node:fs';
import {{ read_object }} from '{PAGE.as_uri()}/kubernetes.js';
const plain = (_, value) =>
  value instanceof Map ? Object.fromEntries(value) : typeof value === 'bigint' ? Number(value) : value;
console.log(JSON.stringify(process.argv.slice(1).map((path) => read_object(readFileSync(path, 'latin1'))), plain));
"""


def is_in_table(api_version, kind):
    messages = TABLE.partition(f"'{api_version}': {{")[2].partition("\n  },")[0]
    return f" {kind}: `1:metadata" in messages


def differences(shown, wanted, path=""):
    """JSON has bytes in base64 and embedded documents as objects, where the console shows their text."""
    if isinstance(shown, str) and isinstance(wanted, dict):
        shown = json.loads(shown)
    if isinstance(shown, dict) and isinstance(wanted, dict) and shown.keys() == wanted.keys():
        return [found for name in shown for found in differences(shown[name], wanted[name], f"{path}.{name}")]
    if isinstance(shown, list) and isinstance(wanted, list) and len(shown) == len(wanted):
        return [found for pair in zip(shown, wanted) for found in differences(*pair, path + "[]")]
    encoded = base64.b64encode(shown.encode()).decode() if isinstance(shown, str) else shown
    return [] if wanted in (shown, encoded) else [f"{path}: {shown!r} instead of {wanted!r}"]


class View(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        modules = [downloads.fetch(["go", "mod", "download", "-json", f"k8s.io/{name}@{VERSION}"])
                   for name in ("api", "apimachinery")]
        cls.samples = Path(json.loads(modules[0])["Dir"]) / "testdata/HEAD"

    def test_the_table_is_what_its_script_writes(self):
        written = subprocess.check_output([harness.TOP / "packaging/build/kubernetes_fields.py", VERSION], text=True)
        self.assertEqual(written, TABLE)

    def test_every_stored_kind_is_shown_as_its_json(self):
        paths = sorted(set(self.samples.glob("*.pb")) - set(self.samples.glob("*.after_roundtrip.pb")))
        objects = json.loads(subprocess.check_output(["node", "--input-type=module", "-e", READ, *paths]))
        compared = 0
        for path, shown in zip(paths, objects):
            if shown and is_in_table(shown["apiVersion"], shown["kind"]):
                compared += 1
                with self.subTest(path.name):
                    self.assertEqual(differences(shown, json.loads(path.with_suffix(".json").read_text())), [])
        self.assertGreater(compared, 50)


if __name__ == "__main__":
    harness.main()
