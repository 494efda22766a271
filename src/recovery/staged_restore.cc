#include "recovery/staged_restore.h"

#include "base/log.h"
#include "base/verify.h"
#include "datadir/repair/set_aside.h"
#include "datadir/unfinished_restore.h"
#include "io/tree.h"
#include "recovery/volume.h"

namespace recovery {
namespace {

using base::Code;
using base::Result;
using base::Status;

Status with_outcome(const Status& failure, const char* outcome) {
  return Status(Code::kInternal, "cannot put the restored data in place: " + std::string(failure.text()) + "; " + outcome);
}

class Swap {
 public:
  Swap(const cluster::Config& config, io::Disk& disk)
      : disk_(disk),
        data_dir_(config.data_dir),
        member_(config.member_dir()),
        place_of_log_(datadir::place_in_member(config.data_dir, config.effective_wal_dir())),
        log_(has_separate_log() ? config.wal_dir : io::join(member_, place_of_log_)) {}

  bool has_separate_log() const { return place_of_log_.empty(); }

  // kUnimplemented: the file system cannot exchange, and nothing has changed. The restore first takes the name that the old
  // member is to have, because the next restore deletes what it finds under the staging name.
  Status run_exchange(const datadir::Exchange& exchange) {
    VERIFY(!has_separate_log());
    const Result<std::string> aside = datadir::set_aside(disk_, staged_, member_);
    if (!aside.ok()) return withdraw(aside.status());
    if (const Status exchanged = exchange(*aside, member_); !exchanged.ok()) {
      const Status back = disk_.rename(*aside, staged_);
      return back.ok() && exchanged.code() == Code::kUnimplemented ? exchanged : withdraw(back.ok() ? exchanged : back);
    }
    base::log::warn("set the old data aside", {{"path", *aside}});
    return disk_.sync_dir(data_dir_);
  }

  // kUnimplemented: a part of the member is on another device, and nothing has changed.
  Status run_behind_barrier() {
    VERIFY(!is_decided_);
    // What an earlier swap has left, if its barrier was deleted, must not pass for part of this one.
    Status done = io::remove_tree(disk_, restored_);
    if (done.ok()) done = set_replaced_aside();
    if (done.ok()) done = disk_.sync_dir(data_dir_);
    if (!done.ok()) return withdraw(done);
    done = io::make_dirs(disk_, barrier_);
    if (done.ok()) done = io::make_dirs(disk_, member_);  // a separate log is set aside under its number
    if (done.ok()) done = move(member_, replaced_);
    if (done.ok()) done = disk_.stat(barrier_).status();  // a link may have hidden that the log is in the member directory
    if (done.ok()) done = disk_.rename(staged_, restored_);
    is_decided_ = done.ok();
    if (!is_decided_) {
      if (!undo().ok()) return with_outcome(done, "the member's next start puts the old data back");
      return done.code() == Code::kUnimplemented && !has_separate_log() ? done : withdraw(done);
    }
    done = finish();
    return done.ok() ? done : with_outcome(done, "the member's next start finishes the restore");
  }

  // Links are set aside as links, so nothing moves between devices.
  Status run_two_renames() {
    VERIFY(!has_separate_log() && !is_decided_);
    const Result<std::string> aside = datadir::set_aside(disk_, member_);
    if (aside.ok()) base::log::warn("set the old data aside", {{"path", *aside}});
    const Status done = aside.ok() ? disk_.rename(staged_, member_) : aside.status();
    if (done.ok()) return disk_.sync_dir(data_dir_);
    const bool is_back = disk_.stat(member_).ok() || disk_.rename(datadir::newest_set_aside(disk_, member_), member_).ok();
    return is_back && disk_.sync_dir(data_dir_).ok() ? withdraw(done) : with_outcome(done, "run the restore again");
  }

  Status settle() {
    // A restore may have been killed between its exchange and the sync. A power cut must not undo that once the member runs.
    // Opening the data directory reports why it cannot be written or examined.
    if (!datadir::newest_set_aside(disk_, member_).empty()) (void)disk_.sync_dir(data_dir_);
    if (!disk_.stat(barrier_).ok()) return {};
    const Result<bool> is_decided = io::exists(disk_, restored_);
    if (!is_decided.ok()) return is_decided.status();
    base::log::warn("cleaning up after an interrupted restore", {{"data-dir", data_dir_}});
    is_decided_ = *is_decided;
    return is_decided_ ? finish() : undo();
  }

 private:
  // Also right after step 5, when there is nothing to move back.
  Status undo() {
    VERIFY(!is_decided_);
    const Result<bool> has_moved = io::exists(disk_, replaced_);
    if (!has_moved.ok()) return has_moved.status();
    const Status moved = *has_moved ? move(replaced_, member_) : Status();
    return moved.ok() ? remove_barrier() : moved;
  }

