#include "discovery/registry.h"

#include <doctest/doctest.h>

#include <map>

#include "base/log.h"

namespace {

using base::Code;
using base::Result;
using base::Status;
using discovery::Registry;

// A fake discovery service; other members register during a wait.
class FakeRegistry final : public Registry {
 public:
  Result<std::string> size() override {
    if (failures > 0) {
      --failures;
      return Status(Code::kUnavailable, "connection refused");
    }
    return cluster_size.empty() ? Result<std::string>(Status(Code::kNotFound, "")) : cluster_size;
  }
  Result<std::vector<Founder>> founders() override {
    std::vector<Founder> out;
    for (const auto& [id, founder] : members) out.push_back(founder);
    return out;
  }
  Status add(const std::string& id, const std::string& urls) override {
    if (entries_to_lose > 0) {
      --entries_to_lose;
      return {};
    }
    for (const std::string& faster : std::exchange(racing, {})) register_peer(faster);
    if (refuses_existing && members.contains(id)) return Status(Code::kAlreadyExists, "Key already exists");
    members.try_emplace(id, Founder{id, urls, ++created}).first->second.urls = urls;
    return std::exchange(loses_response, false) ? Status(Code::kUnavailable, "EOF") : Status();
  }
  Status remove(const std::string& id) override {
    members.erase(id);
    return {};
  }
  void register_peer(const std::string& urls) {
    const std::string id = "id of " + urls;
    members[id] = {id, urls, ++created};
  }

  std::string cluster_size = "3";
  std::map<std::string, Founder> members;
  std::vector<std::string> racing;
  uint64_t created = 0;
  int failures = 0;
  int entries_to_lose = 0;
  bool refuses_existing = false;  // as the v2 keys API does
  bool loses_response = false;
};

constexpr const char* kOwn = "us=http://127.0.0.1:9";

Result<std::string> join(FakeRegistry& service, std::vector<std::string> later = {}, int* seconds = nullptr) {
  base::log::Options quiet;
  quiet.outputs = {"/dev/null"};
  REQUIRE(base::log::configure(quiet).ok());
  return discovery::join_registry(service, "1f", kOwn, [&](base::Duration pause) {
    if (seconds != nullptr) *seconds += static_cast<int>(pause / std::chrono::seconds(1));
    if (later.empty()) return;
    service.register_peer(later.front());
    later.erase(later.begin());
  });
}

}  // namespace

TEST_CASE("registry: the first to register are the founders, in order") {
  FakeRegistry service;
  service.register_peer("b=http://127.0.0.1:2");
  const Result<std::string> cluster = join(service, {"a=http://127.0.0.1:1,a=http://127.0.0.1:11", "c=http://127.0.0.1:3"});
  REQUIRE(cluster.ok());
  CHECK(*cluster == "b=http://127.0.0.1:2,us=http://127.0.0.1:9,a=http://127.0.0.1:1,a=http://127.0.0.1:11");
}

TEST_CASE("registry: a restarted founder keeps its position") {
  FakeRegistry service;
  service.cluster_size = "2";
  service.members["1f"] = {"1f", kOwn, ++service.created};
  service.register_peer("b=http://127.0.0.1:2");
  CHECK(*join(service) == std::string(kOwn) + ",b=http://127.0.0.1:2");
}

TEST_CASE("registry: a founder whose response was lost keeps its position") {
  for (const bool refuses_existing : {false, true}) {
    FakeRegistry service;
    service.cluster_size = "2";
    service.refuses_existing = refuses_existing;
    service.loses_response = true;
    const Result<std::string> cluster = join(service, {"b=http://127.0.0.1:2"});
    REQUIRE(cluster.ok());
    CHECK(*cluster == std::string(kOwn) + ",b=http://127.0.0.1:2");
  }
}

TEST_CASE("registry: another member's entry with our id is refused and stays") {
  FakeRegistry service;
  service.refuses_existing = true;
  service.members["1f"] = {"1f", "other=http://127.0.0.1:9", ++service.created};
  CHECK(join(service).status().text() == "discovery: found duplicate id");
  CHECK(service.members.size() == 1);
}

TEST_CASE("registry: white space around the size is ignored") {
  for (const char* size : {"1\n", "1\r\n", " 1 "}) {
    FakeRegistry service;
    service.cluster_size = size;
    CHECK(join(service).ok());
  }
}

TEST_CASE("registry: refusals have etcd's texts and leave no entry") {
  struct Row {
    const char* rule;
    const char* size;
    std::vector<std::string> registered, racing;
    const char* error;
  };
  const std::vector<std::string> two{"a=http://127.0.0.1:1", "b=http://127.0.0.1:2"};
  const Row rows[] = {
      {"no size", "", {}, {}, "discovery: size key not found"},
      {"a size that is no number", "3x", {}, {}, "discovery: size key is bad"},
      {"a size of none", "0", {}, {}, "discovery: size key is bad"},
      {"a full cluster", "2", two, {}, "discovery: cluster is full"},
      {"others were faster", "2", {}, two, "discovery: cluster is full"},
      {"our name is taken", "3", {"us=http://127.0.0.1:1"}, {}, "discovery: found duplicate name"},
      {"our URL is taken",
       "3",
       {"a=http://127.0.0.1:9"},
       {},
       "discovery cluster a=http://127.0.0.1:9,us=http://127.0.0.1:9 has duplicate url"},
      {"an entry that is no member", "3", {"a=nonsense"}, {}, "discovery: invalid peer URL"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    FakeRegistry service;
    service.cluster_size = row.size;
    for (const std::string& urls : row.registered) service.register_peer(urls);
    service.racing = row.racing;
    CHECK(join(service).status().text() == row.error);
    CHECK(service.members.count("1f") == 0);
  }
}

TEST_CASE("registry: an unreachable service is retried until it answers") {
  FakeRegistry service;
  service.cluster_size = "1";
  service.failures = 3;
  int seconds = 0;
  CHECK(join(service, {}, &seconds).ok());
  CHECK(seconds == 2 + 4 + 8);
  service.failures = 100;
  seconds = 0;
  CHECK(join(service, {}, &seconds).ok());
  CHECK(seconds == 510 + 92 * 256);
}

TEST_CASE("registry: a service that loses entries is retried until it keeps one") {
  FakeRegistry service;
  service.cluster_size = "1";
  service.entries_to_lose = 20;
  CHECK(*join(service) == kOwn);
  CHECK(service.entries_to_lose == 0);
}

TEST_CASE("registry: malformed entries are not counted as founders") {
  FakeRegistry service;
  service.cluster_size = "1";
  service.register_peer("nonsense");
  CHECK(*join(service) == kOwn);
}

TEST_CASE("registry: an observer waits for all founders without registering") {
  FakeRegistry service;
  service.register_peer("a=http://127.0.0.1:1");
  const auto on_wait = [&service](base::Duration) {
    service.register_peer("b=http://127.0.0.1:" + std::to_string(service.created + 1));
  };
  service.cluster_size = "2";
  CHECK(*discovery::read_registry(service, on_wait) == "a=http://127.0.0.1:1,b=http://127.0.0.1:2");
  CHECK(service.members.size() == 2);
  service.cluster_size = "x";
  CHECK(discovery::read_registry(service, on_wait).status().text() == "discovery: size key is bad");
}
