// A right spelling for the value of a setting that was refused, such as 48h for 2d. Pure.
#pragma once

#include <string>
#include <string_view>

#include "modes/server/flag_table.h"

namespace cli {

// Each is a line for the user, which shows the default or the type if the value resembles nothing valid.
std::string spelling_of_word(const ServerFlag& flag, std::string_view word);
std::string spelling_in_file(const ServerFlag& flag, const YamlValue& value);
// Of --auto-compaction-retention; empty if that is valid.
std::string spelling_of_retention(const cluster::Config& config);

}  // namespace cli
