// In-process calls to the services as the user of one HTTP request, for work that makes many: an undo, an import, a download.
// Each unary call yields to the loop, even if it is answered from memory. Owner: core loop.
#pragma once

#include <google/protobuf/message_lite.h>

#include <asio.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>

#include "base/status.h"
#include "rpc/local_call.h"

namespace web {

class UserCalls {
 public:
  static constexpr base::Duration kTimeout = std::chrono::seconds(30);  // for a transaction that queues behind others

  // The deadline of `caller` is ignored.
  UserCalls(asio::io_context& home, rpc::LocalCalls& services, rpc::LocalCaller caller);

  // The user's name, if the services accept the login; empty while authentication is off. Needs no leader.
  asio::awaitable<base::Result<std::string>> user() const;
  // Fails at once if a needed leader is missing, or the member is stopping. A response beyond `response_bytes_max` that is not
  // in memory yet is not read: the error is then wire::etcd_errors::kMessageTooLarge, and the caller can ask for less.
  asio::awaitable<base::Status> call(std::string method, std::string request, size_t response_bytes_max,
                                     google::protobuf::MessageLite& response, bool needs_leader = true) const;
  std::shared_ptr<rpc::LocalStream> open(std::string_view method, bool needs_leader) const;

 private:
  rpc::LocalCaller caller(bool needs_leader) const;
  asio::awaitable<rpc::LocalAnswer> await_answer(std::string method, std::string request, bool needs_leader) const;

  asio::io_context& home_;
  rpc::LocalCalls& services_;
  rpc::LocalCaller caller_;
};

}  // namespace web
