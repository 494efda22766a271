#include "backup/s3/blocking_http.h"

#include "net/run_until.h"
#include "net/spawn.h"
#include "net/tls/tls_policy.h"
#include "net/url.h"
#include "peer/http_client.h"

namespace backup {

using base::Code;
using base::Result;
using base::Status;

Status BlockingHttp::load_tls() {
  if (dial_options_.tls != nullptr) return {};
  net::TlsOptions options;
  options.trusted_ca_file = ca_file_;
  options.only_dials = true;
  Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(options);
  if (!policy.ok()) return policy.status();
  dial_options_.tls = std::move(*policy);
  pool_.reset();
  return {};
}

Status BlockingHttp::check(const peer::PeerUrl& address) {
  const Result<std::optional<HttpUrl>> proxy = find_proxy(variable_, address);
  if (!proxy.ok()) return proxy.status();
  return address.is_tls() ? load_tls() : Status();
}

void BlockingHttp::abort() {
  aborted_ = true;
  asio::post(loop_, [] {});  // wakes the loop
}

void BlockingHttp::pause(base::Duration time) {
  net::run_until(loop_, [this] { return aborted_.load(); }, time);
}

Result<peer::Answer> BlockingHttp::call(peer::Question question, const HttpOptions& options) {
  std::optional<HttpUrl> proxy;
  if (options.use_proxy) {
    Result<std::optional<HttpUrl>> found = find_proxy(variable_, question.address);
    if (!found.ok()) return found.status();
    proxy = std::move(*found);
  }
  if (question.address.is_tls() || (proxy && proxy->address.is_tls())) {
    if (Status loaded = load_tls(); !loaded.ok()) return loaded;
  }
  if (proxy) question.proxy = peer::Proxy{proxy->address, net::proxy_authorization(proxy->userinfo), dial_options_.tls};
  question.stall_timeout = options.stall_timeout;
  const std::string route = question.address.authority + (proxy ? " through proxy " + proxy->address.authority : "");

  // After abort() the loop never runs again, so the coroutine cannot write to `outcome`. It is destroyed with the loop.
  Outcome outcome;
  if (!aborted_) net::spawn(loop_.get_executor(), "backup request", perform(std::move(question), options.keep_alive, &outcome));
  net::run_until(loop_, [&] { return outcome.has_value() || aborted_; });
  if (!outcome) return Status(Code::kCancelled, "interrupted");
  if (outcome->ok()) return std::move(*outcome);
  if (outcome->status().cause() == base::Cause::kClosedWithoutResponse) {
    return Status(Code::kUnavailable, route + ": connection closed without a response");
  }
  return outcome->status().with_context(route);
}

asio::awaitable<void> BlockingHttp::perform(peer::Question question, bool keep_alive, Outcome* outcome) {
  if (!keep_alive) {
    outcome->emplace(co_await peer::fetch(loop_, dial_options_, std::move(question), base::Instant::max()));
    co_return;
  }
  if (pool_ == nullptr) {
    peer::PoolTimes times;
    times.probe_after = base::Duration::max();  // only members have the probing page
    pool_ =
        std::make_shared<peer::ConnectionPool>(loop_, peer::make_dialer(loop_, dial_options_), times, peer::kClientReadBytes);
  }
  outcome->emplace(co_await pool_->fetch(std::move(question), base::Instant::max()));
}

}  // namespace backup
