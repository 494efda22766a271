// Input of a server connection that has been read but not yet given to its session. A request that waits here takes its bytes
// on the wire instead of a stream and a call, and frames that start no new work can overtake it:
//
//   backlog   HEADERS 7 | DATA 7 | DATA 1 | HEADERS 9 | PING | DATA 9       stream 1 is open and urgent
//   urgent    DATA 1 | PING
//
// Header blocks keep their order, as HPACK requires, and so do the data of each stream. Pure.
#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <string_view>

#include "http2/session.h"

namespace http2 {

class FrameBacklog {
 public:
  size_t size() const { return bytes_.size() - start_; }
  bool empty() const { return size() == 0; }

  // `bytes` go straight to the session. REQUIRES: empty().
  void pass(std::string_view bytes) { (void)follow(bytes, SIZE_MAX); }
  void add(std::string_view bytes) { bytes_.append(bytes); }
  // The oldest `bytes_min` bytes and the rest of their frame or header block, as far as they have arrived.
  std::string take(size_t bytes_min);
  // The client's pings and settings, its window updates and resets for what the session knows, and the data of urgent streams.
  std::string take_urgent();
  // The next take_urgent() also finds the frames of streams that have begun since it passed over them. That reads all bytes.
  void search_again() { searched_ = start_; }

  // REQUIRES: the session has the stream's header block.
  void add_urgent_stream(StreamId id);
  void remove_urgent_stream(StreamId id) { urgent_streams_.erase(id); }

 private:
  size_t follow(std::string_view bytes, size_t bytes_min);
  void begin_frame(const char* header);
  bool is_between_frames() const { return payload_left_ == 0 && header_.empty() && !in_header_block_; }
  bool is_urgent(const char* header) const;

  std::string bytes_;
  size_t start_ = 0;     // what is before has been taken
  size_t searched_ = 0;  // no urgent frame begins before
  std::set<StreamId> urgent_streams_;

  // Where the session is in its input.
  size_t payload_left_ = kClientPreface.size();
  std::string header_;  // of a frame, while it is incomplete
  bool in_header_block_ = false;
  StreamId last_stream_ = 0;  // the highest that has begun
};

}  // namespace http2
