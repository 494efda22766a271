#!/usr/bin/env python3
"""Compares `etcdctl undo` with a model, on seeded histories of puts, deletes, transactions, leases and compactions by two
users, and on sets of their changes. A relay holds each request of the undo while they go on writing. SEED=n runs one seed."""

import dataclasses
import json
import os
import random
import tempfile
import unittest

import harness
from harness import auth_client
from harness.backup_load import backup_lag
from harness.faulty_relay import FaultyRelay
from harness.key_store import KeyStore, delete_of, plain, put_of, span_of
from harness.stamps import moment

PROGRESS_REQUEST_BYTES = 7  # Their number depends on timing, so the racing writer ignores them.


@dataclasses.dataclass
class Choice:
    """A set of changes, and the arguments that choose it."""
    revisions: set
    prefix: str
    only_deleted: bool
    leased: bool
    is_one_revision: bool
    arguments: list


class Model:
    """Writes random changes below `prefix`, and records them as (revision, key, state). A state is (value, lease) or None."""

    def __init__(self, stores, prefix, rng):
        self.stores, self.prefix, self.rng = stores, prefix, rng
        self.store = store = stores["ann"]
        self.authors, self.times = {}, {}  # by revision; the time is just after it
        self.keys = [f"{prefix}{folder}/{number}" for folder in "ab" for number in range(6)]
        self.events, self.leases = [], [store.grant(), store.grant()]
        self.began = store.revision()
        self.times[self.began] = moment()

    def state(self, revision=None):
        """Without the writes of the undo."""
        latest = {key: state for at, key, state in self.events if revision is None or at <= revision}
        return {key: state for key, state in latest.items() if state}

    def write(self, puts=(), deletes=()):
        states = {key: (self.rng.choice(("", "x", "y", "z")), self.rng.choice((0, 0, 0, *self.leases))) for key in puts}
        operations = [put_of(key, *state) for key, state in states.items()]
        operations += [{"request_delete_range": {**span, "prev_kv": True}} for span in deletes]
        author = self.rng.choice(sorted(self.stores))
        answer = self.stores[author].call("kv/txn", success=operations)
        self.note(int(answer["header"]["revision"]), author)
        for response in answer["responses"]:
            states |= {plain(pair["key"]): None for pair in response.get("response_delete_range", {}).get("prev_kvs", [])}
        self.events += [(int(answer["header"]["revision"]), key, state) for key, state in states.items()]

    def note(self, revision, author):
        if revision not in self.times:
            self.authors[revision], self.times[revision] = author, moment()

    def write_any(self):
        keys = self.rng.sample(self.keys, 6)
        spans = [delete_of(key)["request_delete_range"] for key in keys]
        kind = self.rng.choices(("put", "delete", "put and delete", "txn", "folder"), (4, 2, 2, 3, 1))[0]
        if "put" in kind:
            self.write(puts=keys[:1])
        if "delete" in kind:
            self.write(deletes=spans[:1])
        if kind == "txn":
            self.write(keys[:4], spans[4:])
        if kind == "folder":
            self.write(deletes=[span_of(keys[0][:-1])])

    def step(self):
        if self.rng.random() > 0.08:
            return self.write_any()
        lease = self.leases.pop(self.rng.randrange(len(self.leases)))
        attached = [key for key, state in self.state().items() if state[1] == lease]
        revision = self.store.revoke(lease)
        self.note(revision, "ann")
        self.events += [(revision, key, None) for key in attached]
        self.leases.append(self.store.grant())

    def choose(self, first, last, has_stamps):
        rng, revisions = self.rng, set(range(first, last + 1))
        kind = rng.choice(("range", "range", "list", "period" if has_stamps else "list"))
        arguments = [f"{first}-{last}"]
        if kind == "list":
            revisions = {first, *(revision for revision in revisions if rng.random() < 0.6)}
            arguments = [str(revision) for revision in rng.sample(sorted(revisions), len(revisions))]
        if kind == "period":
            arguments = [f"--since={self.times[first - 1]}", f"--until={self.times[last]}"]
        is_one_revision = kind != "period" and len(revisions) == 1
        if rng.random() < 0.4 and has_stamps:
            revisions = {revision for revision in revisions if self.authors[revision] == "bob"}
            arguments.append("--by=bob")
        prefix, only_deleted, leased = rng.choice((self.prefix, f"{self.prefix}a/")), rng.random() < 0.2, rng.random() < 0.2
        arguments += [f"--deleted={only_deleted}", f"--leased={leased}", *([f"--prefix={prefix}"] * (prefix != self.prefix))]
        return Choice(revisions, prefix, only_deleted, leased, is_one_revision, arguments)

    def undone(self, choice):
        """The state that the undo must leave, and the keys that it must name."""
        now = self.state()
        expected, named = dict(now), set()
        for key in (key for key in self.keys if key.startswith(choice.prefix)):
            states = [state for _, written, state in self.events if written == key]
            marks = "".join("x" if at in choice.revisions and not (choice.only_deleted and state) else "."
                            for at, written, state in self.events if written == key)
            through_run = marks.rstrip(".")
            before_run = through_run.rstrip("x")
            named |= {key} if "x" in before_run else set()
            target = states[len(before_run) - 1] if before_run else None
            if not through_run or not target and not states[len(through_run) - 1]:
                continue
            has_ended = target and target[1] and target[1] not in self.leases
            if has_ended and choice.leased:
                target, has_ended = (target[0], 0), False
            was_deleted = not all(states[len(before_run):len(through_run)])
            is_released = target and target[1] and was_deleted and not choice.is_one_revision and not choice.leased
            if has_ended or is_released or through_run != marks:
                named |= {key} if now.get(key) != target else set()
            else:
                expected[key] = target
        return {key: state for key, state in expected.items() if state}, named


