#include "modes/ctl/print/printer.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <format>

#include "base/bytes.h"
#include "base/log.h"
#include "base/text/size_text.h"
#include "member/backup_service.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadFeature;

std::string yes_no(bool value) { return value ? "true" : "false"; }

// Of the file, how much holds nothing. A server that reports no size yet has nothing unused.
std::string unused_percent(const etcdserverpb::StatusResponse& status) {
  if (status.dbsize() <= 0) return "0%";
  return std::to_string(100 - status.dbsizeinuse() * 100 / status.dbsize()) + "%";
}

}  // namespace

Exit Printer::unsupported() const { return fail(kExitBadFeature, std::string(name_) + " not supported as output format"); }

std::unique_ptr<Printer> make_printer(std::string_view format, bool hex, Terminal& terminal) {
  if (format == "simple") return make_simple_printer(hex, terminal);
  if (format == "fields") return make_fields_printer(hex, terminal);
  if (format == "json") return make_json_printer(hex, terminal);
  if (format == "jsonl") return make_json_lines_printer(hex, terminal);
  if (format == "protobuf") return make_protobuf_printer(hex, terminal);
  if (format == "table") return make_table_printer(hex, terminal);
  return nullptr;
}

std::string event_type_text(const mvccpb::Event& event) {
  const std::string& name = mvccpb::Event_EventType_Name(event.type());
  return name.empty() ? std::to_string(event.type()) : name;
}

std::string alarm_type_text(etcdserverpb::AlarmType type) {
  const std::string& name = etcdserverpb::AlarmType_Name(type);
  return name.empty() ? std::to_string(type) : name;
}

std::string permission_type_text(authpb::Permission::Type type) {
  const std::string& name = authpb::Permission::Type_Name(type);
  return name.empty() ? std::to_string(type) : name;
}

std::string range_text(const std::string& key, const std::string& range_end) {
  const bool open = range_end.size() == 1 && range_end[0] == '\0';
  return "[" + key + ", " + (open ? "<open ended>" : range_end + ")");
}

std::string lease_text(int64_t id) { return std::format("{:016x}", static_cast<uint64_t>(id)); }

Cells member_cells(const etcdserverpb::MemberListResponse& response) {
  Cells cells{{"ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner"}, {}};
  for (const etcdserverpb::Member& member : response.members()) {
    cells.rows.push_back({base::hex(member.id()), member.name().empty() ? "unstarted" : "started", printed_name(member.name()),
                          printed_name(absl::StrJoin(member.peerurls(), ",")),
                          printed_name(absl::StrJoin(member.clienturls(), ",")), yes_no(member.islearner())});
  }
  return cells;
}

Cells health_cells(const std::vector<EndpointHealth>& list) {
  Cells cells{{"endpoint", "health", "took", "error"}, {}};
  for (const EndpointHealth& health : list) {
    cells.rows.push_back({health.endpoint, yes_no(health.healthy), health.took, health.error});
  }
  return cells;
}

Cells status_cells(const std::vector<EndpointStatus>& list) {
  Cells cells{{"endpoint", "ID", "version", "storage version", "db size", "in use", "percentage not in use", "quota",
               "is leader", "is learner", "raft term", "raft index", "raft applied index", "errors", "downgrade target version",
               "downgrade enabled"},
              {}};
  for (const auto& [endpoint, status] : list) {
    cells.rows.push_back(
        {endpoint, base::hex(status.header().member_id()), status.version(), status.storageversion(),
         base::size_text(static_cast<uint64_t>(status.dbsize())), base::size_text(static_cast<uint64_t>(status.dbsizeinuse())),
         unused_percent(status), base::size_text(static_cast<uint64_t>(status.dbsizequota())),
         yes_no(status.leader() == status.header().member_id()), yes_no(status.islearner()), std::to_string(status.raftterm()),
         std::to_string(status.raftindex()), std::to_string(status.raftappliedindex()), absl::StrJoin(status.errors(), ", "),
         status.downgradeinfo().targetversion(), yes_no(status.downgradeinfo().enabled())});
  }
  // Whoever parses these lines sees what etcd's own members say, unless a backup is kept.
  const auto backup = [](const EndpointStatus& member) { return member::find_backup_state(member.status); };
  if (std::ranges::none_of(list, [&](const EndpointStatus& member) { return backup(member).has_value(); })) return cells;
  cells.titles.emplace_back("backup behind");
  for (size_t i = 0; i < list.size(); ++i) {
    const std::optional<browsepb::BackupState> state = backup(list[i]);
    const bool is_broken = state && !state->error().empty() && !state->starting();
    cells.rows[i].push_back((state ? base::log::duration_text(state->behind_ms() * 1'000'000) : "") +
                            (is_broken ? " (unhealthy)" : ""));
  }
  return cells;
}

Cells hash_cells(const std::vector<EndpointHash>& list) {
  Cells cells{{"endpoint", "hash", "hash_revision"}, {}};
  for (const auto& [endpoint, hash] : list) {
    cells.rows.push_back({endpoint, std::to_string(hash.hash()), std::to_string(hash.hash_revision())});
  }
  return cells;
}

}  // namespace ctl
