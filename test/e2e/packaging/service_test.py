#!/usr/bin/env python3
"""The systemd unit with a folder of `etcdutl init`, without booting systemd. interop_service.py boots it."""

import json
import os
import shlex
import shutil
import socket
import subprocess
import tempfile
import unittest
from pathlib import Path

import harness
from harness.etcdutl import UTL
from harness.initialized import InitializedCluster, InitializedMember

UNIT = (harness.TOP / "packaging/service/etcd.service").read_text()
BIN = "/var/lib/bin"  # the build folder may be closed to other users
USER_ID = 4711
needs_mounts = unittest.skipUnless(
    os.geteuid() == 0 and subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode == 0,
    "needs root and a mount namespace")


def settings(name):
    return [line.partition("=")[2] for line in UNIT.replace("@BINDIR@", BIN).splitlines() if line.startswith(name + "=")]


class Service(harness.Member):
    """Does what the unit says, in a mount namespace with its own /etc and /var/lib."""

    def __init__(self):
        super().__init__()
        (user,), (state,), (mode,) = settings("User"), settings("StateDirectory"), settings("StateDirectoryMode")
        for folder in ("etc/default", "etc/etcd", "var/lib/bin", f"var/lib/{state}"):
            (self.root / folder).mkdir(parents=True)
        for folder in ("etc", "etc/etcd", "var/lib", "var/lib/bin"):
            (self.root / folder).chmod(0o755)
        (self.root / "var/lib" / state).chmod(int(mode, 8))
        os.chown(self.root / "var/lib" / state, USER_ID, USER_ID)
        (self.root / "etc/passwd").write_text(f"{user}:x:{USER_ID}:{USER_ID}::/var/lib/{state}:/bin/false\n")
        (self.root / "etc/group").write_text(f"{settings('Group')[0]}:x:{USER_ID}:\n")
        shutil.copy("/etc/ld.so.cache", self.root / "etc")
        shutil.copy(harness.TOP / "packaging/service/etcd.default", self.root / "etc/default/etcd")
        shutil.copy(harness.SERVER, self.root / "var/lib/bin/etcd")

    def inside(self, script):
        mounts = f"mount --bind {self.root}/var/lib /var/lib && mount --bind {self.root}/etc /etc"
        return ["unshare", "--mount", "sh", "-ec", f"{mounts}\n{script}"]

    def command(self):
        script = [f"export {assignment.replace('%H', 'host')}" for assignment in settings("Environment")]
        script += [f"set -a; . {file.removeprefix('-')}; set +a" for file in settings("EnvironmentFile")]
        script += [f"cd {settings('WorkingDirectory')[0]}", f"umask {settings('UMask')[0]}"]
        script += [command.removeprefix("-+") for command in settings("ExecStartPre")]  # "+": as root
        user = f"--reuid={settings('User')[0]} --regid={settings('Group')[0]} --clear-groups --no-new-privs"
        return self.inside("\n".join([*script, f"exec setpriv {user} {settings('ExecStart')[0]}"]))


class Unit(unittest.TestCase):
    @unittest.skipUnless(shutil.which("systemd-analyze"), "systemd is not installed")
    def test_systemd_has_no_complaint(self):
        with tempfile.TemporaryDirectory() as folder:
            unit = Path(folder, "etcd.service")
            unit.write_text(UNIT.replace("@BINDIR@", str(harness.BIN.absolute())))
            done = subprocess.run(["systemd-analyze", "verify", "--man=no", unit], capture_output=True, text=True)
        self.assertEqual((done.returncode, [line for line in done.stderr.splitlines() if "etcd" in line]), (0, []), done.stderr)

    @needs_mounts
    def test_the_package_closes_the_settings_to_other_users(self):
        service = Service()
        self.addCleanup(service.remove)
        file = service.root / "etc/default/etcd"
        for folder in "run", "var/log", "usr/share/etcd", "tools":
            (service.root / folder).mkdir(parents=True)
        shutil.copy(file, service.root / "usr/share/etcd/etcd.default")
        shutil.copy(harness.TOP / "packaging/debian/postinst", service.root)
        (service.root / "tools/deb-systemd-helper").symlink_to(shutil.which("true"))
        script = "".join(f"mount --bind {folder} /{folder}\n" for folder in ("run", "var/log", "usr/share"))
        script += "PATH=$PWD/tools:$PATH sh postinst configure"
        for before, expected in (0o644, (0o640, USER_ID)), (0o600, (0o600, 0)), (None, (0o640, USER_ID)):
            os.chown(file, 0, 0)
            file.chmod(before) if before else file.unlink()
            subprocess.run(service.inside(script), cwd=service.root, check=True)
            self.assertEqual((file.stat().st_mode & 0o777, file.stat().st_gid), expected)

    @needs_mounts
    def test_it_runs_the_folder_that_root_has_copied_and_is_restored_without_flags(self):
        cluster, planned, service = InitializedCluster(), InitializedMember("m1", "127.0.0.1"), Service()
        cluster.members = [planned, service]
        self.addCleanup(cluster.__exit__)
        cluster.init(planned.argument)
        shutil.copytree(cluster.folder / "members/m1", service.root / "etc/etcd/member")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind(f"\0{service.root.name}")
            manager.settimeout(harness.START_SECONDS_MAX)
            service.environment = {"NOTIFY_SOCKET": f"@{service.root.name}"}
            service.start()
            while b"READY=1" not in (message := manager.recv(4096)):
                self.assertIn(b"EXTEND_TIMEOUT_USEC", message)
        service.environment = {}
        cluster.ctl("put", "key", "value")
        saved = cluster.folder / "saved.db"
        cluster.ctl("snapshot", "save", saved)
        cluster.ctl("put", "key", "later")
        service.stop()
        done = subprocess.run(service.inside(shlex.join([str(Path(UTL).absolute()), "restore", str(saved)])),
                              capture_output=True, text=True, env=harness.clean_environment())
        self.assertIn("restored member m1 in /var/lib/etcd/m1.etcd", done.stdout, done.stderr)
        service.start()
        self.assertEqual(cluster.ctl("get", "key", "--print-value-only").stdout, "value\n")
        self.assertEqual(json.loads(cluster.ctl("member", "list", "-w", "json").stdout)["members"][0]["name"], "m1")
        self.assertEqual({path.stat().st_uid for path in (service.root / "var/lib/etcd").rglob("*")}, {USER_ID})


if __name__ == "__main__":
    harness.main(only_ours="Manual and packages")
