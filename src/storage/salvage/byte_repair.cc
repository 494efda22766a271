#include "storage/salvage/byte_repair.h"

#include <array>
#include <string_view>

#include "base/crc32c.h"

namespace storage {
namespace {

// The table of the bytewise crc32c algorithm.
std::array<uint32_t, 256> make_crc_table() {
  std::array<uint32_t, 256> table{};
  for (size_t i = 0; i < table.size(); ++i) {
    const char byte = static_cast<char>(i);
    table[i] = ~base::crc32c_extend(~0u, std::string_view(&byte, 1));
  }
  return table;
}

}  // namespace

// A changed byte changes the checksum, and each later byte applies one more CRC step to that difference. Undoing as many steps
// as there are later bytes yields the change itself, which fits in one byte.
bool repair_byte(char* bytes, size_t size, uint32_t difference) {
  static const std::array<uint32_t, 256> kTable = make_crc_table();
  static const std::array<uint8_t, 256> kByTop = [] {
    std::array<uint8_t, 256> by_top{};
    for (size_t i = 0; i < by_top.size(); ++i) by_top[kTable[i] >> 24] = static_cast<uint8_t>(i);
    return by_top;
  }();
  if (size > kRepairableBytesMax) return false;
  size_t changed = size;
  uint8_t change = 0;
  for (size_t at = size; at-- > 0;) {
    const uint8_t left = kByTop[difference >> 24];
    difference = (difference ^ kTable[left]) << 8 | left;
    if (difference > 0xff) continue;
    if (changed != size) return false;
    changed = at;
    change = static_cast<uint8_t>(difference);
  }
  if (changed == size) return false;
  bytes[changed] = static_cast<char>(static_cast<uint8_t>(bytes[changed]) ^ change);
  return true;
}

}  // namespace storage
