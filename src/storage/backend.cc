#include "storage/backend.h"

#include <algorithm>
#include <utility>

#include "base/failpoint/failpoint.h"
#include "base/verify.h"
#include "storage/keyspace.h"
#include "storage/leveldb/seal.h"
#include "storage/pending.h"

namespace storage {

using base::Result;
using base::Status;
using pending::Probe;
using pending::Row;
using pending::Rows;

namespace {

constexpr uint64_t kRowOverheadBytes = 8;  // lengths and kind in the engine's log

// The rows of a View and its engine snapshot as one ascending sequence; the newest source that has a key decides.
class MergedIterator final : public EngineIterator {
 public:
  // `base`: over `snapshot`.
  MergedIterator(std::vector<std::shared_ptr<const Rows>> newest_first, std::shared_ptr<const EngineSnapshot> snapshot,
                 std::unique_ptr<EngineIterator> base)
      : rows_(std::move(newest_first)), at_(rows_.size()), snapshot_(std::move(snapshot)), base_(std::move(base)) {}

  void seek(std::string_view key) override {
    const Probe probe(key);
    for (size_t i = 0; i < rows_.size(); ++i) at_[i] = rows_[i]->lower_bound(probe);
    base_->seek(key);
    settle();
  }

  void seek_to_last_before(std::string_view limit) override {
    // The last key below the limit in any source; if that is erased, look below it.
    std::string below(limit);
    for (;;) {
      base_->seek_to_last_before(below);
      bool found = base_->valid();
      std::string best = found ? std::string(base_->key()) : std::string();
      for (const auto& rows : rows_) {
        const size_t position = rows->lower_bound(Probe(below));
        if (position == 0) continue;
        const std::string_view key = rows->at(position - 1).key();
        if (!found || key > best) best = key;
        found = true;
      }
      if (!found || !base_->status().ok()) {
        current_ = kEnd;
        return;
      }
      seek(best);
      if (valid() && key() == best) return;
      below = std::move(best);
    }
  }

  bool valid() const override { return current_ != kEnd; }

  void next() override {
    VERIFY(valid());
    if (rows_.empty()) {
      base_->next();
    } else {
      advance_past(key());
    }
    settle();
  }

  bool find(std::string_view key) override {
    for (const auto& rows : rows_) {
      found_ = rows->find(Probe(key));
      if (found_ == nullptr) continue;
      current_ = found_->erased() ? kEnd : kFound;
      return current_ == kFound;
    }
    current_ = base_->find(key) ? kBase : kEnd;
    return current_ == kBase;
  }

  std::string_view key() const override { return current_ == kBase ? base_->key() : row().key(); }
  std::string_view value() const override { return current_ == kBase ? base_->value() : row().value(); }
  size_t value_bytes() const override { return current_ == kBase ? base_->value_bytes() : row().value().size(); }
  uint32_t extend_crc(uint32_t crc) const override {
    return current_ == kBase ? base_->extend_crc(crc) : EngineIterator::extend_crc(crc);
  }
  Status copy_value(char* to) const override {
    return current_ == kBase ? base_->copy_value(to) : EngineIterator::copy_value(to);
  }
  Status status() const override { return base_->status(); }

 private:
  static constexpr size_t kEnd = SIZE_MAX;
  static constexpr size_t kBase = SIZE_MAX - 1;
  static constexpr size_t kFound = SIZE_MAX - 2;  // by find(), which moves no source

  const Row& row() const { return current_ == kFound ? *found_ : rows_[current_]->at(at_[current_]); }

  // Moves every source that stands on `key` behind it. The key's own source moves last: it owns the bytes.
  void advance_past(std::string_view key) {
    for (size_t i = 0; i < rows_.size(); ++i) {
      if (i != current_ && at_[i] < rows_[i]->size() && rows_[i]->at(at_[i]).key() == key) ++at_[i];
    }
    if (current_ != kBase && base_->valid() && base_->key() == key) base_->next();
    if (current_ == kBase) {
      base_->next();
    } else {
      ++at_[current_];
    }
  }

