#include "member/integrity/go_comparison.h"

#include <doctest/doctest.h>

TEST_CASE("go comparison: an answer is judged by its hash and by the revisions that we had meanwhile") {
  using enum member::Comparison::Kind;
  const member::HashAnswer own{.hash = 7, .compact_revision = 3, .revision = 10};
  struct Row {
    const char* rule;
    member::HashAnswer theirs;
    bool has_own;
    member::Comparison result;
  };
  for (const Row& row :
       {Row{"equal", {7, 3, 10, 11}, true, {kEqual}}, Row{"another hash", {8, 3, 10, 11}, true, {kOtherHash, 8}},
        Row{"compacted meanwhile", {8, 9, 10, 11}, true, {kUnknown}}, Row{"another revision", {8, 3, 11, 11}, true, {kUnknown}},
        Row{"an equal hash hides no later write", {7, 3, 10, 13}, true, {kAhead}},
        Row{"too low", {0, 0, 0, 9}, false, {kBehind}}, Row{"the lowest", {0, 0, 0, 10}, false, {kUnknown}},
        Row{"the highest", {0, 0, 0, 12}, false, {kUnknown}}, Row{"too high", {0, 0, 0, 13}, false, {kAhead}}}) {
    CAPTURE(row.rule);
    CHECK(member::compare_with(row.theirs, row.has_own ? std::optional(own) : std::nullopt, 10, 12) == row.result);
  }
}

TEST_CASE("go comparison: only a majority that differs in the same way outvotes a member") {
  using enum member::Comparison::Kind;
  CHECK(member::is_outvoted({{kAhead}, {kAhead}}, 3));
  CHECK(member::is_outvoted({{kOtherHash, 1}, {kEqual}, {kOtherHash, 1}, {kOtherHash, 1}}, 5));
  CHECK_FALSE(member::is_outvoted({{kOtherHash, 1}, {kOtherHash, 2}}, 3));
  CHECK_FALSE(member::is_outvoted({{kAhead}, {kBehind}}, 3));
  CHECK_FALSE(member::is_outvoted({{kAhead}, {kUnknown}}, 3));
  CHECK_FALSE(member::is_outvoted({{kUnknown}, {kUnknown}}, 3));
  CHECK_FALSE(member::is_outvoted({{kAhead}, {kAhead}}, 5));
  CHECK_FALSE(member::is_outvoted({{kAhead}}, 1));  // a single voter and a learner
}

TEST_CASE("go comparison: a revision is read only from the right member's metrics") {
  const auto page = [](const std::string& revision) {
    return "# TYPE etcd_debugging_mvcc_current_revision gauge\netcd_debugging_mvcc_current_revision " + revision +
           "\netcd_server_id{server_id=\"1f\"} 1\n";
  };
  CHECK(member::revision_in_metrics(page("42"), base::NodeId(0x1f)) == 42);
  CHECK(member::revision_in_metrics(page("1.234567891e+09"), base::NodeId(0x1f)) == 1'234'567'891);
  CHECK_FALSE(member::revision_in_metrics(page("42"), base::NodeId(1)).has_value());
  for (const char* unusable : {"NaN", "1e+17", "-1", "x"}) {
    CHECK_FALSE(member::revision_in_metrics(page(unusable), base::NodeId(0x1f)).has_value());
  }
  CHECK_FALSE(member::revision_in_metrics("404 page not found", base::NodeId(0x1f)).has_value());
}
