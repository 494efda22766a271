#include "base/failpoint/failpoint_terms.h"

#include <algorithm>
#include <charconv>
#include <optional>

#include "base/flags.h"
#include "base/text/take.h"

namespace base::failpoint {
namespace {

constexpr std::pair<std::string_view, Act> kVerbs[] = {{"off", Act::kOff},     {"return", Act::kReturn},
                                                       {"sleep", Act::kSleep}, {"panic", Act::kPanic},
                                                       {"break", Act::kBreak}, {"print", Act::kPrint}};

std::optional<Value> take_argument(std::string_view& text) {
  for (const std::string_view stops : {"\"\\\n", "`"}) {
    const std::string_view quote = stops.substr(0, 1);
    if (!take_prefix(text, quote)) continue;
    const std::string content(take_until(text, stops));
    return take_prefix(text, quote) ? std::optional<Value>(content) : std::nullopt;
  }
  const std::string_view word = take_until(text, ")");
  if (word.empty()) return Nothing{};
  if (word == "true" || word == "false") return Value(word == "true");
  const Result<int64_t> number = flags::parse_int(word);
  if (!number.ok() || std::to_string(*number) != word) return std::nullopt;
  return *number;
}

Duration sleep_time(const Value& value) {
  constexpr int64_t kSleepMsMax = INT64_MAX / 1'000'000;
  if (const auto* ms = std::get_if<int64_t>(&value))
    return std::chrono::milliseconds(std::clamp(*ms, -kSleepMsMax, kSleepMsMax));
  const Result<int64_t> ns = flags::parse_duration(to_text(value));
  return Duration(ns.ok() ? *ns : 0);
}

std::optional<Terms::Term> take_term(std::string_view& text) {
  Terms::Term term;
  while (text.find_first_of(kDecimalDigits) == 0) {
    const std::string_view number = take_while(text, ".0123456789");
    const auto points = std::ranges::count(number, '.');
    int64_t passes = 0;
    double percent = 0;
    if (std::from_chars(number.data(), number.data() + number.size(), passes).ec != std::errc()) return std::nullopt;
    if (points == 0 && take_prefix(text, "*")) {
      term.guards.emplace_back(passes);
    } else if (points == 1 && take_prefix(text, "%")) {
      (void)std::from_chars(number.data(), number.data() + number.size(), percent);  // An underflow leaves 0.
      term.guards.emplace_back(percent / 100);
    } else {
      return std::nullopt;
    }
  }
  const auto* verb = std::ranges::find(kVerbs, take_until(text, "(-"), [](const auto& entry) { return entry.first; });
  if (verb == std::end(kVerbs)) return std::nullopt;
  term.action.act = verb->second;
  if (text.empty()) term.action.value = Nothing{};
  if (take_prefix(text, "(")) {
    const std::optional<Value> argument = take_argument(text);
    if (!argument || !take_prefix(text, ")")) return std::nullopt;
    term.action.value = *argument;
  }
  if (term.action.act == Act::kSleep) term.action.sleep = sleep_time(term.action.value);
  return term;
}

}  // namespace

std::string to_text(const Value& value) {
  if (const auto* text = std::get_if<std::string>(&value)) return *text;
  if (const auto* number = std::get_if<int64_t>(&value)) return std::to_string(*number);
  if (const auto* flag = std::get_if<bool>(&value)) return *flag ? "true" : "false";
  return std::holds_alternative<Nothing>(value) ? "{}" : "<nil>";
}

Action Terms::evaluate(const std::function<double()>& chance) {
  const auto passes = [&chance](std::variant<int64_t, double>& guard) {
    auto* const left = std::get_if<int64_t>(&guard);
    return left != nullptr ? (*left)-- > 0 : chance() <= std::get<double>(guard);
  };
  for (Term& term : terms_) {
    if (!std::ranges::all_of(term.guards, passes)) continue;
    ++count_;
    return term.action;
  }
  return {};
}

std::unique_ptr<Terms> parse_terms(std::string_view text) {
  std::vector<Terms::Term> terms;
  std::string_view rest = text;
  do {
    std::optional<Terms::Term> term = take_term(rest);
    if (!term) return nullptr;
    terms.push_back(std::move(*term));
  } while (take_prefix(rest, "->") && !rest.empty());
  return rest.empty() ? std::make_unique<Terms>(text, std::move(terms)) : nullptr;
}

}  // namespace base::failpoint
