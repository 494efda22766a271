// Runs the `credential_process` of an AWS profile. Blocking; any thread.
#pragma once

#include <atomic>
#include <string>

#include "base/clock.h"
#include "base/status.h"

namespace backup {

// Runs `command` with /bin/sh and returns its standard output. Its process group is killed after `timeout`, when it prints too
// much, or when `aborted` becomes true. An error quotes standard error, never standard output, which holds the secrets.
base::Result<std::string> run_credential_process(const std::string& command, base::Duration timeout,
                                                 const std::atomic<bool>& aborted);

}  // namespace backup
