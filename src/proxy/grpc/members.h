// The members behind a proxy: calls to them, with what the client said of itself, and where they are. Owner: one loop.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "google/protobuf/message.h"
#include "proxy/grpc/config.h"
#include "rpc/server.h"

namespace proxy::grpc {

// Whether a stream that ended so need not be opened again: the answer would be the same.
bool is_final(const base::Status& status);

class Members {
 public:
  // `config` outlives it, and it the calls under way.
  Members(asio::io_context& loop, const base::Clock& clock, const Config& config);

  rpc::Channel& channel() { return channel_; }
  // Deadline and metadata of a client's call, for the call made for it: a member judges the client's own token.
  static rpc::CallOptions options_for(const rpc::CallContext& client);

  // A call of the proxy's own.
  asio::awaitable<base::Status> ask(std::string method, const google::protobuf::Message& request,
                                    google::protobuf::Message& response, base::Duration timeout);
  // Renews a lease once; its TTL, 0 or less if it is over.
  asio::awaitable<base::Result<int64_t>> renew(int64_t lease, rpc::CallOptions options);
  // Asks the members for their addresses at an interval, and uses those from then on. Ends with stop().
  asio::awaitable<void> follow_addresses();
  // Keeps calls away from learners, which refuse nearly all of them, by probing each endpoint until stop(). Runs the loop until
  // the first result, for at most a second. REQUIRES: the loop is not running.
  void avoid_learners();
  void stop();
  bool stopped() const { return stopped_; }
  // False when stop() came first.
  asio::awaitable<bool> pause(base::Duration time);

 private:
  enum class Role { kUnknown, kVoter, kLearner };
  asio::awaitable<void> probe_role(size_t index);
  void use_voters();

  asio::io_context& loop_;
  const base::Clock& clock_;
  const Config& config_;
  rpc::Channel channel_;
  std::vector<asio::steady_timer*> pauses_;
  std::vector<Role> roles_;          // of the configured endpoints; empty once the member list has replaced them
  std::vector<std::string> in_use_;  // the channel's endpoints
  bool stopped_ = false;
};

}  // namespace proxy::grpc
