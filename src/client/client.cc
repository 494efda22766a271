#include "client/client.h"

#include <algorithm>
#include <array>
#include <asio.hpp>
#include <cstdio>

#include "base/log.h"
#include "base/rng.h"
#include "base/text/scheme.h"
#include "base/verify.h"
#include "client/retry.h"
#include "net/run_until.h"
#include "net/spawn.h"
#include "net/timeout.h"
#include "net/url.h"
#include "net/wake.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"
#include "rpc/snapshot_login.h"
#include "wire/etcd_errors.h"

namespace client {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr std::chrono::seconds kKeepaliveMin(10);  // gRPC's lower bound for a client
constexpr std::chrono::hours kDialTimeoutMax(24);  // so that a deadline cannot overflow
constexpr base::Duration kLoginExtraTimeStep = std::chrono::seconds(5), kLoginExtraTimeMax = std::chrono::seconds(30);
constexpr std::string_view kApiVersion = "3.7";
constexpr std::string_view kAuthenticate = "/etcdserverpb.Auth/Authenticate";
constexpr size_t kReceiveBytesMax = 0x7fffffff;
constexpr size_t kAttemptsMax = 100;
constexpr base::Duration kRetryPause = std::chrono::milliseconds(25), kRetryJitter = kRetryPause / 10;
constexpr char kDeadlineText[] = "context deadline exceeded";

// After "etcdserver: ". What is not here reaches the user as `rpc error: ...`, whatever it begins with.
constexpr auto kCatalogue = std::to_array<std::string_view>({
    "key is not provided",
    "key not found",
    "value is provided",
    "lease is provided",
    "too many operations in txn request",
    "duplicate key given in txn request",
    "invalid sort option",
    "mvcc: required revision has been compacted",
    "mvcc: required revision is a future revision",
    "mvcc: database space exceeded",
    "requested lease not found",
    "lease already exists",
    "too large lease TTL",
    "member ID already exist",
    "Peer URLs already exists",
    "re-configuration failed due to not enough started members",
    "given member URLs are invalid",
    "member not found",
    "can only promote a learner member",
    "can only promote a learner member which is in sync with leader",
    "too many learner members in cluster",
    "cluster ID mismatch",
    "request is too large",
    "too many requests",
    "root user does not exist",
    "root user does not have root role",
    "user name already exists",
    "user name is empty",
    "user name not found",
    "role name already exists",
    "role name not found",
    "role name is empty",
    "authentication failed, invalid user ID or password",
    "permission denied",
    "role is not granted to the user",
    "permission is not granted to the role",
    "authentication is not enabled",
    "invalid auth token",
    "invalid auth management",
    "revision of auth store is old",
    "no leader",
    "not leader",
    "leader changed",
    "not capable",
    "server stopped",
    "request timed out",
    "request timed out, possibly due to previous leader failure",
    "request timed out, possibly due to connection lost",
    "unhealthy cluster",
    "corrupt cluster",
    "rpc not supported for learner",
    "bad leader transferee",
    "wrong downgrade target version format",
    "invalid downgrade target version",
    "cluster version not found during downgrade",
    "cluster has a downgrade job in progress",
    "no inflight downgrade job",
});

std::string peer_text(const rpc::CallPeer& peer) {
  if (peer.remote.empty()) return "Peer{Addr: <nil>, LocalAddr: <nil>, AuthInfo: <nil>}";
  return "Peer{Addr: '" + peer.remote + "', LocalAddr: '" + peer.local + "', AuthInfo: '" + (peer.tls ? "tls" : "insecure") +
         "'}";
}

std::string_view authority_of(std::string_view endpoint) {
  if (const std::optional<base::SchemeCut> url = base::cut_scheme(endpoint)) return url->rest;
  return net::split_scheme(endpoint).rest;
}

rpc::ChannelOptions channel_options(const ClientConfig& config, std::shared_ptr<net::TlsPolicy> tls) {
  rpc::ChannelOptions options;
  options.endpoints = with_scheme(config.endpoints, tls != nullptr);
  if (config.dial_timeout.count() > 0) options.dial_timeout = std::min<base::Duration>(config.dial_timeout, kDialTimeoutMax);
  if (config.keepalive_time.count() > 0) {
    options.keepalive_time = std::max<base::Duration>(config.keepalive_time, kKeepaliveMin);
  }
  if (config.keepalive_timeout.count() > 0) options.keepalive_timeout = config.keepalive_timeout;
  options.message_bytes_max = config.receive_bytes_max > 0 ? config.receive_bytes_max : kReceiveBytesMax;
  if (config.send_bytes_max > 0) options.send_bytes_max = config.send_bytes_max;
  options.tls = std::move(tls);
  options.on_dialed = config.on_dialed;
  options.on_waiting = config.on_waiting;
  options.dialer = config.dialer;
  options.tls_server_name = config.tls.server_name;
  return options;
}

}  // namespace

