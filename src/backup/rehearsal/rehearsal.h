// Rehearses the switch from Go etcd on copies of its files:
//
//   first snapshot --import--> our store --apply the WAL's entries--> our store  <--compare-->  later snapshot
//
// It also stages the member's data directory, for the plan of a start.
// The inputs are only read, and all of them are validated before the import begins. Blocking.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/rehearsal/store_difference.h"
#include "base/clock.h"
#include "base/ids.h"
#include "base/status.h"
#include "cluster/go_releases.h"
#include "cluster/membership.h"
#include "io/disk.h"
#include "mvcc/hash_cache.h"

namespace backup {

struct RehearsalInputs {
  std::string first_snapshot, later_snapshot;
  std::string wal;      // see find_wal_dir()
  std::string scratch;  // an empty folder with room for the store; the caller removes it
};

struct Rehearsal {
  // The cluster, as of the later snapshot. `use` also includes what was in use at the first one.
  std::string cluster_version;
  std::vector<cluster::Member> members;  // as its rows list them
  cluster::ClusterUse use;
  bool corrupt_alarm = false;
  std::optional<uint64_t> v2_keys;  // nullopt: the copied files do not tell
  uint64_t v2_writes = 0;           // among the entries

  // The member's data directory, in the scratch folder (staged_member.h); or what has to be copied for it.
  std::string staged_dir, not_staged;

  // The import of the first snapshot.
  base::Duration takeover_time{};
  uint64_t store_bytes = 0, peak_memory_bytes = 0;

  // The replay of the entries in (first_index, later_index].
  base::Index first_index, later_index;
  int64_t first_revision = 0;
  mvcc::KeyHash replayed_hash, go_hash;
  StoreComparison comparison;
  std::optional<std::string> difference;  // nullopt: the stores are equal
  base::Index differing_entry;            // the first entry that can have caused it; 0: unknown
  std::string differing_request;          // the kind of that entry, such as "Txn"
  // A transaction that can explain the difference, because Go members before 3.7 disagree about it: it reads an unavailable
  // revision, so the member that was asked refuses it, and the others apply it. 0: there is none.
  base::Index ambiguous_entry;
};

// `activity` is a verb such as "replaying"; `total` is 0 if the amount of work is unknown.
using RehearsalProgress = std::function<void(std::string_view activity, uint64_t done, uint64_t total)>;

// An error means that the inputs allow no verdict. Its text says what to copy.
base::Result<Rehearsal> rehearse(io::Disk& disk, const base::Clock& clock, const RehearsalInputs& inputs,
                                 const RehearsalProgress& progress);

}  // namespace backup
