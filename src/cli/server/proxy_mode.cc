#include "cli/server/proxy_mode.h"

#include <openssl/ssl.h>

#include <algorithm>
#include <asio.hpp>
#include <nlohmann/json.hpp>

#include "base/log.h"
#include "cli/gateway/gateway_main.h"
#include "cli/server/read_only_proxy.h"
#include "cluster/transport_security.h"
#include "datadir/bootstrap.h"
#include "datadir/discovery.h"
#include "io/real_disk.h"
#include "net/spawn.h"
#include "net/sys.h"
#include "net/tls/certificate.h"
#include "peer/fetch.h"

namespace cli {
namespace {

using base::Code;
using base::Result;
using base::Status;
using Texts = std::vector<std::string>;

constexpr size_t kFileBytesMax = 1u << 20;
constexpr const char* kFileKey = "PeerURLs";
constexpr auto kFirstAnswerPause = std::chrono::seconds(1);

// Which client URLs the proxy can use.
enum class Wanted { kAll, kHttp, kHttps };

// The members' peer URLs, which are saved across restarts, and their client URLs.
class Members {
 public:
  Members(const cluster::Config& config, peer::DialOptions how, Wanted wanted)
      : dir_(config.data_dir + "/proxy"), wanted_(wanted), how_(std::move(how)) {}

