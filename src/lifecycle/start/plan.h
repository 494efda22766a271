// The one function that decides what a member does next: whether it runs, waits, joins, repairs or refuses. Pure.
//
// Invariants:
// - Divergence is durable before anything acts on it.
// - Damage is not stored, and counts for one repair. If that finds no source, the store is opened again.
// - A repair tries the member's own files once, and then its peers. Only a peer repairs a diverged store.
// - A log is restarted only from sound data, and a store is replaced only beside a sound log. So the member has forgotten
// nothing
//   that it acknowledged.
// - A store without its log never begins as a new member, unless the operator has emptied the directory as Go etcd's runbooks
// do.
// - An I/O error changes nothing until it has lasted for 15 seconds, except that a peer's store may replace an unreadable one.
// - A member whose files were deleted or replaced while it ran writes nothing more, because they are the operator's. The
//   exception is a store that was deleted alone: it is repaired once the deletion has ended.
#pragma once

#include "cluster/config.h"
#include "datadir/survey.h"
#include "lifecycle/start/action.h"
#include "lifecycle/start/attempts.h"

namespace lifecycle {

// `config.force_new_cluster` is that of `attempts`, which also has the peers' answers.
Action plan(const datadir::Survey& survey, const cluster::Config& config, const Attempts& attempts);

}  // namespace lifecycle
