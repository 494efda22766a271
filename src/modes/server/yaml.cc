#include "modes/server/yaml.h"

#include <yaml.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstring>
#include <span>

#include "base/flags.h"
#include "base/text/quote.h"

namespace cli {
namespace {

using base::Result;
using base::Status;
using Kind = YamlValue::Kind;

Status invalid_line(size_t line, const std::string& text) {
  return Status(base::Code::kInvalidArgument, "yaml: line " + std::to_string(line) + ": " + text);
}

bool is_any_of(std::string_view word, std::span<const std::string_view> list) {
  return std::find(list.begin(), list.end(), word) != list.end();
}

// Shortest decimal; whole numbers without a point, as Go's JSON prints floats.
std::string number_json(double value) {
  char buffer[400];
  const bool is_integer = std::floor(value) == value && std::fabs(value) < 1e21;
  const auto end =
      std::to_chars(buffer, buffer + sizeof buffer, value, is_integer ? std::chars_format::fixed : std::chars_format::general);
  return std::string(buffer, end.ptr);
}

// An unquoted scalar: a YAML 1.1 boolean, null or number, or else a string.
YamlValue resolve_plain_scalar(const std::string& word) {
  static constexpr std::array<std::string_view, 11> kTrue{"y",    "Y",    "yes", "Yes", "YES", "true",
                                                          "True", "TRUE", "on",  "On",  "ON"};
  static constexpr std::array<std::string_view, 11> kFalse{"n",     "N",     "no",  "No",  "NO", "false",
                                                           "False", "FALSE", "off", "Off", "OFF"};
  static constexpr std::array<std::string_view, 5> kNull{"", "~", "null", "Null", "NULL"};
  if (is_any_of(word, kNull)) return {};
  if (is_any_of(word, kTrue)) return {Kind::kBool, "true"};
  if (is_any_of(word, kFalse)) return {Kind::kBool, "false"};
  const bool numeric = std::strchr("0123456789+-.", word[0]) != nullptr;
  if (!numeric) return {Kind::kString, word};
  std::string digits;
  std::copy_if(word.begin(), word.end(), std::back_inserter(digits), [&](char c) { return c != '_' || word[0] == '.'; });
  if (const Result<int64_t> value = base::flags::parse_int(digits); value.ok()) {
    return {Kind::kNumber, std::to_string(*value)};
  }
  if (const Result<uint64_t> value = base::flags::parse_uint(digits); value.ok()) {
    return {Kind::kNumber, std::to_string(*value)};
  }
  double value = 0;
  const char* begin = digits.data() + (digits[0] == '+' && digits[1] != '-' ? 1 : 0);
  const char* end = digits.data() + digits.size();
  const auto read = std::from_chars(begin, end, value);
  if (read.ec == std::errc() && read.ptr == end && std::isfinite(value)) return {Kind::kNumber, number_json(value)};
  return {Kind::kString, word};
}

// One event of libyaml, freed with it.
struct Event {
  yaml_event_t event{};
  Event() = default;
  Event(const Event&) = delete;
  Event& operator=(const Event&) = delete;
  ~Event() { yaml_event_delete(&event); }
};

std::string_view text_of(const yaml_char_t* text) { return text == nullptr ? "" : reinterpret_cast<const char*>(text); }

class YamlReader {
 public:
  YamlReader(std::string_view text, bool is_strict) : text_(text), is_strict_(is_strict) {
    VERIFY(yaml_parser_initialize(&parser_) != 0);
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const unsigned char*>(text.data()), text.size());
  }
  YamlReader(const YamlReader&) = delete;
  YamlReader& operator=(const YamlReader&) = delete;
  ~YamlReader() { yaml_parser_delete(&parser_); }

  Result<YamlValue::Shared> read() {
    for (;;) {
      Event next;
      if (yaml_parser_parse(&parser_, &next.event) == 0) return parser_error();
      const yaml_event_t& event = next.event;
      if (event.type == YAML_STREAM_END_EVENT || (event.type == YAML_DOCUMENT_END_EVENT && !is_strict_)) break;
      if (event.type == YAML_DOCUMENT_START_EVENT && root_ != nullptr) {
        return invalid_line(event.start_mark.line + 1, "what follows --- would be ignored; remove that line");
      }
      if (Status status = handle_event(event); !status.ok()) return status;
    }
    if (root_ == nullptr) root_ = std::make_shared<YamlValue>();
    return YamlValue::Shared(root_);
  }

