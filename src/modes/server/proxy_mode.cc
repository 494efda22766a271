#include "modes/server/proxy_mode.h"

#include <openssl/ssl.h>

#include <algorithm>
#include <asio.hpp>

#include "base/json/document.h"
#include "base/log.h"
#include "cluster/transport_security.h"
#include "discovery/bootstrap.h"
#include "discovery/discovery.h"
#include "io/real_disk.h"
#include "modes/gateway/gateway_main.h"
#include "modes/server/read_only_proxy.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "net/tls/certificate.h"
#include "peer/fetch.h"

namespace cli {
namespace {

using base::Code;
using base::Result;
using base::Status;
using UrlList = std::vector<std::string>;

constexpr size_t kFileBytesMax = 1u << 20;
constexpr const char* kPeerUrlsField = "PeerURLs";
constexpr auto kStartupRetryInterval = std::chrono::seconds(1);

// Which client URLs the proxy can use.
enum class SchemeFilter { kAll, kHttp, kHttps };

// The members' peer URLs, which are saved across restarts, and their client URLs.
class MemberUrls {
 public:
  MemberUrls(const cluster::Config& config, peer::DialOptions dial_options, SchemeFilter scheme_filter)
      : dir_(config.data_dir + "/proxy"), scheme_filter_(scheme_filter), dial_options_(std::move(dial_options)) {}

  Status open(const cluster::Config& config) {
    const Result<std::string> saved = io::read_file(disk_, file(), kFileBytesMax);
    const nlohmann::json json = base::parse_json(saved.ok() ? *saved : std::string());
    if (json.is_object() && json.contains(kPeerUrlsField) && json[kPeerUrlsField].is_array()) {
      for (const nlohmann::json& url : json[kPeerUrlsField]) {
        if (url.is_string()) peers_.push_back(url.get<std::string>());
      }
    }
    if (!peers_.empty()) return {};
    std::string cluster = config.initial_cluster;
    if (cluster::wants_discovery(config)) {
      const Result<discovery::Discovered> found = discovery::discover(config, discovery::DiscoveryRole::kObserver);
      if (!found.ok()) return found.status();
      cluster = found->initial_cluster;
    }
    const Result<net::UrlsMap> members = net::parse_urls_map(cluster);
    if (!members.ok()) return members.status();
    for (const auto& [name, urls] : *members) {
      for (const net::Url& url : urls) peers_.push_back(url.text);
    }
    return {};
  }

  // Returns the client URLs. The first call waits for a member to answer, since a proxy may start before its cluster.
  asio::awaitable<Result<UrlList>> find(asio::io_context& loop) {
    std::string logged_reason;
    for (;;) {
      Result<UrlList> found = co_await fetch_client_urls(loop);
      answered_ = answered_ || found.status().code() != Code::kUnavailable;
      if (answered_) co_return found;
      const std::string reason(found.status().text());
      if (std::exchange(logged_reason, reason) != reason)
        base::log::warn("waiting for the cluster", {{"error", found.status()}});
      asio::steady_timer pause(loop, kStartupRetryInterval);
      co_await net::await_expiry(pause);
    }
  }

 private:
  asio::awaitable<Result<UrlList>> fetch_client_urls(asio::io_context& loop) {
    Status error(Code::kUnavailable, "no member is known");
    for (const std::string& url : UrlList(peers_)) {
      const std::optional<peer::PeerUrl> address = peer::parse_peer_url(url);
      if (!address) continue;
      peer::Question request;
      request.address = *address;
      request.target = "/members";
      const Result<peer::Answer> response = co_await peer::fetch(loop, dial_options_, std::move(request),
                                                                 base::RealClock().now() + discovery::kBootstrapPeerTimeout);
      const Result<discovery::PeerMemberList> cluster =
          response.ok() ? discovery::parse_members_response(*response) : response.status();
      if (cluster.ok() && !cluster->members.empty()) co_return update(cluster->members);
      error = Status(Code::kUnavailable,
                     "no member returned the member list: " + url + ": " + std::string(cluster.status().text()));
    }
    co_return error;
  }

  std::string file() const { return dir_ + "/cluster"; }

  Result<UrlList> update(const std::vector<cluster::Member>& members) {
    UrlList peers, clients;
    for (const cluster::Member& member : members) {
      peers.insert(peers.end(), member.peer_urls.begin(), member.peer_urls.end());
      std::ranges::copy_if(member.client_urls, std::back_inserter(clients),
                           [&](const std::string& url) { return has_usable_scheme(url); });
    }
    if (std::exchange(peers_, peers) != peers || !saved_) save_peer_urls();
    if (!clients.empty()) return clients;
    if (scheme_filter_ == SchemeFilter::kAll) return Status(Code::kUnavailable, "no member has published client URLs");
    const std::string scheme = scheme_filter_ == SchemeFilter::kHttps ? "https" : "http";
    return Status(Code::kInvalidArgument, "no member serves clients with " + scheme +
                                              " URLs, as --listen-client-urls requires; the proxy forwards bytes unchanged");
  }

