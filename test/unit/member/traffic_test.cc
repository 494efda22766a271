#include "member/observe/traffic.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <map>

#include "sim/harness/sim_loop.h"
#include "wire/codec.h"

namespace {

using namespace std::chrono_literals;

struct TrafficRig {
  sim::SimClock clock{base::Instant(1000s)};
  std::string user;
  member::Traffic traffic{clock, [this](const rpc::CallContext&) { return user; }};

  TrafficRig() { start_polling(); }
  void start_polling() {
    traffic.poll([] {});
  }
  void end_window() {
    clock.advance(2s);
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
  browsepb::TrafficResponse report() const {
    browsepb::TrafficResponse response;
    traffic.report(response);
    return response;
  }
};

}  // namespace

TEST_CASE("traffic: calls are counted by the folder of their first key, a window at a time") {
  TrafficRig rig;
  rig.get("/registry/pods/default/web-1");
  rig.get("/registry/pods/default/deeper/still/web-2");
  rig.get("top");
  wire::PutRequest put;
  put.key = "/registry/pods/default/web-1";
  rig.call("/etcdserverpb.KV/Put", wire::encode(put), "b:1");
  wire::TxnRequest txn;  // as Kubernetes writes
  txn.compare.emplace_back().key = put.key;
  txn.success.emplace_back(put);
  txn.failure.emplace_back(wire::RangeRequest());
  rig.call("/etcdserverpb.KV/Txn", wire::encode(txn));
  rig.call("/etcdserverpb.Lease/LeaseGrant", "");
  CHECK(rig.report().folders_size() == 0);
  rig.end_window();
  std::map<std::string, browsepb::FolderTraffic> folders;
  const browsepb::TrafficResponse report = rig.report();
  for (const browsepb::FolderTraffic& folder : report.folders()) folders[folder.folder()] = folder;
  CHECK(report.window_ms() == 2000);
  REQUIRE(folders.size() == 2);
  const browsepb::FolderTraffic& pods = folders.at("/registry/pods/default/");
  CHECK(pods.reads() == 2);
  CHECK(pods.writes() == 2);
  CHECK(pods.bytes_out() == 20);
  int clients = 0;
  for (const uint64_t bits : pods.clients()) clients += std::popcount(bits);
  CHECK(clients == 2);
  CHECK(folders.at("").reads() == 1);
  rig.end_window();
  CHECK(rig.report().folders_size() == 0);
}

TEST_CASE("traffic: folders are counted only while a client polls") {
  sim::SimClock clock{base::Instant(1000s)};
  member::Traffic traffic(clock, [](const rpc::CallContext&) { return std::string(); });
  const rpc::CallContext context{"/etcdserverpb.KV/Range"};
  wire::RangeRequest request;
  request.key = "a/b";
  const std::string range = wire::encode(request);
  const auto counted = [&] {
    for (int i = 0; i < 3; ++i) traffic.count({context, range, "", nullptr, base::Status(), 1ms});
    clock.advance(2s);
    traffic.end_window();
    browsepb::TrafficResponse response;
    traffic.report(response);
    return response.folders_size() == 0 ? 0 : response.folders(0).reads();
  };
  CHECK(counted() == 0);
  int notified = 0;
  traffic.poll([&] { ++notified; });
  // A window that has just begun continues.
  traffic.end_window();
  CHECK(notified == 0);
  CHECK(counted() == 3);
  CHECK(notified == 1);
  traffic.poll([&] { ++notified; });
  CHECK(notified == 2);
  for (int i = 0; i < 7; ++i) CHECK(counted() == 3);
  CHECK(counted() == 0);
  traffic.poll([&] { ++notified; });
  CHECK(notified == 2);
  traffic.stop();
  CHECK(notified == 3);
}

TEST_CASE("traffic: a transaction inside another one is attributed to its first operation") {
  TrafficRig rig;
  auto inner = std::make_unique<wire::TxnRequest>();
  inner->compare.emplace_back().key = "/compared/key";
  wire::RangeRequest range;
  range.key = "/read/key";
  inner->success.emplace_back(range);
  wire::TxnRequest outer;
  outer.success.emplace_back(std::move(inner));
  rig.call("/etcdserverpb.KV/Txn", wire::encode(outer));
  rig.end_window();
  const browsepb::TrafficResponse report = rig.report();
  REQUIRE(report.folders_size() == 1);
  CHECK(report.folders(0).folder() == "/read/");
  CHECK(report.folders(0).reads() == 1);
  CHECK(report.folders(0).writes() == 0);
}

TEST_CASE("traffic: memory stays bounded with many folders, and every call is counted") {
  TrafficRig rig;
  constexpr int kCalls = 20000;
  for (int i = 0; i < kCalls; ++i) rig.get("a/" + std::to_string(i) + "/b/" + std::to_string(i % 7) + "/key");
  for (int i = 0; i < kCalls; ++i) rig.get(std::to_string(i) + "/key");
  rig.end_window();
  const browsepb::TrafficResponse report = rig.report();
  CHECK(report.folders_size() <= static_cast<int>(member::Traffic::kFoldersMax));
  int64_t below_a = 0, all = 0;
  for (const browsepb::FolderTraffic& folder : report.folders()) {
    all += folder.reads();
    if (folder.folder().starts_with("a/")) below_a += folder.reads();
  }
  // The counts are estimated from a sample.
  CHECK(std::abs(below_a - kCalls) < 20);
  CHECK(std::abs(all - 2 * kCalls) < 20);
}

TEST_CASE("traffic: under very many calls each folder keeps its share") {
  TrafficRig rig;
  constexpr int kCalls = 160'000;
  for (int i = 0; i < kCalls; ++i) rig.get(i % 16 == 0 ? "rare/key" : "often/key");  // the same period as the sampling
  rig.end_window();
  const browsepb::TrafficResponse report = rig.report();
  REQUIRE(report.folders_size() == 2);
  const int rare = report.folders(0).folder() == "rare/" ? 0 : 1;
  CHECK(report.folders(rare).reads() == doctest::Approx(kCalls / 16.0).epsilon(0.15));
  CHECK(report.folders(1 - rare).reads() == doctest::Approx(kCalls * 15 / 16.0).epsilon(0.01));
}

TEST_CASE("traffic: the slowest calls are kept for a minute") {
  TrafficRig rig;
  for (int i = 1; i <= 100; ++i) rig.call("/etcdserverpb.Maintenance/Hash", "", "c:" + std::to_string(i), i * 1ms);
  CHECK(rig.report().slowest_size() == static_cast<int>(member::Traffic::kSlowMax));
  CHECK(rig.report().slowest(0).client() == "c:100");
  rig.clock.advance(61s);
  rig.end_window();
  CHECK(rig.report().slowest_size() == 0);
}

TEST_CASE("traffic: users beyond the limit count as having no name") {
  TrafficRig rig;
  for (size_t i = 0; i < member::Traffic::kUsersMax + 10; ++i) {
    rig.user = "user" + std::to_string(i);
    rig.get("a");
  }
  rig.user = "user0";
  rig.get("a");
  rig.end_window();
  const browsepb::TrafficResponse report = rig.report();
  std::map<std::string, int64_t> reads;
  for (const browsepb::UserTraffic& user : report.users()) reads[user.user()] = user.load().reads();
  CHECK(reads.size() == member::Traffic::kUsersMax + 1);
  CHECK(reads["user0"] == 2);
  CHECK(reads[""] == 10);
  rig.end_window();
  CHECK(rig.report().users().empty());
}
