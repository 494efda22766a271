// The gateway at work: takes connections, finds each a backend that answers, hands both to the relay; looks after backends that
// did not answer; lets connections end when it is told to stop. Owner: the loop's thread. Source of behaviour: etcd
// server/proxy/tcpproxy, whose log lines these are.
#pragma once

#include <asio.hpp>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/clock.h"
#include "net/listener.h"
#include "net/relay.h"
#include "net/resolve.h"
#include "net/spawn.h"
#include "net/tls/tls_policy.h"
#include "proxy/gateway/balancer.h"

namespace proxy::gateway {

inline constexpr auto kDialTimeout = std::chrono::seconds(5);  // of a backend, after its lookup; again for its TLS check
inline constexpr size_t kDialsMax = 1024;                      // at once, see dials_max()
inline constexpr size_t kDescriptorsOfOwn = 24;                // the loop's, the log's, those of name lookups
inline constexpr auto kRetryDelayDefault = std::chrono::minutes(5);
inline constexpr auto kRetryDelayMin = std::chrono::milliseconds(10);
inline constexpr auto kRetryDelayAlone = std::chrono::seconds(1);  // at most, while no backend answers
inline constexpr auto kDrainQuiet = std::chrono::seconds(1);  // after the signal silent connections end
inline constexpr auto kDrainMax = std::chrono::seconds(10);   // and then all
inline constexpr auto kVerifiedFor = std::chrono::seconds(1);

// Clients that wait for a backend at one moment; more stay in the kernel's queue. Each may need two descriptors more.
size_t dials_max(size_t descriptor_limit);

struct Backend {
  std::string host;
  uint16_t port = 0;
  Rank rank;

  std::string address() const;  // "host:port"
};

// What a backend's certificate must be; checked on a connection of our own, since what clients say passes unread.
class Verifier {
 public:
  // Null policy: no certificate is looked at. One for `domain` does for every backend.
  Verifier(asio::io_context& loop, std::shared_ptr<net::TlsPolicy> policy, std::string domain);
  // Connects, and shakes hands if there is a policy. Errors, in Go's words: of dialing
  // ("dial tcp 1.2.3.4:5: connect: connection refused"), of TLS.
  asio::awaitable<base::Status> check(std::string host, uint16_t port) const;
  bool needed() const { return policy_ != nullptr; }

 private:
  asio::io_context& loop_;
  const std::shared_ptr<net::TlsPolicy> policy_;
  const std::string domain_;
};

// Tries each address of the host.
asio::awaitable<base::Result<net::Socket>> dial(asio::io_context& loop, std::string host, uint16_t port);

class Proxy {
 public:
  // The references must outlive it, and it the loop's run.
  Proxy(asio::io_context& loop, const base::Clock& clock, const Verifier& verifier,
        std::vector<Backend> backends, base::Duration retry_delay, uint64_t seed);

  void start(std::vector<std::unique_ptr<net::Listener>> listeners);
  // New connections go to these; the others stay where they are.
  void replace_backends(std::vector<Backend> backends);
  const std::vector<Backend>& backends() const { return pool_->backends; }
  // Takes no more connections; returns when those there are have ended (kDrainQuiet, kDrainMax).
  asio::awaitable<void> drain();
  const net::Relay& relay() const { return relay_; }

 private:
  struct Pool {
    Pool(std::vector<Backend> members, uint64_t seed);
    const std::vector<Backend> backends;
    Balancer balancer;
    std::vector<std::optional<base::Instant>> verified_at;
  };
  struct Ear {
    Ear(asio::io_context& loop, std::unique_ptr<net::Listener> port) : listener(std::move(port)), room(loop) {}
    const std::unique_ptr<net::Listener> listener;
    net::Wake room;  // for one more dial
  };
  using PoolPtr = std::shared_ptr<Pool>;  // what began with one ends with it

  asio::awaitable<void> accept(Ear* ear);
  asio::awaitable<void> serve(net::Socket client);
  asio::awaitable<base::Result<net::Socket>> reach(PoolPtr pool, size_t backend);
  asio::awaitable<void> monitor();
  asio::awaitable<void> retry(PoolPtr pool, size_t backend, bool tells);

  asio::io_context& loop_;
  const base::Clock& clock_;
  const Verifier& verifier_;
  const uint64_t seed_;
  PoolPtr pool_;
  const base::Duration interval_;  // as the log has it
  net::Relay relay_;
  std::list<Ear> ears_;
  net::Gate dials_;
  asio::steady_timer retry_timer_, drain_timer_;
};

}  // namespace proxy::gateway
