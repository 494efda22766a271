// Parses server flags like Go's flag package: -f v, --f=v, booleans without a value, the last occurrence wins, and "--" or the
// first positional argument ends the flags. CLI11 splits the line (arguments.h); the error texts are Go's. Pure; any thread.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cli {

struct GoFlag {
  std::string name;
  bool is_boolean = false;  // may appear without a value
  // Stores the value. An error is printed after `invalid value "v" for flag -name: `.
  std::function<base::Status(std::string_view)> set;
};

class GoFlagSet {
 public:
  enum class Outcome { kOk, kHelp, kError };
  struct Parsed {
    Outcome outcome = Outcome::kOk;
    std::string error;              // kError: Go's line, e.g. `flag provided but not defined: -x`
    std::string unknown = {};       // kError: the undefined flag's name, if that is the error
    std::vector<std::string> rest;  // the arguments after the flags
  };

  // REQUIRES: the name is new.
  void add(GoFlag flag);
  // Sets values in command-line order and stops at the first invalid one.
  Parsed parse(std::span<const std::string> arguments);
  // Sets a flag from another source, such as the environment. REQUIRES: the flag exists.
  base::Status set(std::string_view name, std::string_view value);
  bool has(std::string_view name) const { return flags_.contains(name); }
  bool is_set(std::string_view name) const { return set_.contains(name); }
  const std::set<std::string, std::less<>>& names_set() const { return set_; }
  // All names, sorted.
  const std::map<std::string, GoFlag, std::less<>>& all() const { return flags_; }

 private:
  std::map<std::string, GoFlag, std::less<>> flags_;
  std::set<std::string, std::less<>> set_;
};

}  // namespace cli
