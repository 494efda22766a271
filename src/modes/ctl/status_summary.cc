#include "modes/ctl/status_summary.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>

#include <algorithm>
#include <format>
#include <list>
#include <map>
#include <ostream>
#include <set>

#include "base/bytes.h"
#include "base/text/size_text.h"
#include "member/backup_service.h"
#include "modes/ctl/endpoint_connection.h"
#include "modes/ctl/health/metrics_facts.h"
#include "modes/ctl/page_reader.h"
#include "modes/ctl/print/readable.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

struct StatusSource {
  StatusSource(const Setup& setup, const std::string& endpoint) : url(endpoint), failure(connection.open(setup, endpoint)) {
    read_status();
    if (responds()) {
      (void)connection.call("/etcdserverpb.Cluster/MemberList", etcdserverpb::MemberListRequest(), client::Retry::kWrite, list);
    }
  }

  bool responds() const { return failure.code == cli::kExitOk; }
  uint64_t id() const { return status.header().member_id(); }
  void read_status() {
    if (!responds()) return;
    const base::Status called =
        connection.call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), client::Retry::kRead, status);
    if (!called.ok()) failure = failed(called);
  }

  const std::string url;
  EndpointConnection connection;
  Exit failure;
  etcdserverpb::StatusResponse status;
  etcdserverpb::MemberListResponse list;  // A learner refuses it, so the call is not retried.
};
using StatusSources = std::list<StatusSource>;

std::string name_cell(const StatusSource& source, const StatusSources& all) {
  const auto is_its_url = [&](const std::string& url) { return url == source.url || url.ends_with("://" + source.url); };
  for (const StatusSource& other : all) {
    for (const etcdserverpb::Member& listed : other.list.members()) {
      const bool matches =
          source.responds() ? listed.id() == source.id() : std::ranges::any_of(listed.clienturls(), is_its_url);
      if (matches && !listed.name().empty()) return escape_name(listed.name());
    }
  }
  return escape_name(source.url);
}

std::string role_cell(const StatusSource& source) {
  if (!source.responds()) return source.connection.dial_status().ok() ? "unknown" : "unreachable";
  if (source.status.islearner()) return "learner";
  return source.status.leader() == source.id() ? "leader" : "follower";
}

std::string release_cell(const Setup& setup, StatusSource& source) {
  const base::Result<std::string> page = cli::read_page(source.url, "/metrics", setup.config.tls, setup.command_timeout);
  MetricsFacts metrics = parse_metrics_facts(page.ok() ? *page : "");
  // The port serves only gRPC, or a gateway chose another member. This call is slower, because it asks all members.
  if (metrics.member_id != source.id()) {
    metrics = MetricsFacts();
    browsepb::MembersResponse report;
    (void)source.connection.call("/browsepb.Browse/Members", browsepb::MembersRequest(), client::Retry::kWrite, report);
    for (const browsepb::MemberState& one : report.members()) {
      if (one.member().id() == source.id()) metrics.state = one;
    }
  }
  *metrics.state.mutable_status() = source.status;
  return release_text(metrics.state, metrics.compiler);
}

// Each status has the alarms of all members. One of them is shown in its member's row, or in all rows if there is no such row.
std::string alarms_cell(const StatusSource& source, const StatusSources& all) {
  std::set<std::string> alarms;
  for (const std::string& error : source.status.errors()) {
    const wire::StatusProblem problem = wire::parse_status_problem(error);
    if (problem.kind != wire::StatusProblem::Kind::kAlarm) {
      const std::string_view text = wire::without_server_prefix(error);
      alarms.emplace(text.substr(0, text.find(':')));
    } else if (problem.member_id == source.id() || std::ranges::count(all, problem.member_id, &StatusSource::id) == 0) {
      alarms.insert(problem.detail);
    }
  }
  const std::optional<browsepb::BackupState> backup = member::find_backup_state(source.status);
  const bool has_leader = source.status.leader() != 0;  // The backup waits for one.
  if (has_leader && backup && !backup->error().empty() && !backup->starting()) alarms.emplace("backup failing");
  return alarms.empty() ? "none" : escape_name(absl::StrJoin(alarms, ", "));
}

