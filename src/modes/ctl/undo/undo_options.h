// The two halves of `etcdctl undo`: the list of revisions, and the choice of the changes to revert.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/undo/change_set.h"
#include "modes/ctl/past/past_session.h"

namespace ctl {

struct UndoOptions {
  std::string prefix, by, since, until;
  bool dry_run = false, apply = false, deleted = false, leased = false, values = false;
  uint64_t txn_ops_max = 128;
  int64_t limit = 20, before = 0;
  BackupFlags backup;
};

Exit list_revisions(PastSession& session, std::vector<client::KeySpan> keys, const UndoOptions& options, Terminal& terminal);

// Reads the revisions in the arguments, --deleted, --by, --since and --until.
Exit read_changes(const Invocation& invocation, const UndoOptions& options, client::ChangeSet& changes);
// For a set that names no revisions: sets the range to search for its period and author. Notes compacted ones on `err`.
base::Status find_revisions(PastSession& session, const BackupFlags& flags, client::ChangeSet& changes, std::ostream& err);
// Besides the chosen revisions, an undo needs all later ones, to see which keys were written since.
base::Result<client::History*> history_from(PastSession& session, const client::KeySpan& readable, const BackupFlags& flags,
                                            const client::ChangeSet& changes);

}  // namespace ctl
