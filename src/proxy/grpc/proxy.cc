#include "proxy/grpc/proxy.h"

#include <algorithm>

#include "base/json/writer.h"
#include "base/log.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "quota.pb.h"
#include "rpc.pb.h"
#include "rpc/gzip_response.h"
#include "v3election.pb.h"
#include "v3lock.pb.h"
#include "wire/etcd_errors.h"
#include "wire/method_kind.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;
using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr base::Duration kHealthTimeout = std::chrono::seconds(1);
constexpr base::Duration kHealthWatchTimeout = std::chrono::seconds(3);

// Services whose calls finish quickly. Calls of the others are cancelled at the member when the client disconnects.
constexpr std::string_view kQuickServices[] = {"etcdserverpb.KV", "etcdserverpb.Lease", "etcdserverpb.Auth", "quotapb.Quota"};
constexpr std::string_view kWrites[] = {"/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange", "/etcdserverpb.KV/Txn"};

rpc::HttpResponse page(int status, std::string type, std::string body) {
  rpc::HttpResponse response;
  response.status = status;
  response.headers.add("Content-Type", std::move(type));
  response.body = std::move(body);
  return response;
}

}  // namespace

Proxy::Proxy(asio::io_context& loop, const base::Clock& clock, Config config)
    : loop_(loop),
      config_(std::move(config)),
      keys_(config_.key_prefix),
      members_(loop, clock, config_),
      cache_(loop, members_, keys_, registry_),
      leasing_(loop, clock, members_, keys_, config_.leasing_prefix),
      started_(registry_, "grpc_server_started_total", "RPCs begun.", {"grpc_type", "grpc_service", "grpc_method"}),
      handled_(registry_, "grpc_server_handled_total", "RPCs completed, by status code.",
               {"grpc_type", "grpc_service", "grpc_method", "grpc_code"}),
      received_(registry_, "grpc_server_msg_received_total", "Messages of streams and calls received.",
                {"grpc_type", "grpc_service", "grpc_method"}),
      sent_(registry_, "grpc_server_msg_sent_total", "Messages of streams and calls sent.",
            {"grpc_type", "grpc_service", "grpc_method"}),
      forwarder_(loop, members_, keys_, config_, access_, cache_, leasing_, reads_),
      registration_(members_, config_),
      watches_(loop_, members_, keys_, registry_),
      renewals_(loop_, clock, members_) {
  access_.on_close([this] {
    cache_.forget_all();
    leasing_.reset();
  });
}

void Proxy::add_services(rpc::Server& server) {
  members_.start_probes();
  const auto forward = [this](std::shared_ptr<rpc::ServerStream> client) { return forwarder_.stream(std::move(client)); };
  std::vector<const google::protobuf::FileDescriptor*> files = {pb::RangeRequest::descriptor()->file(),
                                                                v3lockpb::LockRequest::descriptor()->file(),
                                                                v3electionpb::LeaderKey::descriptor()->file()};
  // A client that is confined to a namespace must not change the quota of that namespace, or of any other.
  if (config_.key_prefix.empty()) files.push_back(quotapb::SetRequest::descriptor()->file());
  for (const google::protobuf::FileDescriptor* file : files) {
    for (int i = 0; i < file->service_count(); ++i) {
      const google::protobuf::ServiceDescriptor& service = *file->service(i);
      for (int k = 0; k < service.method_count(); ++k) {
        const google::protobuf::MethodDescriptor& method = *service.method(k);
        const std::string path = "/" + std::string(service.full_name()) + "/" + std::string(method.name());
        const bool streams = method.client_streaming() || method.server_streaming();
        const bool quick = !streams && std::ranges::count(kQuickServices, std::string_view(service.full_name())) > 0;
        if (path == "/etcdserverpb.KV/Range") {
          const auto range = [this](rpc::UnaryCall call) { forwarder_.range(std::move(call)); };
          server.add_unary(path, range, rpc::Pace::kPrompt, nullptr, wire::MethodKind::kWholeRead);
        } else if (path == "/etcdserverpb.KV/RangeStream") {
          server.add_stream(path, [](std::shared_ptr<rpc::ServerStream>) -> asio::awaitable<Status> {
            co_return Status(Code::kUnimplemented, "RangeStream is not supported by the gRPC proxy");
          });
        } else if (path == "/etcdserverpb.Watch/Watch") {
          server.add_stream(path,
                            [this](std::shared_ptr<rpc::ServerStream> client) { return watches_.serve(std::move(client)); });
        } else if (path == "/etcdserverpb.Lease/LeaseKeepAlive") {
          server.add_stream(path,
                            [this](std::shared_ptr<rpc::ServerStream> client) { return renewals_.serve(std::move(client)); });
        } else if (path == "/etcdserverpb.Cluster/MemberList" && !config_.advertise_url.empty()) {
          server.add_stream(
              path, [this](std::shared_ptr<rpc::ServerStream> client) { return registration_.list(std::move(client)); });
        } else if (quick) {
          const rpc::Pace pace = std::ranges::count(kWrites, path) > 0 ? rpc::Pace::kPatient : rpc::Pace::kPrompt;
          const rpc::UnaryHandler unary = [this](rpc::UnaryCall call) { forwarder_.unary(std::move(call)); };
          server.add_unary(path, unary, pace, nullptr, wire::method_kind(path));
        } else {
          server.add_stream(path, forward);
        }
      }
    }
  }
  server.set_call_observer([this](std::string_view path, bool streaming, std::optional<Code> ended, base::Duration took) {
    observe(path, streaming, ended, took);
  });
  server.set_message_observer([this](std::string_view path, bool received, uint64_t) {
    MethodMetrics& metrics = metrics_of(path, /*streaming=*/true);
    (received ? metrics.received : metrics.sent)->add();
  });
}

