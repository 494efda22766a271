#!/usr/bin/env python3
"""Cuts the power of a guest whose members are being written to, and checks every acknowledged write after the next boot.

Each member has a disk of its own.

  CUTS  how many (default: 5)
"""

import base64
import concurrent.futures
import hashlib
import http.client
import itertools
import json
import os

import harness
from guest import SECONDS_MAX, GuestTest, static_programs

CUTS = int(os.environ.get("CUTS", 5))
WRITERS = 4  # for each member
WRITES_BEFORE_CUT = 150
SIZES = (10, 300, 5_000, 70_000)  # The larger values go to value files.


def value_of(key):
    digest = hashlib.sha256(key).digest()
    return hashlib.shake_128(key).digest(SIZES[digest[0] % len(SIZES)])


def post(connection, path, **fields):
    body = {name: base64.b64encode(value).decode() for name, value in fields.items()}
    connection.request("POST", path, json.dumps(body))
    response = connection.getresponse()
    return response.status, json.loads(response.read())


class Store:
    """A member on one disk, and the writes that it has acknowledged."""

    def __init__(self, file_system, device, port, *flags):
        self.file_system, self.device, self.port, self.flags = file_system, device, port, flags
        self.revisions = {}  # by key

    def start(self, guest):
        mounted = f"/mnt/{self.device}"
        guest.run(f"mkdir -p {mounted}; mount -t {self.file_system} /dev/{self.device} {mounted}")
        guest.start_member(f"/root/{self.device}.log", f"--data-dir={mounted}/data", "--snapshot-count=100",
                           f"--listen-client-urls=http://0.0.0.0:{self.port}",
                           f"--advertise-client-urls=http://guest:{self.port}",
                           f"--listen-peer-urls=http://127.0.0.1:{self.port + 1}", *self.flags)

    def write(self, guest, prefix):
        """Writes until the connection breaks."""
        connection = harness.http_connection(guest.urls[self.port], SECONDS_MAX)
        for number in itertools.count():
            key = f"{prefix}/{number}".encode()
            try:
                status, answer = post(connection, "/v3/kv/put", key=key, value=value_of(key))
            except (OSError, http.client.HTTPException):
                return connection.close()
            if status == 200:
                self.revisions[key] = answer["header"]["revision"]

    def lost(self, guest):
        """The acknowledged keys that are missing or have another revision."""
        connection = harness.http_connection(guest.urls[self.port], SECONDS_MAX)
        status, answer = post(connection, "/v3/kv/range", key=b"\0", range_end=b"\0")
        connection.close()
        assert status == 200, answer
        found = {}
        for pair in answer.get("kvs", []):
            key = base64.b64decode(pair["key"])
            assert base64.b64decode(pair["value"]) == value_of(key), f"the value of {key!r} has changed"
            found[key] = pair["mod_revision"]
        return [key for key, revision in self.revisions.items() if found.get(key) != revision]


class PowerCuts(GuestTest):
    def cut_under_load(self, guest, stores, name):
        wanted = {store: len(store.revisions) + WRITES_BEFORE_CUT for store in stores}
        with concurrent.futures.ThreadPoolExecutor(WRITERS * len(stores)) as pool:
            writers = [pool.submit(store.write, guest, f"{name}/{number}") for store in stores for number in range(WRITERS)]
            try:
                harness.wait_until("enough writes", lambda: any(writer.done() for writer in writers) or all(
                    len(store.revisions) >= count for store, count in wanted.items()), SECONDS_MAX)
                self.assertFalse(any(writer.done() for writer in writers), guest.run("tail -n 3 /root/*.log"))
            finally:
                guest.cut_power()
        for writer in writers:
            writer.result()
        guest.boot()

    def test_no_acknowledged_write_is_lost_on_ext4_or_xfs(self):
        stores = [Store("ext4", "vdc", 2379), Store("xfs", "vdd", 3379)]
        guest = self.boot(static_programs(), disks=[store.file_system for store in stores],
                          ports=[store.port for store in stores])
        for store in stores:
            store.start(guest)
        for cut in range(CUTS):
            self.cut_under_load(guest, stores, cut)
            for store in stores:
                store.start(guest)
                self.assertEqual(store.lost(guest), [], f"on {store.file_system}, after cut {cut}")
        print({store.file_system: f"{len(store.revisions)} writes" for store in stores}, f"in {CUTS} cuts")


if __name__ == "__main__":
    harness.main()
