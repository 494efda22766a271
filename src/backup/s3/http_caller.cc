#include "backup/s3/http_caller.h"

#include "http1/writer.h"
#include "net/spawn.h"
#include "net/stream.h"
#include "net/sys.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kWriteBytes = 256u << 10;
constexpr size_t kSocketReadBytes = 64u << 10;

Status aborted() { return Status(Code::kCancelled, "interrupted"); }

}  // namespace

HttpCaller::HttpCaller(peer::DialOptions how, peer::PeerUrl address)
    : dialer_(peer::make_dialer(loop_, std::move(how))), address_(std::move(address)) {}

HttpCaller::~HttpCaller() = default;

// What abort() leaves standing in the middle is destroyed with the loop.
void HttpCaller::run(asio::awaitable<void> work) {
  if (aborted_) return;
  loop_.restart();
  if (aborted_) return;  // its stop() may have come before the restart
  net::spawn(loop_.get_executor(), "backup call", std::move(work));
  loop_.run();
}

void HttpCaller::abort() {
  aborted_ = true;
  loop_.stop();
}

asio::awaitable<void> HttpCaller::wait(base::Duration time) {
  asio::steady_timer timer(loop_, time);
  const auto [error] = co_await timer.async_wait(net::kAwait);
  (void)error;
}

void HttpCaller::pause(base::Duration time) { run(wait(time)); }

Result<peer::Answer> HttpCaller::call(const HttpCall& call) {
  std::optional<Result<peer::Answer>> answer;
  run(call_into(&call, &answer));
  if (!answer) return aborted();
  return std::move(*answer);
}

asio::awaitable<void> HttpCaller::call_into(const HttpCall* call, std::optional<Result<peer::Answer>>* out) {
  const bool reused = stream_ != nullptr;
  Result<peer::Answer> answer = co_await exchange(call);
  if (!answer.ok() && reused && !answered_ && !stalled_) answer = co_await exchange(call);
  out->emplace(std::move(answer));
}

asio::awaitable<Result<peer::Answer>> HttpCaller::exchange(const HttpCall* call) {
  answered_ = stalled_ = false;
  Status done;
  if (stream_ == nullptr) done = co_await connect();
  if (done.ok()) {
    std::string head;
    const auto framing = call->method == "PUT" || call->method == "POST" ? http1::Framing::kLength : http1::Framing::kNone;
    http1::append_request_head(call->method, call->target, address_.authority, call->fields, framing, call->body.size(), head);
    done = co_await send(head);
  }
  for (std::string_view left = call->body; done.ok() && !left.empty();) {
    const std::string_view part = left.substr(0, kWriteBytes);
    left.remove_prefix(part.size());
    done = co_await send(part);
  }
  // Who refuses a body may say why before it has read all of it.
  Result<peer::Answer> answer = Status(Code::kUnavailable, "no connection");
  if (stream_ != nullptr) answer = co_await receive(call);
  unwatch();
  if (!answer.ok() && stream_ != nullptr) {
    stream_->close();
    stream_.reset();
  }
  if (stalled_) co_return Status(Code::kDeadlineExceeded, address_.authority + " does not answer");
  if (!answer.ok() && !done.ok()) co_return done;
  co_return answer;
}

asio::awaitable<Status> HttpCaller::connect() {
  const base::Instant deadline = base::RealClock().now() + kHttpStallMax;
  Result<std::unique_ptr<net::Stream>> dialled = co_await dialer_->dial(address_, deadline);
  if (!dialled.ok()) co_return dialled.status();
  stream_ = std::move(*dialled);
  watch();
  Status shaken = co_await stream_->handshake();
  if (shaken.ok()) co_return shaken;
  stream_->close();
  stream_.reset();
  co_return shaken;
}

// From now on, until the next call or unwatch(), the stream has so much time to move.
void HttpCaller::watch() {
  stall_.expires_after(kHttpStallMax);
  stall_.async_wait([this, stream = stream_](const asio::error_code& error) {
    if (error || stream != stream_ || stall_.expiry() > asio::steady_timer::clock_type::now()) return;
    stalled_ = true;
    stream->close();
  });
}

asio::awaitable<Status> HttpCaller::send(std::string_view bytes) {
  watch();
  Status sent = co_await stream_->write_all(bytes);
  co_return sent;
}

asio::awaitable<Result<peer::Answer>> HttpCaller::receive(const HttpCall* call) {
  http1::Limits limits;
  limits.body_bytes_max = call->answer_bytes_max;
  http1::Parser parser(http1::Role::kClient, limits);
  parser.expect_answer_to(call->method);
  peer::Answer answer;
  std::string buffer(kSocketReadBytes, '\0');
  for (;;) {
    watch();
    const Result<size_t> read = co_await stream_->read_some(buffer.data(), buffer.size());
    const bool ended = !read.ok() && read.status().code() == Code::kOutOfRange;
    if (!read.ok() && !ended) co_return read.status();
    answered_ = answered_ || !ended;
    std::string_view input(buffer.data(), ended ? 0 : *read);
    const Result<bool> whole = peer::take_answer(parser, &input, ended, &answer);
    if (!whole.ok()) co_return whole.status();
    if (*whole) {
      if (ended || !parser.head().keep_alive || !input.empty()) {
        stream_->close();
        stream_.reset();
      }
      co_return answer;
    }
    if (ended) co_return Status(Code::kUnavailable, address_.authority + " closed the connection before it answered");
  }
}

}  // namespace backup
