// The calls that an import or a download makes to the services, with the permissions of the console's user and a bound on the
// memory of each response. Owner: core loop.
#pragma once

#include <google/protobuf/message_lite.h>

#include <asio.hpp>
#include <memory>
#include <string>
#include <utility>

#include "base/status.h"
#include "member/components.h"
#include "rpc/local_call.h"
#include "rpc/server.h"

namespace web {

struct TransferParts {
  asio::io_context& home;
  rpc::LocalCalls& services;
  const member::Components& components;
  size_t body_bytes_max;  // of an HTTP request
};

class UserCalls {
 public:
  static constexpr size_t kResponseBytesMax = 1 << 20;

  UserCalls(const TransferParts& parts, rpc::LocalCaller caller) : parts_(parts), caller_(std::move(caller)) {}

  // The user's name; empty while authentication is off. Fails without a login. Needs no leader.
  asio::awaitable<base::Result<std::string>> identify() const;
  // A unary call, which fails at once without a leader. If it is for several keys, a response beyond kResponseBytesMax is not
  // read: client::exceeds_request_limits() is then true for the error, and the caller asks for fewer keys.
  asio::awaitable<base::Status> call(std::string method, std::string request, size_t keys,
                                     google::protobuf::MessageLite& response) const;
  std::shared_ptr<rpc::LocalStream> open(std::string_view method) const { return parts_.services.open(method, caller_); }

 private:
  asio::awaitable<rpc::LocalAnswer> await_answer(std::string method, rpc::LocalCaller caller, std::string request) const;

  const TransferParts parts_;
  const rpc::LocalCaller caller_;
};

// Responses that no cache may keep.
rpc::HttpResponse transfer_answer(std::string json);
rpc::HttpResponse transfer_refusal(const base::Status& status);

}  // namespace web
