
#include <algorithm>
#include <format>
#include <map>
#include <ostream>

#include "api/usage.h"
#include "base/json/writer.h"
#include "base/text/plural.h"
#include "base/text/size_text.h"
#include "browse.pb.h"
#include "cli/invocation.h"
#include "client/undo/history.h"
#include "member/errors.h"
#include "modes/ctl/browse/folder_walk.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/past/remote_cluster.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/quota/quota_text.h"

namespace ctl {
namespace {

using api::kUsagePartsMax;
using api::Usage;
using base::Code;
using base::Status;
using cli::draw_table;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;

constexpr const char* kDuDetails =
    R"(Shows how much space the keys below a prefix take, largest group first: the bytes of live keys and values, the number of
keys, and the number of writes to them. If there are old versions or deleted keys, HISTORY shows their bytes, which a
compaction frees. Kubernetes keys (below /registry/) are grouped by resource, other keys by their first folder, or by more
folders with --depth. Go etcd has to send all values for this, and does not report history. Quotas that overlap the
prefix follow, fullest first. Without a prefix it also counts the leases.)";

struct DuOptions {
  uint64_t depth = 0;
};

// What a member reports besides the keys.
struct DuExtras {
  QuotaStates fullest;
  uint64_t quota_count = 0, leases = 0, lease_bytes = 0;
};

void print_extras(const DuExtras& extras, Format format, std::ostream& out) {
  if (extras.leases > 0) {
    out << "\n"
        << base::pluralize(static_cast<int64_t>(extras.leases), "lease") << ": " << base::size_text(extras.lease_bytes) << "\n";
  }
  if (extras.quota_count == 0) return;
  out << "\nQUOTAS\n" << quotas_text(extras.fullest, format);
  const uint64_t omitted = extras.quota_count - static_cast<uint64_t>(extras.fullest.size());
  if (omitted > 0) out << "and " << omitted << " more; see " << cli::as_typed("etcdctl quota list\n");
}

// History, leases and quotas appear only where there are any.
void print_du(const std::vector<std::pair<std::string, Usage>>& parts, const Usage& total, const DuExtras& extras,
              Format format, std::ostream& out) {
  const bool has_history = total.history_bytes > 0;
  if (format == Format::kJson) {
    base::JsonWriter json(base::kTerminalJson);
    const auto write_usage = [&json, has_history](const Usage& usage) {
      json.field("bytes", usage.bytes).field("keys", usage.keys).field("versions", usage.versions);
      if (has_history) json.field("history_bytes", usage.history_bytes);
    };
    json.begin_object().key("parts").begin_array();
    for (const auto& [name, usage] : parts) {
      json.begin_object().bytes_field("name", name);
      write_usage(usage);
      json.end_object();
    }
    json.end_array().key("total").begin_object();
    write_usage(total);
    json.end_object();
    if (extras.leases > 0) json.field("leases", extras.leases).field("lease_bytes", extras.lease_bytes);
    if (extras.quota_count > 0) json.key("quotas").raw(quotas_json(extras.fullest)).field("quota_count", extras.quota_count);
    out << json.end_object().take() << "\n";
    return;
  }
  if (format == Format::kTable) {
    Row header = {"name", "bytes", "keys", "versions"};
    if (has_history) header.emplace_back("history");
    std::vector<Row> rows;
    for (const auto& [name, usage] : parts) {
      rows.push_back({name.empty() ? "(in no folder)" : escape_name(name), base::size_text(usage.bytes),
                      std::to_string(usage.keys), std::to_string(usage.versions)});
      if (has_history) rows.back().push_back(base::size_text(usage.history_bytes));
    }
    out << draw_table(header, rows);
    return print_extras(extras, format, out);
  }
  const auto line = [&](const Usage& usage, const std::string& name) {
    out << std::format("{:>9} {:10} {:10}  ", base::size_text(usage.bytes), usage.keys, usage.versions)
        << (has_history ? std::format("{:>8}  ", base::size_text(usage.history_bytes)) : "") << name << "\n";
  };
  out << "    BYTES       KEYS   VERSIONS  " << (has_history ? " HISTORY  " : "") << "NAME\n";
  for (const auto& [name, usage] : parts) line(usage, name.empty() ? "(in no folder)" : escape_name(name));
  line(total, "(total)");
  print_extras(extras, format, out);
}

using Parts = std::map<std::string, Usage, std::less<>>;

void add(const Usage& part, Usage& sum) {
  sum.keys += part.keys;
  sum.bytes += part.bytes;
  sum.versions += part.versions;
  sum.history_bytes += part.history_bytes;
}

// Checks that a member answers, with the short command timeout; the scan itself gets a longer one.
Status check_reachable(Connection& connection, const Setup& setup, const std::string& prefix) {
  etcdserverpb::RangeRequest request;
  request.set_key(prefix.empty() ? "a" : prefix);
  request.set_serializable(true);
  request.set_count_only(true);
  etcdserverpb::RangeResponse response;
  return range_reader(connection, setup)(request, response);
}

// The server does the scan. It throttles the scan under write load, so this may take longer than other commands.
constexpr int kUsageTimeoutFactor = 12;
Status request_usage(Connection& connection, const Setup& setup, const std::string& prefix, uint64_t depth, Parts& found,
                     DuExtras& extras) {
  browsepb::UsageRequest request;
  request.set_prefix(prefix);
  request.set_depth(depth);
  browsepb::UsageResponse response;
  const Status status = connection.client->call("/browsepb.Browse/Usage", request, client::Retry::kRead,
                                                connection.clock.now() + kUsageTimeoutFactor * setup.command_timeout, response);
  for (const browsepb::UsagePart& part : response.parts()) {
    found[part.name()] = {part.keys(), part.versions(), part.bytes(), part.history_bytes()};
  }
  extras = {response.quotas(), response.quota_count(), response.leases(), response.lease_bytes()};
  return status;
}

Status scan_usage(Connection& connection, const Setup& setup, const std::string& prefix, uint64_t depth, Parts& found) {
  RemoteCluster cluster(connection, setup);
  client::LiveHistory history(cluster);
  for (client::SpanReader pairs(history, client::KeySpan::of_prefix(prefix), 0);; pairs.pop()) {
    if (Status status = pairs.needs_page() ? cluster.run(pairs.read_page()) : Status(); !status.ok()) return status;
    const mvccpb::KeyValue* const pair = pairs.front();
    if (pair == nullptr) return Status();
    const std::string_view part = api::usage_part(pair->key(), prefix.size(), depth);
    auto at = found.find(part);
    if (at == found.end()) at = found.emplace(part, Usage()).first;
    add({1, static_cast<uint64_t>(pair->version()), pair->key().size() + pair->value().size()}, at->second);
    if (found.size() > kUsagePartsMax) return member::errors::too_many_parts();
  }
}

Exit run_du(const Invocation& invocation, const DuOptions& options) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "du takes one prefix");
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson, Format::kTable});
  if (exit.code != kExitOk) return exit;
  setup.config.quiet = true;  // Go etcd rejects the Usage call
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  const std::string prefix = invocation.arguments.empty() ? "" : invocation.arguments[0];
  Parts found;
  DuExtras extras;
  Status status = check_reachable(connection, setup, prefix);
  if (status.ok()) status = request_usage(connection, setup, prefix, options.depth, found, extras);
  if (status.code() == Code::kUnimplemented) {
    invocation.terminal.err << "note: this server does not report history; only live keys are counted\n";
    status = scan_usage(connection, setup, prefix, options.depth, found);
  }
  if (!status.ok()) return failed(status);
  Usage total;
  for (const auto& [name, part] : found) add(part, total);
  std::vector<std::pair<std::string, Usage>> parts(found.begin(), found.end());
  std::ranges::stable_sort(parts, std::greater<>(),
                           [](const auto& part) { return part.second.bytes + part.second.history_bytes; });
  print_du(parts, total, extras, setup.printer->format(), invocation.terminal.out);
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_du_command() {
  auto command = std::make_unique<Command>("du [options] [prefix]", "Shows which keys fill the store");
  DuOptions& options = command->run_with(run_du);
  command->flags().add("depth", &options.depth, "group by this many folder levels (0: one level, or by Kubernetes resource)");
  accept_prefix_flag(*command);
  command->details = kDuDetails;
  return command;
}

}  // namespace ctl
