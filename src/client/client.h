// A client of a cluster: logs in, repeats the calls that retry.h allows, and words errors as etcdctl prints them.
// Owner: the loop given.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "client/client_tls.h"
#include "rpc/client/channel.h"

namespace google::protobuf {
class MessageLite;
}

namespace client {

struct ClientConfig {
  std::vector<std::string> endpoints;  // at least one
  base::Duration dial_timeout{0};      // of the log-in; 0: none
  base::Duration keepalive_time{0};
  base::Duration keepalive_timeout{0};
  size_t send_bytes_max = 0;     // 0: etcd's default
  size_t receive_bytes_max = 0;  // 0: no limit but the format's
  TlsFiles tls;
  std::string user, password;      // both given: logs in first
  std::string token;               // sent instead of logging in
  bool only_for_snapshot = false;  // the login then needs no quorum (rpc/snapshot_login.h)
  std::string logger = "etcd-client";
  bool quiet = false;  // no log lines about failed attempts
  // Told the outcome of each attempt to connect. May be null.
  std::function<void(const std::string& endpoint, const base::Status& outcome)> on_dialed;
  std::function<void(const std::string& endpoint, const base::Status& why)> on_waiting = nullptr;  // see rpc::ChannelOptions
  rpc::Dialer dialer = nullptr;  // null: sockets
};

// Which failures are safe to repeat: a read whenever the server was not available, a write only if it was refused.
enum class Retry { kRead, kWrite };

class Client {
 public:
  // Logs in if the configuration says so. kInvalidArgument: the configuration itself is wrong (certificates).
  static base::Result<std::unique_ptr<Client>> open(asio::io_context& loop, const base::Clock& clock, ClientConfig config);
  // Drops the calls in flight without running their `done`.
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  using Deadline = std::optional<base::Instant>;
  using Done = std::function<void(base::Result<std::string>)>;
  // `method`: "/etcdserverpb.KV/Range". Calls `done` once, from the loop. A status' text is what a user reads: see words().
  // A response above `response_bytes_max` gives kResourceExhausted, which is not logged.
  void unary(std::string_view method, std::string request, Retry retry, Deadline deadline, Done done,
             size_t response_bytes_max = SIZE_MAX);
  // The same, running the loop until there is an answer.
  base::Result<std::string> call(std::string_view method, std::string request, Retry retry, Deadline deadline);
  // With messages. An answer that does not parse is kInternal.
  base::Status call(std::string_view method, const google::protobuf::MessageLite& request, Retry retry, Deadline deadline,
                    google::protobuf::MessageLite& response);
  // All messages of a stream that answers one request. Not logged, and retried only with a new token. It is cancelled
  // if a message takes longer than `stall_max`.
  base::Status read_stream(std::string_view method, const google::protobuf::MessageLite& request, Deadline deadline,
                           std::function<base::Status(std::string)> on_message,
                           std::optional<base::Duration> stall_max = std::nullopt);

  // What a stream opened on channel() needs: version and token, and with `need_leader` that it ends when the member loses
  // its leader. Waits for a connection.
  rpc::CallOptions stream_options(bool need_leader) const;
  // Whether a call or stream ended because of its token, and logging in again may help. unary() and read_stream() see to it
  // themselves.
  bool wants_new_token(const base::Status& failure) const;
  // Logs in anew if the configuration says so, as before a stream is opened again; a failure leaves the token as it is.
  asio::awaitable<base::Status> renew_token();
  // For load generators, which retry and log nothing themselves.
  rpc::Channel& channel();
  const std::string& token() const;  // empty: not logged in

 private:
  class Impl;
  explicit Client(std::shared_ptr<Impl> impl);
  std::shared_ptr<Impl> impl_;
};

// `rpc error: code = X desc = Y`, as the Go client prints an error and etcd the reason why a watch was refused.
std::string rpc_error_text(const base::Status& status);

// What a user reads: texts of etcd's catalogue alone, a passed deadline as "context deadline exceeded", else
// `rpc error: code = X desc = Y`. The code stays.
base::Status in_words(const base::Status& status, bool deadline_passed);

// True for texts that etcd's clients know by heart (rpctypes).
bool is_catalogued(std::string_view text);

}  // namespace client
