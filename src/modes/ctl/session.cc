#include "modes/ctl/session.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <format>
#include <iostream>
#include <map>

#include "base/brief_log.h"
#include "base/flags.h"
#include "base/log.h"
#include "base/text/quote.h"
#include "base/text/shell_word.h"
#include "base/text/trimmed.h"
#include "cli/flag_variables.h"
#include "cli/full_names.h"
#include "cli/invocation.h"
#include "cli/password.h"
#include "cli/text.h"
#include "client/srv_endpoints.h"
#include "modes/ctl/denial.h"
#include "modes/ctl/print/checked_output.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

using base::Status;
using cli::ask_password;
using cli::fail;
using cli::Flag;
using cli::kExitBadArguments;
using cli::kExitBadConnection;
using cli::kExitBadFeature;
using cli::kExitError;
using cli::kExitOk;

constexpr std::string_view kPrefix = "ETCDCTL";

// The parents' flags in one sorted map.
std::map<std::string, Flag*> inherited_flags(const Command& command) {
  std::map<std::string, Flag*> all;
  for (FlagSet* set : command.inherited_flags()) {
    for (auto& [name, flag] : set->all()) all.emplace(name, &flag);
  }
  return all;
}

// Flags that say which cluster is meant, and who asks: another one must never be asked because a word was not understood.
bool says_where_or_who(std::string_view flag) {
  constexpr std::string_view kFlags[] = {"endpoints",          "discovery-srv",      "discovery-srv-name",
                                         "insecure-discovery", "insecure-transport", "insecure-skip-tls-verify"};
  return std::find(std::begin(kFlags), std::end(kFlags), flag) != std::end(kFlags);
}

// Whether NAME=value has a meaning although it belongs to no flag.
bool is_flagless_variable(std::string_view entry, const Command& command) {
  if (entry.starts_with("ETCDCTL_WATCH_KEY=") || entry.starts_with("ETCDCTL_WATCH_RANGE_END=")) {
    return command.name() == "watch";
  }
  return entry == "ETCDCTL_API=2" || entry == "ETCDCTL_API=3";
}

Exit read_environment(const Command& command) {
  std::vector<std::string> entries;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    if (!is_flagless_variable(*entry, command)) entries.emplace_back(*entry);
  }
  const std::map<std::string, Flag*> flags = inherited_flags(command);
  std::map<std::string, bool> on_command_line;
  for (const auto& [name, flag] : flags) on_command_line[name] = flag->changed;
  const cli::FlagVariables found = cli::classify_variables(kPrefix, entries, on_command_line);

  for (const cli::FlagVariable& variable : found.settings) {
    Flag& flag = *flags.at(variable.flag);
    const Status status = flag.set(variable.value);
    flag.changed = status.ok();
    if (status.ok()) continue;
    if (says_where_or_who(variable.flag)) return fail(kExitError, variable.refusal(status));
    base::log::warn("invalid value of an environment variable is not used",
                    {{"variable-name", variable.name}, {"variable-value", variable.value}, {"error", status}});
  }
  for (const auto& [warning, variable] : found.unused) base::log::warn(warning, {{"environment-variable", variable}});
  return Exit();
}

// The members that SRV records name take the place of --endpoints. If there are none the cluster at its default is not the one
// that was meant.
Exit discover_endpoints(const Command& command, GlobalFlags& flags, Terminal& terminal) {
  const bool given = const_cast<Command&>(command.root()).handed_down().changed("endpoints");
  if (flags.discovery_domain.empty()) {
    if (flags.discovery_service.empty()) return Exit();
    return fail(kExitBadArguments, "--discovery-srv-name needs the domain that --discovery-srv names");
  }
  auto found = client::look_up_srv_endpoints(flags.discovery_domain, flags.discovery_service);
  if (!found.ok()) return fail(kExitError, std::string(found.status().text()));
  std::vector<std::string> endpoints;
  for (client::SrvEndpoint& endpoint : *found) {
    if (endpoint.tls || flags.insecure_discovery) {
      endpoint.record.target = net::dialable_name(endpoint.record.target);
      endpoints.push_back(endpoint.url());
    } else {
      terminal.err << "ignoring discovered insecure endpoint " << base::flags::quote(endpoint.url()) << "\n";
    }
  }
  if (!endpoints.empty()) {
    flags.endpoints = std::move(endpoints);
  } else if (!given) {
    return fail(kExitError, "no endpoints found by the SRV records of " + flags.discovery_domain);
  }
  return Exit();
}

