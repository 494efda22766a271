// v3lockpb.Lock: Lock, Unlock. Source: feature map 3.13; etcd v3lock/lock.go.
#include "api/proto_call.h"
#include "api/wait_queue.h"
#include "mvcc/request.h"
#include "v3lock.pb.h"

namespace api {
namespace {

using base::Status;

// One request, a wait for as long as others hold the lock, then one response.
asio::awaitable<Status> lock(const Components& parts, member::Caller caller, std::shared_ptr<rpc::ServerStream> stream) {
  v3lockpb::LockRequest request;
  Status status = co_await read_single_request(stream, &request);
  if (!status.ok()) co_return status;
  WaitQueueEntry queue_entry(parts, caller, stream, request.name(), "mutex", co_await asio::this_coro::executor);
  status = co_await queue_entry.enter(request.lease(), std::string());
  if (status.ok()) status = co_await queue_entry.wait_until_first();
  if (status.ok()) {
    v3lockpb::LockResponse response;
    fill_header(parts.consensus, queue_entry.revision(), response.mutable_header());
    response.set_key(queue_entry.key());
    std::string bytes = response.SerializeAsString();
    status = co_await stream->write(std::move(bytes));
  }
  if (!status.ok()) queue_entry.leave();
  co_return status;
}

class UnlockWaiter final : public CallWaiter {
 public:
  UnlockWaiter(const Components& parts, rpc::UnaryCall call) : CallWaiter(std::move(call)), parts_(parts) {}
  void done(member::Outcome outcome) override {
    if (!outcome.status.ok()) return call_.finish(std::move(outcome.status));
    call_.finish(header_only_response(parts_.consensus, outcome.revision));
  }

 private:
  const Components& parts_;
};

void unlock(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  v3lockpb::UnlockRequest request;
  if (!read_request(call, &request)) return;
  etcdserverpb::DeleteRangeRequest deletion;
  deletion.set_key(std::move(*request.mutable_key()));
  const std::string body = deletion.SerializeAsString();
  if (Status status = mvcc::check_request(wire::Op::kDeleteRange, body, 1); !status.ok()) return call.finish(std::move(status));
  propose_for(parts.consensus, caller, wire::Op::kDeleteRange, body, std::make_unique<UnlockWaiter>(parts, std::move(call)));
}

}  // namespace

void add_lock_service(Service<Components> service) {
  service.stream("/v3lockpb.Lock/Lock", Needs::kPermission, lock);
  service.unary("/v3lockpb.Lock/Unlock", Needs::kPermission, unlock);
}

}  // namespace api
