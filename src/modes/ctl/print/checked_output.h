// Our own commands fail if their output could not be written completely. etcd's commands do not check that.
#pragma once

#include <ostream>

#include "cli/command.h"
#include "cli/full_names.h"

namespace ctl {

// Returns `exit`, or an error if the command succeeded but writing its output failed.
inline cli::Exit check_output_written(const cli::Invocation& invocation, cli::Exit exit) {
  const bool write_failed = !invocation.terminal.out.flush();
  if (!write_failed || exit.code != cli::kExitOk || !cli::is_own_command(invocation.command)) return exit;
  return cli::fail(cli::kExitIo, "cannot write to standard output");
}

}  // namespace ctl