Proxy::MethodMetrics& Proxy::metrics_of(std::string_view path, bool streaming) {
  const auto [known, fresh] = methods_.try_emplace(path.data());
  MethodMetrics& metrics = known->second;
  if (!fresh) return metrics;
  const size_t slash = path.rfind('/');
  metrics.service = path.substr(1, slash - 1);
  metrics.method = path.substr(slash + 1);
  // Some unary methods are served as streams, so the label comes from the method's declaration.
  const google::protobuf::MethodDescriptor* declared =
      google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(metrics.service + "." + metrics.method);
  metrics.type = (declared == nullptr ? streaming : declared->server_streaming()) ? "server_stream" : "unary";
  if (declared != nullptr && declared->client_streaming()) metrics.type = "bidi_stream";
  metrics.started = &started_.with({metrics.type, metrics.service, metrics.method});
  metrics.received = &received_.with({metrics.type, metrics.service, metrics.method});
  metrics.sent = &sent_.with({metrics.type, metrics.service, metrics.method});
  return metrics;
}

void Proxy::observe(std::string_view path, bool streaming, std::optional<Code> ended, base::Duration took) {
  MethodMetrics& metrics = metrics_of(path, streaming);
  if (!streaming) (ended ? metrics.sent : metrics.received)->add();
  if (!ended) return metrics.started->add();
  const std::string_view code = base::code_name(*ended);
  base::metrics::Counter*& handled = metrics.handled[static_cast<size_t>(*ended)];
  if (handled == nullptr) handled = &handled_.with({metrics.type, metrics.service, metrics.method, std::string(code)});
  handled->add();
  if (!config_.logs_calls) return;
  base::log::info("finished call", {{"grpc.service", metrics.service},
                                    {"grpc.method", metrics.method},
                                    {"grpc.code", code},
                                    {"grpc.time_ms", std::chrono::duration_cast<std::chrono::milliseconds>(took).count()}});
}

void Proxy::start() {
  net::spawn(loop_.get_executor(), "authentication's state", access_.follow());
  if (!config_.leasing_prefix.empty()) net::spawn(loop_.get_executor(), "leasing", hold_lease(leasing_.run()));
  if (config_.sync_interval.count() > 0) net::spawn(loop_.get_executor(), "members' addresses", members_.follow_addresses());
  if (!config_.resolver_prefix.empty()) net::spawn(loop_.get_executor(), "registration", hold_lease(registration_.run()));
}

asio::awaitable<void> Proxy::hold_lease(asio::awaitable<void> task) {
  ++lease_holders_;
  co_await std::move(task);
  if (--lease_holders_ == 0) leases_revoked_.cancel();
}

