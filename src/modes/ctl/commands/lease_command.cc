#include <unistd.h>

#include <ostream>

#include "base/log.h"
#include "cli/invocation.h"
#include "client/lease_keeper.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/commands/renewal.h"
#include "modes/ctl/health/lease_table.h"
#include "modes/ctl/session.h"
#include "net/run_until.h"
#include "net/spawn.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitBadConnection;
using cli::kExitError;
using cli::kExitOk;
using cli::parse_int;
using etcdserverpb::LeaseKeepAliveResponse;

constexpr base::Duration kFirstAnswerDefault = std::chrono::seconds(5);  // without --dial-timeout
constexpr base::Duration kBesideDialTimeout = std::chrono::seconds(1);

// Exit code 128 if `argument` is no id.
Exit read_lease_id(const std::string& argument, int64_t& id) {
  const Result<int64_t> parsed = parse_int(argument, 16);
  if (!parsed.ok()) {
    return fail(kExitBadArguments, "bad lease ID arg (" + std::string(parsed.status().text()) + "), expecting ID in Hex");
  }
  id = *parsed;
  return Exit();
}

// The one argument as an id, then the environment and the connection.
Exit open(const Invocation& invocation, const char* missing, int64_t& id, Setup& setup, Connection& connection) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, missing);
  const Exit exit = read_lease_id(invocation.arguments[0], id);
  return exit.code == kExitOk ? open_session(invocation, setup, connection) : exit;
}

Exit run_lease_grant(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "lease grant command needs TTL argument");
  const Result<int64_t> ttl = parse_int(invocation.arguments[0], 10);
  if (!ttl.ok()) return fail(kExitBadArguments, "bad TTL (" + std::string(ttl.status().text()) + ")");
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::LeaseGrantRequest request;
  request.set_ttl(*ttl);
  etcdserverpb::LeaseGrantResponse response;
  const Status status =
      connection.client->call("/etcdserverpb.Lease/LeaseGrant", request, client::Retry::kRead, connection.end, response);
  if (!status.ok()) return failed(Status(status.code(), "failed to grant lease (" + std::string(status.text()) + ")"));
  return setup.printer->lease_grant(response);
}

Exit run_lease_revoke(const Invocation& invocation) {
  Setup setup;
  Connection connection;
  int64_t id = 0;
  Exit exit = open(invocation, "lease revoke command needs 1 argument", id, setup, connection);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::LeaseRevokeRequest request;
  request.set_id(id);
  etcdserverpb::LeaseRevokeResponse response;
  const Status status = connection.client->call("/etcdserverpb.Lease/LeaseRevoke", request, client::Retry::kRead,
                                                connection.deadline(setup), response);
  if (!status.ok()) return failed(Status(status.code(), "failed to revoke lease (" + std::string(status.text()) + ")"));
  return setup.printer->lease_revoke(id, response);
}

struct TimeToLiveOptions {
  bool keys = false;
};

Exit run_time_to_live(const Invocation& invocation, const TimeToLiveOptions& options) {
  // Here etcdctl connects before it reads the id.
  if (invocation.arguments.size() != 1) {
    return fail(kExitBadArguments, "lease timetolive command needs lease ID as argument");
  }
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  int64_t id = 0;
  if (exit.code == kExitOk) exit = read_lease_id(invocation.arguments[0], id);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(id);
  request.set_keys(options.keys);
  etcdserverpb::LeaseTimeToLiveResponse response;
  // --command-timeout does not count for this one, nor for the list and keep-alive.
  const Status status =
      connection.client->call("/etcdserverpb.Lease/LeaseTimeToLive", request, client::Retry::kRead, std::nullopt, response);
  if (!status.ok()) return fail(kExitBadConnection, status);
  return setup.printer->lease_time_to_live(response, options.keys);
}

Exit run_lease_list(const Invocation& invocation) {
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup);
  if (exit.code != kExitOk) return exit;
  if (is_for_reading(invocation.command, STDOUT_FILENO) && print_lease_table(setup, invocation.terminal)) return exit;
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::LeaseLeasesResponse response;
  const Status status = connection.client->call("/etcdserverpb.Lease/LeaseLeases", etcdserverpb::LeaseLeasesRequest(),
                                                client::Retry::kRead, std::nullopt, response);
  if (!status.ok()) return fail(kExitBadConnection, status);
  return setup.printer->lease_list(response);
}

