#include "peer/fetch.h"

#include "net/run_until.h"
#include "peer/connection_pool.h"
#include "peer/http_client.h"

namespace peer {

std::string_view Answer::find(std::string_view name) const {
  for (const auto& [key, value] : fields) {
    if (key == name) return value;
  }
  return {};
}

namespace {

using base::Result;

asio::awaitable<Result<Answer>> fetch_once(asio::io_context& loop, std::unique_ptr<Dialer> dialer, Question question,
                                           base::Instant deadline) {
  const auto pool = std::make_shared<ConnectionPool>(loop, std::move(dialer), PoolTimes(), kClientReadBytes);
  question.fields.emplace_back("Connection", "close");
  co_return co_await pool->fetch(std::move(question), deadline);
}

}  // namespace

asio::awaitable<Result<Answer>> fetch(asio::io_context& loop, DialOptions how, Question question, base::Instant deadline) {
  return fetch_once(loop, make_dialer(loop, std::move(how)), std::move(question), deadline);
}

Result<Answer> fetch_blocking(DialOptions how, Question question, base::Duration timeout, const MakeDialer& make) {
  asio::io_context loop{1};
  const base::Instant deadline = base::RealClock().now() + timeout;
  std::unique_ptr<Dialer> dialer = make ? make(loop) : make_dialer(loop, std::move(how));
  return net::run_blocking(loop, "fetch", fetch_once(loop, std::move(dialer), std::move(question), deadline));
}

}  // namespace peer
