#include "cli/flag_set.h"

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <iterator>
#include <limits>
#include <utility>

#include "base/flags.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/text/quote.h"
#include "base/verify.h"
#include "cli/text.h"

namespace cli {
namespace {

using base::Result;
using base::Status;

Status bad_argument(std::string text) { return Status(base::Code::kInvalidArgument, std::move(text)); }

Status number_error(std::string_view function, std::string_view text, std::string_view why) {
  return bad_argument("strconv." + std::string(function) + ": parsing " + base::flags::quote(text) + ": " + std::string(why));
}

Result<double> parse_float(std::string_view text) {
  double value = 0;
  const std::string_view digits = text.starts_with('+') ? text.substr(1) : text;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value);
  if (error == std::errc::result_out_of_range) return number_error("ParseFloat", text, "value out of range");
  if (error != std::errc() || end != digits.data() + digits.size()) return number_error("ParseFloat", text, "invalid syntax");
  return value;
}

std::string with_plain_line_ends(std::string_view text) {
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    const bool ends_line = text[i] == '\r' && (i + 1 == text.size() || text[i + 1] == '\n');
    if (!ends_line) out += text[i];
  }
  return out;
}

// Comma-separated values as Go's encoding/csv reads them, but of all lines, not the first alone: a variable that comes from a
// file may have one value on each.
Result<std::vector<std::string>> parse_csv(std::string_view text) {
  const std::string line = with_plain_line_ends(text);
  std::vector<std::string> fields;
  const auto error = [](size_t at, const char* what) {
    return bad_argument("parse error on line 1, column " + std::to_string(at + 1) + ": " + what);
  };
  const auto behind_line_ends = [&line](size_t at) { return std::min(line.find_first_not_of('\n', at), line.size()); };
  size_t i = behind_line_ends(0);
  bool has_more = i < line.size();
  while (has_more) {
    std::string field;
    if (i < line.size() && line[i] == '"') {
      for (++i;; ++i) {
        if (i >= line.size()) return error(i, "extraneous or missing \" in quoted-field");
        if (line[i] != '"') {
          field += line[i];
        } else if (i + 1 < line.size() && line[i + 1] == '"') {
          field += line[i++];
        } else {
          break;
        }
      }
      ++i;
      if (i < line.size() && line[i] != ',' && line[i] != '\n') return error(i - 1, "extraneous or missing \" in quoted-field");
    } else {
      const size_t end = std::min(line.find_first_of(",\n", i), line.size());
      field = line.substr(i, end - i);
      if (const size_t bare = field.find('"'); bare != std::string::npos) return error(i + bare, "bare \" in non-quoted-field");
      i = end;
    }
    fields.push_back(std::move(field));
    const bool at_comma = i < line.size() && line[i] == ',';
    i = behind_line_ends(at_comma ? i + 1 : i);
    has_more = at_comma || i < line.size();
  }
  return fields;
}

std::string list_text(const std::vector<std::string>& items) {
  std::string out = "[";
  for (const std::string& item : items) {
    if (out.size() > 1) out += ',';
    out += item;
  }
  return out + "]";
}

}  // namespace

Result<int64_t> parse_int(std::string_view text, int base) {
  if (base == 0) {
    Result<int64_t> value = base::flags::parse_int(text);
    if (!value.ok()) return number_error("ParseInt", text, base::flags::strconv_reason(value.status()));
    return value;
  }
  std::string_view digits = text;
  if (digits.starts_with('+')) digits.remove_prefix(1);
  if (text.starts_with("+-")) return number_error("ParseInt", text, "invalid syntax");
  int64_t value = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value, base);
  if (end != digits.data() + digits.size()) return number_error("ParseInt", text, "invalid syntax");
  if (error == std::errc::result_out_of_range) return number_error("ParseInt", text, "value out of range");
  if (error != std::errc()) return number_error("ParseInt", text, "invalid syntax");
  return value;
}

std::string flag_label(const Flag& flag) {
  return flag.shorthand != 0 ? std::string("-") + flag.shorthand + ", --" + flag.name : "--" + flag.name;
}

Flag& FlagSet::insert(Flag flag) {
  const auto [at, added] = flags_.try_emplace(flag.name, std::move(flag));
  VERIFY(added);
  return at->second;
}