// Again and again while the server is away, as the Go client does.
OnceAnswer keep_alive_once(Connection& connection, int64_t id) {
  for (;;) {
    OnceAnswer answer;
    net::spawn(connection.loop.get_executor(), "keep-alive once", renew_once(*connection.client, id, answer));
    net::run_until(connection.loop, [&answer] { return answer.done; });
    const base::Code code = answer.status.code();
    if (answer.status.ok() || (code != base::Code::kUnavailable && code != base::Code::kInternal)) return answer;
  }
}

struct KeepAliveOptions {
  bool once = false;
};

Exit run_keep_alive(const Invocation& invocation, const KeepAliveOptions& options) {
  Setup setup;
  Connection connection;
  int64_t id = 0;
  Exit exit = open(invocation, "lease keep-alive command needs lease ID as argument", id, setup, connection);
  if (exit.code != kExitOk) return exit;
  if (options.once) {
    const OnceAnswer answer = keep_alive_once(connection, id);
    if (!answer.status.ok()) return fail(kExitBadConnection, client::in_words(answer.status, false));
    if (answer.response.ttl() <= 0) return fail(kExitBadConnection, "etcdserver: requested lease not found");
    return setup.printer->lease_keep_alive(answer.response);
  }
  if (setup.config.quiet) base::log::set_level(base::log::Level::kError);  // The keeper logs each failed attempt.
  const base::Duration dial = setup.config.dial_timeout;
  client::LeaseKeeper keeper(*connection.client, connection.loop, connection.clock, id);
  keeper.start(dial.count() == 0 ? kFirstAnswerDefault : dial + kBesideDialTimeout,
               [&](const LeaseKeepAliveResponse& response) {
                 exit = setup.printer->lease_keep_alive(response);
                 invocation.terminal.out << std::flush;
                 return exit.code == kExitOk;
               });
  net::run_until(connection.loop, [&keeper] { return keeper.stopped(); });
  // Go's etcdctl reports an expiry, and succeeds, even if it has never reached a server.
  if (const cli::DialAdvice& advice = global_flags(invocation.command).dial_advice; !advice.has_connected()) {
    if (cli::is_mode_typed()) leave(invocation, {kExitBadConnection, "context deadline exceeded", /*timed_out=*/true});
    invocation.terminal.err << advice.text();
  }
  if (exit.code == kExitOk && setup.printer->format() == Format::kSimple) {
    invocation.terminal.out << "lease " << lease_text(id) << " expired or revoked.\n" << std::flush;
  }
  leave(invocation, exit);
}

std::unique_ptr<Command> make_keep_alive_command() {
  auto command = std::make_unique<Command>("keep-alive [options] <leaseID>", "Keeps a lease alive");
  KeepAliveOptions& options = command->run_with(run_keep_alive);
  command->flags().add("once", &options.once, "renew the lease once and exit");
  return command;
}

std::unique_ptr<Command> make_time_to_live_command() {
  auto command = std::make_unique<Command>("timetolive <leaseID> [options]", "Shows the remaining TTL of a lease");
  TimeToLiveOptions& options = command->run_with(run_time_to_live);
  command->flags().add("keys", &options.keys, "also list the keys attached to the lease");
  return command;
}

}  // namespace

std::unique_ptr<Command> make_lease_command() {
  auto command =
      std::make_unique<Command>("lease <subcommand>", "Manages leases. `etcdctl lease --help` lists the subcommands");
  command->details = "Manages leases";
  command->add(make_plain_command("grant <ttl>", "Creates a lease with a TTL in seconds", run_lease_grant));
  command->add(make_plain_command("revoke <leaseID>", "Revokes a lease and deletes its keys", run_lease_revoke));
  command->add(make_time_to_live_command());
  command->add(make_plain_command("list", "Lists the active leases", run_lease_list));
  command->add(make_keep_alive_command());
  return command;
}

}  // namespace ctl
