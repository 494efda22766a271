#include "proxy/gateway/proxy.h"

#include <algorithm>

#include "base/log.h"
#include "net/stream.h"
#include "net/sys.h"
#include "net/timer_wait.h"
#include "net/tls/tls.h"

namespace proxy::gateway {

using base::Code;
using base::Result;
using base::Status;

size_t dials_max(size_t descriptor_limit) { return std::clamp<size_t>(descriptor_limit / 16, 1, kDialsMax); }

std::string Backend::address() const { return net::join_host_port(host, port); }

asio::awaitable<Result<net::Socket>> dial(asio::io_context& loop, std::string host, uint16_t port) {
  // The resolver may wait longer than kDialTimeout for one name server before it asks the next.
  const Result<net::Addresses> addresses = co_await net::resolve(host, base::Instant::max());
  if (!addresses.ok()) co_return Status(Code::kUnavailable, "dial tcp: " + std::string(addresses.status().text()));
  const base::Instant deadline = base::RealClock().now() + kDialTimeout;
  Status last;
  for (const asio::ip::address& address : *addresses) {
    Result<net::Socket> socket = co_await net::connect_socket(loop, address.to_string(), port, deadline);
    if (socket.ok() || socket.status().code() == Code::kResourceExhausted) co_return std::move(socket);
    last = socket.status();
  }
  co_return last;
}

// --- Verifier ---------------------------------------------------------------------------------------------------------------

Verifier::Verifier(asio::io_context& loop, std::shared_ptr<net::TlsPolicy> policy, std::string domain)
    : loop_(loop), policy_(std::move(policy)), domain_(std::move(domain)) {}

asio::awaitable<Status> Verifier::check(std::string host, uint16_t port) const {
  Result<net::Socket> socket = co_await dial(loop_, host, port);
  if (!socket.ok() || !needed()) co_return socket.status();
  asio::steady_timer limit(loop_, kDialTimeout);
  std::unique_ptr<net::Stream> below = net::make_socket_stream(loop_, socket->release(), host);
  const std::shared_ptr<net::Stream> stream = net::make_tls_client(std::move(below), policy_->current(), domain_, host);
  limit.async_wait([stream](const asio::error_code& error) {
    if (!error) stream->close();
  });
  Status shaken = co_await stream->handshake();
  limit.cancel();
  if (shaken.code() == Code::kCancelled) shaken = Status(Code::kUnavailable, "tls: handshake: i/o timeout");
  if (shaken.ok()) stream->shutdown_write();
  stream->close();
  co_return shaken;
}

// --- Proxy ------------------------------------------------------------------------------------------------------------------

namespace {

// They hold at most an eighth of the descriptors, and few of the ports from which one backend can be dialed.
size_t half_closed_pairs_max(size_t descriptor_limit) { return std::clamp<size_t>(descriptor_limit / 16, 1, 1024); }

std::vector<Rank> ranks_of(const std::vector<Backend>& backends) {
  std::vector<Rank> ranks;
  for (const Backend& backend : backends) ranks.push_back(backend.rank);
  return ranks;
}

}  // namespace

Proxy::Pool::Pool(std::vector<Backend> members, uint64_t seed)
    : backends(std::move(members)), balancer(ranks_of(backends), seed), verified_at(backends.size()) {}

Proxy::Proxy(asio::io_context& loop, const base::Clock& clock, const Verifier& verifier,
             std::vector<Backend> backends, base::Duration retry_delay, uint64_t seed)
    : loop_(loop),
      clock_(clock),
      verifier_(verifier),
      seed_(seed),
      pool_(std::make_shared<Pool>(std::move(backends), seed)),
      interval_(retry_delay == base::Duration::zero() ? kRetryDelayDefault : retry_delay),
      relay_(loop, clock, half_closed_pairs_max(net::descriptor_limit())),
      dials_(loop),
      retry_timer_(loop),
      drain_timer_(loop) {}

void Proxy::start(std::vector<std::unique_ptr<net::Listener>> listeners) {
  std::vector<std::string> addresses;
  for (const Backend& backend : backends()) addresses.push_back(backend.address());
  base::log::info("ready to proxy client requests", {{"endpoints", addresses}, base::log::shown()});
  for (std::unique_ptr<net::Listener>& listener : listeners) {
    Ear& ear = ears_.emplace_back(loop_, std::move(listener));
    net::spawn(loop_.get_executor(), "gateway accept", accept(&ear));
  }
  net::spawn(loop_.get_executor(), "gateway monitor", monitor());
}

void Proxy::replace_backends(std::vector<Backend> backends) { pool_ = std::make_shared<Pool>(std::move(backends), seed_); }

asio::awaitable<void> Proxy::accept(Ear* ear) {
  const size_t at_once = dials_max(net::descriptor_limit());
  for (;;) {
    while (dials_.inside() >= at_once) co_await ear->room.wait();
    auto accepted = co_await ear->listener->accept_socket();
    if (!accepted.ok()) co_return;
    dials_.spawn(loop_.get_executor(), "gateway dial", serve(std::move(accepted->socket)));
  }
}

asio::awaitable<void> Proxy::serve(net::Socket client) {
  const PoolPtr pool = pool_;
  while (const std::optional<size_t> backend = pool->balancer.pick()) {
    Result<net::Socket> socket = co_await reach(pool, *backend);
    if (socket.ok()) {
      relay_.join(std::move(client), std::move(*socket));
      break;
    }
    if (socket.status().code() == Code::kResourceExhausted) {  // Not the backend's fault.
      base::log::warn("failed to proxy a connection", {{"error", socket.status()}});
      break;
    }
    if (!pool->balancer.active(*backend)) continue;
    pool->balancer.set_active(*backend, false);
    base::log::warn("deactivated endpoint", {{"address", pool->backends[*backend].address()},
                                             base::log::Field::duration("interval", interval_.count()),
                                             {"error", socket.status()}, base::log::shown()});
    if (!pool->balancer.any_active()) retry_timer_.cancel();  // monitor() waits less from now on.
  }
  for (Ear& ear : ears_) ear.room.notify();
}

asio::awaitable<Result<net::Socket>> Proxy::reach(PoolPtr pool, size_t backend) {
  const Backend& to = pool->backends[backend];
  const std::optional<base::Instant> verified_at = pool->verified_at[backend];
  if (verifier_.needed() && (!verified_at || clock_.now() - *verified_at > kVerifiedFor)) {
    const Status verified = co_await verifier_.check(to.host, to.port);
    if (!verified.ok()) co_return verified;
    pool->verified_at[backend] = clock_.now();
  }
  Result<net::Socket> socket = co_await dial(loop_, to.host, to.port);
  co_return std::move(socket);
}

asio::awaitable<void> Proxy::monitor() {
  base::Instant told = clock_.now();
  for (;;) {
    const base::Duration delay =
        pool_->balancer.any_active() ? interval_ : std::min<base::Duration>(interval_, kRetryDelayAlone);
    retry_timer_.expires_after(std::max<base::Duration>(delay, kRetryDelayMin));
    const bool is_due = co_await net::await_expiry(retry_timer_);
    if (dials_.closed()) co_return;
    if (!is_due) continue;
    const bool tells = clock_.now() - told >= interval_;
    if (tells) told = clock_.now();
    const PoolPtr pool = pool_;
    for (size_t i = 0; i < pool->backends.size(); ++i) {
      if (pool->balancer.active(i)) continue;
      co_await retry(pool, i, tells);
    }
  }
}

asio::awaitable<void> Proxy::retry(PoolPtr pool, size_t backend, bool tells) {
  const std::string address = pool->backends[backend].address();
  pool->verified_at[backend].reset();
  Result<net::Socket> socket = co_await reach(pool, backend);
  if (socket.ok()) {
    pool->balancer.set_active(backend, true);
    base::log::info("activated", {{"address", address}, base::log::shown()});
  } else if (tells) {
    base::log::warn(
        "failed to activate endpoint (stay inactive for another interval)",
        {{"address", address}, base::log::Field::duration("interval", interval_.count()), {"error", socket.status()}});
  }
}

asio::awaitable<void> Proxy::drain() {
  for (const Ear& ear : ears_) ear.listener->close();
  retry_timer_.cancel();
  dials_.close();
  const base::Instant begin = clock_.now();
  while (relay_.pairs() + dials_.inside() > 0 && clock_.now() - begin < kDrainMax) {
    drain_timer_.expires_after(kDrainQuiet / 4);
    co_await net::await_expiry(drain_timer_);
    relay_.close_quiet(clock_.now() - kDrainQuiet);
  }
  if (relay_.pairs() > 0) {
    base::log::warn("closing connections that did not finish in time", {{"connections", relay_.pairs()}});
    relay_.close_quiet(base::Instant::max());
  }
}

}  // namespace proxy::gateway
