#include "member/replication/raft_texts.h"

#include <array>
#include <format>
#include <variant>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/log.h"
#include "base/verify.h"

namespace member {
namespace {

// In the order of raft::Role and raft::Flow.
constexpr std::array kRoleWords = {"follower", "pre-candidate", "candidate", "leader"};
constexpr std::array kRoleStates = {"StateFollower", "StatePreCandidate", "StateCandidate", "StateLeader"};
constexpr std::array kFlowStates = {"StateProbe", "StateReplicate", "StateSnapshot"};

std::string parenthesized(const std::vector<base::NodeId>& ids) {
  std::string list;
  for (const base::NodeId id : ids) list += (list.empty() ? "" : " ") + base::hex(id.value());
  return "(" + list + ")";
}

struct EventLogger {
  void operator()(const raft::RoleChanged& event) const {
    info(std::format("became {} at term {}", kRoleWords.at(static_cast<size_t>(event.role)), event.term.value()));
  }
  void operator()(const raft::ElectionStarted& event) const {
    info(std::format("is starting a new election at term {}", event.term.value()));
  }
  void operator()(const raft::QuorumLost&) const { warn("stepped down to follower since quorum is not active"); }
  void operator()(const raft::MembershipChanged& event) const {
    const std::string learners = event.members.learners.empty() ? "" : " learners=" + parenthesized(event.members.learners);
    info("switched to configuration voters=" + parenthesized(event.members.voters) + learners);
  }
  void operator()(const raft::FollowerLostEntries& event) const {
    warn(std::format(
        "resends entries to {:x}, which had acknowledged them up to {} and no longer has them: its disk lost synced writes",
        event.id.value(), event.acknowledged.value()));
  }
  void operator()(const raft::CommitBeyondLog& event) const {
    stop(std::format("tocommit({}) is out of range [lastIndex({})]. Was the raft log corrupted, truncated, or lost?",
                     event.commit.value(), event.last.value()));
  }
  void operator()(const raft::HistoryConflict& event) const {
    stop(std::format(
        "entry {} conflict with committed entry [committed({})]: the leader {:x} has it from term {}. Either the cluster was "
        "restored from a snapshot and this member still has its old data, or a disk lost what it had saved. Keep a copy of "
        "this member's data, remove the member from the cluster and add it again",
        event.theirs.index.value(), event.commit.value(), event.leader.value(), event.theirs.term.value()));
  }

  void info(const std::string& text) const { base::log::write_named("raft", base::log::Level::kInfo, self + " " + text); }
  void warn(const std::string& text) const { base::log::write_named("raft", base::log::Level::kWarn, self + " " + text); }
  static void stop(const std::string& text) {
    base::log::write_named("raft", base::log::Level::kPanic, text);
    base::fatal(text);
  }

  std::string self;
};

}  // namespace

void log_raft_event(base::NodeId self, const raft::Event& event) { std::visit(EventLogger{base::hex(self.value())}, event); }

void log_leader_change(const raft::Raft& raft, base::NodeId before) {
  const std::string from = base::hex(before.value()), to = base::hex(raft.leader().value());
  std::string change = "changed leader from " + from + " to " + to;
  if (before == base::kNoNode) change = "elected leader " + to;
  if (raft.leader() == base::kNoNode) change = "lost leader " + from;
  base::log::write_named("raft", base::log::Level::kInfo,
                         std::format("raft.node: {:x} {} at term {}", raft.id().value(), change, raft.term().value()));
}

std::string raft_status_json(const raft::Raft& raft) {
  base::JsonWriter json;
  const auto add_progress = [&json](base::NodeId id, base::Index match, base::Index next, raft::Flow flow) {
    json.key(base::hex(id.value())).begin_object().field("match", match.value()).field("next", next.value());
    json.field("state", kFlowStates.at(static_cast<size_t>(flow))).end_object();
  };
  json.begin_object();
  json.field("id", base::hex(raft.id().value()));
  json.field("term", raft.term().value());
  json.field("vote", base::hex(raft.hard_state().vote.value()));
  json.field("commit", raft.committed().value());
  json.field("lead", base::hex(raft.leader().value()));
  json.field("raftState", kRoleStates.at(static_cast<size_t>(raft.role())));
  json.field("applied", raft.applied().value());
  json.key("progress").begin_object();
  if (raft.role() == raft::Role::kLeader) add_progress(raft.id(), raft.saved(), raft.saved() + 1, raft::Flow::kStreaming);
  for (const raft::PeerStatus& peer : raft.peers()) add_progress(peer.id, peer.match, peer.next, peer.flow);
  json.end_object();
  json.field("leadtransferee", base::hex(raft.transferee().value()));
  return json.end_object().take();
}

}  // namespace member
