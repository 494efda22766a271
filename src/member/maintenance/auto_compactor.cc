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

Duration check_interval_of(cluster::CompactionMode mode, int64_t retention) {
  if (mode == cluster::CompactionMode::kRevision) return CompactionPlan::kRevisionInterval;
  const Duration interval = std::min(Duration(retention), CompactionPlan::kPeriodicIntervalMax);
  return std::max(interval / CompactionPlan::kSamplesPerInterval, CompactionPlan::kCheckIntervalMin);
}

}  // namespace

// --- the schedule ---

CompactionPlan::CompactionPlan(cluster::CompactionMode mode, int64_t retention, Instant now)
    : mode_(mode),
      retention_(retention),
      check_interval_(check_interval_of(mode, retention)),
      samples_max_(static_cast<size_t>(std::max<int64_t>(retention, 0) / check_interval_.count()) + 1),
      compaction_interval_(retention),
      last_compacted_at_(now) {}

void CompactionPlan::begin_wait(int64_t revision) {
  if (mode_ == cluster::CompactionMode::kRevision) return;
  revisions_.push_back(revision);
  if (revisions_.size() <= samples_max_) return;
  last_dropped_ = revisions_.front();
  revisions_.pop_front();
}

int64_t CompactionPlan::expired_revision(int64_t revision) const {
  return mode_ == cluster::CompactionMode::kRevision ? revision - retention_ : last_dropped_;
}

std::optional<int64_t> CompactionPlan::due(Instant now, int64_t revision, bool is_leader) {
  if (!is_leader) return std::nullopt;
  if (mode_ == cluster::CompactionMode::kRevision) {
    const int64_t at = expired_revision(revision);
    if (at <= 0 || at == last_revision_) return std::nullopt;
    return at;
  }
  const int64_t at = revisions_.front();
  if (now - last_compacted_at_ < compaction_interval_ || at == last_revision_) return std::nullopt;
  compaction_interval_ =
      std::min(compaction_interval_, kPeriodicIntervalMax);  // Only the first compaction waits for a whole long period.
  return at;
}

void CompactionPlan::compacted(Instant now, int64_t revision) {
  last_revision_ = revision;
  last_compacted_at_ = now;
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
  plan_.begin_wait(store_.current_revision());
  timer_ = loop_.after(plan_.check_interval(), [this] { check(); });
}

void AutoCompactor::check() {
  const std::optional<int64_t> at = plan_.due(loop_.clock().now(), store_.current_revision(), consensus_.is_leader());
  if (!at) return schedule_check();
  compact(*at, [this] { schedule_check(); });
}

void AutoCompactor::compact_urgently() {
  if (retention_ == 0 || stopped_ || !consensus_.is_leader() || loop_.clock().now() < next_urgent_) return;
  const int64_t at = plan_.expired_revision(store_.current_revision());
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
    base::log::info("completed auto " + std::string(kind) + " compaction",
                    {{"revision", revision}, retention, Field::duration("took", (now - started).count())});
  } else {
    base::log::warn("failed auto " + std::string(kind) + " compaction",
                    {{"revision", revision},
                     retention,
                     Field::duration("retry-interval", plan_.check_interval().count()),
                     {"error", status}});
  }
}

}  // namespace member
