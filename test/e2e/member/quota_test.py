#!/usr/bin/env python3
"""A write that is refused for lack of space is not applied, and the alarm ends with its cause."""

import json
import unittest

import harness
from harness import STEADY_5S, wait_until
from harness.raw_grpc import call_at_once, field

QUOTA = "--quota-backend-bytes=500000"


def put_at_once(member, keys):
    """Sends all puts before reading any response. Returns the keys that were acknowledged."""
    puts = [field(1, key.encode()) + field(2, b"v" * 5000) for key in keys]
    return [keys[at] for at in sorted(call_at_once(member, "/etcdserverpb.KV/Put", puts))]


def alarmed(member):
    return "NOSPACE" in str(member.status().get("errors"))


def wait_for_writes(member):
    wait_until("a put succeeds", lambda: member.ctl("put", "after", "v", check=False).returncode == 0)


class Quota(unittest.TestCase):
    @harness.only_ours("A write over the quota")
    def test_exactly_the_acknowledged_puts_are_stored(self):
        with harness.Member(QUOTA) as member:
            acknowledged = put_at_once(member, [f"key{i:03}" for i in range(300)])
            self.assertTrue(alarmed(member))
            self.assertGreater(len(acknowledged), 80)
            self.assertEqual(member.ctl("get", "key", "--prefix", "--keys-only").stdout.split(), sorted(acknowledged))
            self.assertLess(int(member.status()["dbSizeInUse"]), 500000)

    @harness.only_ours("NOSPACE alarm")
    def test_the_alarm_of_a_dead_member_ends(self):
        with harness.Cluster(QUOTA, STEADY_5S) as cluster:
            raiser = cluster.followers()[0]
            cluster.wait_for_streams()  # Posted proposals go through a short queue, which drops a part of a burst.
            put_at_once(raiser, [f"key{i}" for i in range(150)])
            self.assertTrue(alarmed(raiser))
            raiser.kill()
            leader = cluster.leader()
            revision = json.loads(leader.ctl("del", "key", "--prefix", "-w", "json").stdout)["header"]["revision"]
            leader.ctl("compact", str(revision))
            wait_for_writes(leader)

    @harness.only_ours("NOSPACE alarm")
    def test_the_alarm_starts_the_configured_compaction(self):
        with harness.Member(QUOTA, "--auto-compaction-mode=revision", "--auto-compaction-retention=5") as member:
            self.assertLess(len(put_at_once(member, ["key"] * 150)), 150)
            wait_until("the alarm ends", lambda: not alarmed(member))  # The scheduled compaction is five minutes away.
            wait_for_writes(member)


if __name__ == "__main__":
    harness.main(at_a_time=3)
