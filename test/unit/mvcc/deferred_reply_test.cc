// Deferred reads of transactions against their inline evaluation, with writes and compactions in between.
#include "mvcc/deferred_reply.h"

#include "base/rng.h"
#include "mvcc/txn.h"
#include "unit/mvcc/fixture.h"
#include "unit/mvcc/random_requests.h"
#include "unit/sized.h"

namespace deferred_test {
namespace {

using namespace mvcc_test;
using namespace random_requests;
using etcdserverpb::RangeRequest;
using etcdserverpb::TxnRequest;
using mvcc::Answer;
using wire::Op;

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
  for (uint64_t seed = 1; seed <= sized(2, 6); ++seed) {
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
  CHECK(deferred > sized(33, 100));
  CHECK(failed > sized(3, 10));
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
