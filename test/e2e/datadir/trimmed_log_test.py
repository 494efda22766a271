#!/usr/bin/env python3
"""The recovery tests again, with logs that no longer begin at the founding. FULL_SIZE=1 runs all of them."""

import harness
from harness.trimmed_log import TrimmedCluster


def trimmed(path, name, *sample, without=()):
    """A class of the file `path`, on trimmed clusters. `sample` and `without` name cases, without "test_"."""
    module = harness.cases_of(path)
    module.Cluster = TrimmedCluster
    base = getattr(module, name)
    cases = {case.removeprefix("test_") for case in dir(base) if case.startswith("test_")}
    assert cases >= {*sample, *without}, f"{path} lacks a case"
    left_out = harness.sized(cases - set(sample), without)
    return type(f"{module.__name__}.{name}", (base,), {f"test_{case}": None for case in left_out})


AutoStart = trimmed("datadir/auto_start_test.py", "AutoStart", "copy_of_a_running_member_joins_under_its_own_id")
OldVolumes = trimmed("datadir/old_volumes_test.py", "Auto", "a_restore_that_has_waited_lets_the_quorum_restart_and_then_joins")
PlainOldVolumes = trimmed("datadir/old_volumes_test.py", "PlainFlags",  # That member would join by a snapshot.
                          without=["a_restored_member_does_not_apply_the_old_log_of_members_without_a_lineage"])
Lineages = trimmed("datadir/lineage_test.py", "Auto")
PlainLineages = trimmed("datadir/lineage_test.py", "PlainFlags", "a_member_that_is_restored_later_joins",
                        # A connected member would get a snapshot without a comparison, as self-repair.md says.
                        without=["a_majority_on_earlier_copies_passes_the_third_member_while_it_runs"])
Lifecycle = trimmed("lifecycle/lifecycle_test.py", "Lifecycle", "after_a_forced_start_a_survivor_joins_and_repairs_work")
Repair = trimmed("lifecycle/repair_test.py", "Repair", "damage_found_while_applying_an_entry")

if __name__ == "__main__":
    harness.main(at_a_time=6, only_ours="Automatic start")
