#include "backup/s3/blocking_http.h"

#include "base/bytes.h"
#include "base/text/percent.h"
#include "net/spawn.h"
#include "net/sys.h"
#include "net/tls/tls_policy.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kConnectionsMax = 4;  // the service, and hosts that it redirects to

http1::Fields proxy_authorization(const HttpUrl& proxy) {
  if (proxy.userinfo.empty()) return {};
  const std::string login = proxy.userinfo + (proxy.userinfo.find(':') == std::string::npos ? ":" : "");
  return {{"Proxy-Authorization", "Basic " + base::base64_encode(base::percent_decoded(login))}};
}

}  // namespace

Status BlockingHttp::load_tls() {
  if (tls_ != nullptr) return {};
  net::TlsOptions options;
  options.trusted_ca_file = ca_file_;
  options.only_dials = true;
  Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(options);
  if (policy.ok()) tls_ = std::move(*policy);
  return policy.status();
}

Status BlockingHttp::check(const peer::PeerUrl& address) {
  const Result<std::optional<HttpUrl>> proxy = find_proxy(variable_, address);
  if (!proxy.ok()) return proxy.status();
  return address.is_tls() ? load_tls() : Status();
}

// A coroutine that abort() leaves suspended is never resumed; it is destroyed with the loop.
void BlockingHttp::run(asio::awaitable<void> work) {
  if (aborted_) return;
  loop_.restart();
  if (aborted_) return;  // its stop() may have come before the restart
  net::spawn(loop_.get_executor(), "backup request", std::move(work));
  loop_.run();
}

void BlockingHttp::abort() {
  aborted_ = true;
  loop_.stop();
}

asio::awaitable<void> BlockingHttp::wait(base::Duration time) {
  asio::steady_timer timer(loop_, time);
  const auto [error] = co_await timer.async_wait(net::kAwait);
  (void)error;
}

void BlockingHttp::pause(base::Duration time) { run(wait(time)); }

Result<peer::Answer> BlockingHttp::call(peer::Question question, const HttpOptions& options) {
  Exchange exchange{std::move(question), std::nullopt, options.stall_timeout, std::nullopt};
  const peer::PeerUrl& address = exchange.question.address;
  const std::string origin = address.scheme + "://" + address.authority;
  if (options.use_proxy) {
    Result<std::optional<HttpUrl>> proxy = find_proxy(variable_, address);
    if (!proxy.ok()) return proxy.status();
    exchange.proxy = std::move(*proxy);
  }
  if (address.is_tls() || (exchange.proxy && exchange.proxy->address.is_tls())) {
    if (Status loaded = load_tls(); !loaded.ok()) return loaded;
  }
  if (exchange.proxy && !address.is_tls()) {  // without a tunnel, the proxy forwards each request
    exchange.question.target.insert(0, origin);
    for (auto& field : proxy_authorization(*exchange.proxy)) exchange.question.fields.push_back(std::move(field));
  }
  if (connections_.size() >= kConnectionsMax && !connections_.contains(origin)) connections_.clear();
  std::unique_ptr<Connection>& connection = connections_[origin];
  if (connection == nullptr) {
    peer::DialOptions dial_options;
    dial_options.tls = tls_;
    connection = std::make_unique<Connection>(peer::make_dialer(loop_, std::move(dial_options)), timers_);
  }
  run(perform(&connection->client, &exchange));
  if (!exchange.result) return Status(Code::kCancelled, "interrupted");
  const Status& status = exchange.result->status();
  if (!status.ok() || !options.keep_alive) connections_.erase(origin);
  if (status.ok()) return std::move(*exchange.result);
  const std::string route = address.authority + (exchange.proxy ? " through proxy " + exchange.proxy->address.authority : "");
  if (status.code() == Code::kOutOfRange) return Status(Code::kUnavailable, route + ": connection closed without a response");
  return Status(status.code(), route + ": " + std::string(status.text()));
}

asio::awaitable<void> BlockingHttp::perform(peer::HttpClient* client, Exchange* exchange) {
  Status connected;
  if (!client->is_open()) connected = co_await connect(client, exchange);
  if (connected.ok()) {
    Result<peer::Answer> answer = co_await client->exchange(&exchange->question, exchange->stall_timeout);
    exchange->result.emplace(std::move(answer));
  } else {
    exchange->result.emplace(connected);
  }
  timers_.stop();  // its pending wait would keep the loop running
}

asio::awaitable<Status> BlockingHttp::connect(peer::HttpClient* client, const Exchange* exchange) {
  const peer::PeerUrl& address = exchange->question.address;
  peer::PeerUrl first_hop = exchange->proxy ? exchange->proxy->address : address;
  Status opened = co_await client->open(std::move(first_hop), clock_.now() + exchange->stall_timeout);
  if (!opened.ok() || !exchange->proxy || !address.is_tls()) co_return opened;
  http1::Fields fields = proxy_authorization(*exchange->proxy);
  co_return co_await client->tunnel(address, std::move(fields), tls_->current(), exchange->stall_timeout);
}

}  // namespace backup