  // Finds the source of the smallest key, the newest if several have it, and passes over erased ones.
  void settle() {
    for (;;) {
      current_ = kEnd;
      const bool has_base = base_->valid();
      if (!has_base && !base_->status().ok()) return;
      std::string_view smallest;
      for (size_t i = 0; i < rows_.size(); ++i) {
        if (at_[i] >= rows_[i]->size()) continue;
        const std::string_view key = rows_[i]->at(at_[i]).key();
        if (current_ == kEnd || key < smallest) {
          current_ = i;
          smallest = key;
        }
      }
      if (has_base && (current_ == kEnd || base_->key() < smallest)) current_ = kBase;
      if (current_ == kEnd || current_ == kBase || !row().erased()) return;
      advance_past(row().key());
    }
  }

  const std::vector<std::shared_ptr<const Rows>> rows_;  // newest first
  std::vector<size_t> at_;
  const std::shared_ptr<const EngineSnapshot> snapshot_;
  const std::unique_ptr<EngineIterator> base_;
  size_t current_ = kEnd;
  const Row* found_ = nullptr;
};

class SealedRows final : public Changes {
 public:
  SealedRows(const Rows& rows, std::string_view seal) : rows_(rows), seal_(seal) {}
  void for_each(const Visit& visit) const override {
    rows_.for_each(visit);
    visit(kSealKey, seal_, false);
  }
  size_t bytes() const override { return rows_.bytes() + kSealKey.size() + seal_.size(); }
  bool empty() const override { return false; }

