#include "mvcc/request.h"

#include <algorithm>
#include <optional>
#include <variant>

#include "base/no_wait.h"
#include "base/verify.h"
#include "mvcc/damaged_row.h"
#include "mvcc/txn.h"

namespace mvcc {
namespace {

using base::Result;
using base::Status;

// The read revision of a Range outside of transactions.
Result<int64_t> resolve(const Store& store, int64_t revision) {
  if (revision > store.current_revision()) return errors::future_revision();
  if (revision <= 0) return store.current_revision();
  if (revision < store.compact_revision()) return errors::compacted();
  return revision;
}

// A reader of the pair that a put is about to replace. Null: there is none, or it can be read at once.
std::unique_ptr<RangeReader> defer_previous(const Store& store, std::string_view key, Answer answer) {
  if (answer != Answer::kDeferrable && answer != Answer::kDeferred) return nullptr;
  const KeyRecord* record = store.index().find(key);
  if (record == nullptr || !record->live()) return nullptr;
  const bool is_too_long = answer == Answer::kDeferred && record->newest.size > kShortAnswerBytesMax;
  if (!is_too_long && !store.is_cold(*record, record->newest)) return nullptr;
  wire::RangeRequest request;
  request.key = key;
  auto reader = std::make_unique<RangeReader>(store, request, store.current_revision());
  reader->set_layout(RangeReader::Layout::kPutPrevKv);
  reader->retain();
  return reader;
}

Result<Reply> run_put(Store& store, std::string_view body, Answer answer) {
  wire::PutRequest request;
  if (!wire::parse(body, request)) return errors::malformed();
  Status status = Txn::check_put(store, request);
  if (!status.ok() && status == errors::key_not_found()) ++store.counters().ranges;  // It looked.
  if (!status.ok()) return status;
  std::unique_ptr<RangeReader> previous;
  if (request.prev_kv) previous = defer_previous(store, request.key, answer);
  if (previous != nullptr) answer = Answer::kUnread;
  Store::WriteTxn write(store);
  const PutOutcome outcome = run_put(store, write, request, answer);
  write.commit();
  Reply reply{store.current_revision(), {}};
  reply.unanswered = outcome.unread;
  if (previous != nullptr) reply.deferred = std::make_shared<DeferredReply>(std::string(), std::move(previous));
  if (outcome.prev != nullptr && answer != Answer::kUnread) {
    wire::append_kv_prefix(outcome.prev->size(), reply.fields);  // prev_kv has the number that kvs have in a Range: 2.
    reply.fields += *outcome.prev;
  }
  return reply;
}

Result<Reply> run_delete(Store& store, std::string_view body, Answer answer) {
  wire::DeleteRangeRequest request;
  if (!wire::parse(body, request)) return errors::malformed();
  const CountedTxn counted(store.counters());
  ResponseReads reads(store, answer);
  ResponseReads::Read previous;
  const bool reads_previous = request.prev_kv && answer != Answer::kUnread;
  if (reads_previous) ++store.counters().ranges;
  Store::WriteTxn write(store);
  if (reads_previous)
    previous = reads.read_previous(request.key, request.range_end, write, RangeReader::Layout::kDeletePrevKvs);
  wire::DeleteRangeResponse response;
  response.deleted = write.delete_range(request.key, request.range_end);
  response.prev_kvs = std::move(previous.pairs);
  write.commit();
  Reply reply{store.current_revision(), {}};
  reply.unanswered = reads.status();
  if (previous.deferred != nullptr) {
    previous.deferred->retain();
    reply.deferred = std::make_shared<DeferredReply>(fields_of(response), std::move(previous.deferred));
  } else if (answer != Answer::kUnread) {
    reply.fields = fields_of(response);
  }
  return reply;
}

// The reads before the writes count as a transaction of their own.
Status prepare(const Store& store, Txn& txn) {
  const CountedTxn counted(store.counters());
  return txn.prepare();
}

Result<Reply> run_txn(Store& store, std::string_view body, Answer answer, Rules rules) {
  wire::TxnRequest request;
  if (!wire::parse(body, request)) return errors::malformed();
  Txn txn(store, request, answer, rules);
  Status status = prepare(store, txn);
  if (txn.is_undecided()) stop_applying(status);
  if (!status.ok()) return status;
  Store::WriteTxn write(store);
  Result<Reply> reply = txn.run(&write);
  write.commit();
  return reply;
}

Result<Reply> run_compaction(Store& store, std::string_view body) {
  wire::CompactionRequest request;
  if (!wire::parse(body, request)) return errors::malformed();
  Status status = store.compact(request.revision);
  if (!status.ok()) return status;
  ++store.counters().ranges;  // etcd reads the revision of its answer with one.
  return Reply{store.current_revision(), {}};
}

Status read_inline(RangeReader& reader, std::string* fields) {
  fields->reserve(fields->size() + reader.size());
  const size_t begin = fields->size();
  for (;;) {
    const Result<bool> more = reader.read(fields, SIZE_MAX);
    if (!more.ok()) return more.status();
    if (!*more) break;
  }
  VERIFY(fields->size() - begin == reader.size());
  return {};
}

Result<Reply> run_range(const Store& store, const wire::RangeRequest& request, Answer answer) {
  ++store.counters().ranges;
  const Result<int64_t> at = resolve(store, request.revision);
  if (!at.ok()) return at.status();
  Reply reply{store.current_revision(), {}};
  if (answer == Answer::kUnread) return reply;
  RangeReader reader(store, request, *at);
  Status status = reader.measure_all();
  if (status.ok()) status = read_inline(reader, &reply.fields);
  if (!status.ok()) return status;
  return reply;
}

// Whether a range on any level asks for a revision.
bool names_revision(const wire::TxnRequest& request) {
  const auto does = [](const wire::RequestOp& op) {
    if (const auto* inner = std::get_if<std::unique_ptr<wire::TxnRequest>>(&op)) return names_revision(**inner);
    const auto* range = std::get_if<wire::RangeRequest>(&op);
    return range != nullptr && range->revision != 0;
  };
  return std::ranges::any_of(request.success, does) || std::ranges::any_of(request.failure, does);
}

// One key, as it is now: what most Ranges ask for.
bool is_get(const wire::RangeRequest& request) {
  return request.range_end.empty() && request.revision <= 0 && !request.keys_only && !request.count_only &&
         request.min_mod_revision == 0 && request.max_mod_revision == 0 && request.min_create_revision == 0 &&
         request.max_create_revision == 0;
}

// Makes room for `field_bytes` more.
void begin_reply(const wire::ResponseHeader* header, size_t field_bytes, RangeAnswer& answer) {
  constexpr size_t kHeaderBytesMax = 46;  // a tag, a length, and four varints with their tags
  answer.reply.fields.reserve(kHeaderBytesMax + field_bytes);
  if (header != nullptr) wire::append_range_head(*header, answer.reply.fields);
  answer.header_bytes = answer.reply.fields.size();
}

// For a Range whose short answer needs the disk.
Result<RangeAnswer> open_cold_range(const Store& store, const wire::RangeRequest& request, int64_t revision) {
  RangeAnswer answer;
  answer.reply.revision = store.current_revision();
  answer.reader = std::make_unique<RangeReader>(store, request, revision);
  if (!request.keys_only && request.sort_target != wire::SortTarget::kValue) {  // Then measuring reads no row.
    if (Status status = answer.reader->measure_briefly().status(); !status.ok()) return status;
  }
  answer.reader->retain();
  if (answer.reader->measured()) answer.reader->plan_fetch(kInlineAnswerBytesMax);
  return answer;
}

}  // namespace

Result<RangeAnswer> open_range(Store& store, const wire::RangeRequest& request, const wire::ResponseHeader* header,
                               Answer mode) {
  ++store.counters().ranges;
  RangeAnswer answer;
  answer.reply.revision = store.current_revision();
  if (is_get(request)) {
    const KeyRecord* record = store.index().find(request.key);
    const std::optional<Located> found = record == nullptr ? std::nullopt : record->find(answer.reply.revision);
    if (!found) {
      begin_reply(header, 0, answer);
      return answer;
    }
    if (mode != Answer::kDeferred || found->version.size <= kShortAnswerBytesMax) {
      const Result<PairBytes> loaded = store.try_load(*record, found->version);
      if (!loaded.ok() && loaded.status() != base::NoWait::error()) return loaded.status();
      if (!loaded.ok()) return open_cold_range(store, request, answer.reply.revision);
      const PairBytes& pair = *loaded;
      begin_reply(header, pair->size() + wire::kKvPrefixBytesMax + 2, answer);
      std::string& out = answer.reply.fields;
      wire::append_kv_prefix(pair->size(), out);
      out += *pair;
      wire::append_range_tail(false, 1, out);
      return answer;
    }
  }
  const Result<int64_t> at = resolve(store, request.revision);
  if (!at.ok()) return at.status();
  auto reader = std::make_unique<RangeReader>(store, request, *at);
  reader->fail_if_cold(true);
  const Result<bool> known = reader->measure_briefly();
  if (!known.ok() && known.status() == base::NoWait::error()) return open_cold_range(store, request, *at);
  if (!known.ok()) return known.status();
  if (*known && reader->size() <= (mode == Answer::kDeferred ? kShortAnswerBytesMax : kInlineAnswerBytesMax)) {
    begin_reply(header, reader->size(), answer);
    Status status = read_inline(*reader, &answer.reply.fields);
    if (status.ok()) return answer;
    return status == base::NoWait::error() ? open_cold_range(store, request, *at) : status;
  }
  reader->fail_if_cold(false);
  reader->retain();
  answer.reader = std::move(reader);
  return answer;
}

Result<RangeAnswer> open_range(Store& store, std::string_view body) {
  wire::RangeRequest request;
  if (!wire::parse(body, request)) return errors::malformed();
  return open_range(store, request);
}

Status check_ranges(const Store& store, std::string_view txn) {
  wire::TxnRequest request;
  if (!wire::parse(txn, request)) return errors::malformed();
  if (!names_revision(request)) return {};  // Spares evaluating the compares, which may be long.
  Status status = Txn(store, request, Answer::kUnread).prepare();
  const bool by_range = status == errors::future_revision() || status == errors::compacted();
  return by_range ? status : Status();
}

Result<Reply> execute(Store& store, wire::Op op, std::string_view body, Answer answer, Rules rules) {
  switch (op) {
    case wire::Op::kPut:
      return run_put(store, body, answer);
    case wire::Op::kDeleteRange:
      return run_delete(store, body, answer);
    case wire::Op::kTxn:
      return run_txn(store, body, answer, rules);
    case wire::Op::kCompaction:
      return run_compaction(store, body);
    case wire::Op::kRange: {
      wire::RangeRequest request;
      if (!wire::parse(body, request)) return errors::malformed();
      return run_range(store, request, answer);
    }
    default:
      break;
  }
  VERIFY(false && "a request of the KV service");
  return errors::malformed();
}

namespace {

// Many keys lie in the range.
bool is_wide(const Store& store, std::string_view key, std::string_view range_end) {
  const KeyRange range = KeyRange::of(key, range_end);
  if (range.single || (!range.open_end && range.end <= range.begin)) return false;
  const uint64_t end = range.open_end ? store.index().live() : store.index().live_before(range.end);
  return end - store.index().live_before(range.begin) > kShortReadKeysMax;
}

uint64_t compared_bytes(const Store& store, const wire::Compare& compare) {
  if (compare.target != wire::CompareTarget::kValue) return 0;
  const KeyRange range = KeyRange::of(compare.key, compare.range_end);
  if (!range.single) return totals_of(store.index(), range).bytes;
  const KeyRecord* record = store.index().find(compare.key);
  return record != nullptr ? record->newest.size : 0;
}

// Whether the compare may have to wait for the disk.
bool may_be_cold(const Store& store, const wire::Compare& compare) {
  if (!store.has_fetcher() || compare.target != wire::CompareTarget::kValue) return false;
  if (!compare.range_end.empty()) return true;
  const KeyRecord* record = store.index().find(compare.key);
  return record != nullptr && record->live() && store.is_cold(*record, record->newest);
}

// `oldest`: lowered to the oldest revision that is read. `bytes`: raised by the values that compares read.
bool is_long(const Store& store, const wire::TxnRequest& request, int64_t& oldest, uint64_t& bytes) {
  for (const wire::Compare& compare : request.compare) bytes += compared_bytes(store, compare);
  // The bytes come first, because may_be_cold() reads the values.
  bool found = bytes > kStepUnits * kBytesPerUnit || std::ranges::any_of(request.compare, [&store](const wire::Compare& one) {
                 return is_wide(store, one.key, one.range_end) || may_be_cold(store, one);
               });
  for (const auto* branch : {&request.success, &request.failure}) {
    for (const wire::RequestOp& op : *branch) {
      if (const auto* inner = std::get_if<std::unique_ptr<wire::TxnRequest>>(&op))
        found |= is_long(store, **inner, oldest, bytes);
      const auto* range = std::get_if<wire::RangeRequest>(&op);
      if (range == nullptr) continue;
      if (range->revision > 0) oldest = std::min(oldest, range->revision);
      // What a range at an old revision walks over, today's keys do not tell.
      found = found || (!range->range_end.empty() && (range->revision > 0 || is_wide(store, range->key, range->range_end)));
    }
  }
  return found;
}

uint64_t keys_in(const Store& store, std::string_view key, std::string_view range_end) {
  return range_end.empty() ? 0 : totals_of(store.index(), KeyRange::of(key, range_end)).live;
}

// Which branch will be taken is not known yet, so both count.
void add_work(const Store& store, const wire::TxnRequest& request, ApplyWork& work) {
  for (const wire::Compare& compare : request.compare) {
    work.rows += keys_in(store, compare.key, compare.range_end);
    work.bytes += compared_bytes(store, compare);
  }
  for (const auto* branch : {&request.success, &request.failure}) {
    for (const wire::RequestOp& op : *branch) {
      if (const auto* inner = std::get_if<std::unique_ptr<wire::TxnRequest>>(&op)) add_work(store, **inner, work);
      const auto* remove = std::get_if<wire::DeleteRangeRequest>(&op);
      if (remove != nullptr) work.rows += keys_in(store, remove->key, remove->range_end);
    }
  }
}

}  // namespace

ApplyWork apply_work(const Store& store, wire::Op op, std::string_view body) {
  ApplyWork work;
  if (wire::TxnRequest txn; op == wire::Op::kTxn && wire::parse(body, txn)) add_work(store, txn, work);
  if (wire::DeleteRangeRequest remove; op == wire::Op::kDeleteRange && wire::parse(body, remove)) {
    work.rows = keys_in(store, remove.key, remove.range_end);
  }
  return work;
}

std::optional<int64_t> long_read(const Store& store, std::string_view txn) {
  wire::TxnRequest request;
  if (!wire::parse(txn, request)) return std::nullopt;
  int64_t oldest = store.current_revision();
  uint64_t bytes = 0;
  return is_long(store, request, oldest, bytes) ? std::optional(oldest) : std::nullopt;
}

Result<Reply> execute_read(const Store& store, wire::Op op, std::string_view body, Answer answer) {
  if (op == wire::Op::kRange) {
    wire::RangeRequest request;
    if (!wire::parse(body, request)) return errors::malformed();
    return run_range(store, request, Answer::kWanted);
  }
  VERIFY(op == wire::Op::kTxn);
  wire::TxnRequest request;
  if (!wire::parse(body, request)) return errors::malformed();
  const CountedTxn counted(store.counters());
  Txn txn(store, request, answer);
  Status status = txn.prepare();
  if (!status.ok()) return status;
  return txn.run(nullptr);
}

}  // namespace mvcc
