// What a failpoint does, in gofail's syntax: `2*sleep(10)->50.0%return("x")->panic`. The first term whose guards pass acts.
//
//   text     = term ("->" term)* ["->"]
//   term     = guard* verb ["(" [argument] ")"]
//   guard    = digits "*" | digits "." [digits] "%"
//   argument = integer | true | false | "text without escapes" | `text`
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/clock.h"

namespace base::failpoint {

enum class Act { kOff, kReturn, kSleep, kPanic, kBreak, kPrint };

struct Nothing {};  // "()", or a verb at the end of the text
struct NoValue {};  // a verb directly before "->"
using Value = std::variant<NoValue, Nothing, std::string, int64_t, bool>;

// As Go's %v prints it.
std::string to_text(const Value& value);

struct Action {
  Act act = Act::kOff;
  Value value;
  Duration sleep{0};  // for kSleep; zero if the value is not a duration
};

class Terms {
 public:
  struct Term {
    std::vector<std::variant<int64_t, double>> guards;  // passes that are left, or a probability
    Action action;
  };
  Terms(std::string_view text, std::vector<Term> terms) : text_(text), terms_(std::move(terms)) {}

  // `chance` returns a number in [0, 1).
  Action evaluate(const std::function<double()>& chance);
  const std::string& text() const { return text_; }
  // How often a term has acted.
  uint64_t count() const { return count_; }

 private:
  std::string text_;
  std::vector<Term> terms_;
  uint64_t count_ = 0;
};

// Null if `text` is malformed.
std::unique_ptr<Terms> parse_terms(std::string_view text);

}  // namespace base::failpoint
