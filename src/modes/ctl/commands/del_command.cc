#include <unistd.h>

#include <ostream>

#include "base/text/plural.h"
#include "cli/invocation.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/requests.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::kExitOk;

struct DelCommandOptions {
  DelOptions del;
  bool dry_run = false;
};

// Answers as the delete would, by reading its range.
Exit preview_delete(const Invocation& invocation, const etcdserverpb::DeleteRangeRequest& request, Setup& setup,
                    etcdserverpb::DeleteRangeResponse& response) {
  etcdserverpb::RangeRequest range;
  range.set_key(request.key());
  range.set_range_end(request.range_end());
  range.set_count_only(!request.prev_kv());
  etcdserverpb::RangeResponse found;
  Exit exit = send(invocation, "/etcdserverpb.KV/Range", range, client::Retry::kRead, setup, found);
  *response.mutable_header() = found.header();
  response.set_deleted(found.count());
  response.mutable_prev_kvs()->Swap(found.mutable_kvs());
  return exit;
}

Exit run_del(const Invocation& invocation, DelCommandOptions options) {
  options.del.range = options.del.range || options.dry_run;  // There is nothing to warn of.
  etcdserverpb::DeleteRangeRequest request;
  Exit exit = make_delete_request(options.del, invocation.arguments, invocation.terminal, request);
  if (exit.code != kExitOk) return exit;
  const bool is_for_person = is_for_reading(invocation.command, STDOUT_FILENO);
  const std::string flags = connection_flags(invocation.command);
  Setup setup;
  etcdserverpb::DeleteRangeResponse response;
  exit = options.dry_run ? preview_delete(invocation, request, setup, response)
                         : send(invocation, "/etcdserverpb.KV/DeleteRange", request, client::Retry::kWrite, setup, response);
  if (exit.code != kExitOk) return exit;
  if (!is_for_person) return setup.printer->delete_range(response);

  std::ostream& out = invocation.terminal.out;
  etcdserverpb::RangeResponse previous;
  previous.mutable_kvs()->Swap(response.mutable_prev_kvs());
  exit = setup.printer->range(previous);
  out << (options.dry_run ? "Would delete " : "Deleted ") << base::pluralize(response.deleted(), "key");
  if (options.dry_run || response.deleted() == 0) {
    out << ".\n";
  } else {
    const int64_t revision = response.header().revision();
    out << " at revision " << revision << cli::as_typed(". To take that back: etcdctl undo ") << revision << flags << "\n";
  }
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_del_command() {
  auto command =
      std::make_unique<Command>("del [options] <key> [range_end]", "Deletes a key or the range of keys [key, range_end)");
  DelCommandOptions& options = command->run_with(run_del);
  add_del_flags(command->flags(), options.del);
  command->flags().add("dry-run", &options.dry_run, "delete nothing; count the keys that would be deleted");
  return command;
}

}  // namespace ctl
