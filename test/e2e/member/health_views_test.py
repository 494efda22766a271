#!/usr/bin/env python3
"""The probes, can-stop, doctor and the console must agree on whether a member can be counted on."""

import json
import subprocess

import harness
from harness import Cluster, wait_until
from harness.health_reports import HealthCase, can_stop, console, doctor, partitionable_cluster


def probes(member):
    return [member.get(page)[0] == 200 for page in ("/health", "/readyz", "/readyz?peers")]


def available_voters(observer):
    """By each view. The can-stop page leaves out the observer, which is sound in these tests."""
    page = json.loads(observer.get("/health/can-stop")[2])
    return {"doctor": doctor(observer).get("working_voters"), "console": console(observer).get("working_voters"),
            "can-stop": page.get("available", -1) + 1}


class HealthViews(HealthCase):
    def expect_voters(self, observer, count):
        expected = {"doctor": count, "console": count, "can-stop": count}
        seen = []
        try:
            wait_until("equal views", lambda: seen.append(available_voters(observer)) or seen[-1] == expected, 60)
        except AssertionError:
            self.fail(f"expected {count} available voters in each view, got {seen[-1:]}")
        self.assertEqual(can_stop(observer, observer), count == 3)
        wait_until("the observer's probes", lambda: all(probes(observer)))

    def test_a_member_that_is_down(self):
        with Cluster() as cluster:
            victim, observer = cluster.followers()
            self.expect_voters(observer, 3)
            victim.kill()
            self.expect_voters(observer, 2)

    def test_a_member_that_is_cut_off(self):
        with partitionable_cluster() as (cluster, cut_off):
            victim, observer = cluster.followers()
            cut_off(victim)
            self.expect_voters(observer, 2)
            self.assertEqual(probes(victim), [False, False, False])

    def test_a_member_that_has_diverged(self):
        with Cluster("--self-repair=false") as cluster:
            cluster.put("key", "value")
            cluster.wait_for_equal_hashes()
            victim, observer = cluster.followers()
            victim.stop()
            subprocess.run([harness.PROGRAMS / "alter_store_client", victim.data_dir / "member/store", "key", "VALUE"],
                           check=True, capture_output=True)
            victim.launch()
            self.assertTrue(victim.log.wait_for("differs from the majority", 60 * harness.PATIENCE), victim.log.text())
            self.expect_voters(observer, 2)
            self.assertEqual(probes(victim), [False, False, False])


if __name__ == "__main__":
    harness.main(only_ours="Health model")
