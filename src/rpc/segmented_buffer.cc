#include "rpc/segmented_buffer.h"

#include <algorithm>

namespace rpc {

size_t SegmentedBuffer::capacity() const {
  size_t bytes = 0;
  for (const std::string& segment : segments_) bytes += segment.capacity();
  return bytes;
}

// The first segments are short, because thousands of calls may each have received only a few bytes.
void SegmentedBuffer::append(std::string_view bytes) {
  size_ += bytes.size();
  while (!bytes.empty()) {
    const bool is_full = segments_.empty() || segments_.back().size() == segments_.back().capacity();
    if (is_full) segments_.emplace_back().reserve(std::min(size_, kSegmentBytes));
    std::string& segment = segments_.back();
    const std::string_view part = bytes.substr(0, segment.capacity() - segment.size());
    segment.append(part);
    bytes.remove_prefix(part.size());
  }
}

void SegmentedBuffer::move_to(std::string& out, std::string_view last) {
  if (size_ > 0) {
    out.reserve(out.size() + size_ + last.size());
    for (const std::string& segment : segments_) out.append(segment);
    clear();
  }
  out.append(last);
}

}  // namespace rpc
