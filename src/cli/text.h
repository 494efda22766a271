// Texts as etcd's tools print and read them. Pure; any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace cli {

// The inside of a Go string literal in double quotes or back quotes (strconv.Unquote). Error: "invalid syntax".
base::Result<std::string> unquote(std::string_view literal);

// An id in hexadecimal, as Go's strconv.ParseUint reads it: `strconv.ParseUint: parsing "x": invalid syntax`.
base::Result<uint64_t> parse_hex_id(std::string_view text);

}  // namespace cli
