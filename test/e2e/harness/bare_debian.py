"""A bare Debian in a debootstrap folder below build/fresh. Needs root.

RELEASE=trixie selects another Debian than bookworm, and MIRROR=url another mirror."""

import os
import shutil
import subprocess

from harness import TOP

BASE = TOP / "build/fresh"
RELEASE = os.environ.get("RELEASE", "bookworm")
MIRROR = os.environ.get("MIRROR", "http://deb.debian.org/debian")
ENVIRONMENT = {"HOME": "/root", "TERM": "dumb", "LC_ALL": "C.UTF-8",
               "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}


def call(*command, **options):
    subprocess.run(command, check=True, **options)


# What a machine's kernel gives, in a mount namespace of the command's own: nothing of this machine's is bound in, and all of it
# is gone when the command ends.
MOUNTS = """
set -e
mount -t proc proc "$0/proc"
mount -t tmpfs -o mode=755 tmpfs "$0/dev"
mkdir "$0/dev/pts" "$0/dev/shm"
mount -t devpts -o newinstance,ptmxmode=666 devpts "$0/dev/pts"
mount -t tmpfs tmpfs "$0/dev/shm"
ln -s pts/ptmx "$0/dev/ptmx"
ln -s /proc/self/fd "$0/dev/fd"
mknod -m 666 "$0/dev/null" c 1 3
mknod -m 666 "$0/dev/zero" c 1 5
mknod -m 666 "$0/dev/full" c 1 7
mknod -m 666 "$0/dev/random" c 1 8
mknod -m 666 "$0/dev/urandom" c 1 9
mknod -m 666 "$0/dev/tty" c 5 0
exec chroot "$0" sh -c "cd /etcd && $1"
"""


def remove(root):
    """Deletes the folder; refuses if anything is mounted in it, and never leaves its file system."""
    for line in open("/proc/mounts"):
        if line.split()[1].startswith(f"{root}/"):
            raise AssertionError(f"still mounted: {line.split()[1]}")
    call("rm", "-rf", "--one-file-system", root)


def machine(name, release=RELEASE):
    """A bare Debian below BASE with a shallow clone of HEAD in /etcd."""
    BASE.mkdir(parents=True, exist_ok=True)
    bare, root = BASE / release, BASE / name
    if not (bare / "etc/debian_version").exists():
        remove(bare)
        with open(BASE / "debootstrap.log", "wb") as log:
            call("debootstrap", "--variant=minbase", "--include=make,git,ca-certificates", release, bare, MIRROR,
                 stdout=log, stderr=log)
        security = MIRROR.removesuffix("/debian") + "/debian-security"
        (bare / "etc/apt/sources.list").write_text(f"deb {MIRROR} {release} main\ndeb {MIRROR} {release}-updates main\n"
                                                   f"deb {security} {release}-security main\n")
    remove(root)
    call("cp", "-a", bare, root)
    for path in ("etc/resolv.conf", "etc/hosts"):
        shutil.copy("/" + path, root / path)
    # A machine whose mirror is a snapshot is configured to accept old indexes.
    with open(root / "etc/apt/apt.conf.d/host", "wb") as settings:
        call("apt-config", "dump", "Acquire::Check-Valid-Until", stdout=settings)
    call("git", "clone", "-q", "--depth=1", f"file://{TOP}", root / "etcd")
    return root


def inside(root, command, output=subprocess.PIPE):
    """Starts it as a user of that machine would; what it starts dies with it."""
    environment = ENVIRONMENT | {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
    words = ["unshare", "--mount", "--propagation", "private", "--pid", "--fork", "--kill-child",
             "sh", "-c", MOUNTS, root, command]
    return subprocess.Popen(words, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT)
