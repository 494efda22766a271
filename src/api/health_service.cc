// grpc.health.v1: Check, List, Watch, as grpc-go's health server answers them.
#include "api/proto_call.h"
#include "api/services.h"
#include "health.pb.h"
#include "member/errors.h"
#include "member/observe/health.h"
#include "net/wake.h"

namespace api {
namespace {

using base::Code;
using base::Result;
using base::Status;
using grpc::health::v1::HealthCheckRequest;
using grpc::health::v1::HealthCheckResponse;

HealthCheckResponse::ServingStatus status_of(const member::Health& health) {
  return health.serving() ? HealthCheckResponse::SERVING : HealthCheckResponse::NOT_SERVING;
}

void answer_check(const Components& parts, member::Caller, rpc::UnaryCall call) {
  HealthCheckRequest request;
  if (!read_request(call, &request)) return;
  if (!request.service().empty()) return call.finish(Status(Code::kNotFound, "unknown service"));
  HealthCheckResponse response;
  response.set_status(status_of(parts.health));
  call.finish(response.SerializeAsString());
}

void answer_list(const Components& parts, member::Caller, rpc::UnaryCall call) {
  grpc::health::v1::HealthListRequest request;
  if (!read_request(call, &request)) return;
  grpc::health::v1::HealthListResponse response;
  (*response.mutable_statuses())[""].set_status(status_of(parts.health));
  call.finish(response.SerializeAsString());
}

// Wakes the stream's coroutine when the status changes.
class Subscription {
 public:
  Subscription(member::Health& health, const std::shared_ptr<net::Wake>& wake)
      : health_(health), id_(health.subscribe([wake] { wake->notify(); })) {}
  ~Subscription() { health_.unsubscribe(id_); }
  Subscription(const Subscription&) = delete;
  Subscription& operator=(const Subscription&) = delete;

 private:
  member::Health& health_;
  const uint64_t id_;
};

asio::awaitable<Status> serve_health_watch(const Components& parts, member::Caller,
                                           std::shared_ptr<rpc::ServerStream> stream) {
  HealthCheckRequest request;
  const Status read = co_await read_single_request(stream, &request);
  if (!read.ok()) co_return read;
  const auto wake = std::make_shared<net::Wake>(co_await asio::this_coro::executor);
  const Subscription subscription(parts.health, wake);
  stream->on_closed([wake] { wake->notify(); });
  // An unknown service might be registered later, so its stream stays open and silent.
  const bool known = request.service().empty();
  std::optional<HealthCheckResponse::ServingStatus> sent;
  while (!stream->closed()) {
    const auto now = known ? status_of(parts.health) : HealthCheckResponse::SERVICE_UNKNOWN;
    if (sent != now) {
      HealthCheckResponse response;
      response.set_status(now);
      std::string message = response.SerializeAsString();
      sent = now;
      const Status written = co_await stream->write(std::move(message));
      if (!written.ok()) break;
      continue;  // The status may have changed during the write.
    }
    co_await wake->wait();
  }
  co_return Status(Code::kCancelled, "Stream has ended.");
}

}  // namespace

void add_health_service(Service<Components> service) {
  service.parts().health.start_serving();
  service.unary("/grpc.health.v1.Health/Check", Needs::kNothing, answer_check);
  service.unary("/grpc.health.v1.Health/List", Needs::kNothing, answer_list);
  service.stream("/grpc.health.v1.Health/Watch", Needs::kNothing, serve_health_watch);
}

}  // namespace api
