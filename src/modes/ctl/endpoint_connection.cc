#include "modes/ctl/endpoint_connection.h"

#include <google/protobuf/message_lite.h>

#include <memory>
#include <optional>

#include "net/run_until.h"

namespace ctl {

using base::Code;
using base::Result;
using base::Status;

Exit EndpointConnection::open(const Setup& setup, const std::string& url, const std::string& token) {
  timeout_ = setup.command_timeout;
  client::ClientConfig config = config_for(setup, url);
  config.quiet = true;
  config.on_waiting = nullptr;
  config.on_dialed = [this, next_handler = setup.config.on_dialed](const std::string& endpoint, const Status& outcome) {
    dial_status_ = outcome;
    if (next_handler) next_handler(endpoint, outcome);
  };
  if (!token.empty()) {
    config.token = token;
    config.user = config.password = "";
  }
  return connect(config, connection_);
}

Status EndpointConnection::call(const char* method, const google::protobuf::MessageLite& request, client::Retry retry,
                                google::protobuf::MessageLite& response, base::Duration extra_time) {
  VERIFY(connection_.client != nullptr);
  // Shared, because the response may arrive after this function has returned.
  const auto pending = std::make_shared<std::optional<Result<std::string>>>();
  dial_status_ = Status();
  connection_.client->unary(method, request.SerializeAsString(), retry, connection_.clock.now() + timeout_ + extra_time,
                            [pending](Result<std::string> result) { *pending = std::move(result); });
  net::run_until(connection_.loop, [&] { return pending->has_value() || !dial_status_.ok(); });
  if (!pending->has_value()) return dial_status_;
  const Result<std::string>& result = pending->value();
  if (!result.ok()) return result.status();
  return response.ParseFromString(*result) ? Status() : Status(Code::kInternal, "malformed response");
}

}  // namespace ctl
