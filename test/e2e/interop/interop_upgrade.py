#!/usr/bin/env python3
"""A rolling upgrade with authentication and a backup, under the load of Go's client. EARLIER names the server of the previous
release; without it, the members only restart."""

import json
import os
import shutil
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import harness
from harness import Cluster, wait_until
from harness.auth_client import User, enable
from harness.downloads import fetch
from harness.store_damage import DAMAGES, contents, fill, stop, wait_for_line, wait_until_repaired

BUILD = harness.PROGRAMS / "go_load"
ROOT = "--user=root:root"
MIXED_SECONDS = 10  # longer than a follower waits before it takes over the backup


class Upgrade(unittest.TestCase):
    def test_only_requests_at_the_member_that_restarts_fail(self):
        shutil.copytree(Path(__file__).with_name("go_client"), BUILD, dirs_exist_ok=True)
        fetch(["go", "get", "./load"], BUILD)
        subprocess.run(["go", "build", "-mod=mod", "-o", "run", "./load"], cwd=BUILD, check=True)
        backup = self.enterContext(tempfile.TemporaryDirectory())
        cluster = self.enterContext(Cluster("--bcrypt-cost=4", f"--backup-url=file://{backup}", harness.STEADY_3S,
                                            programs=[os.environ.get("EARLIER")] * 3))
        enable(cluster.leader())
        load = self.enterContext(subprocess.Popen([BUILD / "run", cluster.endpoints()], stdin=subprocess.PIPE,
                                                  stdout=subprocess.PIPE, text=True))
        restarts = []
        for member in cluster.members:
            time.sleep(MIXED_SECONDS)
            for asked in cluster.members:
                report = json.loads(asked.ctl(ROOT, "doctor", "--skip-hash", "-w", "json", check=False).stdout)
                self.assertEqual([found for found in report.get("findings") or [] if found["check"].startswith("backup")], [])
            cluster.ctl(ROOT, "member", "can-stop", member.name, "--wait=1m")
            began = time.time()
            member.stop()
            member.program = harness.SERVER
            member.start()
            restarts.append((member.client_url, began, time.time()))
        wait_until("a sound cluster and backup", lambda: cluster.ctl(ROOT, "doctor", check=False).returncode == 0, 120)
        self.assertEqual(len(list(Path(backup).rglob("*.base"))), 1, "one timeline")
        *failures, total = map(json.loads, load.communicate()[0].splitlines())
        print(f"{total['successes']} requests succeeded, and these failed: {failures}")

        def is_at_restart(failure):
            return failure["what"] in ("put", "get") and any(
                url in failure["endpoints"] and failure["began"] <= ended and failure["ended"] >= began
                for url, began, ended in restarts)
        self.assertEqual([failure for failure in failures if not is_at_restart(failure)], [])
        self.assertGreater(total["successes"], 1000)
        self.assertEqual(len(User(cluster.members[0], "root", "root").call("lease/leases")["leases"]), 4)

    def test_both_releases_compare_their_data_and_repair_each_other(self):
        earlier = os.environ.get("EARLIER")
        for lone, others in ((None, earlier), (earlier, None)):
            with self.subTest(lone=lone), Cluster(programs=[lone, others, others]) as cluster:
                data = fill(cluster)
                repaired = cluster.members[0]
                stop(repaired)
                DAMAGES["no CURRENT"](repaired)
                repaired.launch()
                wait_until_repaired(repaired)
                cluster.put("key1", data[b"key1"].decode())
                # A copy gets its vote only once its checksums and its hash equal those of both other members.
                wait_for_line(repaired, "the stored data matches that of another member")
                wait_until("a vote for the copy", lambda: not (repaired.data_dir / "member/store/COPY").exists())
                for member in cluster.members:
                    self.assertEqual(contents(member), data)
                    self.assertNotIn("data differs", member.log.text())


if __name__ == "__main__":
    harness.main()