Flag& FlagSet::add(std::string name, bool* target, std::string usage, char shorthand) {
  Flag flag{.name = std::move(name), .shorthand = shorthand, .usage = std::move(usage), .is_boolean = true};
  if (*target) flag.default_text = "true";
  flag.set = [target](std::string_view text) {
    const Result<bool> value = base::flags::parse_bool(text);
    if (!value.ok()) return number_error("ParseBool", text, "invalid syntax");
    *target = *value;
    return Status();
  };
  flag.text = [target] { return std::string(*target ? "true" : "false"); };
  return insert(std::move(flag));
}

Flag& FlagSet::add(std::string name, std::string* target, std::string usage, char shorthand) {
  Flag flag{.name = std::move(name), .shorthand = shorthand, .type = "string", .usage = std::move(usage)};
  if (!target->empty()) flag.default_text = base::flags::quote(*target);
  flag.set = [target](std::string_view text) {
    *target = text;
    return Status();
  };
  flag.text = [target] { return *target; };
  return insert(std::move(flag));
}

Flag& FlagSet::add(std::string name, int64_t* target, std::string usage, char shorthand) {
  Flag flag{.name = std::move(name), .shorthand = shorthand, .type = "int", .usage = std::move(usage)};
  if (*target != 0) flag.default_text = std::to_string(*target);
  flag.set = [target](std::string_view text) {
    const Result<int64_t> value = parse_int(text, 0);
    if (!value.ok()) return value.status();
    *target = *value;
    return Status();
  };
  flag.text = [target] { return std::to_string(*target); };
  return insert(std::move(flag));
}

Flag& FlagSet::add(std::string name, uint64_t* target, std::string usage, char shorthand) {
  Flag flag{.name = std::move(name), .shorthand = shorthand, .type = "uint", .usage = std::move(usage)};
  if (*target != 0) flag.default_text = std::to_string(*target);
  flag.set = [target](std::string_view text) {
    const Result<uint64_t> value = base::flags::parse_uint(text);
    if (!value.ok()) return number_error("ParseUint", text, base::flags::strconv_reason(value.status()));
    *target = *value;
    return Status();
  };
  flag.text = [target] { return std::to_string(*target); };
  return insert(std::move(flag));
}

Flag& FlagSet::add(std::string name, double* target, std::string usage, char shorthand) {
  Flag flag{.name = std::move(name), .shorthand = shorthand, .type = "float", .usage = std::move(usage)};
  if (*target != 0) flag.default_text = base::metrics::number_text(*target);
  flag.set = [target](std::string_view text) {
    const Result<double> value = parse_float(text);
    if (!value.ok()) return value.status();
    *target = *value;
    return Status();
  };
  flag.text = [target] { return base::metrics::number_text(*target); };
  return insert(std::move(flag));
}

Flag& FlagSet::add(std::string name, base::Duration* target, std::string usage, char shorthand) {
  Flag flag{.name = std::move(name), .shorthand = shorthand, .type = "duration", .usage = std::move(usage)};
  if (target->count() != 0) flag.default_text = base::log::duration_text(target->count());
  flag.set = [target](std::string_view text) {
    const Result<int64_t> value = base::flags::parse_duration(text);
    if (!value.ok()) return value.status();
    // So that what is added to the time of the day, or taken three times, stays in range.
    *target = std::clamp(base::Duration(*value), -base::kDurationMax, base::kDurationMax);
    return Status();
  };
  flag.text = [target] { return base::log::duration_text(target->count()); };
  return insert(std::move(flag));
}

Flag& FlagSet::add(std::string name, std::vector<std::string>* target, std::string usage, char shorthand) {
  Flag flag{.name = std::move(name), .shorthand = shorthand, .type = "strings", .usage = std::move(usage)};
  if (!target->empty()) flag.default_text = list_text(*target);
  flag.set = [target, first = true](std::string_view text) mutable {
    Result<std::vector<std::string>> items = parse_csv(text);
    if (!items.ok()) return items.status();
    if (std::exchange(first, false)) target->clear();
    target->insert(target->end(), items->begin(), items->end());
    return Status();
  };
  flag.text = [target] { return list_text(*target); };
  return insert(std::move(flag));
}

