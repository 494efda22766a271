// Finds the one byte that was changed among bytes that have a crc32c, and puts it right. For tools that read damaged files.
#pragma once

#include <cstddef>
#include <cstdint>

namespace storage {

// Among more bytes, other damage could too easily look like one that was changed.
inline constexpr size_t kMendedBytesMax = 8u << 10;

// `difference`: of the checksum that the bytes have and the right one. False: it was no single byte, or there are too many.
bool mend_byte(char* bytes, size_t size, uint32_t difference);

// Whether two checksums that differ so differ in one byte: then it is one of them that was changed.
inline bool is_one_byte(uint32_t difference) {
  return (difference & ~0xffu) == 0 || (difference & ~0xff00u) == 0 || (difference & ~0xff0000u) == 0 ||
         (difference & ~0xff000000u) == 0;
}

}  // namespace storage
