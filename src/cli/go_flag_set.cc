#include "cli/go_flag_set.h"

#include <utility>

#include "base/flags.h"
#include "base/verify.h"
#include "cli/arguments.h"

namespace cli {
namespace {

using base::Status;
using Parsed = GoFlagSet::Parsed;

Parsed failed(std::string text, std::string_view unknown = {}) {
  return Parsed{GoFlagSet::Outcome::kError, std::move(text), std::string(unknown)};
}

// The name in "--name=value" or "-name".
std::string_view name_in(std::string_view word) {
  word.remove_prefix(word.starts_with("--") ? 2 : 1);
  return word.substr(0, word.find('='));
}

Parsed undefined_flag(std::string_view word) {
  const std::string_view name = name_in(word);
  if (name.empty() || name[0] == '-') return failed("bad flag syntax: " + std::string(word));
  if (name == "help" || name == "h") return Parsed{GoFlagSet::Outcome::kHelp};
  return failed("flag provided but not defined: -" + std::string(name), name);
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
  Status done = flag->second.set(value);
  if (done.ok()) set_.emplace(name);
  return done;
}

Parsed GoFlagSet::parse(std::span<const std::string> arguments) {
  std::vector<KnownFlag> known;
  for (const auto& [name, flag] : flags_) known.push_back({name, 0, flag.is_boolean});
  Arguments read = read_arguments(known, arguments, Dashes::kGo, PlainWords::kLast);
  if (!read.unknown.empty()) return undefined_flag(read.unknown);
  for (const Arguments::Value& value : read.values) {
    const KnownFlag& flag = known[value.flag];
    const Status done = set(flag.name, value.text);
    if (done.ok()) continue;
    return failed((flag.is_boolean ? "invalid boolean value " : "invalid value ") + base::flags::quote(value.text) +
                  (flag.is_boolean ? " for -" : " for flag -") + flag.name + ": " + std::string(done.text()));
  }
  if (read.lacks_value) return failed("flag needs an argument: -" + std::string(name_in(arguments.back())));
  return Parsed{Outcome::kOk, {}, {}, std::move(read.plain)};
}

}  // namespace cli
