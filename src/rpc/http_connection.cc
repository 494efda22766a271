#include "rpc/http_connection.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/verify.h"
#include "net/spawn.h"
#include "rpc/http_exchange.h"
#include "rpc/segmented_buffer.h"

namespace rpc {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kHttpFieldsMax = 1024;  // proxies add theirs
constexpr size_t kHttpHeadBytesMax = (1u << 20) + 4096, kHttpChunkLineBytesMax = 4096;  // as in Go
constexpr size_t kHttpHeadBytesGuess = 512;
constexpr const char* kHttpBodyTooLarge = "http: body too large";

http1::Limits limits_of(const ServerOptions& options) {
  http1::Limits limits;
  limits.fields_max = kHttpFieldsMax;
  limits.head_bytes_max = kHttpHeadBytesMax;
  limits.chunk_line_bytes_max = kHttpChunkLineBytesMax;
  // With streamed bodies the others are counted as they come.
  limits.body_bytes_max = options.streams_body || options.is_duplex ? UINT64_MAX : options.http_body_bytes_max;
  return limits;
}

}  // namespace

HttpConnection::HttpConnection(std::shared_ptr<NetLoop> loop, std::shared_ptr<ServerCore> core,
                               std::shared_ptr<const ServerOptions> options, std::unique_ptr<net::Stream> stream)
    : loop_(std::move(loop)),
      core_(std::move(core)),
      options_(std::move(options)),
      stream_(std::move(stream)),
      parser_(http1::Role::kServer, limits_of(*options_)),
      timer_([](void* self) { static_cast<HttpConnection*>(self)->abort(); }, this),
      wake_(loop_->io()),
      has_room_(loop_->io()) {}

HttpConnection::~HttpConnection() { loop_->timers().disarm(timer_); }

void HttpConnection::abort() {
  if (std::exchange(closed_, true)) return;
  stream_->close();
  loop_->timers().disarm(timer_);
  wake_.notify();
  has_room_.notify();
}

// Updates the memory reserved for input, and wakes the reader if it has room again. A request counts as unanswered only while
// its handler works on it. Once the response has begun, the client must read before the request is freed.
void HttpConnection::resume_input() {
  if (!inflow_) return;
  const size_t before = input_memory_.bytes();
  input_memory_.resize(input_.size() + unparsed_.size() + request_bytes_ + handler_bytes_);
  const bool is_with_handler = current_ && (streams_body_ || upgraded_ ? handler_busy_ : !answer_begun_ && !answer_done_);
  inflow_->unanswered_bytes = is_with_handler ? input_memory_.bytes() : 0;
  if (input_memory_.bytes() < before) inflow_->note_freed();
  const bool was_blocked = inflow_->is_reader_blocked();
  inflow_->update();
  inflow_->end_turn(inflow_->expected_bytes, /*is_lacking=*/false);
  if (was_blocked && !inflow_->is_reader_blocked()) has_room_.notify();
}

bool HttpConnection::awaits_client() const { return sending_ || !current_ || streams_body_ || upgraded_; }

void HttpConnection::drain() {
  draining_ = true;
  wake_.notify();
}

asio::awaitable<void> HttpConnection::run(std::string first) {
  const auto self = shared_from_this();
  loop_->add(this);
  observe_connection(*loop_, core_, account_, *stream_);
  inflow_.emplace(loop_->inflows(), *account_, *this, options_->http_body_bytes_max);
  send_monitor_.emplace(loop_->timers(), *stream_, *account_);
  input_ = std::move(first);
  draining_ = core_->stopping.load(std::memory_order_relaxed);
  net::spawn(loop_->io().get_executor(), "http reader", read_ahead());
  for (;;) {
    HttpRequest request;
    if (!co_await read_request(request)) break;
    if (!co_await exchange(std::move(request))) break;
  }
  const bool sent = co_await send_output();
  if (sent && !reader_done_) co_await linger();
  abort();
  while (!reader_done_) co_await wake_.wait();
  input_memory_.resize(0);
  inflow_->note_freed();
  inflow_.reset();
  send_monitor_.reset();
  loop_->remove(this);
}

