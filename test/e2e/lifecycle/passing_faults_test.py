#!/usr/bin/env python3
"""Once a fault has ended, every member serves all acknowledged data again within 15 s, with a supervisor but no operator.

The cases are generated: each fault, on one member, a majority or all, for 0.1 to 10 s, with and without `auto`, and with or
without a restart during the fault. By default each fault has one case, on all members, and every fourth fault has a second
one without `auto`. CASES=all runs every combination of fault, members and `auto`. SEED=n changes the random choices."""

import contextlib
import itertools
import json
import os
import random
import resource
import threading
import time
import unittest

import harness
from harness import Cluster, faulty_disk, wait_until
from harness.sidecar import put_sidecars_before
from harness.store_damage import contents, put, stop, store_of, text

SECONDS_TO_SERVE = 15
RESTART_PAUSE_SECONDS = 0.5
LONG_VALUES = 40
ERRORS = (OSError, harness.http.client.HTTPException)


# --- faults: each is a context that lasts as long as the fault ---

def disk_control(offset, value):
    @contextlib.contextmanager
    def fault(site, member):
        site.disks[member].set_control(offset, value)
        yield
        site.disks[member].set_control(offset, 0)
    return fault


def missing(folder, pattern):
    """The files come back into the directory that they were in, also if that was set aside meanwhile."""
    @contextlib.contextmanager
    def fault(site, member):
        directory = member.data_dir / "member" / folder
        held = os.open(directory, os.O_RDONLY)
        names = [path.name for path in directory.glob(pattern)]
        assert names
        for name in names:
            os.rename(name, member.root / name, src_dir_fd=held)
        yield
        for name in names:
            os.rename(member.root / name, name, dst_dir_fd=held)
        os.close(held)
    return fault


