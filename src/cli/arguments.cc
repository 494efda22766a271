#include "cli/arguments.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <optional>
#include <set>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace cli {
namespace {

// Finds the flags that one word names: "--name", or shorthands such as "-ab" and "-nvalue". CLI11 does not get the whole
// command line, because it reads "--name=", "-n=value" and "-name" differently from Go.
class FlagMatcher {
 public:
  struct Match {
    std::vector<Arguments::Value> values;  // a boolean has "true"; another flag has the rest of the word, which may be empty
    std::string unknown;                   // the rest of the word from the first unknown flag on: "-xb" of "-axb"
  };

  // Only the words of `line` may be matched.
  FlagMatcher(std::span<const KnownFlag> flags, std::span<const std::string> line) {
    app_.set_help_flag();
    app_.allow_extras();
    std::set<std::string_view> names;
    std::set<char> shorthands;
    for (size_t i = 0; i < flags.size(); ++i) {
      const KnownFlag& flag = flags[i];
      if (!names.insert(flag.name).second) continue;
      const bool has_shorthand = flag.shorthand != 0 && shorthands.insert(flag.shorthand).second;
      const auto may_name_it = [&](std::string_view word) {
        return word.starts_with('-') && (word.contains(flag.name) || (has_shorthand && word.contains(flag.shorthand)));
      };
      // CLI11 compares each new option with all others, which took a tenth of a short command's time.
      if (std::ranges::none_of(line, may_name_it)) continue;
      const std::string spellings = "--" + flag.name + (has_shorthand ? std::string(",-") + flag.shorthand : "");
      CLI::Option* option = flag.is_boolean ? app_.add_flag(spellings) : app_.add_option(spellings)->expected(0, 1);
      option->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
      indexes_.emplace(option, i);
    }
  }

  Match match(const std::string& word) {
    app_.clear();
    const size_t earlier = app_.parse_order().size();  // some versions of CLI11 keep it after clear()
    app_.parse(std::vector<std::string>{word});
    Match out;
    for (const CLI::Option* option : std::span(app_.parse_order()).subspan(earlier)) {
      out.values.push_back({indexes_.at(option), option->results().back()});
    }
    if (out.values.empty()) {
      out.unknown = word;
    } else if (const std::vector<std::string> left_over = app_.remaining(); !left_over.empty()) {
      out.unknown = left_over.front();
    }
    return out;
  }

 private:
  CLI::App app_;
  std::unordered_map<const CLI::Option*, size_t> indexes_;  // of the known flags
};

// A word that starts with a dash, split at its first '='.
struct FlagWord {
  std::string names;  // "--name" or "-abn"
  std::optional<std::string> value;
};

FlagWord split_flag_word(const std::string& word, Dashes dashes) {
  const bool has_one_dash = word[1] != '-';
  size_t equals = word.find('=');
  // For pflag, the value of "-n=" is "=".
  if (has_one_dash && dashes == Dashes::kPosix && equals == word.size() - 1) equals = std::string::npos;
  FlagWord out{word.substr(0, equals), std::nullopt};
  if (equals != std::string::npos) out.value = word.substr(equals + 1);
  if (has_one_dash && dashes == Dashes::kGo) out.names.insert(0, 1, '-');
  return out;
}

// Reads the flags in `words[0]`. Returns the number of words used, which is 2 if the next one is a value.
size_t read_flag_word(FlagMatcher& matcher, std::span<const KnownFlag> flags, std::span<const std::string> words, Dashes dashes,
                      Arguments& out) {
  const FlagWord word = split_flag_word(words[0], dashes);
  const std::string from_equals = word.value ? "=" + *word.value : "";
  const FlagMatcher::Match match = matcher.match(word.names);
  out.values.insert(out.values.end(), match.values.begin(), match.values.end());
  if (!match.unknown.empty()) {
    if (out.unknown.empty()) out.unknown = match.values.empty() ? words[0] : match.unknown + from_equals;
    return 1;
  }
  Arguments::Value& last = out.values.back();
  const bool is_boolean = flags[last.flag].is_boolean;
  if (!is_boolean && !last.text.empty()) {
    last.text += from_equals;  // "-nkey=value"
  } else if (word.value) {
    last.text = *word.value;
  } else if (!is_boolean && words.size() > 1) {
    last.text = words[1];
    return 2;
  } else if (!is_boolean) {
    out.values.pop_back();
    out.lacks_value = true;
  }
  return 1;
}

}  // namespace

Arguments read_arguments(std::span<const KnownFlag> flags, std::span<const std::string> line, Dashes dashes,
                         Positionals positionals) {
  FlagMatcher matcher(flags, line);
  Arguments out;
  std::span<const std::string> rest = line;
  while (!rest.empty()) {
    const std::string& word = rest.front();
    if (word == "--") {
      rest = rest.subspan(1);
      break;
    }
    if (word.size() > 1 && word[0] == '-') {
      rest = rest.subspan(read_flag_word(matcher, flags, rest, dashes, out));
    } else if (positionals == Positionals::kLast) {
      out.first_positional = line.size() - rest.size();
      break;
    } else {
      out.positional.push_back(word);
      rest = rest.subspan(1);
    }
  }
  out.positional.insert(out.positional.end(), rest.begin(), rest.end());
  return out;
}

}  // namespace cli
