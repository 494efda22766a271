"""A cluster's life in a few seconds, for tests of which metrics move. It uses only what Go etcd has too."""

import re

import harness
from harness import wait_until
from harness.raw_grpc import call_at_once, field

FLAGS = ("--snapshot-count=10", "--snapshot-catchup-entries=5", harness.STEADY_3S)
SAMPLE = re.compile(r"^(\w+)(\{.*\})? (\S+)$", re.MULTILINE)


def samples(member):
    """(name, labels, value) of each series."""
    return [(name, labels, float(value)) for name, labels, value in SAMPLE.findall(member.get("/metrics")[2].decode())]


def moved(member):
    """The families that have a series other than zero. Of a histogram, only the count matters."""
    return {name.removesuffix("_count") for name, _, value in samples(member)
            if value != 0 and not name.endswith(("_bucket", "_sum"))}


def series_of(member, member_id):
    return [name + labels for name, labels, _ in samples(member) if f'"{member_id}"' in labels]


def join_by_snapshot(cluster):
    """The only member writes and compacts its log. A learner is refused a promotion, catches up and is promoted; returns it."""
    leader = cluster.members[0]
    call_at_once(leader, "/etcdserverpb.KV/Put", [field(1, b"key%d" % i) for i in range(200)])
    wait_until("a snapshot of the log", lambda: leader.ctl("put", "key", "1") and "saved snapshot to disk" in leader.log.text())
    learner = cluster.add(learner=True, ask=leader, program=leader.program)
    listed = leader.ctl("member", "list").stdout
    learner_id = next(line.split(",")[0] for line in listed.splitlines() if learner.peer_url in line)
    assert leader.ctl("member", "promote", learner_id, check=False).returncode != 0
    learner.start()
    wait_until("the promotion", lambda: leader.ctl("member", "promote", learner_id, check=False).returncode == 0)
    return learner
