#include "member/integrity/store_check.h"

#include <utility>

#include "member/integrity/scrubber.h"
#include "storage/damage.h"

namespace member {
namespace {

constexpr base::Duration kFailedStepPause = std::chrono::seconds(1);

}  // namespace

void StoreCheck::start() {
  if (pass_ != nullptr || stopped_ || parts_.store == nullptr) return;
  pass_ = std::make_shared<ScrubPass>(parts_.config, parts_.environment.files, *parts_.store, std::nullopt);
  step();
}

void StoreCheck::stop() {
  stopped_ = true;
  parts_.environment.loop.cancel(timer_);
}

void StoreCheck::step() {
  if (pass_->done()) {
    pass_.reset();
    // A block is also no longer stale once the cache has dropped the right copy.
    return std::exchange(has_met_stale_block_, false) ? start() : parts_.on_sound();
  }
  const auto read = std::make_shared<base::Status>();
  scrub_worker(parts_.environment)
      .submit([pass = pass_, read] { *read = pass->step().status(); },
              [this, read] {
                if (!stopped_) finish_step(*read);
              });
}

void StoreCheck::finish_step(const base::Status& read) {
  failures_ = read.ok() ? 0 : failures_ + 1;
  if (read.ok()) return step();
  has_met_stale_block_ = has_met_stale_block_ || pass_->reads_device();
  // Rows are read through the engine. Its files change while they are read, which can look like damage.
  const bool is_confirmed = pass_->reads_rows() || failures_ >= kScrubConfirmations;
  if (is_confirmed && storage::is_unreadable(read)) parts_.on_damaged(read, pass_->damaged_value());
  timer_ = parts_.environment.loop.after(is_confirmed ? kFailedStepPause : kScrubRetryPause, [this] { step(); });
}

}  // namespace member
