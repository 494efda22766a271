// The inbound side of a gRPC call: cuts the stream's data into messages, inflates them, and counts their memory. Owner: the
// connection's loop, but for request() and take_from_inbox().
//
// A client may send as much as the stream's window, then waits for credit. The credit for a message of a streaming call is
// returned when its handler reads it, so a handler that does not read stops its client. A message that is larger than the
// window would then never arrive, so what has arrived of an incomplete message is credited early (Upload::expect()).
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "rpc/flow/intake.h"
#include "rpc/message_reader.h"

namespace rpc {

class Call;

// What a call takes without its messages. This covers a response that is shorter.
inline constexpr size_t kCallBytes = 2048;
// A stream handler that has not read so many request messages, or so many bytes of them, is handed no more.
inline constexpr size_t kInboxMessagesMax = 64, kInboxBytesMax = http2::kStreamWindowBytes;

class CallInput final : public Upload {
 public:
  explicit CallInput(Call& call) : call_(call) {}

  // Until then, and after stop(), data is dropped without credit, so little more can come.
  void open(bool is_stream, bool may_be_compressed, size_t message_bytes_max);
  void data(std::string_view bytes);
  void end();
  void stop();
  // The handler of a stream has read a message, which came with this credit.
  void consumed(size_t credit);
  // Ready for the next stream.
  void clear();

  // The message of a unary call, once it is whole.
  std::string_view request() const { return reader_.message(); }
  void take_from_inbox(size_t bytes) { inbox_bytes_ -= bytes; }

 private:
  enum class Mode : uint8_t { kClosed, kUnary, kStream };

  void on_admitted() override;
  void read_unary(std::string_view bytes);
  void read_messages();
  void await_rest();
  bool accept_message(size_t inflated_bytes_max);
  bool inflate(size_t bytes_max);
  void finish(base::Status why);

  Call& call_;
  Mode mode_ = Mode::kClosed;
  bool may_be_compressed_ = false;
  bool has_ended_ = false;
  bool awaits_memory_ = false;  // to inflate the reader's message
  size_t message_bytes_max_ = 0;
  MessageReader reader_;
  std::string unparsed_;       // of a stream, while its inbox is full
  size_t uncredited_ = 0;      // bytes that have arrived
  size_t inbox_messages_ = 0;  // handed to the handler, which has not read them
  std::atomic<size_t> inbox_bytes_{0};
};

}  // namespace rpc