class Histories(unittest.TestCase):
    program = None

    def check_seeds(self, count, *flags):
        member = self.enterContext(harness.Member("--bcrypt-cost=4", *flags, program=self.program))
        if flags:
            harness.wait_until("the backup has begun", lambda: backup_lag(member) == 0)
        root = auth_client.enable(member)
        for name in ("ann", "bob"):
            root.add_user(name, "root")
        self.stores = {name: KeyStore(member, auth_client.User(member, name, name)) for name in ("ann", "bob")}
        for seed in [int(os.environ["SEED"])] if "SEED" in os.environ else range(count):
            with self.subTest(seed=seed), FaultyRelay(member) as relay:
                self.check(member, relay, random.Random(seed), f"/{seed}/", has_backup=bool(flags))

    def check(self, member, relay, rng, root, has_backup):
        model = Model(self.stores, root, rng)
        store = model.store
        model.write(puts=rng.sample(model.keys, 9))
        for _ in range(rng.randrange(4, 20)):
            model.step()
        now = store.revision()
        first = rng.randint(max(model.began + 1, now - 8), now)
        last = rng.choice((first, rng.randint(first, now)))
        compacted = rng.randint(first - 1 if has_backup else model.began + 1, now) if has_backup or rng.random() < 0.4 else 0
        if compacted > max(model.began, 1):
            store.compact(compacted)
        choice = model.choose(first, last, has_stamps=self.program is None)
        command = ["undo", *choice.arguments, "-w", "json", "--user=root:root", f"--max-txn-ops={rng.choice((1, 3, 128))}"]

        if compacted >= first and not has_backup:
            self.assertIn("nothing was changed", member.ctl(*command, "--apply", check=False).stderr)
            self.assertEqual(store.revision(), now)
            return

        def lines_of(done):
            return [json.loads(line) for line in done.stdout.splitlines()[:-1]]
        expected, skipped = model.undone(choice)
        preview = lines_of(member.ctl(*command, "--dry-run"))
        self.assertEqual({line["key"] for line in preview if "skipped" in line}, skipped)
        self.assertEqual({line["key"] for line in preview if "action" in line},
                         {key for key in model.keys if expected.get(key) != model.state().get(key)})
        self.assertEqual(store.revision(), now)

        def race(link, stream, payload):
            if len(payload) > PROGRESS_REQUEST_BYTES and rng.random() < eagerness:
                model.write_any()
        eagerness, relay.on_request_data = rng.choice((0, 0.3, 0.6)), race
        named = {line["key"] for line in lines_of(harness.ctl(*command, "--apply", endpoint=relay.client_url))}
        raced = {key for at, key, _ in model.events if at > now}
        self.assertEqual(named - raced, skipped - raced)
        self.assertEqual(store.pairs(root), model.undone(choice)[0])

        end = store.revision()
        member.ctl(*command, "--apply")
        self.assertEqual(store.revision(), end)


class FromTheHistory(Histories):
    def test_seeds(self):
        self.check_seeds(harness.sized(60, 900))


class FromTheBackup(Histories):
    def test_seeds(self):
        self.check_seeds(harness.sized(6, 60), f"--backup-url=file://{self.enterContext(tempfile.TemporaryDirectory())}")


if __name__ == "__main__":
    harness.main(at_a_time=2)
