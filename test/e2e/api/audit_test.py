#!/usr/bin/env python3
"""The audit log: one JSON line for each write, login and refusal, without secrets."""

import base64
import json
import re
import resource
import stat
import unittest

import harness
from harness.auth_client import User, enable, text

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
SECRETS = ("the value", "the password", "root-password")


def put_op(key):
    return {"request_put": {"key": text(key), "value": text("the value")}}


def written_put(key):
    return {"op": "put", "key": key}


def dropped(member):
    return int(re.search(r"^etcd_debugging_audit_log_lines_dropped_total (\d+)", member.get("/metrics")[2].decode(), re.M)[1])


class Audit(unittest.TestCase):
    def start(self, *flags):
        member = harness.Member("--bcrypt-cost=4")
        self.addCleanup(member.remove)
        self.file = member.root / "audit.log"
        member.flags += [f"--audit-log-outputs={self.file}", *flags]
        return member.start()

    def lines(self, member):
        """Stops the member and returns all lines."""
        member.stop()
        written = self.file.read_text()
        for secret in SECRETS:
            self.assertNotIn(secret, written)
            self.assertNotIn(text(secret), written)
        return [json.loads(line) for line in written.splitlines()]

    def test_writes_logins_refusals_and_changes_of_users(self):
        member = self.start()
        root = enable(member)
        root.call("auth/user/add", name="ann", password="the password")
        ann = User(member, "ann", "the password")
        root.put("a", "the value")
        root.get("a")
        binary_key = base64.b64encode(b"\x00\xff\"\\\n").decode()
        root.call("kv/txn", success=[{"request_put": {"key": binary_key, "value": text("the value")}},
                                     {"request_delete_range": {"key": text("b"), "range_end": text("c")}}])
        root.call("kv/txn", success=[{"request_range": {"key": text("a")}}])
        ann.refusal("kv/range", key=text("a"))
        with ann.watch("a", "c") as watch:
            watch.next()
        ann.token = "forged"
        ann.refusal("kv/put", key=text("a"))
        ann.refusal("auth/authenticate", name="ann", password="root-password")
        lines = self.lines(member)
        logged = [(line["method"], line["user"], line["request"], line["outcome"]) for line in lines]
        since = next(i for i, line in enumerate(logged) if line[0] == "Auth/AuthEnable")
        range_ac = {"create_request": {"key": "a", "range_end": "c"}}
        self.assertEqual(logged[since + 1:], [
            ("Auth/Authenticate", "", {"name": "root"}, "OK"),
            ("Auth/UserAdd", "root", {"name": "ann"}, "OK"),
            ("Auth/Authenticate", "", {"name": "ann"}, "OK"),
            ("KV/Put", "root", {"key": "a"}, "OK"),
            ("KV/Txn", "root", {"success": [{"request_put": {"key": "\\x00\\xff\"\\\\\\n"}},
                                            {"request_delete_range": {"key": "b", "range_end": "c"}}]}, "OK"),
            ("KV/Range", "ann", {"key": "a"}, "PermissionDenied"),
            ("Watch/Watch", "ann", range_ac, "PermissionDenied"),
            ("KV/Put", "", {"key": "a"}, "Unauthenticated"),
            ("Auth/Authenticate", "", {"name": "ann"}, "InvalidArgument")])
        put = next(line for line in lines if line["method"] == "KV/Put")
        self.assertEqual(put["revision"], 2)
        self.assertTrue(put["address"].startswith("127.0.0.1:"))
        self.assertEqual(lines[-1]["error"], "etcdserver: authentication failed, invalid user ID or password")

    def test_filters_by_method_and_prefix(self):
        member = self.start("--audit-log-methods=Put,Lease", "--audit-log-prefixes=b,x/")
        anonymous = User(member)
        for key in ("a", "b", "ba", "x", "x/1", "y"):
            anonymous.put(key)
        anonymous.call("lease/grant", TTL=500, ID=7)
        anonymous.call("kv/deleterange", key=text("b"))
        self.assertEqual([line["request"] for line in self.lines(member)],
                         [{"key": "b"}, {"key": "ba"}, {"key": "x/1"}, {"TTL": 500, "ID": "0000000000000007"}])

    def test_successful_reads_are_not_logged_by_default(self):
        member = self.start()
        for command in (["put", "a/b", "x"], ["get", "a/b"], ["ls"], ["du"], ["top", "--once"]):
            member.ctl(*command)
        self.assertEqual([line["method"] for line in self.lines(member)], ["KV/Put"])

    def test_transactions_show_the_branch_and_every_write(self):
        member = self.start("--enable-rest")
        anonymous = User(member)
        keys = [f"/registry/pods/default/pod-{i:03}" for i in range(120)]
        false = [{"key": text("none"), "target": "VERSION", "version": 9}]
        anonymous.call("kv/txn", success=[put_op(key) for key in keys])
        anonymous.call("kv/txn", compare=false, success=[put_op("a")])
        anonymous.call("kv/txn", compare=false, success=[put_op("a")], failure=[
            {"request_range": {"key": text("a")}}, {"request_delete_range": {"key": text("none")}},
            {"request_txn": {"compare": false, "success": [put_op("b")], "failure": [put_op("c")]}},
            {"request_delete_range": {"key": text(keys[0]), "range_end": text(keys[3]), "prev_kv": True}}])
        self.assertEqual(member.get("/kv/c", "PUT", "the value", {"If-None-Match": "*"})[0], 412)
        lines = self.lines(member)
        self.assertEqual([op["request_put"]["key"] for op in lines[0]["request"]["success"]], keys)
        self.assertEqual([(line["branch"], line["written"], line["outcome"]) for line in lines], [
            ("success", [written_put(key) for key in keys], "OK"),
            ("failure", [], "CompareFailed"),
            ("failure", [written_put("c"), {"op": "delete", "key": keys[0], "range_end": keys[3], "deleted": 3}], "OK"),
            ("failure", [], "CompareFailed")])

    def test_ids_are_those_of_etcdctl_and_an_expired_lease_names_its_keys(self):
        member = self.start()
        revoked = member.ctl("lease", "grant", "500").stdout.split()[1]
        member.ctl("lease", "revoke", revoked)
        learner = member.ctl("member", "add", "b", "--learner", f"--peer-urls=http://127.0.0.1:{harness.free_port()}")
        learner = learner.stdout.split()[1]
        member.ctl("member", "remove", learner)
        anonymous = User(member)

        def attach():
            anonymous.refusal("lease/grant", TTL=2, ID=255)
            puts = [{"request_put": {"key": text(key), "lease": 255}} for key in "ab"]
            return anonymous.refusal("kv/txn", success=puts) is None
        harness.wait_until("two keys are on a short lease", attach)
        harness.wait_until("the lease expires", lambda: not anonymous.call("kv/range", key=text("a")).get("kvs"))
        lines = self.lines(member)
        self.assertEqual([lines[0]["response"]["ID"], lines[1]["request"]["ID"]], 2 * [revoked])
        self.assertEqual([lines[2]["response"]["member"]["ID"], lines[3]["request"]["ID"]], 2 * [learner])
        self.assertEqual(lines[-2]["written"][0], {**written_put("a"), "lease": "00000000000000ff"})
        self.assertEqual([lines[-1][name] for name in ("method", "request", "written", "revision")], [
            "Lease/LeaseExpire", {"ID": "00000000000000ff"}, [{"op": "delete", "key": key} for key in "ab"], 3])
        self.assertNotIn(revoked, [line["request"]["ID"] for line in lines if line["method"] == "Lease/LeaseExpire"])

    def test_writes_and_refusals_of_the_v2_api(self):
        member = self.start("--enable-v2", "--audit-log-prefixes=/d/")
        for method, path in (("PUT", "/d/a?value=the+value"), ("PUT", "/d/a?prevValue=x"), ("GET", "/d/a"), ("POST", "/d"),
                             ("PUT", "/other"), ("DELETE", "/x/../d?recursive=true")):
            member.get("/v2/keys" + path, method, "value=the value", FORM)
        enable(member)
        member.get("/v2/keys/d/a")
        lines = [line for line in self.lines(member) if line["method"].startswith("V2/")]
        self.assertRegex(lines[2].pop("written")[0]["key"], r"^/d/0+\d$")
        self.assertEqual([(line["method"], line["request"]["key"], line.get("written"), line["outcome"]) for line in lines], [
            ("V2/Put", "/d/a", [written_put("/d/a")], "OK"),
            ("V2/Put", "/d/a", None, "CompareFailed"),
            ("V2/Post", "/d", None, "OK"),
            ("V2/Delete", "/d", [{"op": "delete", "key": "/d", "dir": True}], "OK"),
            ("V2/Get", "/d/a", None, "Unauthenticated")])
        self.assertTrue(lines[0]["address"].startswith("127.0.0.1:"))

    def test_reads_are_logged_if_their_method_is_named(self):
        member = self.start("--audit-log-methods=Range,Watch,LeaseKeepAlive,MemberList", "--audit-log-prefixes=a")
        anonymous = User(member)
        anonymous.put("a", "the value")
        anonymous.get("a")
        anonymous.get("b")
        anonymous.call("kv/txn", success=[{"request_range": {"key": text("a")}}])
        anonymous.call("kv/txn", success=[put_op("a")])
        with anonymous.watch("a") as watch:
            watch.next()
        anonymous.call("lease/keepalive", ID=7)
        anonymous.call("cluster/member/list")
        self.assertEqual([(line["method"], line["request"]) for line in self.lines(member)], [
            ("KV/Range", {"key": "a"}), ("KV/Txn", {"success": [{"request_range": {"key": "a"}}]}),
            ("Watch/Watch", {"create_request": {"key": "a"}}), ("Lease/LeaseKeepAlive", {"ID": "0000000000000007"}),
            ("Cluster/MemberList", {})])

    def test_a_refused_snapshot_names_its_user(self):
        member = self.start()
        enable(member).add_user("ann")
        member.ctl("--user=ann:ann", "snapshot", "save", str(member.root / "copy"), check=False)
        self.assertIn(("Maintenance/Snapshot", "ann", "PermissionDenied"),
                      [(line["method"], line["user"], line["outcome"]) for line in self.lines(member)])

    def test_the_file_is_private_and_is_created_again(self):
        for flags in ((), ('--audit-log-rotation-config-json={"maxsize":1}',)):
            member = self.start(*flags)
            self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o600)
            self.file.chmod(0o644)  # as earlier versions created it
            member.restart()
            self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o640)
            User(member).put("a")
            harness.wait_until("the first line", self.file.read_text)
            self.file.unlink()
            User(member).put("b")
            self.assertEqual([line["request"] for line in self.lines(member)], [{"key": "b"}])
            self.assertEqual(stat.S_IMODE(self.file.stat().st_mode), 0o600)

    def test_lines_that_cannot_be_written_are_counted_and_reported(self):
        member = self.start()
        self.assertEqual(dropped(member), 0)
        # A size limit far above the member's other files, and a sparse audit log just below it: a disk that fills up.
        size = 1 << 32
        with self.file.open("ab") as file:
            file.truncate(size - 10)
        unlimited = resource.prlimit(member.process.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(member.process.pid, resource.RLIMIT_FSIZE, (size, unlimited[1]))
        User(member).put("a")
        self.assertIn("file too large", member.log.wait_for("audit log lines were dropped", 30))
        self.assertEqual(dropped(member), 1)
        resource.prlimit(member.process.pid, resource.RLIMIT_FSIZE, unlimited)
        User(member).put("b")
        member.stop()
        with self.file.open("rb") as file:
            file.seek(size - 10)
            torn, *rest = file.read().splitlines()
        self.assertEqual(len(torn), 10)
        self.assertEqual([json.loads(rest[0])["lines-dropped"], json.loads(rest[1])["request"]], [1, {"key": "b"}])

    def test_a_full_file_is_rotated(self):
        member = self.start('--audit-log-rotation-config-json={"maxsize":1,"maxbackups":1}')
        keys = {"success": [{"request_put": {"key": text(f"{i:0500}")}} for i in range(8)]}
        body = json.dumps(keys)
        for _ in range(300):  # 9 KiB each
            member.get("/v3/kv/txn", "POST", body)
        member.stop()
        self.assertLessEqual(self.file.stat().st_size, 1 << 20)
        self.assertEqual(len(list(member.root.glob("audit-*.log"))), 1)

    def test_a_filter_that_selects_less_than_intended_is_a_warning(self):
        log = self.start("--audit-log-methods=Put,Delete", "--audit-log-prefixes=/app/*").log.text()
        for advice in ("did you mean DeleteRange?", "add Txn", 'did you mean \\"/app/\\"?'):
            self.assertIn(advice, log)
        log = self.start("--audit-log-methods=Put,Delete,DeleteRange,Txn", "--audit-log-prefixes=/app/").log.text()
        self.assertNotIn("less than intended", log)
        with harness.Member("--audit-log-methods=KV") as member:
            self.assertIn("need --audit-log-outputs", member.log.text())

    def test_invalid_flags(self):
        for flag, error in (("--audit-log-methods=Foo", 'no method or service \\"Foo\\"'),
                            ("--audit-log-methods=put", "did you mean Put?"),
                            ("--audit-log-methods=KV/Delete", "did you mean DeleteRange?"),
                            ("--audit-log-methods=/etcdserverpb.KV/Txn", "did you mean KV/Txn?"),
                            ("--audit-log-rotation-config-json=x", "improperly formatted log rotation config"),
                            ("--audit-log-outputs=/nonexistent/x", "no such file or directory")):
            done = harness.run_server("--audit-log-outputs=stdout", flag)
            self.assertEqual(done.returncode, 1)
            self.assertIn(error, done.stderr + done.stdout)


if __name__ == "__main__":
    harness.main(at_a_time=2)
