#!/usr/bin/env python3
"""Every way in which Go's programs make a data directory, with Go etcd as the oracle: if it serves a copy, we serve the same
keys with the same voters, and `rehearse` names those voters. Otherwise we serve the keys, or refuse and change nothing.

ETCD_REFERENCE holds the releases from 3.5 on. Those before come from conda-forge, unless OLD_TOOLS has 3.3/bin and 3.4/bin.
QUICK=1 takes a sample that needs only 3.5.37 and 3.7, and of which Go etcd is known to serve each.
Arguments choose cases by name. `--record` rewrites the directories of datadir/go_directories_test.py."""

import collections
import contextlib
import functools
import hashlib
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

import harness
from harness import wait_until
from harness.downloads import from_conda_forge
from harness.etcdutl import utl
from harness.store_damage import contents, copy_over, put

REFERENCE = Path(os.environ["ETCD_REFERENCE"])
OLD_TOOLS = Path(os.environ.get("OLD_TOOLS", REFERENCE.parent / "old-tools"))
QUICK = bool(os.environ.get("QUICK"))
SERVERS = {"3.5": "etcd-3.5.37" if QUICK else "etcd-3.5.16", "3.6": "etcd-last-release", "3.7": "etcd"}
RELEASES = ["3.4", *SERVERS]
TIMING = [] if QUICK else ["--heartbeat-interval=30", "--election-timeout=300"]  # A busy machine causes elections with these.
SNAPSHOT_COUNT = 10
ORACLE_SECONDS = 60 if QUICK else 6  # Go etcd without a quorum does not exit.
FORCE = "--force-new-cluster"
RECORDED = harness.cases_of("datadir/go_directories_test.py")

# source: the release of the first cluster. before: its history. way, tool, identity: how the directory is made from it.
# servers: the releases that then run on it in turn. after: what happens under the first of them.
Case = collections.namedtuple("Case", "source before way tool identity servers after")
HISTORIES = ["writes", "snapshot", "change"]
IDENTITIES = ["same", "token", "alone", "moved"]


def cases():
    for source, before in itertools.product(RELEASES, HISTORIES):
        yield Case(source, before, "found", "", "", (), "")
        yield Case(source, before, "force", "", "", (), "")
        yield Case(source, before, "force", "", "", (source,), before)
    for source, identity in itertools.product(RELEASES, IDENTITIES):
        for tool in ["3.3", "3.4", "3.5", "3.7"]:
            yield Case(source, "writes", "restore", tool, identity, (), "")
        for tool, after in [*itertools.product(["3.4"], HISTORIES), ("3.5", "snapshot")]:
            yield Case(source, "writes", "restore", tool, identity, (source,), after)
    for source, servers in [("3.5", ("3.4",)), ("3.7", ("3.5",)), ("3.5", ("3.5", "3.6")), ("3.4", ("3.4", "3.5", "3.6"))]:
        for tool, after in [*itertools.product(["3.4"], HISTORIES), ("3.5", "writes")]:
            yield Case(source, "writes", "restore", tool, "token", servers, after)
    for servers in [(), ("3.5",)]:  # A founder that was removed is one again.
        yield Case("3.5", "removal", "restore", "3.4", "same", servers, "writes" * len(servers))
    for source, before, tool in itertools.product(["3.4", "3.5", "3.6"], HISTORIES[:2], ["3.4", "3.5"]):
        yield Case(source, before, "backup", tool, "", (), "")
        for after in HISTORIES:
            yield Case(source, before, "backup", tool, "", (source,), after)


QUICK_CASES = [
    *(Case(source, before, "found", "", "", (), "") for source in ("3.5", "3.7") for before in ("snapshot", "change")),
    Case("3.5", "change", "force", "", "", (), ""),
    Case("3.7", "snapshot", "force", "", "", ("3.7",), "snapshot"),
    Case("3.5", "snapshot", "restore", "3.7", "token", (), ""),
    Case("3.7", "snapshot", "restore", "3.7", "moved", (), ""),
]


def name_of(case):
    parts = [case.source, case.before, case.way, case.tool, case.identity, *case.servers, case.after]
    return "_".join(filter(None, parts)).replace(".", "")


