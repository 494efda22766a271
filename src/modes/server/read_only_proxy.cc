#include "modes/server/read_only_proxy.h"

#include <algorithm>
#include <array>

#include "base/brief_log.h"
#include "base/json/document.h"
#include "base/log.h"
#include "cli/notify.h"
#include "cli/stop_signal.h"
#include "net/listener.h"
#include "net/spawn.h"
#include "net/sys.h"
#include "net/timer_wait.h"
#include "peer/http_client.h"
#include "rpc/server.h"

namespace cli {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr auto kDialTimeout = std::chrono::seconds(5);  // includes the TLS handshake
constexpr auto kDrainTimeout = std::chrono::seconds(1);
constexpr size_t kReadBytes = 16u << 10;
constexpr size_t kReservedDescriptors = 24;         // for the event loop, the log and DNS lookups
constexpr uint32_t kStreamsPerConnectionMax = 250;  // as in Go; each stream needs its own connection to a member
constexpr const char* kEndpointsPage = "/v2/config/local/proxy";

// Hop-by-hop headers are not forwarded. The HTTP writer adds the ones it needs.
bool is_hop_by_hop(std::string_view name) {
  constexpr std::array<std::string_view, 11> kNames{
      "connection",        "keep-alive", "proxy-authenticate", "proxy-authorization", "proxy-connection", "te", "trailer",
      "transfer-encoding", "upgrade",    "content-length",     "http2-settings"};
  return std::ranges::count(kNames, name) > 0;
}

// Restores the case of a header name, as in "X-Etcd-Index": the parser lowercases it, and scripts match it literally.
std::string canonical_header_name(std::string name) {
  for (size_t i = 0; i < name.size(); ++i) {
    if (i == 0 || name[i - 1] == '-') name[i] = static_cast<char>(std::toupper(static_cast<unsigned char>(name[i])));
  }
  return name;
}

rpc::HttpResponse json_response(int status, const nlohmann::json& body) {
  rpc::HttpResponse out;
  out.status = status;
  out.headers.add("Content-Type", "application/json");
  out.body = base::dump_json(body);
  return out;
}

class ReadOnlyProxy {
 public:
  explicit ReadOnlyProxy(ReadOnlyProxyOptions options)
      : options_(std::move(options)), refresh_timer_(loop_), dialer_(peer::make_dialer(loop_, options_.members)) {}
  int run();

 private:
  struct Endpoint {
    std::string text;
    peer::PeerUrl url;
    base::Instant failed_until;
  };

  Status listen();
  asio::awaitable<Status> refresh();
  asio::awaitable<void> keep_refreshing();
  void serve(std::shared_ptr<rpc::HttpCall> call);
  std::vector<Endpoint> endpoints_to_try();
  void mark_failed(const Endpoint& endpoint, const Status& error);
  asio::awaitable<void> forward(std::shared_ptr<rpc::HttpCall> call);
  asio::awaitable<Status> forward_to(std::shared_ptr<rpc::HttpCall> call, peer::PeerUrl url);
  asio::awaitable<void> run_until_signal();

