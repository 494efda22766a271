#!/usr/bin/env python3
"""The Debian package under systemd, on a kernel that enforces all of the unit's restrictions."""

import harness
from guest import PATIENT_CTL, GuestTest, built

ADDRESS = "10.0.2.16"  # not the guest's, until the test adds it
STARTS_BY_DEFAULT = 5  # after which systemd gives up


class Service(GuestTest):
    def test_a_folder_from_init_with_an_address_that_appears_late(self):
        package = built("etcd_*.deb")
        guest = self.boot([package], systemd=True)
        self.addCleanup(lambda: print(guest.run("journalctl --no-pager -u etcd -p warning -n 10")))
        # The libraries are there, but dpkg has no record of them.
        guest.run(f"dpkg --install --force-depends /opt/{package.name}")
        self.assertEqual(guest.run("systemctl is-enabled etcd; systemctl is-active etcd"), "enabled\nactive\n")
        self.assertEqual(guest.run(f"{PATIENT_CTL} put key default"), "OK\n")

        # Under emulation each start is so slow that the default limit might never be reached.
        self.assertEqual(guest.run("systemctl show --value -p StartLimitIntervalUSec etcd"), "0\n")
        guest.run(f"""
            etcdutl init m1={ADDRESS} --dir /root/cluster
            cp -r /root/cluster/members/m1 /etc/etcd/member
            echo 'memory-mlock: true' >> /etc/etcd/member/etcd.yml
            systemctl restart --no-block etcd""")
        guest.wait_until(f"(($(systemctl show --value -p NRestarts etcd) > {STARTS_BY_DEFAULT}))")
        guest.run(f"ip address add {ADDRESS}/24 dev eth0")
        guest.wait_until("systemctl --quiet is-active etcd")
        ctl = f". /root/cluster/clients/root/etcdctl.env; {PATIENT_CTL}"
        guest.run(f"{ctl} put key value")

        process = guest.run("cat /proc/$(systemctl show --value -p MainPID etcd)/status")
        for line in (rf"Uid:\t{guest.run('id -u etcd').strip()}\t", r"Seccomp:\t2", r"CapBnd:\t0+\n", r"VmLck:\s+[1-9]"):
            self.assertRegex(process, line)
        killed = guest.run("systemctl show --value -p MainPID etcd").strip()
        guest.run(f"kill -KILL {killed}")
        guest.wait_until(f"[ $(systemctl show --value -p MainPID etcd) != {killed} ] && systemctl --quiet is-active etcd")
        self.assertEqual(guest.run(f"{ctl} get key"), "key\nvalue\n")
        self.assertEqual(guest.run("systemctl stop etcd; systemctl show --value -p Result etcd"), "success\n")


if __name__ == "__main__":
    harness.main()