@functools.cache
def old_programs(release):
    if not (OLD_TOOLS / release / "bin/etcdctl").exists():
        from_conda_forge(OLD_TOOLS / release, f"etcd={release}")
    return OLD_TOOLS / release / "bin"


def server_of(release):
    return REFERENCE / SERVERS[release] if release in SERVERS else old_programs(release) / "etcd"


def run_tool(release, api, *arguments):
    newer = {"3.5": "etcdutl-3.5.16", "3.7": "etcdutl"}
    program = REFERENCE / newer[release] if release in newer else old_programs(release) / "etcdctl"
    done = subprocess.run([program, *arguments], capture_output=True, text=True, timeout=harness.COMMAND_SECONDS_MAX,
                          env=harness.clean_environment({"ETCDCTL_API": api}))
    if done.returncode != 0:
        raise unittest.SkipTest(f"the tool of {release} fails: {done.stderr[-200:]}")


def call(member, path, **request):
    status, _, body = member.get(path, "POST", json.dumps(request))
    return json.loads(body) if status == 200 else None


def start(members, program, *flags, seconds=harness.START_SECONDS_MAX):
    """Whether all of them serve."""
    initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
    for member in members:
        member.program, member.flags = program, [f"--initial-cluster={initial}", *TIMING, *flags]
        member.launch()
    deadline = time.monotonic() + seconds
    return all(member.log.wait_for(harness.READY, deadline - time.monotonic()) for member in members)


def kill(members):
    for member in members:
        if member.process:
            member.kill()


def stop(members):
    """Cleanly, and the leader without a quorum, so that it has nobody to hand over to."""
    for member in members:
        member.process.terminate()
    for member in members:
        with contextlib.suppress(subprocess.TimeoutExpired):
            member.wait(1)
    kill(members)


def write(member, key):
    wait_until("a put", lambda: put(member, key, b"value"))


def wait_for_version(member, release):
    wait_until("the cluster version", lambda: json.loads(member.get("/version")[2])["etcdcluster"] == release + ".0")


def live_through(members, history, prefix, keeps_learner=False):
    """Ends with a write that all members have applied."""
    first = members[0]
    for number in range(2 * SNAPSHOT_COUNT if history == "snapshot" else 3):
        write(first, b"%s/%d" % (prefix, number))
    if history == "change":  # A learner that is never started would keep the cluster version from rising.
        for number in range(1 + keeps_learner):
            url = f"unix://{prefix.decode()}:{1 + number}"
            added = wait_until("an addition", lambda: call(first, "/v3/cluster/member/add", peerURLs=[url], isLearner=True))
            if number == 0:
                wait_until("a removal", lambda: call(first, "/v3/cluster/member/remove", ID=added["member"]["ID"]))
    if history == "removal":
        gone = members[-1].status()["header"]["member_id"]
        wait_until("a removal", lambda: call(first, "/v3/cluster/member/remove", ID=gone))
        members = members[:-1]
    write(first, prefix + b"/last")
    for member in members:
        wait_until("the last write", lambda: prefix + b"/last" in (contents(member) or {}))


def history_flags(history):
    return ["--strict-reconfig-check=false"] + [f"--snapshot-count={SNAPSHOT_COUNT}"] * (history == "snapshot")


def pairs_of(member):
    """With their revisions."""
    return wait_until("a read", lambda: call(member, "/v3/kv/range", key="AA==", range_end="AA==")).get("kvs")


def voters_in_raft(member, release):
    """Of Go etcd, whose member list may have others."""
    voters = re.findall(r"switched to configuration voters=\(([\w ]*)\)", member.log.text())[-1]
    return {int(each, 16 if release == "3.7" else 10) for each in voters.split()}


def answers_a_write(member):
    with contextlib.suppress(TimeoutError):
        return member.get("/v3/kv/deleterange", "POST", '{"key": "YQ=="}', seconds=0.3)[0] == 200


def listed_voters(member):
    return {int(each["ID"]) for each in call(member, "/v3/cluster/member/list")["members"] if not each.get("isLearner")}


def digests(members):
    files = [path for member in members for path in member.data_dir.rglob("*") if path.is_file()]
    return {path: hashlib.sha1(path.read_bytes()).digest() for path in files}


