// Whoever saves what a command prints must learn that it is not all there. etcd's own commands do not tell; ours do.
#pragma once

#include <ostream>

#include "cli/command.h"
#include "cli/full_names.h"

namespace ctl {

// `exit`, unless the command succeeded and its output is lost.
inline cli::Exit told_all(const cli::Invocation& invocation, cli::Exit exit) {
  const bool lost = !invocation.terminal.out.flush();
  if (!lost || exit.code != cli::kExitOk || invocation.command.group != cli::kFullNamesGroup) return exit;
  return cli::fail(cli::kExitIo, "cannot write all to standard output");
}

}  // namespace ctl
