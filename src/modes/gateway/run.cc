// The gateway's start, in etcd's order: discover, look at addresses, listen, serve. Source of behaviour: etcd
// server/etcdmain/gateway.go.
#include <algorithm>
#include <cstdio>
#include <random>

#include "base/brief_log.h"
#include "base/log.h"
#include "cli/notify.h"
#include "cli/stop_signal.h"
#include "modes/gateway/gateway_main.h"
#include "net/sys.h"
#include "net/timer_wait.h"
#include "net/url.h"
#include "proxy/gateway/discovery.h"
#include "proxy/gateway/proxy.h"

namespace cli::gateway {
namespace {

using base::Code;
using base::Result;
using base::Status;
using namespace proxy::gateway;

constexpr const char* kPortDefault = ":2379";  // of members, for their clients

std::string without_scheme(const std::string& endpoint) {
  const Result<net::Url> url = net::parse_url(endpoint);
  return url.ok() && !url->host.empty() ? url->host : endpoint;
}

class Gateway {
 public:
  explicit Gateway(const Options& options) : options_(options), refresh_timer_(loop_) {
    std::random_device entropy;
    seed_ = static_cast<uint64_t>(entropy()) << 32 | entropy();
  }

  int run();

 private:
  asio::awaitable<void> live();
  asio::awaitable<int> open();
  asio::awaitable<std::string> find_backends();
  asio::awaitable<std::string> ask_for_backends();
  asio::awaitable<std::string> check_addresses();
  asio::awaitable<std::string> check_address(std::string listen_addr);
  std::string read_backends(const std::vector<std::string>& endpoints);
  Result<std::unique_ptr<net::Listener>> listen(const std::string& address);
  asio::awaitable<void> follow_members();

