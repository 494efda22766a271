#include "peer/connection_pool.h"

#include <algorithm>
#include <utility>

#include "net/spawn.h"
#include "peer/http_client.h"

namespace peer {
namespace {

using base::Code;
using base::Status;

// An error of HttpClient in Go's words.
Status fetch_error(Status error, base::Instant deadline) {
  const Code code = error.code();
  if (code == Code::kDeadlineExceeded && base::RealClock().now() >= deadline) return Status(code, "context deadline exceeded");
  return code == Code::kOutOfRange ? Status(Code::kUnavailable, "EOF", base::Cause::kClosedWithoutResponse) : std::move(error);
}

bool is_same_server(const PeerUrl& a, const PeerUrl& b) { return a.scheme == b.scheme && a.authority == b.authority; }

}  // namespace

struct ConnectionPool::Connection {
  Connection(Dialer& dialer, net::TimerQueue& timers, PeerUrl server, size_t read_bytes)
      : client(dialer, timers, read_bytes), address(std::move(server)) {}
  HttpClient client;
  const PeerUrl address;
  base::Instant used_at;      // by a caller
  base::Instant answered_at;  // probes included
};

ConnectionPool::ConnectionPool(asio::io_context& loop, std::unique_ptr<Dialer> dialer, PoolTimes times, size_t read_bytes)
    : loop_(loop), dialer_(std::move(dialer)), times_(times), read_bytes_(read_bytes) {}

ConnectionPool::~ConnectionPool() { close(); }

void ConnectionPool::close() {
  closed_ = true;
  idle_.clear();
  timers_.disarm(sweep_timer_);
}

asio::awaitable<base::Result<Answer>> ConnectionPool::fetch(Question question, base::Instant deadline,
                                                            base::Instant connected_by) {
  const std::shared_ptr<ConnectionPool> self = shared_from_this();
  std::unique_ptr<Connection> connection = take_idle(question.address);
  if (connection != nullptr) {
    connection->used_at = clock_.now();
    base::Result<Answer> answer = co_await exchange(std::move(connection), &question, deadline);
    if (answer.ok()) co_return answer;
    const bool timed_out = answer.status().code() == Code::kDeadlineExceeded || clock_.now() >= deadline;
    if (question.method != "GET" || timed_out) co_return fetch_error(answer.status(), deadline);
  }
  connection = std::make_unique<Connection>(*dialer_, timers_, question.address, read_bytes_);
  connection->used_at = clock_.now();
  connection->client.set_deadline(deadline);
  const Status opened = co_await connection->client.open_for(&question, std::min(deadline, connected_by));
  if (!opened.ok()) co_return fetch_error(opened, deadline);
  base::Result<Answer> answer = co_await exchange(std::move(connection), &question, deadline);
  if (!answer.ok()) co_return fetch_error(answer.status(), deadline);
  co_return answer;
}

std::unique_ptr<ConnectionPool::Connection> ConnectionPool::take_idle(const PeerUrl& address) {
  for (size_t i = idle_.size(); i-- > 0;) {
    if (!is_same_server(idle_[i]->address, address)) continue;
    std::unique_ptr<Connection> connection = std::move(idle_[i]);
    idle_.erase(idle_.begin() + static_cast<ptrdiff_t>(i));
    if (connection->client.is_reusable()) return connection;
  }
  return nullptr;
}

// Returns the connection to the pool afterwards. `question` outlives the call.
asio::awaitable<base::Result<Answer>> ConnectionPool::exchange(std::unique_ptr<Connection> connection, const Question* question,
                                                               base::Instant deadline) {
  connection->client.set_deadline(deadline);
  base::Result<Answer> answer = co_await connection->client.exchange(question);
  if (!answer.ok()) {
    // The server may have vanished without a reset. Each of its other connections would then cost a request its whole timeout.
    std::erase_if(idle_, [question](const auto& other) { return is_same_server(other->address, question->address); });
  } else if (!closed_ && connection->client.is_open()) {
    connection->answered_at = clock_.now();
    if (!sweep_timer_.armed()) timers_.arm(sweep_timer_, connection->answered_at + times_.sweep_interval);
    const auto place =
        std::ranges::upper_bound(idle_, connection->used_at, {}, [](const auto& other) { return other->used_at; });
    idle_.insert(place, std::move(connection));
  }
  co_return answer;
}

void ConnectionPool::sweep() {
  const base::Instant now = clock_.now();
  Connections silent;
  for (std::unique_ptr<Connection>& connection : std::exchange(idle_, {})) {
    if (now - connection->used_at >= times_.unused_max || !connection->client.is_reusable()) continue;
    (now - connection->answered_at >= times_.probe_after ? silent : idle_).push_back(std::move(connection));
  }
  if (!idle_.empty()) timers_.arm(sweep_timer_, now + times_.sweep_interval);
  for (std::unique_ptr<Connection>& connection : silent) {
    net::spawn(loop_.get_executor(), "probe a connection", probe(shared_from_this(), std::move(connection)));
  }
}

asio::awaitable<void> ConnectionPool::probe(std::shared_ptr<ConnectionPool> pool, std::unique_ptr<Connection> connection) {
  Question question;
  question.address = connection->address;
  question.target = "/raft/probing";
  (void)co_await pool->exchange(std::move(connection), &question, pool->clock_.now() + pool->times_.probe_after);
}

}  // namespace peer