class Maker:
    """Makes the directories of one case after the other, at the same addresses."""

    def __init__(self, size=3):
        self.root = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.founders = [harness.Member(name=f"m{number}") for number in range(size)]
        self.moved = harness.Member(name="moved")
        self.all = [*self.founders, self.moved]

    def remove(self):
        for member in self.all:
            member.remove()
        shutil.rmtree(self.root)

    def clear(self):
        kill(self.all)
        for member in self.all:
            shutil.rmtree(member.data_dir, ignore_errors=True)

    def source(self, release, history):
        """A folder with a snapshot and the directories of a stopped cluster."""
        folder = self.root / f"{release}-{history}"
        if not folder.exists():
            self.clear()
            assert start(self.founders, server_of(release), *history_flags(history)), self.founders[0].log.text()
            wait_for_version(self.founders[0], release)
            live_through(self.founders, history, b"before")
            folder.mkdir()
            self.founders[0].ctl("snapshot", "save", folder / "saved.db")
            stop(self.founders)
            for member in self.founders:
                member.data_dir.rename(folder / member.name)
        return folder

    def make(self, case):
        """(the members, the flags of their first start)"""
        source = self.source(case.source, case.before)
        self.clear()
        if case.way == "restore":
            members = {"alone": self.founders[:1], "moved": [self.moved]}.get(case.identity, self.founders)
            initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
            for member in members:
                run_tool(case.tool, "3", "snapshot", "restore", source / "saved.db", f"--data-dir={member.data_dir}",
                         f"--name={member.name}", f"--initial-cluster={initial}",
                         f"--initial-advertise-peer-urls={member.peer_url}",
                         *["--initial-cluster-token=new"] * (case.identity in ("token", "moved")))
            return members, []
        members = self.founders if case.way == "found" else self.founders[:1]
        for member in members:
            if case.way == "backup":
                run_tool(case.tool, "2", "backup", "--with-v3", f"--data-dir={source / member.name}",
                         f"--backup-dir={member.data_dir}")
            else:
                copy_over(source / member.name, member.data_dir)
        return members, [FORCE] * (case.way != "found")

    def run_go(self, case, members, flags):
        """Leaves the inputs of a rehearsal in `root`."""
        for release, history in itertools.zip_longest(case.servers, [case.after] * bool(case.servers), fillvalue="writes"):
            if not start(members, server_of(release), *flags, *history_flags(history), seconds=ORACLE_SECONDS):
                raise unittest.SkipTest(f"etcd {release} does not serve it")
            flags = []
            # After a backup by etcdctl 3.4, Go etcd skips the first writes as applied, and never answers them.
            wait_until("a write", lambda: answers_a_write(members[0]))
            wait_for_version(members[0], release)
            members[0].ctl("snapshot", "save", self.root / "first.db")
            live_through(members, history, b"after" + release.encode(), keeps_learner=len(case.servers) == 1)
            members[0].ctl("snapshot", "save", self.root / "later.db")
            stop(members)
        return flags


