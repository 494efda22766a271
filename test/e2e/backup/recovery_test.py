#!/usr/bin/env python3
"""Emergencies: members that restart empty, `etcdutl restore`, and commands whose input probably means something else."""

import base64
import json
import os
import pty
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness import Cluster, Member, preload, wait_until
from harness.auth_client import User, enable
from harness.backup_load import backup_lag
from harness.etcdutl import UTL, config_file_flag, utl
from harness.initialized import InitializedCluster

AUTO = "--initial-cluster-state=auto"
SECONDS_MAX = 90
NOBODY = 65534

# A file system with neither an exclusive rename nor hard links.
NO_LINKS_SHIM = """
#include <errno.h>
int renameat2(int a, const char* b, int c, const char* d, unsigned flags) { errno = EINVAL; return -1; }
int link(const char* from, const char* to) { errno = EOPNOTSUPP; return -1; }
"""


def backup_metric(member, name):
    return float(re.search(rf"(?m)^etcd_server_backup_{name} (\S+)", member.get("/metrics")[2].decode())[1])


def wait_until_backed_up(member):
    wait_until("the backup is healthy", lambda: backup_lag(member) == 0 and backup_metric(member, "healthy"), SECONDS_MAX)


def value_at(member, key="key"):
    return member.ctl("get", key, "--print-value-only", check=False).stdout.strip()


def revision_after_put(member):
    return int(User(member).put("key", "later")["header"]["revision"])


