#!/usr/bin/env python3
"""The README's two commands, each alone, on a bare Debian: a debootstrap folder with make, git and the certificates.

usage: interop_fresh_machine.py [run|test]...     needs root, debootstrap and the default ports; nothing named: both

The folder has a clone of HEAD, so what is not committed does not count. RELEASE=trixie tries another Debian than bookworm,
MIRROR=url names another mirror, KEEP=1 leaves the folders below build/fresh. Last line: N passed, N failed.
"""

import os
import re
import signal
import subprocess
import sys
import time

import harness
from harness.bare_debian import BASE, ENVIRONMENT, RELEASE, inside, machine, remove

SECONDS_MAX = 3900  # what CI has for the test command


def readme_command(name):
    """The command in the README's block after the line <!-- NAME -->."""
    found = re.search(rf"<!-- {name} -->\s*```sh\n(.*?)```", (harness.TOP / "README.md").read_text(), re.DOTALL)
    return found[1].strip()


def client(root, *arguments):
    return subprocess.run(["chroot", root, "/etcd/build/bin/etcdctl", *arguments], env=ENVIRONMENT, capture_output=True,
                          text=True).stdout


def try_run(root):
    """Ends with a member that serves: its log says so, its client puts and gets, then it is told to stop."""
    process = inside(root, readme_command("run"))
    output = harness.Output(process.stdout)
    try:
        served = output.wait_for(harness.READY, SECONDS_MAX)
        works = served and client(root, "put", "fresh", "machine") == "OK\n" \
            and client(root, "get", "fresh", "--print-value-only") == "machine\n" \
            and (root / "etcd/default.etcd/member").is_dir()
        if not works:
            print("\n".join(output.text().splitlines()[-60:]))
        return bool(works)
    finally:
        process.send_signal(signal.SIGKILL)
        process.wait()


def try_test(root):
    process = inside(root, readme_command("test"))
    output = harness.Output(process.stdout)
    code = process.wait(SECONDS_MAX)
    output.thread.join()
    lines = output.text().splitlines()
    print("\n".join(lines[-60:] if code else lines[-1:]))
    return code == 0 and re.fullmatch(r"[1-9]\d* passed, 0 failed, \d+ skipped", lines[-1]) is not None


def main():
    wanted = sys.argv[1:] or ["run", "test"]
    BASE.mkdir(parents=True, exist_ok=True)
    failed = 0
    for name in wanted:
        start = time.monotonic()
        root = machine(name)
        good = {"run": try_run, "test": try_test}[name](root)
        failed += not good
        print(f"the README's command {name} on a bare Debian ({RELEASE}): {'passed' if good else 'FAILED'} after "
              f"{time.monotonic() - start:.0f} s", flush=True)
        if not os.environ.get("KEEP"):
            remove(root)
    print(f"{len(wanted) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
