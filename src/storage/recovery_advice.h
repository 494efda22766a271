// Recovery advice for the end of error messages about damaged files, in the order of least loss. Only the operator knows
// whether another copy of the data exists, so no message may advise deleting this one.
#pragma once

#include <string_view>

namespace storage {

inline constexpr std::string_view kRecoveryAdvice =
    "if the other members are healthy, remove this one from the cluster and add it again with a new data directory; otherwise "
    "'etcdutl salvage' saves what can still be read, and says what is lost; if that is too much, restore its data "
    "directory from a backup; keep the old directory until then, it may be the only copy";

// The message up to `advice`, or all of it if it has none.
inline std::string_view without_recovery_advice(std::string_view message, std::string_view advice = kRecoveryAdvice) {
  const std::string_view before = message.substr(0, message.find(advice));
  return before.substr(0, before.find_last_not_of(" :;") + 1);
}

}  // namespace storage
