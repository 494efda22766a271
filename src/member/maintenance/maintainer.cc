#include "member/maintenance/maintainer.h"

#include <algorithm>
#include <utility>

#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "base/text/size_text.h"
#include "base/verify.h"
#include "cluster/config.h"
#include "member/engine_commits.h"
#include "member/errors.h"
#include "member/maintenance/database_export.h"
#include "member/maintenance/database_hash_task.h"
#include "member/metrics.h"
#include "mvcc/compaction_task.h"
#include "mvcc/hash_task.h"
#include "mvcc/store.h"

namespace member {
namespace {

using base::Result;
using base::Status;

constexpr base::Duration kSleepBetweenBatches = std::chrono::milliseconds(1);
// etcd sleeps this long after every 1,000 rows.
constexpr base::Duration kSleepBetweenBatchesMax = std::chrono::milliseconds(10);
constexpr base::Duration kRetryDelay = std::chrono::milliseconds(5);  // while an entry is applied, or a long read is under way
constexpr base::Duration kUnreadableRowPause = std::chrono::seconds(1);
// Backpressure: with this many erased rows waiting behind a slow commit, a compaction pauses, so that it cannot fill the store.
constexpr uint64_t kPendingErasuresMax = 40'000;

bool is_ahead_of_commits(const storage::Backend& backend) {
  return backend.commit_running() && backend.pending_erasures() >= kPendingErasuresMax;
}

// `compaction`: the running one, or null.
storage::bolt::KeyTotals key_totals(const mvcc::Store& store, const mvcc::CompactionTask* compaction) {
  if (compaction == nullptr) return {store.versions(), store.row_bytes()};
  return {store.versions() + compaction->unerased_rows(), store.row_bytes() + compaction->unerased_bytes()};
}

}  // namespace

// A task and its completion.
struct Maintainer::Work {
  std::unique_ptr<mvcc::Task> task;              // null: a compaction, fetched from the store when its turn comes
  mvcc::CompactionTask* compaction = nullptr;    // the same, if it is one
  base::Index index;                             // of a compaction's entry
  std::function<void(const Status&)> done;       // of hashes
  base::metrics::Histogram* duration = nullptr;  // of hashes
  base::Instant began{};

