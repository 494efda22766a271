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
  flags.add("endpoints", &options.endpoints, "members to ask, if no SRV record names any");
  flags.add("discovery-srv", &options.discovery_srv, "DNS domain whose SRV records name the members");
  flags.add("discovery-srv-name", &options.discovery_srv_name, "what the SRV service's name ends with");
  flags.add("insecure-discovery", &options.insecure_discovery, "take members from SRV records that serve clear text, too");
  flags.add("endpoints-auto-sync-interval", &options.auto_sync_interval, "ask members for their addresses so often; 0: never");
  flags.add("dial-keepalive-time", &options.dial_keepalive_time, "silence after which a member is pinged; 0: never");
  flags.add("dial-keepalive-timeout", &options.dial_keepalive_timeout, "time for its answer");
  flags.add("permit-without-stream", &options.permit_without_stream, "ping members while no call is under way, too");
  flags.add("max-send-bytes", &options.send_bytes_max, "largest request to a member");
  flags.add("max-recv-bytes", &options.receive_bytes_max, "largest answer of a member");
  flags.add("cert", &options.cert, "certificate shown to members; it must have no common name");
  flags.add("key", &options.key, "its key");
  flags.add("cacert", &options.cacert, "CA certificates that members' certificates are verified with");
  flags.add("insecure-skip-tls-verify", &options.insecure_skip_tls_verify, "believe any certificate of a member (for tests)");
  flags.add("namespace", &options.key_prefix, "prefix of all keys that clients see, which they do not see");
  flags.add("experimental-serializable-ordering", &options.serializable_ordering,
            "no serializable read shows an older state than one before");
  flags.add("experimental-leasing-prefix", &options.leasing_prefix,
            "prefix below which proxies say which keys they answer for");
}

void add_listen_flags(FlagSet& flags, Options& options) {
  flags.add("listen-addr", &options.listen_addr, "address that clients connect to");
  flags.add("metrics-addr", &options.metrics_addr, "URL at which health and metrics are served as well");
  flags.add("advertise-client-url", &options.advertise_client_url, "address that clients hear of when they ask for members");
  flags.add("resolver-prefix", &options.resolver_prefix, "prefix below which proxies that know of each other register");
  flags.add("resolver-ttl", &options.resolver_ttl, "seconds after which a dead proxy is forgotten");
  flags.add("enable-pprof", &options.enable_pprof, "serve profiles at /debug/pprof/");
  flags.add("data-dir", &options.data_dir, "folder for certificates made by --auto-tls");
  flags.add("grpc-keepalive-min-time", &options.keepalive_min_time, "clients may ping so often");
  flags.add("grpc-keepalive-interval", &options.keepalive_interval, "silence after which a client is pinged; 0: never");
  flags.add("grpc-keepalive-timeout", &options.keepalive_timeout, "time for its answer");
  flags.add("cert-file", &options.cert_file, "certificate shown to clients");
  flags.add("key-file", &options.key_file, "its key");
  flags.add("trusted-ca-file", &options.trusted_ca_file, "CA certificates; clients must show one that they signed");
  flags.add("client-crl-file", &options.client_crl_file, "clients' certificates that are revoked");
  flags.add("listen-cipher-suites", &options.cipher_suites, "cipher suites of TLS 1.2 for clients");
  flags.add("auto-tls", &options.auto_tls, "make a certificate for clients");
  flags.add("self-signed-cert-validity", &options.self_signed_cert_validity, "years that it is valid");
  flags.add("tls-min-version", &options.tls_min_version, "lowest TLS version for clients: TLS1.2 or TLS1.3");
  flags.add("tls-max-version", &options.tls_max_version, "highest TLS version for clients; empty: the latest");
  flags.add("max-concurrent-streams", &options.concurrent_streams_max, "calls of a client at one time");
  flags.add("experimental-enable-grpc-logging", &options.logs_calls, "log each call");
  flags.add("debug", &options.debug, "log more");
}

std::unique_ptr<Command> make_commands(Options& options, const std::vector<std::string>& command_line) {
  auto root = std::make_unique<Command>("etcd", "A member of a cluster");
  auto group = std::make_unique<Command>("grpc-proxy <subcommand>", "A proxy for calls of many clients");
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
