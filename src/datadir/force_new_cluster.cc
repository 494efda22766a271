#include "datadir/force_new_cluster.h"

#include <algorithm>
#include <set>
#include <span>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "cluster/membership.h"
#include "datadir/store_head.h"
#include "raft.pb.h"
#include "storage/backend.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;

void drop(std::vector<NodeId>* ids, NodeId id) { std::erase(*ids, id); }

void include(std::vector<NodeId>* ids, NodeId id) {
  if (std::count(ids->begin(), ids->end(), id) == 0) ids->push_back(id);
}

bool removes(const storage::WalEntry& entry, NodeId id) {
  raftpb::ConfChange change;
  return entry.type == storage::kEntryConfChange && entry.data != nullptr && change.ParseFromString(*entry.data) &&
         change.type() == raftpb::ConfChangeRemoveNode && change.node_id() == id.value();
}

storage::WalEntry to_entry(const raft::ConfChange& change, base::Term term, Index index) {
  raftpb::ConfChange message;
  message.set_type(static_cast<raftpb::ConfChangeType>(change.type));
  message.set_node_id(change.node_id.value());
  if (!change.context.empty()) message.set_context(change.context);
  auto data = std::make_shared<const std::string>(message.SerializeAsString());
  return {term, index, storage::kEntryConfChange, std::move(data)};
}

}  // namespace

Result<raft::ConfState> conf_state_after(const raft::ConfState& state, Index applied,
                                         std::span<const storage::WalEntry> entries) {
  raft::ConfState out = state;
  for (const storage::WalEntry& entry : entries) {
    if (entry.type != storage::kEntryConfChange || entry.index <= applied) continue;
    raftpb::ConfChange change;
    if (entry.data == nullptr || !change.ParseFromString(*entry.data)) {
      return Status(Code::kDataLoss,
                    "the conf change entry " + std::to_string(entry.index.value()) + " of the log does not parse");
    }
    const NodeId id(change.node_id());
    switch (static_cast<raft::ConfChangeType>(change.type())) {
      case raft::ConfChangeType::kAddNode:
        drop(&out.learners, id);
        include(&out.voters, id);
        break;
      case raft::ConfChangeType::kAddLearnerNode:
        drop(&out.voters, id);
        include(&out.learners, id);
        break;
      case raft::ConfChangeType::kRemoveNode:
        drop(&out.voters, id);
        drop(&out.learners, id);
        break;
      case raft::ConfChangeType::kUpdateNode:
        break;
    }
  }
  return out;
}

std::vector<raft::ConfChange> changes_to_be_alone(const raft::ConfState& state, NodeId self, const std::string& peer_url) {
  std::vector<raft::ConfChange> out;
  const auto holds = [self](const std::vector<NodeId>& ids) { return std::count(ids.begin(), ids.end(), self) > 0; };
  // First, since a cluster is never without a voter.
  if (holds(state.learners)) {
    const std::string context = cluster::promotion_json(self);
    out.push_back({0, raft::ConfChangeType::kAddNode, self, context});
  } else if (!holds(state.voters)) {
    cluster::Member member;
    member.id = self;
    member.peer_urls = {peer_url};
    out.push_back({0, raft::ConfChangeType::kAddNode, self, cluster::member_json(member)});
  }
  std::set<NodeId> others(state.voters.begin(), state.voters.end());
  others.insert(state.learners.begin(), state.learners.end());
  others.erase(self);
  for (const NodeId id : others) out.push_back({0, raft::ConfChangeType::kRemoveNode, id, ""});
  return out;
}

// Go etcd starts in this state and crashes later.
Status check_not_removed(const cluster::Membership& stored, NodeId self, Index applied, const storage::WalContents& log) {
  const auto is_removal = [&](const storage::WalEntry& entry) {
    return entry.index > applied && entry.index <= log.state.commit && removes(entry, self);
  };
  if (!stored.is_removed(self) && std::ranges::none_of(log.entries, is_removal)) return {};
  return Status(Code::kFailedPrecondition,
                "the member has been permanently removed from the cluster; its data directory "
                "cannot become a new cluster: take that of another member, or a snapshot");
}

namespace {

// An addition at another member's URL would be rejected, and the removal of the others would then leave no voter.
std::string free_peer_url(const cluster::Membership& stored) {
  std::set<std::string> taken;
  for (const auto& [id, member] : stored.members()) taken.insert(member.peer_urls.begin(), member.peer_urls.end());
  std::string url = kUnknownPeerUrl;
  for (int port = 2381; taken.contains(url); ++port) url = "http://localhost:" + std::to_string(port);
  return url;
}

// Replaces an uncommitted removal of this member by an empty entry, since nothing could follow it. Returns which entry is the
// first that changed; their number if none did.
size_t drop_own_removal(std::vector<storage::WalEntry>& entries, NodeId self, Index committed) {
  size_t first_changed = entries.size();
  for (size_t i = 0; i < entries.size(); ++i) {
    storage::WalEntry& entry = entries[i];
    if (entry.index <= committed || !removes(entry, self)) continue;
    entry = {entry.term, entry.index, storage::kEntryNormal, nullptr};
    first_changed = std::min(first_changed, i);
  }
  return first_changed;
}

}  // namespace

