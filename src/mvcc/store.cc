#include "mvcc/store.h"

#include <algorithm>
#include <exception>
#include <utility>

#include "base/crc32c.h"
#include "base/failpoint/failpoint.h"
#include "base/fiber.h"
#include "base/no_wait.h"
#include "base/verify.h"
#include "mvcc/compaction_task.h"
#include "mvcc/damaged_row.h"
#include "mvcc/dropped_versions.h"
#include "mvcc/range_reader.h"
#include "mvcc/request.h"
#include "storage/backend.h"
#include "storage/keyspace.h"
#include "wire/codec.h"

namespace mvcc {
namespace {

using base::Code;
using base::LeaseId;
using base::Result;
using base::Status;
using storage::Bucket;

constexpr size_t kEraseUnits = 2;  // see Fiber::worked()

}  // namespace

Store::Store(storage::Backend& backend, const Options& options)
    : backend_(backend), options_(options), hot_(options.hot_bytes_max) {}

Store::~Store() { VERIFY(readers_.empty()); }

// --- start ---

Status Store::recover() {
  VERIFY(!recovered_);
  Result<std::unique_ptr<StoreImage>> image = StoreImage::read(*backend_.view());
  if (!image.ok()) return image.status();
  adopt(**image);
  return recover_stamps();
}

std::unique_ptr<StoreImage> Store::restart(std::unique_ptr<StoreImage> image) {
  VERIFY(!in_write_ && !compaction_running_);
  hot_.clear();
  scheduled_.reset();
  adopt(*image);
  if (!readers_.empty()) {
    const auto replaced = std::make_shared<RangeReader::ReplacedIndex>();
    replaced->index.swap(image->index);
    replaced->dropped = std::move(dropped_);
    for (RangeReader* reader : std::exchange(readers_, {})) reader->detach(replaced);
  }
  return image;
}

void Store::adopt(StoreImage& image) {
  recovered_ = true;
  if (leases_ != nullptr) image.attach_keys(*leases_);
  index_.swap(image.index);
  finished_ = compacted_ = image.finished_compact;
  scheduled_revision_ = image.scheduled_compact;
  // Rows up to a compaction may all be gone: its revision is still the least the current one can be.
  current_ = newest_ = std::max({image.newest, finished_, scheduled_revision_});
  if (scheduled_revision_ > finished_) {
    // Interrupted: once more, over what is left; the rows for its hash are not all there.
    scheduled_ = Scheduled{scheduled_revision_, finished_, false};
    compacted_ = scheduled_revision_;
  } else if (image.has_leftovers) {
    scheduled_ = Scheduled{finished_, finished_, false};
  }
  trimmed_ = compacted_;
}

// --- reading ---

// Null: there is no such row.
Result<PairBytes> Store::load_pair(Revision revision) const {
  auto pair = std::make_shared<std::string>();
  const Result<bool> found = backend_.find(RowKey(revision, false).view(), pair.get());
  if (base::NoWait::refused()) return base::NoWait::error();
  if (!found.ok()) return found.status();
  return *found ? PairBytes(std::move(pair)) : nullptr;
}

Result<PairBytes> Store::load(const KeyRecord& record, const Version& version) const {
  const bool newest = version.revision() == record.newest.revision();
  if (newest && record.hot != 0) {
    ++statistics_.hot_hits;
    return PairBytes(hot_.get(record));
  }
  ++statistics_.hot_misses;
  Result<PairBytes> pair = load_checked(version, record.key());
  if (pair.ok()) keep_hot(record, version, *pair);
  return pair;
}

Result<PairBytes> Store::load_checked(const Version& version, std::string_view key) const {
  Result<PairBytes> pair = load_pair(version.revision());
  if (!pair.ok()) return unreadable(pair.status(), key);
  if (*pair == nullptr || (*pair)->size() != version.size) return unreadable(report_damaged_row(*this, version.main), key);
  return pair;
}

Result<PairBytes> Store::try_load(const KeyRecord& record, const Version& version) const {
  if (!has_fetcher() || has_hot(record, version)) return load(record, version);
  const base::NoWait no_wait;
  return load(record, version);
}

std::optional<PairBytes> Store::try_load_pair(Revision revision) const {
  std::optional<base::NoWait> no_wait;
  if (has_fetcher()) no_wait.emplace();
  Result<PairBytes> pair = load_pair(revision);
  return pair.ok() ? std::optional(std::move(*pair)) : std::nullopt;
}

Result<PairBytes> Store::load_or_pause(const KeyRecord& record, const Version& version) const {
  if (!base::Fiber::inside()) return load(record, version);
  if (Result<PairBytes> cached = try_load(record, version); cached.ok() || cached.status() != base::NoWait::error()) {
    return cached;
  }
  const auto cold = std::make_shared<ColdRows>(ColdRows{{{version}}, backend_.view()});
  wait_for(cold);
  PairBytes pair = cold->find(version);
  if (pair == nullptr) return load(record, version);
  keep_hot(record, version, pair);
  return pair;
}

Result<std::vector<ColdRows::Row>> Store::load_or_pause(std::span<const Version> versions) const {
  std::vector<ColdRows::Row> rows;
  for (const Version& version : versions) rows.push_back({version});
  std::optional<base::NoWait> no_wait;
  if (has_fetcher() && base::Fiber::inside()) no_wait.emplace();
  ColdRows::read(*backend_.view(), rows);
  if (base::NoWait::refused()) {
    no_wait.reset();
    const auto cold = std::make_shared<ColdRows>(ColdRows{rows, backend_.view()});
    wait_for(cold);
    if (cold->is_fetched) rows = std::move(cold->rows);
  }
  no_wait.reset();
  for (ColdRows::Row& row : rows) {
    if (row.pair != nullptr) continue;
    Result<PairBytes> pair = load_checked(row.version, {});
    if (!pair.ok()) return pair.status();
    row.pair = std::move(*pair);
  }
  return rows;
}

void Store::wait_for(const std::shared_ptr<ColdRows>& rows) const {
  ++statistics_.waits;
  base::Fiber::wait([&](std::function<void()> wake) { fetcher_->fetch(rows, std::move(wake)); });
  rows->view.reset();
}

// Keeping a value for later is no change that anybody can see.
void Store::keep_hot(const KeyRecord& record, const Version& version, PairBytes pair) const {
  if (record.hot == 0 && record.is_newest(version)) hot_.set_missed(const_cast<KeyRecord&>(record), std::move(pair));
}

bool Store::admits_list(std::string_view key, std::string_view range_end, const KeyIndex::Totals& size) const {
  return size.live == 1 || hot_.admits_list(base::crc32c_extend(base::crc32c(key), range_end), size.live, size.bytes);
}

// --- compaction ---

Status Store::compact(int64_t revision) {
  if (revision <= compacted_) return errors::compacted();
  if (revision > current_) return errors::future_revision();
  const bool previous_completed = scheduled_revision_ == finished_;
  scheduled_ = Scheduled{revision, compacted_, previous_completed};
  compacted_ = scheduled_revision_ = revision;
  pin_readers(revision);
  stamps_.forget_conflicts_up_to(revision);
  storage::put_row(backend_, Bucket::kMeta, kScheduledCompactRow, RowKey({revision, 0}, false).in_bucket());
  FAILPOINT(compactBeforeCommitScheduledCompact);
  for (Observer* observer : observers_) observer->on_compact(revision);
  return {};
}

std::unique_ptr<CompactionTask> Store::next_compaction() {
  if (compaction_running_ || !scheduled_) return nullptr;
  const Scheduled next = *scheduled_;
  scheduled_.reset();
  return std::unique_ptr<CompactionTask>(new CompactionTask(*this, next.revision, next.previous, next.previous_completed));
}

bool Store::may_step_compaction(int64_t revision) const { return !in_write_ && (held_.empty() || *held_.begin() >= revision); }

void Store::pin_readers(int64_t revision) {
  std::shared_ptr<const storage::View> view;
  for (RangeReader* reader : readers_) {
    if (reader->view_ != nullptr || reader->before_.main > revision) continue;
    if (view == nullptr) view = backend_.view();
    reader->use_view(view);
  }
}

// Before a record loses what a reader at an older revision may still come to.
void Store::save_dropped(const KeyRecord& record, Revision last_dropped) {
  std::optional<Revision> saved_for;  // Neighbours in the list often read the same revision.
  for (const RangeReader* reader : readers_) {
    if (reader->before_ == saved_for || !reader->may_visit(record.key())) continue;
    saved_for = reader->before_;
    const std::optional<Located> at = record.find_before(reader->before_);
    if (!at || at->version.revision() > last_dropped) continue;
    if (dropped_ == nullptr) dropped_ = std::make_shared<DroppedVersions>();
    dropped_->add(record.key(), {*at, reader->before_});
  }
}

// One step of forgetting what was saved for readers that have ended. True: done.
bool Store::sweep_dropped() {
  constexpr size_t kChecksPerStep = 4096;
  const auto is_needed = [this](std::string_view key, const DroppedVersions::Entry& entry) {
    return std::ranges::any_of(readers_, [&](const RangeReader* reader) {
      return entry.at.version.revision() < reader->before_ && reader->before_ <= entry.seen_before && reader->may_visit(key);
    });
  };
  return dropped_ == nullptr || dropped_->sweep(1 + kChecksPerStep / (1 + readers_.size()), is_needed);
}

// --- writing ---

Store::WriteTxn::WriteTxn(Store& store) : store_(store), main_(store.current_ + 1) {
  VERIFY(store.recovered_ && !store.in_write_);
  store.in_write_ = true;
}

Store::WriteTxn::~WriteTxn() { VERIFY(committed_ || std::uncaught_exceptions() > 0); }

Revision Store::WriteTxn::next_revision() {
  store_.newest_ = main_;
  ++store_.statistics_.rows;
  return {main_, sub_++};
}

void Store::WriteTxn::put(std::string_view key, std::string_view value, LeaseId lease) {
  VERIFY(!committed_);
  KeyIndex& index = store_.index_;
  KeyRecord& record = index.find_or_make(key);
  const bool existed = record.live();
  const Version before = record.newest;
  const LeaseId old_lease(std::exchange(record.lease, lease.value()));
  PairBytes prev_pair = store_.hot_.drop(record);

  const Revision revision = next_revision();
  const wire::KeyValue pair{key,          existed ? record.created : main_, main_, existed ? record.key_version + 1 : 1, value,
                            lease.value()};
  PairBytes bytes = std::make_shared<const std::string>(wire::encode(pair));
  store_.backend_.put_shared(RowKey(revision, false).view(), bytes);
  index.put(record, make_version(revision, bytes->size(), false, lease != base::kNoLease));
  store_.hot_.set(record, bytes);
  ++store_.statistics_.puts;
  store_.statistics_.put_bytes += key.size() + value.size();

  if (old_lease != lease && store_.leases_ != nullptr) {
    if (old_lease != base::kNoLease) store_.leases_->detach(old_lease, record.key());
    if (lease != base::kNoLease) store_.leases_->attach(lease, record.key());
  }
  if (!tells_events()) return;
  Event event{false, record.key(), std::move(bytes), pair.create_revision, {}, {}};
  if (existed) {
    event.prev = before.revision();
    event.prev_pair = std::move(prev_pair);
  }
  events_.push_back(std::move(event));
}

int64_t Store::WriteTxn::delete_range(std::string_view key, std::string_view range_end) {
  VERIFY(!committed_);
  ++store_.statistics_.deletes;
  const KeyRange range = KeyRange::of(key, range_end);
  if (range.single) {
    KeyRecord* record = store_.index_.find(key);
    if (record == nullptr || !record->live()) return 0;
    erase(*record);
    return 1;
  }
  // Nothing moves in the index while records are buried, nor in pauses: only transactions and compactions do that, and both
  // wait. So the cursor stays true.
  KeyIndex::Cursor at = store_.index_.lower_bound(key);
  if (at.valid() && !at.record().live()) at.next_live();
  int64_t deleted = 0;
  for (; at.valid() && range.contains(at.record().key()); at.next_live()) {
    erase(at.record());
    ++deleted;
    base::Fiber::worked(kEraseUnits);
  }
  return deleted;
}

bool Store::WriteTxn::tells_events() {
  if (store_.observers_.empty() || too_many_events_) return false;
  if (events_.size() < kEventsMax) return true;
  too_many_events_ = true;
  events_ = {};
  return false;
}

void Store::WriteTxn::erase(KeyRecord& record) {
  const std::string_view key = record.key();
  const Version before = record.newest;
  const bool is_told = tells_events();
  const LeaseId lease(record.lease);
  if (lease != base::kNoLease && store_.leases_ != nullptr) store_.leases_->detach(lease, key);
  PairBytes prev_pair = store_.hot_.drop(record);
  const Revision revision = next_revision();
  row_.clear();
  wire::append(wire::KeyValue{key, 0, 0, 0, {}, 0}, row_);
  store_.backend_.put(RowKey(revision, true).view(), row_);
  store_.index_.bury(record, make_version(revision, row_.size(), true, false));
  if (!is_told) return;
  auto pair = std::make_shared<const std::string>(wire::encode(wire::KeyValue{key, 0, main_, 0, {}, 0}));
  events_.push_back({true, key, std::move(pair), 0, before.revision(), std::move(prev_pair)});
}

void Store::WriteTxn::commit() {
  VERIFY(!committed_);
  committed_ = true;
  store_.in_write_ = false;
  if (!wrote()) return;
  FAILPOINT(beforeWritebackBuf);
  store_.current_ = main_;
  store_.stamps_.add(main_, store_.stamp_);
  FAILPOINT(afterWritebackBuf);
  for (Observer* observer : store_.observers_) observer->on_commit(main_, events_);
}

}  // namespace mvcc
