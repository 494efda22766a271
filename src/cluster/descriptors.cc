#include "cluster/descriptors.h"

#include <algorithm>

#include "base/verify.h"

namespace cluster {
namespace {

constexpr size_t kStoreFilesMin = 74;    // LevelDB's minimum
constexpr size_t kStoreFilesMax = 6000;  // enough for 8 GB of tables
constexpr size_t kMembersMax = 64;

}  // namespace

DescriptorShares share_descriptors(size_t limit) {
  VERIFY(limit > kDescriptorsReserved);
  const size_t store_files = std::clamp(limit / 8, kStoreFilesMin, kStoreFilesMax);
  const size_t reserved = std::min(kDescriptorsReserved + store_files - kStoreFilesMin, limit - 1);
  const size_t members = std::min((limit - reserved) / 8, kMembersMax);
  return {static_cast<int>(store_files), reserved, reserved + members};
}

}  // namespace cluster
