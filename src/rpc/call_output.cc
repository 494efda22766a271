#include "rpc/call_output.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/verify.h"
#include "rpc/call.h"
#include "rpc/grpc_connection.h"
#include "rpc/grpc_text.h"

namespace rpc {

using base::Status;
using http2::ErrorCode;
using http2::Header;

namespace {

constexpr Header kStatus200 = {":status", "200", true};
constexpr Header kPlainContentType = {"content-type", kGrpcContentType, true};
constexpr Header kGzipEncoding = {"grpc-encoding", "gzip", true};
constexpr std::array<Header, 2> kOkTrailers = {{{"grpc-status", "0", true}, {"grpc-message", "", true}}};
constexpr size_t kSharedBytesMin = 4096;       // a shorter part costs less to copy than to name
constexpr size_t kNearlyDoneBytes = 2u << 20;  // of a long message that has begun
constexpr size_t kLentBytesMin = 16 * 1024;    // a longer piece goes to the socket from where it is
constexpr size_t kIdlePiecesMax = 16;          // for which an empty queue keeps room

}  // namespace

void CallOutput::begin(GrpcConnection& connection, http2::StreamId id) {
  connection_ = &connection;
  id_ = id;
  compresses_ = has_sent_headers_ = has_ended_ = has_shared_bytes_ = is_deferred_ = false;
  content_type_.clear();
  memory_.bind(connection.account());
}

// Go's HTTP server repeats it verbatim.
void CallOutput::set_content_type(std::string_view whole, const std::string& subtype) {
  content_type_ = answers_like_http_server() ? std::string(whole) : content_type(subtype);
}

void CallOutput::close() {
  if (source_left_ > 0 || promised_bytes_ > 0) {
    connection_->withdraw_chunk(this);
    set_ahead(0, 0);
    source_left_ = 0;
    unbegun_.reset();
  }
  pieces_.clear();
  first_piece_ = piece_offset_ = queued_ = 0;
  memory_.resize(0);
  has_ended_ = true;
  connection_ = nullptr;
}

void CallOutput::count_unsent() {
  const size_t queued = has_shared_bytes_ ? promised_bytes_ : queued_ >= kCallBytes ? queued_ : 0;
  memory_.resize(requested_bytes_ + queued);
}

void CallOutput::queue(Piece piece) {
  if (piece.shared == nullptr && piece.own.size() >= kLentBytesMin) {
    piece.shared = make_chunk(std::exchange(piece.own, {}));
  }
  queued_ += piece.size();
  pieces_.push_back(std::move(piece));
  count_unsent();
  if (!has_sent_headers_) {
    send_headers(/*only=*/false);
  } else {
    wake_sender();
  }
}

void CallOutput::queue_message(std::string bytes, std::shared_ptr<const std::string> shared) {
  has_shared_bytes_ |= shared != nullptr;
  Piece piece;
  const size_t size = bytes.size() + (shared ? shared->size() : 0);
  const bool compressed = compresses_ && size > 0 && size <= kCompressedBytesMax;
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

void CallOutput::begin_long_message(uint64_t size, std::string head) {
  source_left_ = size - head.size();
  Piece piece;
  store_message_prefix(piece.prefix, false, static_cast<uint32_t>(size));
  piece.prefix_bytes = kMessagePrefixBytes;
  piece.own = std::move(head);
  if (source_left_ == 0) return queue(std::move(piece));
  unbegun_ = std::move(piece);
  has_sent_headers_ ? wake_sender() : send_headers(/*only=*/false);
}

void CallOutput::request_chunk(size_t bytes_max) {
  if (has_ended_) return;
  const size_t window = connection_->session().send_window(id_);
  if (window <= queued_) {  // The session calls ready() when the window opens, unless it waits for resume().
    if (is_deferred_) wake_sender();
    return;
  }
  set_ahead(std::min<uint64_t>({bytes_max, window - queued_, source_left_}), promised_bytes_);
  call_.on_chunk_wanted(requested_bytes_);
}

void CallOutput::queue_chunk(Chunk chunk) {
  Piece piece;
  piece.prefix_bytes = 0;
  piece.shared = std::move(chunk);
  VERIFY(piece.size() > 0 && piece.size() <= source_left_);
  source_left_ -= piece.size();
  has_shared_bytes_ |= piece.size() > requested_bytes_;
  set_ahead(0, promised_bytes_ + std::min(piece.size(), requested_bytes_));
  send_window_changed();
  if (unbegun_) queue(*std::exchange(unbegun_, std::nullopt));
  queue(std::move(piece));
}

// What the window no longer covers waits for this stream alone, and must not take the room of the connection's other streams.
void CallOutput::send_window_changed() {
  if (promised_bytes_ > 0) set_ahead(requested_bytes_, std::min(promised_bytes_, connection_->session().send_window(id_)));
}

void CallOutput::set_ahead(size_t requested, size_t promised) {
  connection_->change_ahead(requested_bytes_ + promised_bytes_, requested + promised);
  requested_bytes_ = requested;
  promised_bytes_ = promised;
  count_unsent();
}

// The session asks no more once ready() had nothing for it; it has to be told that there is something again.
void CallOutput::wake_sender() {
  if (is_deferred_) {
    is_deferred_ = false;
    connection_->session().resume(id_);
  }
  connection_->mark_dirty();
}

bool CallOutput::answers_like_http_server() const {
  return !connection_->options().tls_call_headers.empty() && connection_->is_tls();
}

// `only`: nothing but a status follows, so it goes with the headers ("trailers-only").
void CallOutput::send_headers(bool only) {
  has_sent_headers_ = true;
  std::array<Header, 10> fields = {kStatus200, kPlainContentType};
  size_t n = 2;
  if (answers_like_http_server()) {
    only = false;
    for (const auto& [name, value] : connection_->options().tls_call_headers) fields.at(n++) = {name, value, true};
  }
  if (!content_type_.empty()) fields[1] = {"content-type", content_type_};
  if (!only && compresses_) fields.at(n++) = kGzipEncoding;
  if (only) {
    for (const Header& field : trailers()) fields[n++] = field;
  }
  submit({fields.data(), n}, /*has_body=*/!only);
}

void CallOutput::submit(std::span<const Header> fields, bool has_body) {
  http2::Session& session = connection_->session();
  if (!session.submit_response(id_, fields, has_body ? this : nullptr)) session.reset(id_, ErrorCode::kInternalError);
  connection_->mark_dirty();
}

void CallOutput::end(Status status) {
  if (has_ended_) return;
  has_ended_ = true;
  status_ = std::move(status);
  if (has_sent_headers_) {
    wake_sender();
  } else {
    send_headers(/*only=*/true);
  }
}

void CallOutput::drop_unsent() {
  size_t begun = first_piece_ + (piece_offset_ > 0 ? 1 : 0);
  while (begun < pieces_.size() && pieces_[begun].prefix_bytes == 0) ++begun;
  for (size_t i = begun; i < pieces_.size(); ++i) queued_ -= pieces_[i].size();
  pieces_.resize(begun);
  set_ahead(requested_bytes_, std::min(promised_bytes_, queued_));
}

void CallOutput::refuse(int http_status, Status status) {
  has_ended_ = has_sent_headers_ = true;
  status_ = std::move(status);
  const std::string number = std::to_string(http_status);
  std::array<Header, 4> fields = {Header{":status", number}, kPlainContentType};
  if (!content_type_.empty()) fields[1] = {"content-type", content_type_};
  size_t n = 2;
  for (const Header& field : trailers()) fields[n++] = field;
  submit({fields.data(), n}, /*has_body=*/false);
}

void CallOutput::reset(ErrorCode error) {
  has_ended_ = true;
  connection_->session().reset(id_, error);
  connection_->mark_dirty();
}

std::span<const Header> CallOutput::trailers() {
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

http2::Body::Ready CallOutput::ready() {
  if (source_left_ > 0 && !has_ended_ && requested_bytes_ == 0 && queued_ < http2::kFrameBytesMax && !chunk_turn) {
    // Finishing what has begun keeps few large values in memory at a time.
    connection_->want_chunk(this, /*goes_first=*/!unbegun_ && source_left_ <= kNearlyDoneBytes);
  }
  Ready now;
  now.bytes = next_frame_bytes();
  now.end = has_ended_ && now.bytes == queued_;
  is_deferred_ = now.bytes == 0 && !now.end;
  return now;
}

// A DATA frame ends with its message, as in grpc-go. Hand-written clients decode one message from each frame.
size_t CallOutput::next_frame_bytes() const {
  size_t end = 0;
  for (size_t i = first_piece_; i < pieces_.size() && end < piece_offset_ + http2::kFrameBytesMax; ++i) {
    if (i > first_piece_ && pieces_[i].prefix_bytes != 0) break;
    end += pieces_[i].size();
  }
  return end - piece_offset_;
}

void CallOutput::give(size_t size, std::string& out, http2::SharedParts* shared) {
  VERIFY(size <= queued_);
  queued_ -= size;
  if (promised_bytes_ > 0) {
    set_ahead(requested_bytes_, promised_bytes_ - std::min(promised_bytes_, size));
    connection_->note_read();
  } else {
    count_unsent();
  }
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
    if (pieces_.capacity() > kIdlePiecesMax) pieces_.shrink_to_fit();
    first_piece_ = 0;
  } else if (first_piece_ > 64 && first_piece_ > pieces_.size() / 2) {
    pieces_.erase(pieces_.begin(), pieces_.begin() + static_cast<std::ptrdiff_t>(first_piece_));
    first_piece_ = 0;
  }
  if (drained > 0) call_.on_sent(drained);
}

}  // namespace rpc
