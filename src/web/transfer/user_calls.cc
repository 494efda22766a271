#include "web/transfer/user_calls.h"

#include "browse.pb.h"
#include "net/wake.h"
#include "web/http_access.h"
#include "web/rest/rest.h"
#include "wire/etcd_errors.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;

asio::awaitable<rpc::LocalAnswer> UserCalls::await_answer(std::string method, rpc::LocalCaller caller,
                                                          std::string request) const {
  struct Pending {
    explicit Pending(asio::io_context& home) : answered(home) {}
    net::Wake answered;
    rpc::LocalAnswer answer;
  };
  const auto pending = std::make_shared<Pending>(parts_.home);
  rpc::LocalCalls::Done done = [pending](rpc::LocalAnswer answer) {
    pending->answer = std::move(answer);
    pending->answered.notify();
  };
  (void)parts_.services.call(method, std::move(caller), std::move(request), std::move(done));
  co_await pending->answered.wait();
  // Calls that are answered at once would not let other clients in between.
  co_await asio::post(parts_.home, asio::use_awaitable);
  co_return std::move(pending->answer);
}

asio::awaitable<Result<std::string>> UserCalls::identify() const {
  browsepb::MembersRequest request;
  request.set_caller_only(true);
  const rpc::LocalAnswer answer = co_await await_answer("/browsepb.Browse/Members", caller_, request.SerializeAsString());
  if (!answer.status.ok()) co_return answer.status;
  browsepb::MembersResponse response;
  if (!response.ParseFromString(answer.message)) co_return Status(Code::kInternal, "malformed response");
  co_return response.user();
}

asio::awaitable<Status> UserCalls::call(std::string method, std::string request, size_t keys,
                                        google::protobuf::MessageLite& response) const {
  rpc::LocalCaller caller = caller_;
  caller.metadata.append("hasleader", "true");
  rpc::LocalAnswer answer = co_await await_answer(std::move(method), std::move(caller), std::move(request));
  if (!answer.status.ok()) co_return answer.status;
  if (answer.source != nullptr) {
    if (keys > 1 && answer.source->size() > kResponseBytesMax) {
      co_return Status(Code::kResourceExhausted, std::string(wire::etcd_errors::kMessageTooLarge.text));
    }
    Result<std::string> whole = co_await rpc::read_whole(parts_.home, *answer.source);
    if (!whole.ok()) co_return whole.status();
    answer.message = std::move(*whole);
  }
  co_return response.ParseFromString(answer.message) ? Status() : Status(Code::kInternal, "malformed response");
}

rpc::HttpResponse transfer_answer(std::string json) {
  rpc::HttpResponse response = with_body("application/json", std::move(json));
  response.headers.add("Cache-Control", "no-store");
  return response;
}

rpc::HttpResponse transfer_refusal(const Status& status) {
  rpc::HttpResponse response = plain_error(rest_status(status), std::string(status.text()));
  response.headers.add("Cache-Control", "no-store");
  return response;
}

}  // namespace web