bool is_catalogued(std::string_view text) {
  if (!text.starts_with(wire::kServerPrefix)) return false;
  return std::find(kCatalogue.begin(), kCatalogue.end(), wire::without_server_prefix(text)) != kCatalogue.end();
}

std::string rpc_error_text(const Status& status) {
  return "rpc error: code = " + std::string(base::code_name(status.code())) + " desc = " + std::string(status.text());
}

Status in_words(const Status& status, bool deadline_passed) {
  if (status.ok() || is_catalogued(status.text())) return status;
  const bool is_cancelled = status.code() == Code::kDeadlineExceeded || status.code() == Code::kCancelled;
  if (deadline_passed && is_cancelled) return Status(Code::kDeadlineExceeded, kDeadlineText);
  return Status(status.code(), rpc_error_text(status));
}

// Calls in flight keep the Impl alive.
class Client::Impl : public std::enable_shared_from_this<Client::Impl> {
 public:
  Impl(asio::io_context& loop, const base::Clock& clock, ClientConfig config, std::shared_ptr<net::TlsPolicy> tls)
      : loop_(loop),
        clock_(clock),
        config_(std::move(config)),
        channel_(loop, clock, channel_options(config_, std::move(tls))),
        rng_(static_cast<uint64_t>(clock.unix_ns())) {
    char address[24];
    std::snprintf(address, sizeof address, "%p", static_cast<const void*>(this));
    target_ = std::string("etcd-endpoints://") + address + "/" + std::string(authority_of(config_.endpoints[0]));
    token_ = config_.token;
  }

  // Calls in flight share this object, and the channel holds them, so they must be dropped before it can be destroyed.
  void abandon() {
    abandoned_ = true;
    renewing_.clear();
    channel_.close();
  }

  void start(std::string_view method, std::string request, Retry retry, Deadline deadline, Done done,
             size_t response_bytes_max = SIZE_MAX) {
    Operation operation = retry == Retry::kRead ? Operation::kRead : Operation::kWrite;
    if (method == kAuthenticate) operation = Operation::kLogin;
    attempt(std::make_shared<Call>(
        Call{std::string(method), std::move(request), operation, deadline, std::move(done), response_bytes_max}));
  }

  void login(Done done, Deadline deadline = std::nullopt) {
    etcdserverpb::AuthenticateRequest request;
    request.set_name(config_.user);
    request.set_password(config_.password);
    if (config_.dial_timeout.count() > 0) {
      deadline = std::min(deadline.value_or(base::Instant::max()), clock_.now() + config_.dial_timeout + login_extra_time_);
    }
    auto then = [self = shared_from_this(), done = std::move(done)](Result<std::string> answer) {
      // The limit stays short at first, so that a member that hangs is soon left, but a slow cluster gets to answer.
      if (answer.status().code() == Code::kDeadlineExceeded) {
        self->login_extra_time_ = std::min(self->login_extra_time_ + kLoginExtraTimeStep, kLoginExtraTimeMax);
      } else if (answer.ok()) {
        self->login_extra_time_ = base::Duration(0);
      }
      if (!answer.ok() && wire::etcd_errors::kAuthNotEnabled.matches(answer.status())) {
        self->token_.clear();
        ++self->logins_;
        return done(std::string());
      }
      etcdserverpb::AuthenticateResponse response;
      if (answer.ok() && !response.ParseFromString(*answer))
        answer = Status(Code::kInternal, "invalid response to Authenticate");
      if (answer.ok()) self->token_ = response.token();
      if (answer.ok()) ++self->logins_;
      done(std::move(answer));
    };
    start(kAuthenticate, request.SerializeAsString(), Retry::kWrite, deadline, std::move(then));
  }

  // For a call that was refused with the token of login number `login_before`: one login for all such calls.
  void renew(uint64_t login_before, Deadline deadline, Done done) {
    if (login_before != logins_) return done(std::string());
    renewing_.push_back(std::move(done));
    if (renewing_.size() > 1) return;
    const auto answer_all = [self = shared_from_this()](const Result<std::string>& answer) {
      for (const Done& waiting : std::exchange(self->renewing_, {})) waiting(answer);
    };
    login(answer_all, deadline);
  }

  bool has_password() const { return config_.token.empty() && !config_.user.empty() && !config_.password.empty(); }
  bool logs_in() const { return token_.empty() && has_password(); }

  rpc::CallOptions call_options(Deadline deadline) const {
    rpc::CallOptions options;
    options.deadline = deadline;
    options.wait_for_ready = true;
    options.metadata.add("client-api-version", std::string(kApiVersion));
    if (!token_.empty()) options.metadata.add("token", token_);
    return options;
  }

  asio::io_context& loop() { return loop_; }
  rpc::Channel& channel() { return channel_; }
  const std::string& token() const { return token_; }

