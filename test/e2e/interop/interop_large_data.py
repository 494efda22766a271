#!/usr/bin/env python3
"""The memory of our own commands against Go etcd, which sends larger watch responses."""

import os
from pathlib import Path

import harness


class Cases(harness.cases_of("ctl/large_data_test.py").AnyServer):
    program = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin")) / "etcd"


if __name__ == "__main__":
    harness.main()
