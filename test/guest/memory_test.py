#!/usr/bin/env python3
"""Members with 100,000 keys in cgroups of 128 MiB, where the kernel also counts their sockets and dirty pages.

The load comes from outside the guest. test/e2e/member/memory_limit_test.py has the same scenarios without a cgroup."""

import json
import re
import time

import harness
from guest import PATIENT_CTL, SECONDS_MAX, GuestTest, static_programs
from harness.backup_load import backup_lag
from harness.large_store import overwrite, put_keys

LIMIT_BYTES = 128 << 20
KEYS = 100_000
PORTS = (2379, 22379, 32379)  # for clients; the next one is for peers
BACKUP = "/root/backup"
# A poll takes seconds of the guest's only CPU, and the backup's threads get a tenth of a CPU that is busy.
POLL_SECONDS = 10


class LimitedMember:
    def __init__(self, guest, port, flags):
        self.guest, self.client_url = guest, guest.urls[port]
        self.group, self.log = f"/sys/fs/cgroup/m{port}", f"/root/m{port}.log"
        peer_url = f"http://127.0.0.1:{port + 1}"
        self.flags = (f"--name=m{port}", f"--data-dir=/root/m{port}", f"--listen-client-urls=http://0.0.0.0:{port}",
                      f"--advertise-client-urls=http://guest:{port}", f"--listen-peer-urls={peer_url}",
                      f"--initial-advertise-peer-urls={peer_url}", "--election-timeout=20000", *flags)
        guest.run(f"mkdir {self.group}; echo {LIMIT_BYTES} > {self.group}/memory.max")

    def launch(self):
        self.guest.run(f"""
            : > {self.log}
            (echo 0 > {self.group}/cgroup.procs; exec etcd {' '.join(self.flags)}) >> {self.log} 2>&1 &""")

    def wait_until_ready(self):
        self.guest.wait_until(f"grep -q '{harness.READY}' {self.log} || ! grep -q . {self.group}/cgroup.procs")

    def kill(self):
        self.guest.run(f"echo 1 > {self.group}/cgroup.kill")
        self.guest.wait_until(f"! grep -q . {self.group}/cgroup.procs")

    def memory_events(self):
        text = self.guest.run(f"cat {self.group}/memory.events")
        return {name: int(count) for name, count in re.findall(r"(\w+) (\d+)", text)}

    def get(self, path):
        return harness.http_request(self.client_url, path, seconds=SECONDS_MAX)

    def ctl_json(self, *arguments):
        return json.loads(harness.ctl(*PATIENT_CTL.split()[1:], *arguments, "-w", "json", endpoint=self.client_url,
                                      seconds=SECONDS_MAX).stdout)

    def revision(self):
        return self.ctl_json("get", "none")["header"]["revision"]


class Memory(GuestTest):
    def found_cluster(self, size, *flags):
        ports = PORTS[:size]
        self.guest = self.boot(static_programs(), ports=ports)
        self.guest.run("mount -t cgroup2 none /sys/fs/cgroup; echo +memory > /sys/fs/cgroup/cgroup.subtree_control")
        founders = "--initial-cluster=" + ",".join(f"m{port}=http://127.0.0.1:{port + 1}" for port in ports)
        self.members = [LimitedMember(self.guest, port, (founders, *flags)) for port in ports]
        self.start()
        put_keys(self.members[0], KEYS)

    def start(self):
        for member in self.members:
            member.launch()
        for member in self.members:
            member.wait_until_ready()
        self.check_none_was_killed()

    def restart(self):
        for member in self.members:
            member.kill()
        self.start()

    def check_none_was_killed(self):
        self.assertEqual([member.group for member in self.members if member.memory_events()["oom_kill"]], [])

    def pause_and_check(self):
        time.sleep(POLL_SECONDS)
        self.check_none_was_killed()

    def flood(self, writers, value_bytes, count):
        """Returns the revision after it."""
        expected = self.members[0].revision() + count
        overwrite(self.members, writers, value_bytes, count, self.pause_and_check, SECONDS_MAX)
        self.assertEqual(self.members[0].revision(), expected, "no put was refused")
        for member in self.members:
            self.assertGreater(member.memory_events()["max"], 0, "the kernel had to enforce the limit")
        return expected

    def test_many_writers_of_large_values(self):
        self.found_cluster(1)
        revision = self.flood(writers=200, value_bytes=1_000_000, count=300)
        self.restart()
        self.assertEqual(self.members[0].revision(), revision)

    def test_many_connections_that_write_at_once(self):
        self.found_cluster(1)
        self.flood(writers=500, value_bytes=200_000, count=1500)

    def test_an_outage_of_the_backup_location_and_a_restart_during_it(self):
        def is_backed_up():
            self.pause_and_check()
            return all(backup_lag(member) == 0 for member in self.members)

        self.found_cluster(3, f"--backup-url=file://{BACKUP}")
        harness.wait_until("a complete backup", is_backed_up, SECONDS_MAX)
        self.guest.run(f"mv {BACKUP} /root/away; ln -s {BACKUP} {BACKUP}")  # Every access fails, even for root.
        self.flood(writers=20, value_bytes=200_000, count=750)
        self.restart()
        self.guest.run(f"rm {BACKUP}; mv /root/away {BACKUP}")
        revision = self.members[0].ctl_json("put", "after", "the outage")["header"]["revision"]
        harness.wait_until("the backlog is written", is_backed_up, SECONDS_MAX)
        self.guest.run(f"etcdutl snapshot restore --from file://{BACKUP} --revision {revision} --output /root/restored.db")
        restored = json.loads(self.guest.run("etcdutl hashkv /root/restored.db -w json 2> /dev/null"))
        for member in self.members:
            self.assertEqual(member.revision(), revision)
            self.assertEqual(member.ctl_json("endpoint", "hashkv")[0]["HashKV"]["hash"], restored["hash"])
        self.check_none_was_killed()


if __name__ == "__main__":
    harness.main()
