#include "ctl/interrupts.h"

#include <google/protobuf/message_lite.h>

#include <memory>
#include <optional>

#include "net/run_until.h"

namespace ctl {

using base::Code;
using base::Result;
using base::Status;

void Interrupts::wait() {
  signals_.async_wait(lifetime_.guard([this](const std::error_code& error, int number) {
    if (error) return;
    interrupted_ = true;
    if (callback_) callback_(number);
    wait();
  }));
}

Status call_interruptible(asio::io_context& loop, client::Client& client, const Interrupts& interrupts, std::string_view method,
                          const google::protobuf::MessageLite& request, client::Retry retry,
                          google::protobuf::MessageLite& response) {
  // Shared, because the response may arrive after this function has returned.
  const auto pending = std::make_shared<std::optional<Result<std::string>>>();
  client.unary(method, request.SerializeAsString(), retry, std::nullopt,
               [pending](Result<std::string> result) { *pending = std::move(result); });
  net::run_until(loop, [&] { return pending->has_value() || interrupts.interrupted(); });
  if (!pending->has_value()) return Status(Code::kCancelled, "context canceled");
  if (!(*pending)->ok()) return (*pending)->status();
  return response.ParseFromString(***pending) ? Status()
                                              : Status(Code::kInternal, "invalid response to " + std::string(method));
}

}  // namespace ctl
