#include "member/maintenance/auto_compactor.h"

#include <algorithm>

#include "base/log.h"
#include "mvcc/request.h"
#include "rpc.pb.h"

namespace member {
namespace {

using base::Duration;
using base::Instant;
using base::Status;
using base::log::Field;

int64_t retention_of(const cluster::Config& config) {
  return config.auto_compaction_mode == cluster::CompactionMode::kPeriodic ? config.auto_compaction_period.count()
                                                                           : config.auto_compaction_revisions;
}

}  // namespace

// --- the schedule ---

CompactionPlan::CompactionPlan(cluster::CompactionMode mode, int64_t retention, Instant now)
    : is_periodic_(mode == cluster::CompactionMode::kPeriodic), retention_(retention), last_compaction_{now, 0} {}

Duration CompactionPlan::spacing() const { return std::min<Duration>(Duration(retention_), std::chrono::hours(1)); }

Duration CompactionPlan::check_interval() const {
  if (!is_periodic_) return std::chrono::minutes(5);
  return std::max<Duration>(spacing() / 10, std::chrono::milliseconds(1));
}

void CompactionPlan::begin_wait(Instant now, int64_t revision) {
  if (is_periodic_) samples_.push_back({now, revision});
  while (samples_.size() > 1 && is_expired(samples_[1], now)) samples_.pop_front();
}

int64_t CompactionPlan::expired_revision(Instant now, int64_t revision) const {
  if (!is_periodic_) return revision - retention_;
  const auto retained = std::ranges::find_if(samples_, [&](const Sample& sample) { return !is_expired(sample, now); });
  return retained == samples_.begin() ? 0 : std::prev(retained)->revision;
}

std::optional<int64_t> CompactionPlan::due(Instant now, int64_t revision, bool is_leader) const {
  int64_t target = expired_revision(now, revision);
  if (is_periodic_) {
    const Duration wait = last_compaction_.revision == 0 ? Duration(retention_) : spacing();
    if (samples_.empty() || now - last_compaction_.at < wait) return std::nullopt;
    // The first compaction may be due just before the first sample expires.
    if (target == 0) target = samples_.front().revision;
  }
  if (!is_leader || target <= 0 || target == last_compaction_.revision) return std::nullopt;
  return target;
}

// --- running it ---

AutoCompactor::AutoCompactor(const cluster::Config& config, base::Loop& loop, const mvcc::Store& store, Consensus& consensus)
    : loop_(loop),
      store_(store),
      consensus_(consensus),
      mode_(config.auto_compaction_mode),
      retention_(retention_of(config)),
      plan_(mode_, retention_, loop.clock().now()) {}

void AutoCompactor::start() {
  if (retention_ != 0) schedule_check();
}

void AutoCompactor::stop() {
  stopped_ = true;
  loop_.cancel(timer_);
}

void AutoCompactor::schedule_check() {
  if (stopped_) return;
  plan_.begin_wait(loop_.clock().now(), store_.current_revision());
  timer_ = loop_.after(plan_.check_interval(), [this] { check(); });
}

void AutoCompactor::check() {
  const std::optional<int64_t> at = plan_.due(loop_.clock().now(), store_.current_revision(), consensus_.is_leader());
  if (!at) return schedule_check();
  compact(*at, [this] { schedule_check(); });
}

void AutoCompactor::compact_urgently() {
  if (retention_ == 0 || stopped_ || !consensus_.is_leader() || loop_.clock().now() < next_urgent_) return;
  const int64_t at = plan_.expired_revision(loop_.clock().now(), store_.current_revision());
  if (at <= std::max<int64_t>(store_.compact_revision(), 0)) return;
  next_urgent_ = Instant::max();
  compact(at, [this] { next_urgent_ = loop_.clock().now() + kUrgentInterval; });
}

void AutoCompactor::compact(int64_t revision, std::function<void()> done) {
  if (mode_ == cluster::CompactionMode::kPeriodic) {
    base::log::info("starting auto periodic compaction",
                    {{"revision", revision}, Field::duration("compact-period", retention_)});
  } else {
    base::log::info("starting auto revision compaction",
                    {{"revision", revision}, {"revision-compaction-retention", retention_}});
  }
  etcdserverpb::CompactionRequest request;
  request.set_revision(revision);
  consensus_.propose_message(wire::Op::kCompaction, request,
                             [this, revision, started = loop_.clock().now(), done = std::move(done)](const Status& status) {
                               finish(revision, started, status);
                               done();
                             });
}

void AutoCompactor::finish(int64_t revision, Instant started, const Status& status) {
  if (stopped_) return;
  const Instant now = loop_.clock().now();
  // A client may have compacted further already.
  const bool done = status.ok() || status == mvcc::errors::compacted();
  const Field retention = mode_ == cluster::CompactionMode::kPeriodic ? Field::duration("compact-period", retention_)
                                                                      : Field("revision-compaction-retention", retention_);
  const std::string_view kind = mode_ == cluster::CompactionMode::kPeriodic ? "periodic" : "revision";
  if (done) {
    plan_.compacted(now, revision);
    base::log::info("completed auto " + std::string(kind) + " compaction", {{"revision", revision},
                                                                            retention,
                                                                            Field::duration("took", (now - started).count()),
                                                                            base::log::ends("auto compaction")});
  } else {
    base::log::warn("failed auto " + std::string(kind) + " compaction",
                    {{"revision", revision},
                     retention,
                     Field::duration("retry-interval", plan_.check_interval().count()),
                     {"error", status},
                     base::log::begins("auto compaction")});
  }
}

}  // namespace member
