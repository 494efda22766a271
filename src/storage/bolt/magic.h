// Tells a bbolt file, such as a snapshot, from other files by its first bytes. Pure.
#pragma once

#include <string_view>

#include "base/bytes.h"
#include "storage/bolt/format.h"

namespace storage::bolt {

inline constexpr size_t kMagicEndBytes = kPageHeaderBytes + sizeof kMagic;

inline bool has_magic(std::string_view file_start) {
  return file_start.size() >= kMagicEndBytes && base::load_le32(file_start.data() + kPageHeaderBytes) == kMagic;
}

}  // namespace storage::bolt
