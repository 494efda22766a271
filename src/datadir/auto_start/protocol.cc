#include "datadir/auto_start/protocol.h"

#include <algorithm>
#include <array>

#include "base/bytes.h"
#include "base/json/document.h"
#include "datadir/sha256.h"

namespace datadir::auto_start {
namespace {

using base::NodeId;
using base::Result;
using base::Status;
using nlohmann::json;

constexpr std::array<std::string_view, 3> kStateNames = {"empty", "has-data", "running"};  // by Report::State

std::string digest(std::string_view purpose, std::string_view text) {
  Sha256 hash;
  hash.add(purpose);
  hash.add(text);
  return base::hex_bytes(hash.finish());
}

json member_array(const std::vector<cluster::Member>& members) {
  json out = json::array();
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
  uint64_t hex_or_zero(const char* key) { return object_.contains(key) ? hex(key) : 0; }
  std::set<NodeId> ids(const char* key) {
    std::set<NodeId> out;
    for (const json& item : array(key)) out.insert(NodeId(hex_of(item.is_string() ? item.get<std::string>() : "", key)));
    return out;
  }
  std::map<NodeId, base::Index> indexes(const char* key) {
    std::map<NodeId, base::Index> out;
    const auto found = object_.find(key);
    if (found == object_.end() || !found->is_object()) {
      reject(key);
      return out;
    }
    for (auto item = found->begin(); item != found->end(); ++item) {
      out[NodeId(hex_of(item.key(), key))] = base::Index(hex_of(item->is_string() ? item->get<std::string>() : "", key));
    }
    return out;
  }
  std::vector<cluster::Member> members(const char* key) {
    std::vector<cluster::Member> out;
    for (const json& item : array(key)) {
      Result<cluster::ConfChangeContext> parsed = cluster::parse_conf_change_context(base::dump_json(item));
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
    if (status_.ok()) status_ = Status(base::Code::kInvalidArgument, "missing or invalid JSON field " + std::string(key));
  }
  const Status& status() const { return status_; }

 private:
  // Copying and printing JSON is recursive, so deeply nested values are dropped.
  static bool limit_depth(int depth, json::parse_event_t, json&) { return depth <= kDepthMax; }
  static constexpr int kDepthMax = 8;

  json array(const char* key) {
    const auto found = object_.find(key);
    if (found != object_.end() && found->is_array()) return *found;
    reject(key);
    return json::array();
  }
  uint64_t hex_of(const std::string& digits, const char* key) {
    const std::optional<uint64_t> value = base::parse_hex(digits);
    if (!value) reject(key);
    return value.value_or(0);
  }

  const json object_;
  Status status_;
};

}  // namespace

std::string token_digest(std::string_view token) { return digest("report:", token); }
std::string token_proof(std::string_view token) { return digest("join:", token); }
std::string founders_digest(const net::UrlsMap& founders) { return digest("founders:", net::urls_map_text(founders)); }

std::string to_json(const Report& report) {
  VERIFY(report.state != Report::State::kPlain);
  json out;
  out["state"] = std::string(kStateNames[static_cast<size_t>(report.state)]);
  out["id"] = base::hex(report.id.value());
  out["name"] = report.name;
  out["tokenDigest"] = report.token_digest;
  out["clusterID"] = base::hex(report.cluster_id);
  out["foundersDigest"] = report.founders_digest;
  out["proposedClusterID"] = base::hex(report.proposed_cluster_id);
  out["leader"] = base::hex(report.leader.value());
  out["members"] = member_array(report.members);
  out["removed"] = json::array();
  for (const NodeId id : report.removed) out["removed"].push_back(base::hex(id.value()));
  out["term"] = base::hex(report.term.value());
  out["lastTerm"] = base::hex(report.last_term.value());
  out["lastIndex"] = base::hex(report.last_index.value());
  out["lineage"] = to_text(report.lineage);
  out["superseded"] = report.superseded;
  out["appliedTerm"] = base::hex(report.applied_term.value());
  out["acknowledged"] = json::object();
  for (const auto& [id, index] : report.acknowledged) out["acknowledged"][base::hex(id.value())] = base::hex(index.value());
  return base::dump_json(out);
}

Result<Report> parse_report(std::string_view text) {
  FieldReader fields(text);
  Report out;
  const std::string state_name = fields.text("state");
  const auto state = std::ranges::find(kStateNames, std::string_view(state_name));
  if (state == kStateNames.end()) fields.reject("state");
  out.state = static_cast<Report::State>(state - kStateNames.begin());
  out.id = NodeId(fields.hex("id"));
  if (out.id == base::kNoNode) fields.reject("id");
  out.name = fields.text("name");
  out.token_digest = fields.text("tokenDigest");
  out.cluster_id = fields.hex("clusterID");
  out.founders_digest = fields.text("foundersDigest");
  out.proposed_cluster_id = fields.hex("proposedClusterID");
  out.leader = NodeId(fields.hex("leader"));
  out.members = fields.members("members");
  out.removed = fields.ids("removed");
  out.term = base::Term(fields.hex("term"));
  out.last_term = base::Term(fields.hex_or_zero("lastTerm"));
  out.last_index = base::Index(fields.hex_or_zero("lastIndex"));
  out.lineage = parse_lineage(fields.text_or_empty("lineage"));
  out.superseded = fields.text_or_empty("superseded");
  out.applied_term = base::Term(fields.hex_or_zero("appliedTerm"));
  out.acknowledged = fields.indexes("acknowledged");
  if (!fields.status().ok()) return fields.status();
  return out;
}

std::string to_json(const JoinRequest& request) {
  json out;
  out["clusterID"] = base::hex(request.cluster_id);
  out["tokenProof"] = request.token_proof;
  out["members"] = member_array({request.member});
  return base::dump_json(out);
}

Result<JoinRequest> parse_join_request(std::string_view text) {
  FieldReader fields(text);
  JoinRequest out;
  out.cluster_id = fields.hex("clusterID");
  out.token_proof = fields.text("tokenProof");
  const std::vector<cluster::Member> members = fields.members("members");
  if (members.size() != 1 || members[0].name.empty()) fields.reject("members");
  if (!fields.status().ok()) return fields.status();
  const Result<net::Urls> urls = net::parse_urls(members[0].peer_urls);
  if (!urls.ok()) return urls.status();
  out.member.id = members[0].id;
  out.member.name = members[0].name;
  out.member.peer_urls = net::texts(*urls);
  return out;
}

std::string to_json(const Bootstrap& bootstrap) {
  json out;
  out["id"] = base::hex(bootstrap.self.value());
  out["clusterID"] = base::hex(bootstrap.cluster_id);
  out["founders"] = member_array(bootstrap.founders);
  out["existing"] = member_array(bootstrap.existing);
  return base::dump_json(out);
}

Result<Bootstrap> parse_bootstrap(std::string_view text) {
  FieldReader fields(text);
  Bootstrap out;
  out.self = NodeId(fields.hex("id"));
  out.cluster_id = fields.hex("clusterID");
  out.founders = fields.members("founders");
  out.existing = fields.members("existing");
  if (out.founders.empty() == out.existing.empty()) fields.reject("founders");
  if (!fields.status().ok()) return fields.status();
  return out;
}

bool share_url(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  return std::ranges::find_first_of(a, b) != a.end();
}

}  // namespace datadir::auto_start