  Status open(const cluster::Config& config) {
    const Result<std::string> kept = io::read_file(disk_, file(), kFileBytesMax);
    const nlohmann::json json = nlohmann::json::parse(kept.ok() ? *kept : std::string(), nullptr, false);
    if (json.is_object() && json.contains(kFileKey) && json[kFileKey].is_array()) {
      for (const nlohmann::json& url : json[kFileKey]) {
        if (url.is_string()) peers_.push_back(url.get<std::string>());
      }
    }
    if (!peers_.empty()) return {};
    std::string cluster = config.initial_cluster;
    if (cluster::wants_discovery(config)) {
      const Result<datadir::Discovered> found = datadir::discover(config, datadir::Founding::kObserves);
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
  asio::awaitable<Result<Texts>> find(asio::io_context& loop) {
    std::string told;
    for (;;) {
      Result<Texts> found = co_await ask(loop);
      answered_ = answered_ || found.status().code() != Code::kUnavailable;
      if (answered_) co_return found;
      const std::string why(found.status().text());
      if (std::exchange(told, why) != why) base::log::warn("waiting for the cluster", {{"error", found.status()}});
      asio::steady_timer pause(loop, kFirstAnswerPause);
      (void)co_await pause.async_wait(net::kAwait);
    }
  }

 private:
  asio::awaitable<Result<Texts>> ask(asio::io_context& loop) {
    Status why(Code::kUnavailable, "no member is known");
    for (const std::string& url : Texts(peers_)) {
      const std::optional<peer::PeerUrl> address = peer::parse_peer_url(url);
      if (!address) continue;
      peer::Question question;
      question.address = *address;
      question.target = "/members";
      const Result<peer::Answer> answer =
          co_await peer::fetch(loop, how_, std::move(question), base::RealClock().now() + datadir::kBootstrapAskTimeout);
      const Result<datadir::ClusterAnswer> cluster = answer.ok() ? datadir::parse_members_answer(*answer) : answer.status();
      if (cluster.ok() && !cluster->members.empty()) co_return take(cluster->members);
      why = Status(Code::kUnavailable,
                   "no member returned the member list: " + url + ": " + std::string(cluster.status().text()));
    }
    co_return why;
  }

  std::string file() const { return dir_ + "/cluster"; }

  Result<Texts> take(const std::vector<cluster::Member>& members) {
    Texts peers, clients;
    for (const cluster::Member& member : members) {
      peers.insert(peers.end(), member.peer_urls.begin(), member.peer_urls.end());
      std::ranges::copy_if(member.client_urls, std::back_inserter(clients),
                           [&](const std::string& url) { return is_wanted(url); });
    }
    if (std::exchange(peers_, peers) != peers || !kept_) keep();
    if (!clients.empty()) return clients;
    if (wanted_ == Wanted::kAll) return Status(Code::kUnavailable, "no member has published client URLs");
    const std::string scheme = wanted_ == Wanted::kHttps ? "https" : "http";
    return Status(Code::kInvalidArgument, "no member serves clients with " + scheme +
                                              " URLs, as --listen-client-urls requires; the proxy forwards bytes unchanged");
  }

  bool is_wanted(const std::string& url) const {
    return wanted_ == Wanted::kAll || url.starts_with("https:") == (wanted_ == Wanted::kHttps);
  }

  void keep() {
    Status saved = io::make_dirs(disk_, dir_);
    if (saved.ok()) saved = io::write_file_durably(disk_, file(), nlohmann::json{{kFileKey, peers_}}.dump());
    if (!saved.ok()) base::log::warn("failed to save the members' URLs", {{"path", file()}, {"error", saved}});
    kept_ = saved.ok();
  }

  io::RealDisk disk_;
  const std::string dir_;
  const Wanted wanted_;
  const peer::DialOptions how_;
  Texts peers_;
  bool kept_ = false;
  bool answered_ = false;
};

[[noreturn]] void refuse(const Status& why) { base::log::exit_fatal("failed to start the proxy", {{"error", why}}); }

// How client requests reach the members. A certificate that names a user is not presented, because the members would treat
// every client as that user.
peer::DialOptions without_name(peer::DialOptions how) {
  if (how.tls == nullptr) return how;
  const std::shared_ptr<const net::TlsMaterial> material = how.tls->current();
  const X509* const certificate = SSL_CTX_get0_certificate(material->client().native_handle());
  const std::string name = certificate == nullptr ? std::string() : net::common_name_of(certificate);
  if (name.empty()) return how;
  base::log::warn("not presenting the proxy's certificate: members would treat all clients as the user it names",
                  {{"common-name", name}});
  net::TlsOptions options = how.tls->options();
  options.cert_file = options.key_file = options.client_cert_file = options.client_key_file = "";
  Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(options);
  if (!policy.ok()) refuse(policy.status());
  how.tls = std::move(*policy);
  return how;
}

int run_read_only(const cluster::Config& config, const ProxyFlags& flags, const peer::DialOptions& how) {
  ReadOnlyProxyOptions options;
  options.listen_urls = config.listen_client_urls;
  const Result<std::shared_ptr<net::TlsPolicy>> tls = cluster::open_tls(config, cluster::TlsSide::kClients);
  if (!tls.ok()) refuse(tls.status());
  options.tls = *tls;
  options.members = without_name(how);
  Members members(config, how, Wanted::kAll);
  if (const Status opened = members.open(config); !opened.ok()) refuse(opened);
  options.find_endpoints = [&members](asio::io_context& loop) { return members.find(loop); };
  options.refresh_interval = flags.refresh_interval;
  options.failure_wait = flags.failure_wait;
  return run_read_only_proxy(std::move(options));
}

}  // namespace

int run_proxy(const cluster::Config& config, const ProxyFlags& flags) {
  const Result<std::shared_ptr<net::TlsPolicy>> tls = cluster::open_tls(config, cluster::TlsSide::kMembers);
  if (!tls.ok()) refuse(tls.status());
  Result<peer::DialOptions> how = cluster::dial_options(config, *tls);
  if (!how.ok()) refuse(how.status());
  if (flags.read_only) return run_read_only(config, flags, *how);

  gateway::Options options;
  options.listen_addrs.clear();
  for (const net::Url& url : config.listen_client_urls) {
    options.listen_addrs.push_back(url.address());
    if (url.is_tls() == config.listen_client_urls.front().is_tls()) continue;
    refuse(Status(Code::kInvalidArgument, "a proxy's listen URLs must be all http or all https"));
  }
  Members members(config, std::move(*how), config.listen_client_urls.front().is_tls() ? Wanted::kHttps : Wanted::kHttp);
  if (const Status opened = members.open(config); !opened.ok()) refuse(opened);
  options.find_endpoints = [&members](asio::io_context& loop) { return members.find(loop); };
  options.refresh_interval = flags.refresh_interval;
  options.retry_delay = flags.failure_wait;
  return gateway::run(options);
}

}  // namespace cli
