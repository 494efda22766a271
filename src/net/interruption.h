// For blocking commands that would leave files behind if killed. The first SIGINT, SIGTERM or SIGHUP runs `stop` on a separate
// thread, which makes the work fail cleanly. A second signal terminates the process.
#pragma once

#include <asio.hpp>
#include <atomic>
#include <functional>
#include <thread>

namespace net {

class Interruption {
 public:
  explicit Interruption(std::function<void()> stop) : signals_(loop_, SIGINT, SIGTERM, SIGHUP), stop_(std::move(stop)) {
    signals_.async_wait([this](const std::error_code& error, int) {
      if (error) return;
      interrupted_ = true;
      signals_.clear();
      stop_();
    });
    thread_ = std::thread([this] { loop_.run(); });
  }
  ~Interruption() {
    loop_.stop();
    thread_.join();
  }
  Interruption(const Interruption&) = delete;
  Interruption& operator=(const Interruption&) = delete;

  bool interrupted() const { return interrupted_; }

 private:
  asio::io_context loop_{1};
  asio::executor_work_guard<asio::io_context::executor_type> guard_ = asio::make_work_guard(loop_);
  asio::signal_set signals_;
  const std::function<void()> stop_;
  std::atomic<bool> interrupted_{false};
  std::thread thread_;
};

}  // namespace net