// What the log becomes, for member 1 of three whose log ends at 9, with 7 known to be committed:
//
//   before   ... 6 7 | 8 9                           commit 7
//   after    ... 6 7   8 9   10: -2   11: -3 |       commit 11: member 1 is alone, and may lead
Status force_new_cluster(DataDir* data) {
  storage::WalContents& log = data->log;
  // 1. Read the configuration. A removed member cannot come back.
  const Result<StoreHead> head = read_store_head(*data->engine);
  if (!head.ok()) return head.status();
  storage::Backend rows(*data->engine);
  cluster::Membership stored(rows, data->self, data->cluster_id, 0);
  Status allowed = stored.recover();
  if (allowed.ok()) allowed = check_not_removed(stored, data->self, head->index, log);
  if (!allowed.ok()) return allowed;

  // 2. Keep the whole log: entries that a quorum acknowledged may not be marked as committed here.
  const Index commit_before = log.state.commit;
  const Index committed = std::max({commit_before, head->index, data->snapshot.index});
  size_t first_changed = drop_own_removal(log.entries, data->self, committed);
  Index commit = log.entries.empty() ? committed : log.entries.back().index;
  if (commit > committed) {
    base::log::info("kept WAL entries that were not known to be committed", {{"commit-index-from-wal", commit_before.value()},
                                                                             {"last-wal-entry-index", commit.value()},
                                                                             {"number-of-entries", commit - committed},
                                                                             base::log::shown()});
    // The last entry is written once more: a commit index alone would not be synced.
    first_changed = std::min(first_changed, log.entries.size() - 1);
  }

  // 3. Remove all others, as of the end of the log.
  Result<raft::ConfState> last_state = conf_state_after(stored.conf_state(), head->index, log.entries);
  if (!last_state.ok()) return last_state.status();
  // A member without a row has to leave the log too, or the next start would miss that row.
  const Result<raft::ConfState> logged = conf_state_after(data->snapshot.conf_state, data->snapshot.index, log.entries);
  if (!logged.ok()) return logged.status();
  for (const std::vector<NodeId>* ids : {&logged->voters, &logged->learners}) {
    for (const NodeId id : *ids) {
      if (id != data->self) include(&last_state->learners, id);
    }
  }
  std::string dropped;
  for (const raft::ConfChange& change : changes_to_be_alone(*last_state, data->self, free_peer_url(stored))) {
    if (change.type == raft::ConfChangeType::kRemoveNode) dropped += " " + base::hex(change.node_id.value());
    if (data->forced_after == Index(0)) data->forced_after = commit;
    commit = commit + 1;
    log.entries.push_back(to_entry(change, log.state.term, commit));
  }
  log.state.commit = commit;

  // 4. Write the changes. Rewritten entries replace the old ones.
  if (first_changed < log.entries.size()) {
    storage::WalBatch batch;
    data->wal->encode(std::span(log.entries).subspan(first_changed), log.state, &batch);
    if (Status written = data->wal->write(batch); !written.ok()) return written;
  }
  base::log::info("forcing restart member", {{"cluster-id", base::hex(data->cluster_id)},
                                             {"local-member-id", base::hex(data->self.value())},
                                             {"wal-commit-index", commit_before.value()},
                                             {"commit-index", commit.value()}});
  base::log::notice("--force-new-cluster: this member continues alone" + (dropped.empty() ? "" : ", and removes" + dropped));
  return {};
}

void warn_of_running_members(const cluster::Membership& before, const discovery::PeerGetter& ask) {
  for (const auto& [id, member] : before.members()) {
    const Result<net::Urls> urls = net::parse_urls(member.peer_urls);
    if (id == before.self() || !urls.ok() || urls->empty()) continue;
    const Result<peer::Answer> answer = ask(urls->front(), "/members", discovery::kBootstrapPeerTimeout);
    const Result<discovery::PeerMemberList> listed = answer.ok() ? discovery::parse_members_response(*answer) : answer.status();
    if (!listed.ok() || listed->cluster_id != before.cluster_id()) continue;
    base::log::error("forcing a new cluster although a member of the old one is running; writes that only it has are lost",
                     {{"member-id", base::hex(id.value())},
                      {"address", urls->front().text},
                      {"remedy",
                       "unless this is a copy that is meant to run apart, keep that member's data directory, and compare the "
                       "revisions before clients write; remove --force-new-cluster after this start"}});
  }
}

}  // namespace datadir
