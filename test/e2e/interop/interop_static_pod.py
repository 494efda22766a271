#!/usr/bin/env python3
"""Moves three members of real etcd to the static pod of packaging/kubeadm and back, one at a time."""

import os
from pathlib import Path

import harness


class FromRealEtcd(harness.cases_of("packaging/containers_test.py").StaticPod):
    ORIGINAL_SERVER = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin"), "etcd")


if __name__ == "__main__":
    harness.main()
