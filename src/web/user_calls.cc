#include "web/user_calls.h"

#include <utility>

#include "browse.pb.h"
#include "member/errors.h"
#include "net/wake.h"
#include "wire/etcd_errors.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;

UserCalls::UserCalls(asio::io_context& home, rpc::LocalCalls& services, rpc::LocalCaller caller)
    : home_(home), services_(services), caller_(std::move(caller)) {
  caller_.timeout.reset();
}

rpc::LocalCaller UserCalls::caller(bool needs_leader) const {
  rpc::LocalCaller copy = caller_;
  if (needs_leader) copy.metadata.append("hasleader", "true");
  return copy;
}

asio::awaitable<rpc::LocalAnswer> UserCalls::await_answer(std::string method, std::string request, bool needs_leader) const {
  struct Pending {
    explicit Pending(asio::io_context& home) : answered(home) {}
    net::Wake answered;
    rpc::LocalAnswer answer;
  };
  const auto pending = std::make_shared<Pending>(home_);
  rpc::LocalCalls::Done done = [pending](rpc::LocalAnswer answer) {
    pending->answer = std::move(answer);
    pending->answered.notify();
  };
  rpc::LocalCaller limited = caller(needs_leader);
  limited.timeout = kTimeout;
  (void)services_.call(method, std::move(limited), std::move(request), std::move(done));
  co_await pending->answered.wait();
  co_await asio::post(home_, asio::use_awaitable);
  co_return std::move(pending->answer);
}

asio::awaitable<Result<std::string>> UserCalls::user() const {
  browsepb::MembersRequest request;
  request.set_caller_only(true);
  const rpc::LocalAnswer answer =
      co_await await_answer("/browsepb.Browse/Members", request.SerializeAsString(), /*needs_leader=*/false);
  if (!answer.status.ok()) co_return answer.status;
  browsepb::MembersResponse response;
  if (!response.ParseFromString(answer.message)) co_return Status(Code::kInternal, "malformed response");
  co_return response.user();
}

asio::awaitable<Status> UserCalls::call(std::string method, std::string request, size_t response_bytes_max,
                                        google::protobuf::MessageLite& response, bool needs_leader) const {
  if (services_.is_stopping()) co_return member::errors::stopped();
  rpc::LocalAnswer answer = co_await await_answer(std::move(method), std::move(request), needs_leader);
  if (!answer.status.ok()) co_return answer.status;
  if (answer.source != nullptr) {
    if (answer.source->size() > response_bytes_max) {
      co_return Status(Code::kResourceExhausted, std::string(wire::etcd_errors::kMessageTooLarge.text));
    }
    Result<std::string> whole = co_await rpc::read_whole(home_, *answer.source);
    if (!whole.ok()) co_return whole.status();
    answer.message = std::move(*whole);
  }
  co_return response.ParseFromString(answer.message) ? Status() : Status(Code::kInternal, "malformed response");
}

std::shared_ptr<rpc::LocalStream> UserCalls::open(std::string_view method, bool needs_leader) const {
  return services_.open(method, caller(needs_leader));
}

}  // namespace web
