// Escapes user data for terminals. Control codes never reach a terminal, and binary data is never shown as text.
#pragma once

#include <string>
#include <string_view>

namespace ctl {

// Escapes a name into one terminal line. Control codes, bidirectional marks and invalid UTF-8 become \x1b, \u202e and the like,
// and a backslash is doubled.
std::string escape_name(std::string_view bytes);
// The same for one line of a value, but backslashes and tabs are kept. A newline in it is escaped.
std::string escape_line(std::string_view text);
// The same for each line of a text. Windows line ends become plain ones.
std::string escape_lines(std::string_view text);

// The output of etcd's commands is escaped only if a person reads it (cli::prints_for_reading()), and not after
// keep_output_raw(). Main thread.
bool escapes_output();
void keep_output_raw();
std::string printed_name(std::string_view bytes);
std::string printed_value(std::string_view bytes);

}  // namespace ctl