@contextlib.contextmanager
def no_descriptors(site, member):
    process = member.process
    limits = resource.prlimit(process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    yield
    with site.lock:  # Its process ID stays taken until the supervisor has seen the exit.
        if process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                resource.prlimit(process.pid, resource.RLIMIT_NOFILE, limits)


def proxy(change):
    @contextlib.contextmanager
    def fault(site, member):
        change(site, member, site.sidecars[member])
        yield
        site.sidecars[member].heal()
    return fault


def lead_to_next_member(site, member, sidecar):
    members = site.cluster.members
    sidecar.lead_to(site.sidecars[members[(members.index(member) + 1) % len(members)]].member_url)


def lead_to_other_cluster(site, member, sidecar):
    """Its members have the same names and the same token."""
    sidecar.lead_to(next(other.peer_url for other in site.other_cluster().members if other.name == member.name))


FAULTS = {
    "store_reads_fail": disk_control(faulty_disk.BROKEN, faulty_disk.STORE_READS_FAIL),
    "all_reads_fail": disk_control(faulty_disk.BROKEN, faulty_disk.ALL_READS_FAIL),
    "store_reads_lie": disk_control(faulty_disk.BROKEN, faulty_disk.STORE_READS_LIE),
    "all_reads_lie": disk_control(faulty_disk.BROKEN, faulty_disk.ALL_READS_LIE),
    "writes_fail": disk_control(faulty_disk.BROKEN, faulty_disk.WRITES_FAIL),
    "syncs_fail": disk_control(faulty_disk.SYNCS_FAIL, 1),
    "no_space": disk_control(faulty_disk.FULL, 1),
    "no_descriptors": no_descriptors,
    "missing_values": missing("store", "*.values"),
    "missing_current": missing("store", "CURRENT"),
    "missing_log": missing("wal", "*.wal"),
    **{f"status_{status}": proxy(lambda site, member, sidecar, status=status: sidecar.answer(status))
       for status in (200, 204, 403, 404, 410, 412, 503)},
    "address_of_another_member": proxy(lead_to_next_member),
    "address_of_another_cluster": proxy(lead_to_other_cluster),
}


class Site(contextlib.ExitStack):
    """Three members with faulty disks and sidecars, a supervisor, and a client at each member."""

    def __init__(self, flags):
        super().__init__()
        self.flags, self.cluster, self.other = flags, Cluster(*flags), None
        self.lock, self.ended = threading.Lock(), threading.Event()
        self.acknowledged, self.wrong_reads, self.earlier_logs = {}, [], []
        self.callback(self.cluster.__exit__)
        self.sidecars = put_sidecars_before(self.cluster, self.callback)
        self.disks = {member: faulty_disk.FaultyDisk(member.root) for member in self.cluster.members}

    def other_cluster(self):
        self.other = self.other or self.enter_context(Cluster(*self.flags))
        return self.other

    def start(self):
        """After a restart, the values are in files and not in memory."""
        for member, disk in self.disks.items():
            member.environment = disk.environment
        self.cluster.start()
        for i in range(LONG_VALUES):
            key, value = b"long%d" % i, b"<%d>" % i * 1000
            wait_until("a put", lambda: put(self.cluster.members[0], key, value))
            self.acknowledged[key] = value
        self.cluster.wait_for_equal_hashes()
        for member in self.cluster.members:
            stop(member)
        self.cluster.start()
        assert all(list(store_of(member).glob("*.values")) for member in self.cluster.members)

    def run_in_background(self):
        for member in self.cluster.members:
            for work in self.supervise, self.use:
                thread = threading.Thread(target=work, args=(member,))
                thread.start()
                self.callback(thread.join)
        self.callback(self.ended.set)

    def supervise(self, member):
        while not self.ended.wait(RESTART_PAUSE_SECONDS):
            with self.lock:
                if not member.runs():
                    self.earlier_logs.append((member.name, member.log))
                    member.launch()

    def use(self, member):
        for i in itertools.count():
            key = b"long%d" % (i % LONG_VALUES)
            with contextlib.suppress(*ERRORS):
                status, _, body = member.get("/v3/kv/range", "POST", json.dumps({"key": text(key), "serializable": True}))
                # A member that has joined again may not have the key yet.
                pairs = json.loads(body).get("kvs", []) if status == 200 else []
                self.wrong_reads += [key for pair in pairs if pair["value"] != text(self.acknowledged[key])]
                new = b"%s-%d" % (member.name.encode(), i)
                if put(member, new, new):
                    self.acknowledged[new] = new
            if self.ended.wait(0.1):
                return

    def all_serve(self):
        expected = dict(self.acknowledged)
        with contextlib.suppress(*ERRORS):
            return all(expected.items() <= (contents(member) or {}).items() and put(member, b"afterwards", b"v")
                       for member in self.cluster.members)

    def logs(self):
        logs = self.earlier_logs[-6:] + [(member.name, member.log) for member in self.cluster.members]
        return "".join(f"\n---- {name}\n" + "\n".join([line for line in log.lines if '"level":"info"' not in line][-12:])
                       for name, log in logs)


class PassingFaults(unittest.TestCase):
    def check(self, fault, count, is_auto, seconds, restarts):
        with Site(["--initial-cluster-state=auto"] if is_auto else []) as site:
            site.start()
            leader = site.cluster.leader()
            victims = sorted(site.cluster.members, key=lambda member: member is not leader)[:count]
            with contextlib.ExitStack() as faults:
                for member in victims:
                    faults.enter_context(FAULTS[fault](site, member))
                for member in victims if restarts else []:
                    member.kill()
                site.run_in_background()
                time.sleep(seconds)
            try:
                wait_until("all members serve all data", site.all_serve, SECONDS_TO_SERVE)
            except AssertionError as error:
                raise AssertionError(f"{error}{site.logs()}") from None
            self.assertEqual(site.wrong_reads, [])
            self.assertEqual([path for member in site.cluster.members for name in ("DIVERGED", "EXCLUDED", "DIFFERS")
                              for path in member.data_dir.glob(f"member/**/{name}")], [])


def cases():
    rng = random.Random(int(os.environ.get("SEED", 1)))
    for number, fault in enumerate(FAULTS):
        if os.environ.get("CASES") == "all":
            for count, is_auto in itertools.product((1, 2, 3), (False, True)):
                yield fault, count, is_auto, rng.choice((0.1, 1, 2, 4, 10)), rng.random() < 0.5
        else:
            yield fault, 3, True, 4, rng.random() < 0.5
            second = fault, rng.choice((1, 2, 3)), False, rng.choice((0.1, 2)), rng.random() < 0.5
            if number % 4 == 0:
                yield second


def add_case(fault, count, is_auto, seconds, restarts):
    name = f"test_{fault}_on_{count}_for_{int(seconds * 1000)}_ms{'_auto' * is_auto}{'_with_restart' * restarts}"
    setattr(PassingFaults, name, lambda self: self.check(fault, count, is_auto, seconds, restarts))


for case in cases():
    add_case(*case)

if __name__ == "__main__":
    harness.main(at_a_time=6, only_ours="A damaged or diverged store")
