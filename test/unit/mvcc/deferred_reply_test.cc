// Deferred reads of transactions against their inline evaluation, with writes and compactions in between.
#include "mvcc/deferred_reply.h"

#include "base/rng.h"
#include "mvcc/txn.h"
#include "unit/mvcc/fixture.h"

namespace deferred_test {
namespace {

using namespace mvcc_test;
using etcdserverpb::RangeRequest;
using etcdserverpb::TxnRequest;
using mvcc::Answer;
using wire::Op;

// Reading this key uses up the inline budget, so that the reads after it are deferred. No random range contains it.
constexpr std::string_view kBallastKey = "A";
constexpr size_t kBallastBytes = (mvcc::ResponseReads::kInlineUnitsMax - mvcc::kRowUnits - 1) * mvcc::kBytesPerUnit;
constexpr int64_t kLease = 7;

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

struct Member {
  explicit Member(size_t hot_bytes) : f(&leases, nullptr, {hot_bytes, 0}) {
    leases.keys[kLease];
    f.put(kBallastKey, std::string(kBallastBytes, 'b'));
  }
  FakeLeases leases;
  Fixture f;
};

struct Pending {
  std::shared_ptr<mvcc::DeferredReply> reply;
  std::string expected;
  std::string got;
  bool measured = false;

  // True: the response is complete.
  bool step() {
    if (!std::exchange(measured, true)) {
      REQUIRE(reply->measure_all().ok());
      REQUIRE(reply->size() == expected.size());
      return false;
    }
    const Result<bool> more = reply->read(&got, 100);
    REQUIRE(more.ok());
    if (!*more) REQUIRE((got == expected));
    return !*more;
  }
};

TEST_CASE("deferred reply: equals the inline response, whatever is written and compacted meanwhile") {
  size_t deferred = 0, failed = 0;
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    CAPTURE(seed);
    Requests requests(seed);
    Member inline_member(64u << 20), answering(seed % 2 == 0 ? 0 : 64u << 20), silent(0);
    std::vector<Pending> pending;
    for (int round = 0; round < 70; ++round) {
      CAPTURE(round);
      const int64_t current = answering.f.store->current_revision();
      const bool only_reads = requests.rng().one_in(5);
      const std::string body = requests.txn(current, only_reads).SerializeAsString();
      const auto run = [&](Member& member, Answer answer) {
        return only_reads ? mvcc::execute_read(*member.f.store, Op::kTxn, body, answer)
                          : mvcc::execute(*member.f.store, Op::kTxn, body, answer);
      };
      Result<mvcc::Reply> expected = run(inline_member, Answer::kWanted), got = run(answering, Answer::kDeferrable);
      const Result<mvcc::Reply> unread = run(silent, Answer::kUnread);
      REQUIRE(got.status() == expected.status());
      REQUIRE(unread.status() == expected.status());
      failed += expected.ok() ? 0 : 1;
      if (expected.ok()) {
        CHECK(got->revision == expected->revision);
        CHECK(got->branches == unread->branches);
        if (got->deferred == nullptr) CHECK((got->fields == expected->fields));
        if (got->deferred != nullptr) ++deferred, pending.push_back({got->deferred, std::move(expected->fields), {}});
      }
      const int64_t now = answering.f.store->current_revision();
      if (requests.rng().one_in(5) && now > answering.f.store->compact_revision()) {
        for (Member* member : {&inline_member, &answering, &silent}) member->f.compact(now);
        REQUIRE(answering.f.backend->commit_now().ok());
      }
      for (size_t i = pending.size(); i-- > 0;) {
        if (requests.rng().one_in(2) && pending[i].step()) pending.erase(pending.begin() + static_cast<ptrdiff_t>(i));
      }
    }
    for (Pending& rest : pending) {
      while (!rest.step()) {
      }
    }
    const int64_t last = silent.f.store->current_revision();
    CHECK(answering.f.hash(last)->hash == silent.f.hash(last)->hash);
    CHECK(answering.leases.keys == inline_member.leases.keys);
  }
  CHECK(deferred > 100);
  CHECK(failed > 10);
}

TEST_CASE("deferred reply: a guarded update with a get of the largest value is answered inline") {
  Fixture f;
  f.put("k", std::string(1536u << 10, 'v'));
  TxnRequest request;
  request.add_compare()->set_key("k");
  request.add_success()->mutable_request_put()->set_key("k");
  request.add_failure()->mutable_request_range()->set_key("k");
  const Result<mvcc::Reply> reply = mvcc::execute(*f.store, Op::kTxn, request.SerializeAsString(), Answer::kDeferrable);
  REQUIRE(reply.ok());
  CHECK(reply->deferred == nullptr);
  CHECK(reply->fields.size() > 1536u << 10);
}

TEST_CASE("deferred reply: the previous pairs of a large delete come later, or fail once a snapshot replaces the store") {
  for (const bool is_replaced : {false, true}) {
    Fixture inline_store, f;
    for (Fixture* each : {&inline_store, &f}) {
      for (const char* key : {"a", "b", "c"}) each->put(key, std::string(1u << 20, key[0]));
    }
    etcdserverpb::DeleteRangeRequest request;
    request.set_key("a");
    request.set_range_end("d");
    request.set_prev_kv(true);
    const std::string body = request.SerializeAsString();
    const Result<mvcc::Reply> reply = mvcc::execute(*f.store, Op::kDeleteRange, body, Answer::kDeferrable);
    REQUIRE(reply->deferred != nullptr);
    CHECK(f.store->statistics().hot_hits + f.store->statistics().hot_misses == 0);
    if (is_replaced) {
      const auto old = f.store->restart(std::move(*mvcc::StoreImage::read(*f.backend->view())));
      CHECK(reply->deferred->measure_all().code() == Code::kUnavailable);
      continue;
    }
    f.compact(f.put("z", ""));
    Pending pending{reply->deferred, mvcc::execute(*inline_store.store, Op::kDeleteRange, body)->fields, {}};
    while (!pending.step()) {
    }
  }
}

}  // namespace
}  // namespace deferred_test
