#include <absl/strings/str_join.h>

#include <algorithm>
#include <map>
#include <ostream>

#include "base/json/writer.h"
#include "base/text/plural.h"
#include "cli/invocation.h"
#include "member/operations/quorum_check.h"
#include "modes/ctl/health/cluster_survey.h"
#include "modes/ctl/health/metrics_facts.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitOk;

constexpr const char* kDoctorDetails =
    R"(Checks every member of the cluster: quorum, connections between members, equal data, lag, alarms, space, disks, backup,
versions, certificates and clocks. Prints each finding with its remedy, and how many more failures the cluster can survive.
It also works without a quorum. The exit code is 1 if there is a finding, otherwise 0; notes do not count.)";

struct DoctorOptions {
  bool skip_hash = false;
};

void write_findings(base::JsonWriter& json, const google::protobuf::RepeatedPtrField<browsepb::Finding>& findings) {
  json.begin_array();
  for (const browsepb::Finding& finding : findings) {
    json.begin_object();
    json.bytes_field("where", finding.where());
    json.bytes_field("what", finding.what());
    json.bytes_field("advice", finding.advice());
    json.bytes_field("check", finding.check());
    json.bytes_field("severity", finding.severity());
    json.end_object();
  }
  json.end_array();
}

void write_member(base::JsonWriter& json, const browsepb::MemberState& state, int64_t unix_s) {
  constexpr double kQuantile = 0.99;
  json.begin_object();
  json.bytes_field("name", member::display_name(state.member()));
  json.bytes_field("endpoint", state.endpoint());
  if (!state.has_status() && !state.error().empty()) json.bytes_field("error", state.error());
  if (!state.status().version().empty()) json.bytes_field("version", state.status().version());
  if (state.release() != 0) json.field("release", uint64_t{state.release()});
  if (state.leases() != 0) json.field("leases", state.leases());
  if (state.member().islearner()) json.field("learner", true);
  const auto add = [&json](const char* name, const std::optional<double>& value) {
    if (value) json.key(name).raw(std::to_string(*value));
  };
  add("wal_fsync_p99_seconds", quantile(state.wal_syncs(), kQuantile));
  add("backend_commit_p99_seconds", quantile(state.commits(), kQuantile));
  if (state.status().has_header()) add("clock_ahead_seconds", static_cast<double>(state.clock_ahead_ms()) / 1000);
  const auto served = std::ranges::find(state.certificates(), "clients", &browsepb::Certificate::use);
  if (served != state.certificates().end())
    add("certificate_ends_in_seconds", static_cast<double>(served->not_after() - unix_s));
  json.end_object();
}

void print_report_json(const member::ClusterFacts& facts, const browsepb::HealthReport& report, std::ostream& out) {
  base::JsonWriter json(base::kTerminalJson);
  json.begin_object();
  write_findings(json.key("findings"), report.findings());
  json.key("members").begin_array();
  for (const browsepb::MemberState& state : facts.members) write_member(json, state, facts.unix_s);
  json.end_array();
  write_findings(json.key("notes"), report.notes());
  json.field("voters", report.voters());
  json.field("working_voters", report.working_voters());
  json.field("failures_tolerated", report.failures_tolerated());
  json.field("members_compared", report.members_compared());
  out << json.end_object().take() << "\n";
}

void print_releases(const SurveyFacts& facts, std::ostream& out) {
  std::map<std::string, std::vector<std::string>> by_release;
  for (const browsepb::MemberState& state : facts.members) {
    const auto compiler = facts.compilers.find(state.member().id());
    const std::string release = release_text(state, compiler == facts.compilers.end() ? "" : compiler->second);
    by_release[release].push_back(escape_name(member::display_name(state.member())));
  }
  for (const auto& [release, names] : by_release) out << "release " << release << ": " << absl::StrJoin(names, ", ") << "\n";
}

void print_report(const SurveyFacts& facts, const browsepb::HealthReport& report, std::ostream& out) {
  const size_t members = facts.members.size();
  const auto print_all = [&out](const auto& findings, const char* label) {
    for (const browsepb::Finding& finding : findings) {
      out << label << escape_name(finding.where()) << ": " << escape_name(finding.what()) << "\n    "
          << cli::as_typed(finding.advice()) << "\n";
    }
  };
  if (report.findings().empty()) {
    out << members << (members == 1 ? " member" : " members")
        << (report.notes().empty() ? ": nothing to be done\n" : ": no fault, but see the notes\n");
  }
  print_all(report.findings(), "");
  print_all(report.notes(), "note: ");
  print_releases(facts, out);
  const auto most = std::ranges::max_element(facts.members, {}, &browsepb::MemberState::leases);
  if (members > 0 && most->leases() > 0) out << base::pluralize(static_cast<int64_t>(most->leases()), "lease") << "\n";
  out << report.summary() << "\n";
}

Exit run_doctor(const Invocation& invocation, const DoctorOptions& options) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "doctor takes no arguments");
  Setup setup;
  SurveyFacts facts;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson});
  if (exit.code == kExitOk) exit = survey_cluster(setup, !options.skip_hash, facts);
  if (exit.code != kExitOk) return exit;
  const browsepb::HealthReport report = member::assess_health(facts);
  if (setup.printer->format() == Format::kJson) {
    print_report_json(facts, report, invocation.terminal.out);
  } else {
    print_report(facts, report, invocation.terminal.out);
  }
  return report.findings().empty() ? exit : fail(kExitError, "");
}

}  // namespace

std::unique_ptr<Command> make_doctor_command() {
  auto command = std::make_unique<Command>("doctor [options]", "Checks the health of the cluster and suggests remedies");
  DoctorOptions& options = command->run_with(run_doctor);
  command->flags().add("skip-hash", &options.skip_hash, "do not compare the members' data, which reads all of it");
  command->details = kDoctorDetails;
  return command;
}

}  // namespace ctl