  Status finish() {
    VERIFY(is_decided_);
    Status done = disk_.sync_dir(data_dir_);
    if (done.ok()) done = set_replaced_aside();
    if (done.ok() && has_separate_log()) done = replace_separate_log();
    if (done.ok()) done = move(restored_, member_);
    return done.ok() ? remove_barrier() : done;
  }

  Status withdraw(const Status& failure) {
    VERIFY(!is_decided_);
    (void)io::remove_tree(disk_, staged_);
    if (has_separate_log()) (void)io::remove_tree(disk_, staged_log_);
    return with_outcome(failure, "the old data stays");
  }

  Status remove_barrier() {
    // An earlier process may have ended between a rename and its sync.
    for (const std::string& dir : {data_dir_, member_, log_}) {
      if (Status synced = disk_.sync_dir(dir); !synced.ok() && synced.code() != Code::kNotFound) return synced;
    }
    const Status removed = io::remove_tree(disk_, barrier_);
    return removed.ok() ? disk_.sync_dir(log_) : removed;
  }

  Status set_replaced_aside() {
    const Result<bool> is_there = io::exists(disk_, replaced_);
    if (!is_there.ok() || !*is_there) return is_there.status();
    const Result<std::string> aside = datadir::set_aside(disk_, replaced_, member_);
    if (aside.ok()) base::log::warn("set the old data aside", {{"path", *aside}});
    return aside.status();
  }

  // A restored log has one segment. Until that has moved up, all segments beside the barrier are old.
  Status replace_separate_log() {
    VERIFY(is_decided_ && has_separate_log());
    const Result<std::vector<std::string>> names = disk_.list(staged_log_);
    if (!names.ok()) return names.status().code() == Code::kNotFound ? Status() : names.status();
    for (const std::string& name : *names) {
      if (!name.ends_with(".wal")) continue;
      Status moved = set_log_aside(disk_, log_, datadir::newest_set_aside(disk_, member_));
      if (moved.ok()) moved = move(io::join(staged_log_, name), io::join(log_, name));
      if (!moved.ok()) return moved;
    }
    return io::remove_tree(disk_, staged_log_);
  }

  bool holds_barrier(const std::string& dir) const { return !has_separate_log() && barrier_.starts_with(dir + "/"); }

  // A durable rename, except that the directories around the barrier stay, and their contents move.
  Status move(const std::string& from, const std::string& to) {
    if (holds_barrier(from) || holds_barrier(to)) return move_contents(from, to);
    // A program that fails at the barrier may have created its directories first.
    Status done = disk_.stat(to).ok() ? datadir::set_aside(disk_, to).status() : Status();
    if (done.ok()) done = disk_.rename(from, to);
    if (done.ok()) done = disk_.sync_dir(io::parent(to));
    return done.ok() ? disk_.sync_dir(io::parent(from)) : done;
  }

  Status move_contents(const std::string& from, const std::string& to) {
    const Result<std::vector<std::string>> names = disk_.list(from);
    if (!names.ok()) return names.status();
    Status done = io::make_dirs(disk_, to);
    for (const std::string& name : *names) {
      if (done.ok() && name != kLogBarrierName) done = move(io::join(from, name), io::join(to, name));
    }
    if (!done.ok() || holds_barrier(from)) return done;
    done = disk_.remove_dir(from);
    return done.ok() ? disk_.sync_dir(io::parent(from)) : done;
  }

  io::Disk& disk_;
  const std::string data_dir_, member_, place_of_log_, log_;
  const std::string staged_ = member_ + std::string(datadir::kUnfinishedSuffix), staged_log_ = io::join(log_, kStagedLogName);
  const std::string replaced_ = member_ + datadir::kSetAsideInfix + "old",
                    restored_ = member_ + datadir::kSetAsideInfix + "new";
  const std::string barrier_ = io::join(log_, kLogBarrierName);
  bool is_decided_ = false;  // step 3 is done, so the old member never comes back
};

}  // namespace

Status swap_in_staged_restore(const cluster::Config& config, io::Disk& disk, const datadir::Exchange& exchange) {
  Swap swap(config, disk);
  Status done = swap.has_separate_log() ? swap.run_behind_barrier() : swap.run_exchange(exchange);
  if (done.code() == Code::kUnimplemented) done = swap.run_behind_barrier();
  if (done.code() == Code::kUnimplemented) done = swap.run_two_renames();
  if (!done.ok()) return done;
  // A restore that this one has replaced must not be blamed for a log that is lost later.
  for (const std::string& path : datadir::unfinished_log_places(config.data_dir, config.effective_wal_dir())) {
    if (disk.stat(path).ok()) (void)datadir::set_aside(disk, path);
  }
  return {};
}

Status settle_interrupted_restore(const cluster::Config& config, io::Disk& disk) {
  const Status settled = Swap(config, disk).settle();
  return settled.ok() ? settled : settled.with_context("cannot clean up after an interrupted restore");
}

}  // namespace recovery
