#!/usr/bin/env python3
"""Runs the commands, variables and probes of the image, the compose file and the static pod in packaging/, with loopback
ports and temporary directories in place of their addresses and paths. test/chart checks their syntax with the real tools."""

import json
import os
import re
import shutil
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

import harness
from harness import container_image, wait_until
from harness.certificates import Authority
from harness.etcdutl import utl
from harness.health_reports import doctor

COMPOSE = (harness.TOP / "packaging/compose.yaml").read_text()
STATIC_POD = (harness.TOP / "packaging/kubeadm/etcd.yaml").read_text()
PKI = "/etc/kubernetes/pki/etcd"


class Container(harness.Member):
    """A member that runs a container's command with the image's environment."""

    def configure(self, command, environment, replacements):
        """`replacements` maps the addresses and paths in both to local ones."""
        pattern = re.compile("|".join(map(re.escape, replacements)))

        def localize(text):
            return pattern.sub(lambda found: str(replacements[found[0]]), text)
        assert command[0] == "etcd"
        self.flags = [localize(word) for word in command[1:]]
        self.environment = {name: localize(value) for name, value in (container_image.ENVIRONMENT | environment).items()}
        self.data_dir.mkdir(exist_ok=True)  # a volume's mount point

    def command(self):
        return [str(self.program), *self.flags]

    def execute(self, program, *arguments):
        assert program == "etcdctl"
        environment = harness.clean_environment({"ETCDCTL_ENDPOINTS": self.client_url} | self.environment)
        return subprocess.run([harness.CTL, *arguments], env=environment, capture_output=True, text=True,
                              timeout=harness.COMMAND_SECONDS_MAX)

    def is_healthy(self):
        return self.execute("etcdctl", "endpoint", "health").returncode == 0

    def value(self, key):
        return self.execute("etcdctl", "get", key, "--consistency=s", "--print-value-only").stdout.strip()

    def put(self, key, value):
        wait_until(f"put {key}", lambda: self.execute("etcdctl", "put", key, value).returncode == 0)


def address(url):
    return url.split("//")[1]


class ContainerTest(unittest.TestCase):
    def container(self, **options):
        container = Container(**options)
        self.addCleanup(container.remove)
        return container


