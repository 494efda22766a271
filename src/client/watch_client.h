// Watches on one stream. They are created one at a time, so that a `created` response belongs to the outstanding request.
// When the stream breaks, retry.h decides whether they end or resume after the last revision they saw.
// Owner: the loop of the client.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/clock.h"
#include "base/status.h"
#include "net/wake.h"
#include "rpc.pb.h"

namespace rpc {
class ClientStream;
}

namespace client {

class Client;

// What a watch is told. `error`: why it was cancelled, as a user reads it; empty unless response.canceled().
struct WatchUpdate {
  etcdserverpb::WatchResponse response;
  std::string error;
};

// Whether a response only says how far the watch is.
bool is_progress(const etcdserverpb::WatchResponse& response);

// Of a cancelled response the reason in the words of the Go client: compacted, the server's reason, or a future revision.
std::string cancel_text(const etcdserverpb::WatchResponse& response);

class WatchClient {
 public:
  // Called in order for each response but the one that says the watch was created; nullopt is the last call. Fragments are
  // joined first. Nothing more is read from the stream before it returns: the server's events wait in the connection's window,
  // not in memory.
  using Handler = std::function<asio::awaitable<void>(std::optional<WatchUpdate>)>;

  // When the member has no leader, the watches end with that error, or resume on another stream until one has.
  enum class OnNoLeader { kEnd, kResume };
  // Both must outlive this object, and this object the loop's work: it is meant to live as long as the process.
  WatchClient(Client& client, asio::io_context& loop, OnNoLeader on_no_leader = OnNoLeader::kEnd);
  ~WatchClient();
  WatchClient(const WatchClient&) = delete;
  WatchClient& operator=(const WatchClient&) = delete;

  // With kNotify the handler also gets the `created` response, at first and after every reconnect.
  enum class OnCreate { kSilent, kNotify };
  void watch(etcdserverpb::WatchCreateRequest request, Handler handler, OnCreate on_create = OnCreate::kSilent);
  // Once the responses exceed `bytes` in total, all watches end. No larger response is received.
  void limit_bytes(size_t bytes) { bytes_max_ = bytes; }
  bool is_over_limit() const { return bytes_ > bytes_max_; }
  // Handlers then get the complete revisions of a fragment at once, so that only the last one waits for the next fragment.
  void deliver_fragments_by_revision() { delivers_by_revision_ = true; }
  // Asks the server to tell all watches how far they are. Returns when the request is on its way; opens the stream if needed.
  asio::awaitable<void> request_progress();

 private:
  struct Watch;
  asio::awaitable<void> run();
  asio::awaitable<void> prepare_to_resume();
  asio::awaitable<base::Status> serve(std::shared_ptr<rpc::ClientStream> stream);
  asio::awaitable<void> write(std::shared_ptr<rpc::ClientStream> stream, std::shared_ptr<net::Wake> wake);
  asio::awaitable<void> handle(etcdserverpb::WatchResponse response);
  asio::awaitable<void> handle_created(std::shared_ptr<Watch> watch, etcdserverpb::WatchResponse response);
  asio::awaitable<void> handle_canceled(std::shared_ptr<Watch> watch, etcdserverpb::WatchResponse response);
  asio::awaitable<void> deliver(std::shared_ptr<Watch> watch, etcdserverpb::WatchResponse response);
  asio::awaitable<void> end(std::shared_ptr<Watch> watch, std::string error);
  std::shared_ptr<Watch> addressee(const etcdserverpb::WatchResponse& response) const;
  bool claim_new_token(const etcdserverpb::WatchResponse& response);
  void wake_writer();
  void start();

  Client& client_;
  asio::io_context& loop_;
  const OnNoLeader on_no_leader_;
  size_t bytes_ = 0, bytes_max_ = SIZE_MAX;
  bool delivers_by_revision_ = false;
  bool running_ = false;
  base::Duration pause_{0};                           // before the latest stream; 0 once that has worked
  std::deque<std::shared_ptr<Watch>> waiting_;        // to be created; the first one's request is under way
  std::map<int64_t, std::shared_ptr<Watch>> active_;  // by the server's id
  bool asked_ = false;                                // the request of the first in waiting_ is on its way
  std::deque<int64_t> to_cancel_;                     // compacted watches, whose cancel requests are not written yet
  size_t progress_asked_ = 0;                         // progress requests not written yet
  std::shared_ptr<net::Wake> writer_wake_;            // each stream's writer has its own; null between streams
  net::Wake progress_wake_;
};

}  // namespace client
