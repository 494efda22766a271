// Values of flags, variables and files as Go's strconv and time read them, with its error texts: people and scripts match
// those. Pure; any thread. Source of behaviour: Go flag, strconv, time.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/text/quote.h"

namespace base::flags {

// 1 t T TRUE true True, 0 f F FALSE false False.
Result<bool> parse_bool(std::string_view text);
// Base from the prefix (0x, 0o, 0, 0b), underscores between digits. Errors: `parse error`; kOutOfRange `value out of range`.
Result<int64_t> parse_int(std::string_view text);
Result<uint64_t> parse_uint(std::string_view text, int bits = 64);
// Those errors have the texts of Go's package flag. This gives strconv's: `invalid syntax`, `value out of range`.
std::string_view strconv_reason(const Status& error);
// "1h15m30.5s" in nanoseconds. Errors as Go's: `time: missing unit in duration "5"`.
Result<int64_t> parse_duration(std::string_view text);

// ETCD_ + upper case with '-' as '_'.
std::string environment_name(std::string_view prefix, std::string_view flag);

}  // namespace base::flags
