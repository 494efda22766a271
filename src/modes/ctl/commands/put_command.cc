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

// A put whose key gets a lease of its own (member/key_ttl.h).
class PutWithTtl {
 public:
  PutWithTtl(const Invocation& invocation, etcdserverpb::PutRequest request, int64_t ttl_s)
      : invocation_(invocation), request_(std::move(request)), ttl_s_(ttl_s) {}

  Exit run() {
    Setup setup;
    Exit exit = prepare(invocation_, setup);
    if (exit.code != kExitOk) return exit;
    setup.config.quiet = !global_flags(invocation_.command).debug;  // A user who may only write is refused the read.
    connection_.end = connection_.deadline(setup);
    exit = connect(setup.config, connection_);
    if (exit.code != kExitOk) return exit;
    etcdserverpb::PutResponse response;
    // A script that refreshes a key must not pile up leases. The write comes before the renewal, so that a write which is
    // refused does not keep the old value alive.
    if (const int64_t lease = earlier_lease(); lease != 0) {
      request_.set_lease(lease);
      const base::Status put = call("/etcdserverpb.KV/Put", request_, response);
      if (!put.ok() && put.code() != base::Code::kNotFound) return failed(put);
      if (put.ok() && renews(lease)) return setup.printer->put(response);
    }
    const base::Status put = put_with_new_lease(response);
    return put.ok() ? setup.printer->put(response) : failed(put);
  }

 private:
  base::Status call(const char* method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite& response,
                    client::Retry retry = client::Retry::kWrite) {
    return connection_.client->call(method, request, retry, connection_.end, response);
  }

  // The lease that an earlier write with this TTL gave the key. 0: there is none, or the user may not read the key.
  int64_t earlier_lease() {
    etcdserverpb::RangeRequest range;
    range.set_key(request_.key());
    etcdserverpb::RangeResponse found;
    if (!call("/etcdserverpb.KV/Range", range, found, client::Retry::kRead).ok() || found.kvs().empty()) return 0;
    const int64_t lease = found.kvs(0).lease();
    if (!member::is_key_lease(lease, request_.key(), ttl_s_)) return 0;
    // Anybody can grant a lease with such an id and another TTL, and a member raises a TTL that is too short.
    etcdserverpb::LeaseTimeToLiveRequest question;
    question.set_id(lease);
    etcdserverpb::LeaseTimeToLiveResponse answer;
    const base::Status asked = call("/etcdserverpb.Lease/LeaseTimeToLive", question, answer, client::Retry::kRead);
    // Go etcd lets a write use a lease that has expired, and deletes the key soon after.
    return asked.ok() && answer.grantedttl() == ttl_s_ && answer.ttl() > 0 ? lease : 0;
  }

  bool renews(int64_t lease) {
    OnceAnswer renewed;
    net::spawn(connection_.loop.get_executor(), "renewal", renew_once(*connection_.client, lease, renewed));
    if (!net::run_until(connection_.loop, [&renewed] { return renewed.done; }, *connection_.end)) {
      leave(invocation_, failed(base::Status(base::Code::kDeadlineExceeded, "context deadline exceeded")));
    }
    return renewed.status.ok() && renewed.response.ttl() > 0;
  }

  base::Status put_with_new_lease(etcdserverpb::PutResponse& response) {
    uint64_t random = 0;
    VERIFY(RAND_bytes(reinterpret_cast<unsigned char*>(&random), sizeof random) == 1);
    request_.set_lease(member::new_key_lease(random, request_.key(), ttl_s_));
    etcdserverpb::LeaseGrantRequest grant;
    grant.set_id(request_.lease());
    grant.set_ttl(ttl_s_);
    etcdserverpb::LeaseGrantResponse granted;
    if (base::Status status = call("/etcdserverpb.Lease/LeaseGrant", grant, granted); !status.ok()) return status;
    base::Status put = call("/etcdserverpb.KV/Put", request_, response);
    // After other errors, such as a timeout, the write may have been applied.
    using enum base::Code;
    if (put.code() == kPermissionDenied || put.code() == kInvalidArgument || put.code() == kResourceExhausted) {
      etcdserverpb::LeaseRevokeRequest revoke;
      revoke.set_id(request_.lease());
      etcdserverpb::LeaseRevokeResponse revoked;
      (void)call("/etcdserverpb.Lease/LeaseRevoke", revoke, revoked);  // Otherwise it expires.
    }
    return put;
  }

  const Invocation& invocation_;
  etcdserverpb::PutRequest request_;
  const int64_t ttl_s_;
  Connection connection_;
};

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
    return PutWithTtl(invocation, std::move(request), *ttl_s).run();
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
