#include "datadir/takeover/stale_members.h"

#include <set>
#include <span>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "datadir/force_new_cluster.h"
#include "datadir/store_head.h"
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
Result<std::set<NodeId>> members_in_log(const DataDir& data, Index applied) {
  const storage::WalSnapshot& start = data.snapshot;
  const bool covers = applied >= start.index && static_cast<size_t>(applied - start.index) <= data.log.entries.size();
  if (!covers || (start.index > Index(0) && start.conf_state.voters.empty())) return std::set<NodeId>();
  const auto entries = std::span(data.log.entries).first(applied - start.index);
  return voters_and_learners(conf_state_after(start.conf_state, start.index, entries));
}

// The members according to the `confState` row. After a restore by Go's etcdutl it describes the previous cluster.
Result<std::set<NodeId>> members_in_conf_state(const storage::Engine& engine) {
  std::string row;
  const Result<bool> found = engine.get(storage::row_key(Bucket::kMeta, "confState"), &row);
  if (!found.ok()) return found.status();
  if (!*found) return std::set<NodeId>();
  return voters_and_learners(cluster::parse_conf_state(row));
}

}  // namespace

Status drop_stale_members(const DataDir& data) {
  const Result<StoreHead> head = read_store_head(*data.engine);
  if (!head.ok()) return head.status();
  const Result<std::set<NodeId>> logged = members_in_log(data, head->index);
  if (!logged.ok()) return logged.status();
  if (logged->empty() || head->members.empty()) return {};
  const Result<std::set<NodeId>> saved = members_in_conf_state(*data.engine);
  if (!saved.ok()) return saved.status();

  for (const NodeId id : *logged) {
    if (!saved->contains(id) || head->members.contains(id) || head->removed.contains(id)) continue;
    return Status(base::Code::kDataLoss, "member " + base::hex(id.value()) +
                                             " is in Raft's configuration but missing in the store's member list; " +
                                             std::string(storage::kRecoveryAdvice));
  }
  storage::WriteBatch batch;
  bool dropped = false;
  for (const NodeId id : head->members) {
    if (logged->contains(id) || saved->contains(id)) continue;
    const std::string key = storage::row_key(Bucket::kMembers, base::hex(id.value()));
    std::string row;
    if (const Result<bool> found = data.engine->get(key, &row); !found.ok()) return found.status();
    base::log::warn("dropped a stale member that is not in Raft's configuration",
                    {{"member-id", base::hex(id.value())}, {"member", row}, base::log::shown()});
    batch.erase(key);
    dropped = true;
  }
  return dropped ? data.engine->write(batch, /*sync=*/true) : Status();
}

}  // namespace datadir
