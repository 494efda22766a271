// The subcommands that argv[1] of `etcd` may name (see main.cc).
#pragma once

#include <string>

namespace cli {

inline const std::string kSubcommands[] = {"server", "help", "ctl", "utl", "benchmark", "snapshot", "gateway", "grpc-proxy"};

}  // namespace cli
