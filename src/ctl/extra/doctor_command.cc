#include <algorithm>
#include <ostream>

#include "base/bytes.h"
#include "ctl/extra/cluster_survey.h"
#include "ctl/extra/metrics_facts.h"
#include "ctl/extra/own_commands.h"
#include "ctl/extra/readable.h"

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

std::string findings_json(const google::protobuf::RepeatedPtrField<browsepb::Finding>& findings) {
  std::string json = "[";
  for (const browsepb::Finding& finding : findings) {
    if (!json.ends_with('[')) json += ',';
    append_json_bytes(json += '{', "where", finding.where());
    append_json_bytes(json += ',', "what", finding.what());
    append_json_bytes(json += ',', "advice", finding.advice());
    append_json_bytes(json += ',', "check", finding.check());
    append_json_bytes(json += ',', "severity", finding.severity());
    json += '}';
  }
  return json + "]";
}

std::string member_json(const browsepb::MemberState& state, int64_t unix_s) {
  constexpr double kQuantile = 0.99;
  std::string json = "{";
  append_json_bytes(json, "name", state.member().name().empty() ? base::hex(state.member().id()) : state.member().name());
  append_json_bytes(json += ',', "endpoint", state.endpoint());
  if (!state.has_status() && !state.error().empty()) append_json_bytes(json += ',', "error", state.error());
  if (!state.status().version().empty()) append_json_bytes(json += ',', "version", state.status().version());
  if (state.member().islearner()) json += ",\"learner\":true";
  const auto add = [&json](const char* name, const std::optional<double>& value) {
    if (value) json.append(",\"").append(name).append("\":").append(std::to_string(*value));
  };
  add("wal_fsync_p99_seconds", quantile(state.wal_syncs(), kQuantile));
  add("backend_commit_p99_seconds", quantile(state.commits(), kQuantile));
  if (state.status().has_header()) add("clock_ahead_seconds", static_cast<double>(state.clock_ahead_ms()) / 1000);
  const auto served = std::ranges::find(state.certificates(), "clients", &browsepb::Certificate::use);
  if (served != state.certificates().end())
    add("certificate_ends_in_seconds", static_cast<double>(served->not_after() - unix_s));
  return json + "}";
}

void print_report_json(const member::ClusterFacts& facts, const browsepb::HealthReport& report, std::ostream& out) {
  out << "{\"findings\":" << findings_json(report.findings()) << ",\"members\":[";
  for (const browsepb::MemberState& state : facts.members) {
    out << (&state == facts.members.data() ? "" : ",") << member_json(state, facts.unix_s);
  }
  out << "],\"notes\":" << findings_json(report.notes()) << ",\"voters\":" << report.voters()
      << ",\"working_voters\":" << report.working_voters() << ",\"failures_tolerated\":" << report.failures_tolerated()
      << ",\"members_compared\":" << report.members_compared() << "}\n";
}

void print_report(size_t members, const browsepb::HealthReport& report, std::ostream& out) {
  const auto print_all = [&out](const auto& findings, const char* label) {
    for (const browsepb::Finding& finding : findings) {
      out << label << escape_name(finding.where()) << ": " << escape_name(finding.what()) << "\n    " << finding.advice()
          << "\n";
    }
  };
  if (report.findings().empty()) out << members << (members == 1 ? " member" : " members") << ": nothing to be done\n";
  print_all(report.findings(), "");
  print_all(report.notes(), "note: ");
  out << report.summary() << "\n";
}

Exit run_doctor(const Invocation& invocation, const DoctorOptions& options) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "doctor takes no arguments");
  Setup setup;
  member::ClusterFacts facts;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson});
  if (exit.code == kExitOk) exit = survey_cluster(setup, !options.skip_hash, facts);
  if (exit.code != kExitOk) return exit;
  const browsepb::HealthReport report = member::assess_health(facts);
  if (setup.printer->format() == Format::kJson) {
    print_report_json(facts, report, invocation.terminal.out);
  } else {
    print_report(facts.members.size(), report, invocation.terminal.out);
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
