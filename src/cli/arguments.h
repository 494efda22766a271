// Splits a command line into flags with their values and positional arguments. CLI11 matches the names; only arguments.cc
// includes it, because its header is slow to compile. The meaning of values and the error texts belong to flag_set.h
// (spf13/pflag) and go_flag_set.h (Go's flag package). Pure; any thread.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

namespace cli {

// A flag that the command accepts.
struct KnownFlag {
  std::string name;
  char shorthand = 0;
  bool is_boolean = false;  // takes a value only after '='
};

enum class Dashes {
  kPosix,  // --name, and -n -nvalue -n=value -abn for shorthands
  kGo,     // --name or -name; no shorthands
};

enum class Positionals {
  kAnywhere,  // flags may follow them
  kLast,      // the first one ends flag parsing
};

struct Arguments {
  static constexpr size_t kNone = static_cast<size_t>(-1);

  struct Value {
    size_t flag;  // index into the known flags
    std::string text;
  };
  std::vector<Value> values;            // in command-line order; "true" for a boolean without a value
  std::vector<std::string> positional;  // positional arguments, including everything after "--"
  size_t first_positional = kNone;  // index of the first positional argument; only with Positionals::kLast, and not after "--"
  std::string unknown;              // the first unknown or malformed flag: "--foo=1", "-x", "---"
  bool lacks_value = false;         // the last word is a flag without its value
};

// If two known flags have the same name or shorthand, the first wins.
Arguments read_arguments(std::span<const KnownFlag> flags, std::span<const std::string> line, Dashes dashes,
                         Positionals positionals);

}  // namespace cli
