// The outbound side of a gRPC call: its headers, its messages and its status. Owner: the connection's loop.
//
// The messages are a queue of pieces, from which the HTTP/2 session takes as the client's window allows:
//
//   pieces_   [5 bytes of prefix | own | shared] [prefix | own] ...      `shared`: bytes that many watchers are sent
//                            ^ piece_offset_: so much of the first is sent
//
// A long message is made as it is sent. A chunk is requested only when the stream's window has room for it, so a stream that
// the client does not read holds nothing, and takes none of the room of the connection's other streams:
//
//   ready() -> GrpcConnection::want_chunk() -> in turn: request_chunk() -> home makes it -> queue_chunk() -> give()
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "http2/session.h"
#include "rpc/memory_budget.h"
#include "rpc/message_reader.h"
#include "rpc/source.h"

namespace rpc {

class Call;
class GrpcConnection;

inline constexpr size_t kCompressedBytesMax = 1 << 20;  // larger answers go plain: the loop must not stand still for them

class CallOutput final : public http2::Body {
 public:
  explicit CallOutput(Call& call) : call_(call) {}

  void begin(GrpcConnection& connection, http2::StreamId id);
  // Both as the request has them.
  void set_content_type(std::string_view whole, const std::string& subtype);
  void set_compressed() { compresses_ = true; }

  // The message is `bytes` and then `*shared`, which may be null.
  void queue_message(std::string bytes, std::shared_ptr<const std::string> shared);
  // The message's length is sent with its first chunk. Until then an error can still take the place of the message.
  void begin_long_message(uint64_t size, std::string head);
  void queue_chunk(Chunk chunk);
  // The chunk that was requested will not come.
  void cancel_chunk() { set_ahead(0, promised_bytes_); }
  // Leaves out the messages of which nothing was sent yet.
  void drop_unsent();
  // The status goes out after what is queued.
  void end(base::Status status);
  // A response that is not from a handler; its HTTP status may tell more than 200.
  void refuse(int http_status, base::Status status);
  void reset(http2::ErrorCode error);
  // The stream is gone. Ready for the next.
  void close();

  bool has_ended() const { return has_ended_; }
  bool is_drained() const { return queued_ == 0; }
  bool has_long_message() const { return source_left_ > 0; }
  // The client has a part of a message whose end is not made yet, so it would not report a status.
  bool is_inside_message() const { return has_long_message() && !unbegun_; }

  // --- for GrpcConnection
  // The connection has room for `bytes_max` more of the long message.
  void request_chunk(size_t bytes_max);
  // The client may have lowered the stream's send window.
  void send_window_changed();
  std::optional<std::list<CallOutput*>::iterator> chunk_turn;  // set while it waits for request_chunk()

  Ready ready() override;
  void take(size_t size, std::string& out) override { give(size, out, nullptr); }
  void share(size_t size, std::string& out, http2::SharedParts& shared) override { give(size, out, &shared); }
  std::span<const http2::Header> trailers() override;

 private:
  struct Piece {
    char prefix[kMessagePrefixBytes];
    uint8_t prefix_bytes;  // 0 for a chunk in the middle of a message
    std::string own;
    std::shared_ptr<const std::string> shared;
    size_t counted_bytes = 0;  // of a compressed message: as its handler counted it
    size_t size() const { return prefix_bytes + own.size() + (shared ? shared->size() : 0); }
  };

  void queue(Piece piece);
  size_t next_frame_bytes() const;
  void give(size_t size, std::string& out, http2::SharedParts* shared);
  void set_ahead(size_t requested, size_t promised);
  void count_unsent();
  bool answers_like_http_server() const;
  void send_headers(bool only);
  void submit(std::span<const http2::Header> fields, bool has_body);
  void wake_sender();

  Call& call_;
  GrpcConnection* connection_ = nullptr;
  http2::StreamId id_ = 0;
  bool compresses_ = false;
  bool has_sent_headers_ = false;
  bool has_ended_ = false;         // status_ is final, nothing more is queued
  bool has_shared_bytes_ = false;  // of watch events, which have reservations of their own
  bool is_deferred_ = false;       // the session waits for resume()
  std::vector<Piece> pieces_;
  size_t first_piece_ = 0, piece_offset_ = 0, queued_ = 0;
  Reservation memory_{Use::kUnsent};
  uint64_t source_left_ = 0;      // of the long message
  std::optional<Piece> unbegun_;  // the beginning of that message, until its first chunk arrives
  // Bytes of chunks that were requested from home, and that have arrived. The client's window covers them all.
  size_t requested_bytes_ = 0, promised_bytes_ = 0;
  base::Status status_;
  std::string content_type_, status_number_, status_text_;  // content_type_ empty: the plain one
  http2::Header trailer_fields_[2];
};

}  // namespace rpc
