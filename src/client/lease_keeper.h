// Keeps one lease alive: renews it after a third of its usable TTL, and repeats that at least twice a second until there is a
// response. Each repetition gets a stream of its own, so it reaches another endpoint if one hangs, and earlier ones may still
// be answered. On a slow link, several renewals are therefore in flight all the time.
// Owner: the client's loop. Source of behaviour: etcd client/v3 lease.go, which stays on one stream.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "base/clock.h"
#include "base/status.h"
#include "net/lifetime.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"

namespace client {

class Client;

// What is left of the TTL when the response to a renewal arrives, but at least a tenth of it.
base::Duration usable_ttl(base::Duration ttl, base::Duration round_trip);

class LeaseKeeper {
 public:
  // Returns false to stop renewing.
  using OnRenewed = std::function<bool(const etcdserverpb::LeaseKeepAliveResponse&)>;

  // The arguments must outlive this object, and this object the loop's work: it is meant to live as long as the process.
  LeaseKeeper(Client& client, asio::io_context& loop, const base::Clock& clock, int64_t id)
      : client_(client), loop_(loop), clock_(clock), id_(id), timer_(loop) {}

  // Starts renewing and calls `on_renewed` with each response. The lease is lost when the cluster does not know it, or when no
  // response arrives within its TTL. `first_response_timeout` is the time limit for the first response. With nullopt no
  // response has a limit: a cluster without a leader expires no leases, so the lease may well survive a longer outage.
  void start(std::optional<base::Duration> first_response_timeout, OnRenewed on_renewed);
  // When the last renewal that succeeded was sent. The lease cannot expire until one TTL after that.
  base::Instant renewed_at() const { return renewed_at_; }
  // How long that renewal took; 0 before the first response.
  base::Duration round_trip() const { return round_trip_; }
  void stop() { stopped_ = true; }
  // Whether renewing has ended: it was stopped, or the lease is lost.
  bool stopped() const { return stopped_; }

 private:
  // A stream, which carries one renewal at a time.
  struct Line {
    std::shared_ptr<rpc::ClientStream> stream;  // null while it is being opened
    std::optional<base::Instant> asked_at;      // of the renewal that awaits its response
    bool is_closed = false;
  };

  void renew_if_due();
  void request_renewal(base::Instant now);
  asio::awaitable<void> send(std::shared_ptr<rpc::ClientStream> stream);
  asio::awaitable<void> run(std::shared_ptr<Line> line);
  asio::awaitable<base::Status> read_all(std::shared_ptr<Line> line);
  void on_response(const std::shared_ptr<Line>& line, const etcdserverpb::LeaseKeepAliveResponse& response);
  void close(std::shared_ptr<Line> line);

  Client& client_;
  asio::io_context& loop_;
  const base::Clock& clock_;
  const int64_t id_;
  OnRenewed on_renewed_;
  base::Instant next_renewal_{}, last_asked_at_{}, renewed_at_{};
  base::Duration round_trip_{0}, repeat_interval_{0};
  std::optional<base::Instant> deadline_;
  std::deque<std::shared_ptr<Line>> lines_;  // the oldest renewal first; a line without one is alone
  const std::shared_ptr<rpc::Rotation> rotation_ = std::make_shared<rpc::Rotation>();
  asio::steady_timer timer_;
  net::Lifetime lifetime_;
  bool is_logging_in_ = false, stopped_ = false;
};

}  // namespace client
