#include "cli/go_flag_set.h"

#include <utility>

#include "base/text/quote.h"
#include "base/verify.h"
#include "cli/arguments.h"

namespace cli {
namespace {

using base::Status;
using Parsed = GoFlagSet::Parsed;

Parsed parse_error(std::string text, std::string_view unknown = {}) {
  return Parsed{GoFlagSet::Outcome::kError, std::move(text), std::string(unknown)};
}

// The name in "--name=value" or "-name".
std::string_view flag_name(std::string_view word) {
  word.remove_prefix(word.starts_with("--") ? 2 : 1);
  return word.substr(0, word.find('='));
}

Parsed undefined_flag(std::string_view word) {
  const std::string_view name = flag_name(word);
  if (name.empty() || name[0] == '-') return parse_error("bad flag syntax: " + std::string(word));
  if (name == "help" || name == "h") return Parsed{GoFlagSet::Outcome::kHelp};
  return parse_error("flag provided but not defined: -" + std::string(name), name);
}

}  // namespace

void GoFlagSet::add(GoFlag flag) {
  VERIFY(!flags_.contains(flag.name));
  std::string name = flag.name;
  flags_.emplace(std::move(name), std::move(flag));
}

Status GoFlagSet::set(std::string_view name, std::string_view value) {
  const auto flag = flags_.find(name);
  VERIFY(flag != flags_.end());
  Status status = flag->second.set(value);
  if (status.ok()) set_.emplace(name);
  return status;
}

Parsed GoFlagSet::parse(std::span<const std::string> arguments) {
  std::vector<KnownFlag> known;
  for (const auto& [name, flag] : flags_) known.push_back({name, 0, flag.is_boolean});
  Arguments parsed = read_arguments(known, arguments, Dashes::kGo, Positionals::kLast);
  if (!parsed.unknown.empty()) return undefined_flag(parsed.unknown);
  for (const Arguments::Value& value : parsed.values) {
    const KnownFlag& flag = known[value.flag];
    const Status status = set(flag.name, value.text);
    if (status.ok()) continue;
    return parse_error((flag.is_boolean ? "invalid boolean value " : "invalid value ") + base::flags::quote(value.text) +
                       (flag.is_boolean ? " for -" : " for flag -") + flag.name + ": " + std::string(status.text()));
  }
  if (parsed.lacks_value) return parse_error("flag needs an argument: -" + std::string(flag_name(arguments.back())));
  return Parsed{Outcome::kOk, {}, {}, std::move(parsed.positional)};
}

}  // namespace cli
