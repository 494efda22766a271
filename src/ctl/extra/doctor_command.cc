#include <chrono>
#include <ostream>

#include "base/bytes.h"
#include "cli/page_reader.h"
#include "ctl/extra/findings.h"
#include "ctl/extra/own_commands.h"
#include "ctl/extra/readable.h"
#include "ctl/session.h"

namespace ctl {
namespace {

using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitOk;
using cli::PageFacts;
using cli::read_page;

constexpr const char* kDoctorDetails =
    R"(Looks at all members of the cluster once: whether they answer, agree and keep up, their versions, disks, space,
alarms, certificates and clocks. Each finding says what to do. The exit code is 0 if there is none, else 1.)";

constexpr double kShare = 0.99;

// Without a majority the members still know each other.
Status list_members(const Setup& setup, Connection& connection, etcdserverpb::MemberListResponse& response) {
  const etcdserverpb::MemberListRequest request;
  return connection.client->call("/etcdserverpb.Cluster/MemberList", request, client::Retry::kRead, connection.deadline(setup),
                                 response);
}

void ask_member(const Setup& setup, MemberFacts& member) {
  Connection connection;
  if (const Exit exit = connect(config_for(setup, member.endpoint), connection); exit.code != kExitOk) {
    member.error = exit.error;
    return;
  }
  const etcdserverpb::StatusRequest request;
  const Status status = connection.client->call("/etcdserverpb.Maintenance/Status", request, client::Retry::kRead,
                                                connection.deadline(setup), member.status);
  if (!status.ok()) {
    member.error = status.text();
    return;
  }
  PageFacts facts;
  const base::Result<std::string> page = read_page(connection.loop, connection.clock, member.endpoint, "/metrics",
                                                   setup.config.tls, setup.command_timeout, &facts);
  if (page.ok()) {
    member.sync_seconds = quantile(*page, "etcd_disk_wal_fsync_duration_seconds", kShare);
    member.commit_seconds = quantile(*page, "etcd_disk_backend_commit_duration_seconds", kShare);
  }
  const auto now = std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count();
  // The date was cut to whole seconds.
  if (facts.date) member.clock_ahead_seconds = static_cast<double>(*facts.date) + 0.5 - now;
  if (facts.certificate_end) member.certificate_seconds = static_cast<double>(*facts.certificate_end) - now;
}

void print_json(const std::vector<MemberFacts>& members, const std::vector<Finding>& findings, std::ostream& out) {
  std::string json = "{\"findings\":[";
  for (const Finding& finding : findings) {
    if (!json.ends_with('[')) json += ',';
    append_json_bytes(json += '{', "where", finding.where);
    append_json_bytes(json += ',', "what", finding.what);
    append_json_bytes(json += ',', "advice", finding.advice);
    json += '}';
  }
  json += "],\"members\":[";
  for (const MemberFacts& member : members) {
    if (!json.ends_with('[')) json += ',';
    append_json_bytes(json += '{', "name", member.name);
    append_json_bytes(json += ',', "endpoint", member.endpoint);
    if (!member.error.empty()) append_json_bytes(json += ',', "error", member.error);
    if (!member.status.version().empty()) append_json_bytes(json += ',', "version", member.status.version());
    const auto add = [&](const char* name, const std::optional<double>& value) {
      if (value) json.append(",\"").append(name).append("\":").append(std::to_string(*value));
    };
    add("wal_fsync_p99_seconds", member.sync_seconds);
    add("backend_commit_p99_seconds", member.commit_seconds);
    add("clock_ahead_seconds", member.clock_ahead_seconds);
    add("certificate_ends_in_seconds", member.certificate_seconds);
    json += '}';
  }
  out << json << "]}\n";
}

Exit run_doctor(const Invocation& invocation) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "doctor takes no arguments");
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  const bool is_json = setup.printer->format() == Format::kJson;
  setup.config.quiet = true;  // what fails is told in our own words
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::MemberListResponse list;
  if (const Status status = list_members(setup, connection, list); !status.ok()) return failed(status);
  std::vector<MemberFacts> members;
  for (const etcdserverpb::Member& listed : list.members()) {
    MemberFacts& member = members.emplace_back();
    member.name = listed.name().empty() ? base::hex(listed.id()) : listed.name();
    member.id = listed.id();
    member.is_learner = listed.islearner();
    const MemberFacts unasked = member;
    for (const std::string& url : listed.clienturls()) {
      MemberFacts asked = unasked;
      asked.endpoint = url;
      ask_member(setup, asked);
      const bool is_own = asked.error.empty() && asked.status.header().member_id() == asked.id;
      // One of its addresses may be that of localhost, where another member answers: that says less than silence at the others.
      if (is_own || member.error.empty()) member = std::move(asked);
      if (is_own) break;
    }
  }
  etcdserverpb::AlarmRequest request;
  request.set_action(etcdserverpb::AlarmRequest::GET);
  etcdserverpb::AlarmResponse response;
  // Without a majority nobody can tell; that is a finding already.
  (void)connection.client->call("/etcdserverpb.Maintenance/Alarm", request, client::Retry::kRead, connection.deadline(setup),
                                response);
  const std::vector<Finding> findings = judge(members, {response.alarms().begin(), response.alarms().end()});
  std::ostream& out = invocation.terminal.out;
  if (is_json) {
    print_json(members, findings, out);
  } else if (findings.empty()) {
    out << members.size() << (members.size() == 1 ? " member" : " members") << ": nothing to be done\n";
  } else {
    for (const Finding& finding : findings) {
      out << shown_name(finding.where) << ": " << shown_name(finding.what) << "\n    " << finding.advice << "\n";
    }
  }
  return findings.empty() ? exit : fail(kExitError, "");
}

}  // namespace

std::unique_ptr<Command> make_doctor_command() {
  auto command = std::make_unique<Command>("doctor", "Looks at the whole cluster and says what to do");
  command->details = kDoctorDetails;
  command->run = run_doctor;
  return command;
}

}  // namespace ctl
