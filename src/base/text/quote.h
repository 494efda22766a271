// Quotes text as Go's %q does, for messages that people and scripts match. Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace base::flags {

// Go's strconv.Quote (%q): "a\"b\n\x00".
std::string quote(std::string_view text);
// %q of a list: ["a" "b"].
std::string quote_list(const std::vector<std::string>& texts);

}  // namespace base::flags