void Proxy::stop() {
  members_.stop();
  leasing_.reset();
}

asio::awaitable<void> Proxy::wait_for_leases(base::Duration timeout) {
  if (lease_holders_ == 0) co_return;
  leases_revoked_.expires_after(timeout);
  co_await net::await_expiry(leases_revoked_);
}

// --- pages ------------------------------------------------------------------------------------------------------------------

bool Proxy::serve_page(std::shared_ptr<rpc::HttpCall> call) {
  const std::string_view target = call->request().target;
  const std::string_view path = target.substr(0, target.find('?'));
  const bool health = path == "/health" || path == "/proxy/health";
  if (health && call->request().method != "GET") {
    rpc::HttpResponse refused = page(405, "text/plain; charset=utf-8", "Method Not Allowed\n");
    refused.headers.add("Allow", "GET");
    call->finish(std::move(refused));
  } else if (health) {
    net::spawn(loop_.get_executor(), "health", answer_health(std::move(call), path == "/proxy/health"));
  } else if (path == "/metrics" && config_.member_metrics) {
    net::spawn(loop_.get_executor(), "member's metrics", answer_member_metrics(std::move(call)));
  } else if (path == "/proxy/metrics") {
    rpc::HttpResponse figures = page(200, "text/plain; version=0.0.4; charset=utf-8", registry_.expose());
    call->finish(rpc::gzip_if_accepted(call->request(), std::move(figures)));
  } else {
    return false;
  }
  return true;
}

// Checks that a member responds. A permission error counts as a response.
asio::awaitable<Status> Proxy::check_health(bool watches_too) {
  pb::RangeRequest range;
  range.set_key(keys_.outer("a"));
  pb::RangeResponse found;
  const Status asked = co_await members_.ask("/etcdserverpb.KV/Range", range, found, kHealthTimeout);
  const bool alive = asked.ok() || asked.code() == Code::kPermissionDenied || wire::etcd_errors::kUserEmpty.matches(asked);
  if (!alive) co_return Status(asked.code(), "GET ERROR:" + std::string(asked.text()));
  if (!watches_too || !asked.ok()) co_return Status();
  rpc::CallOptions options;
  options.deadline = base::RealClock().now() + kHealthWatchTimeout;
  Result<std::unique_ptr<rpc::ClientStream>> stream =
      co_await members_.channel().stream("/etcdserverpb.Watch/Watch", std::move(options));
  const Status late(Code::kDeadlineExceeded, "WATCH TIMEOUT");
  if (!stream.ok()) co_return late;
  pb::WatchRequest watch;
  watch.mutable_create_request()->set_key(keys_.outer("a"));
  std::string bytes = watch.SerializeAsString();
  const Status written = co_await (*stream)->write(std::move(bytes));
  if (!written.ok()) co_return late;
  const Result<std::optional<std::string>> created = co_await (*stream)->read();
  co_return created.ok() && created->has_value() ? Status() : late;
}

asio::awaitable<void> Proxy::answer_health(std::shared_ptr<rpc::HttpCall> call, bool watches_too) {
  const Status health = co_await check_health(watches_too);
  std::string reason;
  for (const char c : health.text()) reason += static_cast<uint8_t>(c) < 0x20 ? ' ' : c;
  const std::string body = base::flat_json({{"health", health.ok() ? "true" : "false"}, {"reason", reason}});
  call->finish(page(health.ok() ? 200 : 503, "text/plain; charset=utf-8", body));
}

asio::awaitable<void> Proxy::answer_member_metrics(std::shared_ptr<rpc::HttpCall> call) {
  Result<std::string> text = co_await config_.member_metrics();
  if (text.ok()) {
    rpc::HttpResponse figures = page(200, "text/plain; version=0.0.4", std::move(*text));
    co_return call->finish(rpc::gzip_if_accepted(call->request(), std::move(figures)));
  }
  base::log::warn("failed to fetch metrics from a member", {{"error", text.status()}});
  call->finish(page(500, "text/plain; charset=utf-8", "Internal server error\n"));
}

}  // namespace proxy::grpc
