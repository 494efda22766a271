// Keeps the secrets that other programs put into the environment out of logs and reports. Pure; any thread.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace base {

inline constexpr std::string_view kRedacted = "<redacted>";

// Whether the name of a variable suggests that its value is a secret.
inline bool names_secret(std::string_view name) {
  constexpr std::string_view kWords[] = {"PASS", "PW", "PIN", "SECRET", "TOKEN", "KEY", "CRED", "AUTH", "USER"};
  return std::ranges::any_of(kWords, [name](std::string_view word) { return name.find(word) != std::string_view::npos; });
}

// "NAME=value" of an unknown variable, for the log. Any name can hold a secret, so only a value as short as "false" is shown.
inline std::string redacted_variable(std::string_view entry) {
  constexpr size_t kShownBytesMax = 5;
  const std::string_view name = entry.substr(0, entry.find('='));
  if (entry.size() <= name.size() + 1 + (names_secret(name) ? 0 : kShownBytesMax)) return std::string(entry);
  return std::string(name).append("=").append(kRedacted);
}

}  // namespace base
