// A number with its noun, for messages: "1 key", "2 keys".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace base {

// Without `plural`, an "s" is appended to `singular`.
std::string pluralize(int64_t count, std::string_view singular, std::string_view plural = {});

}  // namespace base
