#include "http2/frame_backlog.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <cstdint>
#include <cstring>

namespace http2 {
namespace {

// RFC 9113 4.1: length (3 bytes), type, flags, stream (4 bytes).
struct FrameHeader {
  explicit FrameHeader(const char* header) : bytes(reinterpret_cast<const uint8_t*>(header)) {}
  size_t length() const { return size_t{bytes[0]} << 16 | size_t{bytes[1]} << 8 | bytes[2]; }
  uint8_t type() const { return bytes[3]; }
  bool has(uint8_t flag) const { return (bytes[4] & flag) != 0; }
  StreamId stream() const { return (bytes[5] & 0x7f) << 24 | bytes[6] << 16 | bytes[7] << 8 | bytes[8]; }
  const uint8_t* bytes;
};

}  // namespace

// Returns how many bytes were followed: all, or up to the first border of frames from `bytes_min` on.
size_t FrameBacklog::follow(std::string_view bytes, size_t bytes_min) {
  size_t at = 0;
  while (at < bytes.size() && (at < bytes_min || !is_between_frames())) {
    const size_t left = bytes.size() - at;
    if (payload_left_ > 0) {
      const size_t skipped = std::min(payload_left_, left);
      payload_left_ -= skipped;
      at += skipped;
    } else if (header_.empty() && left >= kFrameHeaderBytes) {
      begin_frame(bytes.data() + at);
      at += kFrameHeaderBytes;
    } else {
      header_ += bytes[at++];
      if (header_.size() < kFrameHeaderBytes) continue;
      begin_frame(header_.data());
      header_.clear();
    }
  }
  return at;
}

void FrameBacklog::begin_frame(const char* header) {
  const FrameHeader frame(header);
  payload_left_ = frame.length();
  const bool has_fields = frame.type() == NGHTTP2_HEADERS || frame.type() == NGHTTP2_CONTINUATION;
  in_header_block_ = has_fields && !frame.has(NGHTTP2_FLAG_END_HEADERS);
  if (has_fields) last_stream_ = std::max(last_stream_, frame.stream());
}

std::string FrameBacklog::take(size_t bytes_min) {
  std::string taken = bytes_.substr(start_, follow(std::string_view(bytes_).substr(start_), bytes_min));
  start_ += taken.size();
  searched_ = std::max(searched_, start_);
  if (start_ > size()) {
    bytes_.erase(0, start_);
    bytes_.shrink_to_fit();
    searched_ -= start_;
    start_ = 0;
  }
  return taken;
}

std::string FrameBacklog::take_urgent() {
  std::string urgent = take(0);
  size_t at = searched_;
  while (bytes_.size() - at >= kFrameHeaderBytes) {
    const char* frame = bytes_.data() + at;
    const size_t frame_bytes = kFrameHeaderBytes + FrameHeader(frame).length();
    if (bytes_.size() - at < frame_bytes) break;
    if (is_urgent(frame)) {
      urgent.append(frame, frame_bytes);
    } else {
      if (searched_ != at) std::memmove(bytes_.data() + searched_, frame, frame_bytes);
      searched_ += frame_bytes;
    }
    at += frame_bytes;
  }
  bytes_.erase(searched_, at - searched_);
  if (bytes_.empty()) bytes_.shrink_to_fit();
  return urgent;
}

// Acknowledgements keep their place, because they say that the frames before them were sent under the old rules.
bool FrameBacklog::is_urgent(const char* header) const {
  const FrameHeader frame(header);
  switch (frame.type()) {
    case NGHTTP2_PING:
    case NGHTTP2_SETTINGS:
      return !frame.has(NGHTTP2_FLAG_ACK);
    case NGHTTP2_WINDOW_UPDATE:
    case NGHTTP2_RST_STREAM:  // The session ignores the data that a reset has overtaken.
      return frame.stream() <= last_stream_;
    case NGHTTP2_DATA:
      return urgent_streams_.contains(frame.stream());
    default:
      return false;
  }
}

// The stream's frames that have arrived already must go first.
void FrameBacklog::add_urgent_stream(StreamId id) {
  urgent_streams_.insert(id);
  search_again();
}

}  // namespace http2
