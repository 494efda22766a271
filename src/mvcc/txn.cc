#include "mvcc/txn.h"

#include <absl/container/btree_set.h>

#include <algorithm>
#include <compare>
#include <list>
#include <span>
#include <string>
#include <utility>
#include <variant>

#include "base/fiber.h"
#include "base/no_wait.h"
#include "base/verify.h"
#include "mvcc/damaged_row.h"
#include "mvcc/key_intervals.h"

namespace mvcc {
namespace {

using base::Fiber;
using base::LeaseId;
using base::Result;
using base::Status;
using wire::Compare;
using wire::CompareResult;
using wire::CompareTarget;
using wire::RequestOp;
using wire::TxnRequest;
using Given = wire::Compare::Given;
using Nested = std::unique_ptr<TxnRequest>;
using NestedResponse = std::unique_ptr<wire::TxnResponse>;

// In the units of Fiber::worked().
constexpr size_t kCompareStep = 1000;

// The pair of a version, which points into `bytes`. It may pause.
Result<wire::KeyValue> load_parsed(const Store& store, const KeyRecord& record, Version version, PairBytes* bytes) {
  Result<PairBytes> loaded = store.load_or_pause(record, version);
  if (!loaded.ok()) return loaded.status();
  *bytes = std::move(*loaded);
  Result<wire::KeyValue> pair = parse_stored_pair(store, version.main, **bytes);
  return pair.ok() ? pair : unreadable(pair.status(), record.key());
}

// Reads what compares need beyond the index. A row that cannot be read is empty, and sets `error`.
class ComparedRows {
 public:
  ComparedRows(const Store& store, Status* error) : store_(store), error_(error) {}
  int64_t lease(const KeyRecord& record, const Version& version) {
    const std::optional<int64_t> known = known_lease(&record, version);
    return known ? *known : read(record, version).lease;
  }
  // Valid until the next call.
  wire::KeyValue read(const KeyRecord& record, const Version& version) {
    units_ += read_units(version.size);
    const Result<wire::KeyValue> pair = load_parsed(store_, record, version, &pair_);
    if (!pair.ok()) *error_ = pair.status();
    return pair.ok() ? *pair : wire::KeyValue();
  }
  size_t units() const { return units_; }

