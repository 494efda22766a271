#include "cli/grpc_proxy/grpc_proxy_main.h"

#include <iostream>

#include "base/flags.h"
#include "base/log.h"
#include "cli/command.h"
#include "net/tls/tls_as_go.h"

namespace cli {
namespace {

using grpc_proxy::Options;

void add_upstream_flags(FlagSet& flags, Options& options) {
  flags.add("endpoints", &options.endpoints, "endpoints of the members, unless SRV records are used");
  flags.add("discovery-srv", &options.discovery_srv, "DNS domain whose SRV records name the members");
  flags.add("discovery-srv-name", &options.discovery_srv_name, "suffix of the SRV service name");
  flags.add("insecure-discovery", &options.insecure_discovery, "also accept SRV records for endpoints without TLS");
  flags.add("endpoints-auto-sync-interval", &options.auto_sync_interval,
            "interval for refreshing the endpoints from the member list; 0: never");
  flags.add("dial-keepalive-time", &options.dial_keepalive_time, "idle time before a member is pinged; 0: never");
  flags.add("dial-keepalive-timeout", &options.dial_keepalive_timeout, "timeout for a keepalive ping");
  flags.add("permit-without-stream", &options.permit_without_stream, "also ping members while no call is active");
  flags.add("max-send-bytes", &options.send_bytes_max, "maximum size of a request, in bytes");
  flags.add("max-recv-bytes", &options.receive_bytes_max, "maximum size of a response, in bytes");
  flags.add("cert", &options.cert, "client certificate for the members; it must have no common name");
  flags.add("key", &options.key, "its key");
  flags.add("cacert", &options.cacert, "CA bundle for verifying the members' certificates");
  flags.add("insecure-skip-tls-verify", &options.insecure_skip_tls_verify,
            "do not verify the members' certificates (only for testing)");
  flags.add("namespace", &options.key_prefix, "prefix that is transparently added to all keys");
  flags.add("experimental-serializable-ordering", &options.serializable_ordering, "make serializable reads monotonic");
  flags.add("experimental-leasing-prefix", &options.leasing_prefix, "prefix of the leasing keys, for local linearizable reads");
}

void add_listen_flags(FlagSet& flags, Options& options) {
  flags.add("listen-addr", &options.listen_addr, "address that clients connect to");
  flags.add("metrics-addr", &options.metrics_addr, "URL at which health and metrics are served as well");
  flags.add("advertise-client-url", &options.advertise_client_url, "address that the proxy reports in the member list");
  flags.add("resolver-prefix", &options.resolver_prefix, "prefix under which proxies register for discovery");
  flags.add("resolver-ttl", &options.resolver_ttl, "TTL of the registration, in seconds");
  flags.add("enable-pprof", &options.enable_pprof, "serve profiles at /debug/pprof/");
  flags.add("data-dir", &options.data_dir, "folder for certificates made by --auto-tls");
  flags.add("grpc-keepalive-min-time", &options.keepalive_min_time, "minimum interval between a client's pings");
  flags.add("grpc-keepalive-interval", &options.keepalive_interval, "idle time before a client is pinged; 0: never");
  flags.add("grpc-keepalive-timeout", &options.keepalive_timeout, "timeout for a keepalive ping");
  flags.add("cert-file", &options.cert_file, "server certificate for clients");
  flags.add("key-file", &options.key_file, "its key");
  flags.add("trusted-ca-file", &options.trusted_ca_file, "CA bundle; clients must present a certificate signed by it");
  flags.add("client-crl-file", &options.client_crl_file, "revocation list for client certificates");
  flags.add("listen-cipher-suites", &options.cipher_suites, "cipher suites of TLS 1.2 for clients");
  flags.add("auto-tls", &options.auto_tls, "generate a self-signed server certificate");
  flags.add("self-signed-cert-validity", &options.self_signed_cert_validity,
            "validity of the self-signed certificate, in years");
  flags.add("tls-min-version", &options.tls_min_version, "lowest TLS version for clients: TLS1.2 or TLS1.3");
  flags.add("tls-max-version", &options.tls_max_version, "highest TLS version for clients; empty: the latest");
  flags.add("max-concurrent-streams", &options.concurrent_streams_max, "maximum concurrent streams per client");
  flags.add("experimental-enable-grpc-logging", &options.logs_calls, "log each call");
  flags.add("debug", &options.debug, "log more");
}

std::unique_ptr<Command> make_commands(Options& options, const std::vector<std::string>& command_line) {
  auto root = std::make_unique<Command>("etcd", "A member of a cluster");
  auto group = std::make_unique<Command>("grpc-proxy <subcommand>", "A gRPC proxy that caches reads and coalesces watches");
  auto start = std::make_unique<Command>("start", "Run the proxy");
  add_upstream_flags(start->flags(), options);
  add_listen_flags(start->flags(), options);
  start->run = [&options, &command_line](const Invocation&) {
    const std::string wrong = grpc_proxy::check(options);
    if (!wrong.empty()) {
      std::cerr << wrong << "\n";
      return Exit{1, ""};
    }
    const int code = grpc_proxy::run(options, command_line);
    return Exit{code, ""};
  };
  group->add(std::move(start));
  root->add(std::move(group));
  return root;
}

}  // namespace

std::string grpc_proxy::check(const Options& options) {
  const auto version = [](const std::string& text) {
    return text.empty() ? 0 : text == "TLS1.2" ? 2 : text == "TLS1.3" ? 3 : -1;
  };
  const auto unknown = [](const std::string& flag, const std::string& text) {
    return flag + " is invalid: unexpected TLS version " + base::flags::quote(text) + " (must be one of: TLS1.2, TLS1.3)";
  };
  const bool registers = !options.resolver_prefix.empty();
  if (registers && options.resolver_ttl < 1) return "invalid resolver-ttl " + std::to_string(options.resolver_ttl);
  if (!registers && options.resolver_ttl > 0) return "invalid resolver-prefix \"\"";
  if (registers && options.advertise_client_url.empty()) return "invalid advertise-client-url \"\"";
  if (options.auto_tls && options.self_signed_cert_validity == 0) {
    return "selfSignedCertValidity is invalid,it should be greater than 0";
  }
  const int lowest = version(options.tls_min_version), highest = version(options.tls_max_version);
  if (lowest < 0) return unknown("tls-min-version", options.tls_min_version);
  if (highest < 0) return unknown("tls-max-version", options.tls_max_version);
  if (highest != 0 && lowest > highest) {
    return "min version (" + options.tls_min_version + ") is greater than max version (" + options.tls_max_version + ")";
  }
  if (lowest == 3 && !options.cipher_suites.empty()) {
    return "cipher suites cannot be configured when only TLS1.3 is enabled";
  }
  return std::string(net::check_cipher_suites(options.cipher_suites).text());
}

int grpc_proxy_main(int argc, char** argv) {
  const std::vector<std::string> command_line(argv, argv + argc);
  Options options;
  const std::unique_ptr<Command> root = make_commands(options, command_line);
  Terminal terminal{std::cin, std::cout, std::cerr};
  const Executed executed = execute(*root, {command_line.begin() + 1, command_line.end()}, terminal);
  std::cout.flush();
  base::log::flush();
  if (executed.usage_error) std::cerr << executed.exit.error;  // etcd prints it twice, too
  return executed.exit.code;
}

}  // namespace cli
