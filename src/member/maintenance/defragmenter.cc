#include "member/maintenance/defragmenter.h"

#include <algorithm>
#include <utility>

#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "base/text/size_text.h"
#include "member/errors.h"
#include "member/metrics.h"

namespace member {

using base::Status;

namespace {

std::string path_of(const cluster::Config& config) { return config.paths().store(); }

int64_t difference(uint64_t now, uint64_t before) { return static_cast<int64_t>(now) - static_cast<int64_t>(before); }

}  // namespace

Defragmenter::Defragmenter(Parts parts) : parts_(std::move(parts)) {}

Defragmenter::~Defragmenter() = default;

void Defragmenter::run(Done done) {
  if (stopped_) return done(errors::stopped());
  if (waiting_.size() >= kDefragmentsWaitingMax) return done(errors::too_many_requests());
  waiting_.push_back(std::move(done));
  if (!running_) start();
}

void Defragmenter::start() {
  running_ = true;
  served_ = std::exchange(waiting_, {});
  environment_.metrics.defrag_inflight.set(1);
  parts_.when_compacted([this](const Status& compacted) {
    if (stopped_) return;
    erased_ = compacted;
    drops_ = parts_.drops();
    began_ = environment_.loop.clock().now();
    if (served_.empty()) return begin();
    parts_.erase_from_database([this](const Status& erased) {
      if (erased_.ok()) erased_ = erased;
      if (!stopped_) begin();
    });
  });
}

// Value files are left out: ValueLogGc reclaims their space.
uint64_t Defragmenter::dead_bytes() const {
  const uint64_t apart = engine_.apart_bytes(), rows = parts_.size_bytes() - apart;
  const uint64_t in_use = parts_.in_use_bytes();
  return rows - std::min(rows, in_use - std::min(in_use, apart));
}

void Defragmenter::run_if_worthwhile(bool is_disk_short) {
  const uint64_t in_use = parts_.in_use_bytes();
  const uint64_t worthwhile = is_disk_short ? kDeadBytesMin + in_use / 16 : std::max(kDeadBytesMax, in_use);
  if (!running_ && !stopped_ && dead_bytes() >= worthwhile + unreclaimed_bytes_) start();
}

void Defragmenter::run_at_start() {
  const uint64_t threshold = config_.bootstrap_defrag_threshold_megabytes * 1024 * 1024;
  if (threshold == 0) return;
  const uint64_t size = parts_.size_bytes(), in_use = parts_.in_use_bytes();
  if (size - in_use < threshold) {
    base::log::info("Skipping defragmentation", {{"current-db-size-bytes", size},
                                                 {"current-db-size", base::size_text(size)},
                                                 {"current-db-size-in-use-bytes", in_use},
                                                 {"current-db-size-in-use", base::size_text(in_use)},
                                                 {"bootstrap-defrag-threshold-bytes", threshold},
                                                 {"bootstrap-defrag-threshold", base::size_text(threshold)}});
    return;
  }
  if (!running_) start();
}

void Defragmenter::begin() {
  if (const std::optional<std::string> text = FAILPOINT_TEXT(defragOpenFileError))
    return fail(Status(base::Code::kUnknown, *text));
  size_before_ = parts_.size_bytes();
  in_use_before_ = parts_.in_use_bytes();
  base::log::info("defragmenting", {{"path", path_of(config_)},
                                    {"current-db-size-bytes", size_before_},
                                    {"current-db-size", base::size_text(size_before_)},
                                    {"current-db-size-in-use-bytes", in_use_before_},
                                    {"current-db-size-in-use", base::size_text(in_use_before_)}});
  slices_ = std::make_unique<storage::Slices>(engine_, kDefragmentSliceBytes);
  more_ = lacks_space_ = false;
  // Flush the memtable first, because range sizes count only rows in tables.
  environment_.engine_writer().submit(
      [this, is_requested = !served_.empty()] {
        more_ = !is_requested || has_dropped_rows();
        if (!more_) return;
        if (is_requested) engine_.mark_value_garbage();
        compact({});
      },
      [this] { on_copied(); });
}

// Commit thread. Rewritten rows take twice their space for a while, and LevelDB refuses all writes once it runs out of space.
void Defragmenter::compact(const storage::Slices::Range& range) {
  const base::Result<uint64_t> free_bytes = environment_.files.free_bytes(path_of(config_));
  lacks_space_ = free_bytes.ok() && *free_bytes < kDefragmentFreeBytesMin;
  if (!lacks_space_) status_ = engine_.compact(range.begin, range.limit);
}

void Defragmenter::on_copied() {
  FAILPOINT(defragBeforeCopy);  // No slice is rewritten yet. A sleep in begin() would hold back the new health status.
  if (const std::optional<std::string> text = FAILPOINT_TEXT(defragdbFail)) return fail(Status(base::Code::kUnknown, *text));
  on_slice();
}

void Defragmenter::next() {
  if (stopped_) return;
  environment_.engine_writer().submit(
      [this] {
        const std::optional<storage::Slices::Range> range = lacks_space_ ? std::nullopt : slices_->next();
        if (range.has_value()) return compact(*range);
        const base::Result<bool> collected = engine_.collect_value_garbage(storage::Engine::GcLevel::kFull);
        status_ = collected.status();
        more_ = collected.ok() && *collected;
        lacks_space_ = lacks_space_ || engine_.lacks_room_for_values();
      },
      [this] { on_slice(); });
}

void Defragmenter::on_slice() {
  if (!status_.ok()) base::fatal("store: the state of the disk is unknown after a failed write: " + status_.to_string());
  if (stopped_) return;
  // After each step, because a repair may end the damage once its file has been passed over.
  if (erased_.ok() && parts_.has_damage()) {
    erased_ =
        Status(base::Code::kDataLoss, "the store is damaged, so files with compacted values may remain; run `etcdctl doctor`");
  }
  if (!more_ && lacks_space_) {
    const Status error(base::Code::kResourceExhausted, "no space left on device: defragmentation needs " +
                                                           base::size_text(kDefragmentFreeBytesMin) +
                                                           " of free space, and room for the live part of one value file");
    base::log::warn("cannot defragment", {{"path", path_of(config_)}, {"error", error}});
    return fail(error);
  }
  if (!more_ && served_.empty()) return finish();
  if (!more_ && !has_dropped_rows()) return erase_copies();
  if (more_) {
    environment_.loop.after(kDefragmentPause, [this] { next(); });
    return;
  }
  // A compaction that has begun meanwhile reads the old files too. Unlike a client, it is certain to end.
  parts_.when_compacted([this](const Status&) {
    if (!stopped_) remove_old_files(environment_.loop.clock().now() + kOldReadersPatience, [this] { erase_copies(); });
  });
}

// Calls `done`, if any, by `patience_until`, and goes on until the last old reader has ended.
void Defragmenter::remove_old_files(base::Instant patience_until, std::function<void()> done) {
  static constexpr base::Duration kLatePause = std::chrono::seconds(1);
  struct Outcome {
    bool is_read = false;
    Status status;
  };
  const auto outcome = std::make_shared<Outcome>();
  const bool is_due = done != nullptr && environment_.loop.clock().now() >= patience_until;
  environment_.engine_writer().submit(
      [this, outcome, is_due] {
        outcome->is_read = engine_.has_old_readers();
        if (!outcome->is_read || is_due) outcome->status = engine_.remove_old_files();
      },
      [this, outcome, is_due, patience_until, done = std::move(done)] {
        if (!outcome->status.ok()) base::fatal("store: cannot delete old files: " + outcome->status.to_string());
        if (stopped_) return;
        if (done != nullptr && outcome->is_read && !is_due) {
          environment_.loop.after(kDefragmentPause, [this, patience_until, done] {
            if (!stopped_) remove_old_files(patience_until, done);
          });
          return;
        }
        if (outcome->is_read) {
          if (is_due) {
            const Status kept(base::Code::kAborted,
                              "a long read keeps files with compacted values; they are deleted when it ends");
            base::log::warn(kept.text());
            if (erased_.ok()) erased_ = kept;
          }
          environment_.loop.cancel(readers_timer_);
          readers_timer_ = environment_.loop.after(kLatePause, [this] { remove_old_files({}, nullptr); });
        }
        if (done != nullptr) done();
      });
}

void Defragmenter::erase_copies() {
  const auto erase_copies = [this] {
    if (stopped_) return;
    parts_.erase_copies([this] {
      if (erased_.ok()) erased_drops_ = drops_;
      if (!stopped_) finish();
    });
  };
  has_dropped_rows() ? parts_.erase_from_index(erase_copies) : erase_copies();
}

void Defragmenter::finish() {
  FAILPOINT(defragBeforeRename);
  const base::Duration took = environment_.loop.clock().now() - began_;
  const uint64_t size = parts_.size_bytes(), in_use = parts_.in_use_bytes();
  unreclaimed_bytes_ = size - in_use;
  environment_.metrics.defrag_inflight.set(0);
  environment_.metrics.defrag_duration.observe_ns(took.count());
  base::log::info("finished defragmenting directory",
                  {{"path", path_of(config_)},
                   {"current-db-size-bytes-diff", difference(size, size_before_)},
                   {"current-db-size-bytes", size},
                   {"current-db-size", base::size_text(size)},
                   {"current-db-size-in-use-bytes-diff", difference(in_use, in_use_before_)},
                   {"current-db-size-in-use-bytes", in_use},
                   {"current-db-size-in-use", base::size_text(in_use)},
                   base::log::Field::duration("took", took.count())});
  notify_waiters(erased_);
}

void Defragmenter::fail(const Status& error) {
  environment_.metrics.defrag_inflight.set(0);
  notify_waiters(error);
}

void Defragmenter::notify_waiters(const Status& status) {
  slices_.reset();
  running_ = false;
  for (const Done& done : std::exchange(served_, {})) done(status);
  if (!running_ && !waiting_.empty()) start();
}

void Defragmenter::stop() {
  stopped_ = true;
  environment_.loop.cancel(readers_timer_);
  for (const Done& done : std::exchange(served_, {})) done(errors::stopped());
  for (const Done& done : std::exchange(waiting_, {})) done(errors::stopped());
}

}  // namespace member
