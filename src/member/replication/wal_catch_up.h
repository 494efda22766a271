// Lets a follower catch up from the leader's WAL files: after a snapshot, or when it lags by more than the leader keeps in
// memory. While a snapshot is sent and installed, the leader may write that much; without the WAL the follower would need
// another snapshot, and so on forever. Owner: core loop. The files are read on the helper thread, which also purges them, so a
// read never sees a recycled segment.
//
//   snapshot ........ follower's match ........ first entry in memory ........ last entry
//                     | segments are kept and read from here |
//
// A follower is tracked from then on until it has caught up, has been silent for kCatchUpSilenceMax, a read
// fails, or the leader's term ends. It costs one chunk of memory (LogLimits::catch_up_read_bytes) and keeps at most
// storage::wal_segments_held_max() segments on disk. Beyond that the read fails and Raft sends a new snapshot.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "member/environment.h"
#include "raft/raft.h"

namespace member {

inline constexpr auto kCatchUpSilenceMax = std::chrono::seconds(30);

class WalCatchUp final : public raft::LogArchive {
 public:
  // `memory` returns the entries that Raft has. All earlier ones must be in the WAL. `on_read` runs when a read has ended,
  // successfully or not; Raft may then have more to send.
  WalCatchUp(const Environment& environment, std::string wal_dir, uint64_t read_bytes, std::function<const raft::Log&()> memory,
             std::function<void(const base::Status&)> on_read);
  ~WalCatchUp() override;

  // The leader of `leader_term` begins to send `snapshot` to the follower.
  void track(base::NodeId follower, const raft::Snapshot& snapshot, base::Term leader_term);
  // Tracks the connected followers that still need some of the entries up to `last`, which are about to leave memory.
  void track_lagging(const raft::Raft& raft, base::Index last);
  // The backup still needs the entries after `index`. A follower that lacks some of them gets them instead of a snapshot, so
  // that it can continue the backup when it leads.
  void retain_after(base::Index index) { retained_after_ = index; }
  // Stops tracking the followers that no longer need it. True if there were any, so that segments may be purged.
  bool tick(const raft::Raft& raft);
  // The oldest entry that may still be read, also by the backup; UINT64_MAX if there is none.
  base::Index needed_from() const;

  bool covers(base::NodeId follower, base::Term leader_term, base::Index prev) const override;
  const raft::Log* load(base::NodeId follower, base::Term leader_term, base::Index prev) override;

 private:
  struct Follower;
  struct Read;
  bool is_tracked(base::NodeId id, base::Term leader_term) const;
  void track_from(base::NodeId id, raft::EntryId start, base::Term leader_term);
  void start_read(base::NodeId id, const std::shared_ptr<Follower>& follower, base::Index prev);
  void finish_read(base::NodeId id, Follower& follower, Read& read);
  bool update_and_check_done(base::NodeId id, Follower& follower, const raft::Raft& raft) const;

  const Environment& environment_;
  const std::string wal_dir_;
  const uint64_t read_bytes_;
  const std::function<const raft::Log&()> memory_;
  const std::function<void(const base::Status&)> on_read_;
  std::map<base::NodeId, std::shared_ptr<Follower>> followers_;
  base::Index retained_after_{UINT64_MAX};
};

}  // namespace member
