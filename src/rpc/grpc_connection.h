// One HTTP/2 connection that carries gRPC calls: socket and session, flow of bytes in turns, keepalive, limits, drain.
// A turn: one read, all frames in it, then one send of everything that is ready. Owner: its loop's thread.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "http2/session.h"
#include "net/timer_queue.h"
#include "net/wake.h"
#include "rpc/call.h"
#include "rpc/connection.h"
#include "rpc/flow/intake.h"
#include "rpc/flow/send_monitor.h"

namespace rpc {

inline constexpr size_t kDrainBytes = 128 * 1024;                 // handed to the socket at a time,
inline constexpr size_t kDrainFastBytes = 256 * 1024;             // of a connection that took so much without a wait:
inline constexpr size_t kFastAfterBytes = 8 * 1024 * 1024;        // more than the kernel holds for one that does not read
inline constexpr size_t kSendBytesPerTurnMax = 1024 * 1024;       // then other connections get their turn
inline constexpr size_t kReadWhileBlockedBytesMax = 1024 * 1024;  // read from a peer that does not take our output
// Of the long messages of one connection, so much may be requested or wait to be sent, and one chunk more.
inline constexpr size_t kAheadBytesMax = 512 * 1024;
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
  void resume_input() override;
  bool awaits_client() const override;
  void go_on() override;
  bool is_patient() const override { return last_method_ != nullptr && last_method_->pace == Pace::kPatient; }

  // --- for Call
  http2::Session& session() { return session_; }
  Intake& intake() { return intake_; }
  ServerCore& core() { return *core_; }
  // As Registry::find; most calls of a connection are of the method of the one before.
  const Method* find_method(std::string_view path) {
    if (last_method_ == nullptr || last_method_->path != path) last_method_ = core_->registry.find(path);
    return last_method_;
  }
  const ServerOptions& options() const { return *options_; }
  bool is_tls() const { return stream_->is_tls(); }
  // Whether the client has closed the connection behind the bytes that are being read.
  bool has_client_left() const { return stream_->has_peer_closed(); }
  void mark_dirty();
  const MemoryAccount& account() const { return *peer_->account; }
  // The client has taken bytes of a long message.
  void note_read() { account().note_read(loop_->clock().now()); }
  // Calls CallOutput::request_chunk() in turn, when the connection has room for another chunk.
  void want_chunk(CallOutput* output, bool goes_first) {
    output->chunk_turn = chunk_turns_.insert(goes_first ? chunk_turns_.begin() : chunk_turns_.end(), output);
  }
  void withdraw_chunk(CallOutput* output) {
    if (output->chunk_turn) chunk_turns_.erase(*std::exchange(output->chunk_turn, std::nullopt));
  }
  // A call's chunks that are requested or unsent have changed from `before` to `after` bytes.
  void change_ahead(size_t before, size_t after);

  // --- for Intake
  const std::vector<Call*>& calls() const { return calls_; }
  // False: the connection is broken.
  bool feed_session(std::string_view bytes);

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

  void request_chunks();
  bool read_some();
  bool feed(std::string_view bytes);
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
  const std::unique_ptr<PeerInfo, void (*)(PeerInfo*)> peer_;
  const Method* last_method_ = nullptr;
  http2::Session session_;
  std::vector<Call*> calls_;  // open streams
  Intake intake_;
  SendMonitor send_monitor_;
  std::list<CallOutput*> chunk_turns_;
  size_t ahead_bytes_ = 0;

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

  enum class Stage { kOpening, kOpen, kDraining, kDrained, kLingering };
  Stage stage_ = Stage::kOpening;
  base::Instant last_read_{};
  base::Instant last_ping_{};
  int ping_strikes_ = 0;
  bool forgive_pings_ = false;
  bool ping_unanswered_ = false;
};

}  // namespace rpc
