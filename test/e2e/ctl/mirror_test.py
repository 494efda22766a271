#!/usr/bin/env python3
"""etcdctl make-mirror: the initial copy, later changes, a different prefix, restarts and compaction."""

import json
import re
import shutil
import signal
import socket
import subprocess
import unittest

import harness
from harness.auth_client import User, enable
from harness.etcdutl import utl
from harness.faulty_relay import CANCEL, INTERNAL_ERROR, FaultyRelay

FAST = ["--heartbeat-interval=20", "--election-timeout=200"]


class Mirrors(unittest.TestCase):
    def setUp(self):
        self.source, self.destination = (harness.Member(*FAST).start() for _ in range(2))
        for member in (self.source, self.destination):
            self.addCleanup(member.remove)

    def mirror(self, *flags, of=None, to=None):
        process = subprocess.Popen([harness.CTL, f"--endpoints={(of or self.source).client_url}", "make-mirror", *flags,
                                    (to or self.destination).client_url], stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=harness.clean_environment())
        self.addCleanup(lambda: process.poll() is None and process.kill())
        return process, harness.Output(process.stdout)

    def stop(self, mirror):
        mirror[0].send_signal(signal.SIGTERM)
        if not harness.differs("etcdctl make-mirror gets a signal"):
            return None
        self.assertEqual(mirror[0].wait(20), 0)
        mirror[1].thread.join(20)
        return int(re.search(r"--rev=(\d+)", mirror[1].text())[1])

    def pairs(self, prefix=""):
        tokens = self.destination.ctl("get", "--prefix", prefix).stdout.split()
        return dict(zip(tokens[::2], tokens[1::2]))

    def revision(self):
        return json.loads(self.destination.ctl("get", "any", "-w", "json").stdout)["header"]["revision"]

    def wait_for(self, expected):
        harness.wait_until(f"{expected} at the destination", lambda: self.pairs() == expected)

    def wait_until_following(self, key="later", copy=None):
        """The destination shows a full copy before the mirror has the last response, and a signal in between leaves the copy
        unrecorded. A later change is copied only after that."""
        self.source.ctl("put", key, "x")
        harness.wait_until("a later change", lambda: (copy or key) in self.pairs())

    def test_copies_follows_resumes(self):
        self.source.ctl("txn", stdin="\n" + "".join(f"put a/{i} v{i}\n" for i in range(40)) + "\n\n")
        self.source.ctl("put", "beside", "x")
        self.destination.ctl("put", "own", "y")
        state = self.source.root / "resume"
        flags = ["--prefix=a/", "--dest-prefix=b/", f"--resume-file={state}", "--resync"]
        expected = {f"b/{i}": f"v{i}" for i in range(40)} | {"own": "y"}
        mirror = self.mirror(*flags)
        self.wait_for(expected)
        self.source.ctl("put", "a/new", "n")
        self.source.ctl("del", "a/7")
        expected["b/new"] = "n"
        del expected["b/7"]
        self.wait_for(expected)
        self.destination.restart()
        self.source.ctl("put", "a/1", "changed")
        expected["b/1"] = "changed"
        self.wait_for(expected)
        self.stop(mirror)

        self.source.ctl("put", "a/2", "meanwhile")
        self.source.ctl("del", "a/3")
        expected["b/2"] = "meanwhile"
        del expected["b/3"]
        mirror = self.mirror(*flags)
        self.wait_for(expected)

        # The source disconnects, then changes and compacts while the mirror is cut off.
        mirror[0].send_signal(signal.SIGSTOP)
        self.source.restart()
        self.source.ctl("put", "a/4", "late")
        self.source.ctl("del", "a/2")
        revision = self.source.status()["header"]["revision"]
        self.source.ctl("compaction", revision)
        mirror[0].send_signal(signal.SIGCONT)
        expected["b/4"] = "late"
        del expected["b/2"]
        self.wait_for(expected)
        self.assertIsNotNone(mirror[1].wait_for("compacted", 20))
        self.wait_until_following("a/later", "b/later")
        self.assertGreater(self.stop(mirror), int(revision))

    def test_a_kill_right_after_the_first_copy_loses_no_deletion(self):
        flag = f"--resume-file={self.source.root / 'resume'}"
        self.source.ctl("put", "gone", "x")
        process, _ = self.mirror(flag)
        self.wait_for({"gone": "x"})
        self.wait_until_following()
        process.kill()
        self.source.ctl("del", "gone")
        self.mirror(flag)
        self.wait_for({"later": "x"})

    def test_to_the_root_and_from_a_revision(self):
        self.source.ctl("put", "a/old", "o")
        revision = int(self.source.status()["header"]["revision"]) + 1
        self.source.ctl("put", "a/new", "n")
        mirror = self.mirror("--prefix=a/", "--no-dest-prefix", f"--rev={revision}")
        self.wait_for({"new": "n"})
        self.stop(mirror)
        done = self.source.ctl("make-mirror", "--no-dest-prefix", "--dest-prefix=x", self.destination.client_url, check=False)
        self.assertEqual(done.returncode, 128, done.stderr)

    def test_a_recreated_destination(self):
        """The file says that everything was copied, but that cluster is gone."""
        self.source.ctl("put", "old", "o")
        state = self.source.root / "resume"
        mirror = self.mirror(f"--resume-file={state}")
        self.wait_for({"old": "o"})
        self.wait_until_following("followed")
        self.stop(mirror)
        self.destination.stop()
        shutil.rmtree(self.destination.data_dir)
        self.destination.start()
        self.source.ctl("put", "new", "n")
        mirror = self.mirror(f"--resume-file={state}")
        self.wait_for({"old": "o", "followed": "x", "new": "n"})
        self.assertIsNotNone(mirror[1].wait_for("copying all keys again", 20))
        self.wait_until_following()
        self.stop(mirror)

    def test_a_recreated_destination_gets_the_keys_before_rev_too(self):
        self.source.ctl("put", "old", "o")
        flags = f"--resume-file={self.source.root / 'resume'}", f"--rev={int(self.source.status()['header']['revision']) + 1}"
        self.source.ctl("put", "new", "n")
        mirror = self.mirror(*flags)
        self.wait_for({"new": "n"})
        self.wait_until_following("followed")
        self.stop(mirror)
        self.destination.stop()
        shutil.rmtree(self.destination.data_dir)
        self.destination.start()
        mirror = self.mirror(*flags)
        self.wait_for({"old": "o", "new": "n", "followed": "x"})
        self.wait_until_following()
        self.stop(mirror)

    @harness.only_ours("etcdctl make-mirror into its own")
    def test_the_source_is_refused_as_the_destination(self):
        self.source.ctl("put", "a/x", "1")
        before = self.source.status()["header"]["revision"]
        for flags in [], ["--prefix=a/", "--dest-prefix=a/b/"]:
            done = self.source.ctl("make-mirror", *flags, self.source.client_url, check=False)
            self.assertEqual(done.returncode, 1, done)
            self.assertIn("the destination is the source itself", done.stderr)
        self.assertEqual(self.source.status()["header"]["revision"], before)
        self.destination = self.source
        mirror = self.mirror("--prefix=a/", "--dest-prefix=b/")
        self.wait_for({"a/x": "1", "b/x": "1"})
        self.wait_until_following("a/later", "b/later")
        self.stop(mirror)

    @harness.only_ours("etcdctl make-mirror after an error")
    def test_reports_an_unreachable_cluster_and_an_oversized_key(self):
        self.destination.stop()
        mirror = self.mirror()
        self.assertIsNotNone(mirror[1].wait_for("; still trying", 20))
        self.destination.flags.append("--max-request-bytes=20000")
        self.destination.start()
        self.source.ctl("put", "long", "x" * 40000)
        self.assertIsNotNone(mirror[1].wait_for("key long: etcdserver: request is too large", 20))
        self.assertEqual(mirror[0].wait(20), 1)

    @harness.only_ours("etcdctl make-mirror after an error")
    def test_reports_each_unreachable_member_once(self):
        with socket.create_server(("127.0.0.1", 0)) as other:
            url = f"http://127.0.0.1:{other.getsockname()[1]}"
            mirror = self.mirror(f"--endpoints={url},{self.source.client_url}")
            self.source.ctl("put", "a", "1")
            self.wait_for({"a": "1"})
            other.accept()[0].close()
            self.assertIsNotNone(mirror[1].wait_for(f"source {url}: ", 20))
        self.source.stop()
        self.assertIsNotNone(mirror[1].wait_for(f"source {self.source.client_url}: ", 20))
        self.assertEqual(mirror[1].text().count(f"source {url}: "), 1)
        self.stop(mirror)

    @harness.only_ours("etcdctl make-mirror after an error")
    def test_an_error_names_its_cluster(self):
        def error():
            done = self.source.ctl("make-mirror", self.destination.client_url, check=False)
            self.assertEqual(done.returncode, 1, done.stderr)
            return done.stderr

        self.destination.flags.append("--quota-backend-bytes=100000")
        self.destination.restart()
        self.source.ctl("put", "large", stdin="x" * 200000)
        self.assertIn(f"Error: destination {self.destination.client_url}: etcdserver: mvcc: database space exceeded", error())
        enable(self.source)
        self.assertIn(f"Error: source {self.source.client_url}: etcdserver: user name is empty", error())

    def restore(self, member, snapshot, *flags):
        member.kill()
        shutil.rmtree(member.data_dir)
        done = utl("snapshot", "restore", snapshot, "--data-dir", member.data_dir, f"--name={member.name}",
                   f"--initial-cluster={member.name}={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}",
                   *flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        member.start()

    def check_stops(self, mirror, reason):
        self.assertEqual(mirror[0].wait(60), 1)
        mirror[1].thread.join(20)
        self.assertIn(reason, mirror[1].text())
        self.assertNotIn("resumes from there", mirror[1].text())

    def test_stops_when_the_source_is_restored(self):
        snapshot, resume = self.source.root / "old.db", self.source.root / "resume"
        self.source.ctl("put", "a", "old")
        self.source.ctl("snapshot", "save", str(snapshot))
        mirror = self.mirror(f"--resume-file={resume}")
        self.wait_for({"a": "old"})
        self.source.ctl("put", "a", "new")
        self.wait_for({"a": "new"})
        self.restore(self.source, snapshot)
        self.check_stops(mirror, "restored from an older snapshot")
        # The revisions no longer show it once the new history is longer than the old one.
        self.source.ctl("put", "a", "other")
        self.source.ctl("put", "b", "1")
        self.check_stops(self.mirror(f"--resume-file={resume}"), f"remove {resume}")
        self.assertEqual(self.pairs(), {"a": "new"})
        resume.unlink()
        mirror = self.mirror(f"--resume-file={resume}")
        self.wait_for({"a": "other", "b": "1"})
        self.wait_until_following()
        self.stop(mirror)

    def test_stops_when_the_source_is_restored_with_a_higher_revision(self):
        snapshot, resume = self.source.root / "old.db", f"--resume-file={self.source.root / 'resume'}"
        self.source.ctl("put", "a", "old")
        self.source.ctl("snapshot", "save", str(snapshot))
        mirror = self.mirror(resume)
        self.wait_for({"a": "old"})
        self.source.ctl("put", "a", "new")
        self.wait_until_following()
        self.restore(self.source, snapshot, "--bump-revision=1000000", "--mark-compacted")
        self.check_stops(mirror, "--resync")
        self.check_stops(self.mirror(resume), "required revision has been compacted")
        self.assertEqual(self.pairs(), {"a": "new", "later": "x"})
        mirror = self.mirror(resume, "--resync")
        self.wait_for({"a": "old", "later": "x"})

    def test_resync_stops_at_a_key_that_has_gone_back(self):
        snapshot = self.source.root / "old.db"
        self.source.ctl("put", "a", "old")
        self.source.ctl("snapshot", "save", str(snapshot))
        mirror = self.mirror("--resync")
        self.wait_for({"a": "old"})
        for value in "newer", "newest":  # The mirror may not get the response to its last write.
            self.source.ctl("put", "a", value)
            self.wait_for({"a": value})
        self.restore(self.source, snapshot, "--bump-revision=1000000", "--mark-compacted")
        self.check_stops(mirror, "restored from an older snapshot")
        self.assertEqual(self.pairs(), {"a": "newest"})

    @harness.only_ours("etcdctl make-mirror after an error")
    def test_a_write_that_arrives_late(self):
        with FaultyRelay(self.destination) as relay:
            self.mirror(to=relay)
            self.wait_until_following()
            for key, change in ("changed", ("put", "changed", "new")), ("deleted", ("del", "deleted")):
                deliver = relay.delay_request(b"stale-" + key.encode())
                self.source.ctl("put", key, "stale-" + key)
                harness.wait_until("the retry", lambda: key in self.pairs())
                self.source.ctl(*change)
                self.wait_for({"later": "x", "changed": "new"})
                revision = self.revision()
                deliver()
                self.assertEqual(self.revision(), revision)
                self.assertEqual(self.pairs(), {"later": "x", "changed": "new"})

    @harness.only_ours("etcdctl make-mirror after an error")
    def test_a_late_write_to_an_empty_destination_is_undone(self):
        with FaultyRelay(self.destination) as relay:
            deliver = relay.delay_request(b"stale")
            self.source.ctl("put", "deleted", "stale")
            self.mirror(to=relay)
            self.wait_for({"deleted": "stale"})
            self.source.ctl("del", "deleted")
            self.wait_for({})
            deliver()
            self.wait_for({})

    @harness.only_ours("etcdctl make-mirror after an error")
    def test_streams_that_are_reset(self):
        with FaultyRelay(self.source) as source, FaultyRelay(self.destination) as destination:
            mirror = self.mirror(of=source, to=destination)
            self.wait_until_following()
            expected, codes = {"later": "x"}, []
            destination.on_request_data = lambda link, stream, payload: codes and link.reset_streams(codes.pop())
            for number, code in enumerate((INTERNAL_ERROR, CANCEL) * 2):
                source.reset_streams(code)  # the idle watch
                codes.append(code)  # the next write
                expected[f"key{number}"] = "x"
                self.source.ctl("put", f"key{number}", "x")
                self.wait_for(expected)
                self.assertEqual(codes, [])
            self.stop(mirror)

    def test_overwrites_what_another_client_wrote_at_the_destination(self):
        self.mirror()
        self.wait_until_following()
        self.destination.ctl("put", "a", "foreign")
        self.source.ctl("put", "a", "mirrored")
        self.wait_for({"later": "x", "a": "mirrored"})

    def test_stops_when_the_destination_is_restored(self):
        snapshot, resume = self.source.root / "empty.db", self.source.root / "resume"
        self.destination.ctl("snapshot", "save", str(snapshot))
        mirror, expected = self.mirror(f"--resume-file={resume}"), {}
        for key in "abcd":
            self.source.ctl("put", key, "1")
            self.wait_for(expected := expected | {key: "1"})
        self.restore(self.destination, snapshot)
        self.source.ctl("put", "e", "1")
        self.check_stops(mirror, "revision has gone backwards")
        mirror = self.mirror(f"--resume-file={resume}")
        self.wait_for(expected | {"e": "1"})
        self.wait_until_following()
        self.stop(mirror)

    def test_stops_when_the_destination_is_restored_with_a_higher_revision(self):
        snapshot, resume = self.source.root / "empty.db", f"--resume-file={self.source.root / 'resume'}"
        self.destination.ctl("snapshot", "save", str(snapshot))
        mirror = self.mirror(resume)
        for key in "abc":
            self.wait_until_following(key)
        self.restore(self.destination, snapshot, "--bump-revision=1000000", "--mark-compacted")
        self.source.ctl("put", "d", "x")
        self.check_stops(mirror, "has lost a mirrored write")
        self.mirror(resume)
        self.wait_for(dict.fromkeys("abcd", "x"))

    def test_a_user_that_may_only_write(self):
        self.source.ctl("txn", stdin="\nput a/1 x\nput a/2 x\n\n\n")
        admin = User(self.destination)
        admin.call("auth/role/add", name="writer")
        admin.grant("writer", "WRITE", "a/", "a0")
        admin.add_user("writer", "writer")
        root = enable(self.destination)
        mirror = self.mirror("--prefix=a/", "--dest-user=writer:writer", "--resync")
        harness.wait_until("the copy", lambda: root.get("a/2") == "x")
        mirror[0].send_signal(signal.SIGSTOP)
        self.source.restart()
        self.source.ctl("del", "a/1")
        self.source.ctl("put", "a/2", "y")
        self.source.ctl("compaction", self.source.status()["header"]["revision"])
        mirror[0].send_signal(signal.SIGCONT)
        harness.wait_until("the changes", lambda: (root.get("a/1"), root.get("a/2")) == (None, "y"))
        self.stop(mirror)

    @harness.only_ours("etcdctl make-mirror after an error")
    def test_batches_shrink_to_the_limits_of_the_destination(self):
        self.destination.flags += ["--max-request-bytes=262144", "--max-txn-ops=10"]
        self.destination.restart()
        expected = {}

        def write(prefix, count, value):
            expected.update({f"{prefix}{i}": value for i in range(count)})
            self.source.ctl("txn", stdin="\n" + "".join(f"put {prefix}{i} {value}\n" for i in range(count)) + "\n\n")
        write("large", 9, "x" * 100_000)
        mirror = self.mirror()
        self.wait_for(expected)
        write("small", 40, "y")
        write("more", 4, "z" * 100_000)
        self.wait_for(expected)
        self.stop(mirror)


if __name__ == "__main__":
    harness.main()
