// From where on the log is needed. Raft's snapshot of a member is its engine; what is made here is the note in the log that
// entries up to an index are not needed to start again, and the .snap file older versions look for. With it go the entries in
// memory that no other member has yet to get. Owner: core loop.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/clock.h"
#include "base/ids.h"
#include "member/environment.h"
#include "raft/memory_log.h"
#include "storage/snap/snap.h"

namespace raft {
class Raft;
}

namespace member {

class Node;
class RaftDriver;

// While a member gets a database, the entries behind it are kept, up to so many bytes, and this much longer.
inline constexpr size_t kLogBytesHeldMax = 256u << 20;
inline constexpr auto kLogHeldAfterSnapshot = std::chrono::seconds(30);
// Databases on their way to other members; a member that asks for one more has to ask again.
inline constexpr int kSnapshotsInFlightMax = 4;
// Applied entries that stay in memory for followers that lag, beyond what --snapshot-catchup-entries says at most these bytes.
inline constexpr size_t kLogBytesKeptMax = 64u << 20;
// A member alone in its cluster has nobody to catch up.
inline constexpr uint64_t kLogEntriesKeptAlone = 128;
inline constexpr uint64_t kEntriesDroppedPerTurn = 1000;
// Bytes applied since the last snapshot that bring the next one, whatever --snapshot-count says: the log in memory is bounded.
inline constexpr uint64_t kSnapshotAfterBytes = kLogBytesKeptMax / 2;

class LogSnapshots {
 public:
  // `index`: of the snapshot that the log begins with. `dir`: shared with the disk thread.
  LogSnapshots(Node& node, RaftDriver& driver, const raft::Raft& raft, raft::MemoryLog& log, storage::SnapDir& dir,
               const Environment& environment, base::Index index);

  // The engine durably holds everything up to `index`.
  void set_durable(base::Index index, base::Term term) {
    durable_ = index;
    durable_term_ = term;
  }
  // One of another member is in the log.
  void on_received(base::Index index) { index_ = index; }
  void on_applied(size_t bytes) { bytes_applied_ += bytes; }
  // Takes a snapshot if one is due.
  void look();
  // The next one is due as soon as `index` is durable.
  void force(base::Index index) { forced_ = index; }
  // One is due for what is applied; it waits for the engine's next commit.
  bool awaits_commit(base::Index applied) const { return !is_saving_ && held_ == nullptr && is_due(applied); }

  // The record that the next write of the log has to hold; null: none.
  std::unique_ptr<storage::WalSnapshot> take_record() { return std::move(record_); }
  bool has_record() const { return record_ != nullptr; }

  // Entries behind `index` stay, up to kLogBytesHeldMax: somebody has yet to read them.
  void keep_behind(base::Index index) { read_to_ = index; }
  base::Index read_to() const { return read_to_; }

  // --- databases on their way to other members
  bool may_send() const { return in_flight_ < kSnapshotsInFlightMax; }
  void begin_sending() { ++in_flight_; }
  void end_sending(bool sent);
  // Entries are needed by a member that is getting, or has just got, a database.
  bool holds_log() const;

 private:
  bool is_due(base::Index index) const;
  std::shared_ptr<storage::SnapFile> make() const;
  void save(std::shared_ptr<storage::SnapFile> snap);
  void purge_later();
  void compact_log(base::Index snapshot_index);
  void drop_entries(base::Index to, base::Index snapshot_index);

  Node& node_;
  RaftDriver& driver_;
  const raft::Raft& raft_;
  raft::MemoryLog& log_;
  storage::SnapDir& dir_;
  const Environment& environment_;
  base::Index index_;  // of the newest
  base::Index durable_;
  base::Term durable_term_;
  base::Index forced_;  // above index_: one is
  base::Index read_to_{UINT64_MAX};
  uint64_t bytes_applied_ = 0;               // since the last
  std::shared_ptr<storage::SnapFile> held_;  // due, but somebody has yet to read the log up to it; null: none
  bool is_saving_ = false;
  std::unique_ptr<storage::WalSnapshot> record_;
  int in_flight_ = 0;
  base::Instant hold_log_until_{};
};

}  // namespace member
