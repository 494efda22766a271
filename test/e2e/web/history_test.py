#!/usr/bin/env python3
"""The samples and events behind the console's History page, and who may read them."""

import base64
import json
import tempfile
import unittest

import harness
from harness import Cluster, Member, wait_until
from harness.auth_client import User, enable
from harness.certificates import Authority
from harness.store_damage import NO_EXPORT, damage_value, fill, wait_until_repaired

CONSOLE = {"X-Etcd-Console": "1"}


def decoded(text):
    return base64.b64decode(text).decode()


def history(member):
    """The members by name, and the events as (text, names of the members that saw it), newest first."""
    status, _, body = member.get("/ui/history?range_s=300", headers=CONSOLE)
    assert status == 200, body
    answer = json.loads(body)
    return ({decoded(one["name"]): one for one in answer["members"]},
            [(decoded(event["text"]), set(map(decoded, event["seen_by"]))) for event in answer["events"]])


def total(member, field):
    return sum(int(sample.get(field, 0)) for sample in member.get("samples", []))


def wait_for_event(member, text, seen_by):
    wait_until(text, lambda: any(text in found and names == seen_by for found, names in history(member)[1]))


class ThreeMembers(unittest.TestCase):
    def test_one_member_reports_the_samples_and_events_of_all(self):
        with Cluster(harness.STEADY_3S) as cluster:
            leader, (asked, busy) = cluster.leader(), cluster.followers()
            everyone = {member.name for member in cluster.members}
            for number in range(7):
                User(busy).put(f"key{number}")
            User(busy).get("key0")
            wait_until("the writes", lambda: total(history(asked)[0][busy.name], "writes") == 7)
            wait_until("samples", lambda: all(total(one, "memory_kib") > 1000 for one in history(asked)[0].values()))
            members = history(asked)[0]
            self.assertEqual((total(members[busy.name], "reads"), total(members[asked.name], "writes")), (1, 0))
            for field in ("read_p99_us", "write_p99_us", "sync_p99_us", "store_kib"):
                self.assertGreater(total(members[busy.name], field), 0, field)
            wait_for_event(asked, f"{leader.name} is the leader in term", everyone)

            alarm = {"memberID": busy.status()["header"]["member_id"], "alarm": "NOSPACE"}
            for action, text in (("ACTIVATE", "raised"), ("DEACTIVATE", "cleared")):
                User(asked).call("maintenance/alarm", action=action, **alarm)
                wait_for_event(asked, f"Alarm NOSPACE was {text} for {busy.name}", everyone)

            # No quorum is needed.
            leader.kill()
            busy.kill()
            wait_for_event(asked, f"{busy.name} is unreachable", {asked.name})
            members = history(asked)[0]
            self.assertIn("connect", decoded(members[busy.name]["error"]))
            self.assertGreater(total(members[asked.name], "span_ms"), 0)

    def test_writes_to_a_full_store_are_failures(self):
        with Member("--quota-backend-bytes=100000") as member:
            def put():
                self.assertIn("space exceeded", member.ctl("put", "big", stdin="x" * 200_000, check=False).stderr)

            def load_has_failures():
                put()
                folders = json.loads(member.get("/v3/browse/traffic", "POST", "{}")[2]).get("folders", [])
                return any(folder.get("failures") for folder in folders)
            member.ctl("get", "big")
            put()
            wait_until("the failure", lambda: total(history(member)[0]["default"], "failures") == 1)
            wait_until("a failure in the load", load_has_failures)

    def test_the_history_survives_a_repair(self):
        with Cluster(NO_EXPORT) as cluster:
            data = fill(cluster)
            member = cluster.members[0]
            wait_until("the writes", lambda: total(history(member)[0]["m0"], "writes") >= len(data))
            damage_value(member, data[b"key5"])

            def is_found():  # Until its commit has ended, the value is read from memory.
                member.ctl("snapshot", "save", member.root / "saved.db", check=False)
                return "the store is damaged" in member.log.text()
            wait_until("the damage", is_found)
            wait_until_repaired(member)
            members, events = history(cluster.members[1])
            self.assertGreaterEqual(total(members["m0"], "writes"), len(data))
            own = [" ".join(text.split()[1:3]) for text, _ in events if text.startswith("m0 ") and " is " not in text[:6]]
            self.assertEqual(own, ["started", "was repaired", "closed for", "started"], events)


class OneMember(unittest.TestCase):
    def test_membership_changes_are_events_and_a_restart_does_not_repeat_them(self):
        with Member() as member:
            url = f"http://127.0.0.1:{harness.free_port()}"
            added = User(member).call("cluster/member/add", peerURLs=[url], isLearner=True)
            name = f"{int(added['member']['ID']):x}"
            wait_for_event(member, f"Member {name} was added as a learner", {"default"})
            User(member).call("cluster/member/remove", ID=added["member"]["ID"])
            wait_for_event(member, f"Member {name} was removed", {"default"})
            member.restart()
            self.assertEqual([text for text, _ in history(member)[1] if name in text], [])

    def test_invalid_requests(self):
        with Member() as member:
            for query in ("0", "-1", "86401", "1h", "9" * 30):
                self.assertEqual(member.get("/ui/history?range_s=" + query, headers=CONSOLE)[0], 400, query)
            self.assertEqual(member.get("/ui/history", "POST", "", CONSOLE)[0], 405)
            self.assertEqual(member.get("/ui/history")[0], 403)
            self.assertEqual(member.get("/ui/history", headers={**CONSOLE, "Origin": "http://other.example"})[0], 403)

    def test_it_needs_a_login(self):
        with Member("--bcrypt-cost=4") as member:
            enable(member).add_user("ann")
            for token, status in ((None, 401), ("wrong.1", 401), (User(member, "ann", "ann").token, 200)):
                headers = {**CONSOLE, "Authorization": token} if token else CONSOLE
                self.assertEqual(member.get("/ui/history", headers=headers)[0], status, token)

    def test_a_certificate_is_a_login_only_for_pages_that_are_trusted_by_name(self):
        with tempfile.TemporaryDirectory() as folder:
            authority = Authority(folder)
            pair = authority.sign("root", "root", "IP:127.0.0.1")
            flags = [f"--cert-file={pair[0]}", f"--key-file={pair[1]}", f"--trusted-ca-file={authority.file}",
                     "--client-cert-auth", "--bcrypt-cost=4", "--cors=*"]
            with Member(*flags, credentials=harness.Credentials(authority.file, pair)) as member:
                token = enable(member).headers()

                def statuses(origin, **more):
                    headers = {**CONSOLE, "Origin": origin, **more}
                    put = '{"key": "YQ=="}'
                    requests = (("/v3/kv/put", "POST", put), ("/ui/v3/kv/put", "POST", put), ("/kv/a", "PUT", "v"),
                                ("/ui/history", "GET", None))
                    return [member.get(*request, headers)[0] for request in requests]
                self.assertEqual(statuses("https://other.example"), [400, 403, 403, 403])
                self.assertEqual(statuses(member.client_url.replace("https", "http")), [400, 403, 403, 403])
                self.assertEqual(statuses("https://other.example", **token), [200] * 4)
                self.assertEqual(statuses(member.client_url), [200] * 4)


if __name__ == "__main__":
    harness.main(only_ours="REST API and console")
