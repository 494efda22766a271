// What the backup needs from the member that runs it. member_parts.h has the real one; unit tests have their own. Owner: core
// loop.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "backup/provenance.h"
#include "base/ids.h"
#include "base/loop.h"
#include "base/status.h"
#include "peer/transport.h"
#include "raft/log.h"

namespace member {
class BackupService;
}

namespace backup {

struct LocalMemberState {
  base::Term term;
  base::NodeId leader;
  size_t members = 1;
  bool leads = false;       // and has applied all entries of earlier terms
  bool alone = false;       // the only voter
  bool installing = false;  // a snapshot is replacing the store
  bool mid_entry = false;   // the entry after `applied` is applied in part
  base::Index committed, applied;
  base::Index saved;  // the last entry in the WAL
  base::Term applied_term;
  int64_t revision = 0;
};

class LocalMember {
 public:
  virtual ~LocalMember() = default;
  virtual base::Loop& loop() = 0;
  virtual base::NodeId id() const = 0;
  virtual uint64_t cluster_id() const = 0;
  virtual ClusterIdentity identity() const = 0;
  virtual LocalMemberState state() const = 0;
  // Routes status requests and the messages of other members to `service`; null ends that.
  virtual void attach(member::BackupService* service) = 0;

  virtual const raft::Log& log() const = 0;
  // Keeps the entries after `index` in the WAL, up to storage::wal_segments_held_max().
  virtual void keep_wal_after(base::Index index) = 0;
  virtual void on_wal_unreadable() {}
  // Calls `done` once this member has applied everything that the cluster committed before the call. Fails without a quorum.
  virtual void catch_up(std::function<void(const base::Status&)> done) = 0;
  // The store as a database file, read on `worker`. REQUIRES: neither installing nor mid_entry.
  virtual base::Result<std::unique_ptr<peer::SnapshotBody>> open_snapshot(base::Worker& worker) = 0;

  // The other members that are connected, in ascending order.
  virtual std::vector<base::NodeId> peers() const = 0;
  // Posts JSON to a member's backup page. `done` runs later with the reply; kUnimplemented if the member keeps no backup or
  // does not understand the message.
  using Reply = std::function<void(const base::Result<std::string>&)>;
  virtual void send_request(base::NodeId member, std::string message, base::Duration timeout, Reply done) = 0;

  base::Instant now() { return loop().clock().now(); }
};

}  // namespace backup
