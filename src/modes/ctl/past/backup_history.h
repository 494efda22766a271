// The history of a cluster as its backup has it, for the commands that read the past. The backup is replayed in a scratch
// folder. Blocking.
#pragma once

#include <memory>
#include <ostream>
#include <string>

#include "backup/restore/replay.h"
#include "cli/scratch_folder.h"
#include "client/undo/history.h"

namespace ctl {

class BackupHistory final : public client::History {
 public:
  // `later` has the revisions after the moment.
  explicit BackupHistory(client::History& later) : later_(later) {}

  // Call once, before anything else. `err` gets the progress line and warnings.
  base::Status replay(backup::Archive& archive, backup::Cluster cluster, const backup::Moment& moment, std::ostream& err);
  const backup::ReplayResult& reached() const { return restored_->reached(); }

  // These reach back to the moment's `history_from`.
  asio::awaitable<base::Result<etcdserverpb::TxnResponse>> read(etcdserverpb::TxnRequest ranges) override;
  asio::awaitable<base::Status> events(client::EventQuery query, Visit visit) override;
  asio::awaitable<base::Result<stamppb::StampsResponse>> stamps(stamppb::StampsRequest request) override;
  asio::awaitable<base::Result<Bounds>> bounds(client::KeySpan readable) override;
  // Any Range request, in one piece. Its revision is that of the moment.
  base::Result<etcdserverpb::RangeResponse> range(const etcdserverpb::RangeRequest& request) const;

 private:
  base::Status read_range(const etcdserverpb::RangeRequest& range, etcdserverpb::RangeResponse& response) const;
  base::Status read_events(const client::EventQuery& query, const Visit& visit) const;

  client::History& later_;
  int64_t oldest_ = 0;
  cli::ScratchFolder scratch_;
  std::unique_ptr<backup::RestoredStore> restored_;
};

}  // namespace ctl
