"""The identities of members' histories, and the steps by which tests create other histories."""

import json
import shutil
import subprocess

import harness
from harness import wait_until
from harness.etcdutl import UTL
from harness.store_damage import wait_for_line

TWO_HISTORIES = '"msg":"waiting to start","reason":"different histories'


def lineage_of(member):
    path = member.data_dir / "member/LINEAGE"
    return path.read_text().split()[1] if path.exists() else None


def wait_for_one_lineage(members):
    wait_until("one lineage", lambda: len(found := {lineage_of(member) for member in members}) == 1 and None not in found, 60)


def wipe(*members):
    for member in members:
        member.kill()
    for member in members:
        shutil.rmtree(member.data_dir)


def start_together(*members):
    for member in members:
        member.launch()
    for member in members:
        wait_for_line(member, harness.READY)


def restore(member, snapshot, founders=None, program=UTL, flags=()):
    """As one of `founders`, or alone."""
    initial = ",".join(f"{other.name}={other.peer_url}" for other in founders or [member])
    done = subprocess.run([program, "snapshot", "restore", snapshot, f"--data-dir={member.data_dir}", f"--name={member.name}",
                           f"--initial-cluster={initial}", f"--initial-advertise-peer-urls={member.peer_url}", *flags],
                          capture_output=True, text=True, env=harness.clean_environment())
    assert done.returncode == 0, done.stderr


def findings_at(endpoints):
    report = json.loads(endpoints.ctl("doctor", "-w", "json", check=False).stdout or "{}")
    return {(finding["check"], finding["where"]) for finding in report.get("findings", [])}
