"""Drives object_store_client: one ObjectStore that lives as long as the `with` block. Results are "OK" or the error's text."""

import subprocess
import tempfile
from pathlib import Path

import harness


class Store:
    def __init__(self, url, environment):
        self.folder = tempfile.TemporaryDirectory(prefix="etcd-e2e-")
        self.file = Path(self.folder.name, "data")
        self.process = subprocess.Popen([harness.PROGRAMS / "object_store_client", url], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                        env=harness.clean_environment(environment))
        self.log = harness.Output(self.process.stderr)  # complete after the `with` block

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.stdin.close()
        code = self.process.wait(harness.COMMAND_SECONDS_MAX)
        self.process.stdout.close()
        self.log.thread.join()
        self.folder.cleanup()
        assert code == 0, self.log.text()

    def run(self, *words):
        self.process.stdin.write(" ".join(map(str, words)).encode() + b"\n")
        self.process.stdin.flush()
        return self.process.stdout.readline().decode().rstrip("\n")

    def put(self, name, data, expected_bytes=0):
        self.file.write_bytes(data)
        return self.run("put", name, self.file, expected_bytes)

    def replace(self, name, data):
        self.file.write_bytes(data)
        return self.run("replace", name, self.file)

    def get(self, name):
        """The bytes, or the error's text."""
        result = self.run("get", name, self.file)
        return self.file.read_bytes() if result == "OK" else result

    def versions(self):
        result = self.run("list")
        assert result.startswith("OK"), result
        return dict(word.split("=") for word in result.split()[1:])

    def names(self):
        return list(self.versions())
