#!/usr/bin/env python3
"""A cluster that mixes this server with Go etcd or the previous release goes through a fixed plan, under load.

usage: test/torture/mixed.py [--server PROGRAM] --other PROGRAM [--pre-vote true|false] [--seed N] [--size N] [--patience X]
                             [--out DIR] [--flag=--member-flag=x]...
       or make torture-mixed OTHERS="PROGRAM..." SEED=n

All members start as the other program, are upgraded one at a time, and are then rolled back. The upgrade pauses twice, with
each side as the smallest majority, and all STEPS run with a leader of each side. After each step, every member must accept
a write and have the same hash. The clients, the watchers and the final check are those of torture.py.

The seed selects the members, and --flag goes to both programs. The run needs root, `ip`, and our etcdutl next to --server.
"""

import argparse
import contextlib
import json
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import torture
from gateway import Gateway, Refused, Unknown

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
import harness  # noqa: E402

OURS, OTHER = "ours", "other"
OPPOSITE = {OURS: OTHER, OTHER: OURS}
# Methods of Run, each with the member that it acts on: the leader, a follower of the opposite side, or a follower of each side.
# A Go leader does not compact its log for 30 s after it has sent a snapshot, so `snapshot` directly follows its restart.
STEPS = [("kill", "leader"), ("snapshot", "opposite"), ("kill", "each"), ("partition", "leader"), ("partition", "each"),
         ("transfer", "opposite"), ("replace", "opposite"), ("replace", "leader")]
# The strict check would refuse membership changes for 5 s after each reconnection.
FLAGS = ["--heartbeat-interval=50", "--election-timeout=500", "--strict-reconfig-check=false"]
SNAPSHOT_COUNT = 100
DEFAULT_CATCH_UP_ENTRIES = 5000  # in a release without the flag
CATCH_UP_ENTRIES = 300  # enough to catch up from the log after a kill or a partition
CLIENT_PAUSE_SECONDS = 0.06
CLIENT_TIMEOUT_SECONDS = 1  # otherwise a dropped proposal would block its client for several steps
RECONNECT_EVERY = 20  # requests, on average; restarted and new members must get clients too
CALL_SECONDS_MAX = 3  # times --patience, as the next
WAIT_SECONDS_MAX = 30
ATTEMPTS_MAX = 3  # of a step that an unplanned election disturbs, and of a leadership transfer


class Program:
    def __init__(self, path):
        self.path = path
        text = subprocess.run([path, "--version"], stdout=subprocess.PIPE, text=True, check=True).stdout
        self.version = re.search(r"etcd Version: (\d+\.\d+)", text)[1]
        self.is_go = "Go Version: go" in text
        spellings = [f"--{prefix}snapshot-catchup-entries={CATCH_UP_ENTRIES}" for prefix in ("", "experimental-")]
        short_log = [flag for flag in spellings if self.accepts(flag)][:1]
        self.flags = [*FLAGS, f"--snapshot-count={SNAPSHOT_COUNT}", *short_log]
        # The log is compacted only at a snapshot, which may take until the next one is due.
        self.entries_kept_max = (CATCH_UP_ENTRIES if short_log else DEFAULT_CATCH_UP_ENTRIES) + 2 * SNAPSHOT_COUNT

    def accepts(self, flag):
        return subprocess.run([self.path, flag, "--version"], capture_output=True).returncode == 0


class Client(torture.Client):
    def step(self):
        self.gateway.connection.timeout = CLIENT_TIMEOUT_SECONDS * self.run_.options.patience
        super().step()
        if self.choose.randrange(RECONNECT_EVERY) == 0:
            self.gateway.close()
            self.gateway = None
        self.run_.over.wait(self.run_.client_pause)


def call(member, path, **message):
    """The response, or None."""
    gateway = Gateway(member.host, member.client_port, CALL_SECONDS_MAX * member.options.patience)
    with contextlib.closing(gateway), contextlib.suppress(Refused, Unknown):
        return gateway.call(path, message)
    return None


def side_of(member):
    return member.options.side


def common_leader(members):
    """(leader, term) if all these members follow the same one of them, otherwise None."""
    statuses = [call(member, "maintenance/status") for member in members]
    if None in statuses or len({(status.get("leader"), status.get("raftTerm")) for status in statuses}) > 1:
        return None
    return next(((member, status.get("raftTerm")) for member, status in zip(members, statuses)
                 if status.get("leader") == status["header"]["member_id"]), None)