Flag* FlagSet::find(std::string_view name) {
  const auto at = flags_.find(name);
  return at == flags_.end() ? nullptr : &at->second;
}

Flag* FlagSet::find_shorthand(char shorthand) {
  for (auto& [name, flag] : flags_) {
    if (flag.shorthand == shorthand) return &flag;
  }
  return nullptr;
}

bool FlagSet::changed(std::string_view name) const {
  const auto at = flags_.find(name);
  return at != flags_.end() && at->second.changed;
}

bool FlagSet::any_visible() const {
  return std::any_of(flags_.begin(), flags_.end(), [](const auto& entry) { return !entry.second.hidden; });
}

Flag* find_flag(const FlagSets& sets, std::string_view name) {
  for (FlagSet* set : sets) {
    if (Flag* flag = set->find(name)) return flag;
  }
  return nullptr;
}

Flag* find_shorthand(const FlagSets& sets, char shorthand) {
  for (FlagSet* set : sets) {
    if (Flag* flag = set->find_shorthand(shorthand)) return flag;
  }
  return nullptr;
}

Status set_flag(Flag& flag, std::string_view value) {
  const Status set = flag.set(value);
  if (!set.ok()) {
    return bad_argument("invalid argument " + base::flags::quote(value) + " for " + base::flags::quote(flag_label(flag)) +
                   " flag: " + std::string(set.text()));
  }
  flag.changed = true;
  return Status();
}

namespace {

// pflag's error text for an unknown flag.
Status unknown_flag(std::string_view word) {
  if (!word.starts_with("--")) {
    return bad_argument(std::string("unknown shorthand flag: '") + word[1] + "' in " + std::string(word));
  }
  if (word[2] == '-' || word[2] == '=') return bad_argument("bad flag syntax: " + std::string(word));
  return bad_argument("unknown flag: " + std::string(word.substr(0, word.find('='))));
}

// "--limit", or the last letter of "-aw".
Status value_missing(std::string_view word) {
  if (word.starts_with("--")) return bad_argument("flag needs an argument: " + std::string(word));
  return bad_argument(std::string("flag needs an argument: '") + word.back() + "' in -" + word.back());
}

}  // namespace

void add_known_flags(const FlagSet& flags, std::vector<KnownFlag>& known) {
  for (const auto& [name, flag] : flags.all()) known.push_back({name, flag.shorthand, flag.is_boolean});
}

Status parse_flags(const FlagSets& sets, const std::vector<std::string>& arguments, std::vector<std::string>& rest,
                   std::string* unknown) {
  std::vector<KnownFlag> known;
  for (const FlagSet* set : sets) add_known_flags(*set, known);
  Arguments read = read_arguments(known, arguments, Dashes::kPosix, Positionals::kAnywhere);
  for (const Arguments::Value& value : read.values) {
    const Status set = set_flag(*find_flag(sets, known[value.flag].name), value.text);
    if (!set.ok()) return set;
  }
  rest.insert(rest.end(), std::make_move_iterator(read.positional.begin()), std::make_move_iterator(read.positional.end()));
  if (unknown != nullptr) *unknown = read.unknown;
  if (!read.unknown.empty()) return unknown_flag(read.unknown);
  return read.lacks_value ? value_missing(arguments.back()) : Status();
}

std::string flag_usages(const FlagSet& flags, bool hidden) {
  struct Line {
    std::string left, right;
  };
  std::vector<Line> lines;
  size_t width = 0;
  for (const auto& [name, flag] : flags.all()) {
    if (flag.hidden && !hidden) continue;
    Line line;
    line.left = flag.shorthand != 0 ? std::string("  -") + flag.shorthand + ", --" + name : "      --" + name;
    if (!flag.type.empty()) line.left += " " + flag.type;
    line.right = flag.usage;
    if (!flag.default_text.empty()) line.right += " (default " + flag.default_text + ")";
    width = std::max(width, line.left.size());
    lines.push_back(std::move(line));
  }
  std::string out;
  for (const Line& line : lines) out += line.left + std::string(width + 3 - line.left.size(), ' ') + line.right + "\n";
  return out;
}

}  // namespace cli
