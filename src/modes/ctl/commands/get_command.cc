#include "modes/ctl/commands/commands.h"
#include "modes/ctl/past/past_session.h"
#include "modes/ctl/requests.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using etcdserverpb::RangeRequest;
using etcdserverpb::RangeResponse;

// The pieces of a RangeStream put together.
base::Status read_pieces(client::Client& client, const RangeRequest& request, client::Client::Deadline deadline,
                         RangeResponse& whole) {
  return client.read_stream("/etcdserverpb.KV/RangeStream", request, deadline, [&whole](std::string bytes) {
    etcdserverpb::RangeStreamResponse piece;
    if (!piece.ParseFromString(bytes)) return base::Status(base::Code::kInternal, "invalid RangeStream response");
    whole.MergeFrom(piece.range_response());
    return base::Status();
  });
}

struct GetCommandOptions : GetOptions {
  BackupFlags past;
};

base::Status read_range(Connection& connection, const GetOptions& options, const RangeRequest& request,
                        RangeResponse& response) {
  return options.stream
             ? read_pieces(*connection.client, request, connection.end, response)
             : connection.client->call("/etcdserverpb.KV/Range", request, client::Retry::kRead, connection.end, response);
}

Exit print_range(Setup& setup, const GetOptions& options, const RangeResponse& response) {
  // Looked at only now, as etcdctl does: a wrong revision is reported before a wrong format.
  if (options.count_only && setup.printer->format() != Format::kFields) {
    return fail(kExitBadArguments, "--count-only is only for `--write-out=fields`");
  }
  if (options.values_only) {
    if (setup.printer->format() != Format::kSimple) {
      return fail(kExitBadArguments, "print-value-only is only for `--write-out=simple`");
    }
    setup.printer->set_values_only();
  }
  if (options.keys_only) setup.printer->set_keys_only();
  return setup.printer->range(response);
}

Exit get_at_time(const Invocation& invocation, const GetCommandOptions& options, RangeRequest request) {
  PastSession session(invocation);
  if (Exit exit = session.open(PastSession::Formats::kAll); exit.code != kExitOk) return exit;
  const base::Result<PastState> state = session.state_at(client::KeySpan::of_key(request.key()), options.past);
  if (!state.ok()) return session.failure(state.status());
  base::Result<RangeResponse> response = state->backup != nullptr ? state->backup->range(request) : RangeResponse();
  if (!response.ok()) return failed(response.status());
  if (state->backup == nullptr) {
    request.set_revision(state->revision);
    session.connection().end = session.connection().deadline(session.setup());
    const base::Status read = read_range(session.connection(), options, request, *response);
    if (!read.ok()) return failed(read);
  }
  return print_range(session.setup(), options, *response);
}

Exit run_get(const Invocation& invocation, const GetCommandOptions& options) {
  RangeRequest request;
  Exit exit = make_range_request(options, invocation.arguments, request);
  if (exit.code == kExitOk) exit = check_time_flag(invocation, options.past, options.revision);
  if (exit.code != kExitOk) return exit;
  if (!options.past.moment.at.empty()) return get_at_time(invocation, options, std::move(request));
  Setup setup;
  Connection connection;
  exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  RangeResponse response;
  const base::Status status = read_range(connection, options, request, response);
  return status.ok() ? print_range(setup, options, response) : failed(status);
}

}  // namespace

std::unique_ptr<Command> make_get_command() {
  auto command = std::make_unique<Command>("get [options] <key> [range_end]", "Reads a key or a range of keys");
  GetCommandOptions& options = command->run_with(run_get);
  add_get_flags(command->flags(), options);
  add_time_flags(command->flags(), options.past);
  return command;
}

}  // namespace ctl
