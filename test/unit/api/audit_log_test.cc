#include "api/audit_log.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "api/audit_text.h"
#include "rpc.pb.h"
#include "sim/harness/sim_loop.h"

namespace api {
namespace {

struct Fixture {
  sim::SimClock clock;
  std::vector<std::string> lines;
  uint64_t dropped = 0;

  AuditLog log(AuditLog::Filter filter = {}) {
    return AuditLog(clock, std::move(filter),
                    {[this](std::string_view line) { lines.emplace_back(line); }, [this] { return dropped; }});
  }
};

void put(AuditLog& log, const std::string& key) {
  etcdserverpb::PutRequest request;
  request.set_key(key);
  request.set_value("secret");
  etcdserverpb::PutResponse response;
  response.mutable_header()->set_revision(9);
  rpc::CallContext context;
  context.path = "/etcdserverpb.KV/Put";
  context.peer = "127.0.0.1:1";
  log.record({context, "ann", request.SerializeAsString(), response.SerializeAsString(), base::Status()});
}

TEST_CASE("audit: a put in one line, without its value") {
  Fixture fixture;
  AuditLog log = fixture.log();
  put(log, std::string("a\0\xff\"\\", 5));
  REQUIRE(fixture.lines.size() == 1);
  const auto line = nlohmann::json::parse(fixture.lines[0]);
  CHECK(line["method"] == "KV/Put");
  CHECK(line["user"] == "ann");
  CHECK(line["request"] == nlohmann::json{{"key", "a\\x00\\xff\"\\\\"}});
  CHECK(line["revision"] == 9);
  CHECK(line["outcome"] == "OK");
  CHECK(fixture.lines[0].find("secret") == std::string::npos);
}

TEST_CASE("audit: a long request is truncated and stays valid JSON") {
  Fixture fixture;
  AuditLog log = fixture.log();
  etcdserverpb::TxnRequest request;
  for (int i = 0; i < 100; ++i) request.add_success()->mutable_request_put()->set_key(std::string(5000, 'k'));
  rpc::CallContext context;
  context.path = "/etcdserverpb.KV/Txn";
  log.record({context, "", request.SerializeAsString(), "", base::Status()});
  REQUIRE(fixture.lines.size() == 1);
  CHECK(fixture.lines[0].size() < 2 * audit::kMessageBytesMax);
  const auto line = nlohmann::json::parse(fixture.lines[0]);
  CHECK(line["cut"] == true);
  CHECK(line["request"]["success"][0]["request_put"]["key"].get<std::string>().ends_with("k... (5000 bytes)"));
}

TEST_CASE("audit: a long list of writes continues on further lines") {
  Fixture fixture;
  AuditLog log = fixture.log();
  etcdserverpb::TxnRequest request;
  etcdserverpb::TxnResponse response;
  response.set_succeeded(true);
  std::vector<std::string> keys, logged;
  for (int i = 0; i < 200; ++i) {
    keys.push_back(std::string(1000, 'k') + std::to_string(i));
    request.add_success()->mutable_request_put()->set_key(keys.back());
    response.add_responses()->mutable_response_put();
  }
  rpc::CallContext context;
  context.path = "/etcdserverpb.KV/Txn";
  log.record({context, "ann", request.SerializeAsString(), response.SerializeAsString(), base::Status()});
  CHECK(fixture.lines.size() == 4);
  for (size_t i = 0; i < fixture.lines.size(); ++i) {
    const auto line = nlohmann::json::parse(fixture.lines[i]);
    CHECK(line.at("part") == i + 1);
    CHECK(line.at("user") == "ann");
    for (const auto& write : line.at("written")) logged.push_back(write.at("key").get<std::string>());
  }
  CHECK(logged == keys);
}

TEST_CASE("audit: the prefix filter covers ranges and nested operations") {
  Fixture fixture;
  AuditLog log = fixture.log({{"KV"}, {"m/"}});
  const auto touches = [&](const std::string& key, const std::string& range_end) {
    etcdserverpb::TxnRequest request;
    auto* nested = request.add_failure()->mutable_request_txn()->add_success()->mutable_request_delete_range();
    nested->set_key(key);
    nested->set_range_end(range_end);
    rpc::CallContext context;
    context.path = "/etcdserverpb.KV/Txn";
    fixture.lines.clear();
    log.record({context, "", request.SerializeAsString(), "", base::Status()});
    return !fixture.lines.empty();
  };
  CHECK(touches("m/1", ""));
  CHECK(touches("a", "z"));
  CHECK(touches("a", std::string(1, '\0')));
  CHECK(!touches("a", ""));
  CHECK(!touches("a", "m"));
  CHECK(!touches("n", std::string(1, '\0')));
}

TEST_CASE("audit: lost lines are reported at most once a second") {
  Fixture fixture;
  AuditLog log = fixture.log();
  fixture.dropped = 3;
  put(log, "a");
  put(log, "b");
  fixture.dropped = 5;
  put(log, "c");
  CHECK(fixture.lines.size() == 4);
  CHECK(nlohmann::json::parse(fixture.lines[0])["lines-dropped"] == 3);
  fixture.clock.set(fixture.clock.now() + std::chrono::seconds(1));
  put(log, "d");
  CHECK(nlohmann::json::parse(fixture.lines.at(4))["lines-dropped"] == 2);
}

TEST_CASE("audit: unknown method names are refused") {
  CHECK(AuditLog::check({{"KV", "Put", "Auth/UserAdd", "Browse", "V2", "LeaseExpire"}, {}}).ok());
  CHECK(!AuditLog::check({{"KV/UserAdd"}, {}}).ok());
  CHECK(!AuditLog::check({{"put"}, {}}).ok());
}

}  // namespace
}  // namespace api
