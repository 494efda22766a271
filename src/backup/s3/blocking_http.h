// Blocking HTTP requests for a worker thread: runs peer::HttpClient on a private loop, chooses the proxy, and keeps
// connections open between requests. One thread at a time, except for abort().
#pragma once

#include <asio.hpp>
#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "backup/s3/http_route.h"
#include "base/clock.h"
#include "base/status.h"
#include "net/timer_queue.h"
#include "peer/http_client.h"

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
  // Sends the request once. Any HTTP status is a result. Errors: kUnavailable, kDeadlineExceeded for a stall, kInvalidArgument
  // for a response that is not HTTP, kResourceExhausted for one over its bound, kCancelled after abort().
  base::Result<peer::Answer> call(peer::Question question, const HttpOptions& options);
  // Blocks for `time`, or until abort().
  void pause(base::Duration time);
  // Any thread. Fails the current request and all later ones.
  void abort();
  const std::atomic<bool>& aborted() const { return aborted_; }

 private:
  struct Connection {
    Connection(std::unique_ptr<peer::Dialer> owned_dialer, net::TimerQueue& timers)
        : dialer(std::move(owned_dialer)), client(*dialer, timers) {}
    std::unique_ptr<peer::Dialer> dialer;
    peer::HttpClient client;
  };
  struct Exchange {
    peer::Question question;
    std::optional<HttpUrl> proxy;
    base::Duration stall_timeout;
    std::optional<base::Result<peer::Answer>> result;
  };

  base::Status load_tls();
  void run(asio::awaitable<void> work);
  asio::awaitable<void> wait(base::Duration time);
  asio::awaitable<void> perform(peer::HttpClient* client, Exchange* exchange);
  asio::awaitable<base::Status> connect(peer::HttpClient* client, const Exchange* exchange);

  const Variable variable_;
  const std::string ca_file_;
  const base::RealClock clock_{};
  asio::io_context loop_{1};
  net::TimerQueue timers_{loop_, clock_};
  std::shared_ptr<net::TlsPolicy> tls_;                             // null until the first TLS connection
  std::map<std::string, std::unique_ptr<Connection>> connections_;  // by scheme and authority
  std::atomic<bool> aborted_{false};
};

}  // namespace backup