 private:
  struct Call {
    std::string method, request;
    Operation operation;
    Deadline deadline;
    Done done;
    size_t response_bytes_max = SIZE_MAX;
    size_t failures = 0;
    uint64_t login = 0;  // logins_ when the latest attempt began
  };

  void attempt(const std::shared_ptr<Call>& call) {
    if (abandoned_) return;
    if (call->deadline && *call->deadline <= clock_.now()) return fail(call, Status(Code::kDeadlineExceeded, kDeadlineText));
    rpc::CallOptions options = call_options(call->deadline);
    options.message_bytes_max = call->response_bytes_max;
    // Go members among the endpoints lack our own services.
    if (!call->method.starts_with("/etcdserverpb.")) options.search = std::make_shared<rpc::MethodSearch>();
    if (config_.only_for_snapshot) options.metadata.append(rpc::kSnapshotLoginField, "true");
    if (!config_.quiet) options.peer = std::make_shared<rpc::CallPeer>();
    call->login = logins_;
    auto then = [self = shared_from_this(), call, peer = options.peer](Result<std::string> answer) {
      if (self->abandoned_) return;
      const bool is_too_long = call->response_bytes_max != SIZE_MAX && answer.status().code() == Code::kResourceExhausted;
      if (answer.ok() || is_too_long) return call->done(std::move(answer));
      if (peer != nullptr) self->log_failure(*call, *peer, answer.status());
      self->recover(call, answer.status());
    };
    channel_.unary(call->method, call->request, std::move(options), std::move(then));
  }

  void log_failure(const Call& call, const rpc::CallPeer& peer, const Status& failure) const {
    base::log::write_named(config_.logger, base::log::Level::kWarn, "retrying of unary invoker failed",
                           {{"target", target_},
                            {"peer", peer_text(peer)},
                            {"method", call.method},
                            {"attempt", call.failures},
                            {"error", rpc_error_text(failure)}});
  }

  void recover(const std::shared_ptr<Call>& call, const Status& failure) {
    const Alternatives alternatives{.new_token = has_password(), .other_endpoint = config_.endpoints.size() > 1};
    const Recovery recovery = recovery_after(call->operation, failure, alternatives);
    if (++call->failures == kAttemptsMax || recovery == Recovery::kEnd) {
      // The server's timer may expire before ours, so the clock is not consulted.
      return fail(call, in_words(failure, call->deadline.has_value()));
    }
    if (recovery == Recovery::kRepeat) return repeat(call);
    renew(call->login, call->deadline, [self = shared_from_this(), call](const Result<std::string>& login) {
      // A shared login may have had an earlier deadline than this call.
      if (login.ok() || login.status().code() == Code::kDeadlineExceeded) return self->repeat(call);
      self->fail(call, login.status());
    });
  }

  // The channel takes the endpoints in turn, so a call pauses only after it has tried a majority of them.
  void repeat(const std::shared_ptr<Call>& call) {
    if (call->failures % (config_.endpoints.size() / 2 + 1) != 0) return attempt(call);
    base::Duration pause = kRetryPause - kRetryJitter + base::Duration(rng_.below(2 * kRetryJitter.count()));
    if (call->deadline) pause = std::min(pause, *call->deadline - clock_.now());
    const auto timer = std::make_shared<asio::steady_timer>(loop_, pause);
    timer->async_wait([self = shared_from_this(), call, timer](const asio::error_code&) { self->attempt(call); });
  }

  // Posted, because a call whose deadline has passed fails inside start().
  void fail(const std::shared_ptr<Call>& call, const Status& error) {
    asio::post(loop_, [self = shared_from_this(), call, error] {
      if (!self->abandoned_) call->done(error);
    });
  }

  asio::io_context& loop_;
  const base::Clock& clock_;
  const ClientConfig config_;
  rpc::Channel channel_;
  base::Rng rng_;
  std::string target_, token_;
  base::Duration login_extra_time_{0};  // after logins that timed out
  uint64_t logins_ = 0;     // that succeeded
  bool abandoned_ = false;  // the Client is destroyed; its callers get no callbacks
  std::vector<Done> renewing_;
};

Client::Client(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}
Client::~Client() { impl_->abandon(); }

rpc::CallOptions Client::stream_options(bool need_leader) const {
  rpc::CallOptions options = impl_->call_options(std::nullopt);
  if (need_leader) options.metadata.add("hasleader", "true");
  return options;
}

bool Client::wants_new_token(const Status& failure) const { return impl_->has_password() && is_token_refusal(failure); }

