#include "web/member_pages.h"

#include <strings.h>

#include <charconv>
#include <limits>
#include <optional>

#include "base/bytes.h"
#include "base/json/document.h"
#include "base/json/writer.h"
#include "base/log.h"
#include "cluster/membership.h"
#include "member/access/access.h"
#include "member/backup_service.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/errors.h"
#include "member/integrity/divergence_monitor.h"
#include "member/maintenance/maintainer.h"
#include "member/observe/state_report.h"
#include "member/operations/fitness_check.h"
#include "member/operations/leader_placement.h"
#include "member/replication/reconfiguration.h"
#include "peer/transport.h"
#include "web/access_pages.h"
#include "web/http_access.h"
#include "wire/etcd_errors.h"

namespace web {
namespace {

using base::Code;
using base::Status;
using Call = std::shared_ptr<rpc::HttpCall>;

constexpr std::string_view kPromotePrefix = "/members/promote/";
// How long /members waits for the leader's confirmation. A founding member waits one second for the answer.
constexpr base::Duration kMembersWaitMax = std::chrono::milliseconds(700);

// Every response carries the cluster id, except for a rejected method or hash request.
void send_response(const member::Components& parts, rpc::HttpCall& call, int status, std::string_view type, std::string body) {
  rpc::HttpResponse response;
  response.status = status;
  response.headers.add("Content-Type", std::string(type));
  if (status >= 400) response.headers.add("X-Content-Type-Options", "nosniff");
  response.headers.add("X-Etcd-Cluster-Id", base::hex(parts.membership.cluster_id()));
  response.body = std::move(body);
  call.finish(std::move(response));
}

void send_error(const member::Components& parts, rpc::HttpCall& call, int status, std::string_view text) {
  send_response(parts, call, status, "text/plain; charset=utf-8", std::string(text) + "\n");
}

void send_error_without_cluster_id(rpc::HttpCall& call, int status, std::string_view text) {
  call.finish(plain_error(status, std::string(text)));
}

// Responds with 405 and returns false for any other method. As in Go etcd, the method is checked first.
bool require_method(rpc::HttpCall& call, std::string_view method) {
  if (call.request().method == method) return true;
  call.finish(method_not_allowed(std::string(method)));
  return false;
}

std::string members_json(const member::Components& parts) {
  base::JsonWriter json;
  json.begin_array();
  for (const auto& [id, member] : parts.membership.members()) json.raw(member_json(member));
  return json.end_array().take();
}

// Whether a member may give out its list although no leader confirms it. A voter that was added but has never started may be
// what the cluster needs for a quorum, as when a single member grows to two, and it cannot start without the list.
bool needs_no_confirmation(const member::Components& parts) {
  const cluster::Membership& membership = parts.membership;
  const peer::Transport* peers = parts.environment.peers;
  size_t available = 0;
  bool any_unstarted = false;
  for (const auto& [id, member] : membership.members()) {
    if (member.is_learner) continue;
    const bool unstarted = member.name.empty();
    any_unstarted = any_unstarted || unstarted;
    if (id == parts.consensus.id() || unstarted || (peers != nullptr && peers->reaches(id))) ++available;
  }
  return available > membership.voter_count() / 2 && (any_unstarted || membership.voter_count() == 1);
}

// A joining member exits if the list does not name it, so the list is read linearizably. If that fails, the answer is an error
// and the joiner asks the next member. The error carries the last known list in a form that etcd does not accept as one: our
// own members use it to find out that they have run before and lost their data.
void serve_members(const member::Components& parts, const Call& call) {
  if (!require_method(*call, "GET")) return;
  const auto reply = [&parts, call, answered = std::make_shared<bool>(false)](bool confirmed) {
    if (std::exchange(*answered, true)) return;
    const std::string list = members_json(parts);
    if (confirmed || needs_no_confirmation(parts)) return send_response(parts, *call, 200, "application/json", list + "\n");
    base::JsonWriter error;
    error.begin_object().field("error", "etcdserver: no leader has confirmed the member list");
    error.key("lastKnownMembers").raw(list).end_object();
    send_response(parts, *call, 503, "application/json", error.take() + "\n");
  };
  if (parts.consensus.leader() == base::kNoNode && needs_no_confirmation(parts)) return reply(false);
  parts.environment.loop.after(kMembersWaitMax, [reply] { reply(false); });
  parts.consensus.linearizable_barrier([reply](const Status& read) { reply(read.ok()); });
}

// A former leader forwards the request to the current one, as it does for its own clients.
void promote(const member::Components& parts, const Call& call, uint64_t id, const std::string& token) {
  parts.reconfiguration.promote(base::NodeId(id), token, [&parts, call, id](const Status& result) {
    if (result.ok()) return send_response(parts, *call, 200, "application/json", members_json(parts) + "\n");
    base::log::warn("failed to promote a member", {{"member-id", base::hex(id)}, {"error", result}});
    if (result == member::errors::member_not_found()) return send_error(parts, *call, 404, "membership: ID not found");
    if (result == member::errors::member_not_learner())
      return send_error(parts, *call, 412, member::errors::member_not_learner_inside().text());
    if (result == member::errors::learner_not_ready()) return send_error(parts, *call, 412, result.text());
    if (result == member::errors::timeout()) return send_error(parts, *call, 408, result.text());
    send_response(parts, *call, 500, "application/json", "{\"message\":\"Internal Server Error\"}");
  });
}

void serve_promotion(const member::Components& parts, const Call& call, std::string_view id_text) {
  if (!require_method(*call, "POST")) return;
  uint64_t id = 0;
  const auto [end, error] = std::from_chars(id_text.data(), id_text.data() + id_text.size(), id);
  if (error != std::errc() || end != id_text.data() + id_text.size() || id_text.empty()) {
    return send_error(parts, *call, 404, "member " + std::string(id_text) + " not found in cluster");
  }
  // A follower forwards its client's token.
  struct ForwardedCaller {
    explicit ForwardedCaller(std::string_view text) {
      if (text.data() != nullptr) metadata.add("token", std::string(text));
      context.metadata = &metadata;
    }
    rpc::Metadata metadata;
    rpc::CallContext context;
  };
  const auto caller = std::make_shared<ForwardedCaller>(call->request().headers.find("authorization"));
  parts.access.check_admin_after_barrier(caller->context, [&parts, call, id, caller](const Status& allowed) {
    if (!allowed.ok()) {
      base::log::warn("refused to promote a member", {{"member-id", base::hex(id)}, {"error", allowed}});
      return send_response(parts, *call, 500, "application/json", "{\"message\":\"Internal Server Error\"}");
    }
    promote(parts, call, id, std::string(member::token_of(caller->context)));
  });
}

// Parses {"revision": n} as Go's encoding/json does: a missing or null value is 0, and names ignore case. nullopt: invalid.
std::optional<int64_t> parse_revision(const nlohmann::json& body) {
  if (body.is_null()) return 0;
  if (!body.is_object()) return std::nullopt;
  int64_t revision = 0;
  for (const auto& [name, value] : body.items()) {
    if (strcasecmp(name.c_str(), "revision") != 0 || value.is_null()) continue;
    if (!value.is_number_integer()) return std::nullopt;
    if (value.is_number_unsigned() && value.get<uint64_t>() > std::numeric_limits<int64_t>::max()) return std::nullopt;
    revision = value.get<int64_t>();
  }
  return revision;
}

void serve_hash(const member::Components& parts, const Call& call) {
  if (!require_method(*call, "GET")) return;
  const rpc::HttpRequest& request = call->request();
  const std::string_view cluster = request.headers.find("x-etcd-cluster-id");
  if (!cluster.empty() && cluster != base::hex(parts.membership.cluster_id())) {
    return send_error_without_cluster_id(*call, 412, "cluster ID mismatch");
  }
  const nlohmann::json body = base::parse_json(request.body);
  const std::optional<int64_t> revision = parse_revision(body);
  if (!revision) return send_error_without_cluster_id(*call, 400, "error unmarshalling request");
  parts.maintainer.hash_kv(*revision, [&parts, call](const base::Result<member::HashAnswer>& hash) {
    if (!hash.ok()) {
      // Peers expect the text without the prefix that clients see.
      const std::string text(wire::without_server_prefix_if_mvcc(hash.status().text()));
      base::log::warn("failed to get hashKV", {{"error", text}});
      return send_error_without_cluster_id(*call, 400, text);
    }
    base::JsonWriter json;
    json.begin_object();
    json.key("header").begin_object().field("revision", hash->current_revision).end_object();
    if (hash->hash != 0) json.field("hash", hash->hash);
    if (hash->compact_revision != 0) json.field("compact_revision", hash->compact_revision);
    if (hash->revision != 0) json.field("hash_revision", hash->revision);
    send_response(parts, *call, 200, "application/json", json.end_object().take());
  });
}

void serve_checksums(const member::Components& parts, const Call& call, std::string_view from_text) {
  if (!require_method(*call, "GET")) return;
  const std::optional<uint64_t> from = base::parse_hex(from_text);
  if (!from) return send_error(parts, *call, 400, "the index is not a hexadecimal number");
  const std::string_view target = call->request().target;
  if (const size_t query = target.find(member::kDisputeQuery); query != std::string_view::npos) {
    const std::optional<uint64_t> index = base::parse_hex(target.substr(query + member::kDisputeQuery.size()));
    if (index) parts.divergence.on_dispute_notice(base::Index(*index));
  }
  send_response(parts, *call, 200, "application/octet-stream", parts.divergence.serve_checksums(base::Index(*from)));
}

void serve_fitness(const member::Components& parts, const Call& call, std::string_view path) {
  if (!require_method(*call, "GET")) return;
  if (path == member::kPriorityPage) parts.leader_placement.on_priorities_in_use();
  if (path == member::kLinkMovePage) parts.leader_placement.on_link_move();
  const auto respond = [&parts, call](const browsepb::MemberFitness& fitness) {
    send_response(parts, *call, 200, "application/protobuf", fitness.SerializeAsString());
  };
  path == member::kOfferPage ? parts.leader_placement.make_offer(respond) : parts.fitness.check_self(respond);
}

void serve_downgrade(const member::Components& parts, const Call& call) {
  if (!require_method(*call, "GET")) return;
  parts.consensus.linearizable_barrier([&parts, call](const Status& read) {
    if (!read.ok()) return send_error(parts, *call, 500, "failed linearized read: " + std::string(read.text()));
    send_response(parts, *call, 200, "text/plain", parts.membership.downgrade_target().empty() ? "false" : "true");
  });
}

void serve_backup(const member::Components& parts, const Call& call) {
  if (!require_method(*call, "POST")) return;
  member::BackupService* backup = parts.maintainer.backup();
  if (backup == nullptr) return send_error(parts, *call, 404, "this member keeps no backup");
  const base::Result<std::string> response = backup->answer(call->request().body);
  if (!response.ok()) return send_error(parts, *call, 400, response.status().text());
  send_response(parts, *call, 200, "application/json", *response);
}

}  // namespace

bool serve_member_page(const member::Components& parts, const Call& call, const std::string& path) {
  if (path == "/members") {
    serve_members(parts, call);
  } else if (path == "/members/hashkv") {
    serve_hash(parts, call);
  } else if (path.starts_with(member::kChecksumsPage)) {
    serve_checksums(parts, call, std::string_view(path).substr(member::kChecksumsPage.size()));
  } else if (path == member::kLineagePage) {
    if (require_method(*call, "GET")) {
      parts.lineage.page(call->request().target,
                         [&parts, call](const std::string& page) { send_response(parts, *call, 200, "text/plain", page); });
    }
  } else if (path.starts_with(member::kEntryDigestPage)) {
    const base::Index index(base::parse_hex(path.substr(member::kEntryDigestPage.size())).value_or(0));
    const std::string digest = base::hex(parts.lineage.entry_digest(index));
    if (require_method(*call, "GET")) send_response(parts, *call, 200, "text/plain", digest);
  } else if (path.starts_with(kPromotePrefix)) {
    serve_promotion(parts, call, std::string_view(path).substr(kPromotePrefix.size()));
  } else if (path == member::kFitnessPage || path == member::kPriorityPage || path == member::kLinkMovePage ||
             (path == member::kOfferPage && !parts.config.plain_raft)) {
    serve_fitness(parts, call, path);
  } else if (path == member::kStatePage) {
    if (require_method(*call, "GET")) {
      member::read_state(parts, [&parts, call](const browsepb::MemberState& state) {
        send_response(parts, *call, 200, "application/protobuf", state.SerializeAsString());
      });
    }
  } else if (path == member::kBackupPage) {
    serve_backup(parts, call);
  } else if (path == kPeerLogoutPage) {
    serve_peer_logout(parts, *call);
  } else if (path == "/downgrade/enabled") {
    serve_downgrade(parts, call);
  } else {
    return false;
  }
  return true;
}

}  // namespace web
