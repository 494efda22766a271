#include "recovery/detached_node.h"

#include <limits>
#include <utility>

#include "base/verify.h"
#include "datadir/data_dir.h"
#include "member/applier.h"
#include "member/replication/raft_driver.h"
#include "raft/membership.h"

namespace recovery {

cluster::Config DetachedNode::config_for(cluster::Config config, const std::string& folder) {
  config.data_dir = folder;
  config.wal_dir.clear();
  config.force_new_cluster = false;
  config.quota_backend_bytes = -1;
  config.snapshot_count = std::numeric_limits<uint64_t>::max();
  config.warning_apply_duration = std::chrono::hours(1);
  // Nobody looks for member/snap/db here, and the folder may be in memory.
  config.db_file_interval = {};
  config.set_explicitly.insert("db-file-interval");
  return config;
}

base::Result<std::unique_ptr<DetachedNode>> DetachedNode::open(const cluster::Config& config,
                                                               const member::Environment& environment,
                                                               std::unique_ptr<storage::Engine> engine, uint64_t cluster_id,
                                                               raft::EntryId last) {
  constexpr base::NodeId kDetachedId{1};  // not a member of the cluster, so it never campaigns
  if (base::Status created = io::make_dirs(environment.files, config.snap_dir()); !created.ok()) return created;
  base::Result<std::unique_ptr<storage::Wal>> wal = storage::Wal::create(environment.files, config.effective_wal_dir(), "");
  if (!wal.ok()) return wal.status();
  datadir::DataDir data;
  data.self = kDetachedId;
  data.cluster_id = cluster_id;
  data.engine = std::move(engine);
  data.wal = std::move(*wal);
  data.snapshot.index = data.log.state.commit = last.index;
  data.snapshot.term = data.log.state.term = last.term;
  base::Result<std::unique_ptr<member::Node>> node = member::Node::open(config, environment, std::move(data));
  if (!node.ok()) return node.status();
  return std::unique_ptr<DetachedNode>(new DetachedNode(std::move(*node)));
}

DetachedNode::DetachedNode(std::unique_ptr<member::Node> node)
    : node_(std::move(node)), conf_state_(node_->components().driver.conf_state()) {
  node_->components().commits.disable_wal_wait();
}

void DetachedNode::apply(const raft::Entry& entry) {
  member::Applier& applier = node_->components().applier;
  if (entry.type != raft::EntryType::kConfChange) return applier.apply(entry.index, entry.term, entry.data);
  base::Result<raft::ConfState> changed =
      raft::changed(conf_state_, applier.apply_conf_change(entry.index, entry.term, entry.data));
  if (!changed.ok()) base::fatal("cannot apply a membership change: " + changed.status().to_string());
  conf_state_ = std::move(*changed);
  applier.save_conf_state(conf_state_);
}

}  // namespace recovery