 private:
  const Store& store_;
  Status* const error_;
  PairBytes pair_;
  size_t units_ = 0;
};

std::string_view given_value(const Compare& compare) { return compare.given == Given::kValue ? compare.value : ""; }

// Each order rules out some results, so an unknown result holds.
bool satisfies(const Compare& compare, std::strong_ordering order) {
  using enum CompareResult;
  if (std::is_eq(order)) return compare.result != kNotEqual && compare.result != kLess && compare.result != kGreater;
  return compare.result != kEqual && compare.result != (std::is_lt(order) ? kGreater : kLess);
}

// `at` empty: a key that does not exist, all its numbers are 0.
bool compare_record(ComparedRows& rows, const Compare& compare, const KeyRecord* record, const std::optional<Located>& at) {
  const std::strong_ordering order = [&] {
    switch (compare.target) {
      case CompareTarget::kMod:
        return (at ? at->version.main : 0) <=> compare.number_for(Given::kModRevision);
      case CompareTarget::kCreate:
        return (at ? at->create_revision : 0) <=> compare.number_for(Given::kCreateRevision);
      case CompareTarget::kVersion:
        return (at ? at->key_version : 0) <=> compare.number_for(Given::kVersion);
      case CompareTarget::kLease:
        return (at ? rows.lease(*record, at->version) : 0) <=> compare.number_for(Given::kLease);
      case CompareTarget::kValue:
        return (at ? rows.read(*record, at->version).value : "") <=> given_value(compare);
    }
    return std::strong_ordering::equal;
  }();
  return satisfies(compare, order);
}

// Compares the values of many rows, which it reads in the order in which they are stored, so that each block is read once.
// It may pause. REQUIRES: a Hold or the applier keeps the versions.
Result<bool> compare_values(const Store& store, const Compare& compare, std::vector<Version> versions, bool keeps_pairs) {
  std::ranges::sort(versions, {}, &Version::revision);
  for (std::span<const Version> rest = versions; !rest.empty() && !Fiber::cancelled();) {
    size_t count = 0, units = 0;
    while (count < rest.size() && units < kCompareStep) units += read_units(rest[count++].size);
    const Result<std::vector<ColdRows::Row>> rows = store.load_or_pause(rest.first(count));
    if (!rows.ok()) return rows.status();
    for (const ColdRows::Row& row : *rows) {
      const Result<wire::KeyValue> parsed = parse_stored_pair(store, row.version.main, *row.pair);
      if (!parsed.ok()) return unreadable(parsed.status());
      const wire::KeyValue& pair = *parsed;
      const KeyRecord* const record = keeps_pairs ? store.index().find(pair.key) : nullptr;
      if (record != nullptr) store.keep_hot(*record, row.version, row.pair);
      if (!satisfies(compare, pair.value <=> given_value(compare))) return false;
    }
    rest = rest.subspan(count);
    Fiber::worked(units);
  }
  return true;
}

// Evaluates a compare of a single key. It may pause.
bool compare_record(const Store& store, const Compare& compare, const KeyRecord* record, const std::optional<Located>& at,
                    Status* error) {
  std::optional<ComparedRows> rows(std::in_place, store, error);
  const bool holds = compare_record(*rows, compare, record, at);
  const size_t units = rows->units();
  rows.reset();
  Fiber::worked(units);
  return holds;
}

bool reuses_pair(const wire::PutRequest& put) { return put.ignore_value || put.ignore_lease; }

// Calls visit(transaction, operation, response entry) for the operations of the chosen branches in reading order, up to the
// first error. REQUIRES: `response` was laid out for `txn`.
template <class Visit>
Status for_each_chosen(const TxnRequest& txn, wire::TxnResponse& response, const Visit& visit) {
  auto entry = response.responses.begin();
  for (const RequestOp& op : response.succeeded ? txn.success : txn.failure) {
    Status status = visit(txn, op, *entry);
    if (const auto* nested = std::get_if<Nested>(&op); nested != nullptr && status.ok()) {
      status = for_each_chosen(**nested, *std::get<NestedResponse>(*entry), visit);
    }
    if (!status.ok()) return status;
    ++entry;
  }
  return {};
}

}  // namespace

// Keys that are gone at this point of a transaction although they existed before it.
class Deleted {
 public:
  void put(std::string_view key) {
    if (!gone_.empty()) back_.insert(key);
  }
  void erase(std::string_view key, std::string_view range_end) {
    const KeyRange range = KeyRange::of(key, range_end);
    if (range.single) {
      gone_.add_key(key);
    } else {
      gone_.add(key, range.open_end ? std::string_view() : range_end);
    }
    for (auto at = back_.lower_bound(key); at != back_.end() && range.contains(*at);) at = back_.erase(at);
  }
  bool contains(std::string_view key) const { return gone_.contains(key) && !back_.contains(key); }

