#include "datadir/takeover/member_rows.h"

#include <algorithm>

#include "base/bytes.h"
#include "cluster/v2_store_json.h"
#include "datadir/takeover/stale_members.h"
#include "raft/membership.h"
#include "storage/keyspace.h"
#include "storage/snap/snap.h"

namespace datadir {

using storage::Bucket;

base::Status replace_member_rows(storage::Backend& store, const std::vector<cluster::Member>& members,
                                 const std::vector<base::NodeId>& removed) {
  for (const Bucket bucket : {Bucket::kMembers, Bucket::kMembersRemoved}) {
    std::vector<std::string> old;
    const auto collect = [&old](std::string_view key, std::string_view) { old.emplace_back(key); };
    if (base::Status read = storage::for_each_row(store, bucket, collect); !read.ok()) return read;
    for (const std::string& key : old) storage::erase_row(store, bucket, key);
  }
  for (const cluster::Member& member : members) {
    storage::put_row(store, Bucket::kMembers, base::hex(member.id.value()), cluster::member_json(member));
  }
  for (const base::NodeId id : removed) storage::put_row(store, Bucket::kMembersRemoved, base::hex(id.value()), "removed");
  return {};
}

void mark_learners(const raft::ConfState& state, std::vector<cluster::Member>* members) {
  for (cluster::Member& member : *members) {
    if (std::ranges::count(state.learners, member.id) > 0) member.is_learner = true;
  }
}

base::Status complete_member_rows(storage::Backend& store, io::Disk& disk, const std::string& snap_dir) {
  cluster::Membership stored(store, base::kNoNode, 0, 0);
  if (base::Status read = stored.recover(); !read.ok()) return read;
  const bool is_3_5 = stored.cluster_version().starts_with("3.5.");
  if (!is_3_5 && !stored.cluster_version().starts_with("3.6.")) return {};
  const base::Result<std::optional<std::string>> applied = storage::read_row(store, Bucket::kMeta, "consistent_index");
  if (!applied.ok()) return applied.status();
  // Without the file the rows stay as they are until the next start.
  const base::Result<std::optional<storage::SnapFile>> loaded = storage::SnapDir(disk, snap_dir).load_newest();
  if (!loaded.ok() || !loaded->has_value()) return {};
  const storage::SnapFile& file = **loaded;
  std::string index;
  base::append_be64(index, file.index.value());
  if (*applied != index) return {};

  base::Result<cluster::V2Snapshot> v2 = cluster::parse_v2_store_json(file.data);
  if (is_3_5 && v2.ok() && !v2->members.empty()) {
    mark_learners(file.conf_state, &v2->members);
    if (base::Status replaced = replace_member_rows(store, v2->members, v2->removed); !replaced.ok()) return replaced;
  }
  for (const auto& [id, member] : stored.members()) {
    if (raft::is_member(file.conf_state, id)) continue;
    storage::erase_row(store, Bucket::kMembers, base::hex(id.value()));
    log_stale_member(id, cluster::member_json(member));
  }
  return {};
}

void complete_member_rows(storage::Backend& store, const cluster::Membership& stored, std::string_view v2_json) {
  const base::Result<cluster::V2Snapshot> v2 = cluster::parse_v2_store_json(v2_json);
  if (!v2.ok()) return;
  for (cluster::Member member : v2->members) {
    const cluster::Member* row = stored.find(member.id);
    if (row == nullptr ? stored.is_removed(member.id) : !row->client_urls.empty() || member.client_urls.empty()) continue;
    if (row != nullptr) member.is_learner = row->is_learner;
    storage::put_row(store, Bucket::kMembers, base::hex(member.id.value()), cluster::member_json(member));
  }
}

}  // namespace datadir
