#include "member/integrity/applied_checksums.h"

#include <algorithm>
#include <utility>

#include "base/crc32c.h"

namespace member {

void AppliedChecksums::on_commit(int64_t /*main*/, std::span<const mvcc::Event> events) {
  for (const mvcc::Event& event : events) {
    const std::string_view pair = *event.pair;
    uint32_t crc = base::crc32c(pair.substr(0, kPairHeadBytes));
    if (pair.size() > kPairHeadBytes) crc = base::crc32c_extend(crc, pair.substr(pair.size() - kPairTailBytes));
    add(uint64_t{pair.size()} << 32 | crc);
    add(static_cast<uint64_t>(event.prev.main));
  }
}

// Both steps are invertible, so a single differing number always changes `current_`.
void AppliedChecksums::add(uint64_t number) {
  constexpr uint64_t kOddMultiplier = 0x9e3779b97f4a7c15;
  current_ = (current_ ^ number) * kOddMultiplier;
  current_ ^= current_ >> 32;
}

void AppliedChecksums::finish_entry(base::Index index, const std::map<base::NodeId, cluster::Member>& members) {
  if (index != end()) {
    checksums_.clear();
    first_ = index;
  }
  add(index.value());
  const uint64_t entry = std::exchange(current_, 0);
  for (const auto& [id, member] : members) add(member.is_learner ? ~id.value() : id.value());
  checksums_.push_back(static_cast<uint32_t>(entry ^ std::exchange(current_, 0)));
  if (checksums_.size() > kEntriesMax) {
    checksums_.pop_front();
    ++first_;
  }
}

ChecksumRun AppliedChecksums::since(base::Index from) const {
  const base::Index first = std::clamp(from, first_, end());
  return {first, {checksums_.begin() + static_cast<ptrdiff_t>(first - first_), checksums_.end()}};
}

}  // namespace member
