#include "peer/fetch.h"

#include <algorithm>

#include "net/run_until.h"
#include "net/timer_queue.h"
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
using base::Status;

asio::awaitable<Result<Answer>> fetch_by(asio::io_context& loop, std::unique_ptr<Dialer> dialer, Question question,
                                         base::Instant deadline, base::Instant connected_by) {
  const base::RealClock clock;
  net::TimerQueue timers(loop, clock);
  HttpClient client(*dialer, timers);
  client.set_deadline(deadline);
  question.fields.emplace_back("Connection", "close");
  const Status opened = co_await client.open(question.address, std::min(deadline, connected_by));
  Result<Answer> answer = opened.ok() ? Result<Answer>(Answer()) : Result<Answer>(opened);
  if (opened.ok()) answer = co_await client.exchange(&question, base::Duration::max());
  client.close();
  // A timer that has just expired is already queued on the loop. Let it run before `timers` is destroyed.
  timers.stop();
  co_await asio::post(loop, asio::use_awaitable);
  if (!answer.ok()) co_return fetch_error(answer.status(), deadline);
  co_return answer;
}

}  // namespace

asio::awaitable<Result<Answer>> fetch(asio::io_context& loop, DialOptions how, Question question, base::Instant deadline,
                                      base::Instant connected_by) {
  return fetch_by(loop, make_dialer(loop, std::move(how)), std::move(question), deadline, connected_by);
}

Result<Answer> fetch_blocking(DialOptions how, Question question, base::Duration timeout, const MakeDialer& make) {
  asio::io_context loop{1};
  const base::Instant deadline = base::RealClock().now() + timeout;
  std::unique_ptr<Dialer> dialer = make ? make(loop) : make_dialer(loop, std::move(how));
  return net::run_blocking(loop, "fetch", fetch_by(loop, std::move(dialer), std::move(question), deadline, deadline));
}

}  // namespace peer
