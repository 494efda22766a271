// getaddrinfo and getnameinfo block and cannot be cancelled, so they run on detached threads. A thread never touches an event
// loop, which may be gone when it finishes: it hands its result to the callers that still wait and signals their eventfd.
#include "net/resolve.h"

#include <netdb.h>
#include <pthread.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <condition_variable>
#include <cstring>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>

#include "net/lifetime.h"
#include "net/run_until.h"
#include "net/socket.h"
#include "net/sys.h"

namespace net {

using base::Code;
using base::Result;
using base::Status;

namespace {

// Callers share a running lookup of the same name. An older one may be waiting for a lost packet, so another is started.
constexpr auto kLookupSharedFor = std::chrono::seconds(1);
constexpr size_t kThreadsPerNameMax = 4;
constexpr size_t kLookupsPerCallerMax = 16;
constexpr size_t kLookupStackBytes = size_t{512} << 10;
// A new thread costs more than a lookup, and the gateway needs one for each connection, so a thread waits for the next.
constexpr auto kLookupThreadIdleMax = std::chrono::seconds(1);
// A lookup's thread is blocked, so the callers that wait enforce the timeout of its TCP connections.
constexpr auto kConnectionCheckInterval = std::chrono::milliseconds(250);

struct LookupKey {
  enum class Kind { kHost, kReverse, kSrv };
  std::string text;  // a name, or for kReverse a numeric address
  Kind kind = Kind::kHost;
  auto operator<=>(const LookupKey&) const = default;
};

struct LookupResult {
  Addresses addresses;
  std::string name;   // of a reverse lookup
  std::string error;  // empty on success
  std::optional<Result<std::vector<SrvRecord>>> records = {};
};

LookupResult lookup_failure(std::string error) { return {{}, {}, std::move(error)}; }

// --- the blocking calls ---

Addresses system_addresses(const std::string& host) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (::getaddrinfo(host.c_str(), nullptr, &hints, &found) != 0) return {};
  Addresses addresses;
  for (const int family : {AF_INET, AF_INET6}) {
    for (const addrinfo* entry = found; entry != nullptr; entry = entry->ai_next) {
      if (entry->ai_family != family) continue;
      asio::ip::tcp::endpoint endpoint;
      std::memcpy(endpoint.data(), entry->ai_addr, entry->ai_addrlen);
      addresses.push_back(endpoint.address());
    }
  }
  ::freeaddrinfo(found);
  return addresses;
}

LookupResult look_up_host(const std::string& host) {
  const std::string name = dialable_name(host);
  const bool is_loopback = is_localhost(name);
  LookupResult result;
  if (!is_loopback || is_in_hosts_file(name)) result.addresses = system_addresses(name);
  if (is_loopback && result.addresses.empty()) {
    result.addresses = {asio::ip::address_v4::loopback(), asio::ip::address_v6::loopback()};
  }
  if (result.addresses.empty()) result.error = "no such host";
  return result;
}

LookupResult look_up_address(const std::string& address) {
  asio::error_code ignored;
  const asio::ip::tcp::endpoint endpoint(asio::ip::make_address(address, ignored), 0);
  char name[NI_MAXHOST] = "";
  if (::getnameinfo(endpoint.data(), static_cast<socklen_t>(endpoint.size()), name, sizeof name, nullptr, 0, NI_NAMEREQD) !=
      0) {
    return lookup_failure("no such host");
  }
  LookupResult result;
  result.name = name;
  if (result.name.ends_with('.')) result.name.pop_back();
  return result;
}

LookupResult look_up(const LookupKey& key) {
  if (key.kind == LookupKey::Kind::kHost) return look_up_host(key.text);
  if (key.kind == LookupKey::Kind::kReverse) return look_up_address(key.text);
  LookupResult result;
  result.records = query_srv(key.text);
  result.error = result.records->status().text();
  return result;
}

// --- threads ---

// Where one caller receives its results. Guarded by the mutex of LookupThreads.
struct LookupInbox {
  // Shared with the thread that signals it, which may do so after the caller has gone.
  const std::shared_ptr<Socket> event = std::make_shared<Socket>();
  std::deque<LookupResult> results;
};

// Each side wakes the other only after unlocking. Otherwise the woken thread would block on the mutex at once.
class LookupThreads {
 public:
  // Never destroyed, because threads may still run when the process exits.
  static LookupThreads& instance() {
    static auto* const threads = new LookupThreads;
    return *threads;
  }

