// Tracks whether authentication is off. Only then may the proxy answer an anonymous client with a response that was fetched for
// another. The members are polled every second, and a call that may enable authentication closes access immediately. While no
// member answers, the last answer holds. Owner: one loop.
#pragma once

#include <functional>
#include <vector>

#include "proxy/grpc/members.h"

namespace proxy::grpc {

class OpenAccess {
 public:
  explicit OpenAccess(Members& members) : members_(members) {}

  bool covers(const rpc::CallContext& client);
  // Whether authentication is certainly on. If the last poll said so, the members are asked again, because it may have been
  // disabled since.
  asio::awaitable<bool> confirm_enabled();
  // `forget` runs when authentication is or may have been enabled.
  void on_close(std::function<void()> forget) { forgets_.push_back(std::move(forget)); }
  void close();
  // Polls until Members::stop().
  asio::awaitable<void> follow();

 private:
  enum class AuthState { kUnknown, kDisabled, kEnabled };
  asio::awaitable<AuthState> ask_members();

  Members& members_;
  std::vector<std::function<void()>> forgets_;
  AuthState state_ = AuthState::kUnknown;  // as of the last answer
  bool has_anonymous_client_ = false;      // since the last poll
};

}  // namespace proxy::grpc
