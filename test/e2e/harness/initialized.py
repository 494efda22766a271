"""A cluster from `etcdutl init`, with authentication enabled. Each member runs on a copy of its folder."""

import shutil
import subprocess
import tempfile
from pathlib import Path

import harness
from harness.etcdutl import utl


class InitializedMember(harness.Member):
    def __init__(self, name, host):
        super().__init__(name=name)
        ports = [harness.free_port() for _ in range(3)]
        self.argument = f"{name}={host}:{ports[0]}:{ports[1]}:{ports[2]}"
        self.client_url, self.peer_url = (f"https://{host.lower()}:{port}" for port in ports[:2])
        self.metrics_url = f"http://{host if host.startswith('127.') else '127.0.0.1'}:{ports[2]}"
        self.data_dir = self.root / f"{name}.etcd"

    def command(self):
        """It starts in another directory than its folder."""
        return ["env", "--chdir=/", str(Path(self.program).absolute()), f"--config-file={self.root}/etcd.yml", *self.flags]


class InitializedCluster:
    def __init__(self, *hosts):
        self.folder = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.members = [InitializedMember(f"m{number}", host) for number, host in enumerate(hosts, 1)]

    def __enter__(self):
        try:
            self.init(*(member.argument for member in self.members))
            for member in self.members:
                self.launch(member)
            for member in self.members:
                assert member.log.wait_for(harness.READY, harness.START_SECONDS_MAX), member.log.text()
            self.ctl("user", "add", "root", "--no-password")
            self.ctl("auth", "enable")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for member in self.members:
            member.remove()
        shutil.rmtree(self.folder)

    def init(self, *arguments):
        done = utl("init", *arguments, "--dir", self.folder)
        assert done.returncode == 0, done.stderr

    def copy(self, *members):
        """Replaces each file at once, so that a member never reads half of one."""
        for member in members or self.members:
            for file in (self.folder / "members" / member.name).iterdir():
                Path(shutil.copy(file, member.root / "copying")).replace(member.root / file.name)

    def launch(self, member):
        self.copy(member)
        return member.launch()

    def add(self, host, name):
        member = InitializedMember(name, host)
        self.members.append(member)
        self.init("member", member.argument)
        return self.launch(member)

    def ctl(self, *arguments, client="root", check=True, program=harness.CTL):
        settings = self.folder / "clients" / client / "etcdctl.env"
        done = subprocess.run(["bash", "-c", '. "$1" && exec "${@:2}"', "bash", settings, program, *arguments], text=True,
                              capture_output=True, timeout=harness.COMMAND_SECONDS_MAX, env=harness.clean_environment())
        assert done.returncode == 0 or not check, f"etcdctl {' '.join(arguments)}: {done.stdout}{done.stderr}"
        return done