class GoDirectories(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.maker = Maker()
        cls.addClassCleanup(cls.maker.remove)

    def ask_oracle(self, case, members, flags):
        """(pairs, voters) from the first release that serves a copy; None if none does."""
        last = case.servers[-1] if case.servers else case.source
        releases = RELEASES[RELEASES.index(last):][:2] + ["3.5"] * (not case.servers and last > "3.5")
        originals = [member.data_dir for member in members]
        for release in releases:
            try:
                for member, original in zip(members, originals):
                    member.data_dir = member.root / "copy"
                    copy_over(original, member.data_dir)
                if start(members, server_of(release), *flags, seconds=ORACLE_SECONDS):
                    return pairs_of(members[0]), voters_in_raft(members[0], release)
            finally:
                kill(members)
                for member, original in zip(members, originals):
                    shutil.rmtree(member.root / "copy", ignore_errors=True)
                    member.data_dir = original
        return None

    def rehearse(self, member, release):
        full = re.search(r"Version: (\S+)", subprocess.check_output([server_of(release), "--version"], text=True))[1]
        done = utl("rehearse", self.maker.root / "first.db", self.maker.root / "later.db", member.data_dir, "-w", "json",
                   f"--release={full}", "--", "etcd", f"--name={member.name}")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return {int(each, 16) for each in json.loads(done.stdout)["voters"]}

    def compare(self, case):
        self.addCleanup(self.maker.clear)
        members, flags = self.maker.make(case)
        flags = self.maker.run_go(case, members, flags)
        expected = self.ask_oracle(case, members, flags)
        self.assertTrue(expected or not QUICK, members[0].log.text()[-3000:])
        if expected and case.servers and case.servers[-1] != "3.4":
            self.assertEqual(self.rehearse(members[0], case.servers[-1]), expected[1])
        before = None if expected else digests(members)
        is_served = start(members, harness.SERVER, *flags)
        if not is_served and not expected:
            self.assertEqual([member.wait() for member in members], [1] * len(members))
            return self.assertEqual(digests(members), before)
        self.assertTrue(is_served, members[0].log.text()[-3000:])
        for member in members:
            self.assertIn(b"before/last", wait_until("a read", lambda: contents(member)))
            if expected:
                self.assertEqual((pairs_of(member), listed_voters(member)), expected)
        voters = listed_voters(members[0])
        write(members[0], b"ours")
        kill(members)
        # A bare quorum of the real members is enough.
        quorum = members[:len(voters) // 2 + 1]
        self.assertTrue(start(quorum, harness.SERVER), members[0].log.text()[-3000:])
        self.assertIn(b"ours", wait_until("a read", lambda: contents(members[0])))
        return self.assertEqual(listed_voters(members[0]), voters)

    @unittest.skipIf(QUICK, "needs etcd 3.4")
    def test_a_cluster_that_3_4_has_restored_gains_a_member_and_switches_one_by_one(self):
        self.addCleanup(self.maker.clear)
        members, _ = self.maker.make(Case("3.5", "writes", "restore", "3.4", "token", (), ""))
        self.assertTrue(start(members, server_of("3.5"), *history_flags("writes")))
        wait_for_version(members[0], "3.5")
        live_through(members, "writes", b"after")
        joiner = self.maker.moved
        wait_until("an addition", lambda: call(members[0], "/v3/cluster/member/add", peerURLs=[joiner.peer_url]))
        voters = listed_voters(members[0])
        self.assertEqual(len(voters), 4)
        initial = ",".join(f"{member.name}={member.peer_url}" for member in [*members, joiner])
        for member in [joiner, *members]:  # The joiner gets a snapshot with the old rows.
            if member is not joiner:
                stop([member])
            member.program = harness.SERVER
            member.flags = [f"--initial-cluster={initial}", "--initial-cluster-state=existing", "--hold-cluster-version",
                            *TIMING]
            write(member.start(), member.name.encode())
            self.assertEqual(listed_voters(member), voters)
        kill([members[0], joiner])
        write(joiner.start(), b"with a bare quorum")


for each_case in QUICK_CASES if QUICK else cases():
    setattr(GoDirectories, "test_" + name_of(each_case), lambda self, case=each_case: self.compare(case))


def record():
    """With one member, whose peer URL leads nowhere outside its working directory."""
    maker = Maker(size=1)
    maker.founders[0].peer_url, maker.moved.peer_url = "unix://m0:1", "unix://moved:1"
    folder = maker.root / "recorded"
    folder.mkdir()
    try:
        for name, fields in RECORDED.DIRECTORIES.items():
            (member,), flags = maker.make(Case(*fields))
            maker.run_go(Case(*fields), [member], flags)
            for spare in member.data_dir.glob("member/wal/*.tmp"):
                spare.unlink()
            copy_over(member.data_dir, folder / name)
            for snapshot in ["first.db", "later.db"] * bool(Case(*fields).servers):
                shutil.copy(maker.root / snapshot, folder / f"{name}-{snapshot}")
        subprocess.run(["tar", "--sparse", "--owner=0", "--group=0", "-cJf", RECORDED.ARCHIVE, "-C", folder,
                        *sorted(os.listdir(folder))], check=True)
    finally:
        maker.remove()


if __name__ == "__main__":
    record() if sys.argv[1:] == ["--record"] else harness.main()
