#!/usr/bin/env python3
"""Tests the package on Debian 12 booted with systemd: replaces Debian's etcd, with its settings and data, by ours and back.

usage: interop_service.py     needs root, debootstrap, systemd-nspawn and a build

The machine is a directory below build/fresh with a private network, isolated from the host.
Last line: N passed, N failed."""

import os
import re
import resource
import shutil
import subprocess
import sys
from pathlib import Path

import harness
from harness import bare_debian

OUT = harness.BIN.parent
SETTINGS = """DAEMON_ARGS="--max-txn-ops=100"
ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:23790
ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:23790
"""
CTL = "etcdctl --endpoints=127.0.0.1:23790"


def install(root, *packages):
    """Installs packages with apt before the machine is booted, without starting their services."""
    policy = root / "usr/sbin/policy-rc.d"
    policy.write_text("#!/bin/sh\nexit 101\n")
    policy.chmod(0o755)
    for arguments in ("update", "install -y --no-install-recommends " + " ".join(packages)):
        process = bare_debian.inside(root, f"DEBIAN_FRONTEND=noninteractive apt-get {arguments}")
        output = process.communicate()[0].decode()
        if process.returncode != 0:
            raise AssertionError(output)
    policy.unlink()


class Container:
    """A directory booted with systemd as a container."""

    def __init__(self, root):
        command = ["systemd-nspawn", "--boot", f"--directory={root}", "--private-network", "--register=no", "--keep-unit",
                   "--console=pipe", "--capability=CAP_IPC_LOCK"]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.log = harness.Output(self.process.stdout)
        harness.wait_until("systemd has started",
                           lambda: self.run("systemctl is-system-running --wait")[1].strip() in ("running", "degraded"), 120)

    def run(self, command):
        """The exit code and the output."""
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
        if not children:
            return -1, self.log.text()
        done = subprocess.run(["nsenter", "--all", "--root", f"--target={children[0]}", "sh", "-c", command],
                              env=bare_debian.ENVIRONMENT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=300)
        return done.returncode, done.stdout

    def power_off(self):
        self.process.terminate()
        self.process.wait()


COMPLETION_CHECK = "bash -c 'source /usr/share/bash-completion/completions/etcdctl && complete -p etcdctl'"
# Rows of (administrator's action, command, expected output as a pattern).
STEPS = [
    ("Debian's member serves", f"systemctl is-active etcd && {CTL} put kept yes", r"active\nOK\n"),
    ("ours takes its place", "dpkg -i --auto-deconfigure /root/etcd.deb && systemctl is-active etcd && etcd --version",
     r"(.*\n)*active\netcd Version: 3\.7\.(.*\n)*"),
    ("it has the data", f"{CTL} get kept --print-value-only", r"yes\n"),
    ("it has the settings", "tr '\\0' ' ' < /proc/$(pidof etcd)/cmdline", r".* --max-txn-ops=100 "),
    ("it has the name of the host", f"{CTL} member list", r"\w+, started, fresh, .*\n"),
    ("it is enabled", "systemctl is-enabled etcd", r"enabled\n"),
    ("a purge of the old packages harms nothing",
     f"dpkg --purge etcd-server etcd-client; systemctl restart etcd && {CTL} get kept --print-value-only", r"(.*\n)*yes\n"),
    ("top works", f"{CTL} top", r"  READS/S(.*\n)*"),
    ("shells complete its commands", COMPLETION_CHECK, r"complete .*etcdctl\n"),
    ("data and logs where an administrator wants them",
     "install -d -o etcd /srv/etcd && "
     "printf 'ETCD_DATA_DIR=/srv/etcd/d\\nETCD_LOG_OUTPUTS=/var/log/etcd/etcd.log\\n' >> /etc/default/etcd && "
     "systemctl restart etcd && ls /srv/etcd/d /var/log/etcd/etcd.log", r"/var/log/etcd/etcd.log\n\n/srv/etcd/d:\nmember\n"),
    ("memory that is not swapped",
     "echo ETCD_MEMORY_MLOCK=true >> /etc/default/etcd && systemctl restart etcd && grep VmLck /proc/$(pidof etcd)/status || "
     "{ tail -3 /var/log/etcd/etcd.log; false; }", r"VmLck:\s+\d{5,} kB\n"),
    ("removed, it has stopped", f"{CTL} put kept still && {CTL} snapshot save /var/lib/etcd/saved.db && "
     "dpkg -r etcd-cpp && ! pidof etcd", r"(.*\n)*"),
    ("Debian's package is back with its settings",
     "sed -i /srv/d /etc/default/etcd && sed -i /log/d /etc/default/etcd && sed -i /MLOCK/d /etc/default/etcd && "
     "dpkg -i /var/cache/apt/archives/etcd-*.deb >/dev/null 2>&1; systemctl stop etcd; dpkg --purge etcd-cpp; "
     "grep -c max-txn-ops /etc/default/etcd", r"(.*\n)*1\n"),
    ("and with the data",
     "cd /var/lib/etcd && rm -rf default && ETCDCTL_API=3 etcdctl snapshot restore saved.db --data-dir=default --name=fresh "
     "--initial-cluster=fresh=http://localhost:2380 --initial-advertise-peer-urls=http://localhost:2380 >/dev/null 2>&1 && "
     f"chown -R etcd: default && systemctl start etcd && etcd --version && {CTL} get kept --print-value-only",
     r"etcd Version: 3\.4(.*\n)*still\n"),
]
# Where even root may not raise that limit, a capability replaces the unit's LimitMEMLOCK.
MAY_LOCK = "[Service]\nCapabilityBoundingSet=CAP_IPC_LOCK\nAmbientCapabilities=CAP_IPC_LOCK\n"


def main():
    package, = OUT.glob("etcd_*.deb")
    needs = subprocess.run(["dpkg-deb", "--field", package, "Depends"], capture_output=True, text=True, check=True).stdout
    root = bare_debian.machine("service")
    names = [name.split()[0] for name in needs.split(",")]
    install(root, "systemd-sysv", "dbus", "etcd-server", "etcd-client", *names)
    shutil.copy(package, root / "root/etcd.deb")
    (root / "etc/default/etcd").write_text(SETTINGS)
    (root / "etc/hostname").write_text("fresh\n")
    if resource.getrlimit(resource.RLIMIT_MEMLOCK)[1] != resource.RLIM_INFINITY:
        print("this machine may not raise the limit of locked memory: the service gets a capability instead")
        (root / "etc/systemd/system/etcd.service.d").mkdir()
        (root / "etc/systemd/system/etcd.service.d/lock.conf").write_text(MAY_LOCK)
    passed = failed = 0
    machine = Container(root)
    try:
        for name, command, expected in STEPS:
            code, output = machine.run(command)
            good = code == 0 and re.fullmatch(expected, output) is not None
            print(f"{name}: {'yes' if good else f'NO, exit {code}: {output}'}", flush=True)
            passed, failed = passed + good, failed + (not good)
        if failed:
            print(machine.run("journalctl -u etcd --no-pager | tail -40")[1])
    finally:
        machine.power_off()
    if not os.environ.get("KEEP"):
        bare_debian.remove(root)
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
