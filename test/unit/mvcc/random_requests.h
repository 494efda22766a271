// Random transactions over a few keys, for tests that compare two ways of running them.
#pragma once

#include <string>

#include "base/rng.h"
#include "mvcc/txn.h"
#include "rpc.pb.h"

namespace random_requests {

using etcdserverpb::RangeRequest;
using etcdserverpb::TxnRequest;

// Reading this key uses up the inline budget, so that the reads after it are deferred. No random range contains it.
inline constexpr std::string_view kBallastKey = "A";
inline constexpr size_t kBallastBytes = (mvcc::ResponseReads::kInlineUnitsMax - mvcc::kRowUnits - 1) * mvcc::kBytesPerUnit;
inline constexpr int64_t kLease = 7;

class Requests {
 public:
  explicit Requests(uint64_t seed) : rng_(seed) {}

  TxnRequest txn(int64_t current, bool only_reads, int depth = 0) {
    TxnRequest request;
    if (rng_.one_in(2)) {
      etcdserverpb::Compare& compare = *request.add_compare();
      set_range(compare);
      compare.set_target(static_cast<etcdserverpb::Compare::CompareTarget>(rng_.below(5)));
      compare.set_result(static_cast<etcdserverpb::Compare::CompareResult>(rng_.below(4)));
    }
    for (auto* branch : {request.mutable_success(), request.mutable_failure()}) {
      if (depth == 0 && !rng_.one_in(8)) branch->Add()->mutable_request_range()->set_key(std::string(kBallastKey));
      for (size_t left = rng_.below(7); left > 0; --left) fill(*branch->Add(), current, only_reads, depth);
    }
    return request;
  }
  RangeRequest range_request(int64_t current) {
    RangeRequest request;
    fill(request, current);
    return request;
  }
  base::Rng& rng() { return rng_; }

 private:
  std::string key() { return {static_cast<char>('a' + rng_.below(5)), static_cast<char>('a' + rng_.below(6))}; }
  template <class Request>
  void set_range(Request& request) {
    request.set_key(key());
    if (!rng_.one_in(3)) request.set_range_end(rng_.one_in(3) ? std::string(1, '\0') : key());
  }
  void fill(RangeRequest& range, int64_t current) {
    set_range(range);
    if (rng_.one_in(6)) range.set_revision(current + 1 - static_cast<int64_t>(rng_.below(8)));
    if (rng_.one_in(2)) range.set_limit(static_cast<int64_t>(rng_.below(5)));
    range.set_sort_order(static_cast<RangeRequest::SortOrder>(rng_.below(3)));
    range.set_sort_target(static_cast<RangeRequest::SortTarget>(rng_.below(5)));
    range.set_keys_only(rng_.one_in(4));
    range.set_count_only(rng_.one_in(8));
    if (rng_.one_in(6)) range.set_min_mod_revision(current - 3);
    if (rng_.one_in(6)) range.set_max_create_revision(current);
  }
  // The same key may be written several times. The API refuses most of that, but applying must cope with it.
  void fill(etcdserverpb::RequestOp& op, int64_t current, bool only_reads, int depth) {
    const uint64_t kind = only_reads ? 0 : rng_.below(10);
    if (kind < 4) return fill(*op.mutable_request_range(), current);
    if (kind == 4 && depth < 2) {
      *op.mutable_request_txn() = txn(current, only_reads, depth + 1);
    } else if (kind == 5) {
      set_range(*op.mutable_request_delete_range());
      op.mutable_request_delete_range()->set_prev_kv(rng_.one_in(2));
    } else {
      etcdserverpb::PutRequest& put = *op.mutable_request_put();
      put.set_key(key());
      put.set_value(std::string(rng_.one_in(5) ? 20'000 : rng_.below(20), 'v') + std::to_string(rng_.below(4)));
      put.set_lease(rng_.one_in(3) ? kLease : 0);
      put.set_prev_kv(rng_.one_in(2));
    }
  }

  base::Rng rng_;
};

}  // namespace random_requests