class BuildStage(unittest.TestCase):
    def test_the_context_needs_no_execute_bits(self):
        """Podman on Windows sends none. Here the scripts are empty, and make only starts each. builds.py has the real build."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        scripts = [path.relative_to(harness.TOP) for path in (harness.TOP / "packaging").rglob("*")
                   if path.is_file() and path.read_bytes().startswith(b"#!")]
        commands = ["apt-get() { :; }; mv() { :; }", f"make() {{ {' && '.join(map(str, scripts))} && mkdir build; }}"]
        for instruction, rest in re.findall(r"^(COPY|RUN) (.*)", container_image.BUILD_STAGE, re.MULTILINE):
            if instruction == "RUN":
                commands.append(f"({rest})")
            else:
                commands += [f"install -D -m 644 /dev/null {path}" for path in scripts if path.is_relative_to(rest.split()[0])]
        subprocess.run(["bash", "-ec", "\n".join(commands)], cwd=folder, check=True)

    def test_the_flags_suit_a_compiler_without_default_pie(self):
        """As that of the base image. The static program also has an object of C, with CODE_FLAGS."""
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        (folder / "main.cc").write_text('#include <stdio.h>\nint main() { return puts("linked") < 0; }\n')
        rule = (f"probe: ; cd {folder}; $(CXX) $(ALL_CXXFLAGS) -c main.cc; $(CXX) $(ALL_LDFLAGS) main.o; ./a.out; "
                "$(CXX) $(CODE_FLAGS) -xc -c main.cc; $(CXX) $(ALL_LDFLAGS) main.o; ./a.out")
        environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
        done = subprocess.run(["make", "-s", f"--eval={rule}", f"CXX={os.environ.get('CXX', 'g++')} -fno-pie", "DEV=", "SAN=",
                               "COUNTING=1", "probe"], cwd=harness.TOP, env=environment, capture_output=True, text=True)
        self.assertEqual(done.stdout, "linked\n" * 2, done.stderr)


class Image(ContainerTest):
    def test_the_user_is_not_root_and_owns_the_data_directory(self):
        self.assertNotIn(0, (container_image.USER, container_image.GROUP))
        self.assertRegex(container_image.TEXT, f"(?m)^COPY --chown={container_image.USER}:{container_image.GROUP} .* /var/lib$")

    def test_a_build_argument_makes_it_run_as_root(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="etcd-e2e-")))
        (folder / "image/var/lib/etcd").mkdir(parents=True)
        last_stage = (harness.TOP / "packaging/Containerfile").read_text().partition("FROM scratch")[2]
        # Of the files, only the volume is copied.
        (folder / "Containerfile").write_text(re.sub(r"(?m)^COPY (?!.* /var/lib$).*|--from=build /dist/", "", last_stage))
        for arguments, user in ([], container_image.USER), (["USER_ID=0"], 0):
            subprocess.run([harness.TOP / "packaging/image", folder, "etcd:test", "0", folder / "oci", *arguments], check=True)
            with tarfile.open(folder / "oci") as archive:
                (manifest,) = json.load(archive.extractfile("manifest.json"))
                self.assertEqual(json.load(archive.extractfile(manifest["Config"]))["config"]["User"], f"{user}:{user}")
                with tarfile.open(fileobj=archive.extractfile(manifest["Layers"][0])) as layer:
                    self.assertEqual(layer.getmember("var/lib/etcd").uid, user)

    def test_it_has_no_health_check(self):
        """Docker Swarm resolves a name only once its container is healthy, and without a quorum a member serves no client."""
        self.assertNotIn("HEALTHCHECK", container_image.TEXT)
        self.assertIn("healthcheck: {test: [CMD, etcdctl, endpoint, health]", COMPOSE)  # which `up --wait` needs

    def test_its_command_starts_a_member(self):
        member = self.container()
        member.configure(container_image.COMMAND, {"ETCD_LISTEN_PEER_URLS": member.peer_url}, {
            "/var/lib/etcd": member.data_dir, "0.0.0.0:2379": address(member.client_url),
            "localhost:2379": address(member.client_url)})
        member.start()
        wait_until("healthy", member.is_healthy)


class Volumes(ContainerTest):
    def setUp(self):
        self.member = self.container()
        self.volume = self.member.root.resolve()  # also the working directory

    def start(self, *flags):
        member = self.member
        if member.process:
            member.stop()
        member.configure([*container_image.COMMAND, *flags], {"ETCD_LISTEN_PEER_URLS": member.peer_url}, {
            "/var/lib/etcd": self.volume, "0.0.0.0:2379": address(member.client_url),
            "localhost:2379": address(member.client_url)})
        return member.start()

    def check(self, value, unused=None):
        self.assertEqual(self.member.value("key"), value)
        reported = [str(one) for one in doctor(self.member)["findings"] if one["check"] == "other_data"]
        logged = re.findall(r'"other-data-dir":"(.*?)"', self.member.log.text())
        self.assertEqual(logged, [str(unused)] if unused else [])
        self.assertEqual([str(unused) in text for text in reported], [True] if unused else [])

    def test_the_layout_of_go_etcds_image(self):
        self.start("--name=m1", "--data-dir=m1.etcd").put("key", "old")
        self.start("--name=m1")
        self.check("old")

    def test_a_mistaken_start_does_not_hide_the_data(self):
        self.start("--data-dir=default.etcd").put("key", "old")
        (self.volume / "member/snap").mkdir(parents=True)  # as a start that has failed leaves it
        self.start("--name=wrong")
        self.check("", unused=self.volume / "default.etcd")
        self.start()
        self.check("old", unused=self.volume / "wrong.etcd")

    def test_an_explicit_directory_wins_and_the_other_data_is_named(self):
        self.start("--data-dir=default.etcd").put("key", "old")
        self.start("--data-dir=/var/lib/etcd/new")
        self.check("", unused=self.volume / "default.etcd")
        self.start("--data-dir=/var/lib/etcd").put("key", "new")
        self.check("new", unused=self.volume / "default.etcd")
        self.start()
        self.check("new", unused=self.volume / "default.etcd")
        self.start("--data-dir=default.etcd")
        self.check("old", unused=self.volume)

    def test_a_restore_with_the_defaults_is_served_or_refused(self):
        def restore():
            return utl("snapshot", "restore", "saved.db", cwd=self.volume, environment=self.member.environment)
        self.start().put("key", "saved")
        self.member.ctl("snapshot", "save", f"{self.volume}/saved.db")
        self.member.stop()
        self.assertIn("not empty", restore().stderr)
        (self.volume / "member").rename(self.volume / "member.old")
        self.assertEqual(restore().returncode, 0)
        self.start()
        self.check("saved")


class Compose(ContainerTest):
    def test_three_members_found_a_cluster_and_one_loses_its_volume(self):
        services = re.findall(r"^  (\w+):\n    <<: \*member\n    command: \[(.*)\]$", COMPOSE, re.MULTILINE)
        environment = dict(re.findall(r"^    - (ETCD_\w+)=(.*)$", COMPOSE, re.MULTILINE))
        members = [self.container(name=name) for name, _ in services]
        self.assertEqual(len(members), 3)
        network = {f"{member.name}:2379": address(member.client_url) for member in members}
        network |= {f"{member.name}:2380": address(member.peer_url) for member in members}
        for member, (_, command) in zip(members, services):
            member.configure([word.strip('"') for word in command.split(", ")], environment, network | {
                "/var/lib/etcd": member.data_dir, "0.0.0.0:2379": address(member.client_url),
                "0.0.0.0:2380": address(member.peer_url)})
            member.launch()
        for member in members:
            wait_until(f"{member.name} is healthy", member.is_healthy, 60)
        members[0].put("key", "value")

        members[0].kill()
        shutil.rmtree(members[0].data_dir / "member")
        members[0].launch()
        wait_until("the data is back", lambda: members[0].value("key") == "value", 90)


class StaticPod(ContainerTest):
    ORIGINAL_SERVER = harness.SERVER

    def setUp(self):
        self.pki = Path(tempfile.mkdtemp(prefix="etcd-e2e-"))
        self.addCleanup(shutil.rmtree, self.pki, ignore_errors=True)
        authority = Authority(self.pki)
        for name in ("server", "peer", "healthcheck-client"):
            authority.sign(name, name, "IP:127.0.0.1")
        self.members = [self.container(name=f"m{number}", peer_scheme="https") for number in (1, 2, 3)]
        for member in self.members:
            member.probe_address = f"127.0.0.1:{harness.free_port()}"

    def install(self, member, original):
        """Gives the member the manifest. The original one differs in the program and in --initial-cluster-state."""
        command = ["etcd", *re.findall(r"^        - (--.*)$", STATIC_POD, re.MULTILINE)]
        if original:
            command = [word for word in command if not word.startswith("--initial-cluster-state=")]
        environment = dict(re.findall(r'\{name: (ETCDCTL_\w+), value: "(.*)"\}', STATIC_POD))
        replacements = {f"m{number}=https://10.0.0.{number}:2380": f"m{number}={other.peer_url}"
                        for number, other in enumerate(self.members, 1)}
        client = address(member.client_url)
        member.configure(command, environment, replacements | {
            "--name=m1": f"--name={member.name}", "/var/lib/etcd": member.data_dir, PKI: self.pki,
            "127.0.0.1:2379,https://10.0.0.1:2379": client, "10.0.0.1:2379": client, "127.0.0.1:2379": client,
            "10.0.0.1:2380": address(member.peer_url), "127.0.0.1:2381": member.probe_address})
        member.program = self.ORIGINAL_SERVER if original else harness.SERVER
        if original:  # Go etcd's image has none of our variables.
            member.environment = {name: value for name, value in member.environment.items() if name.startswith("ETCDCTL_")}

    def wait_for_probes(self, member):
        paths = re.findall(r"httpGet: \{host: 127.0.0.1, port: 2381, path: (\S+)\}", STATIC_POD)
        self.assertEqual(len(paths), 3)

        def passes():
            try:
                return all(harness.http_request(f"http://{member.probe_address}", path)[0] == 200 for path in paths)
            except OSError:
                return False
        wait_until(f"the probes of {member.name}", passes, 60)

    def started_members(self):
        listed = self.members[0].execute("etcdctl", "member", "list").stdout
        return listed if listed.count(", started,") == 3 else None

    def found_cluster(self):
        for member in self.members:
            self.install(member, original=True)
            member.launch()
        for member in self.members:
            self.wait_for_probes(member)
        return wait_until("three started members", self.started_members)

    def test_a_member_that_kubeadm_reset_removes_stays_out(self):
        first, _, last = self.members
        (line,) = [line for line in self.found_cluster().splitlines() if ", m3," in line]
        last.stop()
        self.install(last, original=False)
        self.wait_for_probes(last.launch())
        wait_until("the removal", lambda: first.execute("etcdctl", "member", "remove", line.split(",")[0]).returncode == 0)
        last.wait(60)
        # The kubelet restarts the container, before and after kubeadm has emptied the data directory.
        last.launch().wait(60)
        shutil.rmtree(last.data_dir / "member")
        last.launch().wait(60)
        self.assertEqual(len(first.execute("etcdctl", "member", "list").stdout.splitlines()), 2)

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_the_data_directory_may_belong_to_another_user(self):
        self.found_cluster()
        member = self.members[0]
        member.put("key", "value")
        member.stop()
        subprocess.run(["chown", "-R", "12345:12345", member.data_dir], check=True)
        member.data_dir.chmod(0o700)
        self.install(member, original=False)
        (added,) = re.findall(r"capabilities: \{drop: \[ALL\](?:, add: \[(.*)\])?\}", STATIC_POD)
        bounding_set = ",".join(["-all", *(f"+{name.lower()}" for name in re.findall(r"\w+", added))])
        member.flags[:0] = [f"--bounding-set={bounding_set}", "--inh-caps=-all", str(member.program)]
        member.program = shutil.which("setpriv")
        self.wait_for_probes(member.launch())
        self.assertEqual(member.value("key"), "value")

    def test_move_a_control_plane_over_and_back(self):
        listed = self.found_cluster()
        keys = []
        for back in (False, True):
            for member in self.members:
                keys.append(f"{member.name}-{back}")
                member.put(keys[-1], "value")
                member.stop()
                if back:
                    migrate = ["migrate", f"--data-dir={member.data_dir}", "--target-version=3.7"]
                    subprocess.run([harness.BIN / "etcdutl", *migrate], check=True, capture_output=True)
                self.install(member, original=back)
                self.wait_for_probes(member.launch())
        for member in self.members:
            wait_until("all keys", lambda: [member.value(key) for key in keys] == ["value"] * len(keys))
        self.assertEqual(wait_until("three started members", self.started_members), listed)


if __name__ == "__main__":
    harness.main(at_a_time=2, only_ours="Manual and packages")
