#!/usr/bin/env python3
"""Our `etcdctl undo` and `restore` against Go etcd."""

import json
import os
import unittest
from pathlib import Path

import harness
from harness.downloads import from_conda_forge
from harness.faulty_relay import FaultyRelay
from harness.key_store import KeyStore
from harness.raw_grpc import field

GO_ETCD = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin")) / "etcd"


class Sets(harness.cases_of("ctl/undo_sets_test.py").AnyServer):
    program = GO_ETCD


class EarlyProgress(unittest.TestCase):
    def test_etcd_3_4_is_refused_wherever_a_watch_is_needed(self):
        tools = Path(os.environ.get("OLD_TOOLS", GO_ETCD.parents[1] / "old-tools")) / "3.4"
        if not (tools / "bin/etcd").exists():
            from_conda_forge(tools, "etcd=3.4")
        member = harness.Member("--quota-backend-bytes=1000000", program=tools / "bin/etcd").launch()
        self.addCleanup(member.remove)
        harness.wait_until("it serves", lambda: member.ctl("put", "key", "old", check=False).returncode == 0)
        before = json.loads(member.ctl("get", "key", "-w", "json").stdout)["header"]["revision"]
        member.ctl("del", "key")
        for command in (["undo", str(before + 1)], ["undo"], ["history", "key"]):
            self.assertIn("needs 3.5.8", member.ctl(*command, check=False).stderr)
        self.assertEqual(member.ctl("diff", str(before)).stdout, "- key\n    - old\n")
        member.ctl("compaction", str(before))
        member.ctl("restore", "key", f"--revision={before}")
        self.assertEqual(member.ctl("get", "key").stdout, "key\nold\n")
        harness.wait_until("it is full", lambda: member.ctl("put", "large", stdin="x" * 500_000, check=False).returncode != 0)
        self.assertIn("old", member.ctl("export", "key").stdout)


class Cases(harness.cases_of("ctl/undo_test.py").AnyServer):
    program = GO_ETCD

    def test_a_delete_that_exceeds_one_watch_fragment(self):
        """Go etcd would take minutes to cut its events into fragments."""
        self.start()
        self.store.put_all({f"/app/{number:020}": "" for number in range(70_000)})
        self.store.delete_prefix("/app/")
        self.assertIn("deleted 70000 keys", self.listed("--limit=1")[0])

    def test_a_go_endpoint_that_connects_late_is_not_asked_for_fragments(self):
        with harness.Cluster(programs=[None, GO_ETCD]) as cluster, FaultyRelay(cluster.members[0]) as ours, \
                FaultyRelay(cluster.members[1], handshake_seconds=1) as go:
            store, asked = KeyStore(cluster.leader()), {ours: [], go: []}
            for _ in range(100):
                store.put("key")

            def record(link, stream, payload):
                if b"\x0a\x03zzz\x12\x03zz{\x18" in payload:  # a watch of the prefix
                    asked[link.relay].append(payload.endswith(field(8, 1)))
                    link.relay.closed.wait(1)
            ours.on_request_data = go.on_request_data = record
            harness.ctl("undo", "--prefix=zzz", "--limit=1", endpoint=f"{ours.client_url},{go.client_url}")
            self.assertEqual((set(asked[ours]), set(asked[go])), ({True}, {False}))


class Model(harness.cases_of("ctl/undo_model_test.py").FromTheHistory):
    program = GO_ETCD


if __name__ == "__main__":
    harness.main()
