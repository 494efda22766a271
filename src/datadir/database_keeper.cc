#include "datadir/database_keeper.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "storage/bolt/seal.h"
#include "storage/damage.h"
#include "storage/memory_engine.h"
#include "storage/row_pairs.h"

namespace datadir {
namespace {

constexpr uint64_t kWrittenAtOpenBytesMax = 64u << 20;  // a larger file would delay the start by more than about 0.3 s
constexpr size_t kHeldBytesMax = 2u << 20;

}  // namespace

DatabaseKeeper::DatabaseKeeper(io::Disk& disk, const std::string& member_dir, ExportMode mode, const storage::Engine& store)
    : disk_(disk), database_(disk, member_dir), probe_(cluster::Paths{member_dir}.probe()), mode_(mode), store_(store) {}

DatabaseKeeper::State DatabaseKeeper::state() const {
  return {.has_file = file_ != nullptr,
          .is_rewriting = next_ != nullptr,
          .has_old_file = has_old_file(),
          .is_disk_short = file_ != nullptr && !database_.check_room(mode_, file_->size_bytes()).ok(),
          .file_bytes = file_ != nullptr ? file_->size_bytes() : 0,
          .other_bytes = file_ != nullptr ? file_->other_bytes() : 0,
          .error = error_};
}

bool DatabaseKeeper::has_old_file() const {
  return file_ == nullptr && disk_.stat(database_.path()).status().code() != base::Code::kNotFound;
}

void DatabaseKeeper::open(uint64_t live_bytes) {
  base::Result<std::unique_ptr<DatabaseFollower>> file = DatabaseFollower::open(disk_, database_.path(), store_);
  base::Status continued = file.ok() ? (*file)->check_can_catch_up() : file.status();
  if (continued.ok()) continued = (*file)->catch_up();
  error_ = {};
  if (continued.ok()) {
    file_ = std::move(*file);
    file_has_dropped_rows_ = true;  // Its past is unknown.
    return;
  }
  if (file.ok()) file->reset();
  if (has_old_file()) {
    base::log::info("cannot continue the database file; writing a new one", {{"path", database_.path()}, {"error", continued}});
  }
  if (has_old_file() || live_bytes <= kWrittenAtOpenBytesMax) {
    begin_rewrite(live_bytes);
    step_rewrite(UINT64_MAX);
  }
  if (has_old_file() && !storage::is_unreadable(error_)) {
    // The rewrite has failed before it had read the store, as for lack of room.
    const auto go_on = [](const storage::RowPair&) { return true; };
    const base::Status read = storage::for_each_row_pair(storage::MemoryEngine(), store_, storage::Bucket::kKey, go_on);
    if (storage::is_unreadable(read)) error_ = read;
  }
  if (file_ == nullptr && !storage::is_unreadable(error_)) remove(error_);
}

// --- following the store ---

void DatabaseKeeper::follow(const storage::Commit& commit) {
  // A large entry takes long, and nothing can be published before its end.
  if (commit.is_ahead()) publish();
  is_mid_entry_ = commit.is_ahead();
  bytes_since_step_ += commit.bytes();
  if (commit.drops_rows()) file_has_dropped_rows_ = next_has_dropped_rows_ = true;
  if (file_ != nullptr) check(file_->add(commit.rows()));
  if (file_ != nullptr && file_->held_bytes() > kHeldBytesMax) publish();
}

void DatabaseKeeper::publish() {
  if (file_ != nullptr && !is_mid_entry_) check(file_->publish());
}

void DatabaseKeeper::check(const base::Status& status) {
  if (status.ok()) return;
  if (status.code() != base::Code::kAborted) return remove(status);
  file_.reset();
  // A tool of Go etcd has written to it, or it is no database. With another sealed file, the whole directory may have been
  // exchanged, and the member is about to notice that. Otherwise the next file replaces it.
  const base::Result<bool> is_sealed = storage::bolt::is_sealed(disk_, database_.path());
  if (is_sealed.ok() && !*is_sealed && disk_.stat(probe_).ok()) (void)database_.settle(store_, ExportMode::kOff);
  end_rewrite(status);
}

void DatabaseKeeper::remove(base::Status why) {
  file_.reset();
  const base::Status removed = database_.remove();
  end_rewrite(removed.ok() ? std::move(why) : removed.with_context("an old file stays"));
}

uint64_t DatabaseKeeper::releasable_bytes() const {
  const uint64_t bytes = state().file_bytes + (next_ != nullptr ? next_->size_bytes() : 0);
  return gives_way(mode_, bytes) ? bytes : 0;
}

bool DatabaseKeeper::make_way_for_snapshot(uint64_t bytes) {
  publish();
  file_.reset();
  end_rewrite({base::Code::kUnavailable, "a snapshot of the leader replaces the store"});
  // The store grows by as much, at most.
  if (database_.check_room(mode_, bytes).ok()) return true;
  remove(error_);
  return database_.check_room(mode_, bytes).ok();
}

void DatabaseKeeper::close() {
  end_rewrite({});
  publish();
  if (file_ != nullptr && !is_mid_entry_) database_.mark_as_final();
}

// --- writing a new file ---

void DatabaseKeeper::begin_rewrite(uint64_t live_bytes) {
  end_rewrite({});
  const base::Status room = database_.check_room(mode_, live_bytes);
  auto next = room.ok() ? DatabaseFollower::create(disk_, database_.unfinished_path(), store_) : room;
  if (!next.ok()) return end_rewrite(next.status());
  next_ = std::move(*next);
  next_has_dropped_rows_ = false;
  bytes_since_step_ = 0;
}

void DatabaseKeeper::begin_erasing_rewrite(uint64_t live_bytes) {
  if (next_ != nullptr && !next_has_dropped_rows_) return;
  if (file_ != nullptr && !file_has_dropped_rows_) return end_rewrite({});
  begin_rewrite(live_bytes);
  if (error_.code() != base::Code::kResourceExhausted || mode_ != ExportMode::kAutomatic) return;
  remove(error_);
  begin_rewrite(live_bytes);
}

std::unique_ptr<io::File> DatabaseKeeper::step_rewrite(uint64_t bytes) {
  if (next_ == nullptr) return nullptr;
  const base::Result<bool> has_all = next_->copy_revisions(std::max(bytes, 2 * std::exchange(bytes_since_step_, 0)));
  if (!has_all.ok()) end_rewrite(has_all.status());
  if (!has_all.ok() || !*has_all || is_mid_entry_) return nullptr;
  base::Result<std::unique_ptr<io::File>> old = disk_.open(database_.path(), io::OpenMode::kRead);
  end_rewrite(finish_rewrite());
  return old.ok() && error_.ok() && !state().is_disk_short ? std::move(*old) : nullptr;
}

base::Status DatabaseKeeper::finish_rewrite() {
  base::Status done = next_->copy_other_rows();
  if (done.ok()) done = next_->publish();
  if (!done.ok()) return done;
  if (file_ == nullptr) (void)database_.settle(store_, mode_);
  done = next_->rename(database_.path());
  if (!done.ok()) {
    remove(done);  // A power cut could bring back the old file.
    return done;
  }
  file_ = std::move(next_);
  file_has_dropped_rows_ = next_has_dropped_rows_;
  return {};
}

void DatabaseKeeper::end_rewrite(base::Status status) {
  if (std::exchange(next_, nullptr) != nullptr) (void)disk_.unlink(database_.unfinished_path());
  error_ = std::move(status);
}

}  // namespace datadir
