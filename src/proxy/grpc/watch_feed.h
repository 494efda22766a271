// One watch on a member, shared by many clients of a proxy. It resumes after the last revision seen when the connection breaks.
// Owner: one loop. Its coroutine keeps it alive, and ends when the last listener leaves.
//
//   revisions   origin_ ........ last_event_ .... seen_ ->       a new watcher may join at any revision after last_event_
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <string>

#include "base/metrics.h"
#include "net/wake.h"
#include "proxy/grpc/key_space.h"
#include "proxy/grpc/members.h"
#include "rpc.pb.h"

namespace proxy::grpc {

// One watch of one client, attached to a feed.
struct Listener {
  std::shared_ptr<rpc::ServerStream> client;
  int64_t watch_id = 0;
  int64_t next_revision = 0;  // earlier events are skipped
  bool wants_progress = false;
  bool founded = false;             // gets the `created` response from the feed
  std::function<void()> cancelled;  // removes the listener after its client got the cancellation
};

inline constexpr int64_t kNoWatch = -1;  // the watch ID of responses about no watch, or about all watches of a stream
// A feed stops reading while each of its clients has more than this unread.
inline constexpr size_t kUnreadBytesPause = 1 << 20;

class WatchFeed : public std::enable_shared_from_this<WatchFeed> {
 public:
  enum class State { kOpening, kOpen, kOver };

  // `request` uses the members' keys. `context` is that of the first client. `shared_answers` grows by the number of additional
  // listeners for each response.
  WatchFeed(asio::io_context& loop, Members& members, const KeySpace& keys, etcdserverpb::WatchCreateRequest request,
            const rpc::CallContext& context, base::metrics::Counter& shared_answers);

  // Returns once the feed is open or has ended. Any number of callers may wait.
  asio::awaitable<void> decided();
  // Requests a progress notification. answered() returns after the next response, or when the feed ends. A member does not
  // respond while the watch waits for a future revision. REQUIRES: open.
  uint64_t ask_progress();
  asio::awaitable<void> answered(uint64_t question);
  State state() const { return state_; }
  // The member's first response: `created`, with the reason if it refused the watch.
  const etcdserverpb::WatchResponse& first_answer() const { return first_answer_; }
  bool has_opened() const { return first_answer_.created() && !first_answer_.canceled(); }
  // Whether a watcher that starts at `revision` can join without missing an event. REQUIRES: open.
  bool covers(int64_t revision) const { return revision >= origin_ && revision > last_event_; }
  // All events up to this revision have been received.
  int64_t seen() const { return seen_; }
  // The revision of the last event that was passed on, which may be in an incomplete series of fragments.
  int64_t last_event() const { return last_event_; }
  // The header of the member's last response that had a revision.
  const etcdserverpb::ResponseHeader& header() const { return header_; }

  using Place = std::list<Listener>::iterator;
  Place add(Listener listener) { return listeners_.insert(listeners_.end(), std::move(listener)); }
  // Removing the last listener ends the feed.
  void remove(Place place);
  size_t listeners() const { return listeners_.size(); }
  // Ends the feed even if it has listeners.
  void end();

  asio::awaitable<void> run();

 private:
  asio::awaitable<base::Status> serve(std::shared_ptr<rpc::ClientStream> stream);
  base::Status take(std::string bytes);
  bool all_clients_are_behind() const;
  void tell(const etcdserverpb::WatchResponse& response);
  void tell_cancelled(const etcdserverpb::WatchResponse& response);
  void end_clients(const base::Status& why);
  void decide(State state);
  asio::awaitable<void> change();
  void wake_all();

  asio::io_context& loop_;
  Members& members_;
  const KeySpace& keys_;
  etcdserverpb::WatchCreateRequest request_;
  rpc::CallOptions options_;
  base::metrics::Counter& shared_answers_;
  State state_ = State::kOpening;
  std::deque<std::shared_ptr<net::Wake>> waiting_;
  etcdserverpb::WatchResponse first_answer_;
  std::list<Listener> listeners_;
  std::shared_ptr<rpc::ClientStream> stream_;
  etcdserverpb::ResponseHeader header_;
  uint64_t answers_ = 0;  // responses received
  int64_t origin_ = 0, last_event_ = 0, seen_ = 0;
  bool created_ = false;       // on this connection
  bool in_fragments_ = false;  // only some fragments of a revision have arrived
  bool over_ = false;
};

}  // namespace proxy::grpc
