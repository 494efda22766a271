#!/usr/bin/env python3
"""Our own commands over more data than they may hold in memory. interop_large_data.py runs AnyServer on Go etcd."""

import itertools
import json
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness.backup_load import backup_lag
from harness.key_store import KeyStore, delete_of, put_of
from harness.stalled_clients import metric

UNDONE_KEYS = harness.sized(480, 1080)


def tree_of(keys, parent=""):
    """The entries of `tree --size -w json` for sorted keys without values."""
    entries = []
    for name, group in itertools.groupby(keys, lambda key: "".join(key[len(parent):].partition("/")[:2])):
        below = list(group)
        entries.append({"name": name, "folder": name.endswith("/"), "keys": len(below), "bytes": sum(map(len, below))})
        if name.endswith("/"):
            entries[-1]["entries"] = tree_of(below, parent + name)
    return entries


def lines_of(entries, indent=None):
    for entry in entries:
        branch, below = ("└── ", "    ") if entry is entries[-1] else ("├── ", "│   ")
        yield ("" if indent is None else indent + branch) + entry["name"] + (f"  ({entry['keys']})" if entry["folder"] else "")
        yield from lines_of(entry.get("entries", []), "" if indent is None else indent + below)


class LargeDataCase(unittest.TestCase):
    program = None

    def start(self, *flags):
        self.member = self.enterContext(harness.Member(*flags, program=self.program))
        self.store = KeyStore(self.member)

    def output_in_bounded_memory(self, *arguments, bytes_max=80 << 20):
        """The command cannot end before its output is read, so the last sample of its peak covers nearly all of its work."""
        pieces, peak_kb = [], 0
        with subprocess.Popen([harness.CTL, f"--endpoints={self.member.client_url}", "--command-timeout=60s", *arguments],
                              stdout=subprocess.PIPE, env=harness.clean_environment()) as process:
            while piece := process.stdout.read(1 << 18):
                pieces.append(piece)
                if sample := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                    peak_kb = int(sample[1])
        self.assertEqual(process.returncode, 0)
        if not harness.SANITIZED:
            self.assertTrue(0 < peak_kb << 10 < bytes_max, f"{arguments} took {peak_kb} kB")
        return b"".join(pieces).decode()

    def make_large_mistake(self):
        """Each sixth key is untouched, changed, deleted, deleted and put again, created, or created and deleted. The names fill
        two windows of an undo, or three at full size. Returns the first and last revision."""
        def write(operations):
            return [self.store.txn(*operations[at:at + 10]) for at in range(0, len(operations), 10)][-1]

        keys = [f"{number:04}".ljust(100_000, "k") for number in range(UNDONE_KEYS)]
        kept, changed, deleted, replaced, created, passing = (keys[kind::6] for kind in range(6))
        self.expected = dict.fromkeys(kept + changed + deleted + replaced, "old")
        first = write([put_of(key, "old") for key in self.expected]) + 1
        write([delete_of(key) for key in deleted + replaced] + [put_of(key, "new") for key in changed + created + passing])
        last = write([put_of(key, "new") for key in replaced] + [delete_of(key) for key in passing])
        self.store.txn(put_of(changed[-1], "later"), put_of(deleted[-1], "later"))
        self.store.delete(deleted[-1])
        self.expected[changed[-1]] = "later"
        del self.expected[deleted[-1]]
        self.summary = (f"Restored {3 * len(kept) - 2} keys. Removed {len(created)} keys that had been created. "
                        "Skipped 2 that were written since.")
        return first, last

    def check_undo(self, first, last):
        done = self.member.ctl("undo", f"{first}-{last}", "--command-timeout=60s")
        self.assertEqual(done.stdout.splitlines()[-1], self.summary)
        self.assertTrue(self.store.values() == self.expected)
        return done


class AnyServer(LargeDataCase):
    def setUp(self):
        self.start()

    def test_history_of_large_versions(self):
        values = [f"{number:05}" * 60_000 for number in range(200)]
        revisions = [self.store.put("key", value) for value in values]
        changes = map(json.loads, self.output_in_bounded_memory("history", "key", "-w", "json").splitlines())
        shown = [(change["revision"], change["value"]) for change in changes]
        self.assertTrue(shown == list(zip(revisions, values, strict=True)))

    def test_tree_of_large_folders(self):
        """Folders that exceed the command's window are first, in the middle and last in their parents."""
        sizes = {"a/b/": 3000, "a/c/": 3, "a/d/e/": 3000, "a/d/f": 3, "a/g/": 3000, "h/": 3, "i/j/": 12_000}
        keys = sorted(f"{start}{number:05}".ljust(4000, "x") for start, count in sizes.items() for number in range(count))
        self.store.put_all(dict.fromkeys(keys, ""))
        entries = tree_of(keys)
        self.assertTrue(self.output_in_bounded_memory("tree").splitlines() == list(lines_of(entries)))
        self.assertTrue(json.loads(self.output_in_bounded_memory("tree", "--size", "-w", "json")) == {"entries": entries})

    def test_sizes_of_large_values_between_small_ones(self):
        """The pages have grown on the small values when they reach the large ones."""
        small = [f"{folder}{number:05}" for folder, count in (("a/", 2000), ("c", 30_000)) for number in range(count)]
        self.store.put_all(dict.fromkeys(small, ""))
        self.store.put_all({f"b/{number:03}": "v" * 200_000 for number in range(500)}, per_txn=5)
        entries = json.loads(self.output_in_bounded_memory("ls", "--size", "-w", "json"))["entries"]
        self.assertEqual([(entry["keys"], entry["bytes"]) for entry in entries[:2]], [(2000, 14_000), (500, 500 * 200_005)])
        self.assertEqual(len(entries), 30_002)

    def test_undo_receives_the_events_of_its_revisions_once(self):
        revisions = self.make_large_mistake()
        self.check_undo(*revisions)
        # The mistake has seven events for every six keys. Three later ones may be read with each window.
        self.assertLess(metric(self.member, "etcd_debugging_mvcc_events_total"), UNDONE_KEYS * 7 // 6 + 10)


class Backup(LargeDataCase):
    def setUp(self):
        self.url = f"file://{self.enterContext(tempfile.TemporaryDirectory())}"
        self.start(f"--backup-url={self.url}")
        self.wait_for_backup()

    def wait_for_backup(self):
        harness.wait_until("it is in the backup", lambda: backup_lag(self.member) == 0, 120)

    def test_restore_of_large_values(self):
        values = {f"{number:03}": f"{number:04}" * 250_000 for number in range(200)}
        revision = self.store.put_all(values, per_txn=1)
        self.store.delete_prefix("")
        self.wait_for_backup()
        output = self.output_in_bounded_memory("restore", f"--revision={revision}", f"--from={self.url}", "--prefix=",
                                               "--dry-run", "-w", "json", bytes_max=200 << 20)
        self.assertTrue({change["key"]: change["after"] for change in map(json.loads, output.splitlines())} == values)

    def test_undo_of_revisions_that_are_partly_compacted(self):
        first, last = self.make_large_mistake()
        self.store.compact(first + 1)
        self.wait_for_backup()
        self.assertIn("using the backup", self.check_undo(first, last).stderr)


if __name__ == "__main__":
    harness.main()
