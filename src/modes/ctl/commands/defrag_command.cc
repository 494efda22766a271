#include <ostream>

#include "base/log.h"
#include "cli/progress_line.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/session.h"
#include "modes/utl/commands.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitError;
using cli::kExitOk;
using cli::ProgressLine;

struct DefragOptions {
  bool cluster = false;
  std::string data_dir;
};

// One member after the other, so that never two are busy with it.
Exit run_defrag(const Invocation& invocation, const DefragOptions& options) {
  if (!options.data_dir.empty()) return cli::utl::defragment_directory(invocation, options.data_dir);
  Setup setup;
  std::vector<std::string> endpoints;
  Exit exit = prepare(invocation, setup);
  if (exit.code == kExitOk) exit = list_endpoints(setup, options.cluster, endpoints);
  if (exit.code != kExitOk) return exit;
  bool all_done = true;
  for (const std::string& endpoint : endpoints) {
    Connection connection;
    exit = connect(config_for(setup, endpoint), connection);
    if (exit.code != kExitOk) return exit;
    const base::Instant began = connection.clock.now();
    etcdserverpb::DefragmentResponse response;
    std::optional<ProgressLine> line(std::in_place, invocation.terminal.err, "defragmenting " + endpoint);
    line->count_seconds(connection.loop);
    const base::Status status =
        connection.client->call("/etcdserverpb.Maintenance/Defragment", etcdserverpb::DefragmentRequest(),
                                client::Retry::kWrite, connection.deadline(setup), response);
    line.reset();
    const std::string took = base::log::duration_text((connection.clock.now() - began).count());
    if (status.ok()) {
      invocation.terminal.out << "Finished defragmenting etcd member[" << endpoint << "]. took " << took << "\n" << std::flush;
    } else {
      all_done = false;
      invocation.terminal.err << "Failed to defragment etcd member[" << endpoint << "]. took " << took << ". (" << status.text()
                              << ")\n"
                              << std::flush;
    }
  }
  return all_done ? Exit() : fail(kExitError, "");
}

}  // namespace

std::unique_ptr<Command> make_defrag_command() {
  auto command = std::make_unique<Command>("defrag", "Defragments the members' storage to release unused disk space");
  DefragOptions& options = command->run_with(run_defrag);
  command->handed_down().add("cluster", &options.cluster, "use all endpoints from the member list");
  // etcdctl had it before there was an etcdutl; scripts of then go on.
  command->flags().add("data-dir", &options.data_dir, "data directory of a stopped member").hidden = true;
  return command;
}

}  // namespace ctl
