// Cuts a stream of bytes into gRPC messages: one byte (0 plain, 1 compressed), four bytes length big-endian, the message.
// Pure. Memory grows with what has arrived, never with what a length promises.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "rpc/segmented_buffer.h"

namespace rpc {

inline constexpr size_t kMessagePrefixBytes = 5;

void store_message_prefix(char* to, bool compressed, uint32_t size);

class MessageReader {
 public:
  enum class Got {
    kMore,      // input used up
    kPrefix,    // the length has just become known: size()
    kMessage,   // complete: message()
    kTooLarge,  // the length is over the limit: error_text(); nothing more can be read
  };

  // Forgets everything.
  void reset(size_t bytes_max) {
    bytes_max_ = bytes_max;
    prefix_bytes_ = 0;
    arrived_.clear();
    message_.clear();
  }
  // Takes bytes off the front of `input` up to the next thing to tell.
  Got next(std::string_view* input);

  uint32_t size() const { return size_; }
  uint8_t format() const { return static_cast<uint8_t>(prefix_[0]); }
  // Since kMessage until the next call of next().
  std::string& message() { return message_; }
  const std::string& message() const { return message_; }
  // A prefix has arrived, but not all of its message. (grpc-go takes a cut prefix for a clean end.)
  bool mid_message() const { return prefix_bytes_ == kMessagePrefixBytes && !complete_; }
  size_t buffered_bytes() const { return arrived_.size() + message_.size(); }
  // Removes what has arrived of the message. What follows is then read as a shorter message. REQUIRES: mid_message().
  std::string take_arrived() {
    size_ -= static_cast<uint32_t>(buffered_bytes());
    arrived_.move_to(message_);
    return std::exchange(message_, {});
  }
  // "grpc: received message larger than max (N vs. MAX)".
  std::string error_text() const;

 private:
  size_t bytes_max_ = 0;
  uint32_t size_ = 0;
  char prefix_[kMessagePrefixBytes] = {};
  size_t prefix_bytes_ = 0;
  bool complete_ = false;
  SegmentedBuffer arrived_;  // until most of the message is there
  std::string message_;
};

// `first` and `second` behind each other, as one gzip member; quick rather than small.
std::string gzip(std::string_view first, std::string_view second = {});
// Undoes gzip. `bytes_max`: of the result. Errors as grpc-go words them.
base::Result<std::string> gunzip(std::string_view in, size_t bytes_max);

}  // namespace rpc
