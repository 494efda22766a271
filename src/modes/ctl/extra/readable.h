// Escapes user data for terminals. Control codes never reach a terminal, and binary data is never shown as text. Pure.
#pragma once

#include <string>
#include <string_view>

namespace ctl {

// Escapes a name into one terminal line. Control codes, bidirectional marks and invalid UTF-8 become \x1b, \u202e and the like,
// and a backslash is doubled.
std::string escape_name(std::string_view bytes);
// The same for one line of a value, but backslashes and tabs are kept. A newline in it is escaped.
std::string escape_line(std::string_view text);

}  // namespace ctl
