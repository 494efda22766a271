#include "datadir/takeover/stale_members.h"

#include <algorithm>
#include <optional>
#include <span>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/membership.h"
#include "datadir/force_new_cluster.h"
#include "datadir/takeover/old_tools.h"
#include "raft/membership.h"
#include "storage/keyspace.h"
#include "storage/recovery_advice.h"

namespace datadir {
namespace {

using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using storage::Bucket;

Result<std::set<NodeId>> voters_and_learners(const Result<raft::ConfState>& state) {
  if (!state.ok()) return state.status();
  std::set<NodeId> ids(state->voters.begin(), state->voters.end());
  ids.insert(state->learners.begin(), state->learners.end());
  return ids;
}

// The members according to the log, including those whose addition was rejected when it was applied. Empty: unknown.
Result<std::set<NodeId>> members_in_log(const raft::ConfState& at_start, const storage::WalContents& log, Index applied) {
  const Index start = log.start.index;
  const bool covers = applied >= start && static_cast<size_t>(applied - start) <= log.entries.size();
  if (!covers || (start > Index(0) && at_start.voters.empty())) return std::set<NodeId>();
  return voters_and_learners(conf_state_after(at_start, start, std::span(log.entries).first(applied - start)));
}

// The members according to the `confState` row. After a restore by Go's tools it describes the previous cluster.
Result<std::set<NodeId>> members_in_conf_state(const storage::Backend& rows) {
  const Result<std::optional<std::string>> row = storage::read_row(rows, Bucket::kMeta, "confState");
  if (!row.ok()) return row.status();
  if (!row->has_value()) return std::set<NodeId>();
  return voters_and_learners(cluster::parse_conf_state(**row));
}

Result<std::map<NodeId, std::string>> rows_by_id(const storage::Backend& rows, Bucket bucket) {
  std::map<NodeId, std::string> found;
  const Status read = storage::for_each_row(rows, bucket, [&found](std::string_view key, std::string_view value) {
    if (const std::optional<uint64_t> id = base::parse_hex(key)) found.emplace(NodeId(*id), value);
  });
  if (!read.ok()) return read;
  return found;
}

}  // namespace

Result<std::map<NodeId, std::string>> drop_stale_members(storage::Backend& rows, const StoreHead& head, io::Disk& disk,
                                                         const cluster::Config& config, const storage::WalContents& log) {
  const raft::ConfState at_start = members_at(disk, config.snap_dir(), log.start);
  const Result<std::set<NodeId>> logged = members_in_log(at_start, log, head.index);
  if (!logged.ok()) return logged.status();
  Result<std::map<NodeId, std::string>> listed = rows_by_id(rows, Bucket::kMembers);
  if (!listed.ok()) return listed;
  if (logged->empty() || listed->empty()) return std::map<NodeId, std::string>();
  const Result<std::map<NodeId, std::string>> removed = rows_by_id(rows, Bucket::kMembersRemoved);
  if (!removed.ok()) return removed.status();
  const Result<std::set<NodeId>> saved = members_in_conf_state(rows);
  if (!saved.ok()) return saved.status();

  for (const NodeId id : *logged) {
    const bool was_accepted = saved->contains(id) || raft::is_member(at_start, id);
    if (!was_accepted || listed->contains(id) || removed->contains(id) || config.force_new_cluster) continue;
    return Status(base::Code::kDataLoss, "member " + base::hex(id.value()) +
                                             " is in Raft's configuration but missing in the store's member list; " +
                                             std::string(storage::kRecoveryAdvice));
  }
  // etcd 3.7 takes its voters from the rows, so there a member may really vote although the log lacks it.
  const bool trusts_rows = !is_before_version(head, 7);
  std::erase_if(*listed,
                [&](const auto& row) { return logged->contains(row.first) || (trusts_rows && saved->contains(row.first)); });
  for (const auto& [id, row] : *listed) storage::erase_row(rows, Bucket::kMembers, base::hex(id.value()));
  return listed;
}

Status drop_foreign_members(storage::Backend& rows, const std::set<NodeId>& known, bool has_new_members) {
  cluster::Membership stored(rows, base::kNoNode, 0, 0);
  if (Status read = stored.recover(); !read.ok()) return read;
  const Result<std::set<NodeId>> saved = members_in_conf_state(rows);
  if (!saved.ok()) return saved.status();
  const bool is_saved_foreign = std::ranges::none_of(known, [&saved](NodeId id) { return saved->contains(id); });
  std::set<std::string> taken;
  for (const auto& [id, member] : stored.members()) {
    if (known.contains(id)) taken.insert(member.peer_urls.begin(), member.peer_urls.end());
  }
  const auto is_taken = [&taken](const std::string& url) { return taken.contains(url); };
  for (const auto& [id, member] : stored.members()) {
    // No member is added at another one's URL. A row without a name proves nothing: etcd up to 3.5.19 updates no row, so the
    // other one may have moved.
    const bool has_taken_url = !member.name.empty() && std::ranges::any_of(member.peer_urls, is_taken);
    const bool is_foreign = saved->contains(id) ? is_saved_foreign : has_new_members && !saved->empty();
    if (known.contains(id) || !(has_taken_url || is_foreign)) continue;
    storage::erase_row(rows, Bucket::kMembers, base::hex(id.value()));
  }
  return {};
}

void log_stale_member(NodeId id, const std::string& row) {
  base::log::warn("dropped a stale member that is not in Raft's configuration",
                  {{"member-id", base::hex(id.value())}, {"member", row}, base::log::shown()});
}

}  // namespace datadir
