#include "modes/benchmark/stm.h"

#include <doctest/doctest.h>
#include <google/protobuf/text_format.h>

#include "modes/benchmark/watch_fleet.h"

namespace cli::benchmark {
namespace {

etcdserverpb::TxnResponse answer(const std::string& text) {
  etcdserverpb::TxnResponse out;
  REQUIRE(google::protobuf::TextFormat::ParseFromString(text, &out));
  return out;
}

// Checks the next request, and returns whether `response` commits the transaction.
bool stm_step(OptimisticTxn& txn, const std::string& request, const std::string& response) {
  etcdserverpb::TxnRequest expected;
  REQUIRE(google::protobuf::TextFormat::ParseFromString(request, &expected));
  CHECK(txn.next_request().ShortDebugString() == expected.ShortDebugString());
  return txn.advance(answer(response));
}

std::string stm_get(const std::string& fields) { return "success { request_range {" + fields + "} }"; }
std::string stm_found(const std::string& fields) { return "responses { response_range {" + fields + "} }"; }
std::string stm_if(const std::string& key, const std::string& result, int revision) {
  return "compare { target: MOD key: '" + key + "' result: " + result + " mod_revision: " + std::to_string(revision) + "}";
}
constexpr const char* kStmPut = "success { request_put { key: 'p' value: 'v' } }";

TEST_CASE("stm: read committed compares nothing") {
  OptimisticTxn txn(Isolation::kReadCommitted, {"p"}, 1, "v");
  CHECK(!stm_step(txn, stm_get("key: 'p' serializable: true"), "succeeded: true"));
  CHECK(stm_step(txn, kStmPut, "succeeded: true"));
}

TEST_CASE("stm: repeatable reads start over after a refused commit") {
  OptimisticTxn txn(Isolation::kRepeatableReads, {"p", "q"}, 1, "v");
  for (const int revision : {5, 8}) {
    const std::string found = stm_found("header { revision: 9 } kvs { mod_revision: " + std::to_string(revision) + "}");
    CHECK(!stm_step(txn, stm_get("key: 'p' serializable: true"), found));
    CHECK(!stm_step(txn, stm_get("key: 'q' serializable: true"), stm_found("")));
    CHECK(!stm_step(txn, stm_if("p", "EQUAL", revision) + stm_if("q", "EQUAL", 0) + kStmPut, ""));
  }
}

TEST_CASE("stm: the serializable levels read at one revision, and retry with what the refused commit read") {
  for (const Isolation isolation : {Isolation::kSerializable, Isolation::kSerializableSnapshot}) {
    const auto commit = [isolation](int p, int q, int bound) {
      return stm_if("p", "EQUAL", p) + stm_if("q", "EQUAL", q) +
             (isolation == Isolation::kSerializable ? "" : stm_if("p", "LESS", bound)) + kStmPut +
             "failure { request_range { key: 'p' } } failure { request_range { key: 'q' } }";
    };
    OptimisticTxn txn(isolation, {"p", "q"}, 1, "v");
    CHECK(!stm_step(txn, stm_get("key: 'p'"), stm_found("header { revision: 40 } kvs { mod_revision: 31 }")));
    CHECK(!stm_step(txn, stm_get("key: 'q' serializable: true revision: 40"), stm_found("header { revision: 42 }")));
    const std::string both = stm_found("kvs { mod_revision: 43 }") + stm_found("kvs { mod_revision: 42 }");
    CHECK(!stm_step(txn, commit(31, 0, 41), "header { revision: 44 }" + both));
    CHECK(!stm_step(txn, commit(43, 42, 45), "header { revision: 50 }"));
    CHECK(stm_step(txn, commit(0, 0, 51), "succeeded: true"));
  }
}

TEST_CASE("stm: a transaction without keys is one empty commit") {
  OptimisticTxn txn(Isolation::kSerializableSnapshot, {}, 0, "v");
  CHECK(stm_step(txn, "", "succeeded: true"));
}

TEST_CASE("watch fleet: responses are counted without being decoded") {
  etcdserverpb::WatchResponse response;
  response.set_watch_id(7);
  response.set_created(true);
  response.mutable_header()->set_revision(3);
  for (int i = 0; i < 300; ++i) response.add_events()->mutable_kv()->set_key(std::string(static_cast<size_t>(i), 'k'));
  const auto scanned = scan_watch_response(response.SerializeAsString());
  REQUIRE(scanned.ok());
  CHECK(scanned->created);
  CHECK(!scanned->canceled);
  CHECK(scanned->watch_id == 7);
  CHECK(scanned->events == 300);
  std::string cut = response.SerializeAsString();
  cut.pop_back();
  CHECK(!scan_watch_response(cut).ok());
  CHECK(scan_watch_response("")->events == 0);
}

TEST_CASE("watch fleet: watchers are spread evenly") {
  CHECK(WatchFleet::spread(10, 3) == std::vector<uint64_t>{4, 3, 3});
  CHECK(WatchFleet::spread(2, 3) == std::vector<uint64_t>{1, 1, 0});
}

}  // namespace
}  // namespace cli::benchmark
