// One gRPC call on the server, in two halves that may live on different threads:
//
//   owner half (the connection's loop): the request's headers, the deadline, a CallInput and a CallOutput
//   home half (the home loop): the handler's view: UnaryCall, ServerStream or Source
//
// They talk by CallMessage only, so a field belongs to one half (marked below), but for the atomic ones. Calls are pooled: one
// goes back when the stream is closed and the home half has said that it is done (kReply, kFailure or kReleased).
// A home half that needs more than one message (stream, source) is always told kDead, exactly once, and answers kReleased
// after it: so nothing is under way to a call that goes back to the pool.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>

#include "http2/session.h"
#include "net/timer_queue.h"
#include "rpc/call_input.h"
#include "rpc/call_output.h"
#include "rpc/connection.h"
#include "rpc/net_loop.h"
#include "rpc/server.h"

namespace rpc {

class GrpcConnection;
class Http2Request;
class StreamHandle;

class Call final : public detail::UnaryState {
 public:
  Call(std::shared_ptr<NetLoop> loop, std::shared_ptr<ServerCore> core);
  ~Call();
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
  // Whether it holds request memory until its client opens a window or goes on with a duplex body.
  bool awaits_client() const;
  CallInput& input() { return input_; }
  CallOutput& output() { return output_; }
  size_t list_slot = 0;  // the connection's, to remove it in O(1)

  // --- called by CallInput and CallOutput
  void on_request();
  void on_message(std::string bytes, size_t credit);
  // `why` is ok if the client has half-closed a stream.
  void on_input_end(base::Status why);
  void on_chunk_wanted(size_t bytes_max) { tell_home(CallMessage::Kind::kPull, bytes_max); }
  void on_sent(size_t bytes) {
    if (is_stream() && !told_dead_) tell_home(CallMessage::Kind::kDrained, bytes);
  }

  void receive_at_owner(CallMessage message);
  // Ready for the next stream. REQUIRES: both halves are done.
  void clear();

  // --- home half ------------------------------------------------------------------------------------------------------
  void receive_at_home(CallMessage message);
  void send_to_owner(CallMessage::Kind kind, uint64_t number = 0) {
    CallMessage message;
    message.call = this;
    message.kind = kind;
    message.number = number;
    loop_->to_owner(std::move(message));
  }
  const CallContext& context() const override { return context_; }
  std::string_view request() const override { return input_.request(); }
  bool cancelled() const override { return cancelled_.load(std::memory_order_relaxed); }
  void finish(std::string message) override;
  void finish(base::Status status) override;
  void finish(std::unique_ptr<Source> source) override;
  NetLoop& loop() { return *loop_; }
  Metadata take_metadata() { return std::move(metadata_); }

 private:
  friend class StreamHandle;

  void fire_deadline();
  void grpc_header(std::string_view name, std::string_view value);
  bool is_call() const;
  bool is_stream() const { return method_ != nullptr && method_->stream; }
  void begin_http();
  bool refuse_headers();
  void dispatch();
  void end_with(base::Status status);
  void settle();
  void tell_home(CallMessage::Kind kind, uint64_t number = 0);
  void tell_dead(base::Status why);

  void pull(size_t max, std::string gathered = {});
  void chunk_done(base::Result<Chunk> chunk);
  void begin_observed();
  void observe_end(const base::Status& status, std::string_view response, const Source* source);

  const std::shared_ptr<NetLoop> loop_;

  // --- owner's fields
  GrpcConnection* connection_ = nullptr;  // null once the stream is closed
  http2::StreamId id_ = 0;
  PeerInfo* peer_ = nullptr;
  const Method* method_ = nullptr;
  bool has_headers_ = false;
  bool home_active_ = false;  // the home half has been started and has not said that it is done
  bool told_dead_ = false;
  bool has_source_ = false;
  std::string path_, authority_, verb_, bad_content_type_, encoding_;
  base::Status bad_header_;
  bool is_grpc_ = false;
  bool malformed_connection_ = false;
  bool has_authority_ = false;
  std::optional<base::Duration> timeout_;
  net::Timer deadline_;
  base::Status close_why_;  // set when we know better than the connection
  CallInput input_{*this};
  CallOutput output_{*this};
  std::shared_ptr<Http2Request> http_;  // not null: this is no gRPC call

  // --- written by the owner before kUnary or kStream, read by home after
  CallContext context_;
  Metadata metadata_;
  std::unique_ptr<const Prepared> prepared_;
  std::shared_ptr<ServerCore> core_;  // set once

  // --- home's fields
  std::unique_ptr<Source> source_;
  std::shared_ptr<StreamHandle> handle_;
  bool source_busy_ = false;
  bool source_dead_ = false;
  base::Instant began_{};
  Reservation reply_memory_{Use::kUnsent};  // until the owner has the kReply

  std::atomic<bool> cancelled_{false};
};

}  // namespace rpc
