#include "base/brief_log.h"

#include <doctest/doctest.h>

namespace base::log {
namespace {

struct BriefLog {
  BriefLog() { set_level(Level::kInfo); }
  ~BriefLog() { set_level(level_before); }

  // Without the time.
  std::string shown(Level severity, std::string_view message, const std::vector<Field>& fields = {}) {
    const std::string text = format.format({severity, seconds * 1'000'000'000, {}, "a.cc:1", message}, fields);
    return text.substr(text.find(' ') + 1);
  }

  const Level level_before = level();
  BriefFormat format;
  int64_t seconds = 1000;
};

TEST_CASE_FIXTURE(BriefLog, "brief log: details are cut, but never a cause, a remedy or an error") {
  const std::string text(300, 'x');
  CHECK(shown(Level::kWarn, "a", {{"n", 1}, {"urls", std::vector<std::string>{"u", "v"}}, {"none", ""}}) ==
        "warning: a (n=1, urls=u,v)");
  CHECK(shown(Level::kWarn, "b", {{"k", text}, {"error", text}, {"remedy", text}}) ==
        "warning: b: " + text + "; " + text + " (k=" + text.substr(0, 198) + "...)");
  CHECK(shown(Level::kError, "c", {{"path", text}}) == "error: c (path=" + text + ")");
}

TEST_CASE_FIXTURE(BriefLog, "brief log: control characters are escaped, and other text is kept") {
  CHECK(shown(Level::kWarn, "a\nb\xff", {{"key", "\x1b[2J\r\xc2\x9b \"é\" \\"}}) ==
        R"(warning: a\nb\xff (key=\x1b[2J\r\u009b "é" \))");
}

TEST_CASE_FIXTURE(BriefLog, "brief log: repetitions are hidden for a minute") {
  for (size_t i = 1; i < BriefFormat::kSimilarLinesMax; ++i) {
    CHECK(shown(Level::kWarn, "slow", {{"n", i}}).ends_with(")"));
    CHECK(shown(Level::kWarn, "slow", {{"n", i}}).empty());
  }
  CHECK(shown(Level::kWarn, "slow", {{"n", 100}}).ends_with("hidden for up to a minute]"));
  seconds += 59;
  CHECK(shown(Level::kWarn, "slow").empty());
  CHECK(shown(Level::kWarn, "other") == "warning: other");
  CHECK(shown(Level::kFatal, "slow") == "error: slow");
  seconds += 1;
  CHECK(shown(Level::kWarn, "slow") == "warning: slow");
}

TEST_CASE_FIXTURE(BriefLog, "brief log: marks choose a line, and its text does not") {
  CHECK(shown(Level::kInfo, "activated").empty());
  CHECK(shown(Level::kWarn, "peer became inactive", {hidden(false)}) == "warning: peer became inactive");
  CHECK(shown(Level::kError, "a", {hidden()}).empty());
  CHECK(shown(Level::kWarn, "b", {as_error(), {"n", 1}}) == "error: b (n=1)");
  CHECK(shown(Level::kWarn, "c", {{"n", 1}, brief_text("d\n")}) == R"(warning: d\n)");
  for (size_t i = 0; i <= BriefFormat::kSimilarLinesMax; ++i) CHECK(shown(Level::kInfo, "e", {log::shown()}) == "e");
}

TEST_CASE_FIXTURE(BriefLog, "brief log: every change of a state is shown, and nothing else about it") {
  for (size_t i = 0; i <= BriefFormat::kSimilarLinesMax; ++i) {
    CHECK(shown(Level::kInfo, "works", {ends("a")}).empty());
    CHECK(shown(Level::kWarn, "fails", {begins("a")}) == "warning: fails");
    CHECK(shown(Level::kWarn, "fails", {begins("a")}).empty());
    CHECK(shown(Level::kInfo, "works", {ends("b")}).empty());
    CHECK(shown(Level::kInfo, "works", {ends("a")}) == "works");
  }
  CHECK(shown(Level::kWarn, "closed", {begins("a"), hidden()}).empty());
  CHECK_FALSE(format.end_state("a"));
}

TEST_CASE("brief log: the other formats omit marks") {
  const Line line{Level::kInfo, 0, {}, "a.cc:1", "m"};
  const std::vector<Field> plain{{"a", 1}, {"b", 2}};
  const std::vector<Field> marked{shown(), {"a", 1}, hidden(false), begins("s"), {"b", 2}, brief_text("t")};
  for (const auto format : {json_line, console_line}) {
    CHECK(format(line, marked.data(), marked.size()) == format(line, plain.data(), plain.size()));
    CHECK(format(line, marked.data(), 1) == format(line, nullptr, 0));
  }
}

TEST_CASE_FIXTURE(BriefLog, "brief log: level debug hides nothing") {
  CHECK(shown(Level::kInfo, "routine").empty());
  set_level(Level::kDebug);
  for (int i = 0; i < 2; ++i) CHECK(shown(Level::kInfo, "routine") == "routine");
}

}  // namespace
}  // namespace base::log
