// The seal is a row that LevelDbEngine erases with every write that does not put it again, whichever program writes. So a
// statement about the store that is kept in the seal holds for as long as the seal exists.
#pragma once

#include <string_view>

namespace storage {

inline constexpr std::string_view kSealKey =
    "\xff"
    "seal";

}  // namespace storage
