#include "datadir/force_new_cluster.h"

#include <algorithm>
#include <set>
#include <span>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/membership.h"
#include "raft.pb.h"
#include "storage/keyspace.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using storage::Bucket;

// The placeholder that etcd uses for a member that its own log does not list.
constexpr const char* kUnknownPeerUrl = "http://localhost:2380";

Result<std::optional<std::string>> read_meta(const storage::Engine& engine, std::string_view name) {
  std::string value;
  Result<bool> found = engine.get(storage::row_key(Bucket::kMeta, name), &value);
  if (!found.ok()) return found.status();
  return *found ? std::optional<std::string>(std::move(value)) : std::nullopt;
}

void drop(std::vector<NodeId>* ids, NodeId id) { std::erase(*ids, id); }

void include(std::vector<NodeId>* ids, NodeId id) {
  if (std::count(ids->begin(), ids->end(), id) == 0) ids->push_back(id);
}

// The members in the store. Raft may know fewer: a half-applied change can leave a stale row.
Result<std::vector<NodeId>> ids_in_store(const storage::Engine& engine) {
  std::vector<NodeId> ids;
  const std::unique_ptr<storage::EngineIterator> row = engine.iterate();
  const std::string end = storage::bucket_end(Bucket::kMembers);
  for (row->seek(storage::row_key(Bucket::kMembers, "")); row->valid() && row->key() < end; row->next()) {
    if (const std::optional<uint64_t> id = base::parse_hex(row->key().substr(1))) ids.emplace_back(*id);
  }
  if (!row->valid() && !row->status().ok()) return row->status();
  return ids;
}

bool removes(const storage::WalEntry& entry, NodeId id) {
  raftpb::ConfChange change;
  return entry.type == storage::kEntryConfChange && entry.data != nullptr && change.ParseFromString(*entry.data) &&
         change.type() == raftpb::ConfChangeRemoveNode && change.node_id() == id.value();
}

// Go etcd starts in this state and crashes later.
Status removed_for_good() {
  return Status(Code::kFailedPrecondition,
                "the member has been permanently removed from the cluster; its data directory "
                "cannot become a new cluster: take that of another member, or a snapshot");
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

std::vector<raft::ConfChange> changes_to_be_alone(const raft::ConfState& state, NodeId self) {
  std::vector<raft::ConfChange> out;
  const auto holds = [self](const std::vector<NodeId>& ids) { return std::count(ids.begin(), ids.end(), self) > 0; };
  // First, since a cluster is never without a voter.
  if (holds(state.learners)) {
    const std::string context = cluster::promotion_json(self);
    out.push_back({0, raft::ConfChangeType::kAddNode, self, context});
  } else if (!holds(state.voters)) {
    cluster::Member member;
    member.id = self;
    member.peer_urls = {kUnknownPeerUrl};
    out.push_back({0, raft::ConfChangeType::kAddNode, self, cluster::member_json(member)});
  }
  std::set<NodeId> others(state.voters.begin(), state.voters.end());
  others.insert(state.learners.begin(), state.learners.end());
  others.erase(self);
  for (const NodeId id : others) out.push_back({0, raft::ConfChangeType::kRemoveNode, id, ""});
  return out;
}

namespace {

// Raft's configuration as of an entry.
struct Group {
  Index applied;
  raft::ConfState state;
};

// Read from the store, or from the log's snapshot if the store predates those rows.
Result<Group> group_in_store(const DataDir& data) {
  Result<std::optional<std::string>> applied = read_meta(*data.engine, "consistent_index");
  if (!applied.ok()) return applied.status();
  Result<std::optional<std::string>> state = read_meta(*data.engine, "confState");
  if (!state.ok()) return state.status();
  Group group{data.snapshot.index, data.snapshot.conf_state};
  if (applied->has_value() && (*applied)->size() == sizeof(uint64_t) && state->has_value()) {
    Result<raft::ConfState> parsed = cluster::parse_conf_state(**state);
    if (!parsed.ok()) return parsed.status();
    group = {Index(base::load_be64((*applied)->data())), std::move(*parsed)};
  }
  // Members that only the store lists have to be removed, too.
  Result<std::vector<NodeId>> listed = ids_in_store(*data.engine);
  if (!listed.ok()) return listed.status();
  const auto holds = [](const std::vector<NodeId>& ids, NodeId id) { return std::count(ids.begin(), ids.end(), id) > 0; };
  for (const NodeId id : *listed) {
    const bool known = holds(group.state.voters, id) || holds(group.state.learners, id);
    if (!known && id != data.self) group.state.learners.push_back(id);
  }
  return group;
}

Result<bool> is_removed(const DataDir& data) {
  std::string ignored;
  return data.engine->get(storage::row_key(Bucket::kMembersRemoved, base::hex(data.self.value())), &ignored);
}

// Replaces the removal of this member by an empty entry, since nothing could follow it. Returns which entry is the first that
// changed (their number if none did); nullopt if the removal was committed.
std::optional<size_t> drop_own_removal(std::vector<storage::WalEntry>& entries, NodeId self, Index applied, Index committed) {
  size_t first_changed = entries.size();
  for (size_t i = 0; i < entries.size(); ++i) {
    storage::WalEntry& entry = entries[i];
    if (entry.index <= applied || !removes(entry, self)) continue;
    if (entry.index <= committed) return std::nullopt;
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
  const Result<bool> removed = is_removed(*data);
  if (!removed.ok()) return removed.status();
  if (*removed) return removed_for_good();
  const Result<Group> group = group_in_store(*data);
  if (!group.ok()) return group.status();

  // 2. Keep the whole log: entries that a quorum acknowledged may not be marked as committed here.
  const Index commit_before = log.state.commit;
  const Index committed = std::max({commit_before, group->applied, data->snapshot.index});
  const std::optional<size_t> changed = drop_own_removal(log.entries, data->self, group->applied, committed);
  if (!changed.has_value()) return removed_for_good();
  size_t first_changed = *changed;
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
  const Result<raft::ConfState> last_state = conf_state_after(group->state, group->applied, log.entries);
  if (!last_state.ok()) return last_state.status();
  std::string dropped;
  for (const raft::ConfChange& change : changes_to_be_alone(*last_state, data->self)) {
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