 private:
  // A list or map that is being read.
  struct OpenCollection {
    std::shared_ptr<YamlValue> value;
    YamlValue::Shared key;  // in a map: the key whose value comes next
    bool merges = false;    // that key is `<<`
    std::map<std::string, size_t> key_lines = {};
  };

  Status handle_event(const yaml_event_t& event) {
    const size_t line = event.start_mark.line + 1;
    switch (event.type) {
      case YAML_ALIAS_EVENT: {
        const std::string name(text_of(event.data.alias.anchor));
        const auto found = anchors_.find(name);
        if (found == anchors_.end()) return invalid_line(line, "unknown anchor '" + name + "' referenced");
        const bool inside =
            std::any_of(open_.begin(), open_.end(), [&](const OpenCollection& o) { return o.value == found->second; });
        if (inside) return invalid_line(line, "anchor '" + name + "' value contains itself");
        return attach(found->second, line, false);
      }
      case YAML_SCALAR_EVENT:
        return handle_scalar(event, line);
      case YAML_SEQUENCE_START_EVENT:
        return open(Kind::kList, event.data.sequence_start.anchor, line);
      case YAML_MAPPING_START_EVENT:
        return open(Kind::kMap, event.data.mapping_start.anchor, line);
      case YAML_SEQUENCE_END_EVENT:
      case YAML_MAPPING_END_EVENT: {
        const std::shared_ptr<YamlValue> closed = open_.back().value;
        closed->end_line = closed->line;
        open_.pop_back();
        return attach(closed, closed->line, false);
      }
      default:
        return {};
    }
  }

  Status handle_scalar(const yaml_event_t& event, size_t line) {
    const auto& scalar = event.data.scalar;
    const std::string word(reinterpret_cast<const char*>(scalar.value), scalar.length);
    std::string_view tag = text_of(scalar.tag);
    if (tag == "!") tag = {};  // as if there were none
    constexpr std::string_view kTagPrefix = "tag:yaml.org,2002:";
    const bool needs_resolving = scalar.plain_implicit != 0 || (tag.starts_with(kTagPrefix) && !tag.ends_with(":str"));
    auto value = std::make_shared<YamlValue>(needs_resolving ? resolve_plain_scalar(word) : YamlValue{Kind::kString, word});
    if (needs_resolving && !tag.empty() && !tag.ends_with(tag_of(value->kind))) {
      return invalid_line(
          line, "cannot decode " + base::flags::quote(word) + " as a !!" + std::string(tag.substr(kTagPrefix.size())));
    }
    const bool is_block = scalar.style == YAML_LITERAL_SCALAR_STYLE || scalar.style == YAML_FOLDED_SCALAR_STYLE;
    value->line = line;
    value->end_line = is_block ? line : event.end_mark.line + 1;
    if (value->end_line > line && scalar.style != YAML_PLAIN_SCALAR_STYLE) multiline_quote_ = value;
    anchor(scalar.anchor, value);
    return attach(value, line, word == "<<" && scalar.plain_implicit != 0);
  }

  static std::string_view tag_of(Kind kind) {
    return kind == Kind::kBool ? ":bool" : kind == Kind::kNull ? ":null" : kind == Kind::kNumber ? "t" : ":str";  // int, float
  }

  Status open(Kind kind, const yaml_char_t* name, size_t line) {
    if (open_.size() >= kYamlDepthMax) {
      return invalid_line(line, "nested more than " + std::to_string(kYamlDepthMax) + " levels deep");
    }
    auto value = std::make_shared<YamlValue>(YamlValue{kind, ""});
    value->line = line;
    anchor(name, value);
    open_.push_back({std::move(value), nullptr, false});
    return {};
  }

  void anchor(const yaml_char_t* name, const std::shared_ptr<YamlValue>& value) {
    if (name != nullptr) anchors_[std::string(text_of(name))] = value;
  }

