// The members behind a proxy: their endpoints, and calls to them with a client's metadata. Owner: one loop.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "google/protobuf/message.h"
#include "proxy/grpc/config.h"
#include "proxy/grpc/last_write.h"
#include "rpc/server.h"

namespace proxy::grpc {

// Whether reopening a stream that ended with `status` would fail in the same way.
bool is_final(const base::Status& status);

class Members {
 public:
  // `config` outlives this object, and this object outlives its calls.
  Members(asio::io_context& loop, const base::Clock& clock, const Config& config);

  rpc::Channel& channel() { return channel_; }
  LastWrite& last_write() { return last_write_; }
  base::Instant now() const { return clock_.now(); }
  // Copies the deadline and metadata of a client's call, so that the member checks the client's own token. As in Go's
  // proxy, a client's demand for a leader is left out: its calls outlast an election, and the probes avoid a member that is
  // cut off.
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
  // Probes each endpoint until stop(), to keep calls away from learners, which refuse nearly all of them, and from members that
  // are cut off from the leader. Runs the loop until a voter is found, for at most a second. REQUIRES: the loop is not running.
  void start_probes();
  void stop();
  bool stopped() const { return stopped_; }
  // Returns false if stop() ended the pause.
  asio::awaitable<bool> pause(base::Duration time);
  // Returns when a member is connected, or after stop().
  asio::awaitable<void> wait_until_reachable();

 private:
  enum class Role { kUnknown, kVoter, kLearner };
  struct Probed {
    std::string endpoint;
    Role role = Role::kUnknown;
    bool has_leader = false;
    int cut_off_probes = 0;  // in a row, in which it had no leader and another member had one
  };
  void probe_all(const std::vector<std::string>& endpoints, Role assumed);
  asio::awaitable<void> probe(std::shared_ptr<Probed> member);
  void on_probed(Probed& member, const base::Status& answer);
  void use_voters();

  asio::io_context& loop_;
  const base::Clock& clock_;
  const Config& config_;
  rpc::Channel channel_;
  LastWrite last_write_;
  std::vector<asio::steady_timer*> pauses_;
  std::vector<std::shared_ptr<Probed>> probed_;  // the configured endpoints, or those of the member list
  std::vector<std::string> in_use_;              // the channel's endpoints
  bool stopped_ = false;
};

}  // namespace proxy::grpc
