// Formats values for reading, and diffs two values line by line. Pure, except for the terminal check.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "cli/command.h"
#include "stamp.pb.h"

namespace ctl {

using cli::Terminal;

// Splits a value into lines: text as it is, JSON with one member per line, a Kubernetes object as numbered fields, and other
// bytes in hexadecimal, 32 per line.
std::vector<std::string> readable_lines(std::string_view value);

// A diff with "+ " and "- " prefixes and two lines of context; "..." replaces the other lines. Empty if nothing changed.
std::vector<std::string> changed_lines(const std::vector<std::string>& before, const std::vector<std::string>& after);

// Whether stdout is a terminal and NO_COLOR is not set.
bool wants_colours(const Terminal& terminal);

// The title, followed by the indented diff. A null value means that the key is absent. With colours, additions are green and
// removals red.
std::string change_text(std::string_view title, const std::string* before, const std::string* after, bool colours);
// The same for the readable_lines() of the values.
std::string change_text_of_lines(std::string_view title, const std::vector<std::string>* before,
                                 const std::vector<std::string>* after, bool colours);
// The same as a line of JSON: {"key":...,"before":...,"after":...}
std::string change_json(std::string_view key, const std::string* before, const std::string* after,
                        const stamppb::Stamp& stamp = stamppb::Stamp::default_instance());

}  // namespace ctl
