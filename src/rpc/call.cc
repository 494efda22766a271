// The owner half: HTTP/2 stream to request, answer to HTTP/2 stream. The home half is in call_home.cc.
#include "rpc/call.h"

#include <algorithm>
#include <array>

#include "base/spare_buffer.h"
#include "base/verify.h"
#include "rpc/grpc_connection.h"
#include "rpc/grpc_text.h"
#include "rpc/http2_request.h"
#include "rpc/unnamed_certificate.h"

namespace rpc {

using base::Code;
using base::Status;
using http2::ErrorCode;
using http2::Header;

namespace {

constexpr Header kStatus200 = {":status", "200", true};
constexpr Header kPlainContentType = {"content-type", "application/grpc", true};
constexpr Header kGzipEncoding = {"grpc-encoding", "gzip", true};
constexpr std::array<Header, 2> kOkTrailers = {{{"grpc-status", "0", true}, {"grpc-message", "", true}}};
constexpr size_t kHoldStepBytes = 16 * 1024;  // request bytes are counted against the server in steps of this
constexpr size_t kGrowAtOnceBytes = 32 * 1024;  // a buffer that has this much is grown to what may arrive
constexpr size_t kSharedBytesMin = 4096;      // a shorter part costs less to copy than to name
constexpr size_t kNearlyDoneBytes = 2u << 20;  // of a long message that has begun
constexpr size_t kLentBytesMin = 16 * 1024;   // a longer piece goes to the socket from where it is

void shrink(std::string& buffer) {
  if (buffer.capacity() > kPooledBufferBytesMax) std::string().swap(buffer);
  buffer.clear();
}

}  // namespace

Call::Call(std::shared_ptr<NetLoop> loop, std::shared_ptr<ServerCore> core)
    : loop_(std::move(loop)),
      deadline_([](void* self) { static_cast<Call*>(self)->fire_deadline(); }, this),
      core_(std::move(core)) {}

Call::~Call() { PeerInfo::release(peer_); }

void Call::clear() {
  VERIFY(connection_ == nullptr && !home_active_ && !source_ && !handle_);
  PeerInfo::release(std::exchange(peer_, nullptr));
  phase_ = Phase::kHeaders;
  method_ = nullptr;
  told_dead_ = remote_ended_ = half_close_told_ = headers_sent_ = ended_ = has_source_ = granted_ = false;
  deferred_ = request_broken_ = is_grpc_ = malformed_connection_ = has_authority_ = false;
  has_shared_bytes_ = window_restored_ = source_busy_ = source_dead_ = false;
  for (std::string* text :
       {&path_, &authority_, &verb_, &bad_content_type_, &subtype_, &encoding_, &content_type_, &status_text_}) {
    text->clear();
  }
  bad_header_ = status_ = close_why_ = Status();
  timeout_.reset();
  shrink(reader_.message());
  shrink(backlog_);
  shrink(request_);
  inbox_messages_ = owed_bytes_ = 0;
  reserved_bytes_ = 0;
  pieces_.clear();
  first_piece_ = piece_offset_ = queued_ = 0;
  source_left_ = 0;
  unbegun_.reset();
  http_.reset();
  context_ = CallContext();
  prepared_.reset();
  metadata_.clear();
  cancelled_.store(false, std::memory_order_relaxed);
  inbox_bytes_.store(0, std::memory_order_relaxed);
}

// --- headers ------------------------------------------------------------------------------------------------------------

// The phases of a stream. Only its headers tell which way it goes:
//
//   kHeaders --+-- unary call --> kRequest ---- whole message ---> kAnswered
//              +-- stream ------> kStreaming -- handler ends ----> kAnswered
//              +-- a page ------> kHttp         (http2_request.h does the rest)
//              +-- refused ----------------------------------------> kAnswered
void Call::begin(GrpcConnection* connection, http2::StreamId id, PeerInfo* peer) {
  connection_ = connection;
  id_ = id;
  peer_ = peer;
  ++peer_->users;
}

void Call::header(std::string_view name, std::string_view value) {
  if (phase_ != Phase::kHeaders) return;  // Trailers of a request mean nothing to gRPC.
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
    if (value == kPlainContentType.value) {
      is_grpc_ = true;
    } else if (auto subtype = content_subtype(value)) {
      subtype_ = std::move(*subtype);
      if (answers_like_http_server()) content_type_.assign(value);  // which repeats it verbatim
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
    connection_->session().reset(id_, ErrorCode::kProtocolError);
    phase_ = Phase::kAnswered;
    ended_ = true;
    return true;
  }
  if (!is_grpc_) {
    early_abort(415, Status(Code::kInvalidArgument, "invalid gRPC request content-type " + quote(bad_content_type_)));
  } else if (!bad_header_.ok()) {
    early_abort(400, bad_header_);
  } else if (!has_authority_) {
    early_abort(400, Status(Code::kInternal, "no host or :authority header present"));
  } else if (!verb_.empty()) {
    early_abort(405,
                Status(Code::kInternal, "Received a HEADERS frame with :method " + quote(verb_) + " which should be POST"));
  } else if (timeout_ && timeout_->count() <= 0) {
    early_abort(200, Status(Code::kDeadlineExceeded, "context deadline exceeded"));
  } else {
    return false;
  }
  return true;
}

void Call::headers_end(bool end_stream) {
  if (phase_ != Phase::kHeaders) {
    if (end_stream) this->end_stream();  // Trailers.
    return;
  }
  if (!is_call()) {
    begin_http();
  } else {
    phase_ = Phase::kAnswered;
    if (!refuse_headers()) dispatch();
  }
  if (phase_ == Phase::kStreaming || phase_ == Phase::kHttp) restore_window();
  if (end_stream) this->end_stream();
}

// A port that serves both tells by the content type. In clear text the path of a method makes a call, too: there etcd answers
// whatever comes over HTTP/2 as a call.
bool Call::is_call() const {
  const ServerOptions& options = connection_->options();
  if (!options.serve_http || core_->http_handler == nullptr) return true;
  if (!options.serve_grpc) return false;
  if (is_grpc_ || bad_content_type_.find(kPlainContentType.value) != std::string::npos) return true;
  return !connection_->is_tls() && connection_->find_method(path_) != nullptr;
}

void Call::begin_http() {
  phase_ = Phase::kHttp;
  HttpRequest request;
  request.method = verb_.empty() ? "POST" : verb_;
  request.target = path_;
  request.headers = take_metadata();
  request.headers.add("host", authority_);
  if (timeout_ && timeout_->count() > 0) {
    request.headers.add("grpc-timeout", std::to_string(std::chrono::nanoseconds(*timeout_).count()) + "n");
  }
  const std::string_view content_type = is_grpc_ ? kPlainContentType.value : std::string_view(bad_content_type_);
  if (!content_type.empty()) request.headers.add("content-type", std::string(content_type));
  request.peer = peer_->address;
  request.tls_common_name = peer_->tls_common_name;
  request.secure = connection_->is_tls();
  request.connection = peer_->account;
  http_ = std::make_shared<Http2Request>(loop_, core_, connection_, id_, std::move(request));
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
  reader_.reset(connection_->options().message_bytes_max);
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
  if (method_->stream) {
    if (connection_->has_client_left()) return end_with(client_gone());
    phase_ = Phase::kStreaming;
    connection_->backlog().add_urgent_stream(id_);
    home_active_ = true;
    tell_home(CallMessage::Kind::kStream);
  } else {
    phase_ = Phase::kRequest;
  }
}

void Call::fire_deadline() {
  if (connection_ == nullptr || (ended_ && queued_ == 0)) return;
  close_why_ = Status(Code::kDeadlineExceeded, "context deadline exceeded");
  cancelled_.store(true, std::memory_order_relaxed);
  // A client whose own clock is not there yet takes a reset for a cancellation, so it is told the status. Inside of a message
  // that cannot be.
  if (!ended_ && queued_ == 0 && source_left_ == 0) return end_with(close_why_);
  phase_ = Phase::kAnswered;
  ended_ = true;
  connection_->session().reset(id_, ErrorCode::kCancel);
  connection_->mark_dirty();
}

// --- request ------------------------------------------------------------------------------------------------------------

void Call::data(std::string_view bytes) {
  if (phase_ == Phase::kHttp) return http_->data(bytes);
  if (phase_ == Phase::kRequest) {
    read_unary(bytes);
  } else if (phase_ == Phase::kStreaming && !request_broken_ && !ended_) {
    owed_bytes_ += bytes.size();
    backlog_.append(bytes);
    read_messages();
  }
  // Otherwise nobody wants it: no credit is given back, so little more can come.
}

void Call::read_unary(std::string_view bytes) {
  owed_bytes_ += bytes.size();
  for (;;) {
    switch (reader_.next(&bytes)) {
      case MessageReader::Got::kMore:
        if (granted_) connection_->session().consumed(id_, std::exchange(owed_bytes_, 0));
        if (reserved_bytes_ > 0 && reader_.buffered_bytes() >= kGrowAtOnceBytes) {
          reader_.message().reserve(granted_ ? reader_.size() : connection_->first_window_bytes());
        }
        if (reader_.mid_message()) count_incomplete(std::min(reader_.size(), connection_->stream_window_bytes()));
        (void)hold_request_bytes(reader_.buffered_bytes(), held_bytes_ == 0 ? 0 : kHoldStepBytes);
        return;
      case MessageReader::Got::kPrefix:
        prefix_known();
        break;
      case MessageReader::Got::kTooLarge:
        request_broken(Status(Code::kResourceExhausted, reader_.error_text()));
        return;
      case MessageReader::Got::kMessage: {
        Status unpacked = unpack(reader_.message());
        if (!unpacked.ok()) return request_broken(std::move(unpacked));
        request_.swap(reader_.message());
        return dispatch_unary();  // What follows the message is ignored, as grpc-go does.
      }
    }
  }
}

// Flow control. A client may send as much as the stream's window, then waits for credit. We give credit back when somebody has
// taken the bytes, which for a unary call is the end of the message. So a message larger than the window would never arrive:
//
//   window 256 KB, message 1 MB:   256 KB arrive, the client waits for credit, and we for the message
//
// As soon as its length is known, which stands in its first five bytes, the connection is asked for a reservation. Once that is
// granted, credit is given back for each piece that arrives, before anybody has taken it.
void Call::prefix_known() {
  // The session returns credit in steps of half a window, so a later message of a stream can count on the other half only.
  const size_t window = phase_ == Phase::kRequest ? connection_->first_window_bytes() : connection_->stream_window_bytes() / 2;
  if (reserved_bytes_ == 0 && reader_.size() + kMessagePrefixBytes > window) {
    reserved_bytes_ = reader_.size();
    connection_->reserve(this);
  }
}

void Call::grant() {
  granted_ = true;
  restore_window();
  connection_->session().consumed(id_, std::exchange(owed_bytes_, 0));
  connection_->mark_dirty();
}

// Only unary requests without a reservation are held back. Keep-alives and watches must go on.
void Call::window_narrowed() {
  if (granted_ || phase_ == Phase::kStreaming || phase_ == Phase::kHttp) {
    restore_window();
  } else if (phase_ == Phase::kRequest && reader_.mid_message()) {
    prefix_known();
  }
}

void Call::restore_window() {
  const uint32_t missing = connection_->stream_window_bytes() - connection_->first_window_bytes();
  if (missing > 0 && !std::exchange(window_restored_, true)) connection_->session().widen_window(id_, missing);
}

void Call::count_incomplete(size_t bytes) {
  connection_->remove_incomplete(std::exchange(incomplete_bytes_, bytes));
  connection_->add_incomplete(bytes);
}

void Call::give_back_reservation() {
  if (reserved_bytes_ == 0) return;
  if (connection_ != nullptr) connection_->unreserve(this);
  reserved_bytes_ = 0;
  granted_ = false;
}

// Counts the request against the memory budget, unless it has grown by less than `step_bytes`. False: it has been refused.
bool Call::hold_request_bytes(size_t bytes, size_t step_bytes) {
  if (bytes < held_bytes_ + step_bytes && bytes >= held_bytes_) return true;
  if (peer_->account->hold_request(bytes, held_bytes_)) return true;
  request_broken(Status(Code::kResourceExhausted, "grpc: the server holds too many request bytes"));
  return false;
}

void Call::note_answered() {
  if (unanswered_bytes_ > 0) connection_->remove_unanswered(std::exchange(unanswered_bytes_, 0));
}

void Call::count_unsent() {
  const size_t queued = has_shared_bytes_ ? promised_bytes_ : queued_ >= kCallBytes ? queued_ : 0;
  peer_->account->hold_response(requested_bytes_ + queued, unsent_bytes_);
}

Status Call::unpack(std::string& message) {
  if (reader_.format() == 0) return Status();
  if (reader_.format() != 1) {
    return Status(Code::kInternal, "grpc: received unexpected payload format " + std::to_string(reader_.format()));
  }
  if (encoding_.empty() || encoding_ == "identity") {
    return Status(Code::kInternal, "grpc: compressed flag set with identity or empty encoding");
  }
  auto plain = gunzip(message, connection_->options().message_bytes_max);
  if (!plain.ok()) return plain.status();
  message = std::move(*plain);
  return Status();
}

// The request cannot be read on. A unary call is answered; a stream's handler learns it from read().
void Call::request_broken(Status why) {
  give_back_reservation();
  if (phase_ == Phase::kRequest) {
    end_with(std::move(why));
    return;
  }
  if (std::exchange(request_broken_, true)) return;
  CallMessage message;
  message.call = this;
  message.kind = CallMessage::Kind::kHalfClose;
  message.status = std::move(why);
  loop_->to_home(std::move(message));
}

void Call::dispatch_unary() {
  count_incomplete(0);
  // A write that has waited in the socket must not overtake what its client has done since it gave up.
  if (!method_->is_safe_to_retry && connection_->has_client_left()) return end_with(client_gone());
  if (!hold_request_bytes(request_.size() + kCallBytes, 0)) return;
  unanswered_bytes_ = held_bytes_;
  connection_->add_unanswered(unanswered_bytes_);
  connection_->add_open_call();
  is_open_call_ = true;
  phase_ = Phase::kAnswered;
  home_active_ = true;
  if (method_->preparer != nullptr && !loop_->is_home()) {
    prepared_ = method_->preparer(context_, request_);
    context_.prepared = prepared_.get();
  }
  tell_home(CallMessage::Kind::kUnary);
}

// Streams: cuts the backlog into messages while the handler's inbox has room. The credit for a message travels with it
// (`number`) and is given back when the handler reads it. So a handler that does not read stops its client, and the server
// holds at most a window and a full inbox for it.
void Call::read_messages() {
  std::string_view input = backlog_;
  while (!request_broken_ && connection_ != nullptr && inbox_messages_ < kInboxMessagesMax && inbox_bytes_ < kInboxBytesMax) {
    const MessageReader::Got got = reader_.next(&input);
    if (got == MessageReader::Got::kMore) {
      if (granted_) connection_->session().consumed(id_, std::exchange(owed_bytes_, 0));
      break;
    }
    if (got == MessageReader::Got::kPrefix) {
      prefix_known();
    } else if (got == MessageReader::Got::kTooLarge) {
      request_broken(Status(Code::kResourceExhausted, reader_.error_text()));
    } else {
      Status unpacked = unpack(reader_.message());
      if (!unpacked.ok()) {
        request_broken(std::move(unpacked));
        break;
      }
      CallMessage message;
      message.call = this;
      message.kind = CallMessage::Kind::kMessage;
      message.number = std::min<size_t>(owed_bytes_, reader_.size() + kMessagePrefixBytes);
      message.bytes = std::move(reader_.message());
      owed_bytes_ -= message.number;
      ++inbox_messages_;
      inbox_bytes_ += message.bytes.size();
      give_back_reservation();
      loop_->to_home(std::move(message));
    }
  }
  if (connection_ == nullptr) return;
  backlog_.erase(0, backlog_.size() - input.size());
  (void)hold_request_bytes(inbox_bytes_ + backlog_.size() + reader_.buffered_bytes(), kHoldStepBytes);
  // The end of the request is told behind its last message, hence not while some of it waits for room.
  if (remote_ended_ && backlog_.empty() && !request_broken_ && !half_close_told_ && inbox_messages_ < kInboxMessagesMax) {
    half_close_told_ = true;
    if (reader_.mid_message()) return request_broken(Status(Code::kInternal, "unexpected EOF"));
    tell_home(CallMessage::Kind::kHalfClose);
  }
}

void Call::end_stream() {
  remote_ended_ = true;
  if (phase_ == Phase::kHttp) return http_->end_stream();
  if (phase_ == Phase::kRequest) {
    request_broken(Status(Code::kUnknown, reader_.mid_message() ? "unexpected EOF" : "EOF"));
  } else if (phase_ == Phase::kStreaming && !ended_) {
    read_messages();
  }
}

// --- answer -------------------------------------------------------------------------------------------------------------

// An answer is a queue of pieces, from which the HTTP/2 session takes as the client's window allows: ready() says how much
// there is of the first message, take() copies it into frames. share() copies all but long parts of what is shared: those are
// sent from where they are.
//
//   pieces_   [5 bytes of prefix | own | shared] [prefix | own] ...      `shared`: bytes that many watchers are sent
//                            ^ piece_offset_: so much of the first is sent
void Call::queue(Piece piece) {
  if (piece.shared == nullptr && piece.own.size() >= kLentBytesMin) {
    piece.shared = base::SpareBuffer::share(std::exchange(piece.own, {}));
  }
  queued_ += piece.size();
  pieces_.push_back(std::move(piece));
  count_unsent();
  if (!headers_sent_) {
    send_headers(/*only=*/false);
  } else {
    wake_sender();
  }
}

void Call::queue_message(std::string bytes, std::shared_ptr<const std::string> shared) {
  Piece piece;
  const size_t size = bytes.size() + (shared ? shared->size() : 0);
  const bool compressed = compresses() && size > 0 && size <= kCompressedBytesMax;
  if (compressed) {
    bytes = gzip(bytes, shared ? std::string_view(*shared) : std::string_view());
    shared.reset();
    piece.counted_bytes = kMessagePrefixBytes + size;
  }
  store_message_prefix(piece.prefix, compressed, static_cast<uint32_t>(bytes.size() + (shared ? shared->size() : 0)));
  piece.prefix_bytes = kMessagePrefixBytes;
  piece.own = std::move(bytes);
  piece.shared = std::move(shared);
  queue(std::move(piece));
}

// A long message is made as it is sent. A chunk is requested only when the stream's window has room for it, so a stream that
// the client does not read holds nothing, and takes none of the room of the connection's other streams:
//
//   ready() -> GrpcConnection::want_chunk() -> in turn: request_chunk() -> home makes it -> queue_chunk() -> give()
//
// The message's length is sent with its first chunk. Until then an error can still take the place of the message.
void Call::begin_long_message(uint64_t size, std::string head) {
  source_left_ = size - head.size();
  Piece piece;
  store_message_prefix(piece.prefix, false, static_cast<uint32_t>(size));
  piece.prefix_bytes = kMessagePrefixBytes;
  piece.own = std::move(head);
  if (source_left_ == 0) return queue(std::move(piece));
  unbegun_ = std::move(piece);
  headers_sent_ ? wake_sender() : send_headers(/*only=*/false);
}

void Call::request_chunk(size_t bytes_max) {
  if (ended_) return;
  const size_t window = connection_->session().send_window(id_);
  if (window <= queued_) {  // The session calls ready() when the window opens, unless it waits for resume().
    if (deferred_) wake_sender();
    return;
  }
  set_ahead(std::min<uint64_t>({bytes_max, window - queued_, source_left_}), promised_bytes_);
  tell_home(CallMessage::Kind::kPull, requested_bytes_);
}

void Call::queue_chunk(std::string own, std::shared_ptr<const std::string> shared) {
  Piece piece;
  piece.prefix_bytes = 0;
  piece.own = std::move(own);
  piece.shared = std::move(shared);
  VERIFY(piece.size() > 0 && piece.size() <= source_left_);
  source_left_ -= piece.size();
  has_shared_bytes_ |= piece.size() > requested_bytes_;
  set_ahead(0, promised_bytes_ + std::min(piece.size(), requested_bytes_));
  send_window_changed();
  if (unbegun_) queue(*std::exchange(unbegun_, std::nullopt));
  queue(std::move(piece));
  if (source_left_ == 0 && (has_source_ || !close_why_.ok())) end_with(close_why_);
}

// What the window no longer covers waits for this stream alone, and must not take the room of the connection's other streams.
void Call::send_window_changed() {
  if (promised_bytes_ > 0) set_ahead(requested_bytes_, std::min(promised_bytes_, connection_->session().send_window(id_)));
}

void Call::set_ahead(size_t requested, size_t promised) {
  connection_->change_ahead(requested_bytes_ + promised_bytes_, requested + promised);
  requested_bytes_ = requested;
  promised_bytes_ = promised;
  count_unsent();
}

// The session asks no more once ready() had nothing for it; it has to be told that there is something again.
void Call::wake_sender() {
  if (deferred_) {
    deferred_ = false;
    connection_->session().resume(id_);
  }
  connection_->mark_dirty();
}

bool Call::answers_like_http_server() const {
  return !connection_->options().tls_call_headers.empty() && connection_->is_tls();
}

// `only`: nothing but a status follows, so it goes with the headers ("trailers-only").
void Call::send_headers(bool only) {
  headers_sent_ = true;
  std::array<Header, 10> fields = {kStatus200, kPlainContentType};
  size_t n = 2;
  if (answers_like_http_server()) {
    only = false;
    for (const auto& [name, value] : connection_->options().tls_call_headers) fields.at(n++) = {name, value, true};
  }
  if (!subtype_.empty()) {
    if (content_type_.empty()) content_type_ = content_type(subtype_);
    fields[1] = {"content-type", content_type_};
  }
  if (!only && compresses()) fields.at(n++) = kGzipEncoding;
  if (only) {
    for (const Header& field : trailers()) fields[n++] = field;
  }
  const bool sent =
      connection_->session().submit_response(id_, std::span<const Header>(fields.data(), n), only ? nullptr : this);
  if (!sent) connection_->session().reset(id_, ErrorCode::kInternalError);
  connection_->mark_dirty();
}

// The status is final; it goes out after what is queued.
void Call::end_with(Status status) {
  if (ended_) return;
  ended_ = true;
  phase_ = Phase::kAnswered;
  status_ = std::move(status);
  loop_->timers().disarm(deadline_);
  if (headers_sent_) {
    wake_sender();
  } else {
    send_headers(/*only=*/true);
  }
}

// Messages of which nothing was sent yet are left out: whoever lost the right to a stream gets no more of it.
void Call::drop_unsent() {
  size_t begun = first_piece_ + (piece_offset_ > 0 ? 1 : 0);
  while (begun < pieces_.size() && pieces_[begun].prefix_bytes == 0) ++begun;
  for (size_t i = begun; i < pieces_.size(); ++i) queued_ -= pieces_[i].size();
  pieces_.resize(begun);
  set_ahead(requested_bytes_, std::min(promised_bytes_, queued_));
}

// An answer that is not from a handler; its HTTP status may tell more than 200.
void Call::early_abort(int http_status, Status status) {
  ended_ = true;
  headers_sent_ = true;
  status_ = std::move(status);
  const std::string number = std::to_string(http_status);
  content_type_ = content_type(subtype_);
  std::array<Header, 4> fields;
  fields[0] = {":status", number};
  fields[1] = {"content-type", content_type_};
  size_t n = 2;
  for (const Header& field : trailers()) fields[n++] = field;
  const bool sent = connection_->session().submit_response(id_, std::span<const Header>(fields.data(), n), nullptr);
  if (!sent) connection_->session().reset(id_, ErrorCode::kInternalError);
  connection_->mark_dirty();
}

std::span<const Header> Call::trailers() {
  if (status_.ok()) return std::span(kOkTrailers).first(answers_like_http_server() ? 1 : 2);
  status_number_ = std::to_string(static_cast<int>(status_.code()));
  status_text_ = encode_message(status_.text());
  // The text travels in a header block, which is bounded.
  constexpr size_t kStatusTextBytesMax = 32 * 1024;
  if (status_text_.size() > kStatusTextBytesMax) status_text_.resize(kStatusTextBytesMax);
  trailer_fields_[0] = {"grpc-status", status_number_};
  trailer_fields_[1] = {"grpc-message", status_text_};
  return trailer_fields_;
}

http2::Body::Ready Call::ready() {
  if (source_left_ > 0 && !ended_ && requested_bytes_ == 0 && queued_ < http2::kFrameBytesMax && !chunk_turn) {
    // Finishing what has begun keeps few large values in memory at a time.
    connection_->want_chunk(this, /*goes_first=*/!unbegun_ && source_left_ <= kNearlyDoneBytes);
  }
  Ready now;
  now.bytes = next_frame_bytes();
  now.end = ended_ && now.bytes == queued_;
  deferred_ = now.bytes == 0 && !now.end;
  return now;
}

// A DATA frame ends with its message, as in grpc-go. Hand-written clients decode one message from each frame.
size_t Call::next_frame_bytes() const {
  size_t end = 0;
  for (size_t i = first_piece_; i < pieces_.size() && end < piece_offset_ + http2::kFrameBytesMax; ++i) {
    if (i > first_piece_ && pieces_[i].prefix_bytes != 0) break;
    end += pieces_[i].size();
  }
  return end - piece_offset_;
}

void Call::give(size_t size, std::string& out, http2::SharedParts* shared) {
  VERIFY(size <= queued_);
  queued_ -= size;
  promised_bytes_ > 0 ? set_ahead(requested_bytes_, promised_bytes_ - std::min(promised_bytes_, size)) : count_unsent();
  size_t left = size, drained = 0;
  // `owner`: of the part; null: nobody keeps it.
  const auto add = [&](std::string_view part, size_t before, const std::shared_ptr<const std::string>& owner) {
    if (left == 0 || piece_offset_ >= before + part.size()) return;
    part = part.substr(piece_offset_ - before, left);
    if (owner != nullptr && shared != nullptr && part.size() >= kSharedBytesMin) {
      shared->push_back({out.size(), part, owner});
    } else {
      out.append(part);
    }
    left -= part.size();
    piece_offset_ += part.size();
  };
  while (left > 0) {
    Piece& piece = pieces_[first_piece_];
    const size_t left_before = left;
    add({piece.prefix, piece.prefix_bytes}, 0, nullptr);
    add(piece.own, piece.prefix_bytes, nullptr);
    if (piece.shared) add(*piece.shared, piece.prefix_bytes + piece.own.size(), piece.shared);
    if (piece.counted_bytes == 0) drained += left_before - left;
    if (piece_offset_ < piece.size()) continue;
    drained += piece.counted_bytes;
    piece_offset_ = 0;
    piece.shared.reset();
    ++first_piece_;
  }
  // What is sent leaves the vector in large steps, so that a long queue costs no more a piece than a short one.
  if (first_piece_ == pieces_.size()) {
    pieces_.clear();
    first_piece_ = 0;
  } else if (first_piece_ > 64 && first_piece_ > pieces_.size() / 2) {
    pieces_.erase(pieces_.begin(), pieces_.begin() + static_cast<std::ptrdiff_t>(first_piece_));
    first_piece_ = 0;
  }
  if (drained > 0 && method_ != nullptr && method_->stream && !told_dead_) tell_home(CallMessage::Kind::kDrained, drained);
}

// --- the end --------------------------------------------------------------------------------------------------------------

void Call::stop(const Status& why) {
  if (method_ == nullptr || !method_->stream || ended_ || connection_ == nullptr) return;
  close_why_ = why;
  if (source_left_ == 0 || unbegun_) end_with(why);  // Else after the message: clients report no status inside of one.
}

// The stream is gone, but the home half may be at work for it. The call goes back to the pool when both are through:
//   1. a unary handler ends by kReply or kFailure, as if somebody listened;
//   2. who may still send more (a stream's handler, a source) is told kDead, and answers kReleased.
void Call::stream_closed(const Status& why) {
  if (http_ != nullptr) http_->stream_closed();
  if (method_ != nullptr && method_->stream) connection_->backlog().remove_urgent_stream(id_);
  give_back_reservation();
  count_incomplete(0);
  note_answered();
  if (std::exchange(is_open_call_, false)) connection_->remove_open_call();
  if (source_left_ > 0 || promised_bytes_ > 0) {
    connection_->withdraw_chunk(this);
    set_ahead(0, 0);
  }
  // A unary request stays in memory until its handler is done, also if the client has cancelled it.
  if (!home_active_ || method_->stream) peer_->account->release_request(held_bytes_);
  connection_ = nullptr;
  loop_->timers().disarm(deadline_);
  pieces_.clear();
  first_piece_ = piece_offset_ = queued_ = 0;
  count_unsent();
  if (!home_active_) return settle();
  cancelled_.store(true, std::memory_order_relaxed);
  if (has_source_ || method_->stream) tell_dead(close_why_.ok() ? why : close_why_);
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
  peer_->account->release_request(held_bytes_);
  loop_->recycle(this);
}

void Call::receive_at_owner(CallMessage message) {
  using Kind = CallMessage::Kind;
  const bool open = connection_ != nullptr && !ended_;
  note_answered();  // The first message of a unary handler is its answer.
  switch (message.kind) {
    case Kind::kReply:
      home_active_ = false;
      unsent_bytes_ += message.number;
      if (open) {
        queue_message(std::move(message.bytes), nullptr);
        end_with(Status());
      } else {
        count_unsent();
      }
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
      begin_long_message(message.number, {});
      if (source_left_ == 0) end_with(Status());
      break;
    case Kind::kChunk:
    case Kind::kPart:
      if (open) {
        queue_chunk(std::move(message.bytes), std::move(message.shared));
      } else if (connection_ != nullptr) {
        set_ahead(0, promised_bytes_);
      }
      break;
    case Kind::kChunkError:
    case Kind::kEnd:
      if (connection_ != nullptr) set_ahead(0, promised_bytes_);
      if (open && has_source_ && !unbegun_ && message.status.code() == Code::kUnavailable) {
        // Clients report no status inside of a message, but they take this reset for kUnavailable and repeat the call.
        ended_ = true;
        connection_->session().reset(id_, ErrorCode::kRefusedStream);
        return connection_->mark_dirty();
      }
      if (open && message.kind == Kind::kEnd && message.number != 0) drop_unsent();
      if (open) end_with(std::move(message.status));
      break;
    case Kind::kSend:
      has_shared_bytes_ |= message.shared != nullptr;
      if (open && message.number == 0) {
        queue_message(std::move(message.bytes), std::move(message.shared));
      } else if (open) {
        begin_long_message(message.number, std::move(message.bytes));
      } else if (!told_dead_) {
        tell_home(Kind::kDrained, kMessagePrefixBytes + message.bytes.size() + (message.shared ? message.shared->size() : 0));
      }
      break;
    case Kind::kConsumed:
      --inbox_messages_;
      if (connection_ == nullptr) break;
      connection_->session().consumed(id_, message.number);
      connection_->mark_dirty();
      if (!ended_) read_messages();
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
