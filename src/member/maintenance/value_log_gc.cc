#include "member/maintenance/value_log_gc.h"

#include <memory>
#include <utility>

#include "base/verify.h"

namespace member {
namespace {

using storage::Engine;

constexpr base::Duration kStepPause = std::chrono::milliseconds(2);  // leaves the helper thread to commits
constexpr base::Duration kSampleInterval = std::chrono::seconds(1);
constexpr base::Duration kCommitWait = std::chrono::seconds(1);  // erased rows are committed by then

uint64_t g_value_gc_idle_bytes = kValueGcIdleBytes;

}  // namespace

void set_value_gc_idle_bytes_for_test(uint64_t bytes) { g_value_gc_idle_bytes = bytes; }

ValueLogGc::ValueLogGc(const Environment& environment, Engine& engine, std::function<uint64_t()> put_bytes)
    : environment_(environment), engine_(engine), put_bytes_(std::move(put_bytes)) {}

void ValueLogGc::look() {
  erased_at_ = environment_.loop.clock().now();
  if (!std::exchange(running_, true)) step_after(kCommitWait);
}

void ValueLogGc::step_after(base::Duration pause) {
  environment_.loop.after(pause, [this] {
    if (!stopped_) step();
  });
}

bool ValueLogGc::is_idle() {
  const base::Instant now = environment_.loop.clock().now();
  if (now - sampled_at_ < kSampleInterval) return idle_;
  sampled_at_ = now;
  const uint64_t put_bytes = put_bytes_();
  idle_ = put_bytes - std::exchange(sampled_put_bytes_, put_bytes) <= g_value_gc_idle_bytes;
  return idle_;
}

void ValueLogGc::step() {
  VERIFY(running_);
  const bool idle = is_idle();
  const base::Instant began = environment_.loop.clock().now();
  const auto more = std::make_shared<base::Result<bool>>(false);
  environment_.helper.submit(
      [engine = &engine_, more, idle] {
        *more = engine->collect_value_garbage(idle ? Engine::GcLevel::kIdle : Engine::GcLevel::kBusy);
      },
      [this, more, idle, began] {
        if (!more->ok()) base::fatal("store: cannot move values: " + more->status().to_string());
        if (stopped_) return;
        if (**more) return step_after(kStepPause);
        if (!idle) return step_after(kSampleInterval);
        if (began < erased_at_ + kCommitWait) return step_after(kCommitWait);
        running_ = false;
      });
}

}  // namespace member
