// A Node that only applies entries: it is no member of its cluster, and has no peers, elections or clients. Given committed
// entries in order, it ends with the store that every member had after the last one. Owner: the loop of its environment.
#pragma once

#include <cstdint>
#include <memory>

#include "cluster/config.h"
#include "member/environment.h"
#include "member/node.h"
#include "raft/types.h"
#include "storage/engine.h"

namespace recovery {

class DetachedNode {
 public:
  // What `config` says about applying entries, for a node whose own files are in `folder`.
  static cluster::Config config_for(cluster::Config config, const std::string& folder);
  // `engine` has applied the entry `last`. Creates a log and a snap directory that nobody needs afterwards.
  // REQUIRES: `config` is from config_for(), and outlives the result.
  static base::Result<std::unique_ptr<DetachedNode>> open(const cluster::Config& config, const member::Environment& environment,
                                                          std::unique_ptr<storage::Engine> engine, uint64_t cluster_id,
                                                          raft::EntryId last);

  // REQUIRES: the next entry of the log. An entry that no member could apply ends the process with a message that names it.
  // The caller schedules the commits.
  void apply(const raft::Entry& entry);
  member::Node& node() const { return *node_; }

 private:
  explicit DetachedNode(std::unique_ptr<member::Node> node);

  const std::unique_ptr<member::Node> node_;
  raft::ConfState conf_state_;
};

}  // namespace recovery
