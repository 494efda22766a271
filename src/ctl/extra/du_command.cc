#include <algorithm>
#include <map>
#include <ostream>

#include "api/usage.h"
#include "browse.pb.h"
#include "cli/text.h"
#include "ctl/extra/folder_walk.h"
#include "ctl/extra/key_pages.h"
#include "ctl/extra/own_commands.h"
#include "ctl/extra/readable.h"
#include "member/errors.h"

namespace ctl {
namespace {

using api::kUsagePartsMax;
using api::Usage;
using base::Code;
using base::Status;
using cli::draw_table;
using cli::fail;
using cli::formatted;
using cli::humanize_bytes;
using cli::kExitBadArguments;
using cli::kExitOk;

constexpr const char* kDuDetails =
    R"(Adds up what the keys below a prefix take, the largest part first: bytes of keys and values, how many
keys there are, and how often they were written since they were made. Keys of Kubernetes, below /registry/, are added up by
resource, others by the first part of their name that ends with "/", or by more of them with --depth. Members of
real etcd are asked for all values.)";

struct DuOptions {
  uint64_t depth = 0;
};

void print(const std::vector<std::pair<std::string, Usage>>& parts, const Usage& total, Format format, std::ostream& out) {
  if (format == Format::kJson) {
    const auto members = [](const Usage& usage) {
      return "\"bytes\":" + std::to_string(usage.bytes) + ",\"keys\":" + std::to_string(usage.keys) +
             ",\"versions\":" + std::to_string(usage.versions) + "}";
    };
    std::string json = "{\"parts\":[";
    for (const auto& [name, usage] : parts) {
      if (!json.ends_with('[')) json += ',';
      append_json_bytes(json += '{', "name", name);
      json += "," + members(usage);
    }
    out << json << "],\"total\":{" << members(total) << "}\n";
    return;
  }
  if (format == Format::kTable) {
    std::vector<Row> rows;
    for (const auto& [name, usage] : parts) {
      rows.push_back({name.empty() ? "(in no folder)" : shown_name(name), humanize_bytes(usage.bytes),
                      std::to_string(usage.keys), std::to_string(usage.versions)});
    }
    out << draw_table({"name", "bytes", "keys", "versions"}, rows);
    return;
  }
  const auto line = [&](const Usage& usage, const std::string& name) {
    out << formatted("%9s %10llu %10llu  ", humanize_bytes(usage.bytes).c_str(), static_cast<unsigned long long>(usage.keys),
                     static_cast<unsigned long long>(usage.versions))
        << name << "\n";
  };
  out << "    BYTES       KEYS   VERSIONS  NAME\n";
  for (const auto& [name, usage] : parts) line(usage, name.empty() ? "(in no folder)" : shown_name(name));
  line(total, "(total)");
}

using Parts = std::map<std::string, Usage, std::less<>>;

void add(const Usage& part, Usage& sum) {
  sum.keys += part.keys;
  sum.bytes += part.bytes;
  sum.versions += part.versions;
}

// Whether somebody is there, which must not take as long as the work.
Status find_member(Connection& connection, const Setup& setup, const std::string& prefix) {
  etcdserverpb::RangeRequest request;
  request.set_key(prefix.empty() ? "a" : prefix);
  request.set_serializable(true);
  request.set_count_only(true);
  etcdserverpb::RangeResponse response;
  return ask_range(connection, setup)(request, response);
}

// Ours adds up by itself. While it has much to write that may take longer than a short command.
constexpr int kUsageTimeouts = 12;
Status ask_usage(Connection& connection, const Setup& setup, const std::string& prefix, uint64_t depth, Parts& found) {
  browsepb::UsageRequest request;
  request.set_prefix(prefix);
  request.set_depth(depth);
  browsepb::UsageResponse response;
  const Status status = connection.client->call("/browsepb.Browse/Usage", request, client::Retry::kRead,
                                                connection.clock.now() + kUsageTimeouts * setup.command_timeout, response);
  for (const browsepb::UsagePart& part : response.parts()) found[part.name()] = {part.keys(), part.versions(), part.bytes()};
  return status;
}

Status read_all(Connection& connection, const Setup& setup, const std::string& prefix, uint64_t depth, Parts& found) {
  KeyPages pages(connection, setup.command_timeout, prefix, 0);
  for (;;) {
    etcdserverpb::RangeResponse page;
    if (Status status = pages.next(page); !status.ok()) return status;
    if (page.kvs().empty()) return Status();
    for (const mvccpb::KeyValue& pair : page.kvs()) {
      const std::string_view part = api::usage_part(pair.key(), prefix.size(), depth);
      auto at = found.find(part);
      if (at == found.end()) at = found.emplace(part, Usage()).first;
      add({1, static_cast<uint64_t>(pair.version()), pair.key().size() + pair.value().size()}, at->second);
    }
    if (found.size() > kUsagePartsMax) return member::errors::too_many_parts();
  }
}

Exit run_du(const Invocation& invocation, const DuOptions& options) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "du takes one prefix");
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson, Format::kTable});
  if (exit.code != kExitOk) return exit;
  setup.config.quiet = true;  // real etcd refuses the first question
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  const std::string prefix = invocation.arguments.empty() ? "" : invocation.arguments[0];
  Parts found;
  Status status = find_member(connection, setup, prefix);
  if (status.ok()) status = ask_usage(connection, setup, prefix, options.depth, found);
  if (status.code() == Code::kUnimplemented) status = read_all(connection, setup, prefix, options.depth, found);
  if (!status.ok()) return failed(status);
  Usage total;
  for (const auto& [name, part] : found) add(part, total);
  std::vector<std::pair<std::string, Usage>> parts(found.begin(), found.end());
  std::stable_sort(parts.begin(), parts.end(), [](const auto& a, const auto& b) { return a.second.bytes > b.second.bytes; });
  print(parts, total, setup.printer->format(), invocation.terminal.out);
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_du_command() {
  auto command = std::make_unique<Command>("du [options] [prefix]", "Shows which keys fill the store");
  DuOptions& options = command->run_with(run_du);
  command->flags().add("depth", &options.depth, "add up by so many parts of the name (0: one, or Kubernetes' resources)");
  command->details = kDuDetails;
  return command;
}

}  // namespace ctl
