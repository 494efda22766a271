#!/usr/bin/env python3
"""The Compose recipe of man/bitnami.md, on a volume that Go etcd 3.5 wrote with the settings of Bitnami's image, and back."""

import os
import re
import shutil
from pathlib import Path

import harness
from harness import container_image, wait_until

containers = harness.cases_of("packaging/containers_test.py")
GO_SERVER = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin"), "etcd-3.5.37")
RECIPE = (harness.TOP / "man/bitnami.md").read_text()
PASSWORD = "bitnami-secret"
OVERRIDE = dict(re.findall(r"^      - (\w+)=(.*)$", RECIPE.replace("${ETCD_ROOT_PASSWORD}", PASSWORD), re.MULTILINE))
BITNAMI_USER = 1001
BITNAMI_IMAGE = {"ETCD_DATA_DIR": "/bitnami/etcd/data", "ETCD_ADVERTISE_CLIENT_URLS": "http://127.0.0.1:2379"}


class Compose(containers.ContainerTest):
    def install(self, member, program, variables, user):
        """The member's data_dir stands for the volume. Only root can run the program as `user`."""
        service = {"ETCD_ROOT_PASSWORD": PASSWORD, "ETCD_LISTEN_PEER_URLS": member.peer_url,
                   "ETCD_INITIAL_ADVERTISE_PEER_URLS": member.peer_url, "ETCD_INITIAL_CLUSTER": f"default={member.peer_url}"}
        hosts = {f"{host}:2379": containers.address(member.client_url) for host in ("0.0.0.0", "127.0.0.1", "localhost")}
        paths = {"/bitnami/etcd": member.data_dir, "/var/lib/etcd": member.root / "anonymous"}
        member.configure(container_image.COMMAND, service | variables, hosts | paths)
        member.program = shutil.copy(program, member.root / "etcd")
        if os.geteuid() == 0:
            member.root.chmod(0o755)
            member.data_dir.chmod(0o775)
            member.limits = lambda: os.setuid(user)
        return member

    def install_ours(self, member):
        return self.install(member, harness.SERVER, OVERRIDE, int(re.search(r'user: "(\d+):0"', RECIPE)[1]))

    def test_there_and_back(self):
        member, root = self.container(), f"--user=root:{PASSWORD}"
        self.install(member, GO_SERVER, BITNAMI_IMAGE, BITNAMI_USER).start()
        member.ctl("user", "add", f"root:{PASSWORD}")
        member.ctl("user", "grant-role", "root", "root")
        member.ctl("auth", "enable")
        member.ctl(root, "put", "before", "1")
        member.stop()

        self.install_ours(member).start()
        wait_until("healthy", member.is_healthy)
        self.assertEqual(member.value("before"), "1")
        self.assertIn("user name is empty", member.ctl("get", "before", check=False).stderr)
        member.put("after", "2")
        member.stop()
        self.assertNotIn(PASSWORD, member.log.text())

        self.install(member, GO_SERVER, BITNAMI_IMAGE, BITNAMI_USER).start()
        self.assertEqual(member.ctl(root, "get", "", "--prefix").stdout.split(), ["after", "2", "before", "1"])
        self.assertIn("user name is empty", member.ctl("get", "before", check=False).stderr)

    def test_a_volume_without_the_data_does_not_start(self):
        member = self.install_ours(self.container()).launch()
        self.assertEqual(member.wait(), 1)
        self.assertIn("cannot fetch cluster info", member.log.text())


if __name__ == "__main__":
    harness.main()
