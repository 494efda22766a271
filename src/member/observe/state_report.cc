#include "member/observe/state_report.h"

#include <memory>
#include <nlohmann/json.hpp>

#include "cluster/member_client.h"
#include "cluster/transport_security.h"
#include "member/backup_duty.h"
#include "member/errors.h"
#include "member/maintenance/maintainer.h"
#include "member/node.h"
#include "net/tls/certificate.h"

namespace member {
namespace {

using browsepb::MemberState;

constexpr auto kStateWaitMax = std::chrono::milliseconds(1500);  // a page waits for it
constexpr size_t kStateBytesMax = 256u << 10;

void add_certificates(const char* use, const std::string& path, MemberState& state) {
  if (path.empty()) return;
  for (const net::CertificateEnd& end : net::ends_in_file(path)) {
    browsepb::Certificate& certificate = *state.add_certificates();
    certificate.set_use(use);
    certificate.set_name(end.common_name);
    certificate.set_not_after(end.not_after);
  }
}

// All but who it is about, which is known already.
void take_state(MemberState from, MemberState& into) {
  *into.mutable_status() = std::move(*from.mutable_status());
  into.mutable_certificates()->Swap(from.mutable_certificates());
}

// The answers of all members, until the last one is there.
struct Gathering {
  std::vector<MemberState> states;
  size_t left = 0;
  std::function<void(std::vector<MemberState>)> done;
  void finish_one() {
    if (--left == 0) done(std::move(states));
  }
};
using GatheringPtr = std::shared_ptr<Gathering>;

peer::Question question(std::string_view page) {
  peer::Question out;
  out.target = page;
  out.answer_bytes_max = kStateBytesMax;
  return out;
}

void ask_version(Node& node, const cluster::Member& member, const GatheringPtr& all, size_t slot) {
  node.environment().members->ask(member, question("/version"), kStateWaitMax, [all, slot](base::Result<peer::Answer> answer) {
    const auto json = answer.ok() ? nlohmann::json::parse(answer->body, nullptr, false) : nlohmann::json();
    const bool told = json.is_object() && json.contains("etcdserver") && json["etcdserver"].is_string();
    if (told) all->states[slot].mutable_status()->set_version(json["etcdserver"].get<std::string>());
    all->states[slot].set_error(told ? "it tells its version alone" : "it does not tell");
    all->finish_one();
  });
}

void ask_state(Node& node, const cluster::Member& member, const GatheringPtr& all, size_t slot) {
  const auto told = [&node, member, all, slot](base::Result<peer::Answer> answer) {
    MemberState& state = all->states[slot];
    MemberState read;
    if (!answer.ok()) {
      state.set_error(std::string(answer.status().text()));
    } else if (answer->status == 404) {
      return ask_version(node, member, all, slot);
    } else if (answer->status != 200 || !read.ParseFromString(answer->body)) {
      state.set_error("it answers with HTTP status " + std::to_string(answer->status));
    } else {
      take_state(std::move(read), state);
    }
    all->finish_one();
  };
  node.environment().members->ask(member, question(kStatePage), kStateWaitMax, told);
}

}  // namespace

void fill_header(const Node& node, int64_t revision, etcdserverpb::ResponseHeader* header) {
  const wire::ResponseHeader from = node.header(revision);
  header->set_cluster_id(from.cluster_id);
  header->set_member_id(from.member_id);
  header->set_revision(from.revision);
  header->set_raft_term(from.raft_term);
}

void fill_member(const cluster::Member& member, etcdserverpb::Member* out) {
  out->set_id(member.id.value());
  out->set_name(member.name);
  for (const std::string& url : member.peer_urls) out->add_peerurls(url);
  for (const std::string& url : member.client_urls) out->add_clienturls(url);
  out->set_islearner(member.is_learner);
}

etcdserverpb::StatusResponse status_of(Node& node) {
  etcdserverpb::StatusResponse response;
  fill_header(node, node.store().current_revision(), response.mutable_header());
  response.set_version(std::string(cluster::kVersion));
  response.set_leader(node.leader().value());
  response.set_raftindex(node.committed_index().value());
  response.set_raftappliedindex(node.applied_index().value());
  response.set_raftterm(node.term().value());
  response.set_dbsize(static_cast<int64_t>(node.db_size_bytes()));
  response.set_dbsizeinuse(static_cast<int64_t>(node.db_size_in_use_bytes()));
  response.set_islearner(node.is_learner());
  response.set_dbsizequota(node.quota_bytes());
  response.set_storageversion(node.storage_version());
  const std::string& downgrade = node.membership().downgrade_target();
  response.mutable_downgradeinfo()->set_enabled(!downgrade.empty());
  response.mutable_downgradeinfo()->set_targetversion(downgrade);
  if (node.leader() == base::kNoNode) response.add_errors(std::string(errors::no_leader().text()));
  for (const Alarm& alarm : node.alarms().all()) {
    // As protobuf's text has it: what is zero is left out.
    const std::string member = alarm.member == base::kNoNode ? "" : "memberID:" + std::to_string(alarm.member.value()) + " ";
    response.add_errors(member + "alarm:" + std::string(alarm_name(alarm.type)));
  }
  BackupDuty* backup = node.maintainer().backup();
  const std::optional<browsepb::BackupState> kept = backup != nullptr ? backup->state() : std::nullopt;
  if (kept) put_backup_state(*kept, response);
  return response;
}

void read_state(Node& node, std::function<void(MemberState)> done) {
  const auto state = std::make_shared<MemberState>();
  *state->mutable_status() = status_of(node);
  const cluster::Config& config = node.config();
  node.environment().helper.submit(
      [state, client = cluster::certificate_file(config, cluster::TlsSide::kClients),
       client_authority = config.client_tls.trusted_ca_file,
       peer = cluster::certificate_file(config, cluster::TlsSide::kMembers), peer_authority = config.peer_tls.trusted_ca_file] {
        add_certificates("clients", client, *state);
        add_certificates("clients (authority)", client_authority, *state);
        add_certificates("members", peer, *state);
        add_certificates("members (authority)", peer_authority, *state);
      },
      [state, done = std::move(done)] { done(std::move(*state)); });
}

void ask_all_states(Node& node, std::function<void(std::vector<MemberState>)> done) {
  const auto all = std::make_shared<Gathering>();
  all->done = std::move(done);
  all->left = 1;  // until all are asked
  for (const auto& [id, member] : node.membership().members()) {
    fill_member(member, all->states.emplace_back().mutable_member());
  }
  size_t slot = 0;
  for (const auto& [id, member] : node.membership().members()) {
    if (id == node.id()) {
      ++all->left;
      read_state(node, [all, slot](MemberState state) {
        take_state(std::move(state), all->states[slot]);
        all->finish_one();
      });
    } else if (node.environment().members != nullptr) {
      ++all->left;
      ask_state(node, member, all, slot);
    }
    ++slot;
  }
  all->finish_one();
}

}  // namespace member
