"""A virtual machine with Debian's kernel, under qemu's software emulation. It has no route to the outside.

  GUEST_SYSTEM  the folder that test/guest/build_system has filled (default: build/guest)
  GUEST_BUILD   the folder with the package, the static programs and the image (default: build)
"""

import base64
import os
import shutil
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness

SYSTEM = Path(os.environ.get("GUEST_SYSTEM", harness.TOP / "build/guest")).absolute()
BUILD = Path(os.environ.get("GUEST_BUILD", harness.TOP / "build")).absolute()
SECONDS_MAX = 900  # of any wait; emulation on a busy machine is very slow
# Timeouts that emulation does not exceed.
PATIENT_CTL = f"etcdctl --dial-timeout={SECONDS_MAX}s --command-timeout={SECONDS_MAX}s"


def built(pattern):
    (file,) = BUILD.glob(pattern)
    return file


def static_programs():
    """The programs as the tarball has them."""
    return [built(f"etcd-v*-linux-amd64/{name}") for name in ("etcd", "etcdctl", "etcdutl")]


def make_disk(image, file_system, *options, size_bytes=2 << 30):
    with open(image, "wb") as file:
        file.truncate(size_bytes)
    mkfs = shutil.which(f"mkfs.{file_system}", path=f"{os.environ['PATH']}:/usr/sbin:/sbin")
    subprocess.run([mkfs, "-q", *options, image], check=True)


class Guest:
    """`files` appear in /opt, which is in PATH. `disks` names a file system for each of /dev/vdc, /dev/vdd and so on; only
    these keep their contents from one boot to the next. `urls` maps each of the guest's `ports` to a URL on our loopback.
    With `reaches_host`, the guest can connect wherever the caller can, so the caller must be in a network of its own."""

    def __init__(self, files, systemd=False, disks=(), ports=(), reaches_host=False, cpus=1, megabytes=1500):
        self.folder = Path(tempfile.mkdtemp(prefix="etcd-guest-"))
        self.systemd, self.reaches_host, self.cpus, self.megabytes = systemd, reaches_host, cpus, megabytes
        self.process = self.commands = None
        self.forwarded = {port: harness.free_port() for port in ports}
        self.urls = {port: f"http://127.0.0.1:{local}" for port, local in self.forwarded.items()}
        (self.folder / "opt").mkdir(mode=0o755)
        for file in files:
            shutil.copy(file, self.folder / "opt")
        make_disk(self.folder / "opt.img", "ext4", "-d", self.folder / "opt")
        self.disks = [self.folder / f"disk{number}.img" for number in range(len(disks))]
        for image, file_system in zip(self.disks, disks):
            make_disk(image, file_system)

    def boot(self):
        # The guest's flushes need not reach this machine's disk: what qemu has written survives its death.
        drives = [f"{SYSTEM}/root.img,snapshot=on", f"{self.folder}/opt.img,readonly=on", *self.disks]
        forwards = "".join(f",hostfwd=tcp:127.0.0.1:{local}-:{port}" for port, local in self.forwarded.items())
        network = f"user,id=net,restrict={'off' if self.reaches_host else 'on'},ipv6=off{forwards}"
        flags = "console=ttyS0 quiet panic=-1 mitigations=off apparmor=0 init_on_alloc=0 cryptomgr.notests no_timer_check"
        ours, theirs = socket.socketpair()
        with ours, theirs:
            self.process = subprocess.Popen(
                ["qemu-system-x86_64", "-accel", "tcg", "-cpu", "Nehalem", "-smp", str(self.cpus), "-m", str(self.megabytes),
                 "-nodefaults", "-no-reboot", "-display", "none", "-kernel", SYSTEM / "vmlinuz", "-initrd", SYSTEM / "initrd",
                 "-append", flags + (" guest_systemd=1" if self.systemd else ""),
                 "-serial", f"file:{self.folder}/console", "-chardev", f"socket,id=commands,fd={theirs.fileno()}",
                 "-serial", "chardev:commands", "-netdev", network,
                 "-device", "virtio-net-pci,netdev=net,romfile=",
                 *(word for drive in drives for word in ("-drive", f"file={drive},format=raw,if=virtio,cache=unsafe"))],
                stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])
            ours.settimeout(SECONDS_MAX)
            self.commands = ours.makefile("rwb")
        self.read_line()

    def read_line(self):
        try:
            line = self.commands.readline()
        except OSError:
            line = b""
        if not line:
            raise AssertionError(f"the guest does not answer; its console:\n{(self.folder / 'console').read_text()[-4000:]}")
        return line.rstrip(b"\n")

    def attempt(self, script):
        """Runs a script with `bash -e` as root. Returns its exit code and its output."""
        self.commands.write(base64.b64encode(script.encode()) + b"\n")
        self.commands.flush()
        code, _, output = self.read_line().partition(b" ")
        return int(code), base64.b64decode(output).decode(errors="replace")

    def run(self, script):
        """The output of a script that must succeed."""
        code, output = self.attempt(script)
        if code != 0:
            raise AssertionError(f"exit code {code} of: {script}\n{output}")
        return output

    def wait_until(self, condition):
        """Waits for a shell command to succeed."""
        self.run(f"until {condition}; do ((SECONDS < {SECONDS_MAX - 60})); sleep 1; done")

    def start_member(self, log, *flags):
        """Runs the static program in the background, and waits until it is ready. Returns its process id."""
        return int(self.run(f"""
            : > {log}; etcd {' '.join(flags)} >> {log} 2>&1 &
            until grep -q '{harness.READY}' {log}; do kill -0 $! || {{ tail -n 5 {log}; exit 1; }}; sleep 1; done
            echo $!"""))

    def cut_power(self):
        """Loses everything that the guest's kernel has not written to its disks."""
        if self.process:
            self.process.kill()
            self.process.wait()
            self.commands.close()

    def remove(self):
        self.cut_power()
        shutil.rmtree(self.folder)


class GuestTest(unittest.TestCase):
    def boot(self, files, **options):
        guest = Guest(files, **options)
        self.addCleanup(guest.remove)
        guest.boot()
        return guest
