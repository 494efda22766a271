#include "rpc/flow/send_monitor.h"

#include <chrono>
#include <utility>

namespace rpc {
namespace {

constexpr base::Duration kSendSampleInterval = std::chrono::seconds(1);
// With less, the socket is not what holds the responses up, and keep-alives must not count as progress.
constexpr size_t kCongestedBytesMin = 4 << 10;

}  // namespace

SendMonitor::SendMonitor(net::TimerQueue& timers, const net::Stream& stream, const MemoryAccount& account)
    : timers_(timers),
      stream_(stream),
      account_(account),
      timer_([](void* self) { static_cast<SendMonitor*>(self)->sample(); }, this) {}

void SendMonitor::start() {
  if (!timer_.armed()) timers_.arm(timer_, timers_.clock().now() + kSendSampleInterval);
}

void SendMonitor::sample() {
  if (stream_.closed()) return;
  const size_t before = std::exchange(undelivered_bytes_, stream_.undelivered_bytes());
  if (before >= kCongestedBytesMin && undelivered_bytes_ < before) account_.note_read(timers_.clock().now());
  if (undelivered_bytes_ >= kCongestedBytesMin || account_.unread_bytes() > 0) start();
}

}  // namespace rpc
