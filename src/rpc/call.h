// One gRPC call on the server, in two halves that may live on different threads:
//
//   owner half (the connection's loop): the HTTP/2 stream, headers, message framing, deadline, what is queued to be sent
//   home half (the home loop): the handler's view: UnaryCall, ServerStream or ChunkSource
//
// They talk by CallMessage only, so a field belongs to one half (marked below), but for the atomic ones. Calls are pooled: one
// goes back when the stream is closed and the home half has said that it is done (kReply, kFailure or kReleased).
// A home half that needs more than one message (stream, source) is always told kDead, exactly once, and answers kReleased
// after it: so nothing is under way to a call that goes back to the pool.
#pragma once

#include <atomic>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "http2/session.h"
#include "net/timer_queue.h"
#include "rpc/connection.h"
#include "rpc/message_reader.h"
#include "rpc/net_loop.h"
#include "rpc/server.h"

namespace rpc {

class GrpcConnection;
class Http2Request;
class StreamHandle;

inline constexpr size_t kPooledBufferBytesMax = 16 * 1024;  // what a pooled call keeps of its buffers
// What a call takes without its messages. This covers a response that is shorter.
inline constexpr size_t kCallBytes = 2048;
inline constexpr size_t kCompressedBytesMax = 1 << 20;      // larger answers go plain: the loop must not stand still for them
// A stream handler that has not read so many request messages, or so many bytes of them, is handed no more.
inline constexpr size_t kInboxMessagesMax = 64, kInboxBytesMax = http2::kStreamWindowBytes;

class Call final : public detail::UnaryState, public http2::Body {
 public:
  Call(std::shared_ptr<NetLoop> loop, std::shared_ptr<ServerCore> core);
  ~Call() override;
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  // --- owner half: called by GrpcConnection ---------------------------------------------------------------------------
  void begin(GrpcConnection* connection, http2::StreamId id, PeerInfo* peer);
  void header(std::string_view name, std::string_view value);
  void headers_end(bool end_stream);
  void data(std::string_view bytes);
  void end_stream();
  // The stream is gone (`why` for the handler); the last call by the connection.
  void stream_closed(const base::Status& why);
  // The server stops: streaming calls end with `why`, unary ones go on.
  void stop(const base::Status& why);
  // More of the reserved window was granted by the connection.
  void grant();
  // The connection's first_window_bytes() has shrunk.
  void window_narrowed();
  // The client may have lowered the stream's send window.
  void send_window_changed();
  // The connection has room for `bytes_max` more of a message that is made as it is sent.
  void request_chunk(size_t bytes_max);
  http2::StreamId id() const { return id_; }
  uint32_t reserved_bytes() const { return reserved_bytes_; }
  bool granted() const { return granted_; }
  size_t list_slot = 0;  // the connection's, to remove it in O(1)
  std::optional<std::list<Call*>::iterator> chunk_turn;  // the connection's: set while the call waits for request_chunk()

  Ready ready() override;
  void take(size_t size, std::string& out) override { give(size, out, nullptr); }
  void share(size_t size, std::string& out, http2::SharedParts& shared) override { give(size, out, &shared); }
  std::span<const http2::Header> trailers() override;

  void receive_at_owner(CallMessage message);
  // Ready for the next stream. REQUIRES: both halves are done.
  void clear();

  // --- home half ------------------------------------------------------------------------------------------------------
  void receive_at_home(CallMessage message);
  // Starts to load what the home half reads first. The owner wrote it, so it is in another CPU's cache.
  void prefetch() const {
    for (const void* field :
         std::initializer_list<const void*>{this, &method_, &context_, &context_.prepared, &request_, &began_}) {
      __builtin_prefetch(field);
    }
  }
  void send_to_owner(CallMessage::Kind kind, uint64_t number = 0) {
    CallMessage message;
    message.call = this;
    message.kind = kind;
    message.number = number;
    loop_->to_owner(std::move(message));
  }
  const CallContext& context() const override { return context_; }
  std::string_view request() const override { return request_; }
  bool cancelled() const override { return cancelled_.load(std::memory_order_relaxed); }
  void finish(std::string message) override;
  void finish(base::Status status) override;
  void finish(std::unique_ptr<ChunkSource> source) override;
  NetLoop& loop() { return *loop_; }
  Metadata take_metadata() { return std::move(metadata_); }

 private:
  friend class StreamHandle;
  enum class Phase {
    kHeaders,  // the first header block
    kRequest,  // waiting for the request message (unary)
    kStreaming,
    kAnswered,  // the answer is known or being made; request bytes are ignored
    kHttp,      // no gRPC: http_ has it
  };
  struct Piece {
    char prefix[kMessagePrefixBytes];
    uint8_t prefix_bytes;  // 0 for a chunk in the middle of a message
    std::string own;
    std::shared_ptr<const std::string> shared;
    size_t counted_bytes = 0;  // of a compressed message: as its handler counted it
    size_t size() const { return prefix_bytes + own.size() + (shared ? shared->size() : 0); }
  };

