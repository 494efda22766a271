#include "modes/ctl/commands/old_flags.h"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "base/flags.h"
#include "base/verify.h"

namespace ctl {
namespace {

struct OldFlag {
  std::string_view name;
  char shorthand;
  std::string_view target;  // empty: a switch without effect
};

// --no-sync stopped the old tool from replacing the endpoints with the member list, which this one never does.
constexpr auto kOldFlags = std::to_array<OldFlag>({{"endpoint", 0, "endpoints"},
                                                   {"peers", 'C', "endpoints"},
                                                   {"ca-file", 0, "cacert"},
                                                   {"cert-file", 0, "cert"},
                                                   {"key-file", 0, "key"},
                                                   {"username", 'u', "user"},
                                                   {"timeout", 0, "dial-timeout"},
                                                   {"total-timeout", 0, "command-timeout"},
                                                   {"no-sync", 0, ""}});

}  // namespace

bool has_old_flag(std::span<char* const> arguments) {
  for (const std::string_view argument : arguments) {
    if (argument == "--") break;
    const std::string_view word = argument.substr(0, argument.find('='));
    const auto matches = [word](const OldFlag& flag) {
      return word.starts_with("--") ? word.substr(2) == flag.name
                                    : word.size() == 2 && word[0] == '-' && word[1] == flag.shorthand;
    };
    if (std::ranges::any_of(kOldFlags, matches)) return true;
  }
  return false;
}

void add_old_flags(cli::Command& root) {
  static bool unused = false;  // add() needs a variable; an alias writes to its target's instead
  cli::FlagSet& flags = root.handed_down();
  for (const OldFlag& old : kOldFlags) {
    cli::Flag& alias = flags.add(std::string(old.name), &unused, "accepted for etcdctl 2; has no effect", old.shorthand);
    alias.hidden = true;
    if (old.target.empty()) continue;
    cli::Flag* const target = flags.find(old.target);
    VERIFY(target != nullptr);
    alias.usage = "old name of --" + target->name;
    alias.is_boolean = false;
    alias.type = target->type;
    alias.text = target->text;
    alias.set = [target](std::string_view value) {
      target->changed = true;
      return target->set(value);
    };
  }
}

void rename_old_variables() {
  for (const OldFlag& old : kOldFlags) {
    const std::string name = base::flags::environment_name("ETCDCTL", old.name);
    const char* const value = std::getenv(name.c_str());
    if (value == nullptr || old.target.empty()) continue;
    if (*value != '\0') (void)::setenv(base::flags::environment_name("ETCDCTL", old.target).c_str(), value, /*overwrite=*/0);
    (void)::unsetenv(name.c_str());
  }
}

}  // namespace ctl
