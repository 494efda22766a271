// "Did you mean" suggestions for mistyped words. Pure.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace cli {

// Case-insensitive Levenshtein distance. O(|a| |b|).
size_t edit_distance(std::string_view a, std::string_view b);

// The closest candidate within two edits (one for short words), or "" if there is none.
std::string closest_match(std::string_view word, std::span<const std::string> candidates);

}  // namespace cli