  bool has_usable_scheme(const std::string& url) const {
    return scheme_filter_ == SchemeFilter::kAll || url.starts_with("https:") == (scheme_filter_ == SchemeFilter::kHttps);
  }

  void save_peer_urls() {
    Status saved = io::make_dirs(disk_, dir_);
    if (saved.ok()) saved = io::write_file_durably(disk_, file(), base::dump_json(nlohmann::json{{kPeerUrlsField, peers_}}));
    if (!saved.ok()) base::log::warn("failed to save the members' URLs", {{"path", file()}, {"error", saved}});
    saved_ = saved.ok();
  }

  io::RealDisk disk_;
  const std::string dir_;
  const SchemeFilter scheme_filter_;
  const peer::DialOptions dial_options_;
  UrlList peers_;
  bool saved_ = false;
  bool answered_ = false;
};

[[noreturn]] void fail_proxy_start(const Status& error) {
  base::log::exit_fatal("failed to start the proxy", {{"error", error}});
}

// How client requests reach the members. A certificate that names a user is not presented, because the members would treat
// every client as that user.
peer::DialOptions without_user_certificate(peer::DialOptions dial_options) {
  if (dial_options.tls == nullptr) return dial_options;
  const std::shared_ptr<const net::TlsMaterial> material = dial_options.tls->current();
  const X509* const certificate = SSL_CTX_get0_certificate(material->client().native_handle());
  const std::string name = certificate == nullptr ? std::string() : net::common_name_of(certificate);
  if (name.empty()) return dial_options;
  base::log::warn("not presenting the proxy's certificate: members would treat all clients as the user it names",
                  {{"common-name", name}});
  net::TlsOptions options = dial_options.tls->options();
  options.cert_file = options.key_file = options.client_cert_file = options.client_key_file = "";
  Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(options);
  if (!policy.ok()) fail_proxy_start(policy.status());
  dial_options.tls = std::move(*policy);
  return dial_options;
}

int run_read_only(const cluster::Config& config, const ProxyFlags& flags, const peer::DialOptions& dial_options) {
  ReadOnlyProxyOptions options;
  options.listen_urls = config.listen_client_urls;
  const Result<std::shared_ptr<net::TlsPolicy>> tls = cluster::open_tls(config, cluster::TlsSide::kClients);
  if (!tls.ok()) fail_proxy_start(tls.status());
  options.tls = *tls;
  options.members = without_user_certificate(dial_options);
  MemberUrls members(config, dial_options, SchemeFilter::kAll);
  if (const Status opened = members.open(config); !opened.ok()) fail_proxy_start(opened);
  options.find_endpoints = [&members](asio::io_context& loop) { return members.find(loop); };
  options.refresh_interval = flags.refresh_interval;
  options.failure_wait = flags.failure_wait;
  return run_read_only_proxy(std::move(options));
}

}  // namespace

int run_proxy(const cluster::Config& config, const ProxyFlags& flags) {
  const Result<std::shared_ptr<net::TlsPolicy>> tls = cluster::open_tls(config, cluster::TlsSide::kMembers);
  if (!tls.ok()) fail_proxy_start(tls.status());
  Result<peer::DialOptions> dial_options = cluster::dial_options(config, *tls);
  if (!dial_options.ok()) fail_proxy_start(dial_options.status());
  if (flags.read_only) return run_read_only(config, flags, *dial_options);

  gateway::Options options;
  options.listen_addrs.clear();
  for (const net::Url& url : config.listen_client_urls) {
    options.listen_addrs.push_back(url.address());
    if (url.is_tls() == config.listen_client_urls.front().is_tls()) continue;
    fail_proxy_start(Status(Code::kInvalidArgument, "a proxy's listen URLs must be all http or all https"));
  }
  MemberUrls members(config, std::move(*dial_options),
                     config.listen_client_urls.front().is_tls() ? SchemeFilter::kHttps : SchemeFilter::kHttp);
  if (const Status opened = members.open(config); !opened.ok()) fail_proxy_start(opened);
  options.find_endpoints = [&members](asio::io_context& loop) { return members.find(loop); };
  options.refresh_interval = flags.refresh_interval;
  options.retry_delay = flags.failure_wait;
  return gateway::run(options);
}

}  // namespace cli
