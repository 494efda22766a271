#include "member/maintenance/divergence_monitor.h"

#include <doctest/doctest.h>

namespace member {
namespace {

// One character per entry from index 1 on; leading spaces are entries that the member no longer has.
ChecksumRun run_of(std::string_view text) {
  const size_t missing = std::min(text.find_first_not_of(' '), text.size());
  return {base::Index(1 + missing), {text.begin() + missing, text.end()}};
}

TEST_CASE("divergence: only a majority of at least two voters convicts a member") {
  struct Row {
    const char* rule;
    bool is_voter;
    std::vector<std::string> others;  // our own checksums are "abc"
    uint64_t outvoted_at, disputed_at, undecided_from;
  };
  const Row rows[] = {
      {"all agree", true, {"abc", "abc"}, 0, 0, 4},
      {"another member differs", true, {"abc", "aXX"}, 0, 0, 4},
      {"we differ", true, {"aXc", "aXc"}, 2, 0, 4},
      {"we differ, and one of the others restarted since", true, {"aXY", "  Y"}, 3, 2, 4},
      {"all three differ", true, {"aXc", "aYc"}, 0, 2, 2},
      {"the deciding voter lags", true, {"aXc", "a"}, 0, 0, 2},
      {"the deciding voter is down", true, {"aXc", "down"}, 0, 2, 2},
      {"a voter that is down is not waited for if the others agree", true, {"abc", "down"}, 0, 0, 4},
      {"two members", true, {"aXc"}, 0, 2, 4},
      {"a Go member has no vote", true, {"aXc", "go"}, 0, 2, 4},
      {"only Go members", true, {"go", "go"}, 0, 0, 4},
      {"two of four", true, {"aXc", "aXc", "abc"}, 0, 2, 4},
      {"three of five", true, {"aXc", "aXc", "aXc", "abc"}, 2, 0, 4},
      {"a learner and one voter", false, {"aXc"}, 0, 2, 4},
      {"a learner and two of three voters", false, {"aXc", "aXc", "down"}, 2, 0, 4},
  };
  for (const Row& row : rows) {
    CAPTURE(std::string(row.rule));
    std::vector<VoterChecksums> others;
    for (const std::string& text : row.others) {
      others.push_back({base::NodeId(others.size() + 2), text != "down", std::nullopt});
      if (text != "down" && text != "go") others.back().run = run_of(text);
    }
    const ChecksumVerdict verdict = judge_checksums(run_of("abc"), row.is_voter, others);
    CHECK(verdict.outvoted_at.value_or(base::Index()).value() == row.outvoted_at);
    CHECK(verdict.disputed_at.value_or(base::Index()).value() == row.disputed_at);
    CHECK(verdict.undecided_from.value() == row.undecided_from);
  }
}

TEST_CASE("divergence: checksums count only if they come from the member and the cluster that were asked") {
  const std::string body = encode_checksums(7, base::NodeId(2), run_of(" bc"));
  const std::optional<ChecksumRun> run = decode_checksums(7, base::NodeId(2), body);
  REQUIRE(run.has_value());
  CHECK(run->first.value() == 2);
  CHECK((run->checksums == std::vector<uint32_t>{'b', 'c'}));
  CHECK_FALSE(decode_checksums(8, base::NodeId(2), body).has_value());
  CHECK_FALSE(decode_checksums(7, base::NodeId(3), body).has_value());
  CHECK_FALSE(decode_checksums(7, base::NodeId(2), body + "x").has_value());
  CHECK_FALSE(decode_checksums(7, base::NodeId(2), "").has_value());
}

TEST_CASE("applied checksums: bounded, and independent of where a member started") {
  AppliedChecksums all, late;
  const base::Index last(AppliedChecksums::kEntriesMax + 10);
  for (base::Index index(1); index <= last; ++index) all.finish_entry(index);
  CHECK(all.since(base::Index(0)).first.value() == 11);
  CHECK(all.since(last + 100).checksums.empty());
  late.finish_entry(base::Index(1));
  late.finish_entry(last);  // after a snapshot
  CHECK(late.first().value() == last.value());
  CHECK(late.since(last).at(last) == all.since(last).at(last));
}

}  // namespace
}  // namespace member