// Reads while there is room, so that a client that goes is noticed even while its request is served.
asio::awaitable<void> HttpConnection::read_ahead() {
  const auto self = shared_from_this();
  while (!closed_) {
    // Many clients send their whole body before they read. That must not stop because the response has filled the socket.
    const bool is_write_blocked = is_duplex_ && streams_body_ && sending_;
    const size_t input_bytes_max = is_write_blocked ? options_->http_body_bytes_max : kHttpReadAheadBytesMax;
    if (input_.size() >= input_bytes_max || inflow_->is_reader_blocked()) {
      co_await has_room_.wait();
      continue;
    }
    const Status waited = co_await stream_->readable();
    if (!waited.ok() || closed_) break;
    const size_t bytes_max = std::min(inflow_->read_limit(inflow_->expected_bytes), kReadBufferBytes);
    if (bytes_max == 0) continue;
    const net::IoResult got = stream_->try_read(loop_->read_buffer(), bytes_max);
    if (got.state == net::IoState::kBlocked) continue;
    if (got.state != net::IoState::kDone) break;
    loop_->counters.bytes_received.fetch_add(got.bytes, std::memory_order_relaxed);
    input_.append(loop_->read_buffer(), got.bytes);
    inflow_->expected_bytes -= std::min(inflow_->expected_bytes, got.bytes);
    resume_input();
    wake_.notify();
  }
  peer_ended_ = true;
  wake_.notify();
  co_await stream_->wait_while_half_closed();
  reader_done_ = true;
  if (current_) loop_->on_home([exchange = current_] { exchange->peer_gone(); });
  wake_.notify();
}

// Frees what has been parsed, and gives the parser what has been read since. False when there is nothing.
bool HttpConnection::more_input() {
  std::exchange(input_, std::string()).swap(chunk_);
  unparsed_ = chunk_;
  if (chunk_.empty()) return false;
  has_room_.notify();
  return true;
}

asio::awaitable<bool> HttpConnection::read_request(HttpRequest& request) {
  loop_->timers().disarm(timer_);  // An idle connection stays open.
  bool has_head = false;
  size_t head_bytes = 0;
  SegmentedBuffer body;
  for (;;) {
    const size_t unparsed_bytes = unparsed_.size();
    const http1::Event event = parser_.next(&unparsed_);
    if (!has_head && !parser_.idle()) {
      if (head_bytes == 0) loop_->timers().arm(timer_, loop_->clock().now() + kHttpHeadTimeout);
      head_bytes += unparsed_bytes - unparsed_.size();
      has_head = event == http1::Event::kHead;
      request_bytes_ = head_bytes;
    }
    switch (event) {
      case http1::Event::kNeedMore:
        if (more_input()) break;
        if (draining_ && parser_.idle()) co_return false;
        if (closed_ || peer_ended_) co_return false;
        co_await wake_.wait();
        break;
      case http1::Event::kHead: {
        const http1::Head& head = parser_.head();
        is_duplex_ = options_->is_duplex && options_->is_duplex(head.method, head.target);
        request.streamed = is_duplex_ || (options_->streams_body && options_->streams_body(head.method, head.target));
        if (!request.streamed && head.content_length.value_or(0) > options_->http_body_bytes_max) {
          refuse(413, kHttpBodyTooLarge);
          co_return false;
        }
        if (head.expect_continue && (head.chunked || head.content_length.value_or(0) > 0)) {
          http1::append_continue(output_);
          if (!co_await send_output()) co_return false;
        }
        request.upgrade = head.upgrade && head.has_token("upgrade", "websocket") && head.method == "GET" && !head.chunked &&
                          head.content_length.value_or(0) == 0;
        if (request.streamed) co_return take_request(request);
        const size_t body_bytes = head.content_length.value_or(0);
        inflow_->expected_bytes = body_bytes - std::min(body_bytes, unparsed_.size() + input_.size());
        loop_->timers().arm(timer_, loop_->clock().now() + kHttpBodyTimeout);
        break;
      }
      case http1::Event::kBody:
        if (body.size() + parser_.body().size() > options_->http_body_bytes_max) {
          refuse(413, kHttpBodyTooLarge);
          co_return false;
        }
        body.append(parser_.body());
        request_bytes_ = head_bytes + body.size();
        loop_->timers().arm(timer_, loop_->clock().now() + kHttpBodyTimeout);
        break;
      case http1::Event::kEnd:
        body.move_to(request.body);
        co_return take_request(request);
      case http1::Event::kError:
        refuse(parser_.error_status(), std::string(parser_.error().text()));
        co_return false;
    }
  }
}

