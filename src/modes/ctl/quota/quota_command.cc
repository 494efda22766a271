#include <ostream>

#include "base/json/writer.h"
#include "base/text/quote.h"
#include "base/text/trimmed.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/checked_output.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/quota/quota_text.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;

constexpr const char* kQuotaSetDetails =
    R"(Creates the quota of a prefix, or replaces all its limits. A put that would exceed a limit is refused; deletes
always work. Old versions and deleted keys count towards --bytes until they are compacted. If quotas overlap, a put must fit
all of them.)";

struct QuotaSetOptions {
  std::string bytes, keys, write_rate;
  bool observe = false;
};

Exit open_quota_session(const Invocation& invocation, Setup& setup, Connection& connection) {
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson, Format::kTable});
  if (exit.code != kExitOk) return exit;
  setup.config.quiet = true;  // quota_call_failed() explains the failure
  return connect(setup.config, connection);
}

Exit quota_call_failed(const base::Status& status) {
  if (status.code() != base::Code::kUnimplemented) return failed(status);
  return fail(cli::kExitError,
              "this server does not support quotas: it is Go etcd, or a gRPC proxy with --namespace, and no other endpoint "
              "that does has answered");
}

Exit read_quota_limits(const Invocation& invocation, const QuotaSetOptions& options, quotapb::Definition& definition) {
  std::string error;
  const auto limit = [&](const std::string& flag, const std::string& text, auto* parse) -> uint64_t {
    if (!invocation.command.flags().changed(flag)) return 0;
    const base::Result<uint64_t> parsed = parse(text);
    if (parsed.ok()) return *parsed;
    error =
        "invalid argument " + base::flags::quote(text) + " for \"--" + flag + "\" flag: " + std::string(parsed.status().text());
    return 0;
  };
  definition.set_bytes(limit("bytes", options.bytes, parse_quota_bytes));
  definition.set_keys(limit("keys", options.keys, parse_quota_keys));
  definition.set_write_rate(limit("write-rate", options.write_rate, parse_quota_rate));
  definition.set_observe(options.observe);
  if (!error.empty()) return fail(kExitBadArguments, error);
  if (definition.bytes() == 0 && definition.keys() == 0 && definition.write_rate() == 0 && !options.observe) {
    return fail(kExitBadArguments, "quota set needs --bytes, --keys, --write-rate or --observe");
  }
  return {};
}

// Wildcards, quotes, a byte order mark and surrounding blanks are legal in a prefix, but rarely meant.
bool looks_mistyped(std::string_view prefix) {
  return prefix.find_first_of("*\"'") != std::string_view::npos || prefix.starts_with("\xEF\xBB\xBF") ||
         base::trimmed(prefix) != prefix;
}

Exit run_quota_set(const Invocation& invocation, const QuotaSetOptions& options) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "quota set takes one prefix");
  quotapb::SetRequest request;
  request.mutable_definition()->set_prefix(invocation.arguments[0]);
  Setup setup;
  Connection connection;
  Exit exit = read_quota_limits(invocation, options, *request.mutable_definition());
  if (exit.code == kExitOk) exit = open_quota_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  quotapb::SetResponse response;
  const base::Status status =
      connection.client->call("/quotapb.Quota/Set", request, client::Retry::kWrite, connection.deadline(setup), response);
  if (!status.ok()) return quota_call_failed(status);
  if (!response.has_quota()) return fail(cli::kExitError, "the quota was set, but another client has removed it");
  QuotaStates quotas;
  *quotas.Add() = response.quota();
  const Format format = setup.printer->format();
  invocation.terminal.out << (format == Format::kJson ? quota_json(response.quota()) + "\n" : quotas_text(quotas, format));
  if (response.quota().used_keys() == 0 && looks_mistyped(invocation.arguments[0])) {
    invocation.terminal.err << "warning: no key starts with " << base::flags::quote(invocation.arguments[0])
                            << "; wildcards, quotes and blanks are part of the prefix\n";
  }
  if (is_over_quota(response.quota())) {
    invocation.terminal.err << "warning: the prefix is already over this quota; nothing is deleted"
                            << (options.observe ? "\n" : ", but puts that add to the excess are refused\n");
  }
  return check_output_written(invocation, exit);
}

Exit run_quota_list(const Invocation& invocation) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "quota list takes at most one prefix");
  Setup setup;
  Connection connection;
  Exit exit = open_quota_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  quotapb::ListRequest request;
  if (!invocation.arguments.empty()) request.set_prefix(invocation.arguments[0]);
  QuotaStates quotas;
  for (;;) {
    quotapb::ListResponse page;
    const base::Status status =
        connection.client->call("/quotapb.Quota/List", request, client::Retry::kRead, connection.deadline(setup), page);
    if (!status.ok()) return quota_call_failed(status);
    quotas.MergeFrom(page.quotas());
    if (!page.more() || page.quotas().empty()) break;
    request.set_after(page.quotas().rbegin()->definition().prefix());
  }
  const Format format = setup.printer->format();
  if (format == Format::kJson) {
    base::JsonWriter json;
    invocation.terminal.out << json.begin_object().key("quotas").raw(quotas_json(quotas)).end_object().take() << "\n";
  } else {
    invocation.terminal.out << quotas_text(quotas, format);
  }
  return check_output_written(invocation, exit);
}

Exit run_quota_remove(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "quota remove takes one prefix");
  Setup setup;
  Connection connection;
  Exit exit = open_quota_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  quotapb::RemoveRequest request;
  request.set_prefix(invocation.arguments[0]);
  quotapb::RemoveResponse response;
  const base::Status status =
      connection.client->call("/quotapb.Quota/Remove", request, client::Retry::kWrite, connection.deadline(setup), response);
  if (!status.ok()) return quota_call_failed(status);
  if (setup.printer->format() == Format::kJson) {
    base::JsonWriter json(base::kTerminalJson);
    invocation.terminal.out << json.begin_object().bytes_field("removed", request.prefix()).end_object().take() << "\n";
  } else {
    invocation.terminal.out << "Quota of " << escape_name(request.prefix()) << " removed\n";
  }
  return check_output_written(invocation, exit);
}

}  // namespace

std::unique_ptr<Command> make_quota_command() {
  auto set = std::make_unique<Command>("set [options] <prefix>", "Creates or replaces the quota of a prefix");
  QuotaSetOptions& options = set->run_with(run_quota_set);
  set->flags().add("bytes", &options.bytes, "limit the size of keys, values and their history, such as 2GB or 512MiB");
  set->flags().add("keys", &options.keys, "limit the number of keys");
  set->flags().add("write-rate", &options.write_rate, "limit the bytes written per second, such as 5MB/s");
  set->flags().add("observe", &options.observe, "only observe: count the writes that exceed a limit, but do not refuse them");
  set->details = kQuotaSetDetails;
  set->examples = "  etcdctl quota set /registry/events/ --bytes 2GB --keys 1000000 --write-rate 5MB/s";
  auto list = std::make_unique<Command>("list [prefix]", "Lists the quotas and their usage");
  list->run = run_quota_list;
  auto remove = std::make_unique<Command>("remove <prefix>", "Removes the quota of a prefix; its keys stay");
  remove->run = run_quota_remove;

  auto command = std::make_unique<Command>("quota <subcommand>", "Limits the size, keys and write rate of key prefixes");
  command->is_strict = true;
  command->add(std::move(set));
  command->add(std::move(list));
  command->add(std::move(remove));
  return command;
}

}  // namespace ctl
