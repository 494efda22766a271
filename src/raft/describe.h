// Configurations and their changes as etcd's Describe functions print them, for the log.
#pragma once

#include <string>

#include "raft/types.h"

namespace raft {

std::string describe(const ConfState& state);
std::string describe(const ConfChangeV2& change);

}  // namespace raft
