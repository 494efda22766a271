// Blocking HTTP requests for a worker thread: chooses the proxy, and runs a peer::ConnectionPool on a private loop. One thread
// at a time, except for abort().
#pragma once

#include <asio.hpp>
#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "backup/object_store.h"
#include "backup/s3/http_route.h"
#include "base/clock.h"
#include "base/status.h"
#include "peer/connection_pool.h"

namespace backup {

struct HttpOptions {
  base::Duration stall_timeout = std::chrono::seconds(30);  // for connecting, and for each read and write
  bool use_proxy = true;
  bool keep_alive = true;
};

class BlockingHttp {
 public:
  // `ca_file` holds the trusted certificate authorities; if it is empty, the system's are used.
  BlockingHttp(Variable variable, std::string ca_file) : variable_(std::move(variable)), ca_file_(std::move(ca_file)) {}

  // Checks the proxy settings and the CA file for `address`, without connecting.
  base::Status check(const peer::PeerUrl& address);
  // Any HTTP status is a result. Errors: kUnavailable, kDeadlineExceeded for a stall, kInvalidArgument for a response that is
  // not HTTP, kResourceExhausted for one over its bound, kCancelled after abort().
  // With `body`, the request gets its own connection, and the body of a 200, which may have any size, is left to be read from
  // there. That source must not outlive this object.
  base::Result<peer::Answer> call(peer::Question question, const HttpOptions& options, std::shared_ptr<Source>* body = nullptr);
  // Blocks for `time`, or until abort().
  void pause(base::Duration time);
  // Any thread. Fails the current request and all later ones.
  void abort();
  const std::atomic<bool>& aborted() const { return aborted_; }

 private:
  class Download;
  using Outcome = std::optional<base::Result<peer::Answer>>;

  base::Status load_tls();
  // Runs `work` until it has set `outcome`, or until abort().
  template <typename T>
  base::Result<T> run(asio::awaitable<void> work, std::optional<base::Result<T>>& outcome);
  asio::awaitable<void> perform(peer::Question question, bool keep_alive, Outcome* outcome);

  const Variable variable_;
  const std::string ca_file_;
  asio::io_context loop_{1};
  peer::DialOptions dial_options_;              // without TLS until a connection needs it
  std::shared_ptr<peer::ConnectionPool> pool_;  // null until the next request that keeps its connection
  std::atomic<bool> aborted_{false};
};

}  // namespace backup