class Run(torture.Run):
    def __init__(self, options):
        self.programs = {OURS: Program(options.server), OTHER: Program(options.other)}
        self.holds_version = self.programs[OTHER].version != self.programs[OURS].version
        if self.holds_version:
            self.programs[OURS].flags.append("--hold-cluster-version")
        super().__init__(argparse.Namespace(**vars(options) | {"size": options.size + 1}))
        self.options = options
        self.machines = self.members  # One is spare, for the next member that joins.
        self.members = self.machines[:-1]  # the voters; replaced and never modified, because other threads read it
        self.running = set(self.members)  # An exit of one of these is a failure.
        self.clients = [Client(number, self, options.seed * 1000 + number) for number in range(torture.CLIENTS)]
        self.client_pause = CLIENT_PAUSE_SECONDS
        self.observed = Counter()
        for member in self.members:
            self.install(member, OTHER, "new")

    # --- members ---

    def install(self, member, side, state="existing"):
        """Selects the program for the member's next start."""
        program = self.programs[side]
        flags = [*program.flags, f"--pre-vote={self.options.pre_vote}", f"--initial-cluster-state={state}", *self.options.flag]
        member.options = argparse.Namespace(**vars(self.options) | {"side": side, "server": program.path, "flag": flags})

    def all_but(self, member):
        return [one for one in self.members if one is not member]

    def pick(self, side, excluded=None):
        """A member of this side; the excluded one only if there is no other."""
        return self.choose.choice([one for one in self.all_but(excluded) if side_of(one) == side] or [excluded])

    def start(self, member):
        member.start([*self.all_but(member), member])
        self.running.add(member)
        member.wait_ready()

    def deaths(self):
        """A finding for each unexpected exit since the last call."""
        dead = {member for member in self.running if not member.alive()}
        self.running -= dead
        return [f"died: {member.name} ({side_of(member)}) ended with {member.process.returncode} (said: {self.ended(member)}); "
                f"see {member.log_path}" for member in dead]

    def check_alive(self):
        if deaths := self.deaths():
            raise AssertionError("; ".join(deaths))

    def expect_exit(self, member):
        self.check_alive()
        self.running.remove(member)

    @contextlib.contextmanager
    def down(self, member):
        self.expect_exit(member)
        member.kill()
        self.killed += 1
        yield
        self.start(member)

    # --- waiting ---

    def until(self, what, condition):
        return harness.wait_until(what, lambda: self.check_alive() or condition(), WAIT_SECONDS_MAX * self.options.patience)

    def status(self, member):
        return self.until(f"{member.name} reports its status", lambda: call(member, "maintenance/status"))

    def leadership(self, members=None):
        return self.until("the members agree on a leader", lambda: common_leader(members or self.members))

    def wait_for_writes(self):
        wanted = sum(self.acknowledged) + torture.WRITES_BETWEEN_FAULTS
        self.until("the clients' writes are acknowledged", lambda: sum(self.acknowledged) >= wanted)

    def converge(self):
        """Compares the members now, because a later snapshot or removal would hide a difference from the final check."""
        def hashes_equal():
            answers = [call(member, "maintenance/hashkv", revision=str(revisions[-1])) for member in self.members]
            return None not in answers and len({answer["hash"] for answer in answers}) == 1
        revisions = []
        self.leadership()
        for member in self.members:
            self.until(f"{member.name} accepts a write", lambda: self.end_write(member, revisions))
        self.until(f"the hashes at revision {revisions[-1]} are equal", hashes_equal)

    def move_leader(self, target):
        """Makes the target the leader, as all members report it."""
        leader, _ = self.leadership()
        for _ in range(ATTEMPTS_MAX):
            if (source := leader) is target:
                return
            answer = call(source, "maintenance/transfer-leadership", targetID=self.status(target)["header"]["member_id"])
            leader, _ = self.leadership()
            outcome = "transfer" if answer is not None and leader is target else "failed transfer"
            self.observed[f"{outcome}: {side_of(source)} to {side_of(target)}"] += 1
        if leader is not target:
            raise AssertionError(f"transfer: {target.name} does not lead after {ATTEMPTS_MAX} requests")

    # --- steps: each returns whether it took place under the given leader ---

    def continue_without(self, leader, victim):
        self.leadership(self.all_but(victim))
        self.wait_for_writes()
        successor, _ = self.leadership(self.all_but(victim))
        if victim is leader:
            self.observed[f"election: {side_of(successor)} after {side_of(leader)}"] += 1
        return leader in (victim, successor)

    def kill(self, leader, victim):
        with self.down(victim):
            return self.continue_without(leader, victim)

    def partition(self, leader, victim):
        for member in self.all_but(victim):
            self.network.cut(victim.number, member.number)
        self.until(f"the isolated {victim.name} reports no leader", lambda: int(self.status(victim).get("leader", 0)) == 0)
        as_planned = self.continue_without(leader, victim)
        before = self.leadership(self.all_but(victim))
        self.network.heal()
        if self.leadership() != before:
            self.observed[f"election when an isolated member returned: {side_of(victim)}"] += 1
        return as_planned

    def snapshot(self, leader, victim):
        # Our leader would serve a connected follower from its WAL, so the victim must be down.
        with self.down(victim):
            compacted_at = int(self.status(leader)["raftIndex"]) + self.programs[side_of(leader)].entries_kept_max
            self.client_pause = 0
            while int(self.status(leader)["raftIndex"]) < compacted_at:
                self.wait_for_writes()
            self.client_pause = CLIENT_PAUSE_SECONDS
            offset = len(leader.log_since_start())
        self.converge()
        return b'"sending merged snapshot"' in leader.log_since_start()[offset:] and \
            b'"applied snapshot"' in victim.log_since_start()

    def transfer(self, leader, target):
        name = f"transfer: {side_of(leader)} to {side_of(target)}"
        before = self.observed[name]
        self.move_leader(target)
        self.wait_for_writes()
        return self.observed[name] > before

    def listing(self, member):
        """The member's entry in the member list, or {}."""
        witness = self.all_but(member)[0]
        answer = self.until(f"{witness.name} lists members", lambda: call(witness, "cluster/member/list", linearizable=True))
        return next((entry for entry in answer["members"] if entry["peerURLs"] == [member.peer_url]), {})

    def reconfigure(self, leader, change, member, is_done, **request):
        """Requests the change until it is acknowledged or is_done(listing) holds. A learner that lags is refused promotion."""
        self.until(f"{leader.name} accepts: {change} {member.name}",
                   lambda: call(leader, f"cluster/member/{change}", **request) or is_done(self.listing(member)))
        if change == "remove":
            self.leadership(self.all_but(member))
        self.until(f"the member list shows: {change} {member.name}", lambda: is_done(self.listing(member)))
        self.observed[f"{change}: {side_of(member)} through {side_of(leader)}"] += 1

    def replace(self, leader, victim):
        """Adds an empty learner of the victim's side, promotes it, and removes the victim."""
        before = self.leadership()
        new = next(machine for machine in self.machines if machine not in self.members)
        shutil.rmtree(new.folder / "data", ignore_errors=True)
        self.install(new, side_of(victim))
        self.reconfigure(leader, "add", new, lambda entry: entry.get("isLearner"), peerURLs=[new.peer_url], isLearner=True)
        self.converge()  # The learner may ask any member for the list.
        self.start(new)
        self.reconfigure(leader, "promote", new, lambda entry: entry and not entry.get("isLearner"), ID=self.listing(new)["ID"])
        self.members = [*self.members, new]
        self.converge()
        as_planned = before[0] is leader and self.leadership() == before
        self.expect_exit(victim)
        self.reconfigure(leader, "remove", victim, lambda entry: not entry, ID=self.listing(victim)["ID"])
        self.members = self.all_but(victim)
        as_planned &= self.continue_without(leader, victim)
        self.until(f"the removed {victim.name} exits", lambda: not victim.alive())
        if victim.process.returncode != 0 or b"permanently removed" not in victim.log_since_start():
            self.wrong.append(f"remove: {victim.name} ({side_of(victim)}) ended with {victim.process.returncode} "
                              f"(said: {self.ended(victim)}); see {victim.log_path}")
        return as_planned

    # --- the plan ---

    def steps_of(self, majority, leading):
        """Yields (name, method, side of the follower that it acts on or None for the leader)."""
        has_own_follower = majority == leading or self.options.size > 3
        sides = {"leader": [None], "opposite": [OPPOSITE[leading]], "each": [OPPOSITE[leading]] + [leading] * has_own_follower}
        for method, whom in STEPS:
            for side in sides[whom]:
                name = f"majority {majority}, leader {leading}: {method} " + (f"follower {side}" if side else "leader")
                yield name, getattr(self, method), side

    def planned(self):
        names = [name for majority in OPPOSITE for leading in OPPOSITE for name, _, _ in self.steps_of(majority, leading)]
        return Counter(names) + Counter(upgrade=self.options.size + 1, rollback=self.options.size)

    def announce(self, text):
        print(f"{time.monotonic() - self.began:5.1f} s  {text}", flush=True)

    def run_steps(self, majority, leading):
        leader = None
        for name, method, side in self.steps_of(majority, leading):
            for _ in range(ATTEMPTS_MAX):
                leader = leader if leader in self.members else self.pick(leading)
                victim = self.pick(side, leader) if side else leader
                self.announce(f"{name} ({victim.name}; {leader.name} leads)")
                self.move_leader(leader)
                as_planned = method(leader, victim)
                self.converge()
                if as_planned:
                    self.count[name] += 1
                    break
                self.observed[f"not as planned: {name}"] += 1
        self.compact()

    def switch_one(self, side):
        """Restarts a member as the program of this side, the leader last, as man/migration.md describes."""
        member = self.pick(OPPOSITE[side], self.leadership()[0])
        name = "upgrade" if side == OURS else "rollback"
        self.announce(f"{name} ({member.name})")
        self.expect_exit(member)
        if (code := member.stop(WAIT_SECONDS_MAX * self.options.patience)) not in (0, -15):
            raise AssertionError(f"stop: {member.name} ended with {code} after SIGTERM; see {member.log_path}")
        if side == OTHER and self.programs[OTHER].is_go and not self.holds_version:
            etcdutl = Path(self.options.server).with_name("etcdutl")
            done = subprocess.run([etcdutl, "migrate", f"--data-dir={member.folder}/data",
                                   f"--target-version={self.programs[OTHER].version}"], capture_output=True, text=True)
            if done.returncode != 0:
                raise AssertionError(f"rollback: etcdutl migrate failed for {member.name}: {done.stderr}")
        self.install(member, side)
        self.start(member)
        self.wait_for_writes()
        self.converge()
        self.count[name] += 1

    def run_plan(self):
        for _ in range(self.options.size):
            self.switch_one(OURS)
            majority, count = Counter(map(side_of, self.members)).most_common(1)[0]
            if count == self.options.size // 2 + 1:
                for leading in (OTHER, OURS):
                    self.run_steps(majority, leading)
        for _ in range(self.options.size):
            self.switch_one(OTHER)
        self.switch_one(OURS)  # The final check must see both programs.

    # --- overrides ---

    def prepare(self):
        """A new Go cluster may begin with version 3.0."""
        def version_of(member):
            return json.loads(harness.http_request(f"http://{member.host}:{member.client_port}", "/version")[2])["etcdcluster"]
        wanted = self.programs[OTHER].version + ".0"
        self.until(f"the cluster version is {wanted}", lambda: all(version_of(member) == wanted for member in self.members))

    def hurt(self):
        try:
            self.run_plan()
        except AssertionError as error:
            self.announce(f"failed: {error}")
            self.wrong += self.deaths()
            for member in self.members:  # The final check needs all voters.
                if not member.alive():
                    member.start(self.members)
            raise

    def judge(self, contents):
        self.wrong += self.deaths()
        if missed := list(self.planned() - self.count):
            self.wrong.append(f"plan: these steps did not take place: {'; '.join(missed)}")
        super().judge(contents)
        self.report = {"other": self.options.other, "pre-vote": self.options.pre_vote,
                       "observed": dict(sorted(self.observed.items())), **self.report}

    def remove(self):
        self.over.set()  # After an exception, the clients and the watchers still run.
        self.last_revision = 0
        self.members = self.machines
        super().remove()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default=harness.SERVER)
    parser.add_argument("--other", required=True)
    parser.add_argument("--pre-vote", choices=["true", "false"], default="true")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1, 1 << 31))
    parser.add_argument("--size", type=int, choices=[3, 5, 7], default=3)
    parser.add_argument("--patience", type=float, default=1)
    parser.add_argument("--out", default="")
    parser.add_argument("--flag", action="append", default=[])
    parser.set_defaults(namespaces=True, port=23100, shim="")
    options = parser.parse_args()
    options.out = options.out or tempfile.mkdtemp(prefix="torture-")
    print(f"seed {options.seed}, logs and report in {options.out}", flush=True)
    run = Run(options)
    try:
        run.go()
    finally:
        run.remove()
    return torture.conclude(run)


if __name__ == "__main__":
    sys.exit(main())
