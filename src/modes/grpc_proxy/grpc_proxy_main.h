// etcd grpc-proxy: the command line of src/proxy.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/clock.h"

namespace cli {

namespace grpc_proxy {

struct Options {
  std::string listen_addr = "127.0.0.1:23790", metrics_addr;
  std::string discovery_srv, discovery_srv_name;
  bool insecure_discovery = false;
  std::vector<std::string> endpoints{"127.0.0.1:2379"};
  base::Duration auto_sync_interval{0};
  base::Duration dial_keepalive_time{0}, dial_keepalive_timeout = std::chrono::seconds(20);
  bool permit_without_stream = false;
  std::string advertise_client_url = "127.0.0.1:23790", resolver_prefix, key_prefix;
  int64_t resolver_ttl = 0;
  bool enable_pprof = false;
  std::string data_dir = "default.proxy";
  int64_t send_bytes_max = 1536 << 10, receive_bytes_max = 0x7fffffff;
  base::Duration keepalive_min_time = std::chrono::seconds(5), keepalive_interval = std::chrono::hours(2),
                 keepalive_timeout = std::chrono::seconds(20);
  std::string cert, key, cacert;  // for connections to members
  bool insecure_skip_tls_verify = false;
  std::string cert_file, key_file, trusted_ca_file, client_crl_file;  // for connections from clients
  std::vector<std::string> cipher_suites;
  bool auto_tls = false;
  uint64_t self_signed_cert_validity = 1;
  std::string tls_min_version = "TLS1.2", tls_max_version;
  bool serializable_ordering = false;
  std::string leasing_prefix;
  bool logs_calls = false, debug = false;
  uint64_t concurrent_streams_max = 0xffffffff;
};

// Validates the options. Returns etcd's error text, or empty if they are valid.
std::string check(const Options& options);
// Runs until a signal arrives and returns the exit code.
int run(const Options& options, const std::vector<std::string>& command_line);

}  // namespace grpc_proxy

// Takes the original argv, in which argv[1] is "grpc-proxy".
int grpc_proxy_main(int argc, char** argv);

}  // namespace cli
