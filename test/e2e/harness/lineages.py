"""The lineages of members, which tell whether one history descends from another."""

from harness import wait_until


def lineage_of(member):
    path = member.data_dir / "member/LINEAGE"
    return path.read_text().split()[1] if path.exists() else None


def wait_for_one_lineage(members):
    wait_until("one lineage", lambda: len(found := {lineage_of(member) for member in members}) == 1 and None not in found, 60)


def save_with_lineage(member, path):
    """Saves a snapshot whose restore supersedes old members. A founder that had to join is ready before it has a lineage."""
    wait_for_one_lineage([member])
    member.ctl("snapshot", "save", str(path))
