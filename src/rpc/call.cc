// The owner half: the request's headers, the deadline, and the messages to and from home. The home half is in call_home.cc.
#include "rpc/call.h"

#include <utility>

#include "base/verify.h"
#include "rpc/grpc_connection.h"
#include "rpc/grpc_text.h"
#include "rpc/http2_request.h"
#include "rpc/unnamed_certificate.h"

namespace rpc {

using base::Code;
using base::Status;
using http2::ErrorCode;

Call::Call(std::shared_ptr<NetLoop> loop, std::shared_ptr<ServerCore> core)
    : loop_(std::move(loop)),
      deadline_([](void* self) { static_cast<Call*>(self)->fire_deadline(); }, this),
      core_(std::move(core)) {}

Call::~Call() { PeerInfo::release(peer_); }

void Call::clear() {
  VERIFY(connection_ == nullptr && !home_active_ && !source_ && !handle_);
  PeerInfo::release(std::exchange(peer_, nullptr));
  method_ = nullptr;
  has_headers_ = told_dead_ = has_source_ = is_grpc_ = malformed_connection_ = has_authority_ = false;
  source_busy_ = source_dead_ = false;
  for (std::string* text : {&path_, &authority_, &verb_, &bad_content_type_, &encoding_}) text->clear();
  bad_header_ = close_why_ = Status();
  timeout_.reset();
  input_.clear();
  http_.reset();
  context_ = CallContext();
  prepared_.reset();
  metadata_.clear();
  cancelled_.store(false, std::memory_order_relaxed);
}

// --- headers ------------------------------------------------------------------------------------------------------------

void Call::begin(GrpcConnection* connection, http2::StreamId id, PeerInfo* peer) {
  connection_ = connection;
  id_ = id;
  peer_ = peer;
  ++peer_->users;
  input_.begin(connection->intake(), *peer->account, id);
  output_.begin(*connection, id);
  reply_memory_.bind(*peer->account);
}

// Flattened, because g++ reaches its inlining limit in a unity group, and each comparison would then be two calls.
[[gnu::flatten]] void Call::header(std::string_view name, std::string_view value) {
  if (has_headers_) return;  // Trailers of a request mean nothing to gRPC.
  if (name[0] == ':') {
    if (name == ":path") path_.append(value);  // Both came empty, and a malformed block has none twice.
    if (name == ":authority") {
      authority_.append(value);
      has_authority_ = true;
    }
    if (name == ":method" && value != "POST") verb_.assign(value);
    return;
  }
  if (name == "token") return metadata_.append(name, value);  // of each call while authentication is on
  if (name == "te") return;
  if (name == "host") {
    if (!std::exchange(has_authority_, true)) authority_.append(value);
    return;
  }
  if (name == "content-type") {
    if (value == kGrpcContentType) {
      is_grpc_ = true;
    } else if (auto subtype = content_subtype(value)) {
      if (!subtype->empty()) output_.set_content_type(value, *subtype);
      is_grpc_ = true;
    } else {
      bad_content_type_.assign(value);
    }
    return;
  }
  if (name.starts_with("grpc-")) return grpc_header(name, value);
  if (name == "connection") {
    malformed_connection_ = true;
    return;
  }
  if (!name.ends_with("-bin")) {
    metadata_.append(name, value);
    return;
  }
  size_t bad_at = 0;
  if (const auto decoded = decode_binary(value, &bad_at)) {
    metadata_.append(name, *decoded);
  } else {
    bad_header_ = Status(Code::kInternal, "malformed binary metadata " + quote(value) + " in header " + quote(name) +
                                              ": illegal base64 data at input byte " + std::to_string(bad_at));
  }
}

void Call::grpc_header(std::string_view name, std::string_view value) {
  if (name == "grpc-timeout") {
    const auto timeout = parse_timeout(value);
    if (timeout.ok()) {
      timeout_ = *timeout;
    } else {
      timeout_ = base::Duration(0);
      bad_header_ = Status(Code::kInternal, "malformed grpc-timeout: " + std::string(timeout.status().text()));
      metadata_.append(name, value);  // If this is an HTTP request, its handler decides.
    }
  } else if (name == "grpc-encoding") {
    encoding_.assign(value);
  } else if (name.starts_with("grpc-metadata-")) {  // for the JSON gateway
    metadata_.append(name, value);
  }
}

// The checks in grpc-go's order. True: an answer is on its way.
bool Call::refuse_headers() {
  if (malformed_connection_) {
    output_.reset(ErrorCode::kProtocolError);
    return true;
  }
  if (!is_grpc_) {
    output_.refuse(415, Status(Code::kInvalidArgument, "invalid gRPC request content-type " + quote(bad_content_type_)));
  } else if (!bad_header_.ok()) {
    output_.refuse(400, bad_header_);
  } else if (!has_authority_) {
    output_.refuse(400, Status(Code::kInternal, "no host or :authority header present"));
  } else if (!verb_.empty()) {
    output_.refuse(405,
                   Status(Code::kInternal, "Received a HEADERS frame with :method " + quote(verb_) + " which should be POST"));
  } else if (timeout_ && timeout_->count() <= 0) {
    output_.refuse(200, Status(Code::kDeadlineExceeded, "context deadline exceeded"));
  } else {
    return false;
  }
  return true;
}

void Call::headers_end(bool end_stream) {
  if (!std::exchange(has_headers_, true)) {
    if (!is_call()) {
      begin_http();
    } else if (!refuse_headers()) {
      dispatch();
    }
  }
  if (end_stream) this->end_stream();
}

// A port that serves both tells by the content type. In clear text the path of a method makes a call, too: there etcd answers
// whatever comes over HTTP/2 as a call.
bool Call::is_call() const {
  const ServerOptions& options = connection_->options();
  if (!options.serve_http || core_->http_handler == nullptr) return true;
  if (!options.serve_grpc) return false;
  if (is_grpc_ || bad_content_type_.find(kGrpcContentType) != std::string::npos) return true;
  return !connection_->is_tls() && connection_->find_method(path_) != nullptr;
}

void Call::begin_http() {
  HttpRequest request;
  request.method = verb_.empty() ? "POST" : verb_;
  request.target = path_;
  request.headers = take_metadata();
  request.headers.add("host", authority_);
  if (timeout_ && timeout_->count() > 0) {
    request.headers.add("grpc-timeout", std::to_string(std::chrono::nanoseconds(*timeout_).count()) + "n");
  }
  const std::string_view content_type = is_grpc_ ? kGrpcContentType : std::string_view(bad_content_type_);
  if (!content_type.empty()) request.headers.add("content-type", std::string(content_type));
  request.peer = peer_->address;
  request.tls_common_name = peer_->tls_common_name;
  request.secure = connection_->is_tls();
  request.connection = peer_->account;
  http_ = std::make_shared<Http2Request>(loop_, core_, connection_, id_, input_, std::move(request));
  http_->begin();
}

void Call::dispatch() {
  loop_->counters.streams.fetch_add(1, std::memory_order_relaxed);
  method_ = connection_->find_method(path_);
  if (method_ == nullptr) {
    end_with(Status(Code::kUnimplemented, connection_->core().registry.unknown_text(path_)));
    return;
  }
  if (!encoding_.empty() && encoding_ != "identity" && encoding_ != "gzip") {
    end_with(Status(Code::kUnimplemented, "grpc: Decompressor is not installed for grpc-encoding " + quote(encoding_)));
    return;
  }
  if (encoding_ == "gzip") output_.set_compressed();
  context_.path = method_->path;
  context_.metadata = &metadata_;
  context_.peer = peer_->address;
  context_.connection = peer_->account.get();
  context_.tls_common_name = peer_->tls_common_name;
  if (peer_->has_certificate && peer_->tls_common_name.empty()) context_.tls_common_name = kUnnamedCertificate;
  if (timeout_) {
    const base::Instant now = loop_->clock().now();
    const bool far = *timeout_ > base::Instant::max() - now;
    context_.deadline = far ? base::Instant::max() : now + *timeout_;
    if (!far) loop_->timers().arm(deadline_, *context_.deadline);
  }
  if (is_stream() && connection_->has_client_left()) return end_with(client_gone());
  input_.open(is_stream(), /*may_be_compressed=*/encoding_ == "gzip", connection_->options().message_bytes_max);
  if (!is_stream()) return;
  connection_->intake().backlog().add_urgent_stream(id_);
  home_active_ = true;
  tell_home(CallMessage::Kind::kStream);
}

void Call::fire_deadline() {
  if (connection_ == nullptr || (output_.has_ended() && output_.is_drained())) return;
  close_why_ = Status(Code::kDeadlineExceeded, "context deadline exceeded");
  cancelled_.store(true, std::memory_order_relaxed);
  // A client whose own clock is not there yet takes a reset for a cancellation, so it is told the status. Inside of a message
  // that cannot be.
  if (output_.is_drained() && !output_.has_long_message()) return end_with(close_why_);
  input_.stop();
  output_.reset(ErrorCode::kCancel);
}

// --- request ---

void Call::data(std::string_view bytes) { http_ != nullptr ? http_->data(bytes) : input_.data(bytes); }

void Call::end_stream() { http_ != nullptr ? http_->end_stream() : input_.end(); }

bool Call::awaits_client() const {
  if (input_.held_bytes() == 0) return false;
  return connection_->session().is_send_blocked(id_) || (http_ != nullptr && http_->awaits_duplex_body());
}

void Call::on_request() {
  // A write that has waited in the socket must not overtake what its client has done since it gave up.
  if (!method_->is_safe_to_retry && connection_->has_client_left()) return end_with(client_gone());
  home_active_ = true;
  if (method_->preparer != nullptr && !loop_->is_home()) {
    prepared_ = method_->preparer(context_, request());
    context_.prepared = prepared_.get();
  }
  tell_home(CallMessage::Kind::kUnary);
}

void Call::on_message(std::string bytes, size_t credit) {
  loop_->to_home({.call = this, .kind = CallMessage::Kind::kMessage, .number = credit, .bytes = std::move(bytes)});
}

// A unary call is answered; a stream's handler learns it from read().
void Call::on_input_end(Status why) {
  if (!is_stream()) return end_with(std::move(why));
  loop_->to_home({.call = this, .kind = CallMessage::Kind::kHalfClose, .status = std::move(why)});
}

// --- the end ---

void Call::end_with(Status status) {
  input_.stop();
  loop_->timers().disarm(deadline_);
  output_.end(std::move(status));
}

void Call::stop(const Status& why) {
  if (!is_stream() || output_.has_ended()) return;
  close_why_ = why;
  if (!output_.is_inside_message()) end_with(why);  // Else after the message.
}

// The stream is gone, but the home half may be at work for it. The call goes back to the pool when both are through:
//   1. a unary handler ends by kReply or kFailure, as if somebody listened;
//   2. who may still send more (a stream's handler, a source) is told kDead, and answers kReleased.
void Call::stream_closed(const Status& why) {
  if (http_ != nullptr) http_->stream_closed();
  input_.stop();
  input_.close();
  output_.close();
  // A unary request stays in memory until its handler is done, also if the client has cancelled it.
  if (is_stream()) {
    connection_->intake().backlog().remove_urgent_stream(id_);
    input_.hold(0);
  }
  connection_ = nullptr;
  loop_->timers().disarm(deadline_);
  if (!home_active_) return settle();
  cancelled_.store(true, std::memory_order_relaxed);
  if (has_source_ || is_stream()) tell_dead(close_why_.ok() ? why : close_why_);
}

void Call::tell_home(CallMessage::Kind kind, uint64_t number) {
  CallMessage message;
  message.call = this;
  message.kind = kind;
  message.number = number;
  loop_->to_home(std::move(message));
}

// Nothing of this call may be touched after it: the home half may give the call back at once.
void Call::tell_dead(Status why) {
  VERIFY(!told_dead_);
  told_dead_ = true;
  CallMessage message;
  message.call = this;
  message.kind = CallMessage::Kind::kDead;
  message.status = std::move(why);
  loop_->to_home(std::move(message));
}

// Gives the call back to the pool if this was the last that it waited for.
void Call::settle() {
  if (connection_ != nullptr || home_active_) return;
  input_.hold(0);
  peer_->inflow.note_freed();
  loop_->recycle(this);
}

void Call::receive_at_owner(CallMessage message) {
  using Kind = CallMessage::Kind;
  const bool open = !output_.has_ended();
  input_.answered();  // The first message of a unary handler is its answer.
  switch (message.kind) {
    case Kind::kReply:
      home_active_ = false;
      if (open) {
        output_.queue_message(std::move(message.bytes), nullptr);
        end_with(Status());
      }
      reply_memory_.resize(0);
      settle();
      break;
    case Kind::kFailure:
      home_active_ = false;
      if (open) end_with(std::move(message.status));
      settle();
      break;
    case Kind::kSource:
      has_source_ = true;
      if (connection_ == nullptr) return tell_dead(client_gone());
      if (!open) break;  // Reset already; kDead follows when the stream closes.
      output_.begin_long_message(message.number, {});
      if (!output_.has_long_message()) end_with(Status());
      break;
    case Kind::kChunk:
      if (open) {
        output_.queue_chunk(std::move(message.shared));
        if (!output_.has_long_message() && (has_source_ || !close_why_.ok())) end_with(close_why_);
      } else if (connection_ != nullptr) {
        output_.cancel_chunk();
      }
      break;
    case Kind::kChunkError:
    case Kind::kEnd:
      if (connection_ != nullptr) output_.cancel_chunk();
      if (!open) break;
      // Clients report no status inside of a message, but they take this reset for kUnavailable and repeat the call.
      if (has_source_ && output_.is_inside_message() && message.status.code() == Code::kUnavailable) {
        return output_.reset(ErrorCode::kRefusedStream);
      }
      if (message.kind == Kind::kEnd && message.number != 0) output_.drop_unsent();
      end_with(std::move(message.status));
      break;
    case Kind::kSend:
      if (open && message.number == 0) {
        output_.queue_message(std::move(message.bytes), std::move(message.shared));
      } else if (open) {
        output_.begin_long_message(message.number, std::move(message.bytes));
      } else {
        on_sent(kMessagePrefixBytes + message.bytes.size() + (message.shared ? message.shared->size() : 0));
      }
      break;
    case Kind::kConsumed:
      input_.consumed(message.number);
      break;
    case Kind::kReleased:
      home_active_ = false;
      settle();
      break;
    default:
      VERIFY(false);
  }
}

}  // namespace rpc
