// Locates and corrects a single changed byte in data that has a crc32c. For tools that read damaged files.
#pragma once

#include <cstddef>
#include <cstdint>

namespace storage {

// In longer data, other damage could too easily look like one changed byte.
inline constexpr size_t kRepairableBytesMax = 8u << 10;

// `difference` is the actual checksum XOR the expected one. False: no single byte explains it, or `size` is too large.
bool repair_byte(char* bytes, size_t size, uint32_t difference);

// Whether two checksums differ in only one byte. Then the stored checksum was changed, not the data.
inline bool is_one_byte(uint32_t difference) {
  return (difference & ~0xffu) == 0 || (difference & ~0xff00u) == 0 || (difference & ~0xff0000u) == 0 ||
         (difference & ~0xff000000u) == 0;
}

}  // namespace storage
