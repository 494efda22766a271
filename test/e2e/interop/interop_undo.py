#!/usr/bin/env python3
"""Our `etcdctl undo` and `restore` against Go etcd."""

import os
from pathlib import Path

import harness

GO_ETCD = Path(os.environ.get("ETCD_REFERENCE", harness.TOP / "build/reference/bin")) / "etcd"


class Cases(harness.cases_of("ctl/undo_test.py").AnyServer):
    program = GO_ETCD

    def test_a_delete_that_exceeds_one_watch_fragment(self):
        """Go etcd would take minutes to cut its events into fragments."""
        self.start()
        self.store.put_all({f"/app/{number:020}": "" for number in range(70_000)})
        self.store.delete_prefix("/app/")
        self.assertIn("deleted 70000 keys", self.listed("--limit=1")[0])


class Model(harness.cases_of("ctl/undo_model_test.py").FromTheHistory):
    program = GO_ETCD


if __name__ == "__main__":
    harness.main()
