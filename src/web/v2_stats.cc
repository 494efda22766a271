#include "web/v2_stats.h"

#include <absl/time/time.h>

#include "base/bytes.h"
#include "base/json/writer.h"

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
  base::JsonWriter json;
  json.begin_object();
  json.field("name", name);
  json.field("id", base::hex(membership.self().value()));
  json.field("state", leader_ == membership.self() ? "StateLeader" : "StateFollower");
  json.field("startTime", rfc3339(started_ns_));
  json.key("leaderInfo").begin_object();
  json.field("leader", leader_ == base::kNoNode ? "" : base::hex(leader_.value()));
  json.field("uptime", absl::FormatDuration(absl::Nanoseconds(now_ns - leader_since_ns_)));
  json.field("startTime", rfc3339(leader_since_ns_));
  json.end_object();
  return json.end_object().take();
}

std::string V2Stats::leader_json(const cluster::Membership& membership) {
  base::JsonWriter json;
  json.begin_object();
  json.field("leader", base::hex(membership.self().value()));
  json.key("followers").begin_object();
  for (const auto& [id, member] : membership.members()) {
    if (id != membership.self()) json.key(base::hex(id.value())).begin_object().end_object();
  }
  json.end_object();
  return json.end_object().take();
}

std::string V2Stats::store_json(uint64_t expired, size_t watchers) const {
  base::JsonWriter json;
  json.begin_object();
  for (const char* operation : {"gets", "sets", "delete", "update", "create", "compareAndSwap", "compareAndDelete"}) {
    for (const bool succeeded : {true, false}) {
      const std::string name = counter_name(operation, succeeded);
      const auto count = counts_.find(name);
      json.field(name, count == counts_.end() ? 0 : count->second);
    }
  }
  json.field("expireCount", expired);
  json.field("watchers", watchers);
  return json.end_object().take();
}

}  // namespace web
