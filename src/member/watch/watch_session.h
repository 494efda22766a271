// One Watch stream: its requests go to the hub, what the hub has for its watchers goes out as responses. Owner: core loop; the
// stream's coroutine holds it. Source: etcd v3rpc/watch.go.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "member/access/access.h"
#include "member/node.h"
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
  // What `caller` may read is looked at for each watcher, as long as it lives.
  WatchSession(Node& node, std::shared_ptr<rpc::ServerStream> stream, Caller caller);
  ~WatchSession() override;

  // A WatchRequest. The response that answers it, empty if none does; kInternal: the bytes are no message.
  base::Result<std::string> handle(std::string_view message);
  // No more of it: the hub forgets the watchers.
  void close();

  bool full() const override { return queued_bytes() > watchers_.queue_limit(); }
  void events(const mvcc::WatchEvents& events) override;
  void long_events(const mvcc::LongWatchEvents& events) override;
  void progress(int64_t watch_id, int64_t revision) override;
  void compacted(int64_t watch_id, int64_t compact_revision) override;

  size_t queued_bytes() const { return stream_->queued_bytes(); }
  // Of these, what takes memory.
  size_t held_bytes() const { return stream_->queued_bytes() - stream_->unmade_bytes(); }
  // About how many events wait in the queue.
  double pending_events() const;
  void drained();

 private:
  std::string create(const etcdserverpb::WatchCreateRequest& request);
  std::string refuse(std::string_view reason) const;
  // Cancels the watchers whose keys may not be read any more; how many were looked at.
  size_t look_at_rights();
  bool may_hear(int64_t watch_id);
  // Something was held back from the watcher: it may hear nothing that is behind that.
  bool has_missed(int64_t watch_id) const;
  std::string head(const wire::WatchHead& head) const;
  void send(std::string prefix, mvcc::WatchBody body, size_t count);
  void count_queued(size_t bytes, size_t count);
  void send_pages(const wire::WatchHead& head, const std::shared_ptr<const mvcc::WatchPages>& pages, size_t begin, size_t end);
  void send_in_fragments(const mvcc::WatchEvents& events, wire::WatchHead head);
  void arm_progress();
  void tick_progress();

  Node& node_;
  Watchers& watchers_;
  const std::shared_ptr<rpc::ServerStream> stream_;
  Caller caller_;
  uint64_t rights_looked_at_ = 0;  // Access::changes() of then
  Access::Attention on_change_;
  std::vector<int64_t> without_right_;  // watchers that missed an event, and must go whatever is granted again
  mvcc::WatchStream* watch_stream_;     // null: closed
  uint64_t number_ = 0;                 // among the sessions
  bool ticking_ = false;
  uint64_t queue_events_ = 0, queue_bytes_ = 0;  // put into the queue since it was last seen empty
};

}  // namespace member
