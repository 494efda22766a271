#include "member/integrity/checksum_votes.h"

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
    std::vector<std::string> others;  // our own checksums are "abc"; after them, "=" marks a copy and "!" a diverged member
    uint64_t outvoted_at, disputed_at, undecided_from;
    bool is_copy = false;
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
      {"a copy has no vote against us", true, {"aXc", "aXc="}, 0, 2, 4},
      {"a copy has no vote for us", true, {"aXc", "abc="}, 0, 2, 4},
      {"a copy has no vote for itself", true, {"aXc", "abc"}, 0, 2, 4, true},
      {"a copy can be outvoted", true, {"aXc", "aXc"}, 2, 0, 4, true},
      {"a diverged member disputes nothing", true, {"aXc!", "down"}, 0, 0, 4},
  };
  for (const Row& row : rows) {
    CAPTURE(std::string(row.rule));
    std::vector<VoterChecksums> others;
    for (const std::string& text : row.others) {
      others.push_back({base::NodeId(others.size() + 2), text != "down", std::nullopt});
      if (text == "down" || text == "go") continue;
      const Standing standing = text.ends_with('=')   ? Standing::kCopy
                                : text.ends_with('!') ? Standing::kDiverged
                                                      : Standing::kWitness;
      others.back().report = ChecksumReport{run_of(text.substr(0, 3)), 1, standing};
    }
    const ChecksumVerdict verdict = judge_checksums(run_of("abc"), row.is_voter, row.is_copy, others);
    CHECK(verdict.outvoted_at.value_or(base::Index()).value() == row.outvoted_at);
    CHECK(verdict.disputed_at.value_or(base::Index()).value() == row.disputed_at);
    CHECK(verdict.undecided_from.value() == row.undecided_from);
  }
}

TEST_CASE("divergence: checksums count only if they come from the member and the cluster that were asked") {
  const std::string body = encode_checksums(7, base::NodeId(2), {run_of(" bc"), 9, Standing::kCopy});
  CHECK(body.size() == 44);
  const std::optional<ChecksumReport> report = decode_checksums(7, base::NodeId(2), body);
  REQUIRE(report.has_value());
  CHECK(report->run.first.value() == 2);
  CHECK((report->run.checksums == std::vector<uint32_t>{'b', 'c'}));
  CHECK(report->revision == 9);
  CHECK((report->standing == Standing::kCopy));
  CHECK_FALSE(decode_checksums(8, base::NodeId(2), body).has_value());
  CHECK_FALSE(decode_checksums(7, base::NodeId(3), body).has_value());
  CHECK_FALSE(decode_checksums(7, base::NodeId(2), body + "x").has_value());
  CHECK_FALSE(decode_checksums(7, base::NodeId(2), "").has_value());
}

TEST_CASE("applied checksums: the member list shows from the entry on at which it differs") {
  const std::map<base::NodeId, cluster::Member> voter{{base::NodeId(1), {}}};
  std::map<base::NodeId, cluster::Member> learner = voter;
  learner.begin()->second.is_learner = true;
  AppliedChecksums a, b;
  for (base::Index index(1); index <= base::Index(4); ++index) {
    a.finish_entry(index, voter);
    b.finish_entry(index, index < base::Index(3) ? voter : learner);
  }
  const ChecksumRun of_a = a.since(base::Index(2)), of_b = b.since(base::Index(2));
  for (base::Index index(2); index <= base::Index(4); ++index) CHECK((of_a.at(index) == of_b.at(index)) == (index.value() < 3));
}

TEST_CASE("applied checksums: bounded, and independent of where a member started") {
  AppliedChecksums all, late;
  const base::Index last(AppliedChecksums::kEntriesMax + 10);
  for (base::Index index(1); index <= last; ++index) all.finish_entry(index, {});
  CHECK(all.since(base::Index(0)).first.value() == 11);
  CHECK(all.since(last + 100).checksums.empty());
  late.finish_entry(base::Index(1), {});
  late.finish_entry(last, {});  // after a snapshot
  CHECK(late.first().value() == last.value());
  CHECK(late.since(last).at(last) == all.since(last).at(last));
}

}  // namespace
}  // namespace member
