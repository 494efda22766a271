#include "cluster/v2_store_json.h"

#include <absl/time/time.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/json/document.h"
#include "base/json/writer.h"

namespace cluster {
namespace {

constexpr int kEventHistoryCapacity = 1000;  // as in etcd; readers allocate this many events

// Leaves the node open, before the value of "Children".
void begin_v2_node(const std::string& path, std::string_view value, base::JsonWriter& json) {
  json.key(path == "/" ? "Root" : std::string_view(path).substr(path.rfind('/') + 1));
  json.begin_object().field("Path", path).field("CreatedIndex", 1).field("ModifiedIndex", 1);
  json.field("ExpireTime", "0001-01-01T00:00:00Z").field("Value", value).key("Children");
}

void write_v2_leaf(const std::string& path, std::string_view value, base::JsonWriter& json) {
  begin_v2_node(path, value, json);
  json.null().end_object();
}

void begin_v2_directory(const std::string& path, base::JsonWriter& json) {
  begin_v2_node(path, "", json);
  json.begin_object();
}

void end_v2_directory(base::JsonWriter& json) { json.end_object().end_object(); }

void write_v2_member(const Member& member, base::JsonWriter& json) {
  const std::string path = "/0/members/" + base::hex(member.id.value());
  begin_v2_directory(path, json);
  if (!member.name.empty() || !member.client_urls.empty()) {
    base::JsonWriter attributes;
    attributes.begin_object();
    if (!member.name.empty()) attributes.field("name", member.name);
    if (!member.client_urls.empty()) attributes.key("clientURLs").array(member.client_urls);
    write_v2_leaf(path + "/attributes", attributes.end_object().take(), json);
  }
  base::JsonWriter raft_attributes;
  raft_attributes.begin_object().key("peerURLs").array(member.peer_urls);
  if (member.is_learner) raft_attributes.field("isLearner", true);
  write_v2_leaf(path + "/raftAttributes", raft_attributes.end_object().take(), json);
  end_v2_directory(json);
}

void write_v2_cluster(const Membership& membership, base::JsonWriter& json) {
  begin_v2_directory("/0", json);
  begin_v2_directory("/0/members", json);
  for (const auto& [id, member] : membership.members()) write_v2_member(member, json);
  end_v2_directory(json);
  if (!membership.removed().empty()) {
    begin_v2_directory("/0/removed_members", json);
    for (const base::NodeId id : membership.removed()) write_v2_leaf("/0/removed_members/" + base::hex(id.value()), "", json);
    end_v2_directory(json);
  }
  if (!membership.cluster_version().empty()) write_v2_leaf("/0/version", membership.cluster_version(), json);
  end_v2_directory(json);
}

void write_empty_watcher_hub(base::JsonWriter& json) {
  json.begin_object().key("EventHistory").begin_object();
  json.key("Queue").begin_object().key("Events").begin_array();
  for (int i = 0; i < kEventHistoryCapacity; ++i) json.null();
  json.end_array().field("Size", 0).field("Front", 0).field("Back", 0).field("Capacity", kEventHistoryCapacity).end_object();
  json.field("StartIndex", 0).field("LastIndex", 0);
  json.end_object().end_object();
}

// A leaf below a member's node, whose value is itself JSON.
base::Result<Member> read_leaf(const nlohmann::json& member, const char* name) {
  const nlohmann::json::json_pointer value(std::string("/Children/") + name + "/Value");
  const bool is_present = member.contains(value) && member.at(value).is_string();
  return parse_attributes(is_present ? member.at(value).get<std::string>() : "{}");
}

// Null if there is no such field.
const nlohmann::json& field_at(const nlohmann::json& json, std::string_view pointer) {
  static const nlohmann::json kNull;
  const nlohmann::json::json_pointer at{std::string(pointer)};
  return json.contains(at) ? json.at(at) : kNull;
}

std::string text_at(const nlohmann::json& json, const std::string& pointer) {
  const nlohmann::json& text = field_at(json, pointer);
  return text.is_string() ? text.get<std::string>() : std::string();
}

uint64_t number_at(const nlohmann::json& json, const std::string& pointer) {
  const nlohmann::json& number = field_at(json, pointer);
  return number.is_number_unsigned() ? number.get<uint64_t>() : 0;
}

// Appends the nodes below `root`, which has the path `root_path`. False: an expiration time does not parse.
bool read_tree(const nlohmann::json& root, const std::string& root_path, std::vector<v2storepb::Node>* out) {
  std::vector<std::pair<const nlohmann::json*, std::string>> directories{{&root, root_path}};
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

bool has_write_event(const nlohmann::json& store) {
  const nlohmann::json& events = field_at(store, "/WatcherHub/EventHistory/Queue/Events");
  return std::any_of(events.begin(), events.end(), [](const nlohmann::json& event) {
    const std::string key = text_at(event, "/node/key");
    return key.starts_with("/1") || key.starts_with("/2");
  });
}

}  // namespace

std::string v2_store_json(const Membership& membership) {
  base::JsonWriter json;
  begin_v2_directory("/", json.begin_object());
  write_v2_cluster(membership, json);
  begin_v2_directory("/1", json);
  end_v2_directory(json);
  end_v2_directory(json);
  write_empty_watcher_hub(json.key("WatcherHub"));
  json.field("CurrentIndex", 1).key("Stats").begin_object().end_object().field("CurrentVersion", 2);
  return json.end_object().take();
}

base::Result<V2Snapshot> parse_v2_store_json(std::string_view json) {
  const nlohmann::json store = base::parse_json(json);
  const auto damaged = [](const std::string& what) {
    return base::Status(base::Code::kDataLoss, "the JSON of the v2 store has no readable " + what.substr(0, 200));
  };
  const nlohmann::json& top = field_at(store, "/Root/Children");
  if (!top.is_object()) return damaged("root");
  V2Snapshot out;
  const nlohmann::json& members = field_at(top, "/0/Children/members/Children");
  const nlohmann::json& removed = field_at(top, "/0/Children/removed_members/Children");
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