  const Options options_;
  uint64_t seed_ = 0;
  base::RealClock clock_;
  asio::io_context loop_{1};
  asio::steady_timer refresh_timer_;
  std::unique_ptr<Verifier> verifier_;
  std::vector<Backend> backends_;
  std::unique_ptr<Proxy> proxy_;
  int code_ = 0;
  int stopped_by_ = 0;
};

// What is wrong goes to stderr here and to stdout below, as etcd has it; empty: nothing.
asio::awaitable<std::string> Gateway::find_backends() {
  if (options_.discovery_srv.empty()) {
    co_return options_.discovery_srv_name.empty() ? "" : "--discovery-srv-name needs the domain that --discovery-srv names";
  }
  std::shared_ptr<net::TlsPolicy> used;
  Status unreadable;
  // Without a file who signs may be known to clients alone. It is they who believe a member or not.
  if (!options_.trusted_ca_file.empty() && !options_.insecure_discovery) {
    net::TlsOptions tls;
    tls.trusted_ca_file = options_.trusted_ca_file;
    tls.only_dials = true;
    Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(tls);
    unreadable = policy.status();
    if (policy.ok()) used = std::move(*policy);
  }
  verifier_ = std::make_unique<Verifier>(loop_, used, options_.discovery_srv);
  DiscoveryOptions discovery;
  discovery.domain = options_.discovery_srv;
  discovery.service_name = options_.discovery_srv_name;
  discovery.insecure = options_.insecure_discovery;
  Result<std::vector<Backend>> found = co_await discover(discovery, *verifier_, unreadable, seed_);
  if (!found.ok()) co_return std::string(found.status().text());
  backends_ = std::move(*found);
  co_return std::string();
}

std::string Gateway::read_backends(const std::vector<std::string>& endpoints) {
  backends_.clear();
  for (const std::string& endpoint : endpoints) {
    const std::string address = without_scheme(endpoint);
    const bool lacks_port = !address.empty() && (address.ends_with(']') || address.find(':') == std::string::npos);
    const Result<net::HostPort> parts = net::split_host_port(lacks_port ? address + kPortDefault : address);
    const std::optional<uint16_t> port = parts.ok() ? net::parse_port(parts->port) : std::nullopt;
    if (!port) return "error parsing endpoint \"" + address + "\"";
    backends_.push_back({parts->host, *port, Rank()});
  }
  return {};
}

// Everything can be looked up, and no backend is the gateway itself.
asio::awaitable<std::string> Gateway::check_addresses() {
  for (const std::string& address : options_.listen_addrs) {
    std::string wrong = co_await check_address(address);
    if (!wrong.empty()) co_return wrong;
  }
  if (backends_.empty()) co_return std::string("no endpoints found\n");
  co_return std::string();
}

asio::awaitable<std::string> Gateway::check_address(std::string listen_addr) {
  const Result<net::HostPort> listen_at = net::split_host_port(listen_addr);
  if (!listen_at.ok()) co_return "failed to validate listen address: " + listen_addr + "\n";
  const std::string listen_host = listen_at->host;
  const auto ours = co_await net::resolve(listen_host, base::Instant::max());
  // Go refuses an empty host too. resolve() takes it for the loopback, but the listener would bind every interface.
  if (!ours.ok() || listen_host.empty()) co_return "failed to resolve listen host: " + listen_host + "\n";
  for (const Backend& backend : backends_) {
    const auto theirs = co_await net::resolve(backend.host, base::Instant::max());
    if (!theirs.ok() || backend.host.empty()) co_return "failed to resolve endpoint host: " + backend.host + "\n";
    const std::string port = std::to_string(backend.port);
    if (port != listen_at->port) continue;
    for (const asio::ip::address& address : *theirs) {
      if (std::ranges::count(*ours, address) == 0) continue;
      co_return "SRV or endpoint (" + backend.host + ":" + port + "->" + address.to_string() + ":" + port +
          ") should not resolve to the gateway listen addr (" + listen_addr + ")\n";
    }
  }
  co_return std::string();
}

asio::awaitable<std::string> Gateway::ask_for_backends() {
  const Result<std::vector<std::string>> found = co_await options_.find_endpoints(loop_);
  co_return found.ok() ? read_backends(*found) : std::string(found.status().text()) + "\n";
}

asio::awaitable<void> Gateway::follow_members() {
  for (;;) {
    refresh_timer_.expires_after(options_.refresh_interval);
    const bool is_due = co_await net::await_expiry(refresh_timer_);
    if (!is_due) co_return;
    std::string wrong = co_await ask_for_backends();
    if (wrong.empty()) wrong = co_await check_addresses();
    if (!wrong.empty()) {
      if (wrong.ends_with('\n')) wrong.pop_back();
      base::log::warn("failed to refresh the member list; keeping the previous one", {{"error", wrong},
                                                                                      base::log::begins("member list")});
      continue;
    }
    base::log::notice_end("member list", "the member list is refreshed again");
    std::vector<std::string> before, now;
    for (const Backend& backend : proxy_->backends()) before.push_back(backend.address());
    for (const Backend& backend : backends_) now.push_back(backend.address());
    if (now == before) continue;
    base::log::info("the member list changed", {{"endpoints", now}, base::log::shown()});
    proxy_->replace_backends(backends_);
  }
}

// Says on stderr, behind what was logged, why there is no going on; the exit code.
int fail(std::string_view why) {
  base::log::flush();
  (void)std::fprintf(stderr, "%.*s\n", static_cast<int>(why.size()), why.data());
  return 1;
}

Result<std::unique_ptr<net::Listener>> Gateway::listen(const std::string& address) {
  const net::HostPort at = net::split_host_port(address).value();
  const std::optional<uint16_t> port = net::parse_port(at.port);
  if (!port) return Status(Code::kInvalidArgument, "listen tcp: address " + at.port + ": invalid port");
  net::ListenOptions listening;
  listening.descriptors_kept = 2 * dials_max(net::descriptor_limit()) + kDescriptorsOfOwn;
  listening.one_family = net::lists_both_wildcards(options_.listen_addrs, at.port);
  return net::Listener::tcp(loop_, at.host, *port, listening);
}

// The exit code, if there is no going on.
asio::awaitable<int> Gateway::open() {
  if (const base::Status chosen = net::configure_resolver(); !chosen.ok()) co_return fail(chosen.text());
  std::string wrong = co_await find_backends();
  if (!wrong.empty()) co_return fail(wrong);
  // Clients that asked for a domain's cluster are never passed on to the default address: it may be another's.
  if (backends_.empty() && (options_.discovery_srv.empty() || options_.endpoints_given)) {
    // Those of the flags nobody vouches for.
    verifier_ = std::make_unique<Verifier>(loop_, nullptr, "");
    if (options_.find_endpoints) {
      wrong = co_await ask_for_backends();
    } else {
      wrong = read_backends(options_.endpoints);
    }
  }
  if (wrong.empty()) wrong = co_await check_addresses();
  if (!wrong.empty()) {
    base::log::flush();
    (void)std::fputs(wrong.c_str(), stdout);
    (void)std::fflush(stdout);
    co_return 1;
  }
  std::vector<std::unique_ptr<net::Listener>> listeners;
  for (const std::string& address : options_.listen_addrs) {
    Result<std::unique_ptr<net::Listener>> listener = listen(address);
    if (!listener.ok()) co_return fail(listener.status().text());
    base::log::notice("the gateway listens on " + (*listener)->address());
    listeners.push_back(std::move(*listener));
  }
  proxy_ = std::make_unique<Proxy>(loop_, clock_, *verifier_, backends_, options_.retry_delay, seed_);
  base::log::info("notifying init daemon");
  (void)cli::notify_service_manager("READY=1");
  base::log::info("successfully notified init daemon");
  proxy_->start(std::move(listeners));
  if (options_.refresh_interval.count() > 0) net::spawn(loop_.get_executor(), "gateway members", follow_members());
  co_return 0;
}

asio::awaitable<void> Gateway::live() {
  code_ = co_await open();
  if (code_ != 0) {
    loop_.stop();
    co_return;
  }
  stopped_by_ = co_await wait_for_stop_signal();
  refresh_timer_.cancel();
  co_await proxy_->drain();
  base::log::info("closed etcd gateway");
  loop_.stop();
}

int Gateway::run() {
  net::spawn(loop_.get_executor(), "gateway", live());
  loop_.run();
  if (stopped_by_ != 0) end_process(stopped_by_, 0);
  base::log::flush();
  return code_;
}

}  // namespace

int run(const Options& options) {
  net::raise_descriptor_limit();
  return Gateway(options).run();
}

}  // namespace cli::gateway
