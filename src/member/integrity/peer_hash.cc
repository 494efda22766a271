#include "member/integrity/peer_hash.h"

#include "base/bytes.h"
#include "base/json/document.h"
#include "base/json/writer.h"
#include "member/errors.h"
#include "mvcc/request.h"
#include "wire/etcd_errors.h"

namespace member {
namespace {

using base::Code;
using base::Result;
using base::Status;

}  // namespace

peer::Question hash_question(uint64_t cluster_id, int64_t revision) {
  peer::Question question;
  question.target = "/members/hashkv";
  question.fields.emplace_back("Content-Type", "application/json");
  question.fields.emplace_back("X-Etcd-Cluster-ID", base::hex(cluster_id));
  question.body = revision == 0 ? "{}" : base::flat_json({{"revision", revision}});
  return question;
}

Result<HashAnswer> parse_hash_answer(const Result<peer::Answer>& response) {
  if (!response.ok()) return response.status();
  const peer::Answer& answer = *response;
  const auto says = [&](const Status& status) {
    return answer.body.find(wire::without_server_prefix(status.text())) != std::string::npos;
  };
  if (answer.status == 400 && says(mvcc::errors::compacted())) return mvcc::errors::compacted();
  if (answer.status == 400 && says(mvcc::errors::future_revision())) return mvcc::errors::future_revision();
  if (answer.status == 412 && says(errors::cluster_id_mismatch())) return errors::cluster_id_mismatch();
  if (answer.status != 200) return Status(Code::kUnknown, "unknown error: " + answer.body);
  const nlohmann::json json = base::parse_json(answer.body);
  HashAnswer out;
  // Zero values are left out; hash_revision is known since 3.6.
  const auto read = [](const nlohmann::json& object, const char* name, auto* value) {
    const auto found = object.find(name);
    if (found == object.end() || found->is_null()) return true;
    if (!found->is_number_integer()) return false;
    *value = found->get<std::remove_reference_t<decltype(*value)>>();
    return true;
  };
  const bool good = json.is_object() && read(json, "hash", &out.hash) &&
                    read(json, "compact_revision", &out.compact_revision) && read(json, "hash_revision", &out.revision);
  const auto header = good ? json.find("header") : json.end();
  if (!good || (header != json.end() && (!header->is_object() || !read(*header, "revision", &out.current_revision)))) {
    return Status(Code::kInvalidArgument, "the answer is not a hash: " + answer.body.substr(0, 200));
  }
  return out;
}

int64_t revision_to_compare(const HashAnswer& latest) {
  // etcd 3.5 does not report the revision that it hashed.
  const int64_t revision = latest.revision != 0 ? latest.revision : latest.current_revision;
  // For the compacted revision itself a member may answer with a cached hash from before that compaction; for 0 it never does.
  return revision > latest.compact_revision ? revision : 0;
}

bool is_same_hash(const HashAnswer& latest, const HashAnswer& other) {
  return latest.hash == other.hash && latest.compact_revision == other.compact_revision;
}

void fetch_hash(cluster::MemberClient& client, uint64_t cluster_id, const cluster::Member& member, int64_t revision,
                base::Duration timeout, base::Reply<Result<HashAnswer>> done) {
  client.ask(member, hash_question(cluster_id, revision), timeout,
             [done = std::move(done)](const Result<peer::Answer>& answer) { done(parse_hash_answer(answer)); });
}

void fetch_hashes(cluster::MemberClient* client, const cluster::Membership& membership, int64_t revision,
                  base::Duration timeout, base::Reply<PeerHashes> done) {
  if (client == nullptr) return done({});
  std::vector<cluster::Member> members = cluster::other_members(membership);
  std::erase_if(members, [](const cluster::Member& member) { return member.peer_urls.empty(); });
  const auto ask = [&](const cluster::Member& member, base::Reply<PeerHash> reply) {
    fetch_hash(*client, membership.cluster_id(), member, revision, timeout,
               [member, reply](const Result<HashAnswer>& answer) { reply({member, answer}); });
  };
  base::gather<PeerHash>(members, ask, std::move(done));
}

}  // namespace member