  // `inbox` receives one result, unless it is withdrawn first.
  void start(const LookupKey& key, LookupInbox* inbox) {
    std::unique_lock lock(mutex_);
    const base::Instant now = base::RealClock().now();
    Running& running = running_[key];
    const bool is_shared =
        running.threads > 0 && (now - running.started < kLookupSharedFor || running.threads == kThreadsPerNameMax);
    if (!is_shared && assign({key, now})) {
      ++running.threads;
      running.started = now;
    }
    if (running.threads == 0) {
      running_.erase(key);
      return inbox->results.push_back(lookup_failure("too many lookups in progress"));
    }
    running.waiters.push_back({inbox, running.started});
    lock.unlock();
    if (!is_shared) job_queued_.notify_one();
  }

  std::optional<LookupResult> take(LookupInbox* inbox) {
    const std::lock_guard lock(mutex_);
    eventfd_t ignored = 0;
    (void)::eventfd_read(inbox->event->fd(), &ignored);
    if (inbox->results.empty()) return std::nullopt;
    LookupResult result = std::move(inbox->results.front());
    inbox->results.pop_front();
    return result;
  }

  void end_overdue_connections() {
    const std::lock_guard lock(mutex_);
    const base::Instant now = base::RealClock().now();
    if (now < next_connection_check_) return;
    next_connection_check_ = now + kConnectionCheckInterval / 2;
    for (NameServerConnection& connection : connections_) connection.end_if_overdue(now);
  }

  void withdraw(const LookupInbox* inbox) {
    const std::lock_guard lock(mutex_);
    for (auto& [key, running] : running_) {
      std::erase_if(running.waiters, [inbox](const Waiter& waiter) { return waiter.inbox == inbox; });
    }
  }

 private:
  struct Waiter {
    LookupInbox* inbox;
    base::Instant lookup_started;  // of the newest lookup when it began to wait
  };
  struct Running {
    size_t threads = 0;
    base::Instant started;  // of the newest
    std::vector<Waiter> waiters;
  };

  using Events = std::vector<std::shared_ptr<const Socket>>;
  struct Job {
    LookupKey key;
    base::Instant started;
  };

  // Each queued job has an idle thread of its own, so it never waits for another lookup.
  bool assign(Job job) {
    if (jobs_.size() == threads_ - busy_threads_ && !start_thread()) return false;
    jobs_.push_back(std::move(job));
    return true;
  }

  LookupResult run(const LookupKey& key) {
    if (const Status configured = configure_resolver(); !configured.ok()) return lookup_failure(std::string(configured.text()));
    std::unique_lock lock(mutex_);
    const auto connection = connections_.emplace(connections_.end());
    lock.unlock();
    LookupResult result = look_up(key);
    lock.lock();
    connections_.erase(connection);
    return result;
  }

  // Each lookup checks /etc/resolv.conf and reads the hosts file, so an old thread sees their changes too.
  void run_jobs() {
    pthread_setname_np(pthread_self(), "etcd-lookup");
    std::unique_lock lock(mutex_);
    while (job_queued_.wait_for(lock, kLookupThreadIdleMax, [this] { return !jobs_.empty(); })) {
      const Job job = std::move(jobs_.front());
      jobs_.pop_front();
      ++busy_threads_;
      lock.unlock();
      const LookupResult result = run(job.key);
      lock.lock();
      --busy_threads_;
      const Events events = finish(job.key, job.started, result);
      lock.unlock();
      for (const auto& event : events) (void)::eventfd_write(event->fd(), 1);
      lock.lock();
    }
    --threads_;
  }

  bool start_thread() {
    if (threads_ == kLookupThreadsMax) return false;
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    pthread_attr_setstacksize(&attributes, kLookupStackBytes);
    const auto body = [](void*) -> void* {
      instance().run_jobs();
      return nullptr;
    };
    pthread_t thread{};
    const bool has_started = pthread_create(&thread, &attributes, body, nullptr) == 0;
    pthread_attr_destroy(&attributes);
    if (has_started) ++threads_;
    return has_started;
  }

  // A success serves every waiter. A failure leaves those waiting for which a newer lookup still runs.
  Events finish(const LookupKey& key, base::Instant started, const LookupResult& result) {
    Running& running = running_.at(key);
    const bool is_last = --running.threads == 0;
    Events served;
    std::erase_if(running.waiters, [&](const Waiter& waiter) {
      if (!is_last && !result.error.empty() && waiter.lookup_started > started) return false;
      waiter.inbox->results.push_back(result);
      served.push_back(waiter.inbox->event);
      return true;
    });
    if (is_last) running_.erase(key);
    return served;
  }

