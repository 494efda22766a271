#!/usr/bin/env python3
"""doctor on clusters of Go etcd members, and on mixed clusters."""

import os
from pathlib import Path

import harness
from harness import STEADY_3S, Cluster, wait_until
from harness.health_reports import (
    HealthCase,
    can_stop,
    console,
    doctor,
    forwarded_cluster,
    hex_id,
    partitionable_cluster,
    silence_link,
)

GO = str(Path(os.environ["ETCD_REFERENCE"]) / "etcd")


def reports_only_link(report, one, other):
    """Once both ends have noticed, the order of their IDs decides at which of them the finding stands."""
    found = [(finding["check"], finding["where"], finding["what"]) for finding in report["findings"]]
    return report["failures_tolerated"] == 0 and found in (
        [("peer_link_down", near.name, f"has no connection to {far.name}")] for near, far in ((one, other), (other, one)))


class GoMembers(HealthCase):
    def test_a_partition(self):
        with partitionable_cluster(programs=[GO] * 3) as (cluster, cut_off):
            self.assertEqual(self.expect(lambda: doctor(cluster.members[0]), set(), 1)["members_compared"], 3)
            cut_off(cluster.members[2])
            self.expect(lambda: doctor(cluster.members[2]), {("member_isolated", "m2")}, 0)

    def test_mapped_ports(self):
        with Cluster(f"--advertise-client-urls=http://127.0.0.1:{harness.free_port()}", programs=[GO] * 3) as cluster:
            self.expect(lambda: doctor(cluster.members[0]), set(), 1)
            cluster.members[2].kill()
            self.expect(lambda: doctor(cluster.members[0]), {("member_down", "m2")}, 0)

    def test_authentication_without_a_quorum(self):
        with Cluster(programs=[GO] * 3) as cluster:
            survivor, lost = cluster.members[0], {("member_down", cluster.id_of(member)) for member in cluster.members[1:]}
            for command in ("user add root:pw", "user grant-role root root", "auth enable"):
                survivor.ctl(*command.split())
            self.expect(lambda: doctor(survivor, "--user=root:pw"), set(), 1)
            for member in cluster.members[1:]:
                member.kill()
            self.expect(lambda: doctor(survivor, "--user=root:pw"), {("no_quorum", "cluster")} | lost, -1)

    def test_a_mixed_cluster(self):
        with Cluster(programs=[None, GO, GO]) as cluster:
            cluster.put("a", "b")
            ours, go = cluster.members[:2]
            for get_report in (lambda: doctor(ours), lambda: doctor(go), lambda: console(ours, compare_data=True)):
                self.assertEqual(self.expect(get_report, set(), 1)["members_compared"], 3)

    def test_a_silent_link_with_a_go_follower(self):
        with forwarded_cluster(STEADY_3S, programs=[GO, GO, None]) as (cluster, ports):
            leader, go, ours = cluster.members
            wait_until("the leadership", lambda: cluster.ctl("move-leader", hex_id(leader), check=False).returncode == 0)
            wait_until("readiness", lambda: ours.get("/readyz?peers")[0] == 200)
            wait_until("can-stop", lambda: can_stop(leader, leader) and can_stop(leader, ours))
            silence_link(ports, go, ours)
            for asked in cluster.members:
                wait_until(f"a no from {asked.name}", lambda: not can_stop(leader, asked))
            self.assertIn("not all connected", leader.ctl("member", "can-stop", leader.name, check=False).stdout)
            wait_until("a report of that link", lambda: reports_only_link(doctor(leader), go, ours))
            ports[go].held = ports[ours].held = None
            wait_until("can-stop", lambda: can_stop(leader, leader))


if __name__ == "__main__":
    harness.main()