  // Stores a finished value: as a list item, as the map's next key, or as that key's value.
  Status attach(const std::shared_ptr<YamlValue>& value, size_t line, bool is_merge_key) {
    if (open_.empty()) {
      root_ = value;
      return {};
    }
    OpenCollection& parent = open_.back();
    if (parent.value->kind == Kind::kList) {
      parent.value->items.push_back(value);
      return {};
    }
    if (parent.key == nullptr) {
      if (value->kind == Kind::kNull) return invalid_line(line, "no key before the colon");
      if (value->kind == Kind::kList || value->kind == Kind::kMap) return invalid_line(line, "a list or map cannot be a key");
      if (const auto [first, is_new] = parent.key_lines.emplace(value->text, line); is_strict_ && !is_new) {
        return invalid_line(line, "the key " + value->text + " is already in line " + std::to_string(first->second));
      }
      parent.key = value;
      parent.merges = is_merge_key;
      return {};
    }
    const YamlValue::Shared key = std::exchange(parent.key, nullptr);
    if (parent.merges) return merge(*parent.value, *value, line);
    parent.value->entries[key->text] = value;
    return {};
  }

  // Merged keys override earlier ones and are overridden by later ones. In a list of merges the first wins.
  static Status merge(YamlValue& map, const YamlValue& from, size_t line) {
    const Status error = invalid_line(line, "map merge requires map or sequence of maps as the value");
    if (from.kind == Kind::kList) {
      for (auto item = from.items.rbegin(); item != from.items.rend(); ++item) {
        if ((*item)->kind != Kind::kMap) return error;
        for (const auto& [key, value] : (*item)->entries) map.entries[key] = value;
      }
      return {};
    }
    if (from.kind != Kind::kMap) return error;
    for (const auto& [key, value] : from.entries) map.entries[key] = value;
    return {};
  }

  Status parser_error() const {
    const std::string problem = parser_.problem == nullptr ? "cannot be read" : parser_.problem;
    if (parser_.error == YAML_READER_ERROR) {
      // Old Macs end lines with a carriage return alone.
      const std::string_view before = text_.substr(0, parser_.problem_offset);
      const auto ends = [&](char c) { return static_cast<size_t>(std::count(before.begin(), before.end(), c)); };
      const size_t line = 1 + std::max(ends('\n'), ends('\r'));
      const bool is_encoding_error = problem.find("UTF-8") != std::string::npos;
      return invalid_line(line, problem + (is_encoding_error ? " (the file must be in UTF-8)" : ""));
    }
    std::string hint;
    const std::string_view context = parser_.context == nullptr ? "" : parser_.context;
    // The next line shows that the colon, or the blank behind it, is missing.
    if (context == "while scanning a simple key") return invalid_line(parser_.context_mark.line + 1, problem);
    if (!context.empty() && parser_.context_mark.line != parser_.problem_mark.line) {
      hint = " (" + std::string(context) + " that begins in line " + std::to_string(parser_.context_mark.line + 1) + ")";
    }
    if (multiline_quote_ != nullptr && multiline_quote_->end_line == parser_.problem_mark.line + 1) {
      hint = " (the quote opened in line " + std::to_string(multiline_quote_->line) + " ends here)";
    }
    return invalid_line(parser_.problem_mark.line + 1, problem + hint);
  }

  const std::string_view text_;
  const bool is_strict_;
  yaml_parser_t parser_{};
  std::shared_ptr<YamlValue> root_;
  std::vector<OpenCollection> open_;
  std::map<std::string, std::shared_ptr<YamlValue>> anchors_;
  YamlValue::Shared multiline_quote_;  // the last quoted string that spans several lines
};

}  // namespace

std::string_view YamlValue::kind_name() const {
  switch (kind) {
    case Kind::kNull:
      return "null";
    case Kind::kBool:
      return "bool";
    case Kind::kNumber:
      return "number";
    case Kind::kString:
      return "string";
    case Kind::kList:
      return "array";
    case Kind::kMap:
      return "object";
  }
  return "null";
}

Result<YamlValue::Shared> read_yaml(std::string_view text, bool is_strict) { return YamlReader(text, is_strict).read(); }

}  // namespace cli
