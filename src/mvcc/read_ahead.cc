#include "mvcc/read_ahead.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/no_wait.h"
#include "mvcc/read_cost.h"

namespace mvcc {

ReadAhead::ReadAhead(const storage::View& view, size_t bytes_max, size_t* reserved_bytes)
    : bytes_max_(bytes_max), reserved_bytes_(reserved_bytes), reader_(std::make_unique<PairReader>(view)) {
  *reserved_bytes_ += bytes_max_;
}

bool ReadAhead::add(const Version& version) {
  if (bytes() + sizeof(PairReader::Target) + version.size > bytes_max_) return false;
  pairs_.push_back({version.revision(), version.size, nullptr});
  pair_bytes_ += version.size;
  return true;
}

void ReadAhead::finish_plan() {
  std::sort(pairs_.begin(), pairs_.end(), [](const auto& a, const auto& b) { return a.revision < b.revision; });
  buffer_ = std::make_unique_for_overwrite<char[]>(pair_bytes_);
  char* next = buffer_.get();
  for (PairReader::Target& pair : pairs_) pair.to = std::exchange(next, next + pair.bytes);
}

void ReadAhead::read_step() {
  const size_t count = std::min(pairs_.size() - pairs_read_, kStepUnits / kRowUnits);
  const base::NoWait no_wait;
  const base::Result<size_t> copied = reader_->copy(std::span(pairs_).subspan(pairs_read_, count));
  const bool is_whole = !base::NoWait::refused() && copied.ok() && *copied == count;
  if (is_whole) pairs_read_ += count;
  if (!is_whole || pairs_read_ == pairs_.size()) reader_.reset();
}

std::string_view ReadAhead::find(const Version& version) const {
  const Revision revision = version.revision();
  const std::span read = std::span(pairs_).first(pairs_read_);
  const auto found = std::ranges::partition_point(read, [&](const auto& pair) { return pair.revision < revision; });
  return found != read.end() && found->revision == revision ? std::string_view(found->to, found->bytes) : std::string_view();
}

}  // namespace mvcc
