"""member/snap/db: where it is, what a copy of it holds, and a load under which to copy it."""

import contextlib
import http.client
import json
import os
import shutil
import threading

import harness
from harness.etcdutl import UTL
from harness.lineages import restore
from harness.store_damage import contents, text


def database_of(member):
    return member.data_dir / "member/snap/db"


def wait_for_bytes(member, needle):
    """Until the file has them. It may be absent meanwhile, as when the member replaces one that it cannot continue."""
    def is_in_file():
        with contextlib.suppress(FileNotFoundError):
            return needle in database_of(member).read_bytes()
    harness.wait_until(f"{needle} in member/snap/db", is_in_file)


def restored_contents(copy, server=None, utl=UTL):
    """What a new member serves after a restore of `copy`, by these programs or else by ours."""
    member = harness.Member(program=server)
    try:
        restore(member, copy, program=utl, flags=["--skip-hash-check"])
        return contents(member.start()) or {}
    finally:
        member.remove()


def copy_of(member):
    return shutil.copy(database_of(member), member.root / "copy.db")


class Churn:
    """Writes until it is stopped. Step n puts key n and deletes key n - KEPT, and some steps compact all history. So every
    state has up to KEPT consecutive keys, and a lost tombstone shows as a key too many."""
    KEPT = 20

    def __init__(self, member, after=0):
        self.member, self.acknowledged = member, after
        self.is_stopped = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_stopped.set()
        self.thread.join()

    def run(self):
        while not self.is_stopped.is_set():
            try:
                self.step(self.acknowledged + 1)
            except (OSError, http.client.HTTPException):
                self.is_stopped.wait(0.05)  # The test has killed the member.

    def step(self, number):
        value = os.urandom(20_000 if number % 2 else 100)
        operations = [{"requestPut": {"key": text(b"%08d" % number), "value": text(value)}},
                      {"requestDeleteRange": {"key": text(b"%08d" % (number - self.KEPT))}}]
        status, _, body = self.member.get("/v3/kv/txn", "POST", json.dumps({"success": operations}))
        if status != 200:
            return
        self.acknowledged = number
        if number % 70 == 0:
            self.member.get("/v3/kv/compaction", "POST", json.dumps({"revision": json.loads(body)["header"]["revision"]}))

    def advance(self, steps):
        target = self.acknowledged + steps
        harness.wait_until(f"{steps} more writes", lambda: self.acknowledged >= target, 60)

    def last_step_of(self, keys):
        """Fails unless `keys` are a state that the writes have passed."""
        last = max(map(int, keys), default=0)
        assert sorted(keys) == [b"%08d" % number for number in range(max(1, last - self.KEPT + 1), last + 1)], sorted(keys)
        return last
