#include "modes/ctl/interrupts.h"

#include <google/protobuf/message_lite.h>

#include <memory>
#include <optional>

#include "net/run_until.h"
#include "rpc/client/client_response.h"
#include "wire/etcd_errors.h"

namespace ctl {

using base::Code;
using base::Result;
using base::Status;

void Interrupts::interrupt(int signal) {
  ++count_;
  if (callback_) callback_(signal);
}

void Interrupts::wait() {
  signals_->async_wait(lifetime_.guard([this](const std::error_code& error, int number) {
    if (error) return;
    interrupt(number);
    wait();
  }));
}

bool is_outage(const Status& status) {
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded || rpc::is_stream_reset(status) ||
         wire::etcd_errors::kTooManyRequests.matches(status);
}

Status call_patiently(asio::io_context& loop, client::Client& client, const std::function<bool()>& gives_up,
                      std::string_view method, const google::protobuf::MessageLite& request, client::Retry retry,
                      google::protobuf::MessageLite& response) {
  do {
    // Shared, because the response may arrive after this function has returned.
    const auto pending = std::make_shared<std::optional<Result<std::string>>>();
    client.unary(method, request.SerializeAsString(), retry, std::nullopt,
                 [pending](Result<std::string> result) { *pending = std::move(result); });
    net::run_until(loop, [&] { return pending->has_value() || gives_up(); });
    if (!pending->has_value()) break;
    const Result<std::string>& result = **pending;
    if (result.ok() && response.ParseFromString(*result)) return Status();
    if (result.ok()) return Status(Code::kInternal, "invalid response to " + std::string(method));
    if (retry != client::Retry::kRead || !is_outage(result.status())) return result.status();
  } while (!net::run_until(loop, gives_up, kOutageRetryPause));
  return Status(Code::kCancelled, "context canceled");
}

Status call_interruptible(asio::io_context& loop, client::Client& client, const Interrupts& interrupts, std::string_view method,
                          const google::protobuf::MessageLite& request, client::Retry retry,
                          google::protobuf::MessageLite& response) {
  return call_patiently(loop, client, [&interrupts] { return interrupts.interrupted(); }, method, request, retry, response);
}

}  // namespace ctl
