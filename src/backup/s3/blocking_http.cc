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

// After abort() the loop never runs again, so the coroutine cannot write to `outcome`. It is destroyed with the loop.
template <typename T>
Result<T> BlockingHttp::run(asio::awaitable<void> work, std::optional<Result<T>>& outcome) {
  if (!aborted_) net::spawn(loop_.get_executor(), "backup request", std::move(work));
  net::run_until(loop_, [&] { return outcome.has_value() || aborted_; });
  if (!outcome) return Status(Code::kCancelled, "interrupted");
  return std::move(*outcome);
}

// A response whose body stays in the connection until it is read.
class BlockingHttp::Download final : public Source, public std::enable_shared_from_this<Download> {
 public:
  Download(BlockingHttp& http, peer::Question question)
      : http_(http), question_(std::move(question)), dialer_(peer::make_dialer(http.loop_, http.dial_options_)) {}

  static asio::awaitable<void> start(std::shared_ptr<Download> self, Outcome* outcome) {
    Result<peer::Answer> answer = co_await self->request();
    outcome->emplace(answer.ok() ? std::move(answer) : transport_error(answer.status()));
  }

  Result<std::string> read(size_t n) override {
    std::optional<Result<std::string>> outcome;
    return http_.run(receive(shared_from_this(), n, &outcome), outcome);
  }

 private:
  static Status transport_error(const Status& error) {
    return error.code() == Code::kDeadlineExceeded ? error : Status(Code::kUnavailable, std::string(error.text()));
  }

  asio::awaitable<Result<peer::Answer>> request() {
    Status sent = co_await client_.open_for(&question_, base::Instant::max());
    if (sent.ok()) sent = co_await client_.send(&question_);
    if (!sent.ok()) co_return sent;
    const Result<http1::Event> head = co_await client_.next(question_.stall_timeout);
    if (!head.ok()) co_return head.status();
    if (client_.head().status != 200) co_return co_await client_.answer(question_.stall_timeout, question_.answer_bytes_max);
    peer::Answer answer;
    answer.status = client_.head().status;
    answer.fields = client_.head().fields;
    co_return answer;
  }

  static asio::awaitable<void> receive(std::shared_ptr<Download> self, size_t n, std::optional<Result<std::string>>* outcome) {
    std::string bytes;
    for (;;) {
      const std::string_view taken = self->unread_.substr(0, n - bytes.size());
      bytes += taken;
      self->unread_.remove_prefix(taken.size());
      if (bytes.size() == n || self->ended_) break;
      const Result<http1::Event> event = co_await self->client_.next(self->question_.stall_timeout);
      if (!event.ok()) {
        outcome->emplace(transport_error(event.status()));
        co_return;
      }
      if (*event == http1::Event::kBody) self->unread_ = self->client_.body();
      self->ended_ = *event == http1::Event::kEnd;
    }
    outcome->emplace(std::move(bytes));
  }

  BlockingHttp& http_;
  const peer::Question question_;
  const std::unique_ptr<peer::Dialer> dialer_;
  base::RealClock clock_;
  net::TimerQueue timers_{http_.loop_, clock_};
  peer::HttpClient client_{*dialer_, timers_};
  std::string_view unread_;  // in the client's buffer
  bool ended_ = false;
};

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

Result<peer::Answer> BlockingHttp::call(peer::Question question, const HttpOptions& options, std::shared_ptr<Source>* body) {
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

  Outcome outcome;
  const auto download = body == nullptr ? nullptr : std::make_shared<Download>(*this, question);
  Result<peer::Answer> answer =
      run(body == nullptr ? perform(std::move(question), options.keep_alive, &outcome) : Download::start(download, &outcome),
          outcome);
  if (body != nullptr && answer.ok() && answer->status == 200) *body = download;
  if (answer.ok() || !outcome) return answer;
  if (answer.status().cause() == base::Cause::kClosedWithoutResponse) {
    return Status(Code::kUnavailable, route + ": connection closed without a response");
  }
  return answer.status().with_context(route);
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
