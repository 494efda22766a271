#!/usr/bin/env python3
"""Three members with --initial-cluster-state auto go through rounds of damaged files and wiped volumes, under load.

usage: test/torture/self_repair.py [--server PROGRAM] [--seed N] [--rounds N] [--only NAME,NAME] [--patience X] [--out DIR]
       or make torture-repair ROUNDS=n SEED=n

The only help that the members get is that of a service manager: a process that exits is started again with the same command.
A round ends when the cluster has three ready voters with equal hashes and acknowledges writes. The clients, the watchers and
the final check of the history are those of torture.py.
"""

import argparse
import http.client
import random
import shutil
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import torture
from gateway import Gateway, Refused, Unknown, encode, revision_of

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "e2e"))
import harness  # noqa: E402

damage_files = harness.load_script(harness.TOP / "test/damage/files")

FLAGS = ["--initial-cluster-state=auto", "--scrub-interval=1s", "--snapshot-count=500", "--snapshot-catchup-entries=100"]
# Patterns below data/member. A round damages one file that matches one of them.
FILES = {"store": ["store/*.ldb", "store/*.recent", "store/MANIFEST-*", "store/CURRENT"], "values": ["store/*.values"],
         "index": ["index-*"], "database": ["snap/db"], "log": ["../../wal/*.wal"]}
ROUNDS = {"store": 4, "values": 3, "index": 2, "log": 3, "database": 2, "two_stores": 2, "wipe": 2, "wipe_data": 2,
          "wipe_log": 2}  # with their weights
# The folders of a member that a round deletes. Its log has a volume of its own.
WIPES = {"wipe": ["data", "wal"], "wipe_data": ["data"], "wipe_log": ["wal"]}
BALLAST_KEYS = 70_000  # enough for a saved index
LONG_VALUE_BYTES = 1500  # goes to a value file
LONG_VALUE_EVERY = 50
CLIENT_PAUSE_SECONDS = 0.03  # bounds the history, which is kept in memory
RECOVERY_SECONDS_MAX = 120  # times --patience
DAMAGE_ATTEMPTS_MAX = 100
SCRUBBED = b"finished a scrub"


class Client(torture.Client):
    def step(self):
        super().step()
        self.run_.over.wait(CLIENT_PAUSE_SECONDS)

    def put(self, call):
        if self.choose.randrange(LONG_VALUE_EVERY) == 0:
            call.value = call.value.ljust(LONG_VALUE_BYTES, "-")
        return super().put(call)


def call(member, path, message):
    """The response, or None."""
    gateway = Gateway(member.host, member.client_port, torture.ANSWER_SECONDS_MAX)
    try:
        return gateway.call(path, message)
    except (Refused, Unknown):
        return None
    finally:
        gateway.close()


def is_ready(member):
    try:
        return harness.http_request(f"http://{member.host}:{member.client_port}", "/readyz")[0] == 200
    except (OSError, http.client.HTTPException):
        return False


