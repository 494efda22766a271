// Everything about a data directory that decides how a member starts. lifecycle/start/plan.h decides from these facts alone. A
// survey only reads, and what it cannot read is one of its facts. Blocking.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/ids.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/found_store.h"
#include "datadir/lineage.h"
#include "datadir/locked_file.h"
#include "datadir/markers.h"
#include "datadir/takeover/legacy_store.h"
#include "io/disk.h"
#include "storage/wal/wal.h"

namespace datadir {

struct Survey {
  struct Log {
    enum class State {
      kNone,     // the directory has never held a member
      kLost,     // it holds a member's files, set-aside copies or an unfinished restore, but no log
      kUnknown,  // it cannot be examined, for a reason that says nothing about its content
      kDamaged,  // the log is corrupt, or lacks entries that the store has applied
      kSound,
    };
    State state = State::kNone;
    bool exists = false;
    base::Status error;  // why it is lost, unknown or damaged
    // Why a start cannot open it on the store. It may be sound nevertheless, beside a store that is behind it.
    base::Status misfit;
    bool is_at_default_place = false;  // there is one in member/wal, although --wal-dir may name another place
    std::string fingerprint;           // log_fingerprint(); only for --initial-cluster-state auto
    bool is_empty = false;

    // --- kSound only ---
    base::NodeId self;
    uint64_t cluster_id = 0;
    base::Term term;    // the highest
    base::Index start;  // of its newest snapshot
    base::Index last_index;
    base::Term last_term;
    base::Index last_write;     // no later entry is a client's write
    bool is_shortened = false;  // see storage::WalContents
    // Set if the log is as a restore leaves it: a snapshot of the founders' entries, and nothing after it.
    std::vector<base::NodeId> restored_voters;
    // The other members, as far as the log, the .snap files and --initial-cluster name them. The id is kNoNode for those that
    // only the flag names. Empty if the log says that this member is alone.
    std::vector<cluster::Member> peers;
    cluster::Member known_as;  // its name and peer URLs in the membership, with earlier URLs; empty if unknown
  };

  // The data that a start would use: found_store.h has chosen between the store and member/snap/db.
  struct Store {
    base::Status error;  // it cannot be opened, is in use, or the choice is in doubt; only the next two are known then
    bool has_folder = false;
    DatabaseRole database = DatabaseRole::kNone;
    FoundStore::Kind kind = FoundStore::Kind::kNone;
    std::string path;
    StoreHead head;
    base::Status unsupported;  // this version cannot run on it
    base::Status takeover;     // it fits the log, but what Go etcd has left cannot be taken over with these flags
  };

  // Runbooks for Go etcd reset a member by deleting or emptying member/snap, which holds its data but not ours.
  enum class SnapFolder { kMissing, kEmpty, kOnlyProbe, kFilled };

  // Nothing else is read until these are dealt with, because the files may be half moved, or of an earlier format.
  bool has_interrupted_swap = false;  // recovery/staged_restore.h
  bool needs_upgrade = false;         // upgrade.h

  Log log;
  Store store;
  Marks marks;
  Lineage lineage;  // the one of the marks, if it describes this log; without its origin while it is pending
  SnapFolder snap_folder = SnapFolder::kFilled;
  // Without a log: the refusals of unfinished_restore.h.
  base::Status half_placed_restore, unfinished_restore;
  base::Status read_error;  // the first read of any file that has given an I/O error
  int64_t unix_ms = 0;
  base::Duration took{0};
};

// What a survey has read and locked. open_data_dir() goes on from it, so that a start reads nothing twice.
struct SurveyedFiles {
  FoundStore store;
  std::optional<storage::Wal::Read> log;
  LegacyStore legacy;
  Marks marks;
};

// What earlier attempts have shown about I/O errors.
struct SurveyOptions {
  bool read_errors_have_lasted = false;  // a block that gives one counts as damaged
  bool reads_whole_store = false;        // opening the member has met one; only a read shows whether the store is at fault
};

// `wait` is called while another process has the store open. `files` may be null.
Survey survey(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const WaitForLock& wait,
              SurveyedFiles* files = nullptr, const SurveyOptions& options = {});

// Whether the member directory has more than an interrupted first start of --initial-cluster-state auto leaves behind.
base::Result<bool> has_member_files(const cluster::Config& config, io::Disk& disk);

// Differs between two logs, and is empty without one. A waiting member notices a restore into its directory by it.
std::string log_fingerprint(const cluster::Config& config, io::Disk& disk);

}  // namespace datadir
