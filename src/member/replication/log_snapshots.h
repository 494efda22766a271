// Takes local snapshots and compacts the Raft log in memory. The state of a snapshot is the storage engine itself, so a
// snapshot consists only of a WAL record, which says that a restart needs no earlier entries, and the .snap file that older
// etcd versions look for. Owner: core loop.
//
// Invariant: a snapshot is never ahead of what the engine holds durably.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/ids.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/environment.h"
#include "member/replication/log_limits.h"
#include "member/replication/wal_writer.h"
#include "raft/raft.h"
#include "storage/snap/snap.h"

namespace member {

// A single member has no follower to keep entries for.
inline constexpr uint64_t kSingleMemberEntriesKept = 128;
inline constexpr uint64_t kEntriesDroppedPerTurn = 1000;

class LogSnapshots {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    raft::Raft& raft;
    const WalWriter& wal;
    // The .snap file is durable; `record` must go into the WAL.
    std::function<void(storage::WalSnapshot record)> on_snapshot_taken;
    // The entries up to `last` are about to leave memory.
    std::function<void(base::Index last)> before_dropping;
  };

  // `index`: that of the snapshot which the WAL starts from.
  LogSnapshots(Parts parts, base::Index index);

  // The engine durably holds everything up to `index`.
  void set_durable(base::Index index, base::Term term) {
    durable_ = index;
    durable_term_ = term;
  }
  // The record of a received snapshot is in the WAL.
  void on_received(base::Index index) { index_ = index; }
  void on_applied(base::Index index, size_t bytes);
  void take_if_due();
  // Makes a snapshot due as soon as `index` is durable.
  void force(base::Index index) { forced_ = std::max(forced_, index); }
  // A snapshot is due for what is applied, and waits for the engine's next commit.
  bool awaits_commit(base::Index applied) const { return !is_saving_ && is_due(applied); }

  // The log is full, in memory or on disk, and a snapshot of the committed entries will make room. That needs no other member.
  bool is_backlogged() const;

 private:
  bool is_full() const { return memory_bytes_of(log_) >= limits_.bytes_max; }
  bool is_due(base::Index index) const;
  std::shared_ptr<storage::SnapFile> make_snap_file() const;
  void save(std::shared_ptr<storage::SnapFile> snap);
  void retry_later(base::Index index, const base::Status& error);
  void purge_later();
  void compact_log(base::Index snapshot_index);
  void drop_entries(base::Index to, base::Index snapshot_index);

  const Parts parts_;
  const raft::Log& log_ = parts_.raft.log();
  const LogLimits limits_ = log_limits(cluster::plan_memory(parts_.config));
  storage::SnapDir dir_;
  base::Index index_;  // of the newest snapshot
  base::Index durable_;
  base::Term durable_term_;
  base::Index forced_, due_by_size_;  // each is pending while it is above index_
  uint64_t bytes_applied_ = 0;        // since the last snapshot, or since due_by_size_
  bool is_saving_ = false;
  bool lacks_space_ = false;  // for the last .snap file
};

}  // namespace member
