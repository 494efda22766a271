// One watch on a member, shared by many clients of a proxy. It resumes after the last revision seen when the connection breaks.
// Owner: one loop. Its coroutine keeps it alive, and ends when the last listener leaves.
//
//   revisions   origin_ .... resumed_at_ .... last_event_ .... seen_ ->
//
// Invariants
// - A response goes to the listeners' writers only when all its fragments have arrived.
// - A new watcher joins only while the feed is current, and only after what the feed saw on earlier connections, which may have
//   been another history.
// - A compaction cancels only the listeners whose position is a compacted revision.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "net/wake.h"
#include "proxy/grpc/key_space.h"
#include "proxy/grpc/members.h"
#include "proxy/grpc/watch_writer.h"
#include "rpc.pb.h"

namespace proxy::grpc {

// One watch of one client, attached to a feed.
struct Listener {
  std::shared_ptr<WatchWriter> writer;
  int64_t watch_id = 0;
  std::function<void()> cancelled;  // removes the listener after its client got the cancellation
  LastWrite last_write{};           // when a watch from now was requested
};

class WatchFeed : public std::enable_shared_from_this<WatchFeed> {
 public:
  enum class State { kOpening, kOpen, kOver };

  // `request` uses the members' keys. It and `context` are those of the first listener, whose watch the feed opens at its
  // writer; the caller opens those of later ones. `shared_answers` grows by the number of additional listeners for each
  // response.
  WatchFeed(asio::io_context& loop, Members& members, const KeySpace& keys, etcdserverpb::WatchCreateRequest request,
            const rpc::CallContext& context, base::metrics::Counter& shared_answers);

  // Returns once the feed is open or has ended. Any number of callers may wait.
  asio::awaitable<void> decided();
  // Requests a progress notification, and repeats that for a while, because a member ignores it while the watch is behind or
  // waits for a future revision. answered() returns after the next response, or when the feed ends. REQUIRES: not opening.
  uint64_t ask_progress();
  asio::awaitable<void> answered(uint64_t question);
  State state() const { return state_; }
  // The member's first response: `created`, with the reason if it refused the watch.
  const etcdserverpb::WatchResponse& first_answer() const { return first_answer_; }
  bool has_opened() const { return first_answer_.created() && !first_answer_.canceled(); }
  // Whether the feed is connected, has caught up with its member, and has not waited for its clients since.
  bool is_current() const { return is_current_; }
  bool waits_for_future() const { return seen_ + 1 < origin_; }
  // Whether a watcher that starts at `revision` can join without missing an event or waiting for a backlog. REQUIRES: open.
  bool may_join(int64_t revision) const { return is_current_ && revision >= resumed_at_ && revision > last_event_; }
  // All events up to this revision have been received.
  int64_t seen() const { return seen_; }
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
  void on_created(const etcdserverpb::ResponseHeader& header);
  base::Status on_cancelled(const etcdserverpb::WatchResponse& response);
  int64_t resume_revision() const { return std::max(seen_ + 1, origin_); }
  static asio::awaitable<void> write_progress_request(std::shared_ptr<WatchFeed> self);
  static asio::awaitable<void> repeat_progress_request(std::shared_ptr<WatchFeed> self);
  bool all_clients_are_behind() const;
  void offer(std::vector<WatchMessage> fragments);
  void end_clients(const base::Status& why);
  void decide(State state);
  asio::awaitable<void> change();
  void wake_all();

  asio::io_context& loop_;
  Members& members_;
  const KeySpace& keys_;
  const bool first_wants_progress_;
  etcdserverpb::WatchCreateRequest request_;
  rpc::CallOptions options_;
  base::metrics::Counter& shared_answers_;
  State state_ = State::kOpening;
  std::deque<std::shared_ptr<net::Wake>> waiting_;
  etcdserverpb::WatchResponse first_answer_;
  std::list<Listener> listeners_;
  std::shared_ptr<rpc::ClientStream> stream_;
  etcdserverpb::ResponseHeader header_;
  std::vector<WatchMessage> fragments_;  // of the response that is arriving
  size_t fragment_bytes_ = 0;
  uint64_t answers_ = 0;   // whole responses received
  uint64_t question_ = 0;  // answers_ at the last ask_progress()
  int repeats_left_ = 0;   // of the progress request
  int64_t origin_ = 0, last_event_ = 0, seen_ = 0;
  int64_t resumed_at_ = 0;  // the first revision on this connection
  bool created_ = false;    // on this connection
  bool is_current_ = false;
  bool is_writing_progress_ = false;
  bool over_ = false;
};

}  // namespace proxy::grpc