asio::awaitable<Status> Client::renew_token() {
  if (!impl_->has_password()) co_return Status();
  struct Renewal {
    explicit Renewal(asio::io_context& loop) : over(loop) {}
    net::Wake over;
    Status status;
  };
  const auto renewal = std::make_shared<Renewal>(impl_->loop());
  impl_->login([renewal](const Result<std::string>& answer) {
    renewal->status = answer.status();
    renewal->over.notify();
  });
  co_await renewal->over.wait();
  co_return renewal->status;
}

rpc::Channel& Client::channel() { return impl_->channel(); }
const std::string& Client::token() const { return impl_->token(); }

Result<std::unique_ptr<Client>> Client::open(asio::io_context& loop, const base::Clock& clock, ClientConfig config) {
  VERIFY(!config.endpoints.empty());
  Result<std::shared_ptr<net::TlsPolicy>> tls = open_tls(config.tls, config.endpoints[0]);
  if (!tls.ok()) return tls.status();
  auto impl = std::make_shared<Impl>(loop, clock, std::move(config), std::move(*tls));
  if (impl->logs_in()) {
    bool answered = false;
    Status login;
    impl->login([&](Result<std::string> answer) {
      answered = true;
      login = answer.status();
    });
    net::run_until(loop, [&] { return answered; });
    // Codes other than kInvalidArgument tell the caller that the files were right.
    if (login.code() == Code::kDeadlineExceeded) return login;
    if (!login.ok()) return Status(Code::kUnavailable, std::string(login.text()));
  }
  return std::unique_ptr<Client>(new Client(std::move(impl)));
}

void Client::unary(std::string_view method, std::string request, Retry retry, Deadline deadline, Done done,
                   size_t response_bytes_max) {
  impl_->start(method, std::move(request), retry, deadline, std::move(done), response_bytes_max);
}

Result<std::string> Client::call(std::string_view method, std::string request, Retry retry, Deadline deadline) {
  bool answered = false;
  Result<std::string> result = std::string();
  unary(method, std::move(request), retry, deadline, [&](Result<std::string> answer) {
    answered = true;
    result = std::move(answer);
  });
  net::run_until(impl_->loop(), [&] { return answered; });
  return result;
}

Status Client::call(std::string_view method, const google::protobuf::MessageLite& request, Retry retry, Deadline deadline,
                    google::protobuf::MessageLite& response) {
  const std::string bytes = request.SerializeAsString();
  const Result<std::string> answer = call(method, bytes, retry, deadline);
  if (answer.status().code() == Code::kInternal) {
    const std::unique_ptr<google::protobuf::MessageLite> sent(request.New());
    if (!sent->ParseFromString(bytes)) {
      return in_words(Status(Code::kInternal, "grpc: error while marshaling: string field contains invalid UTF-8"), false);
    }
  }
  if (!answer.ok()) return answer.status();
  if (response.ParseFromString(*answer)) return Status();
  return in_words(Status(Code::kInternal, "grpc: failed to unmarshal the received message"), false);
}

namespace {

struct Download {
  std::string method, request;
  Client::Deadline deadline;
  std::function<Status(std::string)> on_message;
  std::optional<base::Duration> stall_max;
  asio::io_context& loop;
  bool began = false, finished = false;
  Status result;
};

asio::awaitable<Status> read_all(Client& client, Download& download) {
  rpc::CallOptions options = client.stream_options(false);
  options.deadline = download.deadline;
  Result<std::unique_ptr<rpc::ClientStream>> stream = co_await client.channel().stream(download.method, std::move(options));
  if (!stream.ok()) co_return stream.status();
  Status status = co_await (*stream)->write(download.request);
  (*stream)->half_close();
  while (status.ok()) {
    std::optional<net::Timeout> stall;
    if (download.stall_max) {
      stall.emplace(download.loop, base::RealClock().now() + *download.stall_max, [&stream] { (*stream)->cancel(); });
    }
    Result<std::optional<std::string>> message = co_await (*stream)->read();
    status = message.status();
    if (!status.ok() || !message->has_value()) break;
    download.began = true;
    status = download.on_message(std::move(**message));
  }
  co_return status;
}

asio::awaitable<void> run_download(Client& client, Download& download) {
  download.result = co_await read_all(client, download);
  if (!download.began && client.wants_new_token(download.result)) {
    const Status renewed = co_await client.renew_token();
    if (renewed.ok()) download.result = co_await read_all(client, download);
  }
  download.finished = true;
}

}  // namespace

Status Client::read_stream(std::string_view method, const google::protobuf::MessageLite& request, Deadline deadline,
                           std::function<Status(std::string)> on_message, std::optional<base::Duration> stall_max) {
  Download download{
      std::string(method), request.SerializeAsString(), deadline, std::move(on_message), stall_max, impl_->loop(), false, false,
      {}};
  net::spawn(impl_->loop().get_executor(), "ctl stream", run_download(*this, download));
  net::run_until(impl_->loop(), [&] { return download.finished; });
  return in_words(download.result, deadline.has_value());
}

}  // namespace client