  std::mutex mutex_;
  std::map<LookupKey, Running> running_;
  std::deque<Job> jobs_;
  std::list<NameServerConnection> connections_;  // one for each running lookup
  base::Instant next_connection_check_;
  std::condition_variable job_queued_;
  size_t threads_ = 0, busy_threads_ = 0;
};

// The lookups of one coroutine. Owner: its loop's thread.
class Lookups {
 public:
  Lookups(const asio::any_io_executor& executor, base::Instant deadline) : event_(executor), timer_(executor) {
    *inbox_.event = Socket(::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC));
    if (inbox_.event->fd() < 0) {
      ended_by_ = errno_text(errno);
      return;
    }
    event_.assign(inbox_.event->fd());
    watch_until(std::min<base::Instant>(deadline, base::RealClock().now() + kLookupTimeout));
  }
  ~Lookups() {
    LookupThreads::instance().withdraw(&inbox_);
    if (event_.is_open()) (void)event_.release();
  }

  void start(const std::string& text, LookupKey::Kind kind) {
    if (ended_by_.empty()) LookupThreads::instance().start({text, kind}, &inbox_);
  }

  // The results in order of arrival. After the deadline, each missing one is a failure.
  asio::awaitable<LookupResult> next() {
    for (;;) {
      std::optional<LookupResult> result = LookupThreads::instance().take(&inbox_);
      if (result) co_return std::move(*result);
      if (!ended_by_.empty()) co_return lookup_failure(ended_by_);
      (void)co_await event_.async_wait(asio::posix::stream_descriptor::wait_read, kAwait);
    }
  }

 private:
  void watch_until(base::Instant deadline) {
    LookupThreads::instance().end_overdue_connections();
    timer_.expires_at(std::min<base::Instant>(deadline, base::RealClock().now() + kConnectionCheckInterval));
    timer_.async_wait(lifetime_.guard([this, deadline](const asio::error_code&) {
      if (base::RealClock().now() < deadline) return watch_until(deadline);
      ended_by_ = "i/o timeout";
      event_.cancel();
    }));
  }

  LookupInbox inbox_;
  asio::posix::stream_descriptor event_;
  asio::steady_timer timer_;
  std::string ended_by_;
  Lifetime lifetime_;
};

}  // namespace

asio::awaitable<Result<Addresses>> resolve(std::string host, base::Instant deadline) {
  asio::error_code not_numeric;
  const asio::ip::address address = asio::ip::make_address(host.empty() ? "127.0.0.1" : host, not_numeric);
  if (!not_numeric) co_return Addresses(1, address);
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  Lookups lookups(executor, deadline);
  lookups.start(host, LookupKey::Kind::kHost);
  LookupResult result = co_await lookups.next();
  if (!result.error.empty()) co_return Status(Code::kUnavailable, "lookup " + host + ": " + result.error);
  co_return std::move(result.addresses);
}

Result<Addresses> resolve_blocking(const std::string& host, base::Instant deadline) {
  asio::io_context loop{1};
  return run_blocking(loop, "resolve", resolve(host, deadline));
}

asio::awaitable<Result<std::vector<SrvRecord>>> resolve_srv(std::string name) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  Lookups lookups(executor, base::Instant::max());
  lookups.start(name, LookupKey::Kind::kSrv);
  LookupResult result = co_await lookups.next();
  if (!result.records) co_return Status(Code::kUnavailable, "lookup " + name + ": " + result.error);
  co_return std::move(*result.records);
}

asio::awaitable<bool> address_has_name(asio::ip::address address, std::vector<std::string> names, base::Instant deadline) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  Lookups lookups(executor, deadline);
  lookups.start(address.to_string(), LookupKey::Kind::kReverse);
  size_t started = 0;
  for (size_t running = 1; running > 0; --running) {
    for (; started < names.size() && running < kLookupsPerCallerMax; ++started) {
      if (names[started].starts_with("*.")) continue;
      lookups.start(names[started], LookupKey::Kind::kHost);
      ++running;
    }
    const LookupResult result = co_await lookups.next();
    if (std::ranges::count(result.addresses, address) > 0) co_return true;
    if (result.name.empty()) continue;
    for (const std::string& name : names) {
      if (name.starts_with("*.") ? result.name.ends_with(std::string_view(name).substr(1)) : result.name == name)
        co_return true;
    }
  }
  co_return false;
}

}  // namespace net
