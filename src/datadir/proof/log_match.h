// Whether a store or database is of the same history as a log, judged by content. Changes nothing. Blocking.
#pragma once

#include <span>
#include <string>

#include "base/status.h"
#include "datadir/proof/last_request.h"
#include "io/disk.h"
#include "storage/engine.h"
#include "storage/wal/wal.h"

namespace datadir {

enum class RequestInLog {
  kFound,
  kOther,  // the log has another last request there
  // The files no longer reach it, or are damaged there. Or it has no request id, like the founders' entries, which all clusters
  // with the same flags and their restores have in common.
  kNoProof,
};

RequestInLog compare_with_entry(const LastRequest& request, const storage::WalEntry& entry);
// Looks `request` up in the files of `wal_dir`. Errors: those of reading that do not show damage.
base::Result<RequestInLog> find_request_in_files(io::Disk& disk, const std::string& wal_dir, const LastRequest& request);
// Compares `request` with the log's last request up to the entry `applied`. If that precedes the log's snapshot, it is looked
// up in the files of `wal_dir`. Errors: those of reading that do not show damage. REQUIRES: `applied` is in `log`, or is its
// snapshot.
base::Result<RequestInLog> find_request(io::Disk& disk, const std::string& wal_dir, const storage::WalContents& log,
                                        const LastRequest& request, base::Index applied);

// Whether applying `entries` to `older` can have given the revisions of `newer`: the two agree in all that they share, `newer`
// lacks none, each further put is in the entries, and no put is missing that cannot have failed. Each may lack revisions that
// it has compacted. Reads both completely.
base::Result<bool> can_follow(const storage::Engine& older, std::span<const storage::WalEntry> entries,
                              const storage::Engine& newer);

// Whether there are keys, leases, users or roles.
base::Result<bool> has_client_data(const storage::Engine& engine);

}  // namespace datadir