 private:
  const Rows& rows_;
  const std::string_view seal_;
};

// A stamp counts as a part of its revision.
bool is_revision_or_lease(std::string_view key) {
  const auto bucket = static_cast<Bucket>(key.front());
  return bucket == Bucket::kKey || bucket == Bucket::kLease || bucket == Bucket::kStamps;
}

// Every commit replaces these rows.
bool is_applied_position(std::string_view key) {
  return key == kLastRequestKey || (key.starts_with(static_cast<char>(Bucket::kMeta)) &&
                                    (key.substr(1) == "consistent_index" || key.substr(1) == "term"));
}

bool take(const Row& row, std::string* value) {
  if (row.erased()) return false;
  value->assign(row.value());
  return true;
}

}  // namespace

View::View(std::vector<std::shared_ptr<const Rows>> newest_first, const Engine& engine,
           std::shared_ptr<const EngineSnapshot> snapshot)
    : newest_first_(std::move(newest_first)),
      engine_(engine),
      snapshot_(snapshot != nullptr ? std::move(snapshot) : engine.snapshot()) {}

Result<bool> View::get(std::string_view key, std::string* value) const {
  const Probe probe(key);
  for (const auto& rows : newest_first_) {
    if (const Row* row = rows->find(probe)) return take(*row, value);
  }
  return engine_.get(key, value, snapshot_.get());
}

std::unique_ptr<EngineIterator> View::iterate() const {
  return std::make_unique<MergedIterator>(newest_first_, snapshot_, engine_.iterate(snapshot_.get()));
}

std::unique_ptr<EngineIterator> View::iterate_outlines() const {
  return std::make_unique<MergedIterator>(newest_first_, snapshot_, engine_.iterate_outlines(snapshot_.get()));
}

size_t Commit::bytes() const { return rows_->bytes(); }

const Changes& Commit::rows() const { return *rows_; }

Backend::Backend(Engine& engine, const BackendOptions& options)
    : engine_(engine), options_(options), batch_(std::make_unique<pending::Batch>()) {
  VERIFY(options_.commit_changes_max > 0 && options_.pending_bytes_max >= options_.commit_bytes_max);
}

Backend::~Backend() = default;

void Backend::put(std::string_view key, std::string_view value) { put_row(key, value, nullptr); }

void Backend::put_shared(std::string_view key, const pending::SharedValue& value) { put_row(key, *value, value); }

void Backend::put_row(std::string_view key, std::string_view value, const pending::SharedValue& owner) {
  FAILPOINT(beforeBucketPut);
  batch_->put(key, value, false, owner);
  if (!is_revision_or_lease(key)) {
    may_wait_ = false;
    drops_rows_ = drops_rows_ || !is_applied_position(key);
  }
  ++changes_;
  row_bytes_ += kRowOverheadBytes + key.size() + value.size();
}

void Backend::erase(std::string_view key) {
  batch_->put(key, {}, true);
  may_wait_ = may_wait_ && key.starts_with(static_cast<char>(Bucket::kLease));  // A compaction's erasures free space.
  ++changes_;
  ++erased_;
  drops_rows_ = true;
  row_bytes_ += kRowOverheadBytes + key.size();
}

std::optional<bool> Backend::get_pending(std::string_view key, std::string* value) const {
  const Probe probe(key);
  if (const Row* row = batch_->find(probe)) return take(*row, value);
  for (auto it = sealed_.rbegin(); it != sealed_.rend(); ++it) {
    if (const Row* row = (*it)->find(probe)) return take(*row, value);
  }
  if (running_ != nullptr) {
    if (const Row* row = running_->rows_->find(probe)) return take(*row, value);
  }
  return std::nullopt;
}

Result<bool> Backend::get(std::string_view key, std::string* value) const {
  const std::optional<bool> found = get_pending(key, value);
  return found ? Result<bool>(*found) : engine_.get(key, value, frozen_.get());
}

Result<bool> Backend::find(std::string_view key, std::string* value) const {
  const std::optional<bool> found = get_pending(key, value);
  return found ? Result<bool>(*found) : engine_.find(key, value, frozen_.get());
}

// Small pieces are merged into the piece before them, so that however many views are taken, a piece is at least twice as long
// as the next: the number of pieces stays logarithmic, and each row is moved a logarithmic number of times.
void Backend::seal() const {
  if (batch_->empty()) return;
  std::shared_ptr<const Rows> rows = batch_->seal();
  while (!sealed_.empty() && sealed_.back()->size() < 2 * rows->size()) {
    rows = Rows::merge(*sealed_.back(), *rows);
    sealed_.pop_back();
  }
  sealed_.push_back(std::move(rows));
}

std::shared_ptr<const View> Backend::view() const {
  seal();
  std::vector<std::shared_ptr<const Rows>> newest_first(sealed_.rbegin(), sealed_.rend());
  // The engine may hold the running commit already or not yet; its rows are the same either way.
  if (running_ != nullptr) newest_first.push_back(running_->rows_);
  return std::make_shared<const View>(std::move(newest_first), engine_, frozen_);
}

base::Duration Backend::commit_interval() const {
  const bool is_small = may_wait_ && row_bytes_ < options_.small_commit_bytes;
  return is_small ? std::max(options_.small_commit_interval, options_.commit_interval) : options_.commit_interval;
}

bool Backend::commit_due(base::Instant now) {
  if (running_ != nullptr || changes_ == 0 || failed_) return false;
  if (!waiting_since_.has_value()) waiting_since_ = now;
  return now - *waiting_since_ >= commit_interval() || changes_ - erased_ / 4 * 3 >= options_.commit_changes_max ||
         pending_bytes() >= options_.commit_bytes_max;
}

std::optional<base::Instant> Backend::commit_deadline(base::Instant now) {
  if (running_ != nullptr || changes_ == 0 || failed_) return std::nullopt;
  if (commit_due(now)) return now;
  return *waiting_since_ + commit_interval();
}

// All that is pending, as one piece; null: nothing is.
std::shared_ptr<const Rows> Backend::take_rows() {
  seal();
  if (sealed_.empty()) return nullptr;
  std::shared_ptr<const Rows> rows = std::move(sealed_.back());
  sealed_.pop_back();
  for (; !sealed_.empty(); sealed_.pop_back()) rows = Rows::merge(*sealed_.back(), *rows);
  return rows;
}

std::shared_ptr<Commit> Backend::begin_commit(uint64_t tag) {
  VERIFY(running_ == nullptr && frozen_ == nullptr && !failed_);
  FAILPOINT(beforeStartDBTxn);
  std::shared_ptr<const Rows> rows = take_rows();
  if (rows == nullptr) return nullptr;
  running_ = std::make_shared<Commit>(tag, std::move(rows));
  running_->drops_rows_ = std::exchange(drops_rows_, false);
  {
    const std::lock_guard hold(seal_mutex_);
    running_->seal_ = seal_;
  }
  batch_->start_commit();
  changes_ = erased_ = 0;
  running_row_bytes_ = std::exchange(row_bytes_, 0);
  waiting_since_.reset();
  may_wait_ = true;
  stays_whole_ = false;
  FAILPOINT(afterStartDBTxn);
  return running_;
}

std::shared_ptr<Commit> Backend::begin_ahead() {
  if (running_ != nullptr || frozen_ != nullptr || failed_ || stays_whole_ || batch_->bytes() < options_.commit_bytes_max) {
    return nullptr;
  }
  constexpr auto kRevisions = static_cast<char>(Bucket::kKey);
  std::shared_ptr<const Rows> revisions = sealed_.empty() ? batch_->take_most(kRevisions) : nullptr;
  std::shared_ptr<const Rows> others = take_rows();
  if (revisions == nullptr) {
    if (others == nullptr) return nullptr;
    const std::shared_ptr<const Rows> all = std::move(others);
    revisions = all->select([](const Row& row) { return !row.erased() && row.key().front() == kRevisions; });
    others = all->select([](const Row& row) { return row.erased() || row.key().front() != kRevisions; });
  }
  const size_t others_size = others == nullptr ? 0 : others->size();
  if (revisions->size() <= others_size || !is_last(*revisions)) {
    stays_whole_ = true;
    if (!revisions->empty()) sealed_.push_back(std::move(revisions));
    if (others_size > 0) sealed_.push_back(std::move(others));
    return nullptr;
  }
  running_ = std::make_shared<Commit>(0, std::move(revisions), /*is_ahead=*/true);
  batch_->start_commit();
  changes_ = erased_ = 0;
  running_row_bytes_ = std::exchange(row_bytes_, 0);
  for (size_t i = 0; i < others_size; ++i) {  // They wait for the commit.
    const Row& row = others->at(i);
    if (row.erased()) {
      erase(row.key());
    } else {
      put(row.key(), row.value());
    }
  }
  return running_;
}

// Whether the engine has nothing from there on in the same bucket.
bool Backend::is_last(const Rows& rows) const {
  const std::string_view first = rows.at(0).key();
  const std::unique_ptr<EngineIterator> row = engine_.iterate_outlines();
  row->seek(first);
  return row->status().ok() && (!row->valid() || row->key().front() != first.front());
}

Status Backend::run(const Commit& commit) {
  if (commit.is_ahead_) return engine_.write_ahead(*commit.rows_);
  FAILPOINT(beforeCommit);
  // bbolt's own: its file cannot grow, its meta page cannot be written.
  if (const auto text = FAILPOINT_TEXT(lackOfDiskSpace)) return Status(base::Code::kResourceExhausted, *text);
  if (const auto text = FAILPOINT_TEXT(beforeWriteMetaError)) return Status(base::Code::kInternal, *text);
  const bool has_seal = commit.seal_ != nullptr && !commit.seal_->empty();
  Status done = has_seal ? engine_.write(SealedRows(*commit.rows_, *commit.seal_), /*sync=*/true)
                         : engine_.write(*commit.rows_, /*sync=*/true);
  {
    const std::lock_guard hold(seal_mutex_);
    is_sealed_ = done.ok() && commit.seal_ == seal_;
  }
  FAILPOINT(afterCommit);
  return done;
}

void Backend::keep_seal(std::string text) {
  const std::lock_guard hold(seal_mutex_);
  seal_ = std::make_shared<const std::string>(std::move(text));
  is_sealed_ = false;
}

bool Backend::is_sealed() const {
  const std::lock_guard hold(seal_mutex_);
  return is_sealed_;
}

void Backend::finish_commit(std::shared_ptr<Commit> commit, const Status& done) {
  VERIFY(commit != nullptr && commit == running_);
  if (done.ok()) {
    drops_ += commit->drops_rows_ ? 1 : 0;
    running_.reset();
    running_row_bytes_ = 0;
  } else {
    failed_ = true;
  }
}

Status Backend::commit_now(uint64_t tag) {
  std::shared_ptr<Commit> commit = begin_commit(tag);
  if (commit == nullptr) return {};
  Status done = run(*commit);
  finish_commit(std::move(commit), done);
  return done;
}

void Backend::freeze() {
  VERIFY(running_ == nullptr && frozen_ == nullptr);
  frozen_ = engine_.snapshot();
}

void Backend::thaw() {
  VERIFY(frozen_ != nullptr);
  frozen_.reset();
  ++drops_;
  keep_seal({});
  batch_ = std::make_unique<pending::Batch>();
  sealed_.clear();
  changes_ = erased_ = row_bytes_ = 0;
  waiting_since_.reset();
}

bool Backend::is_next_commit_full() const { return running_ != nullptr && batch_->bytes() >= options_.commit_bytes_max; }

size_t Backend::pending_bytes() const { return batch_->bytes() + (running_ != nullptr ? running_->bytes() : 0); }

}  // namespace storage
