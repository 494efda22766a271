// The checks of the API layer and the costs of requests.
#include <absl/container/btree_set.h>

#include <algorithm>
#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/fiber.h"
#include "mvcc/damaged_row.h"
#include "mvcc/key_intervals.h"
#include "mvcc/request.h"
#include "wire/codec.h"
#include "wire/reader.h"

namespace mvcc {
namespace {

using base::Code;
using base::Status;
using wire::DeleteRangeRequest;
using wire::PutRequest;
using wire::RangeRequest;
using wire::RequestOp;
using wire::SortOrder;
using wire::SortTarget;
using wire::TxnRequest;
using Nested = std::unique_ptr<TxnRequest>;

constexpr int64_t kPutOverheadBytes = 256;
constexpr int64_t kLeaseBytes = 64;
constexpr std::string_view kUnboundedEnd("\0", 1);

// Finds the first fault of form in reading order. A visitor of RequestOp.
struct FormCheck {
  size_t width_max;  // what the enclosing transactions leave of --max-txn-ops

  Status operator()(std::monostate) const { return errors::key_not_found(); }
  Status operator()(const Nested& txn) const { return (*this)(*txn); }

  template <class Request>
  Status operator()(const Request& request) const {
    if (request.key.empty()) return errors::empty_key();
    if constexpr (std::is_same_v<Request, RangeRequest>) {
      if (request.sort_order < SortOrder::kNone || request.sort_order > SortOrder::kDescend ||
          request.sort_target < SortTarget::kKey || request.sort_target > SortTarget::kValue) {
        return errors::invalid_sort_option();
      }
    } else if constexpr (std::is_same_v<Request, PutRequest>) {
      if (request.ignore_value && !request.value.empty()) return errors::value_provided();
      if (request.ignore_lease && request.lease != 0) return errors::lease_provided();
    }
    return {};
  }

  Status operator()(const TxnRequest& txn) const {
    const size_t width = std::max({txn.compare.size(), txn.success.size(), txn.failure.size()});
    if (width > width_max) return errors::too_many_ops();
    if (std::ranges::any_of(txn.compare, [](const wire::Compare& c) { return c.key.empty(); })) return errors::empty_key();
    for (const auto* branch : {&txn.success, &txn.failure}) {
      for (const RequestOp& op : *branch) {
        if (Status fault = std::visit(FormCheck{width_max - width}, op); !fault.ok()) return fault;
      }
    }
    return {};
  }
};

// The keys that a branch may write. A put conflicts with any other write of its key, with two exceptions: the two lie in
// opposite branches, or a nested transaction deletes what an earlier one of the same list puts (Dapr sends this).
// Work on two footprints iterates over the smaller one, so deep nesting does not multiply the cost.
class WriteFootprint {
 public:
  explicit WriteFootprint(std::list<std::string>* ends) : ends_(ends), deletes_(ends) {}

  // False on a conflict. REQUIRES: called once.
  bool collect(const std::vector<RequestOp>& branch) {
    // Nested transactions go first, because the exceptions hold only among them.
    for (const RequestOp& op : branch) {
      const auto* txn = std::get_if<Nested>(&op);
      if (txn == nullptr) continue;
      WriteFootprint success(ends_), failure(ends_);
      if (!success.collect((*txn)->success) || !failure.collect((*txn)->failure)) return false;
      if (covers_put_of(success) || covers_put_of(failure)) return false;
      absorb(std::move(success));
      absorb(std::move(failure));
    }
    return std::ranges::all_of(branch, [this](const RequestOp& op) { return add_plain(op); });
  }

 private:
  bool add_plain(const RequestOp& op) {
    if (const auto* put = std::get_if<PutRequest>(&op)) return !deletes_.contains(put->key) && puts_.insert(put->key).second;
    const auto* erase = std::get_if<DeleteRangeRequest>(&op);
    if (erase == nullptr) return true;
    if (erase->range_end.empty()) {
      deletes_.add_key(erase->key);
      return !puts_.contains(erase->key);
    }
    deletes_.add(erase->key, erase->range_end);  // As in etcd, kUnboundedEnd covers nothing here.
    return !has_put_in(erase->key, erase->range_end);
  }

  bool has_put_in(std::string_view begin, std::string_view end) const {
    const auto first = puts_.lower_bound(begin);
    return first != puts_.end() && *first < end;
  }

  bool covers_put_of(const WriteFootprint& later) const {
    if (later.puts_.size() <= puts_.size() + deletes_.size()) {
      return std::ranges::any_of(later.puts_, [&](auto key) { return puts_.contains(key) || deletes_.contains(key); });
    }
    return std::ranges::any_of(puts_, [&](auto key) { return later.puts_.contains(key); }) ||
           deletes_.any_of([&](auto begin, auto end) { return later.has_put_in(begin, end); });
  }

  void absorb(WriteFootprint&& other) {
    if (other.puts_.size() > puts_.size()) puts_.swap(other.puts_);
    puts_.insert(other.puts_.begin(), other.puts_.end());
    deletes_.add_all(std::move(other.deletes_));
  }

