// Values as people read them, and what changed between two of them, line by line. Pure, but for the look at the terminal.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cli/command.h"

namespace ctl {

using cli::Terminal;

// The lines of a text; JSON objects and lists with a line for each member; the numbered fields of what Kubernetes stores; other
// bytes in hexadecimal, 32 a line.
std::vector<std::string> readable_lines(std::string_view value);

// Lines of `after` with "+ " in front, those that only `before` has with "- ", and two lines around them; "..." stands for the
// rest. None if nothing changed.
std::vector<std::string> changed_lines(const std::vector<std::string>& before, const std::vector<std::string>& after);

// Whether stdout is a terminal of somebody who has not asked for no colours (NO_COLOR).
bool wants_colours(const Terminal& terminal);

// A line with the title and then what changed, indented. Null: there is no value. With colours, green is new and red is gone.
std::string change_text(std::string_view title, const std::string* before, const std::string* after, bool colours);
// The same as a line of JSON: {"key":...,"before":...,"after":...}
std::string change_json(std::string_view key, const std::string* before, const std::string* after);

}  // namespace ctl
