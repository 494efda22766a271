// The members behind a proxy: their endpoints, and calls to them with a client's metadata. Owner: one loop.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "google/protobuf/message.h"
#include "proxy/grpc/config.h"
#include "rpc/server.h"

namespace proxy::grpc {

// Whether reopening a stream that ended with `status` would fail in the same way.
bool is_final(const base::Status& status);

class Members {
 public:
  // `config` outlives this object, and this object outlives its calls.
  Members(asio::io_context& loop, const base::Clock& clock, const Config& config);

  rpc::Channel& channel() { return channel_; }
  // Copies the deadline and metadata of a client's call, so that the member checks the client's own token.
  static rpc::CallOptions options_for(const rpc::CallContext& client);
  // The same for a forwarded call, which waits for a connection until its deadline, until stop(), or until its client has gone.
  rpc::CallOptions waiting_options_for(const rpc::CallContext& client, std::function<bool()> has_client) const;
  rpc::CallOptions waiting_options_for(const std::shared_ptr<rpc::UnaryCall>& call) const;

  // A call on the proxy's own behalf.
  asio::awaitable<base::Status> ask(std::string method, const google::protobuf::Message& request,
                                    google::protobuf::Message& response, base::Duration timeout);
  // Renews a lease once and returns its TTL, which is 0 or less if it has expired.
  asio::awaitable<base::Result<int64_t>> renew(int64_t lease, rpc::CallOptions options);
  // Periodically replaces the endpoints with those in the member list, until stop().
  asio::awaitable<void> follow_addresses();
  // Keeps calls away from learners, which refuse nearly all of them, by probing each endpoint until stop(). Runs the loop until
  // a voter is found, for at most a second. REQUIRES: the loop is not running.
  void avoid_learners();
  void stop();
  bool stopped() const { return stopped_; }
  // Returns false if stop() ended the pause.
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