class Run(torture.Run):
    def __init__(self, options):
        super().__init__(options)
        self.clients = [Client(number, self, options.seed * 1000 + number) for number in range(torture.CLIENTS)]
        for member in self.members:
            member.client_port, member.peer_port = harness.free_port(), harness.free_port()
            member.own_flags = [f"--wal-dir={member.folder / 'wal'}"]
        self.damage = damage_files.Damage(self.choose)
        self.outcomes = Counter()

    def prepare(self):
        """Writes keys outside the watched range, so that the members have tables, value files and a saved index."""
        for first in range(0, BALLAST_KEYS, 100):
            values = enumerate(["b" * LONG_VALUE_BYTES] + ["b"] * 99, first)
            puts = [{"request_put": {"key": encode(f"ballast{i}"), "value": encode(value)}} for i, value in values]
            self.supervise("the ballast is written", lambda: call(self.members[0], "kv/txn", {"success": puts}))

    def supervise(self, what, condition):
        """Restarts members that exit, until the condition holds."""
        def poll():
            for member in self.members:
                if not member.alive():
                    self.ended(member)
                    member.start(self.members)
            return condition() or time.sleep(0.2)
        return harness.wait_until(what, poll, RECOVERY_SECONDS_MAX * self.options.patience)

    def healthy_cluster(self):
        """(cluster ID, {name: member ID}) if all members are ready voters with equal data, otherwise None."""
        if not all(map(is_ready, self.members)):
            return None
        listed = call(self.members[0], "cluster/member/list", {"linearizable": True})
        status = call(self.members[0], "maintenance/status", {})
        if not listed or not status or len(listed["members"]) != len(self.members):
            return None
        hashes = [call(member, "maintenance/hashkv", {"revision": str(revision_of(status))}) for member in self.members]
        if None in hashes or len({one["hash"] for one in hashes}) > 1:
            return None
        return listed["header"]["cluster_id"], {one.get("name"): one["ID"] for one in listed["members"]}

    def damage_file(self, member, kinds):
        """Returns what was done. A running member may delete the file first, or have none of this kind."""
        for _ in range(DAMAGE_ATTEMPTS_MAX):
            paths = sorted((member.folder / "data/member").glob(self.choose.choice(FILES[self.choose.choice(kinds)])))
            self.choose.shuffle(paths)
            damage = getattr(self.damage, self.choose.choice(damage_files.KINDS))
            try:
                if paths and (done := damage(paths[0], paths[1] if len(paths) > 1 else None)):
                    return f"{member.name}: {paths[0].name} {done}"
            except FileNotFoundError:
                pass
        return None

    def inject_damage(self, name):
        """Does the damage of one round, and returns its victims and a description."""
        victims = self.choose.sample(self.members, 2 if name == "two_stores" else 1)
        state = self.choose.choice(["killed", "stopped"] if name in WIPES else ["running", "running", "killed", "stopped"])
        done = []
        for victim in victims:
            # The rounds stand for years of operation, so the back-off after recent repairs does not apply.
            (victim.folder / "data/member/repairs.json").unlink(missing_ok=True)
            if state == "killed":
                victim.kill()
            elif state == "stopped" and victim.stop(RECOVERY_SECONDS_MAX) is None:
                self.wrong.append(f"stop: {victim.name} ignored SIGTERM")
        for victim in victims:
            if name in WIPES:
                for volume in WIPES[name]:
                    shutil.rmtree(victim.folder / volume)
                done.append(f"{victim.name}: wiped")
            else:
                done.append(self.damage_file(victim, ["store", "values"] if name == "two_stores" else [name]))
        for victim in victims if state != "running" else []:
            victim.start(self.members)
        if None in done:
            self.outcomes[f"{name}: no such file"] += 1
        return victims, f"{state}, {done}"

    def expose_damage(self, victims, name):
        """Makes the victims read their files. Damage that stayed hidden would add up until no member had a sound copy."""
        def passes(member):
            return member.log_path.read_bytes().count(SCRUBBED)
        for victim, before in [(victim, passes(victim)) for victim in victims]:
            # The first pass to finish may have begun before the damage.
            self.supervise(f"{victim.name} finishes two scrubs", lambda: passes(victim) >= before + 2)
            if name in ("log", "index"):  # Only a start needs these.
                victim.kill()

    def hurt(self):
        cluster, ids = self.supervise("the cluster is whole", self.healthy_cluster)
        names = self.options.only.split(",") if self.options.only else list(ROUNDS)
        for number in range(1, self.options.rounds + 1):
            name = self.choose.choices(names, [ROUNDS[one] for one in names])[0]
            began, copies = time.monotonic(), self.set_aside_files()
            victims, description = self.inject_damage(name)
            print(f"round {number}: {name}, {description}", end="", flush=True)
            self.expose_damage(victims, name)
            same_cluster, new_ids = self.supervise(f"the cluster is whole after round {number}", self.healthy_cluster)
            replaced = {member for member in ids if new_ids.get(member) != ids[member]}
            if same_cluster != cluster:
                raise AssertionError(f"cluster: its ID changed in round {number}")
            # A member that has lost its log must take a new ID, and no other member may.
            has_no_log = "wal" in WIPES.get(name, [])
            may_change = {victim.name for victim in victims} if name == "log" or has_no_log else set()
            if not replaced <= may_change or (has_no_log and not replaced):
                self.wrong.append(f"identity: {sorted(replaced)} took new IDs in round {number} ({name})")
            outcome = "replaced" if replaced else "repaired" if self.set_aside_files() - copies else "needed no repair"
            print(f": {outcome}, {time.monotonic() - began:.0f} s", flush=True)
            self.outcomes[f"{name}: {outcome}"] += 1
            self.count[name] += 1
            ids, writes_min = new_ids, sum(self.acknowledged) + torture.WRITES_BETWEEN_FAULTS
            if self.choose.random() < 0.3:
                self.compact()
            self.supervise(f"writes after round {number}", lambda: sum(self.acknowledged) >= writes_min)

    def set_aside_files(self):
        return {path for member in self.members for path in member.folder.glob("**/*.set-aside-*")}

    def judge(self, contents):
        super().judge(contents)
        self.report["outcomes"] = dict(sorted(self.outcomes.items()))


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--server", default=harness.SERVER)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1, 1 << 31))
    parser.add_argument("--rounds", type=int, default=200)
    parser.add_argument("--only", default="")
    parser.add_argument("--patience", type=float, default=1)
    parser.add_argument("--out", default="")
    parser.set_defaults(size=3, namespaces=False, port=0, shim="", flag=FLAGS)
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
