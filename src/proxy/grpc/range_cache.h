// Caches responses to serializable reads until something in their range changes. Owner: one loop.
//
//   requested -> cached, and its range watched from the next revision -> any event, or the watch ends: evicted
//
// If the watches end and no member can be reached, the responses are served until one can.
//
// Only members can check permissions, and those can change. So the cache holds and serves responses only for clients that
// OpenAccess covers. If a member cancels the watches because authentication was enabled, the cache is cleared immediately.
#pragma once

#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/metrics.h"
#include "net/wake.h"
#include "proxy/grpc/key_space.h"
#include "proxy/grpc/members.h"
#include "rpc.pb.h"
#include "wire/codec.h"

namespace proxy::grpc {

class RangeCache {
 public:
  static constexpr size_t kAnswersMax = 2048;
  static constexpr size_t kAnswerBytesMax = 1 << 20;
  static constexpr size_t kBytesMax = 64 << 20;

  RangeCache(asio::io_context& loop, Members& members, const KeySpace& keys, base::metrics::Registry& registry);

  // The cached response to a serialized request, or null.
  const std::string* find(std::string_view request);
  // Offers a member's response to the cache.
  void add(const std::string& request, const std::string& answer);
  // Evicts a range that a client has or may have changed through this proxy, so that it reads its own write.
  void forget(std::string_view key, std::string_view range_end);
  void forget_writes(const wire::TxnRequest& request);
  void forget_all();
  size_t size() const { return by_request_.size(); }

 private:
  struct Answer {
    std::string request, bytes;
    std::string key, range_end;
    int64_t watch_id = 0;
    bool watched = false;  // the response is not served until the watch exists
  };
  using Place = std::list<Answer>::iterator;
  struct Hash {
    using is_transparent = void;
    size_t operator()(std::string_view text) const { return std::hash<std::string_view>()(text); }
  };

  void drop(Place place);
  void send(const etcdserverpb::WatchRequest& request);
  asio::awaitable<void> run();
  asio::awaitable<void> write(std::shared_ptr<rpc::ClientStream> stream);
  void take(const etcdserverpb::WatchResponse& response);

  asio::io_context& loop_;
  Members& members_;
  const KeySpace& keys_;
  base::metrics::Single<base::metrics::Gauge> kept_;

  std::list<Answer> answers_;  // most recently used first
  std::unordered_map<std::string, Place, Hash, std::equal_to<>> by_request_;
  std::unordered_map<int64_t, Place> by_watch_;
  std::unordered_multimap<std::string, Place> by_key_;  // single-key responses
  std::unordered_map<int64_t, Place> ranges_;           // range responses, by watch ID
  size_t bytes_ = 0;
  int64_t last_watch_ = 0;

  std::deque<std::string> unsent_;
  net::Wake has_unsent_;
  bool running_ = false;
  std::shared_ptr<rpc::ClientStream> stream_;
};

// Whether two key ranges, in the form that requests use, overlap.
bool ranges_meet(std::string_view key, std::string_view range_end, std::string_view other, std::string_view other_end);

}  // namespace proxy::grpc