bool HttpConnection::take_request(HttpRequest& request) {
  const http1::Head& head = parser_.head();
  request.method = head.method;
  request.target = head.target;
  request.version_minor = head.version_minor;
  request.peer = stream_->peer();
  request.tls_common_name = stream_->tls_common_name();
  request.connection = account_;
  request.secure = stream_->is_tls();
  for (const auto& [name, value] : head.fields) request.headers.add(name, value);
  loop_->timers().disarm(timer_);
  return true;
}

void HttpConnection::refuse(int status, const std::string& text) {
  std::string body = options_->refusal_json ? options_->refusal_json(parser_.head().target, status, text) : std::string();
  const http1::Fields fields(1, {"Content-Type", body.empty() ? "text/plain; charset=utf-8" : "application/json"});
  if (body.empty()) body = status == 501 ? text : std::to_string(status) + " " + http1::reason_phrase(status) + ": " + text;
  http1::append_response_head(status, fields, http1::Framing::kLength, body.size(), /*keep_alive=*/false, output_);
  output_ += body;
}

// Hands the request to the handler and sends what it answers. False: the connection ends.
asio::awaitable<bool> HttpConnection::exchange(HttpRequest request) {
  answer_begun_ = answer_done_ = false;
  handler_bytes_ = 0;
  chunked_ = false;
  keep_alive_ = parser_.head().keep_alive && !draining_;
  streams_body_ = request.streamed;
  handler_busy_ = false;
  if (!core_->http_handler) co_return false;
  // The reader may notice the end of the connection only after a write has been proposed.
  const bool gone = reader_done_ || (!request.streamed && request.method != "GET" && stream_->has_peer_closed());
  std::shared_ptr<HttpCarrier> self = std::static_pointer_cast<HttpConnection>(shared_from_this());
  current_ = std::make_shared<HttpExchange>(loop_, std::move(self), std::move(request));
  hand_over(*loop_, core_, current_, gone);
  bool alive = true;
  while (alive && !(answer_done_ && output_.empty())) {
    if (upgraded_) pass_upgraded_bytes();
    if (streams_body_) pass_body_bytes();
    if (unparsed_.empty()) std::string().swap(chunk_);  // The response may be a watch.
    resume_input();
    if (output_.empty()) {
      if (closed_) alive = false;
      if (alive) co_await wake_.wait();
    } else {
      alive = co_await send_output();
    }
  }
  const std::shared_ptr<HttpExchange> over = std::move(current_);
  current_.reset();
  request_bytes_ = handler_bytes_ = 0;
  resume_input();
  loop_->on_home([over, alive] {
    if (!alive) over->peer_gone();
    over->over();
  });
  if (!alive || !keep_alive_ || draining_) co_return false;
  if (!std::exchange(streams_body_, false)) co_return true;
  // Answered before its body ended. A refused upload is not worth waiting for.
  if (!is_duplex_) co_return false;
  co_return co_await skip_rest_of_body();
}

// True if the body ends soon, so that the connection can serve another request.
asio::awaitable<bool> HttpConnection::skip_rest_of_body() {
  loop_->timers().arm(timer_, loop_->clock().now() + kHttpPieceTimeout);
  for (size_t skipped = 0; skipped <= options_->http_body_bytes_max;) {
    const http1::Event event = parser_.next(&unparsed_);
    if (event == http1::Event::kBody) {
      skipped += parser_.body().size();
    } else if (event != http1::Event::kNeedMore) {
      co_return event == http1::Event::kEnd;
    } else if (!more_input()) {
      if (closed_ || peer_ended_ || draining_) break;
      co_await wake_.wait();
    }
  }
  co_return false;
}

