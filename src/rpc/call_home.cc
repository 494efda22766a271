// The home half of a call: unary answers, chunked answers, and the handler's stream.
#include <exception>

#include "base/fatal_handler.h"
#include "base/verify.h"
#include "net/spawn.h"
#include "rpc/call.h"
#include "rpc/server_stream.h"
#include "rpc/shared_response.h"

namespace rpc {

using base::Code;
using base::Result;
using base::Status;
using Kind = CallMessage::Kind;

namespace {

constexpr uint64_t kMessageBytesMax = 0xffffffff;  // what the length in front of a message can say

Status too_large_to_send(uint64_t size) {
  return Status(Code::kResourceExhausted,
                "grpc: trying to send message larger than max (" + std::to_string(size) + " vs. 4294967295)");
}

// No common client retries this code. Node's etcd3 repeats a write after Unknown, Internal, Unavailable, Cancelled, Aborted,
// DeadlineExceeded and ResourceExhausted, and dotnet-etcd after Unavailable. The other codes say that nothing was done.
Status incomplete_response(const Status& cause) {
  return Status(Code::kDataLoss,
                "the request may have been applied, but its response could not be completed: " + std::string(cause.text()));
}

}  // namespace

namespace detail {

// The handler of a member that stops for a repair is unwound. Its client should try another member.
void DropUnary::operator()(UnaryState* state) const {
  state->finish(std::uncaught_exceptions() > 0 ? server_stopped() : Status(Code::kInternal, "rpc: the call was dropped"));
}

}  // namespace detail

// --- Call, home half --------------------------------------------------------------------------------------------------------

// An aborted handler must not unwind the HTTP/2 session, or the rest of a batch of messages.
void Call::receive_at_home(CallMessage message) try {
  switch (message.kind) {
    case Kind::kUnary:
      begin_observed();
      method_->unary(UnaryCall(detail::UnaryHold(this)));
      break;
    case Kind::kStream:
      begin_observed();
      handle_ = std::make_shared<StreamHandle>(this, take_metadata());
      net::spawn(loop_->home().get_executor(), "rpc stream handler", handle_->serve(method_, core_));
      break;
    case Kind::kMessage:
      handle_->message(std::move(message.bytes), message.number);
      break;
    case Kind::kHalfClose:
      handle_->half_closed(std::move(message.status));
      break;
    case Kind::kDrained:
      handle_->sent(message.number);
      break;
    case Kind::kPull:
      handle_ ? handle_->ask_for_part(message.number) : pull(message.number);
      break;
    case Kind::kDead:
      if (handle_) {
        const std::shared_ptr<StreamHandle> handle = handle_;
        handle->dead(std::move(message.status));
        break;
      }
      source_dead_ = true;
      if (source_busy_) break;  // chunk_done() releases.
      source_.reset();
      send_to_owner(Kind::kReleased);
      break;
    default:
      VERIFY(false);
  }
} catch (const base::TaskAborted&) {  // NOLINT(bugprone-empty-catch): unwinding has finished the call.
}

void Call::finish(std::string message) {
  observe_end(Status(), message, nullptr);
  if (SharedResponse::is_needed(context_.connection, message.size())) {
    source_ = std::make_unique<SharedResponse>(*context_.connection, message);
    source_->set_safe_to_retry(method_->is_safe_to_retry);
    return send_to_owner(Kind::kSource, message.size());
  }
  CallMessage out;
  out.call = this;
  out.kind = Kind::kReply;
  // Counted here, because the home loop may make many more responses before the owner sees this one.
  if (message.size() >= kCallBytes) reply_memory_.resize(message.size());
  out.bytes = std::move(message);
  loop_->to_owner(std::move(out));
}

void Call::finish(Status status) {
  VERIFY(!status.ok());
  observe_end(status, {}, nullptr);
  CallMessage out;
  out.call = this;
  out.kind = Kind::kFailure;
  out.status = std::move(status);
  loop_->to_owner(std::move(out));
}

void Call::finish(std::unique_ptr<Source> source) {
  const uint64_t size = source->size();
  if (size > kMessageBytesMax) return finish(too_large_to_send(size));
  observe_end(Status(), {}, source.get());
  source_ = std::move(source);
  send_to_owner(Kind::kSource, size);
}

// A message that fits a DATA frame is gathered, so that it is sent in one.
void Call::pull(size_t max, std::string gathered) {
  if (source_dead_) return;
  source_busy_ = true;
  const size_t wanted = max - gathered.size();
  source_->next(wanted, [this, max, gathered = std::move(gathered)](Result<Chunk> chunk) {
    if (!chunk.ok() || source_dead_ || source_->size() > http2::kFrameBytesMax) return chunk_done(std::move(chunk));
    std::string all = gathered + **chunk;
    all.size() < max ? pull(max, std::move(all)) : chunk_done(make_chunk(std::move(all)));
  });
}

void Call::chunk_done(Result<Chunk> chunk) {
  VERIFY(source_busy_);
  source_busy_ = false;
  if (source_dead_) {
    source_.reset();
    return send_to_owner(Kind::kReleased);
  }
  CallMessage out;
  out.call = this;
  if (chunk.ok()) {
    out.kind = Kind::kChunk;
    out.shared = std::move(*chunk);
  } else {
    out.kind = Kind::kChunkError;
    out.status = source_->is_safe_to_retry() ? chunk.status() : incomplete_response(chunk.status());
  }
  loop_->to_owner(std::move(out));
}

void Call::begin_observed() {
  began_ = loop_->clock().now();
  if (core_->observer) core_->observer(method_->path, method_->stream != nullptr, std::nullopt, base::Duration(0));
}

void Call::observe_end(const Status& status, std::string_view response, const Source* source) {
  const base::Duration took = loop_->clock().now() - began_;
  if (core_->observer) core_->observer(method_->path, method_->stream != nullptr, status.code(), took);
  if (core_->finish_observer) core_->finish_observer(FinishedUnary{context_, request(), response, source, status, took});
}

// --- UnaryCall --------------------------------------------------------------------------------------------------------------

namespace {
// Takes the state out of its holder: finishing it once is enough.
detail::UnaryState& release(detail::UnaryHold& state) {
  VERIFY(state != nullptr);
  return *state.release();
}
}  // namespace

UnaryCall::UnaryCall() = default;
UnaryCall::UnaryCall(detail::UnaryHold state) : state_(std::move(state)) {}
UnaryCall::UnaryCall(UnaryCall&&) noexcept = default;
UnaryCall& UnaryCall::operator=(UnaryCall&&) noexcept = default;
UnaryCall::~UnaryCall() = default;

const CallContext& UnaryCall::context() const { return state_->context(); }
std::string_view UnaryCall::request() const { return state_->request(); }
bool UnaryCall::cancelled() const { return state_->cancelled(); }

void UnaryCall::finish(std::string message) { release(state_).finish(std::move(message)); }
void UnaryCall::finish(Status status) { release(state_).finish(std::move(status)); }
void UnaryCall::finish(std::unique_ptr<Source> source) { release(state_).finish(std::move(source)); }

// --- StreamHandle ---

StreamHandle::StreamHandle(Call* call, Metadata metadata)
    : call_(call),
      loop_(call->loop().shared_from_this()),
      context_(call->context()),
      metadata_(std::move(metadata)),
      peer_(context_.peer),
      tls_common_name_(context_.tls_common_name),
      readable_(loop_->home()),
      writable_(loop_->home()) {
  context_.metadata = &metadata_;
  context_.peer = peer_;
  context_.tls_common_name = tls_common_name_;
}

asio::awaitable<void> StreamHandle::serve(const Method* method, std::shared_ptr<ServerCore> core) {
  method_ = method;
  core_ = std::move(core);
  const base::Instant began = loop_->clock().now();
  const std::shared_ptr<StreamHandle> self = shared_from_this();
  std::shared_ptr<ServerStream> stream = self;
  Status status = co_await method->stream(std::move(stream));
  if (core_->observer) core_->observer(method->path, true, status.code(), loop_->clock().now() - began);
  while (making_ != nullptr && !dead_) co_await writable_.wait();
  returned_ = true;
  if (!dead_) {
    CallMessage out;
    out.call = call_;
    out.kind = Kind::kEnd;
    out.number = closed_ && why_.code() == Code::kPermissionDenied ? 1 : 0;
    out.status = std::move(status);
    loop_->to_owner(std::move(out));
  }
  release_if_done();
}

void StreamHandle::release_if_done() {
  if (!dead_ || !returned_ || call_ == nullptr) return;
  Call* call = std::exchange(call_, nullptr);
  call->handle_.reset();
  call->send_to_owner(Kind::kReleased);
}

void StreamHandle::observe_read() {
  if (end_observed_) return;
  end_observed_ = closed_ || inbox_.empty();
  if (core_->message_observer) core_->message_observer(method_->path, true, end_observed_ ? 0 : inbox_.front().bytes.size());
}

asio::awaitable<Result<std::optional<std::string>>> StreamHandle::read() {
  while (inbox_.empty() && !half_closed_ && !closed_) co_await readable_.wait();
  observe_read();
  if (closed_) co_return why_;
  if (!inbox_.empty()) {
    Inbound first = std::move(inbox_.front());
    inbox_.pop_front();
    call_->input_.take_from_inbox(first.bytes.size());
    call_->send_to_owner(Kind::kConsumed, first.owed);
    co_return std::optional<std::string>(std::move(first.bytes));
  }
  if (!why_.ok()) co_return why_;
  co_return std::optional<std::string>();
}

asio::awaitable<Status> StreamHandle::write(std::string message) {
  if (closed_) co_return why_;
  if (message.size() > kStreamWholeBytesMax && SharedResponse::is_needed(context_.connection, message.size())) {
    (void)try_write_long(std::string(), std::make_unique<SharedResponse>(*context_.connection, message));
    std::string().swap(message);
  } else {
    send({std::move(message), nullptr, nullptr});
  }
  while (!closed_ && queued_ > write_limit()) co_await writable_.wait();
  co_return closed_ ? why_ : Status();
}

size_t StreamHandle::write_limit() const {
  return core_->budget->is_short_of_response_room() ? kChunkBytesMin : kStreamQueuedBytesMax;
}

bool StreamHandle::try_write(std::string prefix, std::shared_ptr<const std::string> shared) {
  if (closed_) return false;
  send({std::move(prefix), std::move(shared), nullptr});
  return true;
}

bool StreamHandle::try_write_long(std::string prefix, std::unique_ptr<Source> rest) {
  if (closed_) return false;
  if (const uint64_t size = prefix.size() + rest->size(); size > kMessageBytesMax) {
    end(too_large_to_send(size));
    return false;
  }
  send({std::move(prefix), nullptr, std::move(rest)});
  return true;
}

void StreamHandle::send(Outbound message) {
  const size_t rest = message.rest ? message.rest->size() : 0;
  const size_t size = message.bytes.size() + (message.shared ? message.shared->size() : 0) + rest;
  if (core_->message_observer) core_->message_observer(method_->path, false, size);
  queued_ += kMessagePrefixBytes + size;
  drain_mark_.raise(queued_);
  if (making_ == nullptr && message.rest == nullptr) {
    handed_ += kMessagePrefixBytes;
    return hand_over(Kind::kSend, std::move(message.bytes), std::move(message.shared));
  }
  waiting_.push_back(std::move(message));
  send_waiting();
}

// Hands over messages up to one that is made as it is sent.
void StreamHandle::send_waiting() {
  while (making_ == nullptr && !waiting_.empty()) {
    Outbound next = std::move(waiting_.front());
    waiting_.pop_front();
    making_ = std::move(next.rest);
    left_to_make_ = making_ ? making_->size() : 0;
    const uint64_t whole = making_ ? next.bytes.size() + left_to_make_ : 0;
    handed_ += kMessagePrefixBytes;
    hand_over(Kind::kSend, std::move(next.bytes), std::move(next.shared), whole);
  }
}

void StreamHandle::hand_over(Kind kind, std::string bytes, std::shared_ptr<const std::string> shared, uint64_t number) {
  handed_ += bytes.size() + (shared ? shared->size() : 0);
  CallMessage out;
  out.call = call_;
  out.kind = kind;
  out.number = number;
  if (bytes.size() >= kCallBytes && !loop_->is_home()) {
    out.in_transit = std::make_unique<Reservation>(context_.connection->shared_from_this(), Use::kUnsent);
    out.in_transit->resize(bytes.size());
  }
  out.bytes = std::move(bytes);
  out.shared = std::move(shared);
  loop_->to_owner(std::move(out));
}

void StreamHandle::ask_for_part(size_t max) {
  if (making_ == nullptr) return;  // The stream has ended meanwhile.
  VERIFY(!asked_);
  asked_ = true;
  making_->next(max, [self = shared_from_this()](Result<Chunk> part) { self->take_part(std::move(part)); });
}

void StreamHandle::take_part(Result<Chunk> part) {
  asked_ = false;
  if (!part.ok() || dead_ || (closed_ && !has_begun_)) {
    making_.reset();
    writable_.notify();
    if (!part.ok()) end(part.status());
    return;
  }
  const size_t size = (*part)->size();
  VERIFY(size > 0 && size <= left_to_make_);
  left_to_make_ -= size;
  has_begun_ = left_to_make_ > 0;
  hand_over(Kind::kChunk, {}, std::move(*part));
  if (left_to_make_ > 0) return;
  making_.reset();
  if (writable_.waiting()) writable_.notify();
  send_waiting();
}

void StreamHandle::on_closed(std::function<void()> callback) {
  if (closed_) {
    callback();
  } else {
    closed_callbacks_.push_back(std::move(callback));
  }
}

void StreamHandle::message(std::string bytes, uint64_t owed) {
  inbox_.push_back(Inbound{std::move(bytes), owed});
  readable_.notify();
}

void StreamHandle::half_closed(Status why) {
  half_closed_ = true;
  if (!closed_) why_ = std::move(why);
  readable_.notify();
}

void StreamHandle::sent(uint64_t bytes) {
  VERIFY(bytes <= handed_);
  queued_ -= bytes;
  handed_ -= bytes;
  if (queued_ <= write_limit() && writable_.waiting()) writable_.notify();
  if (drain_mark_.is_reached(queued_) && drained_) drained_();
}

void StreamHandle::end(Status why) {
  if (closed_) return;
  closed_ = true;
  why_ = std::move(why);
  inbox_.clear();
  waiting_.clear();
  if (!asked_ && !has_begun_) making_.reset();  // Else it goes with its part, or with its last one.
  readable_.notify();
  writable_.notify();
  drained_ = nullptr;
  const auto callbacks = std::exchange(closed_callbacks_, {});
  for (const auto& callback : callbacks) callback();
}

void StreamHandle::dead(Status why) {
  dead_ = true;
  end(std::move(why));
  if (!asked_) making_.reset();
  writable_.notify();
  release_if_done();
}

}  // namespace rpc