  std::list<std::string>* ends_;
  absl::btree_set<std::string_view> puts_;
  KeyIntervals deletes_;
};

// Allocates only for a branch of several operations.
bool has_write_conflict(const std::vector<RequestOp>& branch) {
  if (branch.size() > 1) {
    std::list<std::string> ends;
    return !WriteFootprint(&ends).collect(branch);
  }
  const Nested* txn = branch.empty() ? nullptr : std::get_if<Nested>(&branch.front());
  return txn != nullptr && (has_write_conflict((*txn)->success) || has_write_conflict((*txn)->failure));
}

// Whether a transaction that cannot be parsed is only nested deeper than this program reads: no --max-txn-ops allows for that.
bool nests_too_deep(std::string_view txn) {
  enum Level { kTxn, kOperation };  // One lies in the other.
  std::vector<wire::Reader> open{wire::Reader(txn, wire::kDepthMax)};
  while (!open.empty()) {
    if (open.size() > wire::kDepthMax) return true;
    const Level level = open.size() % 2 == 1 ? kTxn : kOperation;
    uint32_t tag = 0;
    if (!open.back().next(&tag)) {
      if (!open.back().ok()) return false;
      open.pop_back();
    } else if (level == kTxn ? tag == wire::bytes_tag(2) || tag == wire::bytes_tag(3) : tag == wire::bytes_tag(4)) {
      const std::string_view inner = open.back().take_bytes();
      if (!open.back().ok()) return false;
      open.emplace_back(inner, wire::kDepthMax);
    } else {
      open.back().skip(tag);
    }
  }
  return false;
}

// Whether a put that needs the old pair may come behind a delete to the end of the keys that takes it away: etcd 3.7.1 lets
// this through and dies of it at apply. `*deleted_from`: the lowest key such a delete began at, if any; of the operations
// before.
bool deleted_then_read(const std::vector<RequestOp>& ops, std::optional<std::string_view>* deleted_from) {
  for (const RequestOp& op : ops) {
    if (const auto* remove = std::get_if<DeleteRangeRequest>(&op)) {
      if (remove->range_end == kUnboundedEnd) *deleted_from = std::min(deleted_from->value_or(remove->key), remove->key);
    } else if (const auto* put = std::get_if<PutRequest>(&op)) {
      if ((put->ignore_value || put->ignore_lease) && *deleted_from && put->key >= **deleted_from) return true;
    } else if (const auto* nested = std::get_if<Nested>(&op)) {
      std::optional<std::string_view> other = *deleted_from;
      if (deleted_then_read((*nested)->success, deleted_from) || deleted_then_read((*nested)->failure, &other)) return true;
      if (other) *deleted_from = std::min(deleted_from->value_or(*other), *other);
    }
  }
  return false;
}

void classify(const TxnRequest& request, Checked* checked) {
  // One that only compares has nothing that says it may be answered from an old state.
  checked->read_only = true;
  checked->serializable = !request.success.empty() || !request.failure.empty();
  for (const auto* branch : {&request.success, &request.failure}) {
    for (const RequestOp& op : *branch) {
      const auto* range = std::get_if<RangeRequest>(&op);
      if (range == nullptr) checked->read_only = false;
      if (range == nullptr || !range->serializable) checked->serializable = false;
    }
  }
}

// A compare over a range is left out: reading it twice could double the cost of the longest entries.
std::vector<std::string_view> keys_with_needed_values(const TxnRequest& request) {
  std::vector<std::string_view> keys;
  for (const wire::Compare& compare : request.compare) {
    if (compare.target == wire::CompareTarget::kValue && compare.range_end.empty()) keys.push_back(compare.key);
  }
  for (const auto* branch : {&request.success, &request.failure}) {
    for (const RequestOp& op : *branch) {
      if (const auto* put = std::get_if<PutRequest>(&op); put != nullptr && put->ignore_value) keys.push_back(put->key);
      if (const auto* nested = std::get_if<Nested>(&op)) {
        const std::vector<std::string_view> inner = keys_with_needed_values(**nested);
        keys.insert(keys.end(), inner.begin(), inner.end());
      }
    }
  }
  return keys;
}

int64_t cost(const PutRequest& request) {
  return kPutOverheadBytes + static_cast<int64_t>(request.key.size() + request.value.size());
}

int64_t cost(const TxnRequest& request) {
  int64_t most = 0;
  for (const auto* branch : {&request.success, &request.failure}) {
    int64_t sum = 0;
    for (const RequestOp& op : *branch) {
      if (const auto* put = std::get_if<PutRequest>(&op)) sum += cost(*put);
      if (const auto* nested = std::get_if<Nested>(&op)) sum += cost(**nested);
    }
    most = std::max(most, sum);
  }
  return most;
}

}  // namespace

namespace errors {

Status empty_key() { return Status(Code::kInvalidArgument, "etcdserver: key is not provided"); }
Status key_not_found() { return Status(Code::kInvalidArgument, "etcdserver: key not found"); }
Status value_provided() { return Status(Code::kInvalidArgument, "etcdserver: value is provided"); }
Status lease_provided() { return Status(Code::kInvalidArgument, "etcdserver: lease is provided"); }
Status too_many_ops() { return Status(Code::kInvalidArgument, "etcdserver: too many operations in txn request"); }
Status duplicate_key() { return Status(Code::kInvalidArgument, "etcdserver: duplicate key given in txn request"); }
Status invalid_sort_option() { return Status(Code::kInvalidArgument, "etcdserver: invalid sort option"); }
Status compacted() { return Status(Code::kOutOfRange, "etcdserver: mvcc: required revision has been compacted"); }
Status future_revision() { return Status(Code::kOutOfRange, "etcdserver: mvcc: required revision is a future revision"); }
Status lease_not_found() { return Status(Code::kNotFound, "etcdserver: requested lease not found"); }
Status malformed() {
  return Status(Code::kInternal, "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data");
}

}  // namespace errors

Status check_request(wire::Op op, std::string_view body, size_t txn_ops_max, Checked* checked) {
  Checked ignored;
  Checked& out = checked != nullptr ? *checked : ignored;
  out = {};
  const FormCheck check_form{txn_ops_max};
  switch (op) {
    case wire::Op::kRange: {
      RangeRequest request;
      if (!wire::parse(body, request)) return errors::malformed();
      out.read_only = true;
      out.serializable = request.serializable;
      return check_form(request);
    }
    case wire::Op::kPut: {
      PutRequest request;
      if (!wire::parse(body, request)) return errors::malformed();
      out.cost = cost(request);
      out.needs_values = request.ignore_value;
      return check_form(request);
    }
    case wire::Op::kDeleteRange: {
      DeleteRangeRequest request;
      if (!wire::parse(body, request)) return errors::malformed();
      return check_form(request);
    }
    case wire::Op::kTxn: {
      TxnRequest request;
      if (!wire::parse(body, request)) return nests_too_deep(body) ? errors::too_many_ops() : errors::malformed();
      classify(request, &out);
      out.needs_values = !out.read_only && !keys_with_needed_values(request).empty();
      out.cost = cost(request);
      if (Status fault = check_form(request); !fault.ok()) return fault;
      if (has_write_conflict(request.success) || has_write_conflict(request.failure)) return errors::duplicate_key();
      for (const auto* branch : {&request.success, &request.failure}) {
        std::optional<std::string_view> deleted_from;
        if (deleted_then_read(*branch, &deleted_from)) return errors::key_not_found();
      }
      return {};
    }
    case wire::Op::kCompaction: {
      wire::CompactionRequest request;
      if (!wire::parse(body, request)) return errors::malformed();
      out.physical = request.physical;
      return {};
    }
    default:
      return {};
  }
}

Status check_needed_values(const Store& store, wire::Op op, std::string_view body) {
  std::vector<std::string_view> keys;
  if (PutRequest put; op == wire::Op::kPut && wire::parse(body, put) && put.ignore_value) keys = {put.key};
  if (TxnRequest txn; op == wire::Op::kTxn && wire::parse(body, txn)) keys = keys_with_needed_values(txn);
  for (const std::string_view key : keys) {
    const KeyRecord* const record = store.index().find(key);
    const std::optional<Located> at = record == nullptr ? std::nullopt : record->find(store.current_revision());
    if (!at || store.has_hot(*record, at->version)) continue;
    const base::Result<PairBytes> pair =
        base::Fiber::inside() ? store.load_or_pause(*record, at->version) : store.try_load(*record, at->version);
    if (!pair.ok()) return pair.status();
    const Status parsed = parse_stored_pair(store, at->version.main, **pair).status();
    if (!parsed.ok()) return unreadable(parsed, key);
  }
  return {};
}

Status check_range_stream(std::string_view body, Checked* checked) {
  RangeRequest request;
  Status status = check_request(wire::Op::kRange, body, 0, checked);
  if (!status.ok()) return status;
  if (!wire::parse(body, request)) return errors::malformed();
  const bool default_order = request.sort_order == SortOrder::kNone ||
                             (request.sort_target == SortTarget::kKey && request.sort_order == SortOrder::kAscend);
  if (!default_order) return Status(Code::kUnimplemented, "RangeStream does not support custom sort orders");
  if (request.min_mod_revision != 0 || request.max_mod_revision != 0 || request.min_create_revision != 0 ||
      request.max_create_revision != 0) {
    return Status(Code::kUnimplemented, "RangeStream does not support revision filters");
  }
  return {};
}

int64_t request_cost(wire::Op op, std::string_view body) {
  switch (op) {
    case wire::Op::kPut: {
      PutRequest request;
      return wire::parse(body, request) ? cost(request) : 0;
    }
    case wire::Op::kTxn: {
      TxnRequest request;
      return wire::parse(body, request) ? cost(request) : 0;
    }
    case wire::Op::kLeaseGrant:
      return kLeaseBytes;
    default:
      return 0;
  }
}

}  // namespace mvcc
