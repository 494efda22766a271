#include "backup/live/audit_runner.h"

#include <algorithm>

#include "backup/live/foreign_timeline.h"
#include "backup/time_text.h"
#include "base/log.h"

namespace backup {

using base::Status;

base::Duration AuditRunner::interval(bool is_busy, bool is_writer) const {
  base::Duration interval = is_writer ? kWriterAuditInterval : kOtherAuditInterval;
  if (is_busy) interval = is_writer ? kBusyAuditInterval : kOtherBusyAuditInterval;
  if (!verdict_.ok()) interval = std::min(interval, retry_);
  if (is_rewound_) interval = std::min<base::Duration>(interval, kBusyAuditInterval);
  if (has_unread_copy_) interval = kAuditRetry;
  return std::max(interval, listing_time_);
}

void AuditRunner::step(AuditRequest request) {
  const bool is_busy = request.reach != audited_reach_;
  if (running_ || (!is_due_ && member_.now() < finished_ + interval(is_busy, request.reads_contents))) return;
  running_ = true;
  is_due_ = false;
  audited_reach_ = request.reach;
  request.now = began_ = member_.now();
  request.unix_ms = unix_ms(member_.loop().clock());
  const auto result = std::make_shared<AuditResult>();
  io_.submit([auditor = auditor_, request, result](Archive& archive) { *result = auditor->run(archive, request); },
             [this, request, result] {
               running_ = false;
               finished_ = member_.now();
               if (!is_due_) finish(request, *result);
             });
}

void AuditRunner::invalidate() {
  is_due_ = true;
  retry_ = kAuditRetry;
}

void AuditRunner::finish(const AuditRequest& request, const AuditResult& result) {
  Status verdict = result.damage.ok() && result.conflicting_timeline ? second_writer_error() : result.damage;
  if (!result.failure.ok()) {
    verdict = Status(result.failure.code(), "cannot read the backup back: " + std::string(result.failure.text()));
  }
  // Before anything was written, a missing backup is not worth logging.
  if (!verdict.ok() && verdict != verdict_ && request.reach != base::Index(0)) {
    base::log::error("the backup cannot be restored to the cluster's current state",
                     {{"error", verdict}, base::log::begins("backup audit")});
  }
  if (verdict.ok() && !verdict_.ok())
    base::log::info("read the backup back; it is restorable",
                    {{"revision", result.end.revision}, base::log::ends("backup audit")});
  retry_ = verdict.ok() || verdict_.ok() ? kAuditRetry : std::min<base::Duration>(2 * retry_, kAuditRetryMax);
  verdict_ = std::move(verdict);
  if (verdict_.ok()) passed_at_ms_ = request.unix_ms;
  is_rewound_ = result.rewind.has_value();
  has_unread_copy_ = result.has_unread_copy;
  listing_time_ = static_cast<int64_t>(result.listed_files) * kAuditTimePerFile;
  on_result_(request, result);
}

Status AuditRunner::verdict() const {
  if (!running_ || member_.now() < began_ + kAuditOverdueAfter + listing_time_) return verdict_;
  return Status(base::Code::kDeadlineExceeded, "cannot read the backup back: the storage does not answer");
}

}  // namespace backup
