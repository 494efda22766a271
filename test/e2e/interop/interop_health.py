#!/usr/bin/env python3
"""doctor on clusters of Go etcd members, and on mixed clusters."""

import os
from pathlib import Path

import harness
from harness import Cluster
from harness.health_reports import HealthCase, console, doctor, partitionable_cluster

GO = str(Path(os.environ["ETCD_REFERENCE"]) / "etcd")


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


if __name__ == "__main__":
    harness.main()
