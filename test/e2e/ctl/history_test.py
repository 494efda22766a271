#!/usr/bin/env python3
"""etcdctl history while the cluster compacts."""

import json
import unittest

import harness
from harness.faulty_relay import FaultyRelay
from harness.raw_grpc import field


class History(unittest.TestCase):
    def test_a_second_compaction_between_the_watch_and_the_read(self):
        with harness.Member() as member, FaultyRelay(member) as relay:
            for revision in range(2, 8):
                member.ctl("put", "key", f"v{revision}")
            member.ctl("compaction", "3")

            def compact_again(_link, _stream, sent):
                if field(1, b"key") + field(4, 3) in sent:  # a Range at revision 3
                    member.ctl("compaction", "5")
            relay.on_request_data = compact_again
            done = harness.ctl("history", "key", "-w", "json", "--command-timeout=30s", endpoint=relay.client_url)
            self.assertEqual([json.loads(line)["revision"] for line in done.stdout.splitlines()], [5, 6, 7])


if __name__ == "__main__":
    harness.main()
