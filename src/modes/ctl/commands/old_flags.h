// The global flags of etcdctl 2 (--peers, -C, --ca-file, --no-sync and others), as aliases of today's.
#pragma once

#include <span>

#include "cli/command.h"

namespace ctl {

// Whether the command line has one of them before any "--".
bool has_old_flag(std::span<char* const> arguments);

// REQUIRES: `root` has today's global flags.
void add_old_flags(cli::Command& root);

// Moves the old flags' environment variables (ETCDCTL_PEERS, ETCDCTL_CA_FILE) to today's names, unless those are set too.
void rename_old_variables();

}  // namespace ctl
