// Reverts what some revisions did, or returns keys to their state at a revision. Both use only ordinary transactions, hold a
// bounded part of the keys in memory, and can be run again after any error. Owner: the loop of the caller.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <vector>

#include "base/status.h"
#include "client/undo/cluster_api.h"
#include "client/undo/guarded_writer.h"
#include "client/undo/history.h"

namespace client {

struct UndoRequest {
  int64_t first = 0, last = 0;      // revisions, both included; 1 < first, and `last` is not in the future
  std::vector<KeySpan> keys;        // disjoint; the user may read them
  bool only_deleted = false;        // only the keys that are absent at `last`
  bool drops_ended_leases = false;  // a key whose lease has ended is written without one, instead of being skipped
  bool announces = false;           // on_planned() is wanted, which costs a read of each key; a dry run implies it
  WriteOptions write;
};

// Gives each key that the revisions touched its state from before `first`, unless it was written after `last`. `history` must
// reach from the revision before `first` to the present.
asio::awaitable<base::Status> undo(ClusterApi& cluster, History& history, UndoRequest request, RevertObserver& observer);

struct RestoreRequest {
  int64_t revision = 0;
  KeySpan keys;
  bool includes_leased = false;  // and writes them without a lease; otherwise keys that had or have one are skipped
  WriteOptions write;
};

// Gives all keys of the span their values at the revision, and deletes those that were created since. Skips a key that is
// written while this runs. Calls on_planned() before each write.
asio::awaitable<base::Status> restore(ClusterApi& cluster, History& history, RestoreRequest request, RevertObserver& observer);

}  // namespace client