// Files named by an empty text are a mistake; not named at all they are not.
Exit check_files(const Command& command, const GlobalFlags& flags) {
  const FlagSet& set = const_cast<Command&>(command.root()).handed_down();
  const auto empty = [&](const char* name, const std::string& value) { return value.empty() && set.changed(name); };
  for (const auto& [name, value] : {std::pair<const char*, const std::string&>{"cert", flags.certificate},
                                    {"key", flags.key},
                                    {"cacert", flags.trusted_ca}}) {
    if (empty(name, value)) {
      return fail(kExitBadArguments, "empty string is passed to --" + std::string(name) + " option");
    }
  }
  return Exit();
}

}  // namespace

void set_user(const std::string& name, const std::string& password, std::string_view whose, Terminal& terminal,
              client::ClientConfig& config) {
  config.user = name;
  config.password = password;
  if (name.empty() || !password.empty()) return;
  const size_t colon = name.find(':');
  if (colon == std::string::npos) {
    terminal.out << whose;
    config.password = ask_password(terminal);
  } else {
    config.user = name.substr(0, colon);
    config.password = name.substr(colon + 1);
  }
}

void add_global_flags(FlagSet& flags, GlobalFlags& values) {
  flags.add("endpoints", &values.endpoints, "comma-separated client URLs of the members");
  flags.add("debug", &values.debug, "print the environment variables read and log failed requests");
  flags.add("write-out", &values.write_out, "print as simple, table, json, jsonl, fields or protobuf", 'w').values = {
      "fields", "json", "protobuf", "simple", "table"};
  flags.add("hex", &values.hex, "print keys, values and ids in hexadecimal");
  flags.add("dial-timeout", &values.dial_timeout, "timeout for connecting");
  flags.add("command-timeout", &values.command_timeout, "timeout for short commands, excluding the time to connect");
  flags.add("keepalive-time", &values.keepalive_time, "idle time before a keepalive ping");
  flags.add("keepalive-timeout", &values.keepalive_timeout, "timeout for a keepalive ping");
  flags.add("max-request-bytes", &values.request_bytes_max, "maximum size of a request, in bytes (0: 2 MiB)");
  flags.add("max-recv-bytes", &values.receive_bytes_max, "maximum size of a response, in bytes (0: 2 GiB)");
  flags.add("insecure-transport", &values.insecure_transport, "use TLS only if an endpoint or a certificate flag requires it");
  flags.add("insecure-discovery", &values.insecure_discovery, "accept SRV records for endpoints without TLS");
  flags.add("insecure-skip-tls-verify", &values.insecure_skip_verify,
            "do not verify the server's certificate (only for testing)");
  flags.add("cert", &values.certificate, "TLS client certificate file");
  flags.add("key", &values.key, "TLS client key file");
  flags.add("cacert", &values.trusted_ca, "CA bundle for verifying the servers' certificates");
  flags.add("auth-jwt-token", &values.token, "JWT to authenticate with, instead of --user and --password");
  flags.add("user", &values.user, "name[:password] to authenticate with (prompts for the password if it is missing)");
  flags.add("password", &values.password, "password of --user, which then holds only the name");
  flags.add("discovery-srv", &values.discovery_domain, "domain whose SRV records name the endpoints", 'd');
  flags.add("discovery-srv-name", &values.discovery_service, "service name for SRV discovery");
}

GlobalFlags& global_flags(const Command& command) { return *static_cast<GlobalFlags*>(command.root().state.get()); }

