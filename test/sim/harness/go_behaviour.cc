#include "sim/harness/go_behaviour.h"

#include <algorithm>

#include "cluster/conf_state_json.h"
#include "datadir/markers.h"
#include "datadir/repair/store_finding.h"
#include "io/tree.h"
#include "offline/stopped_member.h"
#include "raft/membership.h"
#include "sim/harness/probe.h"
#include "storage/bolt/reader.h"
#include "unit/stopped_data.h"

namespace sim {
namespace {

namespace stopped_data = datadir::stopped_data;

constexpr uint64_t kEarlierPositionsMax = 30;

stopped_data::Content content_of(storage::bolt::Rows& rows) {
  stopped_data::Content content;
  while (rows.next()) content[{std::string(rows.bucket()), std::string(rows.key())}] = rows.value();
  VERIFY(rows.status().ok());
  return content;
}

stopped_data::Content content_of(const std::string& database) {
  io::MemDisk disk;
  stopped_data::write_file(disk, "/db", database);
  return content_of(*storage::bolt::Reader::open(disk, "/db").value());
}

}  // namespace

void GoBehaviour::draw(uint64_t seed) {
  base::Rng rng(seed * 0x9e3779b97f4a7c15 + 3);
  if (rng.one_in(2)) rng_ = rng;
}

void GoBehaviour::observe(const raft::Raft& raft) {
  const std::optional<base::Term> term = raft.log().term(raft.applied());
  if (!term || raft.members().voters.empty() || positions_.contains(raft.applied())) return;
  positions_[raft.applied()] = {"", raft.members(), raft.applied(), *term};
}

const raft::Snapshot* GoBehaviour::draw_earlier(base::Index index) {
  auto at = positions_.lower_bound(index);
  if (at == positions_.begin()) return nullptr;
  for (uint64_t steps = 1 + rng_->below(kEarlierPositionsMax); steps > 0 && at != positions_.begin(); --steps) --at;
  return &at->second;
}

void GoBehaviour::alter_messages(std::vector<raft::Message>& messages) {
  if (!one_in(8)) return;
  const auto is_append = [](const raft::Message& message) { return message.type == raft::MessageType::kApp; };
  std::ranges::reverse(std::ranges::stable_partition(messages, std::not_fn(is_append)));
  for (raft::Message& message : messages) {
    if (message.type == raft::MessageType::kAppResp && message.reject) message.log_term = base::Term(0);
    if (message.type == raft::MessageType::kHeartbeat) message.commit = base::Index(rng_->below(message.commit.value() + 1));
  }
}

void GoBehaviour::alter_snapshot(raft::Message& message, std::string& database) {
  const raft::Snapshot* earlier = named_ ? &positions_.at(*named_) : nullptr;
  if (one_in(2)) earlier = draw_earlier(message.snapshot->index);
  if (earlier == nullptr || !raft::is_member(earlier->conf_state, message.to)) return;
  probe("a snapshot named an earlier entry than its database held");
  stopped_data::Content rows = content_of(database);
  rows[{"meta", "confState"}] = cluster::conf_state_json(earlier->conf_state);
  database = stopped_data::database_of(rows);
  message.snapshot = std::make_shared<const raft::Snapshot>(*earlier);
}

void GoBehaviour::alter_directory(io::MemDisk& disk, const cluster::Config& config) {
  if (!one_in(4) || datadir::Markers(disk, config.member_dir()).read().store.divergence) return;
  auto member = offline::StoppedMember::open_read_only(disk, config.data_dir, [] { return false; });
  if (!member.ok() || (*member)->is_database() || !(*member)->entries_not_applied().ok()) return;
  storage::Engine& store = (*member)->engine();
  const base::Index applied = datadir::read_store_head(store)->index;
  const raft::Snapshot* earlier = draw_earlier(applied);
  if (earlier == nullptr) return;
  stopped_data::Content rows = content_of(*storage::bolt::rows_of(storage::View({}, store, store.snapshot())));
  member->reset();
  probe("a member started on the directory of a Go member");
  // Go etcd replays only the changes after the snapshot of its log.
  if (earlier->index > storage::Wal::newest_snapshot(disk, config.effective_wal_dir())->index) {
    rows[{"meta", "confState"}] = cluster::conf_state_json(earlier->conf_state);
    const auto before = positions_.find(applied - 1);
    if (before != positions_.end()) rows[{"meta", "term"}] = stopped_data::number(before->second.term.value());
  }
  stopped_data::make_database(disk, rows);
  if (one_in(2)) VERIFY(io::remove_tree(disk, config.member_dir() + "/store").ok());
}

}  // namespace sim
