// The client side: one logical connection to a cluster. Keeps HTTP/2 connections to its endpoints, reconnects as
// connectivity.h decides, and moves to the next endpoint when one fails. Owner: the loop given.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "rpc/metadata.h"

namespace net {
class Stream;
class TlsPolicy;
}

namespace rpc {

class Source;
class MemoryBudget;

// Connects to a host by other means than a socket.
using Dialer = std::function<base::Result<std::unique_ptr<net::Stream>>(const std::string& host)>;

struct ChannelOptions {
  // "127.0.0.1:2379", "http://host:port", "https://host:port", "unix:///path", "unixs:///path".
  std::vector<std::string> endpoints;
  // An attempt to connect that takes longer is reported to `on_dialed`. It still gets gRPC's minimum of 20 s.
  std::chrono::nanoseconds dial_timeout = std::chrono::seconds(2);
  std::chrono::nanoseconds keepalive_time{0};  // 0: no pings
  std::chrono::nanoseconds keepalive_timeout = std::chrono::seconds(6);
  bool keepalive_without_calls = false;     // servers end connections for it that do not permit it
  size_t message_bytes_max = 0x7fffffff;    // receive limit
  size_t send_bytes_max = 2 * 1024 * 1024;  // etcd's client default
  // Null: clear text, and an https endpoint fails. It must offer HTTP/2.
  std::shared_ptr<net::TlsPolicy> tls;
  // The domain whose records named the endpoints; empty: none. A certificate for it does for all of them. Their own names do
  // only below that domain, or if a file says who signs: whoever forges records may have a good certificate of his own.
  std::string tls_server_name;
  // May be null. With a budget, a call's window is small, and grows only if its response is being read and the budget has room.
  std::shared_ptr<MemoryBudget> budget = nullptr;
  std::string user_agent = "grpc-go/1.82.1";
  // Told the outcome of each attempt to connect, and of a slow one also its state so far, with
  // the endpoint as it was given. May be null.
  std::function<void(const std::string& endpoint, const base::Status& outcome)> on_dialed;
  // Called for each endpoint, repeatedly, once a call without a near deadline has found no connection for a few seconds.
  std::function<void(const std::string& endpoint, const base::Status& why)> on_waiting = nullptr;
  Dialer dialer = nullptr;  // null: sockets
};

// The connection a call ran on, for those who report about it. Empty texts: the call never had one.
struct CallPeer {
  std::string remote;  // "127.0.0.1:2379"; unix sockets: the path
  std::string local;
  bool tls = false;
};

// A position in the list of endpoints. Calls that share one take the endpoints in turn, whatever other calls lie between them.
struct Rotation {
  std::optional<size_t> next;
};

// The state of a unary call that goes on to another endpoint whenever one answers kUnimplemented. It ends with that answer once
// each endpoint has given it, has failed to connect, or has taken longer than the dial timeout.
struct MethodSearch {
  std::string asked;                 // the endpoint of the attempt under way
  std::vector<std::string> lacking;  // the endpoints that have refused
  base::Status refusal;
};

struct CallOptions {
  // Sent as grpc-timeout and kept here too: kDeadlineExceeded "context deadline exceeded". While no connection could be had
  // the text is "latest balancer error: ..." with what went wrong.
  std::optional<base::Instant> deadline;
  Metadata metadata;               // with `grpc-encoding: gzip`, the caller has compressed the request of a unary call
  std::shared_ptr<CallPeer> peer;  // filled in before the call is done, unless null
  bool wait_for_ready = false;     // false: kUnavailable at once when no connection can be had (after one dial round)
  bool is_idempotent = false;      // sent once more if its connection breaks before the response begins
  // May be null. Polled while the call waits for a connection; false ends it with kUnavailable, and it is never sent.
  std::function<bool()> is_wanted = nullptr;
  // May be null. Polled until the call ends; true cancels it, also at the server.
  std::function<bool()> is_abandoned = nullptr;
  // Of a unary call; may be null. Gets a long response instead of `done`, as soon as it begins. The server can then send only
  // as fast as the source is read. An error of the call comes from the source, and destroying the source cancels the call.
  std::function<void(std::unique_ptr<Source>)> on_long_response = nullptr;
  std::shared_ptr<Rotation> rotation = nullptr;  // null: the channel's
  std::shared_ptr<MethodSearch> search = nullptr;  // null: kUnimplemented ends the call
  size_t message_bytes_max = SIZE_MAX;  // lowers the channel's receive limit
  std::shared_ptr<std::string> status_details = nullptr;  // gets ClientResponse::status_details(), unless null
};

// A streaming call. Destroying it resets the stream.
class ClientStream {
 public:
  virtual ~ClientStream() = default;
  virtual asio::awaitable<base::Status> write(std::string message) = 0;  // waits for flow control
  virtual void half_close() = 0;
  // The next message; nullopt at the end with status ok; else the status from the trailers.
  virtual asio::awaitable<base::Result<std::optional<std::string>>> read() = 0;
  virtual void cancel() = 0;
};

class Channel {
 public:
  Channel(asio::io_context& loop, const base::Clock& clock, ChannelOptions options);
  ~Channel();
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;

  using UnaryDone = std::function<void(base::Result<std::string>)>;
  // Calls `done` exactly once, from the loop. No coroutine inside: for load generators.
  void unary(std::string_view path, std::string request, CallOptions options, UnaryDone done);
  asio::awaitable<base::Result<std::string>> unary(std::string_view path, std::string request, CallOptions options);
  asio::awaitable<base::Result<std::unique_ptr<ClientStream>>> stream(std::string_view path, CallOptions options);

  // Opens the first connection now. kDeadlineExceeded after dial_timeout.
  asio::awaitable<base::Status> connect();
  void set_endpoints(std::vector<std::string> endpoints);
  // Ends the connection to one endpoint, and its calls with `why`.
  void disconnect(std::string_view endpoint, const base::Status& why);
  void close();

 private:
  class Impl;
  std::shared_ptr<Impl> impl_;
};

}  // namespace rpc
