#include "discovery/discovery.h"

#include <algorithm>
#include <array>
#include <asio.hpp>
#include <map>
#include <optional>
#include <set>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/json/document.h"
#include "base/log.h"
#include "base/text/clean_path.h"
#include "base/text/percent.h"
#include "base/text/quote.h"
#include "base/text/trimmed.h"
#include "client/client.h"
#include "cluster/membership.h"
#include "discovery/registry.h"
#include "net/resolve.h"
#include "net/run_until.h"
#include "net/tls/tls.h"
#include "net/tls/tls_policy.h"
#include "peer/fetch.h"
#include "rpc.pb.h"
#include "rpc/client/http_tunnel.h"
#include "wire/etcd_errors.h"

namespace discovery {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr auto kSrvWaitMax = std::chrono::seconds(30);  // for all SRV targets to resolve
constexpr auto kSrvRetryInterval = std::chrono::seconds(1);
constexpr auto kHttpTimeout = std::chrono::seconds(5);

Status invalid_discovery(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

void block_for(base::Duration duration) {
  asio::io_context loop{1};
  asio::steady_timer(loop, duration).wait();
}

// --- SRV records ---

// "10.0.0.1:2380" for "infra0.example.com.:2380".
Result<std::string> resolve_host_port(const std::string& host_port) {
  const Result<net::HostPort> parts = net::split_host_port(host_port);
  if (!parts.ok()) return parts.status();
  const Result<net::Addresses> addresses = net::resolve_blocking(parts->host);
  if (!addresses.ok()) return addresses.status();
  const std::string first = addresses->front().to_string();
  return (addresses->front().is_v6() ? "[" + first + "]" : first) + ":" + parts->port;
}

struct Service {
  std::string scheme, name;  // "https", "etcd-server-ssl"
};

// The result of looking up the SRV records of one service.
struct SrvResult {
  struct Peer {
    std::string host, url;
    bool is_self = false;
  };
  std::vector<Peer> peers;
  Status error;           // why there are no peers, or the last reason why one is missing
  size_t unresolved = 0;  // targets that are missing from `peers`
  bool has_records = false;
  bool is_complete = true;  // false: a lookup failed, so there may be more members than `peers`
};

Result<SrvResult> look_up_members(const cluster::Config& config, const Service& service) {
  SrvResult out;
  const auto fail = [&](std::string_view why) {
    out.error = Status(Code::kUnavailable, "error querying DNS SRV records for _" + service.name + " " + std::string(why));
  };
  asio::io_context loop{1};
  const auto records = net::run_blocking(loop, "srv", net::resolve_srv("_" + service.name + "._tcp." + config.discovery_srv));
  if (!records.ok()) {
    fail(records.status().text());
    out.is_complete = records.status().cause() == base::Cause::kNoSuchHost;
    return out;
  }
  out.has_records = true;
  std::map<std::string, const net::Url*> own_addresses;
  for (const net::Url& url : config.advertise_peer_urls) {
    const Result<std::string> address = resolve_host_port(url.host);
    if (address.ok()) {
      own_addresses.emplace(*address, &url);
      continue;
    }
    fail(address.status().text());
    out.is_complete = false;
    return out;
  }
  for (const net::SrvRecord& record : *records) {
    if (record.target == ".") continue;  // RFC 2782: the service is not offered
    const std::string port = ":" + std::to_string(record.port);
    const Result<std::string> address = resolve_host_port(record.target + port);
    if (!address.ok()) {
      fail(address.status().text());
      out.is_complete = false;
      ++out.unresolved;
      continue;
    }
    const std::string host = record.target.substr(0, record.target.size() - 1);  // member ids hash the URL without the dot
    const std::string url = service.scheme + "://" + host + port;
    const auto own = own_addresses.find(*address);
    const bool is_self = own != own_addresses.end();
    if (!is_self || own->second->scheme == service.scheme) {
      out.peers.push_back({host, url, is_self});
    } else if (out.is_complete) {
      fail("bootstrap at " + url + " from DNS for " + service.name + " has scheme mismatch with expected peer " +
           own->second->text);
    }
  }
  if (out.peers.empty() && out.error.ok()) fail("no record has a target");
  return out;
}

// "name=url" for each peer of `results[which]`. Other members get numbers as names. A host with as many records in both
// services runs members that listen with and without TLS, and its URLs share their names; any other record is a member of its
// own.
std::vector<std::string> name_peers(const std::array<SrvResult, 2>& results, size_t which, const std::string& own_name,
                                    std::map<std::string, size_t>& numbers) {
  std::vector<std::string> named;
  std::map<std::string, size_t> seen;
  for (const SrvResult::Peer& peer : results[which].peers) {
    if (peer.is_self) {
      named.push_back(own_name + "=" + peer.url);
      continue;
    }
    const auto count = [&peer](const SrvResult& in) { return std::ranges::count(in.peers, peer.host, &SrvResult::Peer::host); };
    const bool in_both = count(results[0]) == count(results[1]);
    const std::string identity = in_both ? peer.host + " " + std::to_string(seen[peer.host]++) : peer.url;
    const size_t number = numbers.emplace(identity, numbers.size()).first->second;
    // Our own name may be a number too.
    named.push_back(std::to_string(number) + (std::to_string(number) == own_name ? "-peer=" : "=") + peer.url);
  }
  return named;
}

// Asks for both services until no lookup fails, because a founder that skips a record founds a smaller cluster than the others.
// After kSrvWaitMax the missing records count as stale and are skipped, as etcd does, unless they are at least half of all:
// those members could found a second cluster. A joining member needs only its own record, since it checks the list against the
// running cluster. Without any record there is nothing to wait for.
Result<std::array<SrvResult, 2>> look_up_until_complete(const cluster::Config& config, const std::array<Service, 2>& services,
                                                        DiscoveryRole role) {
  const base::RealClock clock;
  const base::Instant deadline = clock.now() + kSrvWaitMax;
  for (;;) {
    std::array<SrvResult, 2> results;
    for (size_t i = 0; i < services.size(); ++i) {
      Result<SrvResult> answer = look_up_members(config, services[i]);
      if (!answer.ok()) return answer.status();
      results[i] = std::move(*answer);
    }
    const auto incomplete = std::ranges::find(results, false, &SrvResult::is_complete);
    const bool has_records = results[0].has_records || results[1].has_records;
    if (incomplete == results.end() || !has_records || role == DiscoveryRole::kObserver) return results;
    const auto has_self = [](const SrvResult& in) { return std::ranges::any_of(in.peers, &SrvResult::Peer::is_self); };
    if (config.existing_cluster && std::ranges::any_of(results, has_self)) return results;
    if (clock.now() >= deadline) {
      if (results[0].peers.size() + results[1].peers.size() > results[0].unresolved + results[1].unresolved) {
        base::log::warn("SRV discovery is still incomplete; using the members that resolve", {{"error", incomplete->error}});
        return results;
      }
      return Status(Code::kUnavailable,
                    "the DNS answer is still incomplete, and the members that did resolve must not form a smaller cluster: " +
                        std::string(incomplete->error.text()));
    }
    base::log::warn("SRV discovery is incomplete; retrying", {{"error", incomplete->error}});
    block_for(kSrvRetryInterval);
  }
}

Result<Discovered> discover_by_srv(const cluster::Config& config, DiscoveryRole role) {
  constexpr std::string_view kErrorPrefix = "error setting up initial cluster: ";
  const std::string suffix = config.discovery_srv_name.empty() ? "" : "-" + config.discovery_srv_name;
  const std::array services{Service{"https", "etcd-server-ssl" + suffix}, Service{"http", "etcd-server" + suffix}};
  const Result<std::array<SrvResult, 2>> results = look_up_until_complete(config, services, role);
  if (!results.ok()) return invalid_discovery(std::string(kErrorPrefix) + std::string(results.status().text()));
  std::string cluster, errors;
  std::map<std::string, size_t> numbers;
  for (size_t i = 0; i < services.size(); ++i) {
    const Service& service = services[i];
    const std::vector<std::string> found = name_peers(*results, i, config.name, numbers);
    const Status error = found.empty() ? (*results)[i].error : Status();
    base::log::info("get cluster for " + service.name.substr(0, service.name.size() - suffix.size()) + " SRV",
                    {{"service-scheme", service.scheme},
                     {"service-name", service.name},
                     {"server-name", config.name},
                     {"discovery-srv", config.discovery_srv},
                     {"advertise-peer-urls", net::texts(config.advertise_peer_urls)},
                     {"found-cluster", found},
                     {"error", error}});
    if (!error.ok()) errors += (errors.empty() ? "" : "\n") + std::string(error.text());
    for (const std::string& member : found) {
      base::log::info("got bootstrap from DNS for etcd-server", {{"node", member}});
      cluster += (cluster.empty() ? "" : ",") + member;
    }
  }
  if (!errors.empty()) base::log::warn("failed to resolve during SRV discovery", {{"error", errors}});
  if (cluster.empty()) return invalid_discovery(std::string(kErrorPrefix) + errors);
  const Result<net::UrlsMap> members = net::parse_urls_map(cluster);
  if (!members.ok()) return invalid_discovery(std::string(kErrorPrefix) + std::string(members.status().text()));
  if (role == DiscoveryRole::kFounder && !members->contains(config.name)) {
    return invalid_discovery(std::string(kErrorPrefix) + "cannot find local etcd member " + base::flags::quote(config.name) +
                             " in SRV records");
  }
  // The URLs have lost the final dots of the SRV targets. With a search domain appended, those names may lead elsewhere.
  std::set<std::string> targets;
  for (const SrvResult& answer : *results) {
    for (const SrvResult::Peer& peer : answer.peers) targets.insert(peer.host);
  }
  const auto resolve = [targets](std::string host_port) {
    const size_t colon = host_port.rfind(':');
    if (colon != std::string::npos && targets.contains(host_port.substr(0, colon))) host_port.insert(colon, ".");
    return resolve_host_port(host_port);
  };
  return Discovered{std::move(cluster), config.initial_cluster_token, resolve};
}

// --- an etcd as discovery service ---

class EtcdRegistry final : public Registry {
 public:
  explicit EtcdRegistry(const cluster::DiscoveryConfig& config)
      : config_(config), root_(base::clean_path("/_etcd/registry/" + config.token)), members_(root_ + "/members") {}

  // Retried before each call until it succeeds: the login may have reached no endpoint.
  Status open() {
    if (client_ != nullptr) return {};
    client::ClientConfig config;
    config.endpoints = config_.endpoints;
    config.dial_timeout = config_.dial_timeout;
    config.keepalive_time = config_.keepalive_time;
    config.keepalive_timeout = config_.keepalive_timeout;
    config.receive_bytes_max = kRegistryResponseBytesMax;
    config.tls.certificate = config_.cert;
    config.tls.key = config_.key;
    config.tls.trusted_ca = config_.cacert;
    config.tls.server_name = config_.server_name;
    config.tls.insecure_transport = config_.insecure_transport;
    config.tls.insecure_skip_verify = config_.insecure_skip_tls_verify;
    config.user = config_.user;
    config.password = config_.password;
    if (const size_t colon = config.user.find(':'); config.password.empty() && colon != std::string::npos) {
      config.password = config.user.substr(colon + 1);
      config.user.resize(colon);
    }
    config.quiet = true;
    Result<std::unique_ptr<client::Client>> client = client::Client::open(loop_, clock_, std::move(config));
    if (!client.ok()) {
      const std::string why(client.status().text());
      return wire::etcd_errors::kAuthFailed.matches(why) ? invalid_discovery(why) : client.status();
    }
    client_ = std::move(*client);
    return {};
  }

  Result<std::string> size() override {
    etcdserverpb::RangeRequest request;
    request.set_key(root_ + "/_config/size");
    etcdserverpb::RangeResponse response;
    if (Status read = call("/etcdserverpb.KV/Range", request, response); !read.ok()) return read;
    if (response.kvs().empty()) return Status(Code::kNotFound, "no size");
    return std::string(response.kvs(0).value());
  }

  Result<std::vector<Founder>> founders() override {
    etcdserverpb::RangeRequest request;
    request.set_key(members_ + "/");
    request.set_range_end(members_ + "0");  // '0' follows '/'
    etcdserverpb::RangeResponse response;
    if (Status read = call("/etcdserverpb.KV/Range", request, response); !read.ok()) return read;
    std::vector<Founder> out;
    for (const auto& pair : response.kvs()) {
      const std::string_view id = std::string_view(pair.key()).substr(std::min(members_.size() + 1, pair.key().size()));
      out.push_back({std::string(base::trimmed(id)), std::string(base::trimmed(pair.value())),
                     static_cast<uint64_t>(pair.create_revision())});
    }
    return out;
  }

  Status add(const std::string& id, const std::string& urls) override {
    etcdserverpb::PutRequest request;
    request.set_key(members_ + "/" + id);
    request.set_value(urls);
    etcdserverpb::PutResponse response;
    return call("/etcdserverpb.KV/Put", request, response);
  }

  Status remove(const std::string& id) override {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(members_ + "/" + id);
    etcdserverpb::DeleteRangeResponse response;
    return call("/etcdserverpb.KV/DeleteRange", request, response);
  }

 private:
  Status call(std::string_view method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite& response) {
    if (Status opened = open(); !opened.ok()) return with_retryable_code(opened);
    const base::Instant deadline = clock_.now() + config_.request_timeout;
    return with_retryable_code(client_->call(method, request, client::Retry::kRead, deadline, response));
  }

  // Errors of an unhealthy service are retried; errors about our request or credentials are not.
  static Status with_retryable_code(const Status& status) {
    switch (status.code()) {
      case Code::kUnknown:
      case Code::kInternal:
      case Code::kAborted:
      case Code::kCancelled:
      case Code::kResourceExhausted:
        return Status(Code::kUnavailable, std::string(status.text()));
      default:
        return status;
    }
  }

  const cluster::DiscoveryConfig& config_;
  const std::string root_, members_;
  base::RealClock clock_;
  asio::io_context loop_{1};
  std::unique_ptr<client::Client> client_;
};

// --- a service with the keys API of etcd 2 ---

// Dials through an HTTP CONNECT proxy.
class ProxyDialer final : public peer::Dialer {
 public:
  ProxyDialer(asio::io_context& loop, rpc::HttpProxy proxy, std::shared_ptr<net::TlsPolicy> tls)
      : loop_(loop), proxy_(std::move(proxy)), tls_(std::move(tls)) {}

  asio::awaitable<Result<std::unique_ptr<net::Stream>>> dial(peer::PeerUrl url, base::Instant deadline) override {
    Result<std::unique_ptr<net::Stream>> stream =
        co_await rpc::connect_via_proxy(loop_, proxy_, url.host, url.port, "etcd", deadline);
    if (!stream.ok() || !url.is_tls()) co_return stream;
    co_return net::make_tls_client(std::move(*stream), tls_->current(), url.host);
  }

 private:
  asio::io_context& loop_;
  const rpc::HttpProxy proxy_;
  const std::shared_ptr<net::TlsPolicy> tls_;
};

Result<peer::PeerUrl> to_peer_url(const net::Url& url, const std::string& original) {
  if (url.scheme != "http" && url.scheme != "https") return invalid_discovery("unsupported protocol scheme in " + original);
  const std::optional<peer::PeerUrl> parsed = peer::http_address(url);
  if (!parsed) return invalid_discovery("no host in " + original);
  return *parsed;
}

class HttpRegistry final : public Registry {
 public:
  static Result<std::unique_ptr<HttpRegistry>> open(const std::string& url, const std::string& proxy) {
    std::unique_ptr<HttpRegistry> out(new HttpRegistry);
    const Result<net::Url> parsed = net::parse_url(url);
    if (!parsed.ok()) return parsed.status();
    const Result<peer::PeerUrl> address = to_peer_url(*parsed, url);
    if (!address.ok()) return address.status();
    out->address_ = *address;
    out->root_ = base::percent_encoded(base::clean_path(parsed->path), "/");
    const Result<std::shared_ptr<net::TlsPolicy>> tls = net::TlsPolicy::open({});
    if (!tls.ok()) return tls.status();
    out->dial_options_.tls = *tls;
    if (!proxy.empty()) {
      Status used = out->use_proxy(proxy);
      if (!used.ok()) return used;
    }
    return out;
  }

  Result<std::string> size() override {
    const Result<nlohmann::json> node = request("GET", "/_config/size", "");
    if (!node.ok()) return node.status();
    return base::string_field(*node, "value");
  }

  Result<std::vector<Founder>> founders() override {
    const Result<nlohmann::json> node = request("GET", "", "");
    if (!node.ok())
      return node.status().code() == Code::kNotFound ? invalid_discovery("discovery: token not found") : node.status();
    std::vector<Founder> out;
    const auto nodes = node->find("nodes");
    if (nodes == node->end() || !nodes->is_array()) return out;
    for (const nlohmann::json& entry : *nodes) {
      const std::string key = base::string_field(entry, "key"), id = key.substr(key.rfind('/') + 1);
      const auto created = entry.find("createdIndex");
      const bool has_index = created != entry.end() && created->is_number_unsigned();
      if (id != "_config") out.push_back({id, base::string_field(entry, "value"), has_index ? created->get<uint64_t>() : 0});
    }
    return out;
  }

  Status add(const std::string& id, const std::string& urls) override {
    return request("PUT", "/" + id + "?prevExist=false", "value=" + base::percent_encoded(urls)).status();
  }

  Status remove(const std::string& id) override { return request("DELETE", "/" + id, "").status(); }

 private:
  HttpRegistry() = default;

  Status use_proxy(const std::string& text) {
    Result<net::Url> url = net::parse_url(text);
    if (!url.ok() || !url->scheme.starts_with("http")) url = net::parse_url("http://" + text);  // as Go's net/http
    const Result<peer::PeerUrl> proxy = url.ok() ? to_peer_url(*url, text) : url.status();
    if (!proxy.ok() || proxy->is_tls()) {
      const std::string why(proxy.ok() ? "connections to it are made in clear text" : proxy.status().text());
      return invalid_discovery("invalid proxy address " + base::flags::quote(text) + ": " + why);
    }
    base::log::info("running proxy with discovery", {{"proxy-url", url->text}});
    const std::string authorization = net::proxy_authorization(url->userinfo);
    if (address_.is_tls()) {
      const rpc::HttpProxy tunnel{proxy->host, proxy->port, authorization};
      make_dialer_ = [tls = dial_options_.tls, tunnel](asio::io_context& loop) {
        return std::make_unique<ProxyDialer>(loop, tunnel, tls);
      };
      return {};
    }
    // Plain HTTP requests are sent to the proxy itself, because many proxies tunnel only to port 443.
    root_ = "http://" + address_.authority + root_;
    address_.host = proxy->host;
    address_.port = proxy->port;
    if (!authorization.empty()) fields_.emplace_back("Proxy-Authorization", authorization);
    return {};
  }

  // Returns the node in the response. kNotFound: there is no such key.
  Result<nlohmann::json> request(const char* method, const std::string& subpath, std::string form) {
    peer::Question question;
    question.address = address_;
    question.method = method;
    question.target = root_ + subpath;
    question.answer_bytes_max = kRegistryResponseBytesMax;
    question.fields = fields_;
    if (!form.empty()) question.fields.emplace_back("Content-Type", "application/x-www-form-urlencoded");
    question.body = std::move(form);
    const Result<peer::Answer> answer = peer::fetch_blocking(dial_options_, std::move(question), kHttpTimeout, make_dialer_);
    if (!answer.ok()) {
      const bool is_not_http =
          answer.status().code() == Code::kInvalidArgument || answer.status().code() == Code::kResourceExhausted;
      return is_not_http ? invalid_discovery("discovery: bad discovery endpoint") : answer.status();
    }
    const nlohmann::json body = base::parse_json(answer->body);
    const bool succeeded = answer->status == 200 || answer->status == 201;
    const auto part = body.find(succeeded ? "node" : "errorCode");
    if (body.is_object() && part != body.end() && succeeded && part->is_object()) return *part;
    if (body.is_object() && part != body.end() && !succeeded && part->is_number_integer()) {
      const int64_t code = part->get<int64_t>();
      if (code == 100) return Status(Code::kNotFound, "Key not found");
      if (code == 105) return Status(Code::kAlreadyExists, "Key already exists");
      const std::string why =
          std::to_string(code) + ": " + base::string_field(body, "message") + " (" + base::string_field(body, "cause") + ")";
      return code == 300 || code == 301 ? Status(Code::kUnavailable, why) : invalid_discovery(why);
    }
    if (answer->status >= 500) return Status(Code::kUnavailable, "the service answers " + std::to_string(answer->status));
    return invalid_discovery("discovery: bad discovery endpoint");
  }

  peer::PeerUrl address_;
  std::string root_;      // the path of the keys; a full URL when a proxy is used
  http1::Fields fields_;  // of each request
  peer::DialOptions dial_options_;
  peer::MakeDialer make_dialer_;
};

Result<std::string> join(const cluster::Config& config, const std::string& id, DiscoveryRole role) {
  const std::string own = net::urls_map_text({{config.name, config.advertise_peer_urls}});
  const auto find_founders = [&](Registry& registry) {
    return role == DiscoveryRole::kObserver ? read_registry(registry, block_for) : join_registry(registry, id, own, block_for);
  };
  if (!config.discovery.endpoints.empty()) {
    base::log::info("Bootstrapping cluster using v3 discovery.");
    EtcdRegistry registry(config.discovery);
    return find_founders(registry);
  }
  const Result<std::unique_ptr<HttpRegistry>> registry = HttpRegistry::open(config.discovery.v2_url, config.discovery.v2_proxy);
  if (!registry.ok()) return registry.status();
  return find_founders(**registry);
}

}  // namespace

Result<Discovered> discover(const cluster::Config& config, DiscoveryRole role) {
  if (!config.discovery_srv.empty()) return discover_by_srv(config, role);
  if (config.existing_cluster)
    return invalid_discovery("discovery URL should not be set when joining existing initial cluster");
  const std::string& token = config.discovery.endpoints.empty() ? config.discovery.v2_url : config.discovery.token;
  const base::NodeId self = cluster::member_id(net::texts(config.advertise_peer_urls), token);
  Result<std::string> cluster = join(config, base::hex(self.value()), role);
  if (cluster.ok()) return Discovered{std::move(*cluster), token, nullptr};
  return Status(Code::kInvalidArgument, "failed to join discovery cluster (" + std::string(cluster.status().text()) + ")",
                is_full_cluster(cluster.status()) ? base::Cause::kClusterFull : base::Cause::kDiscoveryFailed);
}

bool is_discovery_failure(const Status& status) {
  return status.cause() == base::Cause::kDiscoveryFailed || is_full_cluster(status);
}

bool is_full_cluster(const Status& status) { return status.cause() == base::Cause::kClusterFull; }

}  // namespace discovery
