#include "rpc/call_input.h"

#include <algorithm>
#include <utility>

#include "rpc/call.h"
#include "rpc/grpc_connection.h"

namespace rpc {

using base::Code;
using base::Status;

namespace {

constexpr size_t kPooledBufferBytesMax = 16 * 1024;  // what a pooled call keeps of its buffers

void clear_buffer(std::string& buffer) {
  if (buffer.capacity() > kPooledBufferBytesMax) std::string().swap(buffer);
  buffer.clear();
}

}  // namespace

void CallInput::open(bool is_stream, bool may_be_compressed, size_t message_bytes_max) {
  mode_ = is_stream ? Mode::kStream : Mode::kUnary;
  may_be_compressed_ = may_be_compressed;
  message_bytes_max_ = message_bytes_max;
  reader_.reset(message_bytes_max);
  if (is_stream) keep_window_wide();
}

void CallInput::stop() {
  mode_ = Mode::kClosed;
  awaits_memory_ = false;
  expect_nothing();
}

void CallInput::clear() {
  has_ended_ = false;
  uncredited_ = inbox_messages_ = 0;
  inbox_bytes_.store(0, std::memory_order_relaxed);
  reader_.reset(0);
  clear_buffer(reader_.message());
  clear_buffer(unparsed_);
}

void CallInput::data(std::string_view bytes) {
  uncredited_ += bytes.size();
  if (mode_ == Mode::kUnary && !awaits_memory_) {
    read_unary(bytes);
  } else if (mode_ == Mode::kStream) {
    unparsed_.append(bytes);
    read_messages();
  }
}

void CallInput::end() {
  has_ended_ = true;
  if (mode_ == Mode::kUnary && !awaits_memory_) {
    finish(Status(Code::kUnknown, reader_.mid_message() ? "unexpected EOF" : "EOF"));
  } else if (mode_ == Mode::kStream) {
    read_messages();
  }
}

void CallInput::consumed(size_t credit) {
  --inbox_messages_;
  if (intake() == nullptr) return;
  intake()->connection().session().consumed(id(), credit);
  intake()->connection().mark_dirty();
  intake()->inflow().note_freed();
  read_messages();
}

// What follows the message is ignored, as grpc-go does.
void CallInput::read_unary(std::string_view bytes) {
  MessageReader::Got got = reader_.next(&bytes);
  if (got == MessageReader::Got::kPrefix) got = reader_.next(&bytes);
  if (got == MessageReader::Got::kTooLarge) return finish(Status(Code::kResourceExhausted, reader_.error_text()));
  if (got == MessageReader::Got::kMessage && accept_message(0)) return;
  hold(reader_.buffered_bytes());
  if (got == MessageReader::Got::kMore) await_rest();
}

void CallInput::read_messages() {
  std::string_view input = unparsed_;
  while (mode_ == Mode::kStream && !awaits_memory_ && inbox_messages_ < kInboxMessagesMax && inbox_bytes_ < kInboxBytesMax) {
    const MessageReader::Got got = reader_.next(&input);
    if (got == MessageReader::Got::kMessage) (void)accept_message(0);
    if (got == MessageReader::Got::kTooLarge) finish(Status(Code::kResourceExhausted, reader_.error_text()));
    if (got != MessageReader::Got::kMore) continue;
    await_rest();
    break;
  }
  unparsed_.erase(0, unparsed_.size() - input.size());
  if (unparsed_.empty()) unparsed_.shrink_to_fit();  // The stream may be idle for long.
  const size_t bytes = inbox_bytes_ + unparsed_.size() + reader_.buffered_bytes();
  hold(bytes < kCallBytes ? 0 : bytes);
  // The end of the request is reported after its last message, hence not while some of it waits for room.
  if (mode_ == Mode::kStream && has_ended_ && !awaits_memory_ && unparsed_.empty() && inbox_messages_ < kInboxMessagesMax) {
    finish(reader_.mid_message() ? Status(Code::kInternal, "unexpected EOF") : Status());
  }
}

void CallInput::await_rest() {
  if (!reader_.mid_message()) return;
  expect(reader_.size() - reader_.buffered_bytes(), std::exchange(uncredited_, 0));
}

// Hands the reader's message on. It may take `inflated_bytes_max`, or what is free. False: it has failed, or waits for memory.
bool CallInput::accept_message(size_t inflated_bytes_max) {
  expect_nothing();
  if (reader_.format() != 0 && !inflate(inflated_bytes_max)) return false;
  if (mode_ == Mode::kUnary) {
    mode_ = Mode::kClosed;
    hold(reader_.buffered_bytes() + kCallBytes);
    complete();
    call_.on_request();
    return true;
  }
  const size_t credit = std::min<size_t>(uncredited_, reader_.size() + kMessagePrefixBytes);
  uncredited_ -= credit;
  ++inbox_messages_;
  inbox_bytes_ += reader_.buffered_bytes();
  call_.on_message(std::exchange(reader_.message(), {}), credit);
  return true;
}

bool CallInput::inflate(size_t bytes_max) {
  if (reader_.format() != 1) {
    finish(Status(Code::kInternal, "grpc: received unexpected payload format " + std::to_string(reader_.format())));
    return false;
  }
  if (!may_be_compressed_) {
    finish(Status(Code::kInternal, "grpc: compressed flag set with identity or empty encoding"));
    return false;
  }
  bytes_max = std::min(std::max({bytes_max, intake()->inflow().free_bytes(), kCallBytes}), message_bytes_max_);
  base::Result<std::string> plain = gunzip(reader_.message(), bytes_max);
  if (plain.ok()) {
    reader_.message() = std::move(*plain);
  } else if (plain.status().code() == Code::kResourceExhausted && bytes_max < message_bytes_max_) {
    awaits_memory_ = true;
    await_memory(message_bytes_max_);
  } else {
    finish(plain.status());
  }
  return plain.ok();
}

void CallInput::on_admitted() {
  if (!std::exchange(awaits_memory_, false)) return;
  (void)accept_message(message_bytes_max_);
  if (mode_ == Mode::kStream) read_messages();
}

// Nothing more can be read. `why` is ok at the regular end of a stream.
void CallInput::finish(Status why) {
  stop();
  call_.on_input_end(std::move(why));
}

}  // namespace rpc
