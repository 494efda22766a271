#include "web/v2_stats.h"

#include <absl/time/time.h>

#include <nlohmann/json.hpp>

#include "base/bytes.h"

namespace web {
namespace {

std::string rfc3339(int64_t ns) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", absl::FromUnixNanos(ns), absl::UTCTimeZone());
}

std::string counter_name(const std::string& operation, bool succeeded) { return operation + (succeeded ? "Success" : "Fail"); }

const char* operation_of(const etcdserverpb::Request& request) {
  const bool compares = request.previndex() > 0 || !request.prevvalue().empty();
  if (request.method() == "DELETE") return compares ? "compareAndDelete" : "delete";
  if (request.method() == "POST" || (request.has_prevexist() && !request.prevexist())) return "create";
  if (compares) return "compareAndSwap";
  return request.has_prevexist() ? "update" : "sets";
}

}  // namespace

void V2Stats::observe_leader(base::NodeId leader, int64_t now_ns) {
  if (std::exchange(leader_, leader) != leader) leader_since_ns_ = now_ns;
}

void V2Stats::count_read(bool succeeded) { ++counts_[counter_name("gets", succeeded)]; }

void V2Stats::count_write(const etcdserverpb::Request& request, bool succeeded) {
  ++counts_[counter_name(operation_of(request), succeeded)];
}

std::string V2Stats::self_json(const cluster::Membership& membership, const std::string& name, int64_t now_ns) const {
  nlohmann::ordered_json json;
  json["name"] = name;
  json["id"] = base::hex(membership.self().value());
  json["state"] = leader_ == membership.self() ? "StateLeader" : "StateFollower";
  json["startTime"] = rfc3339(started_ns_);
  json["leaderInfo"]["leader"] = leader_ == base::kNoNode ? "" : base::hex(leader_.value());
  json["leaderInfo"]["uptime"] = absl::FormatDuration(absl::Nanoseconds(now_ns - leader_since_ns_));
  json["leaderInfo"]["startTime"] = rfc3339(leader_since_ns_);
  return json.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

std::string V2Stats::leader_json(const cluster::Membership& membership) {
  nlohmann::ordered_json json;
  json["leader"] = base::hex(membership.self().value());
  json["followers"] = nlohmann::ordered_json::object();
  for (const auto& [id, member] : membership.members()) {
    if (id != membership.self()) json["followers"][base::hex(id.value())] = nlohmann::ordered_json::object();
  }
  return json.dump();
}

std::string V2Stats::store_json(uint64_t expired, size_t watchers) const {
  nlohmann::ordered_json json;
  for (const char* operation : {"gets", "sets", "delete", "update", "create", "compareAndSwap", "compareAndDelete"}) {
    for (const bool succeeded : {true, false}) {
      const std::string name = counter_name(operation, succeeded);
      const auto count = counts_.find(name);
      json[name] = count == counts_.end() ? 0 : count->second;
    }
  }
  json["expireCount"] = expired;
  json["watchers"] = watchers;
  return json.dump();
}

}  // namespace web
