// One HTTP/2 connection that carries gRPC calls: socket and session, flow of bytes in turns, keepalive, limits, drain.
// A turn: one read, all frames in it, then one send of everything that is ready. Owner: its loop's thread.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "http2/frame_backlog.h"
#include "http2/session.h"
#include "net/timer_queue.h"
#include "net/wake.h"
#include "rpc/call.h"
#include "rpc/connection.h"

namespace rpc {

inline constexpr size_t kDrainBytes = 128 * 1024;                 // handed to the socket at a time,
inline constexpr size_t kDrainFastBytes = 256 * 1024;             // of a connection that took so much without a wait:
inline constexpr size_t kFastAfterBytes = 8 * 1024 * 1024;        // more than the kernel holds for one that does not read
inline constexpr size_t kSendBytesPerTurnMax = 1024 * 1024;       // then other connections get their turn
inline constexpr size_t kReadWhileBlockedBytesMax = 1024 * 1024;  // read from a peer that does not take our output
// Of the long messages of one connection, so much may be requested or wait to be sent, and one chunk more.
inline constexpr size_t kAheadBytesMax = 512 * 1024;
// A connection that is slowed down for lack of memory is still read this often, for its pings, resets and window updates.
inline constexpr auto kReadPauseMax = std::chrono::milliseconds(100);
inline constexpr int kPingStrikesMax = 2;
inline constexpr auto kIdlePingInterval = std::chrono::hours(2);  // pings allowed without a stream

class GrpcConnection final : public Connection, private http2::Events {
 public:
  GrpcConnection(std::shared_ptr<NetLoop> loop, std::shared_ptr<ServerCore> core, std::shared_ptr<const ServerOptions> options,
                 std::unique_ptr<net::Stream> stream);
  ~GrpcConnection() override;

  // Serves until the connection ends. `first`: bytes already read.
  asio::awaitable<void> run(std::string first);

  void flush() override;
  void drain() override;
  void abort() override;
  void go_on() override;
  bool is_patient() const override { return last_method_ != nullptr && last_method_->pace == Pace::kPatient; }

  // --- for Call
  http2::Session& session() { return session_; }
  http2::FrameBacklog& backlog() { return backlog_; }
  ServerCore& core() { return *core_; }
  // As Registry::find; most calls of a connection are of the method of the one before.
  const Method* find_method(std::string_view path) {
    if (last_method_ == nullptr || last_method_->path != path) last_method_ = core_->registry.find(path);
    return last_method_;
  }
  const ServerOptions& options() const { return *options_; }
  bool is_tls() const { return stream_->is_tls(); }
  // Whether the client has closed the connection behind the bytes that are being read. Asks the socket once for each read.
  bool has_client_left() {
    if (!has_client_left_) has_client_left_ = stream_->has_peer_closed();
    return *has_client_left_;
  }
  void mark_dirty();
  MemoryAccount& account() { return *peer_->account; }
  // The window that a stream starts with, and that of a stream which is not held back. They differ after narrow_windows().
  uint32_t first_window_bytes() const { return first_window_bytes_; }
  uint32_t stream_window_bytes() const { return stream_window_bytes_; }
  // Count what the client may send, without a reservation, for the unary requests that have arrived in part.
  void add_incomplete(size_t bytes) { incomplete_bytes_ += bytes; }
  void remove_incomplete(size_t bytes) { incomplete_bytes_ -= bytes; }
  // A request is larger than a stream's window: the call gets credit now, or in turn when others are done.
  void reserve(Call* call) { loop_->reservations().request(reservations_, call); }
  void unreserve(Call* call) { loop_->reservations().release(reservations_, call); }
  // Count the complete unary requests that have no response yet.
  void add_unanswered(size_t bytes) { unanswered_bytes_ += bytes; }
  void remove_unanswered(size_t bytes);
  // Unary calls from their complete request until their response has been sent.
  void add_open_call() { ++open_calls_; }
  void remove_open_call();
  // Calls Call::request_chunk() in turn, when the connection has room for another chunk.
  void want_chunk(Call* call, bool goes_first) {
    call->chunk_turn = chunk_turns_.insert(goes_first ? chunk_turns_.begin() : chunk_turns_.end(), call);
  }
  void withdraw_chunk(Call* call) {
    if (call->chunk_turn) chunk_turns_.erase(*std::exchange(call->chunk_turn, std::nullopt));
  }
  // A call's chunks that are requested or unsent have changed from `before` to `after` bytes.
  void change_ahead(size_t before, size_t after);

