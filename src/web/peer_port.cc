#include "web/peer_port.h"

#include <absl/time/time.h>

#include "base/bytes.h"
#include "base/json/writer.h"
#include "member/replication/snapshot_receiver.h"
#include "net/spawn.h"
#include "recovery/auto_member.h"
#include "rpc/memory_budget.h"
#include "web/http_access.h"

namespace web {
namespace {

using base::Status;
using rpc::HttpCall;

constexpr std::string_view kMessagePath = "/raft", kSnapshotPath = "/raft/snapshot", kProbePath = "/raft/probing";

std::string_view path_of(std::string_view target) { return target.substr(0, target.find('?')); }

// The response of a stream request. It stays open until either side ends it; releasing the call aborts it.
class HttpOutlet final : public peer::Outlet {
 public:
  explicit HttpOutlet(std::shared_ptr<HttpCall> call) : call_(std::move(call)) {}
  asio::awaitable<Status> write(std::string bytes) override {
    if (call_ == nullptr) co_return Status(base::Code::kCancelled, "context canceled");
    co_return co_await call_->write(std::move(bytes));
  }
  bool try_write(std::string bytes) override { return call_ != nullptr && call_->try_write(std::move(bytes)); }
  base::Instant moved_at() const override {
    const rpc::MemoryAccount* connection = call_ == nullptr ? nullptr : call_->request().connection.get();
    return connection == nullptr ? base::Instant() : connection->read_at();
  }
  void end() override {
    if (call_ != nullptr) call_->end();
    call_.reset();
  }
  void cut() override { call_.reset(); }
  void on_closed(std::function<void()> callback) override {
    if (call_ != nullptr) call_->on_closed(std::move(callback));
  }

 private:
  std::shared_ptr<HttpCall> call_;
};

// RFC 3339 with nanoseconds, UTC.
std::string time_text(int64_t unix_ns) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E9SZ", absl::FromUnixNanos(unix_ns), absl::UTCTimeZone());
}

}  // namespace

bool PeerPort::streams_body(std::string_view method, std::string_view target) {
  return method == "POST" && path_of(target) == kSnapshotPath;
}

bool PeerPort::serve(const std::shared_ptr<HttpCall>& call) {
  const rpc::HttpRequest& http = call->request();
  peer::Request request;
  request.method = http.method;
  request.path = path_of(http.target);
  request.header = [&http](std::string_view name) { return http.headers.find(name); };
  if (clean_path(request.path) != request.path) return false;  // the caller redirects to the clean path
  if (request.path == kMessagePath) {
    serve_message(*call, request);
  } else if (request.path.starts_with(peer::kStreamPrefix)) {
    serve_stream(call, request);
  } else if (request.path == kSnapshotPath) {
    serve_snapshot(call, request);
  } else if (request.path == kProbePath) {
    serve_probe(*call);
  } else if (auto_member_ != nullptr && request.path == recovery::kReportPath) {
    serve_auto_report(*call);
  } else if (auto_member_ != nullptr && request.path == recovery::kJoinPath) {
    serve_auto_join(call);
  } else {
    return false;
  }
  return true;
}

rpc::Metadata PeerPort::headers() const {
  rpc::Metadata headers;
  headers.append("X-Etcd-Cluster-Id", base::hex(transport_.us().cluster_id));
  return headers;
}

// Without a version header, etcd assumes that streams are unsupported and ignores the reason of the refusal.
rpc::Metadata PeerPort::stream_headers() const {
  rpc::Metadata fields = headers();
  fields.append("X-Server-Version", transport_.us().version);
  fields.append(peer::kProofsField, "1");
  if (const std::string lineage = transport_.lineage(); !lineage.empty()) fields.append(peer::kLineageField, lineage);
  return fields;
}

void PeerPort::refuse(HttpCall& call, const peer::Refusal& refusal, bool stream) {
  rpc::HttpResponse response;
  response.status = refusal.status;
  // The refusal of a wrong method carries no cluster headers.
  if (refusal.allow.empty()) {
    response.headers = stream ? stream_headers() : headers();
  } else {
    response.headers.append("Allow", refusal.allow);
  }
  if (refusal.status == 403) {
    response.headers.append("Content-Type", "application/json");
    response.body = base::flat_json({{"message", refusal.text}});
    return call.finish(std::move(response));
  }
  response.headers.append("Content-Type", "text/plain; charset=utf-8");
  response.headers.append("X-Content-Type-Options", "nosniff");
  response.body = refusal.text + "\n";
  call.finish(std::move(response));
}

void PeerPort::serve_stream(std::shared_ptr<HttpCall> call, const peer::Request& request) {
  peer::Channel channel{};
  base::NodeId from;
  if (const std::optional<peer::Refusal> refusal = transport_.admit_stream(request, &channel, &from)) {
    return refuse(*call, *refusal, true);
  }
  // The kernel accepts small writes long after the path has failed. Without this stream, messages are posted instead.
  call->set_delivery_timeout(transport_.timeouts().delivery);
  call->begin(200, stream_headers());
  transport_.open_stream(from, channel, std::make_shared<HttpOutlet>(std::move(call)));
}

void PeerPort::serve_message(HttpCall& call, const peer::Request& request) {
  std::optional<peer::Refusal> refusal = transport_.admit_post(request);
  if (!refusal) refusal = transport_.take_message(call.request().body);
  if (refusal) return refuse(call, *refusal);
  rpc::HttpResponse response;
  response.status = 204;
  response.headers = headers();
  call.finish(std::move(response));
}

void PeerPort::serve_snapshot(std::shared_ptr<HttpCall> call, const peer::Request& request) {
  std::optional<peer::Refusal> refusal = transport_.admit_post(request);
  if (!refusal && receiver_ == nullptr) refusal = peer::Refusal{500, "failed to save KV snapshot (no store)", {}, {}};
  if (refusal) return refuse(*call, *refusal);
  receiver_->receive(std::move(call), headers());
}

void PeerPort::serve_probe(HttpCall& call) {
  rpc::HttpResponse response;
  response.headers.append("Content-Type", "text/plain; charset=utf-8");
  response.body = base::flat_json({{"OK", true}, {"Now", time_text(clock_.unix_ns())}}) + "\n";
  call.finish(std::move(response));
}

void PeerPort::serve_auto_report(HttpCall& call) {
  if (call.request().method != "GET") return call.finish(method_not_allowed("GET"));
  call.finish(with_body("application/json", recovery::to_json(auto_member_->report())));
}

void PeerPort::serve_auto_join(const std::shared_ptr<HttpCall>& call) {
  if (call->request().method != "POST") return call->finish(method_not_allowed("POST"));
  auto_member_->admit(call->request().body, [call](const Status& done) {
    if (done.ok()) return call->finish(rpc::HttpResponse());
    const base::Code code = done.code();
    const int status = code == base::Code::kInvalidArgument ? 400 : code == base::Code::kPermissionDenied ? 403 : 503;
    call->finish(plain_error(status, std::string(done.text())));
  });
}

}  // namespace web
