#include "cli/command.h"

#include <absl/strings/ascii.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <span>
#include <utility>

#include "base/log.h"
#include "base/text/quote.h"
#include "base/verify.h"
#include "cli/arguments.h"
#include "cli/full_names.h"
#include "cli/invocation.h"
#include "cli/suggest.h"

namespace cli {

using base::Result;
using base::Status;

constexpr size_t kNameWidthMin = 11;       // cobra's minimum padding of command names
constexpr size_t kSuggestionDistance = 2;  // edits between what was typed and what is suggested

// The parts of execute() that need to see into commands.
struct CommandTree {
  static void add_help_flag(Command& command) {
    if (command.flags_.find("help") != nullptr) return;
    Flag& help = command.flags_.add("help", &command.help_requested_, "help for " + command.name(), 'h');
    help.hidden = command.hide_help_flag;
  }
  static bool help_requested(const Command& command) { return command.help_requested_; }
};

namespace {

void add_flags_below(Command& command, std::vector<KnownFlag>& known) {
  add_known_flags(command.flags(), known);
  add_known_flags(command.handed_down(), known);
  for (const auto& child : command.children()) add_flags_below(*child, known);
}

// Where the first word stands that is neither a flag nor a flag's value; Arguments::kNone if there is none. A subcommand's
// flags may stand before its name.
size_t find_word(Command& command, const std::vector<std::string>& arguments) {
  std::vector<KnownFlag> known;
  for (const FlagSet* set : command.visible_flags()) add_known_flags(*set, known);
  const auto visible = static_cast<ptrdiff_t>(known.size());
  for (const auto& child : command.children()) add_flags_below(*child, known);
  // A switch of one subcommand may take a value in another; which one is meant is not known yet. cobra expects a value, too.
  std::stable_partition(known.begin() + visible, known.end(), [](const KnownFlag& flag) { return !flag.is_boolean; });
  for (std::span<const std::string> rest = arguments; !rest.empty();) {
    const Arguments read = read_arguments(known, rest, Dashes::kPosix, Positionals::kLast);
    const size_t at = read.first_positional;
    if (at == Arguments::kNone) break;
    const std::string_view flag = read.unknown;
    const bool may_take_value = flag.find('=') == flag.npos && (flag.starts_with("--") || flag.size() == 2);
    const bool is_value = at > 0 && may_take_value && rest[at - 1] == flag;
    rest = rest.subspan(at);
    if (!rest[0].empty() && !is_value) return arguments.size() - rest.size();
    rest = rest.subspan(1);  // An empty word names no command, nor does one behind an unknown flag; cobra looks on.
  }
  return Arguments::kNone;
}

Command* child_named(Command& command, std::string_view word) {
  Command* by_prefix = nullptr;
  size_t prefixes = 0;
  for (const auto& child : command.children()) {
    const std::string name = child->name();
    if (name == word) return child.get();
    if (command.root().prefix_matching && child->group != kFullNamesGroup && name.starts_with(word)) {
      by_prefix = child.get();
      ++prefixes;
    }
  }
  return prefixes == 1 ? by_prefix : nullptr;
}

std::string suggestions(const Command& command, std::string_view word) {
  const std::string lower_word = absl::AsciiStrToLower(std::string(word));
  std::string out;
  for (const auto& child : command.children()) {
    const std::string name = child->name();
    if (name == "help" || child->hidden) continue;  // cobra makes the first after it has looked
    if (edit_distance(word, name) <= kSuggestionDistance || absl::AsciiStrToLower(name).starts_with(lower_word)) {
      out += "\t" + name + "\n";
    }
  }
  return out.empty() ? out : "\n\nDid you mean this?\n" + out;
}

// Below the help that cobra shows when a word names no subcommand: the one that was probably meant.
std::string subcommand_hint(const Command& command, const std::vector<std::string>& arguments) {
  if (arguments.empty()) return {};
  std::vector<std::string> names;
  for (const auto& child : command.children()) names.push_back(child->name());
  const std::string meant = closest_match(arguments[0], names);
  return meant.empty() ? meant : "Did you mean \"" + command.path() + " " + meant + "\"?\n";
}

// Whether the command line begins with `etcd ctl` or the like, which Go etcd does not have.
bool is_own_spelling(const Command& root) { return root.path() != root.name(); }

std::string padded(std::string text, size_t width) {
  if (text.size() < width) text.append(width - text.size(), ' ');
  return text;
}

std::string trim_end(std::string text) {
  absl::StripTrailingAsciiWhitespace(&text);
  return text;
}

std::vector<const Command*> sorted_children(const Command& command) {
  std::vector<const Command*> sorted;
  for (const auto& child : command.children()) {
    if (!child->hidden) sorted.push_back(child.get());
  }
  std::sort(sorted.begin(), sorted.end(), [](const Command* a, const Command* b) { return a->name() < b->name(); });
  return sorted;
}

void append_children(const Command& command, std::string& out) {
  const std::vector<const Command*> children = sorted_children(command);
  size_t width = kNameWidthMin;
  for (const Command* child : children) width = std::max(width, child->name().size());
  const auto append_group = [&](const std::string& title, const std::function<bool(const Command&)>& belongs) {
    std::string lines;
    for (const Command* child : children) {
      if (belongs(*child)) lines += "\n  " + padded(child->name(), width) + " " + child->brief();
    }
    if (!lines.empty()) out += "\n\n" + title + lines;
  };
  if (command.group_titles.empty()) {
    append_group("Available Commands:", [](const Command&) { return true; });
    return;
  }
  for (const std::string& title : command.group_titles) {
    append_group(title, [&](const Command& child) { return child.group == title; });
  }
  append_group("Additional Commands:", [](const Command& child) { return child.group.empty(); });
}

std::unique_ptr<Command> make_help_command(Command& root) {
  auto help = std::make_unique<Command>("help [command]", "Show how to use a command");
  help->details =
      "Shows the help of any command of the program.\nType " + root.path() + " help [path to command] for details.";
  help->run = [&root](const Invocation& invocation) {
    const Result<Found> found = find_command(root, invocation.arguments);
    if (!found.ok()) {
      std::string topics;
      for (const std::string& topic : invocation.arguments) topics += (topics.empty() ? "`" : " `") + topic + "`";
      invocation.terminal.err << "Unknown help topic [" << topics << "]\n" << usage_text(root);
      return Exit{is_own_spelling(root) ? kExitError : kExitOk, ""};
    }
    CommandTree::add_help_flag(*found->command);
    invocation.terminal.out << help_text(*found->command);
    return Exit();
  };
  return help;
}

Executed usage_error(Exit exit) { return Executed{std::move(exit), true}; }

}  // namespace

Exit fail(int code, std::string error) { return Exit{code, std::move(error)}; }

Exit fail(int code, const base::Status& status) {
  return Exit{code, std::string(status.text()), status.code() == base::Code::kDeadlineExceeded};
}

std::string error_line(const std::string& error) { return error.empty() ? error : "Error: " + as_typed(error) + "\n"; }

Command& Command::add(std::unique_ptr<Command> child) {
  child->parent_ = this;
  children_.push_back(std::move(child));
  return *children_.back();
}

std::string Command::name() const { return use_.substr(0, use_.find(' ')); }

std::string Command::path() const {
  std::string words = name();
  for (const Command* above = parent_; above != nullptr; above = above->parent_) words = above->name() + " " + words;
  return as_typed(words);
}

const Command& Command::root() const { return parent_ == nullptr ? *this : parent_->root(); }

FlagSets Command::inherited_flags() const {
  FlagSets sets;
  for (Command* above = parent_; above != nullptr; above = above->parent_) sets.push_back(&above->handed_down_);
  return sets;
}

FlagSets Command::visible_flags() {
  FlagSets sets = inherited_flags();
  sets.insert(sets.begin(), {&flags_, &handed_down_});
  return sets;
}

Result<Found> find_command(Command& root, const std::vector<std::string>& arguments) {
  Found found{&root, arguments};
  while (!found.command->children().empty()) {
    const size_t at = find_word(*found.command, found.arguments);
    if (at == Arguments::kNone) return found;
    const std::string& word = found.arguments[at];
    Command* child = child_named(*found.command, word);
    if (child == nullptr) {
      const Command& group = *found.command;
      const bool is_mistake = !group.run && (group.is_strict || is_own_spelling(root));
      if (is_mistake && word == "help") {
        found.arguments[at] = "--help=true";
        continue;
      }
      if (&group != &root && !is_mistake) return found;
      const std::string hint = &group == &root ? suggestions(root, word) : trim_end("\n" + subcommand_hint(group, {word}));
      return Status(base::Code::kInvalidArgument, "unknown command " + base::flags::quote(word) + " for " +
                                                      base::flags::quote(group.path()) + hint);
    }
    found.arguments.erase(found.arguments.begin() + static_cast<ptrdiff_t>(at));
    found.command = child;
  }
  return found;
}

std::string usage_text(Command& command) {
  std::string out = "Usage:";
  FlagSet local;  // own flags and those handed down, in one sorted list
  for (FlagSet* set : {&command.flags(), &command.handed_down()}) {
    for (const auto& [name, flag] : set->all()) local.all().emplace(name, flag);
  }
  FlagSet inherited;
  for (FlagSet* set : command.inherited_flags()) {
    for (const auto& [name, flag] : set->all()) inherited.all().emplace(name, flag);
  }
  if (command.run) {
    const Command* parent = command.parent();
    out += "\n  " + (parent == nullptr ? command.use() : parent->path() + " " + command.use());
    if (!command.plain_usage_line && (local.any_visible() || inherited.any_visible())) out += " [flags]";
  }
  if (!command.children().empty()) {
    out += "\n  " + command.path() + " [command]";
  }
  if (!command.examples.empty()) out += "\n\nExamples:\n" + command.examples;
  if (!command.children().empty()) {
    append_children(command, out);
  }
  if (local.any_visible()) out += "\n\nFlags:\n" + trim_end(flag_usages(local));
  if (inherited.any_visible()) out += "\n\nGlobal Flags:\n" + trim_end(flag_usages(inherited));
  if (!command.children().empty()) {
    out += "\n\nUse \"" + command.path() + " [command] --help\" for more information about a command.";
  }
  return as_typed(out) + "\n";
}

std::string help_text(Command& command) {
  const std::string text = trim_end(command.details.empty() ? command.brief() : command.details);
  std::string out = text.empty() ? text : text + "\n\n";
  if (command.run || !command.children().empty()) out += usage_text(command);
  return as_typed(out + command.root().help_footer);
}

namespace {

// Below the usage: the flag that was probably meant by one that nobody knows.
std::string flag_hint(Command& command, std::string_view unknown) {
  if (!unknown.starts_with("--") || unknown.starts_with("---") || unknown.starts_with("--=")) return {};
  std::vector<std::string> names;
  for (const FlagSet* set : command.visible_flags()) {
    for (const auto& [name, flag] : set->all()) names.push_back(name);
  }
  const std::string meant = closest_match(unknown.substr(0, unknown.find('=')).substr(2), names);
  return meant.empty() ? meant : "Did you mean --" + meant + "?\n";
}

std::string missing_flags(const FlagSet& flags) {
  std::string names;
  for (const auto& [name, flag] : flags.all()) {
    if (flag.required && !flag.changed) names += (names.empty() ? "\"" : ", \"") + name + "\"";
  }
  return names.empty() ? names : "required flag(s) " + names + " not set";
}

}  // namespace

Executed execute(Command& root, const std::vector<std::string>& arguments, Terminal& terminal) {
  if (!root.children().empty() && child_named(root, "help") == nullptr) {
    Command& help = root.add(make_help_command(root));
    if (!root.group_titles.empty()) help.group = root.group_titles.back();
  }
  CommandTree::add_help_flag(root);
  Result<Found> found = find_command(root, arguments);
  if (!found.ok()) {
    if (!root.silent_errors) {
      const Command* const first = child_named(root, arguments.front());
      const std::string path = (first != nullptr ? *first : root).path();
      terminal.err << "Error: " << found.status().text() << "\nRun '" << path << " --help' for usage.\n";
      if (first != nullptr) return usage_error(fail(kExitError, ""));  // Only the errors that Go has are repeated.
    }
    return usage_error(fail(kExitError, std::string(found.status().text())));
  }
  Command& command = *found->command;
  CommandTree::add_help_flag(command);
  Invocation invocation{command, {}, terminal, arguments};
  if (command.takes_all) {
    invocation.arguments = found->arguments;
    return Executed{command.run(invocation), false};
  }
  std::string unknown;
  Status parsed = parse_flags(command.visible_flags(), found->arguments, invocation.arguments, &unknown);
  if (parsed.ok() && command.check_arguments && !CommandTree::help_requested(command)) {
    std::string wrong = command.check_arguments(command, invocation.arguments);
    if (!wrong.empty()) parsed = Status(base::Code::kInvalidArgument, std::move(wrong));
  }
  if (!parsed.ok()) {
    if (!root.silent_errors) terminal.err << "Error: " << parsed.text() << "\n";
    terminal.err << usage_text(command) << "\n" << flag_hint(command, unknown);
    return usage_error(fail(kExitError, std::string(parsed.text())));
  }
  if (CommandTree::help_requested(command) || !command.run) {
    terminal.out << help_text(command);
    if (!command.run) terminal.err << subcommand_hint(command, invocation.arguments);
    return Executed{};
  }
  if (const std::string missing = missing_flags(command.flags()); !missing.empty()) {
    if (!root.silent_errors) terminal.err << "Error: " << missing << "\n";
    terminal.err << usage_text(command) << "\n";
    return usage_error(fail(kExitError, missing));
  }
  return Executed{command.run(invocation), false};
}

int run_program(Command& root, int argc, char** argv, bool repeats_usage_errors) {
  std::ios::sync_with_stdio(false);
  std::cin.tie(nullptr);
  Terminal terminal{std::cin, std::cout, std::cerr};
  const Executed executed = execute(root, std::vector<std::string>(argv + 1, argv + argc), terminal);
  std::cout.flush();
  base::log::flush();
  const bool told = executed.usage_error && (!repeats_usage_errors || prints_for_reading(STDERR_FILENO));
  const bool is_explained = !executed.usage_error && executed.exit.code != kExitOk && root.explain_failure;
  if (!told) std::cerr << (is_explained ? root.explain_failure(executed.exit) : error_line(executed.exit.error));
  return executed.exit.code;
}

}  // namespace cli
