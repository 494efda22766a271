#include "recovery/protocol.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <array>

#include "base/bytes.h"
#include "base/json/document.h"
#include "base/text/split.h"
#include "datadir/field_reader.h"
#include "datadir/sha256.h"

namespace recovery {
namespace {

using base::NodeId;
using base::Result;
using base::Status;
using nlohmann::json;

constexpr std::array<std::string_view, 3> kStateNames = {"empty", "has-data", "running"};  // by Report::State

std::string digest(std::string_view purpose, std::string_view text) {
  datadir::Sha256 hash;
  hash.add(purpose);
  hash.add(text);
  return base::hex_bytes(hash.finish());
}

}  // namespace

const cluster::Member* Report::find(NodeId member) const {
  const auto found = std::ranges::find(members, member, &cluster::Member::id);
  return found == members.end() ? nullptr : &*found;
}

const cluster::Member* Report::find_at(const std::vector<std::string>& urls) const {
  const auto found = std::ranges::find_if(members, [&](const cluster::Member& one) { return share_url(one.peer_urls, urls); });
  return found == members.end() ? nullptr : &*found;
}

bool Report::is_same_process(const Report& other) const {
  return id == other.id && runs() == other.runs() && name == other.name && peer_urls == other.peer_urls;
}

std::string Contact::label() const { return founder_name.empty() ? urls.front() : founder_name + " (" + urls.front() + ")"; }

std::string token_digest(std::string_view token) { return digest("report:", token); }
std::string token_proof(std::string_view token) { return digest("join:", token); }
std::string address_proof(std::string_view token, uint64_t cluster_id, const cluster::Member& joiner) {
  const json subject = json::array({cluster_id, joiner.id.value(), joiner.peer_urls});
  return digest("address:" + base::dump_json(subject), token);
}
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
  out["members"] = datadir::member_array(report.members);
  out["removed"] = json::array();
  for (const NodeId id : report.removed) out["removed"].push_back(base::hex(id.value()));
  for (const NodeId id : report.awaited) out["awaited"].push_back(base::hex(id.value()));
  out["term"] = base::hex(report.term.value());
  out["lastTerm"] = base::hex(report.last_term.value());
  out["lastIndex"] = base::hex(report.last_index.value());
  out["lineage"] = to_text(report.lineage);
  out["superseded"] = report.gave_way;
  out["peerURLs"] = absl::StrJoin(report.peer_urls, ",");
  out["revision"] = base::hex(static_cast<uint64_t>(report.revision));
  out["lastWrite"] = base::hex(report.last_write.value());
  out["acknowledged"] = json::object();
  for (const auto& [id, index] : report.acknowledged) out["acknowledged"][base::hex(id.value())] = base::hex(index.value());
  return base::dump_json(out);
}

Result<Report> parse_report(std::string_view text) {
  datadir::FieldReader fields(text);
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
  out.awaited = fields.ids_or_none("awaited");
  out.term = base::Term(fields.hex("term"));
  out.last_term = base::Term(fields.hex("lastTerm"));
  out.last_index = base::Index(fields.hex("lastIndex"));
  out.lineage = datadir::parse_lineage(fields.text("lineage"));
  out.gave_way = fields.text("superseded");
  if (const std::string urls = fields.text("peerURLs"); !urls.empty()) out.peer_urls = base::split(urls, ',');
  out.revision = static_cast<int64_t>(fields.hex("revision"));
  out.last_write = base::Index(fields.hex("lastWrite"));
  out.acknowledged = fields.indexes("acknowledged");
  if (!fields.status().ok()) return fields.status();
  return out;
}

Result<Report> plain_report(const peer::Answer& answer) {
  Result<discovery::PeerMemberList> cluster = discovery::parse_members_response(answer);
  if (!cluster.ok()) return cluster.status();
  Report out;
  out.state = Report::State::kPlain;
  out.cluster_id = cluster->cluster_id;
  out.members = std::move(cluster->members);
  return out;
}

std::string to_json(const JoinRequest& request) {
  json out;
  out["clusterID"] = base::hex(request.cluster_id);
  out["tokenProof"] = request.token_proof;
  out["addressProof"] = request.address_proof;
  out["members"] = datadir::member_array({request.member});
  return base::dump_json(out);
}

Result<JoinRequest> parse_join_request(std::string_view text) {
  datadir::FieldReader fields(text);
  JoinRequest out;
  out.cluster_id = fields.hex("clusterID");
  out.token_proof = fields.text("tokenProof");
  out.address_proof = fields.text_or_empty("addressProof");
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

bool share_url(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  return std::ranges::find_first_of(a, b) != a.end();
}

bool share_address(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  const auto address = [](std::string_view url) { return url.substr(url.find(':') + 1); };
  return std::ranges::find_first_of(a, b, {}, address, address) != a.end();
}

}  // namespace recovery
