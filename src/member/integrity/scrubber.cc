#include "member/integrity/scrubber.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "member/metrics.h"
#include "storage/damage.h"

namespace member {
namespace {

using base::Result;
using base::Status;

// The first pass comes early, or a member that restarts daily would never make one.
constexpr int kFirstPassDivisor = 24;
constexpr int kScrubTriesMax = 10;  // then a step that keeps failing in different ways is skipped

}  // namespace

base::Worker& scrub_worker(const Environment& environment) {
  return environment.side_workers.empty() ? environment.helper : *environment.side_workers.back();
}

Scrubber::Scrubber(const cluster::Config& config, const Environment& environment, const storage::LevelDbEngine* store,
                   std::function<base::Index()> saved_index, std::function<void(const ScrubOutcome&)> done)
    : config_(config), environment_(environment), store_(store), saved_index_(std::move(saved_index)), done_(std::move(done)) {}

void Scrubber::start() {
  if (store_ == nullptr || config_.scrub_interval <= base::Duration(0)) return;
  next_pass_at_ = environment_.loop.clock().now() + config_.scrub_interval / kFirstPassDivisor;
  after(config_.scrub_interval / kFirstPassDivisor, &Scrubber::begin_pass);
}

void Scrubber::check_log() {
  if (store_ == nullptr || pass_ != nullptr || stopped_) return;
  environment_.loop.cancel(timer_);
  is_whole_pass_ = false;
  begin_pass();
}

void Scrubber::stop() {
  stopped_ = true;
  environment_.loop.cancel(timer_);
}

void Scrubber::after(base::Duration pause, void (Scrubber::*next)()) {
  timer_ = environment_.loop.after(pause, [this, next] { (this->*next)(); });
}

void Scrubber::begin_pass() {
  pass_ = std::make_shared<ScrubPass>(config_, environment_.files, *store_, saved_index_());
  if (!is_whole_pass_) pass_->leave_out_store();
  began_ = environment_.loop.clock().now();
  step();
}

void Scrubber::step() {
  if (pass_->done()) return finish_pass();
  const auto bytes = std::make_shared<Result<uint64_t>>(uint64_t{0});
  base::Worker& worker = scrub_worker(environment_);
  worker.submit([pass = pass_, bytes] { *bytes = pass->step(); },
                [this, bytes] {
                  if (!stopped_) finish_step(*bytes);
                });
}

void Scrubber::finish_step(const Result<uint64_t>& bytes) {
  failures_ = bytes.status() == last_error_ ? failures_ + 1 : 1;
  last_error_ = bytes.status();
  const bool is_confirmed = !bytes.ok() && failures_ >= kScrubConfirmations;
  if (!bytes.ok() && !is_confirmed && ++tries_ < kScrubTriesMax) return after(kScrubRetryPause, &Scrubber::step);
  failures_ = tries_ = 0;
  if (bytes.ok()) {
    environment_.metrics.scrub_read_bytes.add(*bytes);
    const auto pause = std::chrono::microseconds(static_cast<int64_t>(*bytes * 1'000'000 / kScrubBytesPerSecond));
    return after(pause, &Scrubber::step);
  }
  if (!is_confirmed || !storage::is_unreadable(last_error_)) {
    base::log::warn("the scrub skipped a file", {{"error", last_error_}});
    pass_->skip();
  } else {
    pass_->record_damage(last_error_);
  }
  step();
}

void Scrubber::finish_pass() {
  const ScrubOutcome outcome = std::exchange(pass_, nullptr)->outcome();
  const base::Clock& clock = environment_.loop.clock();
  const base::Duration took = clock.now() - began_;
  const bool is_damaged =
      !outcome.store.ok() || !outcome.database.ok() || !outcome.log.ok() || !outcome.index.ok() || !outcome.snap.ok();
  base::log::info("finished a scrub", {{"found-damage", is_damaged}, base::log::Field::duration("took", took.count())});
  if (std::exchange(is_whole_pass_, true)) {
    const int64_t unix_seconds = clock.unix_ns() / 1'000'000'000;
    environment_.metrics.scrub_last.set(static_cast<double>(unix_seconds));
    next_pass_at_ = began_ + config_.scrub_interval;
  }
  if (next_pass_at_ != base::Instant::max())
    after(std::max(next_pass_at_ - clock.now(), kScrubRetryPause), &Scrubber::begin_pass);
  done_(outcome);
}

}  // namespace member
