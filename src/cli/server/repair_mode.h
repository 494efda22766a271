// The state of a server whose store is being repaired: it retries until a peer gives it a snapshot, and tells probes why it
// does not serve. It neither votes nor accepts entries. Owner: core loop; the repair itself runs on a worker.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/loop.h"
#include "cli/server/leader_snapshot.h"
#include "datadir/repair/store_repair.h"
#include "rpc/server.h"

namespace cli {

class RepairMode {
 public:
  // Opens the peer port for a LeaderSnapshot, the last resort. Null: that failed.
  using RequestLeaderSnapshot = std::function<LeaderSnapshot*()>;
  // The references outlive this. `done` runs once: the store is repaired, or the member was removed from its cluster.
  RepairMode(const cluster::Config& config, io::Disk& disk, base::Loop& loop, base::Worker& worker, datadir::RepairPlan plan,
             datadir::FetchSnapshot fetch, RequestLeaderSnapshot request_leader_snapshot,
             std::function<void(const base::Status&)> done);

  void start();
  // /livez passes, because a restart would only delay the repair. /metrics shows the repair, and all else is 503 with the
  // reason.
  void serve(rpc::HttpCall& call) const;

 private:
  void attempt();
  void finish_attempt(const base::Status& result, base::Duration took);

  const cluster::Config& config_;
  io::Disk& disk_;
  base::Loop& loop_;
  base::Worker& worker_;
  const datadir::RepairPlan plan_;
  const datadir::FetchSnapshot fetch_;
  const RequestLeaderSnapshot request_leader_snapshot_;
  const std::function<void(const base::Status&)> done_;

  LeaderSnapshot* leader_snapshot_ = nullptr;
  uint64_t repairs_ = 0;  // before this one
  size_t attempts_ = 0;
  base::Duration pause_{0};
  std::string last_error_;  // why the last attempt failed
  base::Instant next_log_at_{};
};

}  // namespace cli
