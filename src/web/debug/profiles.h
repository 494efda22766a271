// /debug/pprof/... and /debug/vars: profiles in the formats of `go tool pprof` and gperftools' pprof, and those of Go's expvar
// figures that apply here. One CPU profile runs at a time. Owner: core loop. Source: Go net/http/pprof, expvar; etcd
// pkg/debugutil.
#pragma once

#include <asio.hpp>
#include <memory>
#include <string>

#include "cluster/config.h"
#include "net/lifetime.h"
#include "rpc/server.h"
#include "web/http_access.h"

namespace web {

inline constexpr int64_t kProfileSecondsDefault = 30;
inline constexpr int64_t kProfileSecondsMax = 1'000'000'000;  // fits a timer

// --enable-pprof, or logs at debug level.
inline bool profiles_enabled(const cluster::Config& config) { return config.enable_pprof || config.log.level == "debug"; }

class Profiles {
 public:
  explicit Profiles(asio::io_context& home) : home_(home) {}
  // `name`: what follows /debug/pprof/; "" is the index.
  void serve(std::shared_ptr<rpc::HttpCall> call, const Target& target, const std::string& name, const rpc::Metadata& cors);

 private:
  void serve_stacks(std::shared_ptr<rpc::HttpCall> call, const rpc::Metadata& cors);
  void serve_cpu(std::shared_ptr<rpc::HttpCall> call, const Target& target, const rpc::Metadata& cors);

  asio::io_context& home_;
  bool cpu_busy_ = false;
  net::Lifetime lifetime_;
};

// The page /debug/vars; `raft_status` is JSON.
std::string variables_json(const std::string& raft_status);

}  // namespace web
