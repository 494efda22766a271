// Whether this member serves clients, as grpc.health.v1 reports it for the one service with the empty name. It pauses during a
// defragmentation with the feature gate StopGRPCServiceOnDefrag, and ends for good when the member's data cannot be trusted.
// Owner: core loop. Source: etcd v3rpc/health.go, grpc-go health.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace rpc {
class ServerStream;
}

namespace member {

class Health {
 public:
  bool serving() const { return serving_; }
  // Both log as etcd does, and notify the subscribers of a change. During a failure(), start_serving() does nothing.
  void start_serving();
  void stop_serving(std::string_view reason);

  // Stops serving for good, and ends the registered streams with `error`. The first call counts.
  void fail(base::Status error);
  // The same until resume(). Neither has an effect after fail().
  void suspend(base::Status error);
  void resume();
  bool is_suspended() const { return is_suspended_; }
  // The error that clients get, or ok.
  const base::Status& failure() const { return failure_; }
  void end_on_failure(const std::shared_ptr<rpc::ServerStream>& stream);

  // Why there is no member/snap/db, or ok. The member serves in either case.
  const base::Status& db_file_status() const { return db_file_status_; }
  void set_db_file_status(base::Status status) { db_file_status_ = std::move(status); }

  // `changed` runs on each change until unsubscribe(). It must not subscribe or unsubscribe.
  uint64_t subscribe(std::function<void()> changed);
  void unsubscribe(uint64_t id) { listeners_.erase(id); }

 private:
  void set(bool serving);
  void refuse_clients(base::Status error);

  bool serving_ = true, is_suspended_ = false;
  base::Status failure_, db_file_status_;
  uint64_t last_id_ = 0;
  std::map<uint64_t, std::function<void()>> listeners_;
  std::vector<std::weak_ptr<rpc::ServerStream>> streams_;
  size_t sweep_at_ = 0;  // the size of streams_ at which the ended ones are dropped
};

}  // namespace member