 private:
  std::list<std::string> ends_;
  KeyIntervals gone_{&ends_};
  absl::btree_set<std::string_view> back_;  // put again since
};

// --- deciding ---

bool Txn::holds(const Compare& compare) {
  ++store_.counters().ranges;
  const KeyRange range = KeyRange::of(compare.key, compare.range_end);
  const KeyIndex& index = store_.index();
  bool any = false;
  if (range.single) {
    const KeyRecord* record = index.find(compare.key);
    const std::optional<Located> found = record == nullptr ? std::nullopt : record->find(revision_);
    if (found) return compare_record(store_, compare, record, found, &undecided_);
  } else {
    // In steps, since what pauses between them may change the index: each begins anew behind the last key.
    std::string key;
    std::vector<Version> unread;
    std::optional<bool> keeps_pairs;
    for (bool more = true; more && !Fiber::cancelled();) {
      // Most compares end in their first step.
      const bool reads_in_batches = !key.empty() && compare.target == CompareTarget::kValue;
      KeyIndex::Cursor at = index.lower_bound(key.empty() ? compare.key : std::string_view(key));
      if (!key.empty() && at.valid() && at.record().key() == key) at.next();
      const bool present = store_.is_present(revision_);
      if (present && at.valid() && !at.record().live()) at.next_live();
      std::optional<ComparedRows> rows(std::in_place, store_, &undecided_);
      size_t records = 0;
      bool holds_so_far = true;
      for (more = false; at.valid() && range.contains(at.record().key()); present ? at.next_live() : at.next()) {
        if ((more = records + rows->units() >= kCompareStep)) break;
        const KeyRecord& record = at.record();
        key.assign(record.key());
        const std::optional<Located> found = record.find(revision_);
        ++records;
        if (!found) continue;
        any = true;
        if (reads_in_batches && !store_.has_hot(record, found->version)) {
          unread.push_back(found->version);
          continue;
        }
        const uint64_t waits = store_.statistics().waits;
        if (!(holds_so_far = compare_record(*rows, compare, &record, found))) break;
        if ((more = store_.statistics().waits != waits)) break;  // It paused, so the cursor is invalid.
      }
      const size_t units = records + rows->units();
      rows.reset();
      Fiber::worked(units);
      if (!holds_so_far) return false;
      if (unread.empty() || (more && unread.size() + kCompareStep <= ReadAhead::kPairsMax)) continue;
      if (!keeps_pairs.has_value()) keeps_pairs = store_.admits_list(compare.key, compare.range_end, totals_of(index, range));
      const Result<bool> all_hold = compare_values(store_, compare, std::exchange(unread, {}), *keeps_pairs);
      if (!all_hold.ok()) undecided_ = all_hold.status();
      if (!all_hold.ok() || !*all_hold) return false;
    }
  }
  if (any) return true;
  return compare.target != CompareTarget::kValue && compare_record(store_, compare, nullptr, std::nullopt, &undecided_);
}

void Txn::lay_out(const TxnRequest& request, wire::TxnResponse& response) {
  response.succeeded = std::ranges::all_of(request.compare, [this](const Compare& compare) { return holds(compare); });
  branches_ = 3 * branches_ + (response.succeeded ? 1 : 2);
  const std::vector<RequestOp>& chosen = response.succeeded ? request.success : request.failure;
  response.responses.reserve(chosen.size());
  for (const RequestOp& op : chosen) {
    wire::ResponseOp& entry = response.responses.emplace_back();
    if (const auto* put = std::get_if<wire::PutRequest>(&op)) reuses_any_pair_ |= reuses_pair(*put);
    if (const auto* nested = std::get_if<Nested>(&op)) {
      lay_out(**nested, *entry.emplace<NestedResponse>(std::make_unique<wire::TxnResponse>()));
    }
  }
}

// --- checking ---

Status Txn::check_put(const Store& store, const wire::PutRequest& request) {
  if (request.lease != 0 && !store.lease_exists(LeaseId(request.lease))) return errors::lease_not_found();
  if (!reuses_pair(request)) return {};
  const KeyRecord* record = store.index().find(request.key);
  return record != nullptr && record->live() ? Status() : errors::key_not_found();
}

Status Txn::admit_range(const wire::RangeRequest& request, bool is_top_level) {
  const bool is_future = request.revision > revision_;
  if (!is_future && (request.revision == 0 || request.revision >= store_.compact_revision())) return {};
  Status error = is_future ? errors::future_revision() : errors::compacted();
  if (rules_ != Rules::kUpTo36 || !is_top_level) return error;
  if (unread_.ok()) unread_ = std::move(error);
  answer_ = Answer::kUnread;
  return {};
}

Status Txn::prepare() {
  lay_out(request_, response_);
  if (is_undecided()) return undecided_;
  Deleted deleted;
  return for_each_chosen(request_, response_, [&](const TxnRequest& txn, const RequestOp& op, wire::ResponseOp&) -> Status {
    if (const auto* range = std::get_if<wire::RangeRequest>(&op)) return admit_range(*range, &txn == &request_);
    if (const auto* put = std::get_if<wire::PutRequest>(&op)) {
      if (reuses_pair(*put) || put->prev_kv) ++store_.counters().ranges;
      if (Status status = check_put(store_, *put); !status.ok()) return status;
      if (reuses_pair(*put) && deleted.contains(put->key)) return errors::key_not_found();
      deleted.put(put->key);
    } else if (const auto* erase = std::get_if<wire::DeleteRangeRequest>(&op); erase != nullptr && reuses_any_pair_) {
      deleted.erase(erase->key, erase->range_end);
    }
    return {};
  });
}

// --- running ---

Result<bool> ResponseReads::fits_inline(RangeReader& reader) {
  if (units_ >= kInlineUnitsMax) return false;
  const Result<bool> known = reader.measure_briefly();
  units_ += reader.units();
  if (!known.ok() || !*known) return known;
  const size_t units = reader.pairs() * kRowUnits + reader.size() / kBytesPerUnit;
  if (units_ + units > kInlineUnitsMax) return false;
  if (answer_ == Answer::kDeferred && bytes_ + reader.size() > kShortAnswerBytesMax) return false;
  units_ += units;
  bytes_ += reader.size();
  return true;
}

ResponseReads::Read ResponseReads::read(const wire::RangeRequest& request, int64_t revision, const Store::WriteTxn* write,
                                        RangeReader::Layout layout) {
  Read read;
  if (!status_.ok()) return read;
  RangeReader reader(store_, request, revision);
  const bool may_defer = answer_ == Answer::kDeferrable || answer_ == Answer::kDeferred;
  reader.fail_if_cold(may_defer);
  const Result<bool> is_inline = may_defer ? fits_inline(reader) : Result<bool>(true);
  const size_t first = pairs_.size();
  Status status = is_inline.status();
  if (status.ok() && *is_inline) status = reader.measure_all();
  if (status.ok() && *is_inline) status = reader.read_all(&pairs_);
  if (status.ok() ? !*is_inline : status == base::NoWait::error()) {
    read.deferred = std::make_unique<RangeReader>(store_, request, revision);
    if (write != nullptr && write->next_row().main == revision) read.deferred->read_before(write->next_row());
    read.deferred->set_layout(layout);
    return read;
  }
  status_ = std::move(status);
  if (!status_.ok()) return read;
  for (size_t i = first; i < pairs_.size(); ++i) read.pairs.push_back(*pairs_[i]);
  read.more = reader.more();
  read.count = reader.count();
  return read;
}

ResponseReads::Read ResponseReads::read_previous(std::string_view key, std::string_view range_end, const Store::WriteTxn& write,
                                                 RangeReader::Layout layout) {
  wire::RangeRequest request;
  request.key = key;
  request.range_end = range_end;
  return read(request, write.revision(), &write, layout);
}

void Txn::keep_deferred(ResponseReads::Read& read) {
  if (read.deferred != nullptr) deferred_.emplace(operations_ - 1, std::move(read.deferred));
}

void Txn::answer_range(const wire::RangeRequest& request, const Store::WriteTxn* write, wire::RangeResponse* out) {
  out->header.revision = now(write);
  ++store_.counters().ranges;
  if (answer_ == Answer::kUnread) return;
  ResponseReads::Read read =
      reads_.read(request, request.revision > 0 ? request.revision : now(write), write, RangeReader::Layout::kRange);
  keep_deferred(read);
  out->kvs = std::move(read.pairs);
  out->more = read.more;
  out->count = read.count;
}

void Txn::answer_put(const wire::PutRequest& request, Store::WriteTxn& write, wire::PutResponse* out) {
  if (request.prev_kv && answer_ != Answer::kUnread) {
    ResponseReads::Read read = reads_.read_previous(request.key, {}, write, RangeReader::Layout::kPutPrevKv);
    keep_deferred(read);
    out->has_prev_kv = !read.pairs.empty();
    if (out->has_prev_kv) out->prev_kv = read.pairs.front();
  }
  const PutOutcome outcome = run_put(store_, write, request, Answer::kUnread);
  out->header.revision = write.revision();
  // Only ignore_value reads the old pair here. The size of the request does not bound that work.
  Fiber::worked(2 * outcome.bytes_read / kBytesPerUnit);
}

void Txn::answer_delete(const wire::DeleteRangeRequest& request, Store::WriteTxn& write, wire::DeleteRangeResponse* out) {
  if (request.prev_kv && answer_ != Answer::kUnread) {
    ++store_.counters().ranges;
    ResponseReads::Read read = reads_.read_previous(request.key, request.range_end, write, RangeReader::Layout::kDeletePrevKvs);
    keep_deferred(read);
    out->prev_kvs = std::move(read.pairs);
  }
  out->deleted = write.delete_range(request.key, request.range_end);
  out->header.revision = write.revision();
}

PutOutcome run_put(const Store& store, Store::WriteTxn& write, const wire::PutRequest& request, Answer answer) {
  PutOutcome outcome;
  const bool keep_old = reuses_pair(request);
  if (keep_old || request.prev_kv) ++store.counters().ranges;
  const bool wants_prev = request.prev_kv && answer != Answer::kUnread;
  const KeyRecord* const record = keep_old || wants_prev ? store.index().find(request.key) : nullptr;
  const bool exists = record != nullptr && record->live();
  VERIFY(!keep_old || exists);  // prepare() found it, and that nothing on the way takes it.
  PairBytes old;
  std::string_view value = request.value;
  if (exists && (request.ignore_value || wants_prev)) {
    const Result<wire::KeyValue> pair = load_parsed(store, *record, record->newest, &old);
    if (request.ignore_value && !pair.ok()) stop_applying(pair.status());
    if (request.ignore_value) value = pair->value;
    outcome.unread = pair.status();
  }
  write.put(request.key, value, LeaseId(request.ignore_lease ? record->lease : request.lease));
  if (old != nullptr) outcome.bytes_read = old->size();
  if (request.prev_kv) outcome.prev = std::move(old);
  return outcome;
}

Result<Reply> Txn::run(Store::WriteTxn* write) {
  (void)for_each_chosen(request_, response_, [&](const TxnRequest&, const RequestOp& op, wire::ResponseOp& out) {
    ++operations_;
    if (const auto* range = std::get_if<wire::RangeRequest>(&op)) {
      answer_range(*range, write, &out.emplace<wire::RangeResponse>());
    } else if (const auto* put = std::get_if<wire::PutRequest>(&op)) {
      answer_put(*put, *write, &out.emplace<wire::PutResponse>());
    } else if (const auto* erase = std::get_if<wire::DeleteRangeRequest>(&op)) {
      answer_delete(*erase, *write, &out.emplace<wire::DeleteRangeResponse>());
    }
    return Status();
  });
  if (write == nullptr && !reads_.status().ok()) return reads_.status();
  if (!unread_.ok()) return unread_;
  Reply reply{now(write), {}};
  reply.branches = branches_;
  reply.unanswered = reads_.status();
  if (!deferred_.empty()) {
    // Until here no compaction step could run: the write was open, or the caller has a Store::Hold.
    for (const auto& [position, reader] : deferred_) reader->retain();
    reply.deferred = std::make_shared<DeferredReply>(response_, std::move(deferred_));
  } else if (answer_ != Answer::kUnread) {
    reply.fields = fields_of(response_);
  }
  return reply;
}

}  // namespace mvcc
