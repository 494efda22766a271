// Lines that a user types or a script sends: from a terminal with editing and history (libedit), else plainly.
#pragma once

#include <iosfwd>
#include <string>
#include <string_view>

#include "base/status.h"
#include "cli/command.h"

namespace cli {

inline constexpr size_t kInputBytesMax = 64u << 20;  // of a line, or of a value; no member takes as much

// Blocks. False at the end of input, also before a last line without an end of line, as Go's ReadString.
bool read_line(Terminal& terminal, std::string& line);
// For a process that ends while a thread is in read_line(): the terminal shows again what is typed.
void give_terminal_back();

// As std::getline, but without a byte order mark at the line's begin. False as well, with bad() set, once the line is longer
// than kInputBytesMax, or if it cannot be read.
bool get_line(std::istream& in, std::string& line);
// All up to the end of the input. kOutOfRange: it is longer than kInputBytesMax. kDataLoss: it cannot be read to its end.
base::Result<std::string> read_all(std::istream& in);

}  // namespace cli