 private:
  void* on_stream_begin(http2::StreamId id) override;
  void on_header(void* stream, std::string_view name, std::string_view value) override;
  void on_headers_end(void* stream, http2::HeadersKind kind, bool end_stream) override;
  void on_data(void* stream, std::string_view data) override;
  void on_end_stream(void* stream) override;
  void on_stream_close(void* stream, http2::ErrorCode error) override;
  void on_ping(std::string_view eight_bytes, bool ack) override;
  void on_settings(uint32_t) override;
  void on_progress_sent() override { forgive_pings_ = true; }

  bool should_narrow_windows() const;
  void narrow_windows();
  bool should_pause() const;
  asio::awaitable<void> pause();
  bool should_hold_new_calls() const;
  bool is_backlog_full() const;
  bool serve_backlog(size_t bytes_min);
  void schedule_backlog();
  void fire_backlog_timer();
  void request_chunks();
  bool read_some();
  bool feed(std::string_view bytes);
  bool feed_session(std::string_view bytes);
  bool send(std::string_view bytes, const http2::SharedParts& shared);
  asio::awaitable<void> send_rest();
  void begin_linger();
  asio::awaitable<void> linger();
  void close_all(const base::Status& why);
  void fire_timer();
  void second_goaway();

  const std::shared_ptr<NetLoop> loop_;
  const std::shared_ptr<ServerCore> core_;
  const std::shared_ptr<const ServerOptions> options_;
  const std::unique_ptr<net::Stream> stream_;
  PeerInfo* peer_;
  const Method* last_method_ = nullptr;
  const uint32_t stream_window_bytes_;
  uint32_t first_window_bytes_ = stream_window_bytes_;
  http2::Session session_;
  std::vector<Call*> calls_;      // open streams
  Reservations::Client reservations_;
  size_t incomplete_bytes_ = 0;
  size_t unanswered_bytes_ = 0, open_calls_ = 0;
  std::list<Call*> chunk_turns_;
  size_t ahead_bytes_ = 0;
  http2::FrameBacklog backlog_;
  size_t backlog_held_bytes_ = 0;  // counted in the account
  bool is_backlog_due_ = false;    // backlog_timer_ is set to the shorter of its delays

  std::optional<bool> has_client_left_;
  bool reading_ = false;  // go_on() has not seen the end
  bool in_turn_ = false;  // feed or drain is running: no second one inside
  bool blocked_ = false;  // rest_ waits for the socket
  bool closed_ = false;
  bool over_ = false;  // the calls are gone; what the socket has not taken yet still leaves
  std::string rest_;
  size_t rest_sent_ = 0;
  size_t read_while_blocked_ = 0;
  size_t sent_unblocked_ = 0;  // since it was blocked
  net::Wake unblocked_, my_turn_;
  net::Timer timer_;  // first bytes, then keepalive, then drain, then linger
  net::Timer pause_timer_;  // armed while reading is paused
  net::Timer backlog_timer_;

  enum class Stage { kOpening, kOpen, kDraining, kDrained, kLingering };
  Stage stage_ = Stage::kOpening;
  base::Instant last_read_{};
  base::Instant last_ping_{};
  int ping_strikes_ = 0;
  bool forgive_pings_ = false;
  bool ping_unanswered_ = false;
};

}  // namespace rpc
