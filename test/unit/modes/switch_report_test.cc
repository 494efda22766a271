#include "modes/utl/switch_report.h"

#include <doctest/doctest.h>

#include <sstream>

namespace cli::utl {

namespace {

// One member, whose data was replayed without a difference.
SwitchReport sound_switch(const char* cluster_version) {
  SwitchReport report;
  report.rehearsal.cluster_version = cluster_version;
  report.rehearsal.members = {{base::NodeId(1), "m1", {"http://a:2380"}, {"http://a:2379"}, false}};
  report.rehearsal.v2_keys = 0;
  report.flags = FlagReview();
  return report;
}

}  // namespace

// The first table of man/migration.md.
TEST_CASE("switch report: which releases and v2 keys are obstacles") {
  struct Row {
    const char *version, *release;
    bool auth;
    uint64_t v2_keys;
    const char* obstacle;  // empty: none
  };
  for (const Row& row : {Row{"3.7.0", "", true, 0, ""}, Row{"3.6.0", "", false, 0, ""},
                         Row{"3.6.0", "", true, 0, "3.6.11 or later"}, Row{"3.6.0", "3.6.10", true, 0, "3.6.11 or later"},
                         Row{"3.6.0", "3.6.11", true, 0, ""}, Row{"3.5.0", "", false, 0, "3.5.8 or later"},
                         Row{"3.5.0", "3.6.18", false, 0, "give --release"}, Row{"3.5.0", "3.5.8", false, 0, ""},
                         Row{"3.5.0", "3.5.29", true, 0, "3.5.30 or later"}, Row{"3.5.0", "3.5.37", false, 1, "v2 API"}}) {
    SwitchReport report = sound_switch(row.version);
    if (*row.release != '\0') report.releases.emplace_back(row.release);
    report.rehearsal.use.auth = row.auth;
    report.rehearsal.v2_keys = row.v2_keys;
    judge(report);
    INFO(row.version, " ", row.release, " ", row.obstacle);
    // Releases that were not stated are unknown, and no obstacle.
    const bool is_stated = std::string_view(row.release).substr(0, 3) == std::string_view(row.version).substr(0, 3);
    const std::vector<std::string>& found = is_stated ? report.obstacles : report.missing;
    CHECK((is_stated ? report.missing : report.obstacles).empty());
    REQUIRE(found.size() == (*row.obstacle == '\0' ? 0u : 1u));
    for (const std::string& obstacle : found) CHECK(obstacle.find(row.obstacle) != std::string::npos);
  }
}

TEST_CASE("switch report: the commands hold an older cluster version, and the way back needs only the health check") {
  for (const std::string& minor : std::vector<std::string>{"3.6", "3.7"}) {
    SwitchReport report = sound_switch((minor + ".0").c_str());
    report.flags = review_flags({"ETCD_NAME=m1", "etcd", "--data-dir", "/my data"});
    judge(report);
    const std::string start = "ETCD_NAME=m1 etcd --data-dir '/my data'";
    CHECK(report.there.at(1) == start + (minor == "3.6" ? " --hold-cluster-version" : ""));
    REQUIRE(report.back.size() == 2);
    CHECK(report.back.at(1) == report.there.at(2));
  }
}

TEST_CASE("switch report: safe needs every check that can stop a switch") {
  using Verdict = SwitchReport::Verdict;
  struct Row {
    void (*change)(SwitchReport&);
    Verdict verdict;
    const char* text;
  };
  const Row rows[] = {
      {[](SwitchReport&) {}, Verdict::kSafe, "the leader last"},
      {[](SwitchReport& r) { r.rehearsal.v2_keys.reset(); }, Verdict::kIncomplete, "member/snap/*.snap"},
      {[](SwitchReport& r) { r.flags.reset(); }, Verdict::kIncomplete, "the members' flags"},
      {[](SwitchReport& r) { r.rehearsal.corrupt_alarm = true; }, Verdict::kUnsafe, "CORRUPT"},
      {[](SwitchReport& r) { r.rehearsal.difference = "key a", r.rehearsal.ambiguous_entry = base::Index(7); },
       Verdict::kIncomplete, "from entry 7 on"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.text);
    SwitchReport report = sound_switch("3.5.0");
    report.releases = {"3.5.37"};
    row.change(report);
    judge(report);
    std::ostringstream text;
    print_report(report, text);
    CHECK(report.verdict() == row.verdict);
    CHECK(text.str().find(row.text) != std::string::npos);
    CHECK((text.str().find("To switch") != std::string::npos) == (row.verdict == Verdict::kSafe));
  }
}

TEST_CASE("switch report: different data is unsafe, and no commands are printed") {
  SwitchReport report = sound_switch("3.7.0");
  report.rehearsal.difference = "key a";
  judge(report);
  std::ostringstream text, json;
  print_report(report, text);
  print_report_json(report, json);
  CHECK(text.str().starts_with("Do not switch yet."));
  CHECK(text.str().find("To go back") == std::string::npos);
  CHECK(json.str().starts_with(R"({"safe":false,)"));
}

}  // namespace cli::utl
