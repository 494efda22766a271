// A connection to one endpoint, for the commands that survey the members one by one. Unlike Client::call, a call fails as soon
// as an attempt to connect does, and nothing is logged.
#pragma once

#include "modes/ctl/session.h"

namespace ctl {

class EndpointConnection {
 public:
  EndpointConnection() = default;
  EndpointConnection(const EndpointConnection&) = delete;
  EndpointConnection& operator=(const EndpointConnection&) = delete;

  // Logs in, unless a token is given.
  Exit open(const Setup& setup, const std::string& url, const std::string& token = "");
  // May take `extra_time` more than --command-timeout. REQUIRES: open() has succeeded.
  base::Status call(const char* method, const google::protobuf::MessageLite& request, client::Retry retry,
                    google::protobuf::MessageLite& response, base::Duration extra_time = {});
  // REQUIRES: open() has succeeded.
  std::string token() const { return connection_.client->token(); }
  // The last attempt to connect during the last open() or call(); ok if there was none.
  const base::Status& dial_status() const { return dial_status_; }

 private:
  base::Duration timeout_{};
  base::Status dial_status_;  // outlives the connection, which writes it
  Connection connection_;
};

}  // namespace ctl
