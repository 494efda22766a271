// Tells a client that reads slowly from one that has stalled. A socket's buffer holds megabytes, so it may not become writable
// for many seconds although the client reads. This samples what the kernel still has to deliver, and notes each decrease in the
// connection's account. Owner: the connection's loop.
#pragma once

#include <cstddef>

#include "net/stream.h"
#include "net/timer_queue.h"
#include "rpc/memory_budget.h"

namespace rpc {

class SendMonitor {
 public:
  // All three outlive this object.
  SendMonitor(net::TimerQueue& timers, const net::Stream& stream, const MemoryAccount& account);
  ~SendMonitor() { timers_.disarm(timer_); }
  SendMonitor(const SendMonitor&) = delete;
  SendMonitor& operator=(const SendMonitor&) = delete;

  // Samples until the kernel has little left and the connection has no unread shared response.
  void start();

 private:
  void sample();

  net::TimerQueue& timers_;
  const net::Stream& stream_;
  const MemoryAccount& account_;
  net::Timer timer_;
  size_t undelivered_bytes_ = 0;  // at the last sample
};

}  // namespace rpc