// One batch at a time, as above; the parser says where the body ends.
void HttpConnection::pass_body_bytes() {
  while (streams_body_ && !handler_busy_ && !answer_done_) {
    switch (parser_.next(&unparsed_)) {
      case http1::Event::kBody:
        handler_busy_ = true;
        loop_->timers().disarm(timer_);
        loop_->on_home(
            [exchange = current_, bytes = std::string(parser_.body())]() mutable { exchange->received(std::move(bytes)); });
        break;
      case http1::Event::kEnd:
        streams_body_ = false;
        loop_->timers().disarm(timer_);
        loop_->on_home([exchange = current_] { exchange->body_ended(); });
        break;
      case http1::Event::kNeedMore:
        if (more_input()) break;
        if (peer_ended_) return abort();
        if (!is_duplex_) loop_->timers().arm(timer_, loop_->clock().now() + kHttpPieceTimeout);
        return;
      case http1::Event::kHead:
      case http1::Event::kError:
        return fail_streamed_body(parser_.error_status(), std::string(parser_.error().text()));
    }
  }
}

// The client learns the reason unless the response has begun.
void HttpConnection::fail_streamed_body(int status, const std::string& text) {
  if (answer_done_) return;
  if (answer_begun_ || upgraded_) return abort();
  refuse(status, text);
  keep_alive_ = false;
  answer_done_ = true;
  wake_.notify();
}

// One batch at a time, at most what is read ahead; the rest stays in the socket.
void HttpConnection::pass_upgraded_bytes() {
  if (handler_busy_ || answer_done_ || (unparsed_.empty() && !more_input())) return;
  handler_busy_ = true;
  loop_->on_home([exchange = current_, bytes = std::string(unparsed_)]() mutable { exchange->received(std::move(bytes)); });
  unparsed_ = {};
}

void HttpConnection::bytes_held(HttpExchange* from, size_t bytes) {
  if (from != current_.get()) return;
  handler_bytes_ = bytes;
  resume_input();
}

void HttpConnection::bytes_taken(HttpExchange* from, size_t) {
  if (from != current_.get()) return;
  handler_busy_ = false;
  wake_.notify();
}

// Most answers fit into the socket: no coroutine has to write them. What is left, and what went wrong, is for send_output().
void HttpConnection::send_at_once() {
  const net::IoResult sent = stream_->try_write(output_);
  if (sent.state != net::IoState::kDone) return;
  loop_->counters.bytes_sent.fetch_add(sent.bytes, std::memory_order_relaxed);
  output_.erase(0, sent.bytes);
  if (output_.empty()) output_.shrink_to_fit();
}

asio::awaitable<bool> HttpConnection::send_output() {
  while (!output_.empty()) {
    if (closed_) co_return false;
    const std::string now = std::exchange(output_, std::string());
    const size_t chunk_bytes = current_ ? std::exchange(current_->unsent, 0) : 0;
    sending_ = true;
    send_monitor_->start();
    if (is_duplex_ && has_room_.waiting()) has_room_.notify();
    const Status written = co_await stream_->write_all(now);
    sending_ = false;
    loop_->timers().disarm(timer_);
    if (!written.ok()) {
      abort();
      co_return false;
    }
    loop_->counters.bytes_sent.fetch_add(now.size(), std::memory_order_relaxed);
    if (chunk_bytes > 0) loop_->on_home([exchange = current_, chunk_bytes] { exchange->sent(chunk_bytes); });
  }
  co_return !closed_;
}

asio::awaitable<void> HttpConnection::linger() {
  loop_->timers().arm(timer_, loop_->clock().now() + kLingerTimeout);
  stream_->shutdown_write();
  while (!closed_ && !peer_ended_) {
    input_.clear();
    resume_input();
    has_room_.notify();
    co_await wake_.wait();
  }
}