  const ReadOnlyProxyOptions options_;
  base::RealClock clock_;
  asio::io_context loop_{1};
  net::TimerQueue timers_{loop_, clock_};
  asio::steady_timer refresh_timer_;
  const std::unique_ptr<peer::Dialer> dialer_;
  size_t next_endpoint_ = 0;
  std::vector<Endpoint> endpoints_;
  std::unique_ptr<rpc::Server> server_;
  int exit_code_ = 0;
  int stop_signal_ = 0;
};

asio::awaitable<Status> ReadOnlyProxy::refresh() {
  const Result<std::vector<std::string>> found = co_await options_.find_endpoints(loop_);
  if (!found.ok()) co_return found.status();
  std::vector<Endpoint> endpoints;
  for (const std::string& text : *found) {
    std::optional<peer::PeerUrl> url = peer::parse_peer_url(text);
    if (!url) continue;
    const auto known = std::ranges::find(endpoints_, text, &Endpoint::text);
    const base::Instant failed_until = known == endpoints_.end() ? base::Instant() : known->failed_until;
    endpoints.push_back({text, std::move(*url), failed_until});
  }
  if (endpoints.empty()) co_return Status(Code::kUnavailable, "no member has a client URL");
  endpoints_ = std::move(endpoints);
  co_return Status();
}

asio::awaitable<void> ReadOnlyProxy::keep_refreshing() {
  for (;;) {
    refresh_timer_.expires_after(std::max<base::Duration>(options_.refresh_interval, std::chrono::milliseconds(10)));
    const bool is_due = co_await net::await_expiry(refresh_timer_);
    if (!is_due) co_return;
    const Status refreshed = co_await refresh();
    if (refreshed.ok()) {
      base::log::notice_end("member list", "the member list is refreshed again");
    } else {
      base::log::warn("failed to refresh the member list; keeping the previous one",
                      {{"error", refreshed}, base::log::begins("member list")});
    }
  }
}

// --- requests ---

void ReadOnlyProxy::serve(std::shared_ptr<rpc::HttpCall> call) {
  const rpc::HttpRequest& request = call->request();
  if (request.method != "GET") {
    rpc::HttpResponse refusal;
    refusal.status = 501;
    return call->finish(std::move(refusal));
  }
  if (request.target == kEndpointsPage) {
    std::vector<std::string> urls;
    for (const Endpoint& endpoint : endpoints_) urls.push_back(endpoint.text);
    return call->finish(json_response(200, {{"endpoints", urls}}));
  }
  net::spawn(loop_.get_executor(), "read-only proxy", forward(std::move(call)));
}

// Round robin, with recently failed members last.
std::vector<ReadOnlyProxy::Endpoint> ReadOnlyProxy::endpoints_to_try() {
  std::vector<Endpoint> out = endpoints_;
  std::ranges::rotate(out, out.begin() + static_cast<ptrdiff_t>(next_endpoint_++ % out.size()));
  std::ranges::stable_partition(out, [now = clock_.now()](const Endpoint& endpoint) { return endpoint.failed_until <= now; });
  return out;
}

void ReadOnlyProxy::mark_failed(const Endpoint& endpoint, const Status& error) {
  base::log::warn("a member did not answer", {{"endpoint", endpoint.text}, {"error", error}, base::log::begins(endpoint.text)});
  const auto known = std::ranges::find(endpoints_, endpoint.text, &Endpoint::text);
  if (known != endpoints_.end()) known->failed_until = clock_.now() + options_.failure_wait;
}

asio::awaitable<void> ReadOnlyProxy::forward(std::shared_ptr<rpc::HttpCall> call) {
  const std::vector<Endpoint> endpoints = endpoints_to_try();
  for (const Endpoint& endpoint : endpoints) {
    const Status status = co_await forward_to(call, endpoint.url);
    if (status.ok()) base::log::notice_end(endpoint.text, endpoint.text + " answers again");
    if (status.ok() || call->closed()) co_return;
    if (status.code() != Code::kResourceExhausted) mark_failed(endpoint, status);
  }
  const std::string message = "httpproxy: unable to get response from " + std::to_string(endpoints.size()) + " endpoint(s)";
  call->finish(json_response(502, {{"message", message}}));
}

// The request as the member gets it, on a connection of its own.
peer::Question forwarded_request(const rpc::HttpRequest& request, const peer::PeerUrl& url) {
  constexpr std::string_view kForwarded = "x-forwarded-for";
  peer::Question question;
  question.address = url;
  question.method = request.method;
  question.target = request.target;
  question.body = request.body;
  std::string forwarded;
  for (const auto& [name, value] : request.headers.fields()) {
    if (name == "host") {
      question.address.authority = value;
    } else if (name == kForwarded) {
      forwarded += value + ", ";
    } else if (!is_hop_by_hop(name)) {
      question.fields.emplace_back(name, value);
    }
  }
  question.fields.emplace_back(kForwarded, forwarded + request.peer.substr(0, request.peer.rfind(':')));
  question.fields.emplace_back("Connection", "close");
  return question;
}

// On an error nothing was sent to the client yet, so another member can be tried.
asio::awaitable<Status> ReadOnlyProxy::forward_to(std::shared_ptr<rpc::HttpCall> call, peer::PeerUrl url) {
  const peer::Question question = forwarded_request(call->request(), url);
  const auto member = std::make_shared<peer::HttpClient>(*dialer_, timers_, kReadBytes);
  const base::Instant connected_by = clock_.now() + kDialTimeout;
  member->set_deadline(connected_by);
  Status status = co_await member->open(url, connected_by);
  if (!status.ok()) co_return status;
  member->set_deadline(base::Instant::max());  // a watch may wait for any time
  call->on_closed([member] { member->close(); });
  status = co_await member->send(&question);

  bool response_started = false;
  while (status.ok()) {
    const Result<http1::Event> event = co_await member->next(base::Duration::max());
    if (!event.ok()) {
      status = event.status();
    } else if (*event == http1::Event::kHead) {
      rpc::Metadata fields;
      for (const auto& [name, value] : member->head().fields) {
        if (!is_hop_by_hop(name) && name != "date") fields.add(canonical_header_name(name), value);
      }
      call->begin(member->head().status, std::move(fields));
      response_started = true;
    } else if (*event == http1::Event::kBody) {
      std::string part(member->body());
      status = co_await call->write(std::move(part));
    } else {
      call->end();
      break;
    }
  }
  member->close();
  // A truncated response is left unfinished, so that the client notices.
  co_return response_started ? Status() : status;
}

// --- the process ---

Status ReadOnlyProxy::listen() {
  rpc::ServerOptions options;
  options.connections_max = std::max<size_t>(1, (net::descriptor_limit() - kReservedDescriptors) / 2);
  options.concurrent_streams_max = kStreamsPerConnectionMax;
  server_ = std::make_unique<rpc::Server>(loop_, std::vector<asio::io_context*>(), clock_, options);
  server_->set_http_handler([this](std::shared_ptr<rpc::HttpCall> call) { serve(std::move(call)); });
  for (const net::Url& url : options_.listen_urls) {
    rpc::ServerOptions url_options = options;
    if (url.is_tls()) url_options.tls = options_.tls;
    if (url.is_tls() && url_options.tls == nullptr) {
      return Status(Code::kInvalidArgument,
                    "TLS key/cert (--cert-file, --key-file) must be provided for client url " + url.text);
    }
    const Result<uint16_t> port = url.is_unix() ? Result<uint16_t>(0) : url.port_number();
    if (!port.ok()) return port.status();
    const Status listening = url.is_unix() ? server_->listen_unix(url.address(), std::move(url_options))
                                           : server_->listen_tcp(url.hostname(), *port, std::move(url_options));
    if (!listening.ok()) return listening;
  }
  return {};
}

asio::awaitable<void> ReadOnlyProxy::run_until_signal() {
  Status opened = co_await refresh();
  if (opened.ok()) opened = listen();
  if (!opened.ok()) {
    base::log::error("failed to start the proxy", {{"error", opened}});
    exit_code_ = 1;
    loop_.stop();
    co_return;
  }
  std::vector<std::string> endpoints;
  for (const Endpoint& endpoint : endpoints_) endpoints.push_back(endpoint.text);
  base::log::info("ready to proxy client requests", {{"endpoints", endpoints}, base::log::shown()});
  (void)notify_service_manager("READY=1");
  net::spawn(loop_.get_executor(), "read-only proxy members", keep_refreshing());
  stop_signal_ = co_await wait_for_stop_signal();
  refresh_timer_.cancel();
  co_await server_->stop(kDrainTimeout);
  loop_.stop();
}

int ReadOnlyProxy::run() {
  net::spawn(loop_.get_executor(), "read-only proxy", run_until_signal());
  loop_.run();
  if (stop_signal_ != 0) end_process(stop_signal_, 0);
  base::log::flush();
  return exit_code_;
}

}  // namespace

int run_read_only_proxy(ReadOnlyProxyOptions options) {
  net::raise_descriptor_limit();
  return ReadOnlyProxy(std::move(options)).run();
}

}  // namespace cli
