#include "web/peer_guard.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/bytes.h"
#include "cluster/member_client.h"
#include "cluster/membership.h"
#include "member/access/access.h"
#include "member/environment.h"
#include "member/integrity/lineage_keeper.h"
#include "net/local_only.h"
#include "web/browser_guard.h"
#include "web/http_access.h"

namespace web {
namespace {

// Less than a member under repair waits for a response, so that it learns the reason of a refusal.
constexpr base::Duration kProofRequestTimeout = std::chrono::seconds(2);
constexpr size_t kCallsWaitingForProofMax = 64;  // for each member
constexpr size_t kProofDigestBytesMax = 1024;

// Go etcd's routes, and the lineage, which the response to any request for a stream has too. Every other route is for members.
bool is_public_peer_path(std::string_view path) {
  constexpr auto kPublic =
      std::to_array<std::string_view>({"/members", "/members/hashkv", "/members/promote", "/version", "/leases",
                                       "/leases/internal", "/downgrade/enabled", "/raft/stream", member::kLineagePage});
  return std::ranges::count(kPublic, path) != 0 || path.starts_with("/members/promote/");
}

std::string proof_digest_of(const rpc::HttpCall& call) {
  return cluster::digest_of_proof(call.request().headers.find(cluster::kProofField));
}

}  // namespace

bool serve_proof(const cluster::MemberProofs& proofs, rpc::HttpCall& call) {
  std::optional<std::string> digest = proofs.page(call.request().target);
  if (!digest) return false;
  call.finish(call.request().method == "GET" ? with_body("text/plain", std::move(*digest)) : method_not_allowed("GET"));
  return true;
}

bool PeerGuard::is_for_members(const rpc::HttpRequest& request) const {
  // A website that uses DNS rebinding must get no more than from Go etcd. A member that comes under such a name has its proof.
  const bool may_be_website = may_be_rebound(request, ForeignGet::kRefused, parts_.config.advertise_peer_urls) &&
                              net::is_local_only(parts_.config.listen_peer_urls);
  if (!may_be_website && !parts_.access.restricts_clients()) return false;
  // An unclean path is only redirected.
  const std::string path = parse_target(request.target).path;
  const bool asks_for_entries = path == member::kLineagePage && request.target.find(member::kEntriesQuery) != std::string::npos;
  return (asks_for_entries || !is_public_peer_path(path)) && clean_path(path) == path;
}

void PeerGuard::admit_member(const Call& call, std::function<void()> serve) {
  if (cluster::checks_peer_certificates(parts_.config)) return serve();
  const std::string_view proof = call->request().headers.find(cluster::kProofField);
  if (proof.empty()) return call->finish(not_found());
  const cluster::Member* const member = parts_.membership.find(cluster::sender_of_proof(proof));
  if (member == nullptr) return call->finish(plain_error(403, "it does not know this member"));
  Sender& sender = senders_[member->id];
  if (sender.digest == proof_digest_of(*call)) return serve();
  if (sender.waiting.size() >= kCallsWaitingForProofMax) {
    return call->finish(plain_error(503, "too many requests in the name of this member are pending"));
  }
  sender.waiting.push_back({call, std::move(serve)});
  if (sender.waiting.size() > 1) return;
  peer::Question question;
  question.target = std::string(cluster::kProofPage) + base::hex(parts_.membership.self().value());
  question.answer_bytes_max = kProofDigestBytesMax;
  parts_.environment.members->ask(*member, std::move(question), kProofRequestTimeout,
                                  std::bind_front(&PeerGuard::on_digest, this, member->id));
}

void PeerGuard::on_digest(base::NodeId id, const base::Result<peer::Answer>& answer) {
  Sender& sender = senders_[id];
  if (answer.ok() && answer->status == 200) sender.digest = answer->body;
  for (const Waiting& waiting : std::exchange(sender.waiting, {})) {
    if (!answer.ok()) {
      waiting.call->finish(plain_error(503, "it cannot reach this member at the peer URL that the cluster lists"));
    } else if (sender.digest != proof_digest_of(*waiting.call)) {
      waiting.call->finish(plain_error(403, "another process answers at the peer URL that the cluster lists for this member"));
    } else {
      waiting.serve();
    }
  }
}

}  // namespace web
