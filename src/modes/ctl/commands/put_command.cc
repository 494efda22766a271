#include <openssl/rand.h>
#include <unistd.h>

#include "member/key_ttl.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/commands/renewal.h"
#include "modes/ctl/requests.h"
#include "modes/ctl/session.h"
#include "net/run_until.h"

namespace ctl {
namespace {

using cli::kExitOk;

constexpr const char* kPutDetails = R"(Writes a key.

A value that begins with '-' would be read as a flag; put '--' before it:

$ put <key> -- <value>
$ put -- <key> <value>

Without <value> and --ignore-value the value is read from standard input, to its end:

$ put <key> < file

With --ttl the key is deleted after that time, unless it is written with --ttl again.
)";

struct PutCommandOptions : PutOptions {
  std::string ttl;
};

// Renews the lease that an earlier write with this TTL gave the key, so that a script that refreshes a key piles up no leases.
// 0: there is none, or the user may not read the key.
int64_t renew_key_lease(const Invocation& invocation, Connection& connection, const std::string& key, int64_t ttl_s) {
  etcdserverpb::RangeRequest range;
  range.set_key(key);
  etcdserverpb::RangeResponse found;
  const base::Status read =
      connection.client->call("/etcdserverpb.KV/Range", range, client::Retry::kRead, connection.end, found);
  if (!read.ok() || found.kvs().empty() || !member::is_key_lease(found.kvs(0).lease(), key, ttl_s)) return 0;
  OnceAnswer renewed;
  net::spawn(connection.loop.get_executor(), "renewal", renew_once(*connection.client, found.kvs(0).lease(), renewed));
  if (!net::run_until(connection.loop, [&renewed] { return renewed.done; }, connection.end.value_or(base::Instant::max()))) {
    leave(invocation, failed(base::Status(base::Code::kDeadlineExceeded, "context deadline exceeded")));
  }
  // Anybody can grant a lease with such an id and another TTL.
  return renewed.status.ok() && renewed.response.ttl() == ttl_s ? found.kvs(0).lease() : 0;
}

Exit put_with_ttl(const Invocation& invocation, etcdserverpb::PutRequest request, int64_t ttl_s) {
  Setup setup;
  Connection connection;
  Exit exit = prepare(invocation, setup);
  setup.config.quiet = !global_flags(invocation.command).debug;  // A user who may only write is refused the read.
  if (exit.code != kExitOk) return exit;
  connection.end = connection.deadline(setup);
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit;
  const auto call = [&connection](const char* method, const google::protobuf::MessageLite& message, auto&& response) {
    return connection.client->call(method, message, client::Retry::kWrite, connection.end, response);
  };
  request.set_lease(renew_key_lease(invocation, connection, request.key(), ttl_s));
  const bool is_new = request.lease() == 0;
  if (is_new) {
    uint64_t random = 0;
    VERIFY(RAND_bytes(reinterpret_cast<unsigned char*>(&random), sizeof random) == 1);
    request.set_lease(member::new_key_lease(random, request.key(), ttl_s));
    etcdserverpb::LeaseGrantRequest grant;
    grant.set_id(request.lease());
    grant.set_ttl(ttl_s);
    const base::Status granted = call("/etcdserverpb.Lease/LeaseGrant", grant, etcdserverpb::LeaseGrantResponse());
    if (!granted.ok()) return failed(granted);
  }
  etcdserverpb::PutResponse response;
  const base::Status put = call("/etcdserverpb.KV/Put", request, response);
  if (put.ok()) return setup.printer->put(response);
  // After other errors, such as a timeout, the write may have been applied.
  using enum base::Code;
  if (is_new && (put.code() == kPermissionDenied || put.code() == kInvalidArgument || put.code() == kResourceExhausted)) {
    etcdserverpb::LeaseRevokeRequest revoke;
    revoke.set_id(request.lease());
    (void)call("/etcdserverpb.Lease/LeaseRevoke", revoke, etcdserverpb::LeaseRevokeResponse());  // Otherwise it expires.
  }
  return failed(put);
}

Exit run_put(const Invocation& invocation, const PutCommandOptions& options) {
  // etcdctl drops further words, and scripts may rely on that.
  if (invocation.arguments.size() > 2 && is_for_reading(invocation.command, STDOUT_FILENO)) {
    return cli::fail(cli::kExitBadArguments, "put takes one key and one value; quote a value that has spaces");
  }
  etcdserverpb::PutRequest request;
  Exit exit = make_put_request(options, invocation.arguments, invocation.terminal, request);
  if (exit.code != kExitOk) return exit;
  if (invocation.command.flags().changed("ttl")) {
    const base::Result<int64_t> ttl_s = member::parse_key_ttl(options.ttl);
    if (!ttl_s.ok()) return cli::fail(cli::kExitBadArguments, "--" + std::string(ttl_s.status().text()));
    if (request.lease() != 0 || options.ignore_lease) {
      return cli::fail(cli::kExitBadArguments, "--ttl cannot be combined with --lease or --ignore-lease");
    }
    return put_with_ttl(invocation, std::move(request), *ttl_s);
  }
  Setup setup;
  etcdserverpb::PutResponse response;
  exit = send(invocation, "/etcdserverpb.KV/Put", request, client::Retry::kWrite, setup, response);
  return exit.code == kExitOk ? setup.printer->put(response) : exit;
}

}  // namespace

std::unique_ptr<Command> make_put_command() {
  auto command =
      std::make_unique<Command>("put [options] <key> <value> (<value> can also be given from stdin)", "Writes a key");
  PutCommandOptions& options = command->run_with(run_put);
  add_put_flags(command->flags(), options);
  command->flags().add("ttl", &options.ttl, "delete the key after this time, such as 30s or 5m");
  command->details = kPutDetails;
  return command;
}

}  // namespace ctl
