#include "member/maintenance/value_log_gc.h"

#include <memory>
#include <utility>

#include "base/verify.h"

namespace member {
namespace {

using storage::Engine;

constexpr base::Duration kStepPause = std::chrono::milliseconds(2);  // leaves the thread to commits
constexpr base::Duration kStepPauseMax = std::chrono::milliseconds(100);
constexpr base::Duration kSampleInterval = std::chrono::seconds(1);
constexpr base::Duration kStartDelay = std::chrono::seconds(1);

uint64_t g_value_gc_idle_bytes = kValueGcIdleBytes;

}  // namespace

void set_value_gc_idle_bytes_for_test(uint64_t bytes) { g_value_gc_idle_bytes = bytes; }

ValueLogGc::ValueLogGc(const Environment& environment, Engine& engine, std::function<uint64_t()> put_bytes)
    : environment_(environment), engine_(engine), put_bytes_(std::move(put_bytes)), pacer_(kStepPause, kStepPauseMax) {}

void ValueLogGc::start() {
  if (!std::exchange(running_, true)) step_after(kStartDelay);
}

void ValueLogGc::on_rows_erased() {
  commits_awaited_ = 2;  // One may be running already, without the last rows.
  start();
}

// Commits and steps run in order on one thread, so a collection that is still running will see this commit.
void ValueLogGc::on_commit() {
  if (commits_awaited_ == 0) return;
  --commits_awaited_;
  start();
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
  const auto more = std::make_shared<base::Result<bool>>(false);
  pacer_.begin_step(environment_.loop.clock().now());
  environment_.engine_writer().submit(
      [engine = &engine_, more, idle] {
        *more = engine->collect_value_garbage(idle ? Engine::GcLevel::kIdle : Engine::GcLevel::kBusy);
      },
      [this, more, idle] {
        if (!more->ok()) base::fatal("store: cannot move values: " + more->status().to_string());
        if (stopped_) return;
        // Under heavy writes only the garbage that must go is collected, and that has to keep up with them.
        if (**more) return step_after(idle ? pacer_.end_step(environment_.loop.clock().now(), put_bytes_()) : kStepPause);
        if (!idle) return step_after(kSampleInterval);
        running_ = false;
      });
}

}  // namespace member
