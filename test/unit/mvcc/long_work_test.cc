// Long transactions and reads on a fiber: their isolation from other requests while they pause.
#include <doctest/doctest.h>

#include "base/fiber.h"
#include "mvcc/range_reader.h"
#include "unit/mvcc/fixture.h"

using namespace mvcc_test;
using base::Fiber;
using etcdserverpb::DeleteRangeRequest;
using etcdserverpb::DeleteRangeResponse;
using etcdserverpb::RangeRequest;
using etcdserverpb::RangeResponse;
using etcdserverpb::TxnRequest;
using etcdserverpb::TxnResponse;
using wire::Op;

namespace {

constexpr int kKeys = 20'000;

std::string key(int i) {
  std::string digits = std::to_string(i);
  return "k" + std::string(6 - digits.size(), '0') + digits;
}

void fill(Fixture& f) {
  mvcc::Store::WriteTxn write(*f.store);
  for (int i = 0; i < kKeys; ++i) write.put(key(i), std::to_string(i), LeaseId());
  write.commit();
}

RangeResponse range(Fixture& f, const RangeRequest& request) {
  const std::string bytes = request.SerializeAsString();
  Result<mvcc::RangeAnswer> answer = mvcc::open_range(*f.store, bytes);
  REQUIRE(answer.ok());
  while (answer->reader != nullptr) {
    if (!*answer->reader->measure()) continue;
    while (*answer->reader->read(&answer->reply.fields, 1 << 20)) {
    }
    answer->reader.reset();
  }
  return parse_reply<RangeResponse>(answer->reply);
}

TxnResponse read_txn(Fixture& f, const TxnRequest& request) {
  const Result<mvcc::Reply> reply = mvcc::execute_read(*f.store, Op::kTxn, request.SerializeAsString());
  REQUIRE(reply.ok());
  return parse_reply<TxnResponse>(*reply);
}

}  // namespace

TEST_CASE("long work: a delete of many keys pauses, and concurrent reads see the previous revision") {
  Fixture f;
  fill(f);
  DeleteRangeRequest request;
  request.set_key("k");
  request.set_range_end("l");
  const std::string bytes = request.SerializeAsString();
  Result<mvcc::Reply> reply = Status(Code::kInternal, "");
  Fiber fiber([&] { reply = mvcc::execute(*f.store, Op::kDeleteRange, bytes); });

  RangeRequest get, all, keys;
  get.set_key(key(0));
  all.set_key("k");
  all.set_range_end("l");
  all.set_limit(3);
  keys = all;
  keys.set_keys_only(true);
  keys.set_sort_target(RangeRequest::MOD);
  keys.set_sort_order(RangeRequest::DESCEND);
  TxnRequest txn;
  auto* compare = txn.add_compare();
  compare->set_key("k");
  compare->set_range_end("l");
  compare->set_target(etcdserverpb::Compare::CREATE);
  compare->set_create_revision(2);
  *txn.add_success()->mutable_request_range() = get;
  const std::string got = range(f, get).ShortDebugString(), some = range(f, all).ShortDebugString(),
                    sorted = range(f, keys).ShortDebugString(), read = read_txn(f, txn).ShortDebugString();
  size_t turns = 0;
  while (!fiber.resume()) {
    if (++turns % 4 != 1) continue;
    CHECK(f.store->current_revision() == 2);
    CHECK_FALSE(f.store->may_step_compaction(2));
    CHECK(range(f, get).ShortDebugString() == got);
    CHECK(range(f, all).ShortDebugString() == some);
    CHECK(range(f, keys).ShortDebugString() == sorted);
    CHECK(read_txn(f, txn).ShortDebugString() == read);
  }
  CHECK(turns > 4);
  REQUIRE(reply.ok());
  CHECK(parse_reply<DeleteRangeResponse>(*reply).deleted() == kKeys);
  CHECK(f.store->may_step_compaction(3));
  CHECK(range(f, all).count() == 0);
  CHECK(range(f, get).kvs_size() == 0);
}

TEST_CASE("long work: a pausing read transaction sees one revision despite writes and compactions") {
  Fixture f;
  fill(f);
  TxnRequest request;
  for (const auto target : {RangeRequest::VERSION, RangeRequest::VALUE, RangeRequest::KEY}) {
    RangeRequest* range = request.add_success()->mutable_request_range();
    range->set_key("k");
    range->set_range_end("l");
    range->set_sort_target(target);
    range->set_sort_order(RangeRequest::DESCEND);
  }
  auto* compare = request.add_compare();
  compare->set_key("k");
  compare->set_range_end("l");
  compare->set_version(1);
  const std::string bytes = request.SerializeAsString();
  CHECK(mvcc::long_read(*f.store, bytes) == 2);
  TxnRequest outer;
  *outer.add_failure()->mutable_request_txn() = request;
  CHECK(mvcc::long_read(*f.store, outer.SerializeAsString()) == 2);
  const std::string expected = read_txn(f, request).SerializeAsString();
  Result<mvcc::Reply> reply = Status(Code::kInternal, "");
  auto hold = std::make_unique<mvcc::Store::Hold>(*f.store, 2);
  Fiber fiber([&] { reply = mvcc::execute_read(*f.store, Op::kTxn, bytes); });
  for (int i = 0; !fiber.resume(); ++i) {
    f.put(key(i * 7919 % kKeys), "new");
    f.put("k" + std::to_string(i) + "x", "another");
    f.erase(key(i * 104'729 % kKeys));
    CHECK(f.store->may_step_compaction(2));
    CHECK_FALSE(f.store->may_step_compaction(3));
  }
  hold.reset();
  CHECK(f.store->may_step_compaction(f.store->current_revision()));
  REQUIRE(reply.ok());
  CHECK(parse_reply<TxnResponse>(*reply).SerializeAsString() == expected);
}

TEST_CASE("long work: cancelled work ends soon and reports that it is incomplete") {
  Fixture f;
  fill(f);
  TxnRequest request;
  RangeRequest* range = request.add_success()->mutable_request_range();
  range->set_key("k");
  range->set_range_end("l");
  const std::string bytes = request.SerializeAsString();
  Result<mvcc::Reply> reply = Status(Code::kInternal, "");
  Fiber fiber([&] { reply = mvcc::execute_read(*f.store, Op::kTxn, bytes); });
  CHECK_FALSE(fiber.resume());
  fiber.cancel();
  CHECK(fiber.resume());
  CHECK(reply.status().code() == Code::kCancelled);
}

TEST_CASE("long work: above the event limit the observer gets no events, and the rows can be read") {
  struct Count final : mvcc::Observer {
    void on_commit(int64_t main, std::span<const mvcc::Event> events) override { seen.emplace_back(main, events.size()); }
    void on_compact(int64_t) override {}
    std::vector<std::pair<int64_t, size_t>> seen;
  } count;
  Fixture f(nullptr, &count);
  f.put("a", "1");
  fill(f);
  f.put("a", "2");
  CHECK(count.seen == std::vector<std::pair<int64_t, size_t>>{{2, 1}, {3, 0}, {4, 1}});
}
