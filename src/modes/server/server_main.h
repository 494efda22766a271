// `etcd [flags]`: runs a member.
#pragma once

#include <string>

namespace cli {

// argv[0] is the program's name. Returns the exit code: 2 for flags that cannot be read, 1 for a start that fails.
// `modes_help` follows the usage text. `command_hint`, unless empty, is printed if the arguments are refused.
int server_main(int argc, char** argv, const std::string& modes_help, const std::string& command_hint = {});

// `etcd server check`: makes the checks of a start that need neither the ports nor the data, so a member may be running.
// Returns the exit code: 0, or 1 if the start would fail.
int check_main(int argc, char** argv);

}  // namespace cli
