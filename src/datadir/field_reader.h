// The JSON of --initial-cluster-state auto, in files and on the peer port: hexadecimal ids and lists of members.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/json/document.h"
#include "cluster/membership.h"

namespace datadir {

inline nlohmann::json member_array(const std::vector<cluster::Member>& members) {
  nlohmann::json out = nlohmann::json::array();
  for (const cluster::Member& member : members) out.push_back(base::parse_json(cluster::member_json(member)));
  return out;
}

// Reads the fields of a JSON object and remembers the first one that is missing or malformed.
class FieldReader {
 public:
  explicit FieldReader(std::string_view text) : object_(base::parse_json(text, limit_depth)) {}

  std::string text(const char* key) {
    const auto found = object_.find(key);
    if (found != object_.end() && found->is_string()) return found->get<std::string>();
    reject(key);
    return {};
  }
  std::string text_or_empty(const char* key) { return object_.contains(key) ? text(key) : std::string(); }
  uint64_t hex(const char* key) { return hex_of(text(key), key); }
  std::set<base::NodeId> ids(const char* key) {
    std::set<base::NodeId> out;
    for (const nlohmann::json& item : array(key))
      out.insert(base::NodeId(hex_of(item.is_string() ? item.get<std::string>() : "", key)));
    return out;
  }
  std::set<base::NodeId> ids_or_none(const char* key) { return object_.contains(key) ? ids(key) : std::set<base::NodeId>(); }
  std::map<base::NodeId, base::Index> indexes(const char* key) {
    std::map<base::NodeId, base::Index> out;
    const auto found = object_.find(key);
    if (found == object_.end() || !found->is_object()) {
      reject(key);
      return out;
    }
    for (auto item = found->begin(); item != found->end(); ++item) {
      out[base::NodeId(hex_of(item.key(), key))] = base::Index(hex_of(item->is_string() ? item->get<std::string>() : "", key));
    }
    return out;
  }
  std::vector<cluster::Member> members(const char* key) {
    std::vector<cluster::Member> out;
    for (const nlohmann::json& item : array(key)) {
      base::Result<cluster::ConfChangeContext> parsed = cluster::parse_conf_change_context(base::dump_json(item));
      if (!parsed.ok() || parsed->member.id == base::kNoNode || parsed->member.peer_urls.empty()) {
        reject(key);
        break;
      }
      out.push_back(std::move(parsed->member));
    }
    std::ranges::sort(out, {}, &cluster::Member::id);
    return out;
  }
  void reject(const char* key) {
    if (status_.ok()) status_ = base::Status(base::Code::kInvalidArgument, "missing or invalid JSON field " + std::string(key));
  }
  const base::Status& status() const { return status_; }

 private:
  // Copying and printing JSON is recursive, so deeply nested values are dropped.
  static bool limit_depth(int depth, nlohmann::json::parse_event_t, nlohmann::json&) { return depth <= kDepthMax; }
  static constexpr int kDepthMax = 8;

  nlohmann::json array(const char* key) {
    const auto found = object_.find(key);
    if (found != object_.end() && found->is_array()) return *found;
    reject(key);
    return nlohmann::json::array();
  }
  uint64_t hex_of(const std::string& digits, const char* key) {
    const std::optional<uint64_t> value = base::parse_hex(digits);
    if (!value) reject(key);
    return value.value_or(0);
  }

  const nlohmann::json object_;
  base::Status status_;
};

}  // namespace datadir
