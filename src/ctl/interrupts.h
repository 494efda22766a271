// For commands that run until interrupted: SIGINT and SIGTERM end their waits instead of the process, so that they can clean
// up.
#pragma once

#include <asio.hpp>
#include <functional>
#include <string_view>

#include "ctl/session.h"
#include "net/lifetime.h"

namespace ctl {

class Interrupts {
 public:
  explicit Interrupts(asio::io_context& loop) : signals_(loop, SIGINT, SIGTERM) { wait(); }
  bool interrupted() const { return interrupted_; }
  // `callback` runs for each signal.
  void on_signal(std::function<void(int)> callback) { callback_ = std::move(callback); }

 private:
  void wait();
  asio::signal_set signals_;
  net::Lifetime lifetime_;
  std::function<void(int)> callback_;
  bool interrupted_ = false;
};

// Like Client::call, but without a deadline. An interrupt ends it with kCancelled.
base::Status call_interruptible(asio::io_context& loop, client::Client& client, const Interrupts& interrupts,
                                std::string_view method, const google::protobuf::MessageLite& request, client::Retry retry,
                                google::protobuf::MessageLite& response);

}  // namespace ctl