bool is_for_reading(const Command& command, int descriptor) {
  const char* const variable = std::getenv("ETCDCTL_WRITE_OUT");
  const bool has_format = inherited_flags(command).at("write-out")->changed || (variable != nullptr && *variable != 0);
  return !has_format && cli::prints_for_reading(descriptor);
}

std::string connection_flags(const Command& command) {
  const GlobalFlags& values = global_flags(command);
  const cli::FlagSets sets = command.inherited_flags();
  const auto given = [&sets](const char* name) { return cli::find_flag(sets, name)->changed; };
  std::string endpoints, text;
  for (const std::string& endpoint : values.endpoints) endpoints += (endpoints.empty() ? "" : ",") + endpoint;
  if (given("endpoints")) text += " --endpoints=" + base::shell_word(endpoints);
  for (const char* name : {"discovery-srv", "discovery-srv-name", "insecure-discovery", "insecure-transport",
                           "insecure-skip-tls-verify", "cacert", "cert", "key"}) {
    if (given(name)) text += std::string(" --") + name + "=" + base::shell_word(cli::find_flag(sets, name)->text());
  }
  if (given("user")) {
    text += " --user=" + base::shell_word(given("password") ? values.user : values.user.substr(0, values.user.find(':')));
  }
  return text;
}

Exit prepare(const Invocation& invocation, Setup& setup) {
  GlobalFlags& flags = global_flags(invocation.command);
  flags.explains_errors = is_for_reading(invocation.command, STDERR_FILENO);
  if (flags.explains_errors) base::log::use_brief_format();
  flags.keys = keys_text(invocation);
  if (Exit exit = read_environment(invocation.command); exit.code != kExitOk) return exit;
  // This is the way to etcdctl's output for a script under `ssh -t`.
  if (flags.write_out == "simple" && inherited_flags(invocation.command).at("write-out")->changed) keep_output_raw();
  if (flags.debug) {
    for (const auto& [name, flag] : inherited_flags(invocation.command)) {
      invocation.terminal.err << base::flags::environment_name(kPrefix, name) << "=" << flag->text() << "\n";
    }
  }
  if (Exit exit = discover_endpoints(invocation.command, flags, invocation.terminal); exit.code != kExitOk) return exit;
  client::ClientConfig& config = setup.config;
  for (const std::string& endpoint : flags.endpoints) config.endpoints.emplace_back(base::trimmed(endpoint));
  // etcd's commands log each failed attempt, as its etcdctl does. Our own commands print only their error.
  config.quiet = (cli::is_own_command(invocation.command) || flags.explains_errors) && !flags.debug;
  config.dial_timeout = flags.dial_timeout;
  config.keepalive_time = flags.keepalive_time;
  config.keepalive_timeout = flags.keepalive_timeout;
  config.send_bytes_max = flags.request_bytes_max > 0 ? static_cast<size_t>(flags.request_bytes_max) : 0;
  config.receive_bytes_max = flags.receive_bytes_max > 0 ? static_cast<size_t>(flags.receive_bytes_max) : 0;
  if (Exit exit = check_files(invocation.command, flags); exit.code != kExitOk) return exit;
  config.tls.certificate = flags.certificate;
  config.tls.key = flags.key;
  config.tls.trusted_ca = flags.trusted_ca;
  config.tls.insecure_transport = flags.insecure_transport;
  config.tls.insecure_skip_verify = flags.insecure_skip_verify;
  if (!flags.insecure_discovery) config.tls.server_name = flags.discovery_domain;
  flags.dial_advice.observe(config);
  config.token = flags.token;
  if (flags.token.empty() && !flags.user.empty()) {
    const bool has_password = !flags.password.empty() || flags.user.find(':') != std::string::npos;
    if (!has_password && !flags.may_prompt) return fail(kExitBadArguments, "--user has no password");
    set_user(flags.user, flags.password, "", invocation.terminal, config);
  }
  setup.command_timeout = flags.command_timeout;
  setup.printer = make_printer(flags.write_out, flags.hex, invocation.terminal);
  if (setup.printer == nullptr) return fail(kExitBadFeature, "unsupported output format");
  return Exit();
}

