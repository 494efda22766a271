#include "cli/arguments.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <set>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace cli {
namespace {

// Go spellings that CLI11 would misread get a marker before parsing. The marker is removed from the results, because a word
// that looks like a flag may be the value of the previous flag.
//
// - `--name=` becomes `--name=<mark>`: CLI11 would take the next word as the value.
// - `-name` becomes `--<mark>name`, an alias of the flag: CLI11 allows only one letter after a single dash.
// - `-n=value` becomes `-n<mark>=value`: CLI11 would keep the '='.
//
// The marker is a byte that occurs in no word that could be a flag or a flag's value. CLI11 2.4 rejects control codes in names,
// and the value of a put, which is a positional argument, may contain every byte.
char choose_mark(std::span<const std::string> line) {
  constexpr int kHighest = 0xff, kLowest = 0x80;
  std::array<bool, kHighest + 1> taken{};
  bool follows_flag = false;
  for (const std::string& word : line) {
    const bool is_flag = word.starts_with('-');
    if (is_flag || follows_flag) {
      for (const char byte : word) taken[static_cast<unsigned char>(byte)] = true;
    }
    follows_flag = is_flag;
  }
  for (int byte = kHighest; byte >= kLowest; --byte) {
    if (!taken[static_cast<size_t>(byte)]) return static_cast<char>(byte);
  }
  return static_cast<char>(kHighest);
}

std::string marked(std::string_view word, Dashes dashes, char mark) {
  std::string out(word);
  if (word.size() < 2 || word[0] != '-' || word == "--") return out;
  const size_t equals = word.find('=');
  if (word[1] != '-' && dashes == Dashes::kPosix) {
    if (equals != std::string_view::npos && equals >= 2 && equals + 1 < word.size()) out.insert(equals, 1, mark);
    return out;
  }
  if (word[1] != '-') out.insert(0, "-").insert(2, 1, mark);
  if (equals != std::string_view::npos) out += mark;
  return out;
}

std::string unmarked(std::string word, char mark) {
  if (word.size() > 3 && word.starts_with("--") && word[2] == mark) word.erase(0, 1);
  word.erase(std::remove(word.begin(), word.end(), mark), word.end());
  return word;
}

std::string value_text(std::string value, char mark) {
  if (value.size() > 1 && value[0] == mark && value[1] == '=') value.erase(0, 2);
  return unmarked(std::move(value), mark);
}

// Whether a word starts like a flag. CLI11 treats "---x" and "-5" as positional arguments.
bool looks_like_flag(std::string_view word) { return word.size() > 1 && word[0] == '-'; }

class ArgumentParser : CLI::App {
 public:
  ArgumentParser(std::span<const KnownFlag> flags, Dashes dashes, Positionals positionals, char mark)
      : dashes_(dashes), mark_(mark) {
    set_help_flag();
    allow_extras();
    prefix_command(positionals == Positionals::kLast);
    std::set<std::string_view> names;
    std::set<char> shorthands;
    for (size_t i = 0; i < flags.size(); ++i) {
      const KnownFlag& flag = flags[i];
      if (!names.insert(flag.name).second) continue;
      std::string spellings = "--" + flag.name;
      if (dashes == Dashes::kGo) spellings += std::string(",--") + mark + flag.name;
      if (flag.shorthand != 0 && shorthands.insert(flag.shorthand).second) spellings += std::string(",-") + flag.shorthand;
      add(std::move(spellings), flag.is_boolean, i);
    }
    // For a boolean, "-o=false" is parsed as "-o" followed by this flag.
    if (dashes == Dashes::kPosix) add(std::string("-") + mark, false, Arguments::kNone);
  }

  Arguments read(std::span<const std::string> line) {
    std::vector<std::string> reversed;
    reversed.reserve(line.size());
    for (size_t i = line.size(); i > 0; --i) reversed.push_back(marked(line[i - 1], dashes_, mark_));
    Arguments out;
    try {
      parse(std::move(reversed));
    } catch (const CLI::ArgumentMismatch&) {
      out.lacks_value = true;
    }
    collect_values(out);
    collect_remaining(line, out);
    return out;
  }

 private:
  void add(std::string spellings, bool is_boolean, size_t flag) {
    CLI::Option* option = is_boolean ? add_flag(std::move(spellings)) : add_option(std::move(spellings));
    option->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
    flags_.emplace(option, flag);
  }

  void collect_values(Arguments& out) {
    std::unordered_map<const CLI::Option*, size_t> taken;
    for (const CLI::Option* option : parse_order()) {
      std::string text = value_text(option->results()[taken[option]++], mark_);
      const size_t flag = flags_.at(option);
      if (flag != Arguments::kNone) {
        out.values.push_back({flag, std::move(text)});
      } else if (!out.values.empty()) {
        out.values.back().text = text.substr(1);  // after the '='
      }
    }
  }

  void collect_remaining(std::span<const std::string> line, Arguments& out) {
    using Kind = CLI::detail::Classifier;
    bool positional_only = false;
    for (size_t i = 0; i < missing_.size(); ++i) {
      const auto& [kind, text] = missing_[i];
      const size_t index = line.size() - (missing_.size() - i);  // valid if all later words are left over, too
      std::string word = positional_only ? line[index] : looks_like_flag(text) ? unmarked(text, mark_) : text;
      if (!positional_only && kind == Kind::POSITIONAL_MARK) {
        positional_only = true;
      } else if (positional_only || (kind == Kind::NONE && !looks_like_flag(word))) {
        // All later words are left over after "--", and with prefix_command() from the first positional argument on.
        if (get_prefix_command() && !positional_only) out.first_positional = index;
        positional_only = positional_only || get_prefix_command();
        out.positional.push_back(std::move(word));
      } else if (out.unknown.empty()) {
        out.unknown = std::move(word);
      }
    }
  }

  const Dashes dashes_;
  const char mark_;
  std::unordered_map<const CLI::Option*, size_t> flags_;  // to the index of the known flag
};

}  // namespace

Arguments read_arguments(std::span<const KnownFlag> flags, std::span<const std::string> line, Dashes dashes,
                         Positionals positionals) {
  return ArgumentParser(flags, dashes, positionals, choose_mark(line)).read(line);
}

}  // namespace cli
