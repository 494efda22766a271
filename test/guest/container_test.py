#!/usr/bin/env python3
"""The image under containerd and runc, with their default seccomp profile, a read-only root and a memory limit."""

import harness
from guest import PATIENT_CTL, GuestTest, built
from harness import container_image

LIMIT_BYTES = 256 << 20


class Container(GuestTest):
    def start(self, guest, image):
        guest.run(f"""
            : > /root/log
            ctr run --detach --log-uri file:///root/log --net-host --seccomp --read-only --memory-limit {LIMIT_BYTES} \
              --mount type=bind,src=/root/volume,dst={container_image.WORKDIR},options=rbind:rw {image} member""")
        guest.wait_until(f"grep -q '{harness.READY}' /root/log || ! ctr task list | grep -q RUNNING")
        self.assertIn(harness.READY, guest.run("cat /root/log"))

    def execute(self, guest, command):
        return guest.run(f"ctr task exec --exec-id $RANDOM member {command}")

    def test_a_member_keeps_its_data_in_the_volume(self):
        archive = built("release/etcd-v*.oci.tar")
        guest = self.boot([archive], systemd=True)
        guest.run(f"""
            systemctl start containerd
            ctr image import /opt/{archive.name}
            install -d -m 700 -o {container_image.USER} -g {container_image.GROUP} /root/volume""")
        (image,) = guest.run("ctr image list --quiet").split()
        self.start(guest, image)
        self.execute(guest, f"{PATIENT_CTL} put key value")

        (process,) = guest.run("cat /sys/fs/cgroup/default/member/cgroup.procs").split()
        status = guest.run(f"cat /proc/{process}/status")
        for line in (rf"Uid:\t{container_image.USER}\t", r"Seccomp:\t2", r"NSpid:\t\d+\t1\n"):
            self.assertRegex(status, line)
        self.assertEqual(int(guest.run("cat /sys/fs/cgroup/default/member/memory.max")), LIMIT_BYTES)

        guest.run("ctr task kill --signal SIGTERM member")
        guest.wait_until("ctr task list | grep -q STOPPED")
        self.assertIn("closed etcd server", guest.run("cat /root/log"))
        guest.run("ctr task delete member; ctr container delete member")
        self.start(guest, image)
        self.assertEqual(self.execute(guest, f"{PATIENT_CTL} get key"), "key\nvalue\n")


if __name__ == "__main__":
    harness.main()
