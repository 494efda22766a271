// Reverts a set of changes, or returns keys to their state at a revision. Both use only ordinary transactions, hold a
// bounded part of the keys in memory, and can be run again after any error. Owner: the loop of the caller.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <vector>

#include "base/status.h"
#include "client/undo/change_set.h"
#include "client/undo/cluster_api.h"
#include "client/undo/guarded_writer.h"
#include "client/undo/history.h"

namespace client {

struct UndoRequest {
  ChangeSet changes;                   // none of its revisions is in the future
  std::vector<KeySpan> keys;           // disjoint; the user may read them
  bool spares_deleted_leased = false;  // such keys may be locks that were released on purpose
  bool drops_ended_leases = false;     // a key whose lease has ended is written without one, instead of being skipped
  bool announces = false;              // on_planned() is wanted, which costs a read of each key; a dry run implies it
  size_t window_bytes = 32 << 20;      // of the keys that are held at a time
  WriteOptions write;
};

// Takes each key back through its newest changes for as long as they are in the set. Reports a key as skipped if its newest
// change is not in the set, or an earlier one of the set is left. `history` must reach from before the set to the present.
asio::awaitable<base::Status> undo(ClusterApi& cluster, History& history, UndoRequest request, RevertObserver& observer);

struct RestoreRequest {
  int64_t revision = 0;
  KeySpan keys;
  bool includes_leased = false;  // and writes them without a lease; otherwise keys that had or have one are skipped
  WriteOptions write;
  int64_t present_revision = 0;  // keys that are written after it are skipped; 0: after they are read
};

// Gives all keys of the span their values at the revision, and deletes those that were created since. Skips a key that is
// written while this runs. Calls on_planned() before each write.
asio::awaitable<base::Status> restore(ClusterApi& cluster, History& history, RestoreRequest request, RevertObserver& observer);

}  // namespace client
