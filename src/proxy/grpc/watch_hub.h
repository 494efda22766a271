// The watches of a proxy's clients, and their feeds. Clients with the same token and the same request share a feed that is
// current, if they start now or after its last event. Owner: one loop.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "base/metrics.h"
#include "proxy/grpc/watch_feed.h"

namespace proxy::grpc {

class WatchHub {
 public:
  WatchHub(asio::io_context& loop, Members& members, const KeySpace& keys, base::metrics::Registry& registry);

  // Watch.Watch for one client.
  asio::awaitable<base::Status> serve(std::shared_ptr<rpc::ServerStream> client);

 private:
  // One client's stream.
  struct Session {
    struct Watch {
      std::shared_ptr<WatchFeed> feed;
      WatchFeed::Place place;
      std::string subject;  // key in feeds_; empty for a private feed
    };
    // Shared with the stream's close callback, which may run before or after the coroutine ends.
    struct End {
      explicit End(asio::io_context& loop) : came(loop) {}
      net::Wake came;
      std::weak_ptr<WatchFeed> opening;
      Session* session = nullptr;  // null after the coroutine has ended
    };
    void consume_id(int64_t id) {
      if (id == next_id) ++next_id;
    }
    std::shared_ptr<const rpc::ServerStream> client;
    std::shared_ptr<WatchWriter> writer;
    std::shared_ptr<End> end;
    std::map<int64_t, Watch> watches;  // each from before its client hears of it
    int64_t next_id = 0;
    LastWrite last_write;       // for the watch that is being created
    size_t progress_asked = 0;  // unanswered progress requests
  };

  asio::awaitable<base::Status> create(Session& session, etcdserverpb::WatchCreateRequest request);
  asio::awaitable<base::Status> found(Session& session, int64_t id, etcdserverpb::WatchCreateRequest request,
                                      std::string subject);
  asio::awaitable<base::Status> refuse(Session& session, const WatchFeed& feed, std::string reason);
  asio::awaitable<base::Result<etcdserverpb::ResponseHeader>> ask_permission(const Session& session,
                                                                             const etcdserverpb::WatchCreateRequest& request);
  using FeedsByWatch = std::map<int64_t, std::shared_ptr<WatchFeed>>;
  static FeedsByWatch feeds_except(const Session& session, const FeedsByWatch& known);
  static asio::awaitable<void> answer_progress(std::shared_ptr<Session::End> end, FeedsByWatch to_ask);
  static void send_progress(const Session& session, const FeedsByWatch& asked);
  void cancel(Session& session, int64_t id);
  // The callback for a watch that the member cancels.
  std::function<void()> forget_when_cancelled(const Session& session, int64_t id);
  void leave(Session::Watch watch);
  void forget_if_over(const std::string& subject);
  void count();

  asio::io_context& loop_;
  Members& members_;
  const KeySpace& keys_;
  std::map<std::string, std::shared_ptr<WatchFeed>> feeds_;  // by what they watch, and for whom
  base::metrics::Single<base::metrics::Gauge> coalesced_;
  base::metrics::Single<base::metrics::Counter> shared_answers_;
  size_t watches_ = 0;
};

}  // namespace proxy::grpc
