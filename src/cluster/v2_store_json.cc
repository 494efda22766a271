#include "cluster/v2_store_json.h"

#include <absl/time/time.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/bytes.h"

namespace cluster {
namespace {

using Json = nlohmann::ordered_json;

constexpr int kEventHistoryCapacity = 1000;  // as in etcd; readers allocate this many events

Json node(const std::string& path, const Json& value, const Json& children) {
  return Json{{"Path", path},   {"CreatedIndex", 1},   {"ModifiedIndex", 1}, {"ExpireTime", "0001-01-01T00:00:00Z"},
              {"Value", value}, {"Children", children}};
}
Json directory(const std::string& path, const Json& children) { return node(path, "", children); }
Json leaf(const std::string& path, const std::string& value) { return node(path, value, nullptr); }

Json member_node(const Member& member) {
  const std::string path = "/0/members/" + base::hex(member.id.value());
  Json attributes = Json::object();
  if (!member.name.empty()) attributes["name"] = member.name;
  if (!member.client_urls.empty()) attributes["clientURLs"] = member.client_urls;
  Json raft_attributes = Json::object();
  raft_attributes["peerURLs"] = member.peer_urls;
  if (member.is_learner) raft_attributes["isLearner"] = true;
  Json children = Json::object();
  if (!attributes.empty()) children["attributes"] = leaf(path + "/attributes", attributes.dump());
  children["raftAttributes"] = leaf(path + "/raftAttributes", raft_attributes.dump());
  return directory(path, children);
}

// Reading uses sorted objects: ordered_json looks up each key in linear time, and a directory may hold many.
using SortedJson = nlohmann::json;

// A leaf below a member's node, whose value is itself JSON.
base::Result<Member> read_leaf(const SortedJson& member, const char* name) {
  const SortedJson::json_pointer value(std::string("/Children/") + name + "/Value");
  const bool is_present = member.contains(value) && member.at(value).is_string();
  return parse_attributes(is_present ? member.at(value).get<std::string>() : "{}");
}

// Null if there is no such field.
const SortedJson& field_at(const SortedJson& json, const std::string& pointer) {
  static const SortedJson kNull;
  const SortedJson::json_pointer at(pointer);
  return json.contains(at) ? json.at(at) : kNull;
}

std::string text_at(const SortedJson& json, const std::string& pointer) {
  const SortedJson& text = field_at(json, pointer);
  return text.is_string() ? text.get<std::string>() : std::string();
}

uint64_t number_at(const SortedJson& json, const std::string& pointer) {
  const SortedJson& number = field_at(json, pointer);
  return number.is_number_unsigned() ? number.get<uint64_t>() : 0;
}

// Appends the nodes below `root`, which has the path `root_path`. False: an expiration time does not parse.
bool read_tree(const SortedJson& root, const std::string& root_path, std::vector<v2storepb::Node>* out) {
  std::vector<std::pair<const SortedJson*, std::string>> directories{{&root, root_path}};
  while (!directories.empty()) {
    const auto [parent, parent_path] = directories.back();
    directories.pop_back();
    for (const auto& [name, json] : field_at(*parent, "/Children").items()) {
      v2storepb::Node& read = out->emplace_back();
      read.set_path(parent_path + "/" + name);
      read.set_dir(field_at(json, "/Children").is_object());
      read.set_value(text_at(json, "/Value"));
      read.set_created_index(number_at(json, "/CreatedIndex"));
      read.set_modified_index(number_at(json, "/ModifiedIndex"));
      const std::string expiration = text_at(json, "/ExpireTime");
      absl::Time time = absl::UnixEpoch();
      if (!expiration.empty() && !absl::ParseTime(absl::RFC3339_full, expiration, &time, nullptr)) return false;
      if (time > absl::UnixEpoch()) read.set_expiration(absl::ToUnixNanos(time));  // year 1 means no TTL
      if (read.dir()) directories.emplace_back(&json, read.path());
    }
  }
  return true;
}

bool has_write_event(const SortedJson& store) {
  const SortedJson& events = field_at(store, "/WatcherHub/EventHistory/Queue/Events");
  return std::any_of(events.begin(), events.end(), [](const SortedJson& event) {
    const std::string key = text_at(event, "/node/key");
    return key.starts_with("/1") || key.starts_with("/2");
  });
}

}  // namespace

std::string v2_store_json(const Membership& membership) {
  Json members = Json::object(), removed = Json::object();
  for (const auto& [id, member] : membership.members()) members[base::hex(id.value())] = member_node(member);
  for (base::NodeId id : membership.removed()) {
    removed[base::hex(id.value())] = leaf("/0/removed_members/" + base::hex(id.value()), "");
  }
  Json cluster = Json::object();
  cluster["members"] = directory("/0/members", members);
  if (!removed.empty()) cluster["removed_members"] = directory("/0/removed_members", removed);
  if (!membership.cluster_version().empty()) cluster["version"] = leaf("/0/version", membership.cluster_version());
  Json root = Json::object();
  root["0"] = directory("/0", cluster);
  root["1"] = directory("/1", Json::object());

  Json queue = {{"Events", Json(std::vector<std::nullptr_t>(kEventHistoryCapacity))},
                {"Size", 0},
                {"Front", 0},
                {"Back", 0},
                {"Capacity", kEventHistoryCapacity}};
  Json history = {{"Queue", queue}, {"StartIndex", 0}, {"LastIndex", 0}};
  Json hub = {{"EventHistory", history}};
  Json store = {{"Root", directory("/", root)},
                {"WatcherHub", hub},
                {"CurrentIndex", 1},
                {"Stats", Json::object()},
                {"CurrentVersion", 2}};
  return store.dump(-1, ' ', false, Json::error_handler_t::replace);
}

base::Result<V2Snapshot> parse_v2_store_json(std::string_view json) {
  const SortedJson store = SortedJson::parse(json, nullptr, false);
  const auto damaged = [](const std::string& what) {
    return base::Status(base::Code::kDataLoss, "the JSON of the v2 store has no readable " + what.substr(0, 200));
  };
  const SortedJson& top = field_at(store, "/Root/Children");
  if (!top.is_object()) return damaged("root");
  V2Snapshot out;
  const SortedJson& members = field_at(top, "/0/Children/members/Children");
  const SortedJson& removed = field_at(top, "/0/Children/removed_members/Children");
  for (const auto& [name, node] : members.items()) {
    const std::optional<uint64_t> id = base::parse_hex(name);
    base::Result<Member> member = read_leaf(node, "raftAttributes"), published = read_leaf(node, "attributes");
    if (!id || !member.ok() || !published.ok()) return damaged("member " + name);
    member->id = base::NodeId(*id);
    member->name = std::move(published->name);
    member->client_urls = std::move(published->client_urls);
    out.members.push_back(std::move(*member));
  }
  for (const auto& [name, node] : removed.items()) {
    const std::optional<uint64_t> id = base::parse_hex(name);
    if (!id) return damaged("removed member " + name);
    out.removed.emplace_back(*id);
  }
  out.cluster_version = text_at(top, "/0/Children/version/Value");
  if (top.contains("2")) {
    v2storepb::Node& users = out.nodes.emplace_back();
    users.set_path("/2");
    users.set_dir(true);
  }
  for (const std::string root : {"/1", "/2"}) {
    if (!read_tree(field_at(top, root), root, &out.nodes)) return damaged("expiration time of " + out.nodes.back().path());
  }
  out.index = number_at(store, "/CurrentIndex");
  out.had_writes = !out.nodes.empty() || has_write_event(store);
  return out;
}

}  // namespace cluster
