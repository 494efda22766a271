#!/usr/bin/env python3
"""Links between members that stay open and deliver nothing, or that only one side can dial: can-stop, doctor, removals and
readiness must all count only links that work."""

import harness
from harness import STEADY_3S, Cluster, Member, wait_until
from harness.health_reports import HealthCase, can_stop, doctor, findings, forwarded_cluster, hex_id, silence_link


def is_ready(member):
    return member.get("/readyz?peers")[0] == 200


class SilentLink(HealthCase):
    def test_the_leader_cannot_stop_while_its_followers_do_not_hear_each_other(self):
        with forwarded_cluster(STEADY_3S) as (cluster, ports):
            leader, (one, other) = cluster.leader(), cluster.followers()
            wait_until("can-stop", lambda: can_stop(leader, leader))
            silence_link(ports, one, other)
            for asked in cluster.members:
                wait_until(f"a no from {asked.name}", lambda: not can_stop(leader, asked))
            self.assertIn("not all connected", leader.get("/health/can-stop")[2].decode())
            self.assertTrue(can_stop(one, leader))
            wait_until("the finding", lambda: {check for check, _ in findings(doctor(leader))} == {"peer_link_down"})
            self.assertEqual(doctor(leader)["failures_tolerated"], 0)
            self.assertNotEqual(leader.ctl("member", "retire", leader.name, check=False).returncode, 0)
            self.assertIn("unhealthy cluster", one.ctl("member", "remove", hex_id(leader), check=False).stderr)

            ports[one].held = ports[other].held = None
            wait_until("can-stop", lambda: can_stop(leader, leader))
            self.expect(lambda: doctor(leader), set(), 1)


class Readiness(HealthCase):
    @harness.only_ours("Health model")
    def test_a_restarted_member_is_ready_once_the_others_can_dial_it(self):
        with forwarded_cluster(STEADY_3S) as (cluster, ports):
            for member in cluster.members:
                wait_until(f"{member.name} to be ready", lambda: is_ready(member))
            restarted, other = cluster.followers()
            ports[restarted].blocked = hex_id(other).encode()  # as if `other` still had the old address
            restarted.restart()
            wait_until("the default check", lambda: restarted.get("/readyz")[0] == 200)
            expected = f"[-]peers failed: no link in both directions with {other.name}\n".encode()
            wait_until("the reason", lambda: restarted.get("/readyz?peers")[::2] == (503, expected))
            self.assertTrue(is_ready(other))

            ports[restarted].blocked = None
            wait_until("readiness", lambda: is_ready(restarted))
            self.assertTrue(can_stop(cluster.leader(), restarted))

    def test_a_member_that_is_down_holds_up_no_other(self):
        with Cluster() as cluster:
            lost, restarted, survivor = cluster.members
            lost.kill()
            restarted.restart()
            wait_until("readiness", lambda: is_ready(restarted))
            survivor.kill()
            wait_until("no readiness without a quorum", lambda: not is_ready(restarted))

    def test_a_single_member_is_ready_at_once(self):
        with Member() as member:
            with_peers, plain = (member.get(f"/readyz?{query}") for query in ("peers&verbose", "verbose"))
            self.assertEqual(with_peers[0], plain[0])
            self.assertCountEqual(with_peers[2].splitlines(), plain[2].splitlines())  # Go etcd lists them in random order.
            self.assertTrue(is_ready(member))


if __name__ == "__main__":
    harness.main(at_a_time=2)
