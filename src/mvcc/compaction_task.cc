#include "mvcc/compaction_task.h"

#include <algorithm>
#include <utility>

#include "base/failpoint/failpoint.h"
#include "base/verify.h"
#include "mvcc/range_reader.h"
#include "mvcc/store.h"
#include "storage/backend.h"
#include "storage/keyspace.h"

namespace mvcc {

CompactionTask::CompactionTask(Store& store, int64_t revision, int64_t previous, bool previous_completed)
    : store_(store),
      revision_(revision),
      previous_(previous),
      previous_completed_(previous_completed),
      view_(store.backend().view()),
      stamp_sweep_(revision, store.stamps().tail_number()) {
  store_.compaction_running_ = true;
  // What it can be at most: growing step by step would copy megabytes in the end.
  dropped_.reserve(store_.versions() - store_.keys());
  FAILPOINT(compactAfterCommitScheduledCompact);
}

CompactionTask::~CompactionTask() {
  if (phase_ != Phase::kDone) store_.compaction_running_ = false;
}

bool CompactionTask::step() {
  switch (phase_) {
    case Phase::kIndex:
      return step_index();
    case Phase::kRows:
      return step_rows();
    case Phase::kDone:
      break;
  }
  return true;
}

bool CompactionTask::step_index() {
  if (!has_swept_) has_swept_ = store_.sweep_dropped();
  if (!has_swept_) return false;
  store_.trimmed_ = std::max(store_.trimmed_, revision_);
  KeyIndex& index = store_.index_;
  KeyIndex::Cursor at = index.lower_bound(position_);
  for (size_t seen = 0; at.valid() && seen < kIndexStep; ++seen) {
    KeyRecord& record = at.record();
    const KeyRecord::Cut cut = record.cut(revision_);
    if (cut.kept) kept_any_ = true;
    if (cut.dropped == 0) {
      at.next();
      continue;
    }
    store_.save_dropped(record, record.version(cut.dropped - 1).revision());
    for (size_t i = 0; i < cut.dropped; ++i) {
      const Version& version = record.version(i);
      dropped_.push_back({version.revision(), version.tombstone != 0});
      unerased_bytes_ += version.size;
    }
    trimmed_rows_ += cut.dropped;
    if (cut.dropped < record.versions()) {
      index.drop_oldest(record, cut.dropped);
      at.next();
      continue;
    }
    store_.hot_.drop(record);
    position_.assign(record.key());
    index.erase(record);
    at = index.lower_bound(position_);
  }
  if (at.valid()) {
    position_.assign(at.record().key());
    return false;
  }
  phase_ = Phase::kRows;
  return false;
}

void CompactionTask::read() {
  VERIFY(phase_ == Phase::kRows);
  read_status_ = {};
  if (rows_done_) return;  // Only the last step has failed.
  const bool is_at_end = read_rows();
  const int64_t seen = is_at_end ? INT64_MAX : parse_row_key(last_row_).value_or(ParsedRowKey()).revision.main;
  if (read_status_.ok()) read_status_ = stamp_sweep_.read(*view_, seen, stamp_changes_);
  if (!read_status_.ok()) return rows_.reset();
  if (!is_at_end) return;
  rows_done_ = true;
  hash_ = hasher_->hash();
  // Here, not on the core loop: these are many.
  hasher_.reset();
  dropped_ = {};
  rows_.reset();
  view_.reset();
}

// Fills batch_. True: the walk has ended, possibly with an error.
bool CompactionTask::read_rows() {
  const RowKey end({revision_ + 1, 0}, false);
  if (hasher_ == nullptr) {
    std::sort(dropped_.begin(), dropped_.end());
    hasher_ = std::make_unique<KeyHasher>(previous_, revision_, dropped_, kept_any_);
  }
  if (rows_ == nullptr) {
    rows_ = view_->iterate_outlines();  // values that are kept apart have their checksums with the rows
    rows_->seek(last_row_.empty() ? std::string(RowKey({0, 0}, false).view()) : last_row_ + '\0');
  }
  batch_.clear();
  next_ = 0;
  batch_bytes_ = 0;
  const size_t asked = store_.options().compaction_batch_rows;
  const size_t read_max = asked > 0 ? asked : kReadRowsMax, dropped_max = asked > 0 ? asked : kDroppedRowsMax;
  size_t rows = 0, bytes = 0;
  while (rows_->valid() && rows_->key() < end.view()) {
    const std::optional<ParsedRowKey> parsed = parse_row_key(rows_->key());
    if (parsed && hasher_->add(*parsed, *rows_)) {
      batch_.push_back({parsed->revision, parsed->tombstone});
      batch_bytes_ += rows_->value_bytes();
    } else if (parsed) {
      stamp_sweep_.keep(parsed->revision.main);
    }
    ++rows;
    bytes += rows_->key().size() + rows_->value().size();
    last_row_ = rows_->key();
    rows_->next();
    // A full batch is never the last, as in etcd: a pause follows it.
    if (rows == read_max || batch_.size() == dropped_max || bytes >= kReadBytesMax) return false;
  }
  read_status_ = rows_->status();
  return true;
}

bool CompactionTask::step_rows() {
  status_ = read_status_;
  // A view keeps the error of a failed read. A later one has the same rows from here up to the compacted revision.
  if (!status_.ok()) view_ = store_.backend().view();
  FAILPOINT(compactAfterAcquiredBatchTxLock);
  const size_t end = std::min(batch_.size(), next_ + kEraseStep);
  erased_ += end - next_;
  store_.statistics_.compacted_versions += end - next_;
  for (; next_ < end; ++next_) store_.backend().erase(RowKey(batch_[next_].revision, batch_[next_].tombstone).view());
  if (next_ < batch_.size()) return false;
  for (size_t i = 0; i < kEraseStep && !stamp_changes_.empty(); ++i, stamp_changes_.pop_front()) {
    store_.stamps().write(stamp_changes_.front());
  }
  if (!stamp_changes_.empty()) return false;
  unerased_bytes_ -= std::min(unerased_bytes_, std::exchange(batch_bytes_, 0));
  if (!rows_done_) {
    FAILPOINT(compactBeforeCommitBatch);
    return false;
  }
  status_ = stamp_sweep_.finish(store_.stamps());
  if (status_.ok()) finish();
  return status_.ok();
}

void CompactionTask::finish() {
  phase_ = Phase::kDone;
  FAILPOINT(compactBeforeSetFinishedCompact);
  storage::put_row(store_.backend(), storage::Bucket::kMeta, "finishedCompactRev", RowKey({revision_, 0}, false).in_bucket());
  FAILPOINT(compactAfterSetFinishedCompact);
  store_.finished_ = revision_;
  store_.compaction_running_ = false;
  if (previous_completed_) store_.hashes_.add({hash_, previous_, revision_});
}

}  // namespace mvcc
