// Completes keys in a shell, one level at a time.
#pragma once

#include "cli/command.h"

namespace ctl {

// The keys and folders that begin with `typed`, in the cluster that the command's flags and the variables name. Never prompts.
// If the cluster does not answer in time, it prints an empty completion and ends the process.
std::vector<std::string> complete_key(cli::Command& command, const std::string& typed);

}  // namespace ctl
