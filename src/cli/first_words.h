// The subcommands that argv[1] of `etcd` may name (see main.cc).
#pragma once

#include <string>

namespace cli {

inline const std::string kFirstWords[] = {"server", "help", "ctl", "utl", "benchmark", "snapshot", "gateway", "grpc-proxy"};

}  // namespace cli