Exit prepare(const Invocation& invocation, Setup& setup, std::initializer_list<Format> formats) {
  Exit exit = prepare(invocation, setup);
  if (exit.code != kExitOk || std::ranges::count(formats, setup.printer->format()) > 0) return exit;
  return setup.printer->unsupported();
}

Exit connect(const client::ClientConfig& config, Connection& connection) {
  if (config.endpoints.empty()) {
    const auto tls = client::open_tls(config.tls, "");
    if (!tls.ok()) return fail(kExitBadArguments, std::string(tls.status().text()));
    return fail(kExitBadConnection, "etcdclient: no available endpoints");
  }
  if (config.receive_bytes_max > 0 && config.send_bytes_max > config.receive_bytes_max) {
    return fail(kExitBadConnection, std::format("gRPC message recv limit ({} bytes) must be greater than send limit ({} bytes)",
                                                config.receive_bytes_max, config.send_bytes_max));
  }
  auto client = client::Client::open(connection.loop, connection.clock, config);
  if (client.ok()) {
    connection.client = std::move(*client);
    return Exit();
  }
  const bool bad_files = client.status().code() == base::Code::kInvalidArgument;
  return fail(bad_files ? kExitBadArguments : kExitBadConnection, client.status());
}

namespace {

// As in etcdctl, the user and role commands have no default timeout, so a setup script waits for a cluster that is starting.
bool has_timeout(const Command& command) {
  const std::string group = command.parent() == nullptr ? "" : command.parent()->name();
  return (group != "user" && group != "role") || const_cast<Command&>(command.root()).handed_down().changed("command-timeout");
}

Exit connect_prepared(const Invocation& invocation, Exit prepared, const Setup& setup, Connection& connection) {
  if (prepared.code != kExitOk) return prepared;
  if (has_timeout(invocation.command)) connection.end = connection.deadline(setup);
  return connect(setup.config, connection);
}

}  // namespace

Exit open_session(const Invocation& invocation, Setup& setup, Connection& connection) {
  return connect_prepared(invocation, prepare(invocation, setup), setup, connection);
}

Exit open_session(const Invocation& invocation, Setup& setup, Connection& connection, std::initializer_list<Format> formats) {
  return connect_prepared(invocation, prepare(invocation, setup, formats), setup, connection);
}

Exit send(const Invocation& invocation, const char* method, const google::protobuf::MessageLite& request, client::Retry retry,
          Setup& setup, google::protobuf::MessageLite& response) {
  Connection connection;
  if (Exit exit = open_session(invocation, setup, connection); exit.code != kExitOk) return exit;
  const Status status = connection.client->call(method, request, retry, connection.end, response);
  return status.ok() ? Exit() : failed(status);
}

Exit list_endpoints(const Setup& setup, bool cluster, std::vector<std::string>& endpoints) {
  if (!cluster) {
    endpoints = setup.config.endpoints;
    return Exit();
  }
  Connection connection;
  Exit exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return {kExitError, exit.error, exit.timed_out};
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(true);
  etcdserverpb::MemberListResponse response;
  const Status status = connection.client->call("/etcdserverpb.Cluster/MemberList", request, client::Retry::kRead,
                                                connection.deadline(setup), response);
  if (!status.ok()) {
    return failed(status.with_context("failed to fetch endpoints from etcd cluster member list"));
  }
  for (const etcdserverpb::Member& member : response.members()) {
    endpoints.insert(endpoints.end(), member.clienturls().begin(), member.clienturls().end());
  }
  return Exit();
}

client::ClientConfig config_for(const Setup& setup, const std::string& endpoint) {
  client::ClientConfig config = setup.config;
  config.endpoints = {endpoint};
  return config;
}

Exit failed(const Status& status) { return fail(kExitError, status); }

void leave(const Invocation& invocation, const Exit& end) {
  const Exit exit = check_output_written(invocation, end);
  if (exit.code != kExitOk) invocation.terminal.err << invocation.command.root().explain_failure(exit);
  invocation.terminal.err << std::flush;
  base::log::flush_and_exit(exit.code);
}

}  // namespace ctl
