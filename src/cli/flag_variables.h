// Matches environment variables such as ETCD_DATA_DIR with the flags of a program. Pure; any thread.
#pragma once

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cli {

struct FlagVariable {
  std::string flag, name, value;

  // The error text if the flag refuses the value.
  std::string refusal(const base::Status& why) const;
};

struct FlagVariables {
  struct Unused {
    std::string warning;
    std::string variable;  // safe to log
  };
  std::vector<FlagVariable> settings;  // sorted by flag
  std::vector<Unused> unused;          // in the order of the environment
};

// Classifies the entries PREFIX_NAME=value; of several with one name, the first counts. `on_command_line` has an entry for
// every flag of the program.
FlagVariables classify_variables(std::string_view prefix, std::span<const std::string> environment,
                                 const std::map<std::string, bool>& on_command_line);

}  // namespace cli