// --- answers ----------------------------------------------------------------------------------------------------------------

void HttpConnection::answer(HttpExchange* from, HttpResponse response) {
  if (!is_answering(from)) return;
  http1::Fields fields = response.headers.copy();
  fields.emplace_back("Date", http1::http_date(loop_->clock().unix_ns() / 1000000000));
  keep_alive_ = keep_alive_ && !draining_ && !response.closes;
  const bool body = may_have_body(response.status);
  const bool chunked = response.chunked && body && parser_.head().version_minor >= 1;
  const http1::Framing framing = !body ? http1::Framing::kNone : chunked ? http1::Framing::kChunked : http1::Framing::kLength;
  const bool first = output_.empty();
  output_.reserve(output_.size() + kHttpHeadBytesGuess + response.body.size());
  http1::append_response_head(response.status, fields, framing, response.body.size(), keep_alive_, output_,
                              parser_.head().version_minor);
  if (body && !head_only()) {
    if (chunked) {
      http1::append_chunk(response.body, output_);
      http1::append_last_chunk(output_, response.trailers.copy());
    } else {
      output_ += response.body;
    }
  }
  if (first) send_at_once();
  answer_done_ = true;
  wake_.notify();
}

void HttpConnection::answer_head(HttpExchange* from, int status, http1::Fields fields, std::optional<size_t> length) {
  if (!is_answering(from)) return;
  fields.emplace_back("Date", http1::http_date(loop_->clock().unix_ns() / 1000000000));
  chunked_ = !length && parser_.head().version_minor >= 1;
  if (!chunked_ && !length) keep_alive_ = false;
  const http1::Framing framing = length     ? http1::Framing::kLength
                                 : chunked_ ? http1::Framing::kChunked
                                            : http1::Framing::kUntilClose;
  http1::append_response_head(status, fields, framing, length.value_or(0), keep_alive_, output_, parser_.head().version_minor);
  answer_begun_ = true;
  answer_done_ = head_only();
  wake_.notify();
}

void HttpConnection::answer_chunk(HttpExchange* from, std::string chunk, bool at_once) {
  if (!is_answering(from) || head_only()) return;
  const bool first = output_.empty() && !sending_;
  from->unsent += chunk.size();
  if (chunk_left_ > 0) {
    VERIFY(chunk.size() <= chunk_left_);
    chunk_left_ -= chunk.size();
    output_.append(chunk).append(chunk_left_ == 0 ? "\r\n" : "");
  } else if (chunked_) {  // Not after an upgrade.
    http1::append_chunk(chunk, output_);
  } else {
    output_ += chunk;
  }
  if (at_once && first) {
    send_at_once();
    if (output_.empty()) {
      return loop_->on_home([exchange = current_, bytes = std::exchange(from->unsent, 0)] { exchange->sent(bytes); });
    }
  }
  wake_.notify();
}

void HttpConnection::answer_joined_chunks(HttpExchange* from, uint64_t bytes) {
  if (!is_answering(from) || !chunked_) return;
  chunk_left_ = bytes;
  output_.append(base::hex(bytes)).append("\r\n");
}

void HttpConnection::set_delivery_timeout(HttpExchange* from, base::Duration timeout) {
  if (is_answering(from)) stream_->set_delivery_timeout(timeout);
}

void HttpConnection::answer_upgrade(HttpExchange* from, http1::Fields fields) {
  if (!is_answering(from)) return;
  upgraded_ = true;
  keep_alive_ = false;
  parser_.take_over();
  http1::append_response_head(101, fields, http1::Framing::kNone, 0, /*keep_alive=*/true, output_);
  wake_.notify();
}

void HttpConnection::answer_end(HttpExchange* from) {
  if (!is_answering(from)) return;
  if (chunked_ && !head_only()) http1::append_last_chunk(output_);
  answer_done_ = true;
  wake_.notify();
}

}  // namespace rpc
