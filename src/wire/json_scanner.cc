// The grammar is a table, which the compiler expands to one transition for each state and byte. Only nesting needs code.
//
// nlohmann-json cannot do this, even behind a framer that counts brackets. Its parser cannot be suspended, while the client of
// a stream waits for the error in an unfinished document. It also stops at 1e999, which etcd accepts in an unknown field, and
// at bad UTF-8 and lone surrogates, for which etcd has other errors.
#include "wire/json_scanner.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <array>

#include "base/text/quote.h"
#include "base/text/take.h"
#include "base/text/utf8.h"

namespace wire {
namespace {
namespace json_grammar {

// clang-format off
enum Step : uint8_t {
  // States
  kValue, kFirstItem, kItemRead, kKey, kFirstKey, kKeyRead, kMemberRead,
  kText, kEscape, kHex1, kHex2, kHex3, kHex4,
  kMinus, kMantissa, kWhole, kWholeDigits, kPoint, kFraction, kExponentSign, kExponentMark, kExponent,
  kT, kTr, kTru, kF, kFa, kFal, kFals, kN, kNu, kNul,
  // Actions
  kRefuse, kOpen, kClose, kStartKey, kLastByte, kPastNumber,
};
// clang-format on
constexpr size_t kStates = kRefuse;

struct Edge {
  std::string_view bytes = {};
  Step to = kRefuse;
};

struct Rule {
  Step state;
  Edge edges[9];
  std::string_view error;
  Step otherwise = kRefuse;  // for other bytes; an earlier state lends its edges
};

constexpr std::string_view kSpace = " \t\r\n", kDigit = base::kDecimalDigits, kNonZero = kDigit.substr(1);
constexpr std::string_view kHexDigit = "0123456789abcdefABCDEF";
constexpr std::string_view kNoValue = "looking for beginning of value";
constexpr std::string_view kNoKey = "looking for beginning of object key string";
constexpr std::string_view kInString = "in string", kInNumber = "in numeric literal";

// clang-format off
constexpr Rule kRules[kStates] = {
    {kValue,        {{kSpace, kValue}, {"[{", kOpen}, {"\"", kText}, {"-", kMinus}, {"0", kWhole}, {kNonZero, kWholeDigits},
                     {"t", kT}, {"f", kF}, {"n", kN}}, kNoValue},
    {kFirstItem,    {{kSpace, kFirstItem}, {"]", kClose}}, kNoValue, kValue},
    {kItemRead,     {{kSpace, kItemRead}, {",", kValue}, {"]", kClose}}, "after array element"},
    {kKey,          {{kSpace, kKey}, {"\"", kStartKey}}, kNoKey},
    {kFirstKey,     {{kSpace, kFirstKey}, {"}", kClose}}, kNoKey, kKey},
    {kKeyRead,      {{kSpace, kKeyRead}, {":", kValue}}, "after object key"},
    {kMemberRead,   {{kSpace, kMemberRead}, {",", kKey}, {"}", kClose}}, "after object key:value pair"},

    {kText,         {{"\"", kLastByte}, {"\\", kEscape}}, kInString, kText},
    {kEscape,       {{"\"\\/bfnrt", kText}, {"u", kHex1}}, kInString},
    {kHex1,         {{kHexDigit, kHex2}}, kInString},
    {kHex2,         {{kHexDigit, kHex3}}, kInString},
    {kHex3,         {{kHexDigit, kHex4}}, kInString},
    {kHex4,         {{kHexDigit, kText}}, kInString},

    {kMinus,        {{"0", kWhole}, {kNonZero, kWholeDigits}}, kInNumber},
    {kMantissa,     {{"eE", kExponentMark}}, "", kPastNumber},
    {kWhole,        {{".", kPoint}}, "", kMantissa},
    {kWholeDigits,  {{kDigit, kWholeDigits}}, "", kWhole},
    {kPoint,        {{kDigit, kFraction}}, kInNumber},
    {kFraction,     {{kDigit, kFraction}}, "", kMantissa},
    {kExponentSign, {{kDigit, kExponent}}, kInNumber},
    {kExponentMark, {{"+-", kExponentSign}}, kInNumber, kExponentSign},
    {kExponent,     {{kDigit, kExponent}}, "", kPastNumber},

    {kT,            {{"r", kTr}},       "in literal true (expecting 'r')"},
    {kTr,           {{"u", kTru}},      "in literal true (expecting 'u')"},
    {kTru,          {{"e", kLastByte}}, "in literal true (expecting 'e')"},
    {kF,            {{"a", kFa}},       "in literal false (expecting 'a')"},
    {kFa,           {{"l", kFal}},      "in literal false (expecting 'l')"},
    {kFal,          {{"s", kFals}},     "in literal false (expecting 's')"},
    {kFals,         {{"e", kLastByte}}, "in literal false (expecting 'e')"},
    {kN,            {{"u", kNu}},       "in literal null (expecting 'u')"},
    {kNu,           {{"l", kNul}},      "in literal null (expecting 'l')"},
    {kNul,          {{"l", kLastByte}}, "in literal null (expecting 'l')"},
};
// clang-format on
static_assert(std::ranges::is_sorted(kRules, {}, &Rule::state));

constexpr auto kTransitions = [] {
  std::array<std::array<Step, 256>, kStates> table{};
  for (const Rule& rule : kRules) {
    auto& row = table[rule.state];
    row.fill(rule.otherwise);
    if (rule.otherwise < rule.state) row = table[rule.otherwise];
    for (const Edge& edge : rule.edges) {
      for (const char byte : edge.bytes) row[static_cast<uint8_t>(byte)] = edge.to;
    }
  }
  std::fill_n(table[kText].begin(), 0x20, kRefuse);  // control characters
  return table;
}();

}  // namespace json_grammar

// The first character of `rest`.
std::string shown_character(std::string_view rest) {
  const char byte = rest.front();
  const base::Rune rune = base::decode_rune(rest);
  const std::string quoted = base::flags::quote(rest.substr(0, rune.valid ? rune.bytes : 1));
  return "'" + (byte == '"' ? "\"" : byte == '\'' ? "\\'" : quoted.substr(1, quoted.size() - 2)) + "'";
}

// The escape that has begun with `read`, as far as `rest` has it.
std::string shown_escape(const std::string& read, std::string_view rest) {
  constexpr size_t kHexEscapeBytes = 6;
  const std::string text = read + std::string(rest.substr(0, read.size() == 1 ? 1 : kHexEscapeBytes - read.size()));
  const bool is_plain = std::ranges::all_of(text, [](char byte) { return absl::ascii_isgraph(byte) && byte != '`'; });
  return is_plain ? "`" + text + "`" : base::flags::quote(text);
}

}  // namespace

JsonScanner::Got JsonScanner::scan(std::string_view* input) {
  using enum json_grammar::Step;
  if (!error_.empty()) return Got::kError;
  const char* const end = input->data() + input->size();
  for (const char* at = input->data();;) {
    const auto& row = json_grammar::kTransitions[state_];
    // Most bytes are in long strings, and leave the state as it is.
    at = std::find_if(at, end, [&](char byte) { return row[static_cast<uint8_t>(byte)] != state_; });
    if (at == end) break;
    const char byte = *at;
    const json_grammar::Step step = row[static_cast<uint8_t>(byte)];
    if (step != kPastNumber) ++at;
    switch (step) {
      case kRefuse:
        return refuse({at - 1, end});
      case kOpen:
        if (containers_.size() == kJsonDepthMax) {
          error_ = "exceeded max depth";
          return Got::kError;
        }
        containers_ += byte;
        state_ = byte == '[' ? kFirstItem : kFirstKey;
        break;
      case kStartKey:
        in_key_ = true;
        state_ = kText;
        break;
      case kClose:
        containers_.pop_back();
        [[fallthrough]];
      case kLastByte:
      case kPastNumber:
        if (containers_.empty()) {
          state_ = kValue;
          *input = {at, end};
          return Got::kDocument;
        }
        state_ = in_key_ ? kKeyRead : containers_.back() == '[' ? kItemRead : kMemberRead;
        in_key_ = false;
        break;
      case kEscape:
        escape_.clear();
        [[fallthrough]];
      case kHex1:
      case kHex2:
      case kHex3:
      case kHex4:
        escape_ += byte;
        [[fallthrough]];
      default:
        state_ = step;
    }
  }
  input->remove_prefix(input->size());
  return Got::kMore;
}

JsonScanner::Got JsonScanner::finish() {
  if (!error_.empty()) return Got::kError;
  if (!inside()) return Got::kMore;
  if (containers_.empty() && json_grammar::kTransitions[state_][' '] == json_grammar::kPastNumber) {
    state_ = json_grammar::kValue;
    return Got::kDocument;
  }
  error_ = "unexpected EOF";
  return Got::kError;
}

bool JsonScanner::inside() const { return state_ != json_grammar::kValue || !containers_.empty(); }

const std::string& JsonScanner::error() const { return error_; }

// In the words of Go 1.27.
JsonScanner::Got JsonScanner::refuse(std::string_view rest) {
  const bool is_escape = state_ >= json_grammar::kEscape && state_ <= json_grammar::kHex4;
  error_ = is_escape ? "invalid escape sequence " + shown_escape(escape_, rest) : "invalid character " + shown_character(rest);
  error_ += " " + std::string(json_grammar::kRules[state_].error);
  return Got::kError;
}

}  // namespace wire
