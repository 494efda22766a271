#include "storage/salvage/byte_repair.h"

#include <doctest/doctest.h>

#include <string>

#include "base/crc32c.h"

namespace storage {

TEST_CASE("byte repair: one changed byte is corrected at any position") {
  const std::string sound = "123456789";
  for (size_t at = 0; at < sound.size(); ++at) {
    for (const int change : {0x01, 0x80, 0xff}) {
      std::string bytes = sound;
      bytes[at] = static_cast<char>(bytes[at] ^ change);
      CHECK(repair_byte(bytes.data(), bytes.size(), base::crc32c(bytes) ^ base::crc32c(sound)));
      CHECK(bytes == sound);
    }
  }
}

TEST_CASE("byte repair: two changed bytes, and data that is too long, are left alone") {
  const auto repairs = [](size_t size, const std::string& start) {
    const std::string sound(size, 'a'), damaged = start + sound.substr(start.size());
    std::string bytes = damaged;
    const bool repaired = repair_byte(bytes.data(), size, base::crc32c(damaged) ^ base::crc32c(sound));
    CHECK(bytes == (repaired ? sound : damaged));
    return repaired;
  };
  CHECK(repairs(kRepairableBytesMax, "b"));
  CHECK_FALSE(repairs(kRepairableBytesMax + 1, "b"));
  CHECK_FALSE(repairs(100, "bab"));
  CHECK(is_one_byte(0x00ff0000));
  CHECK_FALSE(is_one_byte(0x00018000));
}

}  // namespace storage
