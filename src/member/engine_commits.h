// Commits applied entries to the engine. The pending batch and the index of its last entry are written together, in one synced
// write on the commit thread, one commit at a time. Owner: core loop.
//
//   applied entries   1 2 3 4 5 | 6 7 8 | 9
//                      commit 1   running  the pending batch: the next commit, when storage::Backend says that it is due
//
// Invariant: the engine never holds the effects of an entry that is not in the WAL. The exception is rows of a large entry that
// are written ahead of their commit; a start that finds them without the commit rolls them back.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "datadir/proof/last_request.h"
#include "member/environment.h"
#include "storage/backend.h"

namespace member {

class EngineCommits {
 public:
  struct Parts {
    storage::Backend& backend;
    const Environment& environment;
    // Puts the other rows that change with every write and are needed only in a commit.
    std::function<void()> flush;
    // False while an entry is partly applied or a snapshot is being installed.
    std::function<bool()> may_commit;
    // An entry is partly applied, and its new rows may be written ahead of the next commit.
    std::function<bool()> may_write_ahead;
    // A request waits for the next commit, so it begins at once.
    std::function<bool()> awaits_commit;
    // The last entry in the local WAL. Committed entries are applied before that, but the engine must not get ahead of the WAL,
    // or the member could not start after a power cut.
    std::function<base::Index()> saved_index;
    // The engine durably holds everything up to `index`. Begins the next commit, if there should be one.
    std::function<void(base::Index index, base::Term term)> on_committed;
    // The rows written ahead are in the engine; more may follow.
    std::function<void()> on_written_ahead;
    // On the commit thread, after each write that has succeeded. May be null.
    std::function<void(const storage::Commit&)> follow = nullptr;
  };

  explicit EngineCommits(Parts parts) : parts_(std::move(parts)) {}

  // Reads the applied index and term from the store.
  base::Status recover();
  // The last applied entry, whose effects are in the pending batch. `data` may be null.
  void set_applied(base::Index index, base::Term term, const std::shared_ptr<const std::string>& data);
  base::Index index() const { return index_; }
  base::Term term() const { return term_; }
  // The last entry that the engine holds durably.
  base::Index durable_index() const { return durable_index_; }

  // Makes sure that the pending batch, if any, is committed when it is due.
  void schedule();
  // Begins a commit now. False: there is nothing to commit. REQUIRES: none is running.
  bool begin();
  // The WAL has grown, which may release a commit that waits for it.
  void on_saved();
  // For entries that do not come from the local WAL, as when a backup is replayed: commits do not wait for it.
  void disable_wal_wait() { waits_for_wal_ = false; }
  // Schedules a commit even if nothing has changed, so that the rows that every commit writes are updated.
  void request_commit();
  // Everything as of the last applied entry, with its index and term.
  std::shared_ptr<const storage::View> applied_view();
  // A snapshot has replaced the store, including the rows of the applied index and term.
  void on_store_replaced() { index_dirty_ = false; }
  void stop();

 private:
  bool has_uncommitted() const { return index_dirty_ || parts_.backend.pending_changes() > 0; }
  void cancel_timer();
  void write_ahead();
  void put_index();
  void run(std::shared_ptr<storage::Commit> commit, base::Term term);

  const Parts parts_;
  base::Index index_, durable_index_;
  base::Term term_;
  // The last applied entry with data. While `last_data_` is set, its checksum is still to be computed.
  std::optional<datadir::LastRequest> last_request_;
  std::shared_ptr<const std::string> last_data_;
  bool index_dirty_ = false;               // the stored index and term are out of date
  std::shared_ptr<storage::Commit> held_;  // begun, but its last entry is not in the WAL yet
  base::Term held_term_;
  bool waits_for_wal_ = true;
  base::TimerId timer_ = base::kNoTimer;
  base::Instant timer_at_{};
};

}  // namespace member
