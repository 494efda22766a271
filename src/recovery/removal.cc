#include "recovery/removal.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "base/gather.h"
#include "cluster/member_client.h"
#include "cluster/membership.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/replication/raft_driver.h"
#include "recovery/protocol.h"

namespace recovery {
namespace {

// A forced start writes its removals into no other member's log.
bool log_removes_self(const RemovalParts& parts) {
  if (parts.membership.is_removed(parts.consensus.id())) return true;
  const raft::Log& log = parts.driver.log();
  const std::vector<raft::Entry> unapplied = log.slice(parts.consensus.applied_index() + 1, log.last_index() + 1);
  return std::ranges::any_of(unapplied, [&parts](const raft::Entry& entry) {
    if (entry.type != raft::EntryType::kConfChange) return false;
    const base::Result<raft::ConfChange> change = raft::decode_conf_change(entry.payload());
    return change.ok() && change->type == raft::ConfChangeType::kRemoveNode && change->node_id == parts.consensus.id();
  });
}

}  // namespace

bool has_lost_quorum_of(const std::set<base::NodeId>& voters, const std::set<base::NodeId>& removed) {
  const auto left = std::ranges::count_if(voters, [&removed](base::NodeId id) { return !removed.contains(id); });
  return !voters.empty() && static_cast<size_t>(left) <= voters.size() / 2;
}

void check_forced_out(const RemovalParts& parts, std::function<void(bool is_forced_out)> done) {
  const auto& members = parts.membership.members();
  if (log_removes_self(parts) || members.size() <= 1) return done(false);
  std::set<base::NodeId> voters;
  for (const auto& [id, member] : members) {
    if (!member.is_learner) voters.insert(id);
  }
  // One report is proof, so the other members are not awaited then.
  const auto decide = [pending = std::make_shared<base::Reply<bool>>(std::move(done))](bool is_forced_out) {
    if (*pending) std::exchange(*pending, nullptr)(is_forced_out);
  };
  peer::Question question;
  question.target = kReportPath;
  const auto ask = [&](const cluster::Member& member, const base::Reply<bool>& reply) {
    const auto on_answer = [voters, decide, reply, own = parts.lineage.id()](const base::Result<peer::Answer>& answer) {
      const auto report = parse_report(answer.ok() ? answer->body : std::string());
      const bool is_forced_out = report.ok() && (has_lost_quorum_of(voters, report->removed) ||
                                                 (report->lineage.is_forced() && report->lineage.id() != own));
      is_forced_out ? decide(true) : reply(false);
    };
    parts.environment.members->ask(member, question, kReportTimeout, on_answer);
  };
  base::gather<bool>(cluster::other_members(parts.membership), ask, [decide](const std::vector<bool>&) { decide(false); });
}

}  // namespace recovery
