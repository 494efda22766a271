#include "cli/flag_variables.h"

#include <algorithm>
#include <set>

#include "base/flags.h"
#include "base/text/quote.h"
#include "base/text/secrets.h"

namespace cli {

std::string FlagVariable::refusal(const base::Status& why) const {
  return "invalid value " + base::flags::quote(value) + " for " + name + ": " + std::string(why.text());
}

FlagVariables classify_variables(std::string_view prefix, std::span<const std::string> environment,
                                 const std::map<std::string, bool>& on_command_line) {
  std::map<std::string, std::string> flag_of;
  for (const auto& [flag, given] : on_command_line) flag_of.emplace(base::flags::environment_name(prefix, flag), flag);
  FlagVariables out;
  std::set<std::string> seen;
  for (const std::string& entry : environment) {
    const size_t equals = entry.find('=');
    if (equals == std::string::npos || !entry.starts_with(std::string(prefix) + "_")) continue;
    const std::string name = entry.substr(0, equals), value = entry.substr(equals + 1);
    if (!seen.insert(name).second) continue;
    const auto flag = flag_of.find(name);
    if (flag != flag_of.end() && on_command_line.at(flag->second)) {
      out.unused.push_back({"recognized environment variable, but unused: shadowed by corresponding flag", name});
    } else if (flag == flag_of.end() || value.empty()) {
      out.unused.push_back({"unrecognized environment variable", base::redacted_variable(entry)});
    } else {
      out.settings.push_back({flag->second, name, value});
    }
  }
  std::ranges::sort(out.settings, {}, &FlagVariable::flag);
  return out;
}

}  // namespace cli