class RecoveryCase(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        self.url = f"file://{self.dir}/kept"
        self.flag = f"--backup-url={self.url}"

    def config_of(self, member):
        return config_file_flag(member, self.dir)

    def succeeds(self, *arguments):
        done = utl(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def refusal(self, *arguments):
        done = utl(*arguments)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def dismiss_as_advised(self, finding):
        return self.succeeds(*re.search(r"`etcdutl (backup dismiss[^`]*)`", finding)[1].replace("URL", self.url).split())

    def timelines(self):
        return [line.split()[-1] for line in utl("backup", "list", self.url).stdout.splitlines()[1:]]


class StartedOver(RecoveryCase):
    def start_over(self, member):
        member.ctl("put", "key", "value")
        wait_until_backed_up(member)
        member.stop()
        shutil.rmtree(member.data_dir)
        member.start()
        member.ctl("put", "later", "1")  # It reaches the old revision, and then passes it.
        member.ctl("put", "later", "2")
        self.assertTrue(member.log.wait_for("the cluster has lost data that its backup has", SECONDS_MAX), member.log.text())
        self.assertTrue(member.log.wait_for("the backup has a new full copy", SECONDS_MAX), member.log.text())

    def test_is_reported_and_no_restore_chooses_silently(self):
        with Member(self.flag, "--backup-keep=1ms") as member:
            self.start_over(member)
            self.assertEqual((backup_metric(member, "rewound"), backup_metric(member, "healthy")), (1, 0))
            old, new = self.timelines()
            doctor = member.ctl("doctor", check=False)
            self.assertNotEqual(doctor.returncode, 0)
            self.assertRegex(doctor.stdout, f"(?s)--timeline {old}.*stop the members and restore")
            restore = ["snapshot", "restore", "--from", self.url, "--output", self.dir / "saved.db"]
            for moment in ((), ("--at", "now")):
                self.assertRegex(self.refusal(*restore, *moment), rf"choose one with --timeline:\n  {old} .*\n  {new} ")
            for command in (("list",), ("prune", "--keep-days=0")):
                self.assertIn("is behind its backup", self.refusal("backup", *command, self.url))
            member.stop()
            self.assertIn("choose one with --timeline", self.refusal("restore", self.config_of(member)))
            self.assertEqual(sorted(path.name for path in member.data_dir.iterdir()), ["member"])
            self.succeeds("restore", self.config_of(member), "--timeline", old)
            member.start()
            self.assertEqual(member.ctl("get", "", "--prefix").stdout, "key\nvalue\n")
            wait_until_backed_up(member)
            self.assertNotIn("has lost data", member.log.text())
            self.succeeds(*restore)

    def test_ends_when_the_lost_data_is_dismissed(self):
        with Member(self.flag) as member:
            self.start_over(member)
            old, _ = self.timelines()
            self.assertIn(f"dismissed {old}", self.succeeds("backup", "dismiss", self.url))
            wait_until_backed_up(member)
            self.succeeds("snapshot", "restore", "--from", self.url, "--output", self.dir / "saved.db")
            self.assertEqual(json.loads(utl("hashkv", self.dir / "saved.db", "-w", "json").stdout)["hash"], member.hash()[0])
            self.refusal("backup", "dismiss", self.url)

    def test_the_advised_dismissal_works_for_a_cluster_with_another_id(self):
        with Member(self.flag) as member:
            for value in "abc":  # more revisions than the next cluster can have in its first copy
                member.ctl("put", "key", value)
            member.flags.append("--initial-cluster-token=other")  # from its next start on
            self.start_over(member)
            self.assertIn("dismissed", self.dismiss_as_advised(member.ctl("doctor", check=False).stdout))
            wait_until_backed_up(member)

    def test_is_reported_for_writes_that_followed_a_dismissal_by_another_cluster(self):
        with Member(self.flag) as member:
            member.ctl("put", "earlier", "value")
            wait_until_backed_up(member)
            member.stop()
            with Member(self.flag, "--initial-cluster-token=other") as other:
                wait_until("it is behind its backup", lambda: backup_metric(other, "rewound"), SECONDS_MAX)
                self.dismiss_as_advised(other.ctl("doctor", check=False).stdout)
            wait_until_backed_up(member.start())
            self.start_over(member)

    def test_a_restore_to_a_lower_revision_is_no_alert(self):
        with Member(self.flag) as member:
            wait_until_backed_up(member)
            for value in "abc":
                member.ctl("put", "key", value)
            member.stop()
            saved = self.dir / "saved.db"
            self.succeeds("snapshot", "restore", "--from", self.url, "--revision=2", "--output", saved)
            shutil.rmtree(member.data_dir)
            self.succeeds("snapshot", "restore", saved, f"--data-dir={member.data_dir}",
                          f"--initial-cluster=default={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}")
            member.start()
            wait_until_backed_up(member)
            member.ctl("put", "key", "new")
            wait_until_backed_up(member)
            self.assertNotIn("has lost data", member.log.text())
            self.succeeds("snapshot", "restore", "--from", self.url, "--output", self.dir / "newest.db")
            refused = self.refusal("snapshot", "restore", "--from", self.url, "--revision=3", "--output", self.dir / "3.db")
            self.assertIn("several timelines have revision 3", refused)


class OldVolumes(RecoveryCase):
    def restore_and_put_back(self, member, restore, end):
        """Returns the finding of `doctor`."""
        member.ctl("put", "key", "old")
        wait_until_backed_up(member)
        end(member)
        member.data_dir.rename(self.dir / "old")
        restore()
        member.start()
        member.ctl("put", "key", "restored")
        wait_until_backed_up(member)
        end(member)
        shutil.rmtree(member.data_dir)
        (self.dir / "old").rename(member.data_dir)
        member.start()
        member.ctl("put", "other", "value")

        def finding():
            return "has lost data" in member.log.text() and "has a new full copy" in member.log.text()
        wait_until("the finding", finding, SECONDS_MAX)
        self.assertEqual((backup_metric(member, "healthy"), backup_metric(member, "rewound"), value_at(member)), (0, 1, "old"))
        doctor = member.ctl("doctor", check=False)
        self.assertNotEqual(doctor.returncode, 0)
        return doctor.stdout

    def follow_the_remedy(self, member, finding):
        member.stop()
        self.assertRegex(self.refusal("restore", self.config_of(member)), "started over without the data.*choose one with")
        self.succeeds("restore", self.config_of(member), *re.search("restore that with ([^,]*),", finding)[1].split())
        member.start()
        self.assertEqual(value_at(member), "restored")
        wait_until_backed_up(member)

    def test_after_a_restore_under_a_new_id(self):
        with Member(AUTO, self.flag) as member:
            finding = self.restore_and_put_back(member, lambda: self.succeeds("restore", self.config_of(member)), Member.kill)
            self.follow_the_remedy(member, finding)
            rows = [line.split() for line in utl("backup", "list", self.url).stdout.splitlines()[1:]]
            self.assertEqual([len(row) for row in rows], [8] * 4)
            self.assertEqual([row[2] for row in rows], sorted(row[2] for row in rows))
            self.assertEqual([row[0] == rows[0][0] for row in rows], [True, False, True, False])

            # A second cluster at the URL does not bring the resolved finding back.
            with Member(self.flag, "--initial-cluster-token=other") as neighbour:
                wait_until("its full copy", lambda: "has a new full copy" in neighbour.log.text(), SECONDS_MAX)
                member.ctl("put", "later", "value")
                wait_until_backed_up(member)
                self.assertNotIn(re.search("--timeline [^,]*", finding)[0], utl("backup", "list", self.url).stderr)

    def test_after_a_restore_under_the_same_id(self):
        with Member(self.flag) as member:
            def restore():
                self.succeeds("snapshot", "restore", "--from", self.url, f"--data-dir={member.data_dir}",
                              f"--initial-cluster=default={member.peer_url}",
                              f"--initial-advertise-peer-urls={member.peer_url}")
            self.follow_the_remedy(member, self.restore_and_put_back(member, restore, Member.stop))

    def test_they_may_be_chosen(self):
        with Member(AUTO, self.flag) as member:
            finding = self.restore_and_put_back(member, lambda: self.succeeds("restore", self.config_of(member)), Member.stop)
            self.dismiss_as_advised(finding)
            wait_until_backed_up(member)
            member.restart()
            wait_until_backed_up(member)
            self.assertNotIn("has lost data", member.log.text())


class Neighbour(RecoveryCase):
    def test_it_does_not_miss_the_earlier_data_of_a_running_cluster(self):
        with Member(AUTO, self.flag) as member:
            member.ctl("put", "key", "value")
            wait_until_backed_up(member)
            member.stop()
            self.succeeds("restore", self.config_of(member))
            wait_until_backed_up(member.start())
            with Member(self.flag, "--initial-cluster-token=other") as neighbour:
                wait_until("its full copy", lambda: "has a new full copy" in neighbour.log.text(), SECONDS_MAX)
                self.succeeds("backup", "list", self.url)
                member.ctl("put", "later", "value")
                wait_until_backed_up(member)
                self.succeeds("backup", "list", self.url)
                wait_until_backed_up(neighbour)
                self.assertNotIn("has lost data", neighbour.log.text())

    def test_a_cluster_that_starts_empty_misses_and_dismisses_only_its_own_data(self):
        members = []
        for token in "ab":
            members.append(self.enterContext(Member(self.flag, f"--initial-cluster-token={token}")))
            wait_until_backed_up(members[-1])
        for member in members:
            member.ctl("put", "key", member.client_url)
            wait_until_backed_up(member)
            member.stop()
            shutil.rmtree(member.data_dir)
        for member in members:
            member.start()
        for member in reversed(members):
            self.assertTrue(member.log.wait_for("the backup has a new full copy", SECONDS_MAX), member.log.text())
            finding = member.ctl("doctor", check=False).stdout
            choice = re.search(r"restore that with ([^,]*),", finding)[1].split()
            self.assertEqual(re.findall(r"dismissed (\S+)", self.dismiss_as_advised(finding)), choice[-1:])
            member.stop()
            self.succeeds("restore", self.config_of(member), *choice)
            self.assertEqual(value_at(member.start()), member.client_url)


class Drill(RecoveryCase):
    def test_a_drill_that_wrote_last_is_not_restored_in_place_of_the_cluster(self):
        with Member(AUTO, self.flag) as real:
            real.ctl("put", "key", "real")
            wait_until_backed_up(real)
            real_id = f"{int(real.status()['header']['cluster_id']):x}"
            real.stop()
            drill = Member(AUTO, self.flag, name="drill")
            self.addCleanup(drill.remove)
            self.succeeds("restore", self.config_of(drill))
            drill.start().ctl("put", "key", "drill")
            wait_until_backed_up(drill)
            drill.kill()
            for command in (("restore", self.config_of(real)), ("restore", self.config_of(drill)),
                            ("snapshot", "restore", "--from", self.url, "--output", self.dir / "saved.db")):
                self.assertRegex(self.refusal(*command), f"(?s)--cluster-id.*other addresses than {real_id}, as a drill does")
            self.succeeds("backup", "verify", self.url)
            self.succeeds("restore", self.config_of(real), f"--cluster-id={real_id}")
            self.assertEqual(value_at(real.start()), "real")
            wait_until_backed_up(real)
            self.succeeds("backup", "verify", self.url)


class RisingRevision(RecoveryCase):
    def save(self, member):
        member.ctl("put", "key", "value")
        member.ctl("snapshot", "save", str(self.dir / "saved.db"))

    def check_restore(self, member, highest):
        """Returns the revision of the next write."""
        self.succeeds("restore", self.config_of(member), self.dir / "saved.db")
        member.start()
        self.assertEqual(value_at(member), "value")
        self.assertGreater(int(member.status()["header"]["revision"]), highest)
        self.assertIn("compacted", member.ctl("watch", "key", f"--rev={highest}", check=False).stderr)
        return revision_after_put(member)

    def test_one_file_is_restored_again_after_all_is_lost(self):
        with Member(AUTO) as member:
            self.save(member)
            highest = revision_after_put(member)
            for _ in range(3):
                member.kill()
                shutil.rmtree(member.data_dir)
                highest = self.check_restore(member, highest)

    def test_with_a_backup_the_revision_fits_into_32_bits(self):
        with Member(AUTO, self.flag) as member:
            self.save(member)
            highest = revision_after_put(member)
            for end in (Member.stop, Member.kill):
                wait_until_backed_up(member)
                end(member)
                shutil.rmtree(member.data_dir)
                highest = self.check_restore(member, highest)
                self.assertLess(highest, 2 ** 27)

    def test_a_snapshot_of_a_restored_cluster_can_be_imported(self):
        with Member(AUTO) as member:
            self.save(member)
            member.stop()
            self.check_restore(member, 2)
            member.ctl("snapshot", "save", str(self.dir / "later.db"))
            member.ctl("del", "key")
            member.ctl("import", str(self.dir / "later.db"))
            self.assertEqual(value_at(member), "later")

    def test_the_row_that_raises_the_revision_is_no_key(self):
        with Member(AUTO) as member:
            self.save(member)
            member.stop()
            self.check_restore(member, 2)
            with self.subTest("du"):
                self.assertEqual(json.loads(member.ctl("du", "-w", "json").stdout)["total"]["keys"], 1)
            with self.subTest("the listing of the console and the REST API"):
                listed = json.loads(member.get("/v3/browse/list", "POST", "{}")[2])
                self.assertEqual((listed["keys"], len(listed["entries"])), ("1", 1))
            member.stop()
            saved = self.dir / "salvaged.db"
            with self.subTest("salvage"):
                report = self.succeeds("salvage", f"--data-dir={member.data_dir}", saved, "-w", "json")
                self.assertEqual(json.loads(report)["keys"], 1)
            # Go etcd counts the row here.
            self.assertEqual(json.loads(self.succeeds("snapshot", "status", saved, "-w", "json"))["totalKey"], 2)

    def test_a_cluster_that_is_ahead_of_the_clock_is_known_by_its_store_or_its_backup(self):
        with Member() as member:
            self.save(member)
            member.stop()
            shutil.rmtree(member.data_dir)
            self.succeeds("snapshot", "restore", self.dir / "saved.db", f"--data-dir={member.data_dir}", "--mark-compacted",
                          f"--bump-revision={10 ** 17}", f"--initial-cluster=default={member.peer_url}",
                          f"--initial-advertise-peer-urls={member.peer_url}")
            highest = revision_after_put(member.start())
            member.stop()
            member.flags.append(self.flag)  # There is no backup yet.
            highest = self.check_restore(member, highest)
            wait_until_backed_up(member)
            member.kill()
            shutil.rmtree(member.data_dir)
            self.check_restore(member, highest)

    def test_an_unreadable_store_and_backup_do_not_prevent_the_restore(self):
        with Member() as member:
            self.save(member)
            highest = revision_after_put(member)
            member.stop()
            (member.data_dir / "member/store/CURRENT").write_text("damaged")
            (self.dir / "loop").symlink_to("loop")
            member.flags.append(f"--backup-url=file://{self.dir}/loop")
            done = utl("restore", self.config_of(member), self.dir / "saved.db")
            self.assertEqual((done.returncode, done.stderr.count("cannot read the last revision")), (0, 2), done.stderr)
            member.flags.pop()
            self.assertEqual(value_at(member.start()), "value")
            self.assertGreater(revision_after_put(member), highest + 1)


class SnapshotWithoutQuorum(RecoveryCase):
    def check_restores(self, saved, *login):
        with Member() as member:
            member.stop()
            self.succeeds("restore", self.config_of(member), saved)
            self.assertEqual(member.start().ctl(*login, "get", "key", "--print-value-only").stdout, "value\n")

    def test_with_a_password(self):
        (self.dir / "secret").write_text("5e" * 32)
        for tokens in ("simple", f"jwt,priv-key={self.dir}/secret,sign-method=HS256"):
            with self.subTest(tokens), Cluster("--bcrypt-cost=4", f"--auth-token={tokens}", size=2) as cluster:
                survivor, lost = cluster.members
                cluster.put("key", "value", at=survivor)
                enable(survivor).add_user("ann")
                lost.kill()
                wait_until("no leader", lambda: "etcd_server_has_leader 0" in survivor.get("/metrics")[2].decode())
                save = ["snapshot", "save", str(self.dir / "saved.db")]
                for login, error in (("root:wrong", "authentication failed"), ("ann:ann", "permission denied")):
                    self.assertIn(error, survivor.ctl(f"--user={login}", *save, check=False).stderr)
                survivor.ctl("--user=root:root", *save)
                self.check_restores(self.dir / "saved.db", "--user=root:root")
                # Such a login is good for nothing else, and its token cannot be altered.
                answer = survivor.get("/v3/auth/authenticate", "POST", '{"name": "root", "password": "root"}',
                                      {"Grpc-Metadata-Etcd-Snapshot-Login": "true"})[2]
                root = User(survivor)
                root.token = json.loads(answer)["token"]
                self.assertEqual(root.refusal("kv/range", key="a2V5", serializable=True), "etcdserver: invalid auth token")
                survivor.ctl(f"--auth-jwt-token={root.token}", *save)
                prefix, encoded = root.token.split(":")
                later = f"{prefix}:{base64.b64encode(bytes([1]) + base64.b64decode(encoded)[1:]).decode()}"
                for token in (later, f"{prefix}:", f"{prefix}:?"):
                    self.assertIn("invalid auth token", survivor.ctl(f"--auth-jwt-token={token}", *save, check=False).stderr)

    def test_with_the_certificate_of_root(self):
        with InitializedCluster("127.0.0.1", "127.0.0.1") as cluster:
            survivor, lost = cluster.members
            cluster.ctl("put", "key", "value")
            lost.kill()
            wait_until("no leader", lambda: b"has_leader 0" in harness.http_request(survivor.metrics_url, "/metrics")[2])
            cluster.ctl(f"--endpoints={survivor.client_url}", "snapshot", "save", self.dir / "saved.db")
            status = self.succeeds("snapshot", "status", self.dir / "saved.db", "-w", "json")
            self.assertEqual(json.loads(status)["totalKey"], 1)


class OneCommand(RecoveryCase):
    def test_all_volumes_lost_twice(self):
        key = self.dir / "key"
        key.write_text("5e" * 32 + "\n")
        with Cluster(AUTO, "--max-learners=2", self.flag, f"--backup-key-file={key}") as cluster:
            first, second, _ = cluster.members
            wait_until_backed_up(cluster.leader())
            cluster.put("key", "old")
            cluster.put("key", "value")
            self.assertIn("is running", self.refusal("restore", self.config_of(first)))
            for member in cluster.members:
                member.stop()
                shutil.rmtree(member.data_dir)
            for member in cluster.members:
                member.launch()
            self.assertTrue(first.log.wait_for("the backup holds cluster", SECONDS_MAX), first.log.text())
            self.assertIn("'etcdutl restore' on one member", first.log.text())
            self.succeeds("restore", f"--pid={first.process.pid}")
            wait_until("all have the key", lambda: all(value_at(member) == "value" for member in cluster.members), SECONDS_MAX)
            # The cluster has a new id now. Neither its own backup nor that of its predecessor needs --cluster-id.
            wait_until_backed_up(first)
            self.assertIn("changed 1 keys", first.ctl("restore", "--revision=2", "--prefix=key").stdout)
            wait_until_backed_up(first)
            self.assertNotIn("has lost data", first.log.text())
            for member in cluster.members:
                member.kill()
                shutil.rmtree(member.data_dir)
            self.succeeds("backup", "verify", self.url, f"--backup-key-file={key}")
            self.succeeds("restore", self.config_of(second))
            second.start()
            self.assertEqual(value_at(second), "old")

    def test_a_snapshot_without_a_quorum_is_piped_to_the_restore(self):
        with Cluster(AUTO) as cluster:
            *lost, survivor = cluster.members
            cluster.put("key", "value", at=survivor)
            for member in lost:
                member.kill()
            wait_until("no leader", lambda: "leader" not in survivor.status())
            save = [harness.CTL, f"--endpoints={survivor.client_url}", "snapshot", "save", "-"]
            saved = subprocess.run(save, capture_output=True, check=True, cwd=self.dir, timeout=SECONDS_MAX).stdout
            self.assertEqual(list(self.dir.iterdir()), [])
            with open("/dev/full", "wb") as full:
                self.assertIn(b"cannot write", subprocess.run(save, stdout=full, stderr=subprocess.PIPE).stderr)
            terminal = pty.openpty()
            self.assertIn(b"is a terminal", subprocess.run(save, stdout=terminal[1], stderr=subprocess.PIPE).stderr)
            for end in terminal:
                os.close(end)
            survivor.kill()
            restore = [UTL, "restore", self.config_of(lost[0]), "-"]
            before = sorted(lost[0].data_dir.iterdir())
            self.assertEqual(subprocess.run(restore, input=saved[:-32], capture_output=True).returncode, 1)
            self.assertEqual(sorted(lost[0].data_dir.iterdir()), before)
            done = subprocess.run(restore, input=saved, capture_output=True)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertTrue((lost[0].data_dir / "member.set-aside-1/wal").is_dir())
            lost[0].start()
            self.assertEqual(value_at(lost[0]), "value")

    def test_a_separate_wal_directory_and_its_owner(self):
        with Member(f"--wal-dir={self.dir}/wal") as member:
            member.ctl("put", "key", "value")
            member.ctl("snapshot", "save", str(self.dir / "saved.db"))
            member.ctl("put", "key", "later")
            member.stop()
            owner = os.geteuid() or NOBODY
            for path in (member.root, *member.root.rglob("*"), self.dir, *self.dir.glob("wal/**/"), *self.dir.glob("wal/*")):
                os.chown(path, owner, -1)
            self.assertIn("has no backup URL", self.refusal("restore", self.config_of(member)))
            self.succeeds("restore", self.config_of(member), self.dir / "saved.db")
            self.assertEqual({path.stat().st_uid for path in (*member.data_dir.rglob("*"), *self.dir.glob("wal/*"))}, {owner})
            member.start()
            self.assertEqual(value_at(member), "value")

    def test_members_that_would_not_join_are_refused(self):
        cluster = Cluster(self.flag)
        self.addCleanup(cluster.__exit__)
        self.assertIn("does not set initial-cluster-state to auto", self.refusal("restore", self.config_of(cluster.members[0])))


class Keys(RecoveryCase):
    def test_the_default_backup_and_a_prefix_that_matches_nothing(self):
        with Member(self.flag, "--bcrypt-cost=4") as member:
            wait_until_backed_up(member)
            member.ctl("put", "/app/a", "1")
            member.ctl("put", "jobs/a", "1")
            member.ctl("put", "other", "1")
            member.ctl("compact", "4")
            wait_until_backed_up(member)
            for prefix, advice in (("app/", '"/app/"'), ("/APP/*", '"/app/"'), ("/jobs", '"jobs"'), ("/x", "earlier moment")):
                done = member.ctl("restore", "--revision=3", "--prefix", prefix)
                self.assertIn("changed 0 keys", done.stdout)
                self.assertRegex(done.stderr, f"warning: no key starts with .*{advice}")
            self.assertNotIn("warning", member.ctl("restore", "--revision=3", "--prefix=/app/").stderr)
            self.assertIn("choose that or a later moment", member.ctl("restore", "--at=-1h", "--prefix=/", check=False).stderr)
            for command in ("user add root:pw", "user add app:pw", "role add app", "user grant-role app app",
                            "role grant-permission app readwrite / --prefix", "auth enable"):
                member.ctl(*command.split())
            self.assertIn(self.url, member.ctl("--user=root:pw", "restore", "--revision=3", "--prefix=/").stderr)
            refused = member.ctl("--user=app:pw", "restore", "--revision=3", "--prefix=/", check=False).stderr
            self.assertIn("only root may ask", refused)
            self.assertNotIn(str(self.dir), refused)
            # The prompt for a password must not end up in the snapshot.
            saved = member.ctl("--user=root", "snapshot", "save", "-", stdin="pw\n").stdout
            self.assertNotIn("Password", saved[:100])

    def test_a_folder_without_hard_links(self):
        with Member(self.flag, environment=preload.build(self.dir / "shim.so", NO_LINKS_SHIM)) as member:
            wait_until_backed_up(member)
            member.ctl("put", "key", "value")
            wait_until_backed_up(member)
            self.assertEqual(member.log.text().count("neither hard links nor an exclusive rename"), 1)
            self.succeeds("snapshot", "restore", "--from", self.url, "--output", self.dir / "saved.db")
            self.assertEqual(json.loads(utl("hashkv", self.dir / "saved.db", "-w", "json").stdout)["hash"], member.hash()[0])


if __name__ == "__main__":
    harness.main(at_a_time=4, only_ours="Continuous backup")
