// Shared by the commands that change users and roles.
#pragma once

#include <string>
#include <utility>

#include "modes/ctl/session.h"

namespace ctl {

using cli::kExitOk;

// Sends the change and prints the result. `message` is the success message: "User ann created".
template <class Response>
Exit send_auth_change(const Invocation& invocation, const char* method, const google::protobuf::MessageLite& request,
                      std::string message) {
  Setup setup;
  Response response;
  const Exit exit = send(invocation, method, request, client::Retry::kWrite, setup, response);
  return exit.code == kExitOk ? setup.printer->auth_change({std::move(message), response.header(), response}) : exit;
}

}  // namespace ctl
