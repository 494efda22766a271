#!/usr/bin/env python3
"""Compares `etcdctl undo` with a model, on seeded histories of puts, deletes, transactions, leases and compactions. A relay
holds each request of the undo while another client writes. SEED=n runs one seed."""

import json
import os
import random
import tempfile
import unittest

import harness
from harness.backup_load import backup_lag
from harness.faulty_relay import FaultyRelay
from harness.key_store import KeyStore, delete_of, plain, put_of, span_of

PROGRESS_REQUEST_BYTES = 7  # Their number depends on timing, so the racing writer ignores them.


class Model:
    """Writes random changes below `prefix`, and records them as (revision, key, state). A state is (value, lease) or None."""

    def __init__(self, store, prefix, rng):
        self.store, self.prefix, self.rng = store, prefix, rng
        self.keys = [f"{prefix}{folder}/{number}" for folder in "ab" for number in range(6)]
        self.events, self.leases = [], [store.grant(), store.grant()]
        self.began = store.revision()

    def state(self, revision=None):
        """Without the writes of the undo."""
        latest = {key: state for at, key, state in self.events if revision is None or at <= revision}
        return {key: state for key, state in latest.items() if state}

    def write(self, puts=(), deletes=()):
        states = {key: (self.rng.choice(("", "x", "y", "z")), self.rng.choice((0, 0, 0, *self.leases))) for key in puts}
        operations = [put_of(key, *state) for key, state in states.items()]
        operations += [{"request_delete_range": {**span, "prev_kv": True}} for span in deletes]
        answer = self.store.call("kv/txn", success=operations)
        for response in answer["responses"]:
            states |= {plain(pair["key"]): None for pair in response.get("response_delete_range", {}).get("prev_kvs", [])}
        self.events += [(int(answer["header"]["revision"]), key, state) for key, state in states.items()]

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
        self.events += [(revision, key, None) for key in attached]
        self.leases.append(self.store.grant())

    def undone(self, first, last, prefix, only_deleted, leased):
        """The state that the undo must leave, and the keys that differ from their old state because it must skip them."""
        expected, skipped, old, after = self.state(), set(), self.state(first - 1), self.state(last)
        for key in {key for at, key, _ in self.events if first <= at <= last and key.startswith(prefix)}:
            target = old.get(key)
            if key in after and only_deleted or key not in after and not target:
                continue
            has_ended = target and target[1] and target[1] not in self.leases
            if has_ended and leased:
                target, has_ended = (target[0], 0), False
            if has_ended or any(at > last and written == key for at, written, _ in self.events):
                skipped |= {key} if expected.get(key) != target else set()
            else:
                expected[key] = target
        return {key: state for key, state in expected.items() if state}, skipped


class Histories(unittest.TestCase):
    program = None

    def check_seeds(self, count, *flags):
        member = self.enterContext(harness.Member(*flags, program=self.program))
        if flags:
            harness.wait_until("the backup has begun", lambda: backup_lag(member) == 0)
        for seed in [int(os.environ["SEED"])] if "SEED" in os.environ else range(count):
            with self.subTest(seed=seed), FaultyRelay(member) as relay:
                self.check(member, relay, random.Random(seed), f"/{seed}/", has_backup=bool(flags))

    def check(self, member, relay, rng, root, has_backup):
        store = KeyStore(member)
        model = Model(store, root, rng)
        model.write(puts=rng.sample(model.keys, 9))
        for _ in range(rng.randrange(4, 20)):
            model.step()
        now = store.revision()
        first = rng.randint(max(model.began + 1, now - 8), now)
        last = rng.choice((first, rng.randint(first, now)))
        compacted = rng.randint(first - 1 if has_backup else model.began + 1, now) if has_backup or rng.random() < 0.4 else 0
        if compacted > max(model.began, 1):
            store.compact(compacted)
        prefix, only_deleted, leased = rng.choice((root, root, f"{root}a/")), rng.random() < 0.2, rng.random() < 0.2
        command = ["undo", f"{first}-{last}", f"--deleted={only_deleted}", f"--leased={leased}", "-w", "json",
                   f"--max-txn-ops={rng.choice((1, 3, 128))}", *([f"--prefix={prefix}"] if prefix != root else [])]

        if compacted >= first and not has_backup:
            self.assertIn("nothing was changed", member.ctl(*command, check=False).stderr)
            self.assertEqual(store.revision(), now)
            return

        def lines_of(done):
            return [json.loads(line) for line in done.stdout.splitlines()[:-1]]
        expected, skipped = model.undone(first, last, prefix, only_deleted, leased)
        preview = lines_of(member.ctl(*command, "--dry-run"))
        self.assertEqual({line["key"] for line in preview if "skipped" in line}, skipped)
        self.assertEqual({line["key"] for line in preview if "action" in line},
                         {key for key in model.keys if expected.get(key) != model.state().get(key)})
        self.assertEqual(store.revision(), now)

        def race(link, stream, payload):
            if len(payload) > PROGRESS_REQUEST_BYTES and rng.random() < eagerness:
                model.write_any()
        eagerness, relay.on_request_data = rng.choice((0, 0.3, 0.6)), race
        named = {line["key"] for line in lines_of(harness.ctl(*command, endpoint=relay.client_url))}
        raced = {key for at, key, _ in model.events if at > now}
        self.assertEqual(named - raced, skipped - raced)
        self.assertEqual(store.pairs(root), model.undone(first, last, prefix, only_deleted, leased)[0])

        end = store.revision()
        member.ctl(*command)
        self.assertEqual(store.revision(), end)


class FromTheHistory(Histories):
    def test_seeds(self):
        self.check_seeds(harness.sized(40, 600))


class FromTheBackup(Histories):
    def test_seeds(self):
        self.check_seeds(harness.sized(6, 60), f"--backup-url=file://{self.enterContext(tempfile.TemporaryDirectory())}")


if __name__ == "__main__":
    harness.main(at_a_time=2)
