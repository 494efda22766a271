#include "rpc/grpc_connection.h"

#include <algorithm>

#include "base/verify.h"

namespace rpc {

using base::Status;
using http2::ErrorCode;

namespace {

// The ping between the two GOAWAYs of a drain carries the same bytes as grpc-go's, so that traces look alike.
constexpr std::string_view kDrainPing("\x01\x06\x01\x08\x00\x03\x03\x09", 8);
constexpr std::string_view kAlivePing("\0\0\0\0\0\0\0\0", 8);

PeerInfo* new_peer(NetLoop& loop, const ServerCore& core, const ServerOptions& options, const net::Stream& stream,
                   Connection& connection) {
  const auto account = std::make_shared<MemoryAccount>(core.budget);
  const size_t request_bytes_max = std::max(options.message_bytes_max, options.http_body_bytes_max);
  return new PeerInfo{stream.peer(), stream.tls_common_name(), stream.tls_peer().has_certificate, account,
                      Inflow(loop.inflows(), *account, connection, request_bytes_max)};
}

http2::SessionOptions session_options(const ServerOptions& options, uint32_t stream_window_bytes) {
  http2::SessionOptions out;
  out.stream_window_bytes = stream_window_bytes;
  // Clients that are told the bound wait for a stream to end instead of being refused.
  out.streams_max = std::min<size_t>(options.concurrent_streams_max, http2::kStreamsPerConnectionMax);
  out.streams_max_advertised = static_cast<uint32_t>(out.streams_max);
  return out;
}

}  // namespace

GrpcConnection::GrpcConnection(std::shared_ptr<NetLoop> loop, std::shared_ptr<ServerCore> core,
                               std::shared_ptr<const ServerOptions> options, std::unique_ptr<net::Stream> stream)
    : loop_(std::move(loop)),
      core_(std::move(core)),
      options_(std::move(options)),
      stream_(std::move(stream)),
      peer_(new_peer(*loop_, *core_, *options_, *stream_, *this), PeerInfo::release),
      session_(http2::Role::kServer, *this, session_options(*options_, Intake::stream_window_for(*core_->budget))),
      intake_(*this, peer_->inflow, account(), loop_->timers()),
      send_monitor_(loop_->timers(), *stream_, account()),
      unblocked_(loop_->io()),
      my_turn_(loop_->io()),
      timer_([](void* self) { static_cast<GrpcConnection*>(self)->fire_timer(); }, this) {}

GrpcConnection::~GrpcConnection() {
  VERIFY(calls_.empty());
  loop_->timers().disarm(timer_);
  intake_.close();
}

// --- turns ----------------------------------------------------------------------------------------------------------------

asio::awaitable<void> GrpcConnection::run(std::string first) {
  const auto self = shared_from_this();
  loop_->add(this);
  observe_connection(*loop_, core_, peer_->account, *stream_);
  loop_->timers().arm(timer_, loop_->clock().now() + kFirstSettingsTimeout);
  if (core_->stopping.load(std::memory_order_relaxed)) drain();
  bool reading = feed(first);
  flush();
  while (reading && !closed_ && !session_.finished()) {
    if (peer_->inflow.is_reader_blocked() || (blocked_ && read_while_blocked_ > kReadWhileBlockedBytesMax)) {
      co_await unblocked_.wait();
      continue;
    }
    const Status waited = co_await stream_->readable();
    if (!waited.ok() || closed_) break;
    if (is_patient()) {
      reading_ = true;
      stream_->set_patient(true);
      loop_->stand_back(self);
      co_await my_turn_.wait();
      reading = reading_;
    } else {
      reading = read_some();
    }
  }
  close_all(client_gone());
  if (!closed_) co_await linger();
  abort();
  loop_->remove(this);
}

// One read, all frames in it, one send. False: it was the last.
bool GrpcConnection::read_some() {
  const size_t bytes_max = std::min(intake_.read_limit(), kReadBufferBytes);
  if (bytes_max == 0) return true;
  const net::IoResult got = stream_->try_read(loop_->read_buffer(), bytes_max);
  if (got.state == net::IoState::kBlocked) return true;
  if (got.state != net::IoState::kDone) return false;
  if (blocked_) read_while_blocked_ += got.bytes;
  const bool goes_on = feed({loop_->read_buffer(), got.bytes});
  flush();
  return goes_on;
}

// Here and not in run(), which would come to it in a turn that the loop does not measure.
void GrpcConnection::go_on() {
  if (!closed_) reading_ = read_some();
  my_turn_.notify();
}

bool GrpcConnection::feed(std::string_view bytes) {
  loop_->counters.bytes_received.fetch_add(bytes.size(), std::memory_order_relaxed);
  last_read_ = loop_->clock().now();
  ping_unanswered_ = false;
  return intake_.feed(bytes);
}

void GrpcConnection::resume_input() {
  if (closed_ || over_) return;
  const bool was_blocked = peer_->inflow.is_reader_blocked();
  if (!intake_.resume()) {
    flush();
    return abort();
  }
  if (was_blocked && !peer_->inflow.is_reader_blocked()) unblocked_.notify();
}

bool GrpcConnection::awaits_client() const {
  if (blocked_) return true;
  if (dirty || my_turn_.waiting()) return false;  // The loop has yet to send or to read.
  return peer_->inflow.expected_bytes > 0 || std::ranges::any_of(calls_, &Call::awaits_client);
}

bool GrpcConnection::feed_session(std::string_view bytes) {
  in_turn_ = true;
  const Status fed = session_.feed(bytes, last_read_);
  in_turn_ = false;
  if (last_method_ != nullptr && last_method_->pace == Pace::kPrompt) stream_->set_patient(false);
  return fed.ok();
}

void GrpcConnection::mark_dirty() {
  if (closed_ || in_turn_) return;  // The turn ends with a flush.
  loop_->mark_dirty(shared_from_this());
}

void GrpcConnection::flush() {
  if (account().unread_bytes() > 0) send_monitor_.start();
  if (closed_ || blocked_ || over_) return;
  VERIFY(!in_turn_);
  std::string& out = loop_->out_buffer();
  http2::SharedParts shared;
  const size_t before = sent_unblocked_;
  for (;;) {
    out.clear();
    shared.clear();
    in_turn_ = true;
    if (is_tls()) {  // which writes records, from one place
      session_.drain(out, kDrainBytes);
    } else {
      session_.drain(out, sent_unblocked_ < kFastAfterBytes ? kDrainBytes : kDrainFastBytes, shared);
    }
    in_turn_ = false;
    if ((out.empty() && shared.empty()) || !send(out, shared)) break;
    if (sent_unblocked_ - before >= kSendBytesPerTurnMax) {
      mark_dirty();
      break;
    }
  }
  if (!chunk_turns_.empty() && !closed_ && !blocked_) request_chunks();
  // The session may finish outside of a read, and the client need not send anything that would wake run().
  if (stage_ != Stage::kLingering && !closed_ && !blocked_ && session_.finished()) {
    begin_linger();
    stream_->shutdown_write();
  }
}

// Gives `bytes`, with what is shared in between, to the socket; what it does not take is kept until it does. False: do not go
// on.
bool GrpcConnection::send(std::string_view bytes, const http2::SharedParts& shared) {
  std::vector<std::string_view> parts;
  size_t at = 0, size = bytes.size();
  for (const http2::SharedPart& part : shared) {
    if (part.at > at) parts.push_back(bytes.substr(at, part.at - at));
    parts.push_back(part.bytes);
    at = part.at;
    size += part.bytes.size();
  }
  if (!parts.empty() && at < bytes.size()) parts.push_back(bytes.substr(at));
  const net::IoResult put = parts.empty() ? stream_->try_write(bytes) : stream_->try_write_all(parts);
  size_t taken = put.state == net::IoState::kDone ? put.bytes : 0;
  loop_->counters.bytes_sent.fetch_add(taken, std::memory_order_relaxed);
  sent_unblocked_ += taken;
  if (taken == size) return true;
  if (put.state == net::IoState::kFailed || put.state == net::IoState::kEnd) {
    abort();
    return false;
  }
  if (parts.empty()) parts.push_back(bytes);
  rest_.reserve(size - taken);
  for (const std::string_view part : parts) {
    const size_t passed = std::min(taken, part.size());
    rest_.append(part.substr(passed));
    taken -= passed;
  }
  rest_sent_ = sent_unblocked_ = 0;
  blocked_ = true;
  read_while_blocked_ = 0;
  send_monitor_.start();
  net::spawn(loop_->io().get_executor(), "rpc connection writer", send_rest());
  return false;
}

asio::awaitable<void> GrpcConnection::send_rest() {
  const auto self = shared_from_this();
  while (!closed_ && rest_sent_ < rest_.size()) {
    const Status waited = co_await stream_->writable();
    if (!waited.ok() || closed_) break;
    const net::IoResult put = stream_->try_write(std::string_view(rest_).substr(rest_sent_));
    if (put.state == net::IoState::kBlocked) continue;
    if (put.state != net::IoState::kDone) {
      abort();
      break;
    }
    rest_sent_ += put.bytes;
    loop_->counters.bytes_sent.fetch_add(put.bytes, std::memory_order_relaxed);
  }
  std::string().swap(rest_);
  blocked_ = false;
  unblocked_.notify();
  flush();
}

void GrpcConnection::begin_linger() {
  stage_ = Stage::kLingering;
  loop_->timers().arm(timer_, loop_->clock().now() + kLingerTimeout);
}

// Our last bytes are out: lets the peer read them before the socket goes, or the kernel would reset the connection.
asio::awaitable<void> GrpcConnection::linger() {
  const bool has_begun = stage_ == Stage::kLingering;
  begin_linger();
  while (blocked_ && !closed_) co_await unblocked_.wait();
  if (closed_) co_return;
  if (!has_begun) stream_->shutdown_write();
  for (;;) {
    const Status waited = co_await stream_->readable();
    if (!waited.ok() || closed_) co_return;
    const net::IoState state = stream_->try_read(loop_->read_buffer(), kReadBufferBytes).state;
    if (state == net::IoState::kEnd || state == net::IoState::kFailed) co_return;
  }
}

void GrpcConnection::abort() {
  if (std::exchange(closed_, true)) return;
  stream_->close();
  loop_->timers().disarm(timer_);
  unblocked_.notify();
  my_turn_.notify();
}

// The session still knows the calls, which are others' after this: nothing may come out of it any more.
void GrpcConnection::close_all(const Status& why) {
  over_ = true;
  intake_.close();
  while (!calls_.empty()) {
    Call* call = calls_.back();
    calls_.pop_back();
    call->stream_closed(why);
  }
}

// --- what the peer did ----------------------------------------------------------------------------------------------------

void* GrpcConnection::on_stream_begin(http2::StreamId id) {
  Call* call = loop_->take_call();
  call->begin(this, id, peer_.get());
  call->list_slot = calls_.size();
  calls_.push_back(call);
  return call;
}

void GrpcConnection::on_header(void* stream, std::string_view name, std::string_view value) {
  static_cast<Call*>(stream)->header(name, value);
}

void GrpcConnection::on_headers_end(void* stream, http2::HeadersKind, bool end_stream) {
  static_cast<Call*>(stream)->headers_end(end_stream);
}

void GrpcConnection::on_data(void* stream, std::string_view data) { static_cast<Call*>(stream)->data(data); }

void GrpcConnection::on_end_stream(void* stream) { static_cast<Call*>(stream)->end_stream(); }

void GrpcConnection::on_stream_close(void* stream, ErrorCode) {
  auto* call = static_cast<Call*>(stream);
  Call* last = calls_.back();
  calls_[call->list_slot] = last;
  last->list_slot = call->list_slot;
  calls_.pop_back();
  call->stream_closed(client_gone());
}

void GrpcConnection::on_settings(uint32_t) {
  if (ahead_bytes_ > 0) {
    for (Call* call : calls_) call->output().send_window_changed();
  }
  if (stage_ != Stage::kOpening) return;
  stage_ = Stage::kOpen;
  loop_->timers().arm(timer_, loop_->clock().now() + options_->keepalive_interval);
}

void GrpcConnection::on_ping(std::string_view eight_bytes, bool ack) {
  if (ack) {
    if (stage_ == Stage::kDraining && eight_bytes == kDrainPing) second_goaway();
    return;
  }
  if (is_tls() && !options_->tls_call_headers.empty()) return;  // Go's HTTP server has no ping policy.
  const base::Instant before = std::exchange(last_ping_, last_read_);
  if (std::exchange(forgive_pings_, false)) {
    ping_strikes_ = 0;
    return;
  }
  const bool first = before == base::Instant{};
  const base::Duration least = calls_.empty() ? base::Duration(kIdlePingInterval) : options_->keepalive_min_time;
  if (!first && last_read_ - before < least) ++ping_strikes_;
  if (ping_strikes_ > kPingStrikesMax) session_.terminate(ErrorCode::kEnhanceYourCalm, "too_many_pings");
}

// --- long messages ---

void GrpcConnection::request_chunks() {
  const MemoryBudget& budget = *core_->budget;
  const auto has_room = [&] { return budget.is_short_of_response_room() ? ahead_bytes_ == 0 : ahead_bytes_ < kAheadBytesMax; };
  while (!chunk_turns_.empty() && has_room()) {
    CallOutput* output = chunk_turns_.front();
    withdraw_chunk(output);
    output->request_chunk(budget.chunk_bytes());
  }
}

void GrpcConnection::change_ahead(size_t before, size_t after) {
  ahead_bytes_ += after - before;  // modulo 2^64
  if (after < before && !chunk_turns_.empty() && !over_) mark_dirty();
}

// --- time and the end -----------------------------------------------------------------------------------------------------

void GrpcConnection::fire_timer() {
  const base::Instant now = loop_->clock().now();
  switch (stage_) {
    case Stage::kOpening:
    case Stage::kDrained:
    case Stage::kLingering:
      abort();
      break;
    case Stage::kDraining:
      second_goaway();
      flush();
      break;
    case Stage::kOpen:
      if (peer_->inflow.has_unread_input()) {
        last_read_ = now;
      } else if (ping_unanswered_) {
        return abort();
      }
      if (now - last_read_ < options_->keepalive_interval) {
        loop_->timers().arm(timer_, last_read_ + options_->keepalive_interval);
        break;
      }
      ping_unanswered_ = true;
      session_.ping(kAlivePing);
      loop_->timers().arm(timer_, now + options_->keepalive_timeout);
      flush();
  }
}

void GrpcConnection::drain() {
  if (stage_ >= Stage::kDraining || closed_) return;
  stage_ = Stage::kDraining;
  session_.goaway_notice(kDrainPing);
  loop_->timers().arm(timer_, loop_->clock().now() + kDrainPingTimeout);
  for (Call* call : std::vector<Call*>(calls_)) call->stop(server_stopped());
  mark_dirty();
}

void GrpcConnection::second_goaway() {
  stage_ = Stage::kDrained;  // From here on the end is the server's patience, or the last stream.
  loop_->timers().disarm(timer_);
  session_.goaway(ErrorCode::kNoError, "graceful_stop");
  for (Call* call : std::vector<Call*>(calls_)) call->stop(server_stopped());
}

}  // namespace rpc
