#include "modes/ctl/commands/renewal.h"

#include "rpc/client/channel.h"

namespace ctl {

using base::Result;
using base::Status;

asio::awaitable<void> renew_once(client::Client& client, int64_t id, OnceAnswer& answer) {
  Result<std::unique_ptr<rpc::ClientStream>> stream =
      co_await client.channel().stream("/etcdserverpb.Lease/LeaseKeepAlive", client.stream_options(false));
  answer.status = stream.status();
  if (stream.ok()) {
    etcdserverpb::LeaseKeepAliveRequest request;
    request.set_id(id);
    std::string bytes = request.SerializeAsString();
    answer.status = co_await (*stream)->write(std::move(bytes));
    Result<std::optional<std::string>> message = co_await (*stream)->read();
    if (!message.ok()) {
      answer.status = message.status();
    } else if (!message->has_value()) {
      answer.status = Status(base::Code::kUnknown, "EOF");
    } else if (!answer.response.ParseFromString(**message)) {
      answer.status = Status(base::Code::kInternal, "grpc: failed to unmarshal the received message");
    }
  }
  answer.done = true;
}

}  // namespace ctl
