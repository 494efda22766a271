#include "base/text/split.h"

#include <absl/strings/str_split.h>

namespace base {

std::vector<std::string> split(std::string_view text, char separator) {
  // For a null pointer, Abseil would return no part at all.
  return absl::StrSplit(absl::string_view(text.empty() ? "" : text.data(), text.size()), separator);
}

}  // namespace base
