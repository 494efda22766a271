// For commands that run until interrupted: SIGINT and SIGTERM end their waits instead of the process, so that they can clean
// up.
#pragma once

#include <asio.hpp>
#include <functional>
#include <optional>
#include <string_view>

#include "modes/ctl/session.h"
#include "net/lifetime.h"

namespace ctl {

class Interrupts {
 public:
  explicit Interrupts(asio::io_context& loop) : signals_(std::in_place, loop, SIGINT, SIGTERM) { wait(); }
  // Leaves the signals of the process alone, so that only interrupt() interrupts.
  Interrupts() = default;

  void interrupt(int signal);
  bool interrupted() const { return count_ > 0; }
  uint64_t count() const { return count_; }
  // `callback` runs for each signal.
  void on_signal(std::function<void(int)> callback) { callback_ = std::move(callback); }

 private:
  void wait();
  std::optional<asio::signal_set> signals_;
  net::Lifetime lifetime_;
  std::function<void(int)> callback_;
  uint64_t count_ = 0;
};

// Whether a call that failed may succeed unchanged, once the cluster is reachable, has a leader and is not overloaded.
bool is_outage(const base::Status& status);
inline constexpr auto kOutageRetryPause = std::chrono::milliseconds(200);

// Like Client::call, but without a deadline. It ends with kCancelled as soon as `gives_up()`. With Retry::kRead it also waits
// out any outage.
base::Status call_patiently(asio::io_context& loop, client::Client& client, const std::function<bool()>& gives_up,
                            std::string_view method, const google::protobuf::MessageLite& request, client::Retry retry,
                            google::protobuf::MessageLite& response);
// The same, until an interrupt.
base::Status call_interruptible(asio::io_context& loop, client::Client& client, const Interrupts& interrupts,
                                std::string_view method, const google::protobuf::MessageLite& request, client::Retry retry,
                                google::protobuf::MessageLite& response);

}  // namespace ctl
