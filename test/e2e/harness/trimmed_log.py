"""A cluster whose logs keep only their last entries, so that a member that was away needs a snapshot."""

from harness import Cluster, wait_until
from harness.lagging_member import compacted_to
from harness.store_damage import saved_snapshot_index, store_of


class TrimmedCluster(Cluster):
    def __init__(self, *flags, **options):
        super().__init__("--snapshot-count=2", "--snapshot-catchup-entries=1", *flags, **options)

    def __enter__(self):
        super().__enter__()
        try:
            self.trim()
            # A late founder has got a snapshot, and is no witness of a divergence until all have compared their data.
            wait_until("confirmed copies", lambda: not any((store_of(member) / "COPY").exists() for member in self.members))
        except BaseException:
            self.__exit__()
            raise
        return self

    def trim(self):
        """Until the leader has dropped the entries so far, and no running member would read them at a restart."""
        last = int(self.leader().status()["raftIndex"])

        def is_trimmed():
            leader = self.leader()
            leader.get("/v3/kv/deleterange", "POST", '{"key":"YWJzZW50"}')  # an entry without a revision
            return min(compacted_to(leader), *map(saved_snapshot_index, self.alive())) > last + 1

        wait_until("trimmed logs", is_trimmed)