  bool is_hash() const { return duration != nullptr; }
};

Maintainer::Maintainer(Parts parts) : parts_(std::move(parts)), pacer_(kSleepBetweenBatches, kSleepBetweenBatchesMax) {}

// A stream may hold its export longer than the store lives.
Maintainer::~Maintainer() {
  for (const std::weak_ptr<DatabaseExport>& weak : exports_) {
    if (const std::shared_ptr<DatabaseExport> open = weak.lock()) open->close();
  }
}

void Maintainer::start() {
  if (store_.compaction_waiting()) on_compaction();
}

void Maintainer::on_compaction() {
  compaction_index_ = commits_.index();
  queue_.push_back(std::make_unique<Work>());
  next();
}

void Maintainer::when_compacted(std::function<void(const Status&)> done) {
  if (stopped_) return done(errors::stopped());
  waiting_.push_back({store_.compact_revision(), 0, std::move(done)});
  settle();
}

void Maintainer::run(std::unique_ptr<mvcc::Task> task) {
  auto work = std::make_unique<Work>();
  work->task = std::move(task);
  submit(std::move(work));
}

void Maintainer::hash_kv(int64_t revision, std::function<void(const Result<HashAnswer>&)> done) {
  if (stopped_) return done(errors::stopped());
  const int64_t current = store_.current_revision();
  // Revision 0 means the current one, not the cached hash of a compaction at 0.
  const mvcc::KeyHash* cached = revision == 0 ? nullptr : store_.hashes().find(revision);
  if (cached != nullptr) {
    return done(HashAnswer{cached->hash, cached->compact_revision, cached->revision, current});
  }
  if (queue_.size() >= kHashesWaitingMax) return done(errors::too_many_requests());
  auto work = std::make_unique<Work>();
  auto task = std::make_unique<mvcc::HashTask>(store_, revision);
  work->done = [this, done = std::move(done), task = task.get()](const Status& status) {
    if (!status.ok()) return done(status);
    const mvcc::KeyHash& hash = task->result();
    done(HashAnswer{hash.hash, hash.compact_revision, hash.revision, store_.current_revision()});
  };
  work->task = std::move(task);
  work->duration = &environment_.metrics.hash_rev_duration;
  submit(std::move(work));
}

void Maintainer::hash_database(std::function<void(const Result<DatabaseHashAnswer>&)> done) {
  if (stopped_) return done(errors::stopped());
  if (parts_.consensus.is_mid_entry()) {
    environment_.loop.after(kRetryDelay, [this, done = std::move(done)] { hash_database(done); });
    return;
  }
  if (queue_.size() >= kHashesWaitingMax) return done(errors::too_many_requests());
  auto work = std::make_unique<Work>();
  auto task = std::make_unique<DatabaseHashTask>(commits_.applied_view());
  const int64_t revision = store_.current_revision();
  work->done = [done = std::move(done), task = task.get(), revision](const Status& status) {
    if (!status.ok()) return done(status);
    done(DatabaseHashAnswer{task->hash(), revision});
  };
  work->task = std::move(task);
  work->duration = &environment_.metrics.hash_duration;
  submit(std::move(work));
}

void Maintainer::submit(std::unique_ptr<Work> work) {
  queue_.push_back(std::move(work));
  next();
}

bool Maintainer::has_room_for_export() {
  std::erase_if(exports_, [](const std::weak_ptr<DatabaseExport>& weak) { return weak.expired(); });
  return exports_.size() < kExportsMax;
}

Result<std::shared_ptr<DatabaseExport>> Maintainer::open_export() {
  if (stopped_) return errors::stopped();
  if (!has_room_for_export()) return errors::too_many_requests();
  if (parts_.consensus.is_mid_entry()) return Status(base::Code::kUnavailable, "etcdserver: an entry is being applied");
  // While a snapshot is installed, the index and the rows need not match.
  std::optional<storage::bolt::KeyTotals> totals;
  if (!holding_ && !*totals_were_low_) totals = key_totals(store_, running_ != nullptr ? running_->compaction : nullptr);
  auto opened = std::make_shared<DatabaseExport>(commits_.applied_view(), totals, totals_were_low_);
  exports_.push_back(opened);
  return opened;
}

void Maintainer::hold(std::function<void()> held) {
  VERIFY(!holding_);
  holding_ = true;
  if (!reading_) return held();
  held_ = std::move(held);
}

void Maintainer::give_up() {
  VERIFY(holding_ && !reading_);
  ++generation_;
  std::deque<std::unique_ptr<Work>> given_up;
  given_up.swap(queue_);
  if (running_ != nullptr) given_up.push_back(std::move(running_));
  abandon_hash(errors::leader_changed());
  for (const std::unique_ptr<Work>& work : given_up) {
    if (work->done) work->done(errors::leader_changed());
  }
}

void Maintainer::resume() {
  VERIFY(holding_);
  holding_ = false;
  if (store_.compaction_waiting()) on_compaction();
  next();
  settle();
}

void Maintainer::next() {
  if (running_ != nullptr || stopped_ || holding_) return;
  const auto may_run = [this](const std::unique_ptr<Work>& work) { return hashing_ == nullptr || !work->is_hash(); };
  for (auto first = std::ranges::find_if(queue_, may_run); first != queue_.end();
       first = std::ranges::find_if(queue_, may_run)) {
    running_ = std::move(*first);
    queue_.erase(first);
    if (running_->task == nullptr) {
      if (std::unique_ptr<mvcc::Task> before = parts_.prepare_compaction()) {
        queue_.push_front(std::exchange(running_, std::make_unique<Work>()));
        running_->task = std::move(before);
        break;
      }
      std::unique_ptr<mvcc::CompactionTask> compaction = store_.next_compaction();
      running_->compaction = compaction.get();
      running_->index = compaction_index_;
      running_->task = std::move(compaction);
    }
    if (running_->task != nullptr) break;
    running_.reset();  // Merged into one that ran already.
  }
  if (running_ == nullptr) return;
  running_->began = environment_.loop.clock().now();
  go_on();
}

void Maintainer::go_on() {
  if (stopped_ || holding_) return;
  mvcc::Task* task = running_->task.get();
  if (!task->wants_read()) {
    return environment_.loop.post([this, at = generation_] {
      if (at == generation_) step();
    });
  }
  if (running_->is_hash()) {
    hashing_ = std::move(running_);
    read_hash();
    return next();
  }
  reading_ = true;
  pacer_.begin_step(environment_.loop.clock().now());
  environment_.helper.submit([task] { task->read(); },
                             [this] {
                               reading_ = false;
                               if (holding_) return held_();
                               step();
                             });
}

void Maintainer::read_hash() {
  if (hash_worker_ == nullptr && environment_.add_read_worker) hash_worker_ = environment_.add_read_worker();
  base::Worker& worker = hash_worker_ != nullptr ? *hash_worker_ : environment_.helper;
  worker.submit([task = hashing_->task.get()] { task->read(); }, [this] { on_hash_read(); });
}

void Maintainer::on_hash_read() {
  const bool is_wanted = hashing_->done != nullptr;
  if (is_wanted && !hashing_->task->step()) return read_hash();
  const std::unique_ptr<Work> work = std::move(hashing_);
  if (is_wanted) report(*work);
  next();
}

// The task stays until its read has returned.
void Maintainer::abandon_hash(const Status& why) {
  if (hashing_ != nullptr && hashing_->done) std::exchange(hashing_->done, nullptr)(why);
}

// Reports the end of a task that is not a compaction.
void Maintainer::report(Work& work) {
  const Status& status = work.task->status();
  if (status.ok() && work.is_hash()) work.duration->observe_ns((environment_.loop.clock().now() - work.began).count());
  if (work.done) work.done(status);
}

void Maintainer::step() {
  if (stopped_ || holding_) return;
  if (running_->compaction != nullptr &&
      (!store_.may_step_compaction(running_->compaction->revision()) || is_ahead_of_commits(store_.backend()) ||
       (!parts_.may_erase(running_->index) && !running_->compaction->trims_index()))) {
    environment_.loop.after(kRetryDelay, [this, at = generation_] {
      if (at == generation_) step();
    });
    return;
  }
  const bool trims_index = running_->compaction != nullptr && running_->compaction->trims_index();
  const base::Instant before = environment_.loop.clock().now();
  const bool finished = running_->task->step();
  const base::Duration pause = environment_.loop.clock().now() - before;
  if (running_->compaction != nullptr) {
    Metrics& metrics = environment_.metrics;
    (trims_index ? metrics.index_compaction_pause_ms : metrics.compaction_pause_ms)
        .observe(static_cast<double>(pause.count()) / 1e6);
    commits_.schedule();
  }
  if (finished) return finish();
  if (running_->compaction == nullptr || !running_->task->wants_read()) return go_on();
  const Status& stalled = running_->task->status();
  if (!stalled.ok()) fail_waiters(stalled);
  environment_.loop.after(stalled.ok() ? compaction_pause() : kUnreadableRowPause, [this, at = generation_] {
    if (stopped_ || at != generation_) return;
    FAILPOINT(compactAfterCommitBatch);
    go_on();
  });
}

// Answers those that wait for the running compaction, and the hashes that are queued behind it.
void Maintainer::fail_waiters(const Status& why) {
  std::vector<std::function<void(const Status&)>> failed;
  for (Waiting& one : std::exchange(waiting_, {})) failed.push_back(std::move(one.done));
  std::erase_if(queue_, [&failed](const std::unique_ptr<Work>& work) {
    if (work->is_hash()) failed.push_back(std::move(work->done));
    return work->is_hash();
  });
  for (const auto& done : failed) done(why);
}

base::Duration Maintainer::compaction_pause() {
  if (config_.compaction_sleep_interval > base::Duration(0)) return config_.compaction_sleep_interval;
  const bool is_awaited = !waiting_.empty() || !queue_.empty();
  return is_awaited ? kSleepBetweenBatches : pacer_.end_step(environment_.loop.clock().now(), store_.statistics().rows);
}

void Maintainer::finish() {
  const std::unique_ptr<Work> work = std::move(running_);
  const base::Duration took = environment_.loop.clock().now() - work->began;
  if (work->compaction == nullptr) {
    report(*work);
  } else {
    Metrics& metrics = environment_.metrics;
    metrics.compaction_total_ms.observe(static_cast<double>(took.count()) / 1e6);
    metrics.compaction_keys.add(work->compaction->erased());
    metrics.compaction_last.set(static_cast<double>(environment_.loop.clock().unix_ns() / 1'000'000'000));
    const uint64_t size = parts_.db_size_bytes(), in_use = parts_.db_size_in_use_bytes();
    base::log::info("finished scheduled compaction", {{"compact-revision", work->compaction->revision()},
                                                      base::log::Field::duration("took", took.count()),
                                                      {"number-of-keys-compacted", work->compaction->erased()},
                                                      {"hash", work->compaction->hash()},
                                                      {"current-db-size-bytes", size},
                                                      {"current-db-size", base::size_text(size)},
                                                      {"current-db-size-in-use-bytes", in_use},
                                                      {"current-db-size-in-use", base::size_text(in_use)}});
    settle();
    parts_.on_compacted();
  }
  next();
}

// Compaction waiters are answered once the last erased rows are committed: by the running commit, or by the next one if some of
// them are still pending.
void Maintainer::settle() {
  const int commits = store_.backend().commit_running() && store_.backend().pending_changes() > 0 ? 2 : 1;
  for (Waiting& waiting : waiting_) {
    if (waiting.commits_left == 0 && store_.finished_compact_revision() >= waiting.revision) {
      waiting.commits_left = commits;
    }
  }
  if (store_.backend().pending_changes() == 0 && !store_.backend().commit_running()) return on_commit();
  commits_.schedule();
}

bool Maintainer::awaits_commit() const {
  return std::any_of(waiting_.begin(), waiting_.end(), [](const Waiting& waiting) { return waiting.commits_left > 0; });
}

void Maintainer::on_commit() {
  // Fewer commits come than settle() counted if the running one only wrote the rows of a long entry ahead.
  const bool is_all_durable = store_.backend().pending_changes() == 0 && !store_.backend().commit_running();
  std::vector<Waiting> ready;
  std::erase_if(waiting_, [&](Waiting& waiting) {
    if (waiting.commits_left == 0 || (--waiting.commits_left > 0 && !is_all_durable)) return false;
    ready.push_back(std::move(waiting));
    return true;
  });
  for (Waiting& waiting : ready) waiting.done(Status());
}

void Maintainer::stop() {
  stopped_ = true;
  fail_waiters(errors::stopped());
  queue_.clear();
  abandon_hash(errors::stopped());
  // The helper thread may still use the task, so it stays. Its completion goes, or give_up() would run it again.
  if (running_ != nullptr && running_->done) std::exchange(running_->done, nullptr)(errors::stopped());
}

}  // namespace member
