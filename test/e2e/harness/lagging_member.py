"""Leaves a member so far behind that it needs a snapshot."""

import base64
import json
import signal

from harness import STEADY_3S, wait_until

FLAGS = ["--snapshot-count=50", "--snapshot-catchup-entries=10", STEADY_3S]
BULK_BYTES, BULK_PUTS = 700_000, 80
# What the leader sends ahead to a member that does not answer: it may be in the kernel's buffers and be read later.
SENT_AHEAD_BYTES_MAX = 32 << 20


class Writer:
    """Writes through one member and remembers the events under the prefix "k" as watchers see them."""

    def __init__(self, member):
        self.member = member
        self.events = []

    def post(self, path, body):
        status, _, answer = self.member.get(path, "POST", json.dumps(body))
        if status != 200:
            raise AssertionError(f"{path}: {status} {answer}")
        return int(json.loads(answer)["header"]["revision"])

    @staticmethod
    def text(data):
        return base64.b64encode(data).decode()

    def put(self, key, value):
        revision = self.post("/v3/kv/put", {"key": self.text(key), "value": self.text(value)})
        if key.startswith(b"k"):
            self.events.append(("PUT", key, value, revision))

    def replace(self, deleted, key, value):
        """One transaction of two events."""
        ops = [{"requestDeleteRange": {"key": self.text(deleted)}},
               {"requestPut": {"key": self.text(key), "value": self.text(value)}}]
        revision = self.post("/v3/kv/txn", {"success": ops})
        self.events += [("DELETE", deleted, b"", revision), ("PUT", key, value, revision)]

    def bulk(self):
        for i in range(BULK_PUTS):
            self.put(b"bulk%d" % (i % 3), b"x" * BULK_BYTES)


def compacted_to(member):
    return max((line["compact-index"] for line in member.log_objects() if line["msg"] == "compacted Raft logs"), default=0)


def left_behind(cluster, writer, put_bytes, *while_away):
    """Stops a follower while entries of put_bytes each are written, until the leader's log does not reach back to the last one
    that may be on its way to it; it goes on with a database that the leader sends."""
    leader = cluster.leader()
    away = next(member for member in cluster.members if member is not leader)
    away.process.send_signal(signal.SIGSTOP)
    try:
        lost = int(leader.status()["raftIndex"]) + SENT_AHEAD_BYTES_MAX // put_bytes + 2
        for write in while_away:
            write()

        # By a snapshot of what is in the store already: a disk that is busy may let it wait. As long as the leader takes the
        # member for one that it reaches, it keeps LOG_BYTES_KEPT_MAX for it.
        def compacted():
            writer.put(b"more", b"x" * put_bytes)
            return compacted_to(leader) > lost
        wait_until(f"a log that begins behind {lost}", compacted)
    finally:
        away.process.send_signal(signal.SIGCONT)
    return away
