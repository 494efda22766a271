#include "peer/http_client.h"

#include "net/sys.h"
#include "net/tls/tls.h"
#include "net/tls/tls_policy.h"

namespace peer {
namespace {

using base::Code;
using base::Result;
using base::Status;

void add_proxy_authorization(const Proxy& proxy, http1::Fields& fields) {
  if (!proxy.authorization.empty()) fields.emplace_back("Proxy-Authorization", proxy.authorization);
}

}  // namespace

asio::awaitable<Status> HttpClient::open(std::string url, base::Duration timeout) {
  stream_.reset();
  std::optional<PeerUrl> where = parse_peer_url(url);
  if (!where) co_return Status(Code::kInvalidArgument, "invalid peer URL: " + url);
  co_return co_await open(std::move(*where), timers_.clock().now() + timeout);
}

asio::awaitable<Status> HttpClient::open(PeerUrl address, base::Instant connected_by) {
  stream_.reset();
  timed_out_ = false;
  authority_ = address.authority;
  Result<std::unique_ptr<net::Stream>> stream = co_await dialer_.dial(std::move(address), connected_by);
  if (!stream.ok()) co_return stream.status();
  if (closed_) co_return Status(Code::kCancelled, "context canceled");
  stream_ = std::move(*stream);
  co_return co_await start();
}

asio::awaitable<Status> HttpClient::open_for(const Question* question, base::Instant connected_by) {
  const base::Instant now = timers_.clock().now();
  if (question->stall_timeout < connected_by - now) connected_by = now + question->stall_timeout;
  PeerUrl first_hop = question->proxy ? question->proxy->address : question->address;
  Status opened = co_await open(std::move(first_hop), connected_by);
  if (!opened.ok() || !question->proxy || !question->address.is_tls()) co_return opened;
  co_return co_await open_tunnel(question);
}

asio::awaitable<Status> HttpClient::start() {
  http1::Limits limits;
  limits.body_bytes_max = UINT64_MAX;
  parser_ = std::make_unique<http1::Parser>(http1::Role::kClient, limits);
  buffer_.resize(read_bytes_);
  unparsed_ = {};
  arm(kHandshakeTimeout);
  Status shaken = co_await stream_->handshake();
  timers_.disarm(timer_);
  co_return timed_out_ ? Status(Code::kDeadlineExceeded, "net/http: TLS handshake timeout") : shaken;
}

asio::awaitable<Status> HttpClient::open_tunnel(const Question* question) {
  const PeerUrl& target = question->address;
  const base::Duration stall = question->stall_timeout;
  http1::Fields fields;
  add_proxy_authorization(*question->proxy, fields);
  authority_ = net::join_host_port(target.host, target.port);
  Status sent = co_await request("CONNECT", authority_, std::move(fields), 0, stall);
  if (!sent.ok()) co_return sent;
  Result<http1::Event> event = co_await next(stall);
  if (!event.ok()) co_return event.status();
  if (const int status = head().status; status / 100 != 2) {
    co_return Status(Code::kUnavailable,
                     "CONNECT " + authority_ + " refused: " + std::to_string(status) + " " + http1::reason_phrase(status));
  }
  authority_ = target.authority;
  stream_ = net::make_tls_client(std::move(stream_), question->proxy->tls->current(), target.host);
  co_return co_await start();
}

void HttpClient::arm(base::Duration stall) {
  const base::Instant now = timers_.clock().now();
  timers_.arm(timer_, stall < deadline_ - now ? now + stall : deadline_);
}

bool HttpClient::is_reusable() {
  return is_open() && stream_->try_read(buffer_.data(), buffer_.size()).state == net::IoState::kBlocked;
}

void HttpClient::close() {
  closed_ = true;
  timers_.disarm(timer_);
  if (stream_ != nullptr) stream_->close();
}

void HttpClient::stalled() {
  timed_out_ = true;
  stream_->close();
}

Status HttpClient::why(Status status) { return timed_out_ ? Status(Code::kDeadlineExceeded, "i/o timeout") : status; }

asio::awaitable<Status> HttpClient::write(std::string bytes, base::Duration stall) {
  Status written;
  for (size_t at = 0; written.ok() && at < bytes.size(); at += kWriteSliceBytes) {
    arm(stall);
    written = co_await stream_->write_all(std::string_view(bytes).substr(at, kWriteSliceBytes));
  }
  timers_.disarm(timer_);
  if (!written.ok()) co_return why(std::move(written));
  bytes_sent_ += bytes.size();
  co_return Status();
}

asio::awaitable<Status> HttpClient::request(std::string method, std::string path, http1::Fields fields, uint64_t length,
                                            base::Duration stall) {
  std::string head;
  parser_->expect_answer_to(method);
  const bool has_body = length > 0 || method == "POST" || method == "PUT";
  const http1::Framing framing = has_body ? http1::Framing::kLength : http1::Framing::kNone;
  http1::append_request_head(method, path, authority_, fields, framing, length, head);
  co_return co_await write(std::move(head), stall);
}

asio::awaitable<Result<http1::Event>> HttpClient::next(base::Duration stall) {
  for (;;) {
    const http1::Event event = parser_->next(&unparsed_);
    if (event == http1::Event::kError) co_return parser_->error();
    if (event != http1::Event::kNeedMore) co_return event;
    const net::IoResult got = stream_->try_read(buffer_.data(), buffer_.size());
    if (got.state == net::IoState::kDone) {
      bytes_received_ += got.bytes;
      unparsed_ = std::string_view(buffer_.data(), got.bytes);
      continue;
    }
    if (got.state == net::IoState::kFailed) co_return why(stream_->error());
    if (got.state == net::IoState::kEnd) {
      if (parser_->finish() == http1::Event::kEnd) co_return http1::Event::kEnd;
      co_return Status(Code::kOutOfRange, "EOF", base::Cause::kEndOfStream);
    }
    arm(stall);
    Status ready = co_await stream_->readable();
    timers_.disarm(timer_);
    if (!ready.ok()) co_return why(std::move(ready));
  }
}

asio::awaitable<Result<Answer>> HttpClient::answer(base::Duration stall, size_t bytes_max) {
  Answer out;
  for (;;) {
    Result<http1::Event> event = co_await next(stall);
    if (!event.ok()) co_return event.status();
    if (*event == http1::Event::kBody) {
      if (body().size() > bytes_max - out.body.size()) {
        stream_->close();
        co_return Status(Code::kResourceExhausted, "http: body too large");
      }
      out.body += body();
    }
    if (*event != http1::Event::kEnd) continue;
    out.status = head().status;
    out.fields = head().fields;
    // Bytes after the response would be mistaken for the next one. A stream answers the first read after a short one without
    // asking the kernel, so that read happens here, and is_reusable() gives a current answer later.
    if (!head().keep_alive || !unparsed_.empty() || !is_reusable()) stream_->close();
    co_return out;
  }
}

asio::awaitable<Status> HttpClient::send(const Question* question) {
  authority_ = question->address.authority;
  std::string target = question->target;
  http1::Fields fields = question->fields;
  if (question->proxy && !question->address.is_tls()) {
    target.insert(0, "http://" + authority_);
    add_proxy_authorization(*question->proxy, fields);
  }
  const base::Duration stall = question->stall_timeout;
  Status sent = co_await request(question->method, std::move(target), std::move(fields), question->body.size(), stall);
  for (size_t at = 0; sent.ok() && at < question->body.size(); at += kWriteSliceBytes) {
    std::string slice = question->body.substr(at, kWriteSliceBytes);
    sent = co_await write(std::move(slice), stall);
  }
  co_return sent;
}

asio::awaitable<Result<Answer>> HttpClient::exchange(const Question* question) {
  Status sent = co_await send(question);
  // A server that rejects a request may respond and close before it has read the body.
  Result<Answer> response = co_await answer(question->stall_timeout, question->answer_bytes_max);
  if (!sent.ok() || !response.ok()) stream_->close();
  if (!sent.ok() && !response.ok()) co_return sent;
  co_return response;
}

}  // namespace peer
