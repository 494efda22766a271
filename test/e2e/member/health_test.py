#!/usr/bin/env python3
"""The health model on running clusters: doctor, the console's report and the metrics must have the same findings."""

import json
import re
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import harness
from harness import Cluster, Member, wait_until
from harness.certificates import Authority
from harness.faulty_disk import FaultyDisk
from harness.health_reports import Forwarder, HealthCase, console, doctor, findings, metrics, partitionable_cluster


class Health(HealthCase):
    def test_members_fail_one_after_another(self):
        with Cluster() as cluster:
            first, second, third = cluster.members
            self.assertEqual(self.expect_everywhere(first, set(), 1)["members_compared"], 3)
            third.kill()
            self.expect_everywhere(first, {("member_down", "m2")}, 0)
            second.kill()
            self.expect_everywhere(first, {("no_quorum", "cluster"), ("member_down", "m1"), ("member_down", "m2")}, -1)

    def test_a_learner_does_not_count_and_a_fourth_voter_does_not_help(self):
        with Cluster() as cluster:
            learner = cluster.add(learner=True)
            report = self.expect(lambda: doctor(cluster), {("member_not_started", cluster.id_of(learner))}, 1)
            self.assertNotIn("quorum", report["findings"][0]["advice"])
            learner.start()
            self.assertEqual(self.expect(lambda: doctor(learner), set(), 1)["voters"], 3)
            voter = cluster.members[0]
            number = next(one["ID"] for one in json.loads(voter.ctl("member", "list", "-w", "json").stdout)["members"]
                          if one.get("isLearner"))
            wait_until("the promotion", lambda: voter.ctl("member", "promote", f"{number:x}", check=False).returncode == 0)
            self.expect(lambda: doctor(voter), {("even_voters", "cluster")}, 1)

    def test_a_member_cut_off_from_its_peers(self):
        with partitionable_cluster() as (cluster, cut_off):
            self.expect(lambda: doctor(cluster), set(), 1)
            victim = cluster.leader()
            other = next(member for member in cluster.members if member is not victim)
            cut_off(victim)
            for observer in (other, victim):
                self.expect(lambda: doctor(observer), {("member_isolated", victim.name)}, 0)
            self.expect(lambda: console(other), {("member_down", victim.name)}, 0)

    def test_a_member_that_its_peers_cannot_reach(self):
        with Cluster() as cluster:
            hidden, observer = cluster.followers()
            wrong = f"http://127.0.0.1:{harness.free_port()}"
            update = ("member", "update", f"{int(hidden.status()['header']['member_id']):x}", f"--peer-urls={wrong}")
            wait_until("the update", lambda: cluster.ctl(*update, check=False).returncode == 0)
            # Only the member that doctor asked has been seen to fail.
            texts = tuple(f"{one.name} cannot reach its peer URL {wrong}" for one in cluster.members if one is not hidden)
            wait_until("the peer URL to be named", lambda: any(
                one["where"] == hidden.name and one["what"].startswith(texts) for one in doctor(observer)["findings"]))

    def test_a_member_with_different_data(self):
        with Cluster("--self-repair=false") as cluster:
            cluster.put("key", "value")
            cluster.wait_for_equal_hashes()
            altered, observer = cluster.followers()
            altered.stop()
            subprocess.run([harness.PROGRAMS / "alter_store_client", altered.data_dir / "member/store", "key", "other"],
                           check=True, capture_output=True)
            altered.start()

            def blames_only_altered(report):
                """Until the restarted member has all its connections, a peer_link_down may name another member."""
                found = findings(report)
                return ("data_mismatch", altered.name) in found and {where for _, where in found} == {altered.name}
            for get_report in (lambda: doctor(observer), lambda: console(observer, compare_data=True)):
                wait_until("a mismatch of the altered member alone", lambda: blames_only_altered(get_report()))
            self.assertEqual(doctor(observer, "--skip-hash")["members_compared"], 0)

    def test_a_mapped_port_is_healthy(self):
        with Member(f"--advertise-client-urls=http://127.0.0.1:{harness.free_port()}") as member:
            with Forwarder(member.client_url) as mapped:
                def complete_report():
                    """A member in a slow sync cannot read its files in time, and says so in a note."""
                    done = harness.ctl("doctor", "-w", "json", endpoint=mapped.url, check=False)
                    return "were not read in time" not in done.stdout and json.loads(done.stdout)
                report = wait_until("a complete report", complete_report)
        self.assertEqual((findings(report), [note["check"] for note in report["notes"]]), (set(), ["advertised_url"]))

    def test_endpoints_of_two_clusters(self):
        with Member() as one, Member() as other:
            done = harness.ctl("doctor", "-w", "json", endpoint=f"{one.client_url},{other.client_url}", check=False)
            self.assertEqual(findings(json.loads(done.stdout)), {("other_cluster", "cluster")})

    def test_a_full_store(self):
        with Member("--quota-backend-bytes=500000") as member:
            wait_until("the alarm", lambda: member.ctl("put", "big", stdin="x" * 300_000, check=False).returncode != 0)
            for get_report in (doctor, console, metrics):
                wait_until("the finding", lambda: ("no_space", "default") in findings(get_report(member)))

    def test_a_failing_backup(self):
        with tempfile.TemporaryDirectory() as folder, Member(f"--backup-url=file://{folder}/backup") as member:
            member.ctl("put", "a", "1")
            wait_until("a checked backup", lambda: not (report := console(member)).get("notes") and not findings(report))
            shutil.move(f"{folder}/backup", f"{folder}/moved")
            open(f"{folder}/backup", "w").close()
            member.ctl("put", "a", "2")
            self.expect_everywhere(member, {("backup_failing", "default")}, 0)

    def test_a_follower_that_writes_the_backup_is_no_finding(self):
        with tempfile.TemporaryDirectory() as folder, Cluster(harness.STEADY_3S) as cluster:
            writer = cluster.followers()[0]
            writer.flags.append(f"--backup-url=file://{folder}/backup")
            writer.restart()
            self.expect_everywhere(writer, set(), 1)

    def test_a_stalled_disk(self):
        with tempfile.TemporaryDirectory() as folder:
            disk = FaultyDisk(folder)
            with Member(environment=disk.environment) as member:
                disk.stall()
                self.assertIn(("disk_stalled", "default"), findings(doctor(member, "--command-timeout=2s")))
                disk.slow_down(0)
                self.expect(lambda: doctor(member), set(), 0)

    def test_a_slow_disk(self):
        with tempfile.TemporaryDirectory() as folder:
            disk = FaultyDisk(folder)
            with Member(environment=disk.environment) as member:
                disk.slow_down(70)
                for _ in range(6):
                    member.ctl("put", "a", "b")
                self.assertIn("slow_disk", [finding["check"] for finding in doctor(member)["findings"]])

    def test_a_member_that_hangs(self):
        with Cluster() as cluster:
            hung, observer = cluster.followers()
            hung.pause()
            self.expect(lambda: doctor(observer, "--command-timeout=2s", "--skip-hash"), {("member_down", hung.name)}, 0)

    def test_a_member_that_started_without_a_quorum(self):
        member = Member()
        self.addCleanup(member.remove)
        member.flags.append(f"--initial-cluster=default={member.peer_url},absent=http://127.0.0.1:{harness.free_port()}")
        member.launch()

        def explanation():
            said = member.ctl("doctor", check=False).stderr
            return "this member is starting; it waits for a quorum" in said and said
        self.assertNotIn("hung", wait_until("doctor names the cause", explanation))

    def check_a_cluster_that_never_forms(self, *flags, **options):
        absent, sound, mistaken = members = [Member(*flags, name=name, **options) for name in ("absent", "sound", "mistaken")]
        for member in members:
            self.addCleanup(member.remove)
            member.flags.append("--initial-cluster=" + ",".join(f"{each.name}={each.peer_url}" for each in members))
        mistaken.flags[-1] += f",extra={absent.peer_url.rpartition(':')[0]}:{harness.free_port()}"
        sound.launch()
        mistaken.launch()
        endpoints = ",".join(member.client_url for member in members)

        def explanation():
            said = harness.ctl("doctor", "--command-timeout=2s", endpoint=endpoints, credentials=sound.credentials, check=False)
            return f"mistaken at {mistaken.peer_url} has a cluster ID mismatch" in said.stderr and said.stderr
        self.assertRegex(wait_until("doctor names the mismatch", explanation, 60),
                         f"absent at {absent.peer_url} is unreachable: .*connection refused")
        # A client that has waited meanwhile is served once there is a quorum.
        waiting = self.enterContext(ThreadPoolExecutor()).submit(sound.get, "/v3/kv/range", "POST", '{"key":"a2V5"}')
        mistaken.kill()
        shutil.rmtree(mistaken.data_dir)
        mistaken.flags[-1] = sound.flags[-1]
        mistaken.start()
        self.assertEqual(waiting.result()[0], 200)

    def test_a_cluster_that_never_forms(self):
        self.check_a_cluster_that_never_forms()

    def test_a_cluster_that_never_forms_with_tls(self):
        ca = Authority(self.enterContext(tempfile.TemporaryDirectory()))
        pair = ca.sign("member", "member", "IP:127.0.0.1")
        files = {"cert-file": pair[0], "key-file": pair[1], "trusted-ca-file": ca.file, "client-cert-auth": "true"}
        self.check_a_cluster_that_never_forms(
            *(f"--{side}{flag}={value}" for side in ("", "peer-") for flag, value in files.items()),
            peer_scheme="https", credentials=harness.Credentials(ca.file, pair))

    def test_authentication_without_a_quorum(self):
        with Cluster("--bcrypt-cost=4") as cluster:
            survivor = cluster.members[0]

            def is_applied(command):
                """An election may fail a call that still takes effect; the next call is then refused."""
                done = survivor.ctl(*command.split(), check=False)
                return done.returncode == 0 or re.search("user name (already exists|is empty)", done.stderr)
            for command in ("user add root:pw", "user grant-role root root", "user add plain:pw", "auth enable"):
                wait_until(command, lambda: is_applied(command))
            self.expect(lambda: doctor(survivor, "--user=root:pw"), set(), 1)
            limited = self.expect(lambda: doctor(survivor, "--user=plain:pw"), set(), 1)
            self.assertEqual((limited["members_compared"], {note["check"] for note in limited["notes"]}), (0, {"unchecked"}))
            # Both refusals need a leader.
            wait_until("a refused login",
                       lambda: "authentication failed" in survivor.ctl("doctor", "--user=root:wrong", check=False).stderr)
            wait_until("a refused report", lambda: survivor.get("/health/report")[0] == 401)
            for member in cluster.members[1:]:
                member.kill()
            expected = {("no_quorum", "cluster"), ("member_down", "m1"), ("member_down", "m2")}
            self.expect(lambda: doctor(survivor, "--user=root:pw"), expected, -1)
            public = survivor.get("/health/report")[2].decode()
            self.assertEqual(findings(json.loads(public)["health"]), expected)
            self.assertNotRegex(public, r"127\.0\.0\.1|dbSize|revision")

    def test_every_check_in_the_metrics_has_an_alert_rule(self):
        table = re.findall(r'\{"(\w+)", Severity::k(?:Critical|Warning)\b',
                           (harness.TOP / "src/member/observe/health_model.cc").read_text())
        rules = (harness.TOP / "packaging/monitoring/alerts.yml").read_text()
        alerted = {name for names in re.findall(r'check=~"([\w|]+)"', rules) for name in names.split("|")}
        self.assertGreater(len(table), 20)
        only_in_doctor = {"no_commit", "other_cluster", "wrong_address"}
        with_own_metrics = {"audit_incomplete", "backup_failing", "behind_backup", "prefix_quota_full",
                            "client_certificate_expiring"}
        self.assertEqual(set(table) - only_in_doctor - with_own_metrics, alerted)

    def test_every_section_that_an_advice_names_is_in_the_manual(self):
        texts = "".join((harness.TOP / name).read_text()
                        for name in ("src/member/observe/health_model.cc", "src/member/observe/configuration_rules.cc",
                                     "packaging/monitoring/alerts.yml"))
        named = set(re.findall(r"([\w-]+\.md)#([\w-]+)", texts))
        self.assertGreaterEqual(len(named), 4)
        for page, anchor in named:
            headings = re.findall(r"^#+ (.*)$", (harness.TOP / "man" / page).read_text(), re.M)
            self.assertIn(anchor, [heading.lower().replace(" ", "-") for heading in headings])


if __name__ == "__main__":
    harness.main(only_ours="Health model")
