// Cuts a URL at its first "://", without judging either side. net/url.h parses URLs and knows the schemes of endpoints.
#pragma once

#include <optional>
#include <string_view>

namespace base {

struct SchemeCut {
  std::string_view scheme, rest;  // views of the argument
};

inline std::optional<SchemeCut> cut_scheme(std::string_view text) {
  constexpr std::string_view kSeparator = "://";
  const size_t at = text.find(kSeparator);
  if (at == std::string_view::npos) return std::nullopt;
  return SchemeCut{text.substr(0, at), text.substr(at + kSeparator.size())};
}

inline bool has_scheme(std::string_view text) { return cut_scheme(text).has_value(); }

}  // namespace base
