#include "base/failpoint/failpoint.h"

#include <doctest/doctest.h>

#include "sim/harness/sim_loop.h"

using base::failpoint::Act;
using base::failpoint::Action;
using base::failpoint::parse_terms;
using base::failpoint::Registry;

namespace {

double never() { return 1.0; }

std::string shown(const Action& action) {
  static constexpr std::string_view kNames[] = {"off", "return", "sleep", "panic", "break", "print"};
  return std::string(kNames[static_cast<size_t>(action.act)]) + " " + to_text(action.value) +
         (action.sleep > base::Duration(0) ? " " + std::to_string(action.sleep.count()) : "");
}

}  // namespace

TEST_CASE("failpoint: terms that gofail takes, and what comes first") {
  struct Row {
    const char* text;
    const char* first;
  };
  for (const Row& row : {Row{"panic", "panic {}"},
                         Row{"off", "off {}"},
                         Row{"print", "print {}"},
                         Row{"break", "break {}"},
                         Row{"return", "return {}"},
                         Row{"return()", "return {}"},
                         Row{"return(\"a b\")", "return a b"},
                         Row{"return(`x`)", "return x"},
                         Row{"return(-5)", "return -5"},
                         Row{"return(true)", "return true"},
                         Row{"return(false)", "return false"},
                         Row{"sleep(10)", "sleep 10 10000000"},
                         Row{"sleep(\"1m2.5s\")", "sleep 1m2.5s 62500000000"},
                         Row{"sleep(\"soon\")", "sleep soon"},
                         Row{"sleep", "sleep {}"},
                         Row{"off->panic", "off <nil>"},
                         Row{"panic->off", "panic <nil>"},
                         Row{"off->", "off <nil>"},
                         Row{"0*panic->off", "off {}"},
                         Row{"1*2*panic", "panic {}"},
                         Row{"50.0%panic->off", "off {}"},
                         Row{"50.%panic->off", "off {}"},
                         Row{"100.0%panic->off", "panic <nil>"},
                         Row{"3*0.5%panic->print", "print {}"}}) {
    CAPTURE(row.text);
    const auto parsed = parse_terms(row.text);
    REQUIRE(parsed != nullptr);
    CHECK(shown(parsed->evaluate(never)) == row.first);
    CHECK(parsed->text() == row.text);
    CHECK(parsed->count() == 1);
  }
}

TEST_CASE("failpoint: malformed terms are refused") {
  for (const std::string text : {"", "bogus", "(1)", "5*", "50%off", "1.5*off", "1.2.3%off", "99999999999999999999*off", "off-",
                                 "off ", " off", "offpanic", "->off", "off->->", "return(", "return(5", "return(5x"}) {
    CHECK_MESSAGE(parse_terms(text) == nullptr, text);
  }
  for (const std::string argument : {" 5", "+5", "007", "5.5", "99999999999999999999", "t", "abcde", "\"a", "\"a\\\"b\""}) {
    CHECK_MESSAGE(parse_terms("return(" + argument + ")") == nullptr, argument);
  }
}

TEST_CASE("failpoint: counts run out, chances are drawn, only what acts is counted") {
  const auto counted = parse_terms("2*return(1)->1*return(2)");
  std::string story;
  for (int i = 0; i < 5; ++i) story += shown(counted->evaluate(never)) + ";";
  CHECK(story == "return 1;return 1;return 2;off <nil>;off <nil>;");
  CHECK(counted->count() == 3);

  const auto drawn = parse_terms("25.0%return(1)");
  double next = 0;
  int acted = 0;
  for (int i = 0; i < 100; ++i, next += 0.01) {
    if (drawn->evaluate([&next] { return next; }).act == Act::kReturn) ++acted;
  }
  CHECK(acted >= 25);
  CHECK(acted <= 26);
}

