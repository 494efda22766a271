#include "mvcc/read_ahead.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/no_wait.h"
#include "mvcc/read_cost.h"

namespace mvcc {

ReadAhead::ReadAhead(const storage::View& view, size_t bytes_max, size_t* reserved_bytes)
    : view_(view), bytes_max_(bytes_max), reserved_bytes_(reserved_bytes), reader_(std::make_unique<PairReader>(view)) {
  *reserved_bytes_ += bytes_max_;
}

bool ReadAhead::add(const Version& version) {
  if (bytes() + kSlotBytes + version.size > bytes_max_) return false;
  pairs_.push_back({nullptr, version, pairs_.size()});  // finish_plan() replaces the number by an offset.
  pair_bytes_ += version.size;
  return true;
}

void ReadAhead::finish_plan() {
  std::sort(pairs_.begin(), pairs_.end(),
            [](const auto& a, const auto& b) { return a.version.revision() < b.version.revision(); });
  std::vector<uint32_t> positions(pairs_.size() + 1);  // in the order of add()
  for (uint32_t i = 0; i < pairs_.size(); ++i) positions[pairs_[i].at] = i;
  added_next_.reserve(pairs_.size());
  for (const PairReader::Slot& pair : pairs_) added_next_.push_back(positions[pair.at + 1]);
  buffer_ = std::make_unique_for_overwrite<char[]>(pair_bytes_);
  size_t next = 0;
  for (PairReader::Slot& pair : pairs_) pair.at = std::exchange(next, next + pair.version.size);
}

std::span<const PairReader::Slot> ReadAhead::next_step() const {
  size_t end = pairs_read_;
  for (size_t units = 0; end < pairs_.size() && units < kStepUnits; ++end) units += read_units(pairs_[end].version.size);
  return std::span(pairs_).subspan(pairs_read_, end - pairs_read_);
}

void ReadAhead::read_step(const ColdRows* fetched) {
  const std::span<const PairReader::Slot> step = next_step();
  size_t copied = 0;
  if (fetched != nullptr) {
    for (; copied < step.size(); ++copied) {
      const auto pair = fetched->find(step[copied].version);
      if (pair == nullptr) break;
      pair->copy(buffer_.get() + step[copied].at, pair->size());
    }
  } else if (const base::Result<size_t> read = reader_->copy(step, buffer_.get()); base::NoWait::refused()) {
    reader_ = std::make_unique<PairReader>(view_);  // An iterator keeps the error of a refused read.
    return;
  } else if (read.ok()) {
    copied = *read;
  }
  pairs_read_ += copied;
  if (copied < step.size() || pairs_read_ == pairs_.size()) reader_.reset();
}

std::string_view ReadAhead::find(const Version& version) const {
  const Revision revision = version.revision();
  const std::span read = std::span(pairs_).first(pairs_read_);
  const auto is_at = [&](size_t position) { return position < read.size() && read[position].version.revision() == revision; };
  const auto is_earlier = [&](const PairReader::Slot& pair) { return pair.version.revision() < revision; };
  const size_t position =
      is_at(expected_) ? expected_ : static_cast<size_t>(std::ranges::partition_point(read, is_earlier) - read.begin());
  if (!is_at(position)) return {};
  expected_ = added_next_[position];
  return {buffer_.get() + read[position].at, read[position].version.size};
}

}  // namespace mvcc