std::string failure_text(const Setup& setup, const StatusSource& source) {
  cli::DialAdvice advice;
  advice.record_attempt(source.url, source.connection.dial_status(), !setup.config.tls.certificate.empty());
  return advice.one_line(source.failure, {source.url});
}

// Replaces the endpoints with those of all members, and the password with a token, because a learner refuses logins. The list
// is serializable, so it needs no quorum.
Exit address_all_members(Setup& setup, etcdserverpb::MemberListResponse& list) {
  Connection connection;
  client::ClientConfig& config = setup.config;
  if (Exit exit = connect(config, connection); exit.code != cli::kExitOk) return exit;
  const base::Status status = connection.client->call("/etcdserverpb.Cluster/MemberList", etcdserverpb::MemberListRequest(),
                                                      client::Retry::kRead, connection.deadline(setup), list);
  if (!status.ok()) return failed(status);
  if (!config.user.empty()) config.token = connection.client->token();
  config.user = config.password = "";
  config.endpoints.clear();
  for (const etcdserverpb::Member& listed : list.members()) {
    config.endpoints.insert(config.endpoints.end(), listed.clienturls().begin(), listed.clienturls().end());
  }
  return {};
}

}  // namespace

void print_columns(const std::vector<cli::Row>& rows, std::ostream& out) {
  std::vector<size_t> widths(rows.front().size() - 1);
  for (const cli::Row& row : rows) {
    for (size_t i = 0; i < widths.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  for (const cli::Row& row : rows) {
    for (size_t i = 0; i < widths.size(); ++i) out << std::format("{:{}}  ", row[i], widths[i]);
    out << row.back() << "\n";
  }
}

void print_member_summary(const etcdserverpb::MemberListResponse& list, Terminal& terminal) {
  Cells cells = member_cells(list);
  for (std::string& title : cells.titles) absl::AsciiStrToUpper(&title);
  cells.rows.insert(cells.rows.begin(), cells.titles);
  print_columns(cells.rows, terminal.out);
}

Exit print_status_summary(Setup setup, bool cluster, Terminal& terminal) {
  etcdserverpb::MemberListResponse list;
  if (cluster) {
    if (Exit exit = address_all_members(setup, list); exit.code != cli::kExitOk) return exit;
  }
  StatusSources sources;
  std::map<uint64_t, uint64_t> committed;  // by cluster id
  for (const std::string& endpoint : setup.config.endpoints) {
    const etcdserverpb::StatusResponse& status = sources.emplace_back(setup, endpoint).status;
    uint64_t& index = committed[status.header().cluster_id()];
    index = std::max(index, status.raftindex());
  }
  Exit exit;
  std::string errors;
  std::vector<cli::Row> rows{{"NAME", "ROLE", "RELEASE", "SIZE", "LAG", "ALARMS"}};
  for (StatusSource& source : sources) {
    source.read_status();  // Again, so that writes between two requests do not look like lag.
    const std::string name = name_cell(source, sources);
    if (!source.responds()) {
      rows.push_back({name, role_cell(source), "-", "-", "-", "-"});
      exit = source.failure;
      errors += cli::error_line(name + ": " + failure_text(setup, source));
      continue;
    }
    const uint64_t applied = source.status.raftappliedindex();
    const uint64_t lag = std::max(committed[source.status.header().cluster_id()], applied) - applied;
    rows.push_back({name, role_cell(source), release_cell(setup, source),
                    base::size_text(static_cast<uint64_t>(source.status.dbsize())), std::to_string(lag),
                    alarms_cell(source, sources)});
  }
  if (!cluster && std::ranges::none_of(sources, &StatusSource::responds)) return exit;
  for (const etcdserverpb::Member& listed : list.members()) {
    if (listed.clienturls().empty()) rows.push_back({base::hex(listed.id()), "unstarted", "-", "-", "-", "-"});
  }
  print_columns(rows, terminal.out);
  terminal.out.flush();
  terminal.err << errors;
  return {exit.code, ""};
}

}  // namespace ctl
