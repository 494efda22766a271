#include "member/observe/traffic.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <map>

#include "wire/codec.h"

namespace {

using namespace std::chrono_literals;

struct HandClock final : base::Clock {
  base::Instant at{1000s};
  base::Instant now() const override { return at; }
  int64_t unix_ns() const override { return 0; }
};

struct Asked {
  HandClock clock;
  member::Traffic traffic{clock};

  Asked() { look(); }
  void look() {
    traffic.poll([] {});
  }
  void end_window() {
    clock.at += 2s;
    traffic.end_window();
  }
  void call(std::string_view method, const std::string& request, std::string_view client = "a:1", base::Duration took = 1ms) {
    rpc::CallContext context;
    context.path = method;
    context.peer = client;
    traffic.count(rpc::FinishedUnary{context, request, "12345", nullptr, base::Status(), took});
  }
  void get(const std::string& key) {
    wire::RangeRequest request;
    request.key = key;
    call("/etcdserverpb.KV/Range", wire::encode(request));
  }
  browsepb::TrafficResponse told() const {
    browsepb::TrafficResponse response;
    traffic.report(response);
    return response;
  }
};

}  // namespace

TEST_CASE("traffic: calls are counted by the folder of their first key, a window at a time") {
  Asked asked;
  asked.get("/registry/pods/default/web-1");
  asked.get("/registry/pods/default/deeper/still/web-2");
  asked.get("top");
  wire::PutRequest put;
  put.key = "/registry/pods/default/web-1";
  asked.call("/etcdserverpb.KV/Put", wire::encode(put), "b:1");
  wire::TxnRequest txn;  // as Kubernetes writes
  txn.compare.emplace_back().key = put.key;
  txn.success.emplace_back(put);
  txn.failure.emplace_back(wire::RangeRequest());
  asked.call("/etcdserverpb.KV/Txn", wire::encode(txn));
  asked.call("/etcdserverpb.Lease/LeaseGrant", "");
  CHECK(asked.told().folders_size() == 0);
  asked.end_window();
  std::map<std::string, browsepb::FolderTraffic> folders;
  const browsepb::TrafficResponse told = asked.told();
  for (const browsepb::FolderTraffic& folder : told.folders()) folders[folder.folder()] = folder;
  CHECK(told.window_ms() == 2000);
  REQUIRE(folders.size() == 2);
  const browsepb::FolderTraffic& pods = folders.at("/registry/pods/default/");
  CHECK(pods.reads() == 2);
  CHECK(pods.writes() == 2);
  CHECK(pods.bytes_out() == 20);
  int clients = 0;
  for (const uint64_t bits : pods.clients()) clients += std::popcount(bits);
  CHECK(clients == 2);
  CHECK(folders.at("").reads() == 1);
  asked.end_window();
  CHECK(asked.told().folders_size() == 0);
}

TEST_CASE("traffic: folders are counted only while a client polls") {
  HandClock clock;
  member::Traffic traffic(clock);
  const rpc::CallContext context{"/etcdserverpb.KV/Range"};
  wire::RangeRequest request;
  request.key = "a/b";
  const std::string range = wire::encode(request);
  const auto counted = [&] {
    for (int i = 0; i < 3; ++i) traffic.count({context, range, "", nullptr, base::Status(), 1ms});
    clock.at += 2s;
    traffic.end_window();
    browsepb::TrafficResponse response;
    traffic.report(response);
    return response.folders_size() == 0 ? 0 : response.folders(0).reads();
  };
  CHECK(counted() == 0);
  int told = 0;
  traffic.poll([&] { ++told; });
  // A window that has just begun continues.
  traffic.end_window();
  CHECK(told == 0);
  CHECK(counted() == 3);
  CHECK(told == 1);
  traffic.poll([&] { ++told; });
  CHECK(told == 2);
  for (int i = 0; i < 7; ++i) CHECK(counted() == 3);
  CHECK(counted() == 0);
  traffic.poll([&] { ++told; });
  CHECK(told == 2);
  traffic.stop();
  CHECK(told == 3);
}

TEST_CASE("traffic: a transaction inside another one is attributed to its first operation") {
  Asked asked;
  auto inner = std::make_unique<wire::TxnRequest>();
  inner->compare.emplace_back().key = "/compared/key";
  wire::RangeRequest range;
  range.key = "/read/key";
  inner->success.emplace_back(range);
  wire::TxnRequest outer;
  outer.success.emplace_back(std::move(inner));
  asked.call("/etcdserverpb.KV/Txn", wire::encode(outer));
  asked.end_window();
  const browsepb::TrafficResponse told = asked.told();
  REQUIRE(told.folders_size() == 1);
  CHECK(told.folders(0).folder() == "/read/");
  CHECK(told.folders(0).reads() == 1);
  CHECK(told.folders(0).writes() == 0);
}

TEST_CASE("traffic: memory stays bounded with many folders, and every call is counted") {
  Asked asked;
  constexpr int kCalls = 20000;
  for (int i = 0; i < kCalls; ++i) asked.get("a/" + std::to_string(i) + "/b/" + std::to_string(i % 7) + "/key");
  for (int i = 0; i < kCalls; ++i) asked.get(std::to_string(i) + "/key");
  asked.end_window();
  const browsepb::TrafficResponse told = asked.told();
  CHECK(told.folders_size() <= static_cast<int>(member::Traffic::kFoldersMax));
  int64_t below_a = 0, all = 0;
  for (const browsepb::FolderTraffic& folder : told.folders()) {
    all += folder.reads();
    if (folder.folder().starts_with("a/")) below_a += folder.reads();
  }
  // The counts are estimated from a sample.
  CHECK(std::abs(below_a - kCalls) < 20);
  CHECK(std::abs(all - 2 * kCalls) < 20);
}

TEST_CASE("traffic: under very many calls each folder keeps its share") {
  Asked asked;
  constexpr int kCalls = 160'000;
  for (int i = 0; i < kCalls; ++i) asked.get(i % 16 == 0 ? "rare/key" : "often/key");  // the same period as the sampling
  asked.end_window();
  const browsepb::TrafficResponse told = asked.told();
  REQUIRE(told.folders_size() == 2);
  const int rare = told.folders(0).folder() == "rare/" ? 0 : 1;
  CHECK(told.folders(rare).reads() == doctest::Approx(kCalls / 16.0).epsilon(0.15));
  CHECK(told.folders(1 - rare).reads() == doctest::Approx(kCalls * 15 / 16.0).epsilon(0.01));
}

TEST_CASE("traffic: the slowest calls are kept for a minute") {
  Asked asked;
  for (int i = 1; i <= 100; ++i) asked.call("/etcdserverpb.Maintenance/Hash", "", "c:" + std::to_string(i), i * 1ms);
  CHECK(asked.told().slowest_size() == static_cast<int>(member::Traffic::kSlowMax));
  CHECK(asked.told().slowest(0).client() == "c:100");
  asked.clock.at += 61s;
  asked.end_window();
  CHECK(asked.told().slowest_size() == 0);
}
