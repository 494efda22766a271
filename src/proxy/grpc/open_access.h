// Tracks whether authentication is off. Only then may the proxy answer an anonymous client with a response that was fetched for
// another. The members are polled every second, and a call that may enable authentication closes access immediately. Owner: one
// loop.
#pragma once

#include <functional>
#include <vector>

#include "proxy/grpc/members.h"

namespace proxy::grpc {

class OpenAccess {
 public:
  explicit OpenAccess(Members& members) : members_(members) {}

  bool covers(const rpc::CallContext& client) const;
  // The members' last answer was that authentication is on. Before any answer, this and covers() are both false.
  bool is_known_closed() const { return known_closed_; }
  // `forget` runs when authentication is or may have been enabled.
  void on_close(std::function<void()> forget) { forgets_.push_back(std::move(forget)); }
  void close();
  // Polls until Members::stop().
  asio::awaitable<void> follow();

 private:
  Members& members_;
  std::vector<std::function<void()>> forgets_;
  bool open_ = false;
  bool known_closed_ = false;
};

}  // namespace proxy::grpc
