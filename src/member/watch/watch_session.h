// One gRPC Watch stream: passes its requests to the hub and turns the hub's events into responses. Owner: core loop; the
// stream's coroutine holds it. Source: etcd v3rpc/watch.go.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "member/access/access.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/turns.h"
#include "member/watch/watchers.h"
#include "mvcc/watch/watch_hub.h"
#include "rpc/server.h"
#include "wire/watch.h"

namespace etcdserverpb {
class WatchCreateRequest;
}

namespace member {

class WatchSession final : public mvcc::WatchSink, public std::enable_shared_from_this<WatchSession> {
 public:
  // What a session uses of its member. All of it outlives the session.
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const mvcc::Store& store;
    Watchers& watchers;
    Access& access;
    Turns& turns;
    Consensus& consensus;
  };

  // The permissions of `caller` are checked for each watcher throughout its lifetime.
  WatchSession(Parts parts, std::shared_ptr<rpc::ServerStream> stream, Caller caller);
  ~WatchSession() override;

  // Handles a WatchRequest and returns the response, or "" if there is none. kInternal: the message does not parse.
  // Unless `is_final`, a watch that lacks permission gets no response, and the refusal is returned as the error.
  base::Result<std::string> handle(std::string_view message, bool is_final = true);
  // When a request should be handled while a commit promise is open.
  enum class Timing {
    kAfterPromise,  // it refers to the current revision: a watch from now, or a progress request
    kAny,
    kRefused,  // it does not parse, or lacks permission
  };
  Timing timing_of(std::string_view message);
  // Removes the session's watchers from the hub.
  void close();

  bool full() const override;
  // A long body that fits neither the watch queues nor the shared responses is declined, and room for it is requested.
  bool accepts(const mvcc::WatchBody& body) override;
  void events(const mvcc::WatchEvents& events) override;
  void long_events(const mvcc::LongWatchEvents& events) override;
  void progress(int64_t watch_id, int64_t revision) override;
  void compacted(int64_t watch_id, int64_t compact_revision) override;
  void failed(int64_t watch_id, const base::Status& error) override;

  const rpc::ServerStream& stream() const { return *stream_; }
  size_t watches() const { return watch_stream_ == nullptr ? 0 : watch_stream_->watchers.size(); }
  // About how many events wait in the queue.
  double pending_events();
  void drained();

 private:
  base::Result<std::string> create(const etcdserverpb::WatchCreateRequest& request, bool is_final);
  std::string refuse(std::string_view reason) const;
  // Cancels the watchers that have lost their read permission, and ends the stream if none is left. Returns how many were
  // checked.
  size_t check_permissions();
  void extend_watched(const mvcc::RangeKey& range);
  bool may_deliver(int64_t watch_id);
  // An event was withheld from the watcher, so it must not get any later one.
  bool has_missed(int64_t watch_id) const;
  wire::ResponseHeader current_header() const;
  std::string head(const wire::WatchHead& head) const;
  void send(std::string prefix, const mvcc::WatchBody& body, size_t count);
  void count_sent();
  void count_queued(size_t own_bytes, size_t events);
  void send_pages(const wire::WatchHead& head, const std::shared_ptr<const mvcc::WatchPages>& pages, size_t begin, size_t end);
  void send_in_fragments(const mvcc::WatchEvents& events, wire::WatchHead head);
  void on_room(std::shared_ptr<const void> room);
  void arm_progress();
  void tick_progress();

  const Parts parts_;
  const std::shared_ptr<rpc::ServerStream> stream_;
  Caller caller_;
  uint64_t permissions_checked_at_ = 0;  // Access::changes() at the last check
  uint64_t rights_version_ = 0;          // for Access::keeps_read_rights()
  // One range around all that the stream has watched, as in requests. It is empty before the first watcher.
  std::string watched_key_, watched_end_;
  Access::Subscription on_change_;
  std::vector<int64_t> denied_;      // watchers that missed an event; cancelled even if permission returns
  mvcc::WatchStream* watch_stream_;  // null: closed
  uint64_t number_ = 0;              // among the sessions
  base::TimerId progress_timer_ = base::kNoTimer;
  bool awaits_room_ = false;
  std::shared_ptr<const void> room_;  // an rpc::ResponseQueue::Grant for the next long body
  // Estimates for the stream's queue, as of when it had `queue_bytes_`. Own bytes are those outside of charged bodies.
  double queue_events_ = 0, queue_own_bytes_ = 0;
  size_t queue_bytes_ = 0;
  rpc::Reservation queue_memory_{parts_.watchers.budget(), rpc::Use::kWatch};
};

}  // namespace member