TEST_CASE("failpoint: requests and their answers, as gofail's") {
  Registry registry;
  std::string error;
  CHECK(!registry.preset("a=b=c", &error));
  CHECK(error == R"(bad failpoint "a=b=c")");
  CHECK(!registry.preset("a", &error));
  REQUIRE(registry.preset(";second=sleep(1);;third=bogus", &error));
  base::failpoint::Point first("first", registry), second("second", registry), third("third", registry);
  CHECK(second.armed());
  CHECK(!third.armed());

  struct Row {
    const char *method, *target, *body;
    int status;
    const char* answer;
  };
  for (const Row& row : {
           Row{"GET", "/", "", 200, "first=\nsecond=sleep(1)\nthird=\n"},
           Row{"PUT", "/first", "return(\"x\")", 204, ""},
           Row{"GET", "/first", "", 200, "return(\"x\")\n"},
           Row{"GET", "/first/count", "", 200, "0"},
           Row{"PUT", "/first", "bogus", 400, "fail to set failpoint: failpoint: could not parse terms\n"},
           Row{"PUT", "/first", "return(5", 400, "fail to set failpoint: failpoint: could not parse terms\n"},
           Row{"GET", "/first", "", 200, "return(\"x\")\n"},
           Row{"PUT", "/nope", "off", 400, "fail to set failpoint: failpoint: failpoint does not exist\n"},
           Row{"GET", "/nope", "", 404, "failed to GET: failpoint: failpoint does not exist\n\n"},
           Row{"GET", "/nope/count", "", 404, "failed to GET: failpoint: failpoint does not exist\n"},
           Row{"GET", "/third", "", 404, "failed to GET: failpoint: failpoint is disabled\n\n"},
           Row{"GET", "/third/count", "", 500, "failed to GET: failpoint: failpoint is disabled\n"},
           Row{"DELETE", "/nope", "", 400, "failed to delete failpoint failpoint: failpoint does not exist\n"},
           Row{"DELETE", "/second", "", 204, ""},
           Row{"DELETE", "/second", "", 400, "failed to delete failpoint failpoint: failpoint is disabled\n"},
           Row{"PUT", "/FailPoints", "second=off;third=print", 204, ""},
           Row{"PUT", "/failpoints", "second=off;third", 400, "fail to parse failpoint: bad failpoint \"third\"\n"},
           Row{"PUT", "first", "off", 400, "malformed request URI\n"},
           Row{"POST", "/first", "", 405, "Method not allowed\n"},
           Row{"GET", "/", "", 200, "first=return(\"x\")\nsecond=off\nthird=print\n"},
       }) {
    CAPTURE(row.method);
    CAPTURE(row.target);
    CAPTURE(row.body);
    const Registry::Answer answer = registry.answer(row.method, row.target, row.body);
    CHECK(answer.status == row.status);
    CHECK(answer.body == row.answer);
    CHECK(answer.allow == (row.status == 405));
  }
  CHECK(first.hit_for_text() == "x");
  CHECK(registry.answer("GET", "/first/count", "").body == "1");
  CHECK(registry.answer("PUT", "/first", "return(5)").status == 204);
  CHECK(!first.hit_for_text());  // A number where a text is wanted.
  CHECK(first.hit().has_value());
}

TEST_CASE("failpoint: a gate holds up what goes through it for as long as a sleep, then lets it through once") {
  Registry registry;
  base::failpoint::Point point("p", registry);
  sim::SimClock clock;
  sim::SimLoop loop(clock);
  base::failpoint::LoopGate gate;
  int resumed = 0;
  const auto resume = [&resumed] { ++resumed; };
  CHECK(gate.pass(point, loop, resume));
  REQUIRE(registry.answer("PUT", "/p", "sleep(70)").status == 204);
  CHECK(!gate.pass(point, loop, resume));
  CHECK(gate.closed());
  loop.run_for(std::chrono::milliseconds(69));
  CHECK(resumed == 0);
  CHECK(!gate.pass(point, loop, resume));  // Not asked again while closed.
  CHECK(registry.answer("GET", "/p/count", "").body == "1");
  loop.run_for(std::chrono::milliseconds(1));
  CHECK(resumed == 1);
  CHECK(!gate.closed());
  CHECK(gate.reopened());
  CHECK(gate.pass(point, loop, resume));
  CHECK(!gate.reopened());
  CHECK(!gate.pass(point, loop, resume));  // The next one is held up again.
}
