// The flags of `etcd`: one row each, from which the command line, the environment, the configuration file and the help text
// are made. Constants; any thread. Source of names and defaults: feature map 4.2, etcd 3.7.1.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cluster/config.h"
#include "modes/server/yaml.h"

namespace cli {

// Why a value of the file was not taken.
struct FileProblem {
  enum class Kind { kNone, kMismatch, kUrl, kOther };
  Kind kind = Kind::kNone;
  std::string text;  // kMismatch: what stands there, "string" or "number -1"; else the error
};

// Sets one thing from a word or from the file.
struct Binding {
  base::Status (*from_word)(cluster::Config&, std::string_view);
  FileProblem (*from_file)(cluster::Config&, const YamlValue&);
  std::string_view go_type;  // in errors about the file
  bool is_boolean = false;   // --flag alone means true
};

// Whether Go etcd 3.7 has the flag. If not, its variable may be meant for another program that shares the environment.
enum class FlagOrigin {
  kEtcd,
  kOwn,        // a variable with an unsuitable value is ignored with a warning
  kOwnStrict,  // such a variable stops the start, because it would be unsafe to ignore
};

struct ServerFlag {
  std::string_view name;
  std::string_view file_key;       // in the configuration file, "a.b" for b in block a; empty: not there
  std::string_view shown_default;  // as the help text shows it behind the name: " 'x'"
  std::string_view help;           // lines; empty: not in the help text
  Binding binding;
  FlagOrigin origin = FlagOrigin::kEtcd;
};

// Titles of the help text in order, and the rows under each.
struct FlagSection {
  std::string_view title;
  std::span<const ServerFlag> flags;
};
std::span<const FlagSection> flag_sections();
// Names that older versions had: accepted, not shown. `help` is what took the place of one, if anything did.
std::span<const ServerFlag> legacy_flags();
// Names that are accepted and do nothing.
std::span<const std::string_view> ignored_flags();
// Whether the flag is accepted only for compatibility.
bool has_no_effect(std::string_view name);
// What --help prints on standard output, and what goes to standard error with it and with mistakes.
std::string flags_text();
std::string usage_text();

}  // namespace cli
