// Wrong histories that the checks of locks and of the mirror must reject.
#include "sim/programs/program_checks.h"

#include <doctest/doctest.h>

#include <chrono>
#include <initializer_list>
#include <string>

namespace {

// Each word is one revision: "a=1" puts a key, and "a" deletes it.
sim::Oracle oracle_of(std::initializer_list<std::string> writes, bool has_repeats = false) {
  sim::Oracle oracle;
  if (has_repeats) oracle.allow_repeated_values("");
  for (const std::string& write : writes) {
    sim::View view(oracle.model(), oracle.revision());
    if (write.size() == 1) {
      view.erase(write);
    } else {
      view.put(write.substr(0, 1), write.substr(2), 0);
    }
    REQUIRE(oracle.record(view.revision(), view.changes(), {}) == "");
  }
  return oracle;
}

}  // namespace

TEST_CASE("program checks: locks") {
  const auto at = [](int seconds) { return base::Instant(std::chrono::seconds(seconds)); };
  CHECK(sim::check_lock_holds({{at(3), at(4), 9}, {at(1), at(3), 5}}) == "");
  CHECK(sim::check_lock_holds({{at(1), at(3), 5}, {at(2), at(4), 9}}).starts_with("lock: two holders"));
  CHECK(sim::check_lock_holds({{at(1), at(2), 5}, {at(3), at(4), 5}}).ends_with("do not rise"));
}

TEST_CASE("program checks: the mirror") {
  const sim::Oracle source = oracle_of({"a=1", "b=2", "a=3", "b"}), restored = oracle_of({"a=1", "a=4"});
  CHECK(sim::check_mirror_equal(source, oracle_of({"a=3"}), "") == "");
  CHECK(sim::check_mirror_equal(source, oracle_of({"a=1"}), "").ends_with("a is missing"));
  CHECK(sim::check_mirror_equal(source, oracle_of({"a=3", "b=2"}), "").ends_with("after its deletion"));

  CHECK(sim::check_mirror_order(source, nullptr, oracle_of({"a=1", "a=1", "b=2", "a=3", "b"}, true)) == "");
  CHECK(sim::check_mirror_order(source, nullptr, oracle_of({"a=3", "a=1"})).ends_with("older value"));
  CHECK(sim::check_mirror_order(source, nullptr, oracle_of({"b=2", "b", "b=2"}, true)).ends_with("after its deletion"));
  CHECK(sim::check_mirror_order(source, nullptr, oracle_of({"a=9"})).ends_with("never had"));
  CHECK(sim::check_mirror_order(source, &restored, oracle_of({"a=1", "a=4"})) == "");
  CHECK(sim::check_mirror_order(source, &restored, oracle_of({"a=3", "a=4"})).ends_with("over newer data"));
}
