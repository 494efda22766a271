#include "member/maintenance/value_log_gc.h"

#include <memory>
#include <utility>

#include "base/verify.h"
#include "member/node.h"

namespace member {
namespace {

using storage::Engine;

constexpr base::Duration kStepPause = std::chrono::milliseconds(2);  // commits have the helper thread in between
constexpr base::Duration kLookInterval = std::chrono::seconds(1);
constexpr uint64_t kRestBytes = 4u << 20;  // put in an interval, at most

}  // namespace

void ValueLogGc::look() {
  if (!std::exchange(running_, true)) step_after(kLookInterval);  // what was erased is committed by then
}

void ValueLogGc::step_after(base::Duration pause) {
  node_.environment().loop.after(pause, [this] {
    if (!stopped_) step();
  });
}

bool ValueLogGc::is_at_rest() {
  const base::Instant now = node_.environment().loop.clock().now();
  if (now - looked_at_ < kLookInterval) return at_rest_;
  looked_at_ = now;
  const uint64_t put_bytes = node_.store().statistics().put_bytes;
  at_rest_ = put_bytes - std::exchange(put_bytes_, put_bytes) <= kRestBytes;
  return at_rest_;
}

void ValueLogGc::step() {
  const bool at_rest = is_at_rest();
  const auto more = std::make_shared<base::Result<bool>>(false);
  node_.environment().helper.submit(
      [engine = &node_.backend().engine(), more, at_rest] {
        *more = engine->tidy(at_rest ? Engine::Tidiness::kAtRest : Engine::Tidiness::kBusy);
      },
      [this, more, at_rest] {
        if (!more->ok()) base::fatal("store: cannot move values: " + more->status().to_string());
        if (stopped_) return;
        if (**more) return step_after(kStepPause);
        if (!at_rest) return step_after(kLookInterval);
        running_ = false;
      });
}

}  // namespace member