  void fire_deadline();
  void grpc_header(std::string_view name, std::string_view value);
  bool is_call() const;
  bool compresses() const { return encoding_ == "gzip"; }
  void begin_http();
  bool refuse_headers();
  void dispatch();
  void read_messages();
  void read_unary(std::string_view bytes);
  base::Status unpack(std::string& message);
  void prefix_known();
  void restore_window();
  void count_incomplete(size_t bytes);
  void request_broken(base::Status why);
  void give_back_reservation();
  void dispatch_unary();
  void queue(Piece piece);
  size_t next_frame_bytes() const;
  void give(size_t size, std::string& out, http2::SharedParts* shared);
  void queue_message(std::string bytes, std::shared_ptr<const std::string> shared);
  void begin_long_message(uint64_t size, std::string head);
  void queue_chunk(std::string own, std::shared_ptr<const std::string> shared);
  void set_ahead(size_t requested, size_t promised);
  bool answers_like_http_server() const;
  void send_headers(bool only);
  void end_with(base::Status status);
  void drop_unsent();
  void early_abort(int http_status, base::Status status);
  void wake_sender();
  void settle();
  void tell_home(CallMessage::Kind kind, uint64_t number = 0);
  void tell_dead(base::Status why);
  bool hold_request_bytes(size_t bytes, size_t step_bytes);
  void note_answered();
  void count_unsent();

  void pull(size_t max, std::string gathered = {});
  void chunk_done(base::Result<std::string> chunk);
  void begin_observed();
  void observe_end(const base::Status& status, std::string_view response, const ChunkSource* source);

  const std::shared_ptr<NetLoop> loop_;

  // --- owner's fields
  GrpcConnection* connection_ = nullptr;  // null once the stream is closed
  http2::StreamId id_ = 0;
  PeerInfo* peer_ = nullptr;
  Phase phase_ = Phase::kHeaders;
  const Method* method_ = nullptr;
  bool home_active_ = false;  // the home half has been started and has not said that it is done
  bool told_dead_ = false;
  bool remote_ended_ = false;
  bool half_close_told_ = false;
  bool headers_sent_ = false;
  bool ended_ = false;  // status_ is final, nothing more is queued
  bool has_source_ = false;
  bool has_shared_bytes_ = false;  // of watch events, which have their own share of the budget
  bool granted_ = false;
  bool window_restored_ = false;
  bool deferred_ = false;  // the session waits for resume()
  bool request_broken_ = false;
  std::string path_, authority_, verb_, bad_content_type_, subtype_, encoding_;
  base::Status bad_header_;
  bool is_grpc_ = false;
  bool malformed_connection_ = false;
  bool has_authority_ = false;
  std::optional<base::Duration> timeout_;
  net::Timer deadline_;
  MessageReader reader_;
  std::string backlog_;        // request bytes of a stream not yet cut into messages
  size_t inbox_messages_ = 0;  // handed to home and not yet consumed
  size_t owed_bytes_ = 0;      // window credit for bytes that arrived
  uint32_t reserved_bytes_ = 0;
  size_t held_bytes_ = 0;        // of the request, counted in the connection's account
  size_t unsent_bytes_ = 0;      // of the response, likewise
  size_t incomplete_bytes_ = 0;  // counted in GrpcConnection::add_incomplete()
  size_t unanswered_bytes_ = 0;  // counted in GrpcConnection::add_unanswered()
  bool is_open_call_ = false;    // counted in GrpcConnection::add_open_call()
  std::vector<Piece> pieces_;
  size_t first_piece_ = 0, piece_offset_ = 0, queued_ = 0;
  uint64_t source_left_ = 0;      // of the message that is made as it is sent
  std::optional<Piece> unbegun_;  // the beginning of that message, until its first chunk arrives
  // Bytes of chunks that were requested from home, and that have arrived. The client's window covers them all.
  size_t requested_bytes_ = 0, promised_bytes_ = 0;
  base::Status status_;
  base::Status close_why_;  // set when we know better than the connection
  std::string content_type_, status_number_, status_text_;
  http2::Header trailer_fields_[2];
  std::shared_ptr<Http2Request> http_;

  // --- written by the owner before kUnary or kStream, read by home after
  CallContext context_;
  Metadata metadata_;
  std::string request_;
  std::unique_ptr<const Prepared> prepared_;
  std::shared_ptr<ServerCore> core_;  // set once

  // --- home's fields
  std::unique_ptr<ChunkSource> source_;
  std::shared_ptr<StreamHandle> handle_;
  bool source_busy_ = false;
  bool source_dead_ = false;
  base::Instant began_{};

  std::atomic<bool> cancelled_{false};
  std::atomic<size_t> inbox_bytes_{0};  // handed to the handler of a stream, which has not read them
};

}  // namespace rpc
